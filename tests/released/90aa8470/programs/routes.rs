//! The parameters of routes that were added after c2d01f54.
//!
//! Each line of `lists/routes.txt` has a target, and text that its response must contain. After a
//! `!`, it must not.

use released::server::ask;
use std::error::Error;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::facade::consensus::{Groups, Probe, Role};
use tachometer::{ManualClock, Monitor, Registry};

const ROUTES: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/90aa8470/lists/routes.txt"));

fn run(clock: &ManualClock) -> Result<(), Box<dyn Error>> {
    let registry = Registry::new();
    let (config, shared) = Config::parse_all("listener.request_time = '1m'")?;
    let monitor = Monitor::builder().config(config, shared).registry(&registry).manual(clock);
    let monitor = monitor.process_metrics(false).listen("127.0.0.1:0").start()?;

    let groups = Groups::register(&registry)?;
    let mut nodes = Vec::new();
    for name in ["orders/7", "orders/70"] {
        let probe = Probe::register(&groups.group(name))?;
        let mut node = probe.start(1);
        node.set_members(&[&[1]], &[]);
        node.set_role(4, Role::Leader);
        nodes.push((node, probe));
    }
    for _ in 0..5 {
        nodes.iter_mut().for_each(|(node, _)| node.tick());
        clock.advance(Duration::from_secs(1));
        monitor.engine().refresh();
    }

    let address = monitor.listener().ok_or("no listener")?.local_addr();
    for route in ROUTES.lines() {
        let (target, text) = route.split_once(' ').ok_or(route)?;
        let (status, body) = ask(address, target, "")?;
        let agrees = body.contains(text.trim_start_matches('!')) != text.starts_with('!');
        assert!(status == 200 && agrees, "{route}: {status} {body}");
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    clock.drive_timers(|| run(&clock))
}
