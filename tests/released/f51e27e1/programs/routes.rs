//! The parameters and the fields of routes that were added after 01cf7474.
//!
//! Each line of `lists/routes.txt` has a target, and text that its response must contain.

use released::server::ask;
use std::error::Error;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::facade::consensus::{Probe, Role};
use tachometer::{ManualClock, Monitor, Registry};

const ROUTES: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/f51e27e1/lists/routes.txt"));

fn run(clock: &ManualClock) -> Result<(), Box<dyn Error>> {
    let registry = Registry::new();
    let level = registry.gauge("level", "A level.")?;
    level.set(7.0);
    // This node does not report its requests.
    let probe = Probe::register(&registry)?;
    let mut node = probe.start(1);
    node.set_members(&[&[1]], &[]);
    node.set_role(1, Role::Leader);
    node.committed(0);
    let (config, shared) = Config::parse_all("[listener]\nrequest_time = '1m'")?;
    let monitor = Monitor::builder().config(config, shared).registry(&registry).manual(clock);
    let monitor = monitor.process_metrics(false).listen("127.0.0.1:0").start()?;
    for _ in 0..30 {
        node.tick();
        clock.advance(Duration::from_secs(1));
        monitor.engine().refresh();
    }
    let unchecked: Vec<String> = monitor.health().report().unchecked;
    assert!(unchecked.concat().contains("requests"), "{unchecked:?}");

    let address = monitor.listener().ok_or("no listener")?.local_addr();
    for route in ROUTES.lines() {
        let (target, text) = route.split_once(' ').ok_or(route)?;
        let (status, body) = ask(address, target, "")?;
        assert!(status == 200 && body.contains(text), "{route}: {status} {body}");
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    clock.drive_timers(|| run(&clock))
}
