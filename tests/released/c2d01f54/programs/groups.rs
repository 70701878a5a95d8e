//! Raft groups that share their series, and the routes that were added after f51e27e1.
//!
//! Each line of `lists/routes.txt` has a target, and text that its response must contain. After a `!`, it
//! must not.

use released::server::ask;
use std::error::Error;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::facade::consensus::{Groups, Node, Probe, Reply, Role};
use tachometer::testing::Recorded;
use tachometer::{ManualClock, Monitor, Registry};

const ROUTES: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/c2d01f54/lists/routes.txt"));
const CONFIG: &str = "groups.pinned = ['orders/7']\nlistener.request_time = '1m'";

fn run(clock: &ManualClock) -> Result<(), Box<dyn Error>> {
    let registry = Registry::new();
    for (name, disk, value) in [("level", "a", 7.0), ("level", "b", 8.0), ("depth", "a", 9.0)] {
        registry.metric(name, "A gauge.").label("disk", disk).gauge()?.set(value);
    }
    let (config, shared) = Config::parse_all(CONFIG)?;
    let monitor = Monitor::builder().config(config, shared).registry(&registry).manual(clock);
    let monitor = monitor.process_metrics(false).listen("127.0.0.1:0").start()?;
    let wait = |nodes: &mut [Node]| {
        for _ in 0..5 {
            nodes.iter_mut().for_each(Node::tick);
            clock.advance(Duration::from_secs(1));
            monitor.engine().refresh();
        }
        Recorded::of(monitor.engine().refresh())
    };

    let groups = Groups::register(&registry)?;
    groups.pin("metadata");
    let (mut nodes, mut probes) = (Vec::new(), Vec::new());
    for name in ["metadata", "orders/7", "users/1", "users/2"] {
        let probe = Probe::register(&groups.group(name))?;
        let mut node = probe.start(1);
        node.set_members(&[&[1]], &[]);
        node.set_role(4, Role::Leader);
        node.append_began(1..9, 0);
        node.append_ended();
        node.committed(8);
        node.apply_began(1..9);
        node.apply_ended(8);
        nodes.push(node);
        probes.push((probe.requests(), probe));
    }
    wait(&mut nodes);
    probes.iter().for_each(|(requests, _)| requests.start_write().reply(Reply::Served));
    let now = wait(&mut nodes);
    now.assert_gauge("raft_groups", &[("condition", "leading")], 4.0);
    for name in ["metadata", "orders/7"] {
        now.assert_gauge("raft_groups_promoted", &[("promoted", name)], 1.0);
        now.assert_gauge("raft_current_term", &[("group", name)], 4.0);
        now.assert_counter("raft_requests_total", &[("group", name)], 1);
    }
    now.assert_counter("raft_requests_total", &[("group", "(other)"), ("remainder", "true")], 2);
    assert_eq!(now.snapshot().select("raft_requests_total", &[("group", "users/1")]).count(), 0);

    let address = monitor.listener().ok_or("no listener")?.local_addr();
    for route in ROUTES.lines() {
        let (target, text) = route.split_once(' ').ok_or(route)?;
        let (status, body) = ask(address, target, "")?;
        let agrees = body.contains(text.trim_start_matches('!')) != text.starts_with('!');
        assert!(status == 200 && agrees, "{route}: {status} {body}");
    }
    assert_eq!(ask(address, "/api/v1/groups?condition=unheard_of", "")?.0, 400);

    // A group leaves the node.
    nodes.pop();
    groups.group("users/2").unregister();
    wait(&mut nodes).assert_gauge("raft_groups", &[("condition", "leading")], 3.0);
    assert!(ask(address, "/api/v1/groups", "")?.1.contains(r#""total":3"#));
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    clock.drive_timers(|| run(&clock))
}
