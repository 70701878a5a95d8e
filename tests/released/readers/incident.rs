//! An incident of three nodes on the consensus probe, and the files that it leaves.
//!
//! `write` runs the nodes until their leader's slow disk pages. The folder then has
//! their history, the rule state, and the alerts that are open at a webhook.
//! `check` restarts from that state without the Raft rules. The webhook must get each
//! resolution in the group in which it got the alert, which need not be that of the alert's rule.

use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tachometer::catalogue::raft::Rpc;
use tachometer::config::Config;
use tachometer::facade::consensus::{Node, Probe, Role, Writes};
use tachometer::notify::Webhook;
use tachometer::rules::AlertState;
use tachometer::{ManualClock, Monitor, Registry};
use test_support::push::fake::FakeServer;

use crate::{Result, origin, with_webhook};

const MS: Duration = Duration::from_millis(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Starts a monitor with the `keys` under `[rules]`, and with a threshold that would replace the
/// built-in alerts.
fn start_monitor(
    registry: &Registry,
    clock: &ManualClock,
    folder: &Path,
    server: &FakeServer,
    keys: &str,
) -> Result<Monitor> {
    let mut config = Config::parse(&format!("[rules]\n{keys}\n[alerts]\ncpu = 0.9"))?;
    config.history.directory = Some(folder.join("history"));
    config.rules.state_file = Some(folder.join("alerts.json"));
    let monitor = Monitor::builder().config(config).registry(registry).manual(clock);
    let webhook = Webhook::new(origin(server) + "/").time_limit(MINUTE);
    Ok(monitor.process_metrics(false).notify("pager", webhook).start_without_listener()?)
}

/// Stops the monitor, and returns the alerts whose last message to the webhook had `status`.
fn stop(monitor: Monitor, server: &FakeServer, status: &str) -> Result<Vec<Value>> {
    assert!(monitor.notifier().ok_or("no notifier")?.shutdown(MINUTE).is_complete());
    monitor.history().ok_or("no history")?.sync(MINUTE)?;
    monitor.rules().ok_or("no rules")?.stop();
    let mut alerts = Vec::new();
    for request in server.requests() {
        let message: Value = serde_json::from_slice(&request.bytes)?;
        for alert in message["alerts"].as_array().ok_or("no alerts")? {
            let identity = json!([message["groupKey"], alert["labels"], alert["startsAt"]]);
            alerts.retain(|other| *other != identity);
            alerts.extend((alert["status"] == status).then_some(identity));
        }
    }
    Ok(alerts)
}

/// Serves the write at `index` in a turn of 100 ms. The leader's append takes 50 ms of that.
fn turn(nodes: &mut [Node], writes: &Writes, clock: &ManualClock, index: u64) {
    nodes.iter_mut().for_each(Node::tick);
    let (write, entries) = (writes.start(), index..index + 1);
    nodes[0].append_began(entries.clone(), 100);
    clock.advance(50 * MS);
    nodes[0].append_ended();
    for peer in [2, 3] {
        let request = nodes[0].sent(peer, Rpc::AppendEntries, 100);
        let follower = &mut nodes[peer as usize - 1];
        follower.received(1);
        follower.append_began(entries.clone(), 100);
        clock.advance(MS);
        follower.append_ended();
        nodes[0].accepted(peer, Some(request), index);
    }
    for node in &mut *nodes {
        node.committed(index);
        node.apply_began(entries.clone());
    }
    clock.advance(MS);
    nodes.iter_mut().for_each(|node| node.apply_ended(index));
    write.succeeded(index);
    clock.advance(47 * MS);
}

fn write(folder: &Path, server: &FakeServer, clock: &ManualClock) -> Result {
    let (registry, mut probes, mut nodes) = (Registry::new(), Vec::new(), Vec::new());
    for id in 1..=3 {
        let scope = registry.scope([("replica", id.to_string())])?;
        let probe = Probe::register(&scope)?.always_ticks();
        let mut node = probe.start(id);
        node.set_members(&[&[1, 2, 3]], &[]);
        node.set_role(1, if id == 1 { Role::Leader } else { Role::Follower(1) });
        probes.push(probe);
        nodes.push(node);
    }
    let writes = probes[0].writes();
    let keys = "keep_built_in = true\nexpected_latency = '20ms'";
    let monitor = start_monitor(&registry, clock, folder, server, keys)?;
    let rules = monitor.rules().ok_or("no rules")?;
    let fires = |wanted: &str| {
        rules.read(|rules| {
            rules
                .alerts()
                .any(|(_, name, alert)| name == wanted && alert.state == AlertState::Firing)
        })
    };
    let has_paged = (0..120).any(|second| {
        (1..=10).for_each(|n| turn(&mut nodes, &writes, clock, 10 * second + n));
        monitor.engine().refresh();
        ["RaftWritesSlow", "RaftDiskSlow", "RaftCommitLatencyHigh"].into_iter().all(fires)
    });
    let report = monitor.health().report();
    assert!(has_paged && !report.ok, "{report:?}");
    let diagnosis = report.diagnoses.first().ok_or("no diagnosis")?;
    assert_eq!((diagnosis.node.as_deref(), &*diagnosis.cause), (Some("1"), "disk"), "{report:?}");

    let told = json!({"url": origin(server), "open": stop(monitor, server, "firing")?});
    Ok(std::fs::write(folder.join("webhook.json"), format!("{told:#}\n"))?)
}

fn check(folder: &Path, server: &FakeServer, clock: &ManualClock) -> Result {
    let told: Value = serde_json::from_slice(&std::fs::read(folder.join("webhook.json"))?)?;
    // The state names a webhook by its address, and the server has another port in each run.
    let state = std::fs::read_to_string(folder.join("alerts.json"))?;
    let state = state.replace(told["url"].as_str().ok_or("no URL")?, &origin(server));
    let copy = tempfile::tempdir()?;
    std::fs::write(copy.path().join("alerts.json"), state)?;

    clock.advance(2 * MINUTE);
    let monitor = start_monitor(&Registry::new(), clock, copy.path(), server, "")?;
    // Restored alerts wait an hour for their rules to be loaded.
    for _ in 0..70 {
        clock.advance(MINUTE);
        monitor.engine().refresh();
    }
    let resolved = stop(monitor, server, "resolved")?;
    let open = told["open"].as_array().filter(|open| !open.is_empty()).ok_or("no open alerts")?;
    for alert in open {
        assert!(resolved.contains(alert), "no {alert} in {resolved:?}");
    }
    Ok(())
}

#[test]
fn stored_data_opens() {
    crate::check_stored(&crate::in_each_release("incident"), |folder| with_webhook(folder, check));
}

#[test]
fn new_data_opens() {
    crate::check_new(
        "incident",
        |folder| with_webhook(folder, write),
        |folder| with_webhook(folder, check),
    );
}
