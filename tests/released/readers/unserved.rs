//! A group whose every write fails, and the files that it leaves.
//!
//! `write` runs its node until `RaftClientsUnserved` fires. The folder then has the history,
//! the rule state, and the page as a webhook got it.
//! `check` restarts from that state during the outage, which must still page. Once the
//! writes succeed, the webhook must get the resolution of the page from before the restart.

use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::facade::consensus::{Probe, Reply, Role};
use tachometer::notify::Webhook;
use tachometer::rules::AlertState;
use tachometer::{ManualClock, Monitor, Registry};
use test_support::push::fake::FakeServer;

use crate::{Result, origin, with_webhook};

const PAGE: &str = "RaftClientsUnserved";
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Gives each of the `replies` for at least 30 s, and until the page agrees with it. Returns the status and
/// the identity of each page that the webhook got.
fn run(
    folder: &Path,
    server: &FakeServer,
    clock: &ManualClock,
    replies: &[Reply],
) -> Result<Vec<(Value, Value)>> {
    let registry = Registry::new();
    let probe = Probe::register(&registry)?.always_ticks();
    let (mut node, requests) = (probe.start(1), probe.requests());
    node.set_members(&[&[1]], &[]);
    node.set_role(1, Role::Leader);
    node.committed(0);

    let mut config = Config::parse("[rules.external_labels]\ninstance = 'n1'")?;
    config.history.directory = Some(folder.join("history"));
    config.rules.state_file = Some(folder.join("alerts.json"));
    let monitor = Monitor::builder().config(config).registry(&registry).manual(clock);
    let webhook = Webhook::new(origin(server) + "/").time_limit(MINUTE);
    let monitor =
        monitor.process_metrics(false).notify("pager", webhook).start_without_listener()?;
    let rules = monitor.rules().ok_or("no rules")?;
    let pages = || {
        rules.read(|rules| {
            rules.alerts().any(|(_, name, alert)| name == PAGE && alert.state == AlertState::Firing)
        })
    };
    for &reply in replies {
        let agrees = (1..=600).any(|second| {
            node.tick();
            (0..10).for_each(|_| requests.start_write().reply(reply));
            clock.advance(SECOND);
            monitor.engine().refresh();
            second >= 30 && pages() == (reply == Reply::Failed)
        });
        assert!(agrees, "{reply:?}: {:?}", monitor.health().report());
    }

    assert!(monitor.notifier().ok_or("no notifier")?.shutdown(MINUTE).is_complete());
    monitor.history().ok_or("no history")?.sync(MINUTE)?;
    rules.stop();
    let mut told = Vec::new();
    for request in server.requests() {
        let message: Value = serde_json::from_slice(&request.bytes)?;
        for alert in message["alerts"].as_array().ok_or("no alerts")? {
            if alert["labels"]["alertname"] == PAGE {
                told.push((alert["status"].clone(), json!([message["groupKey"], alert["labels"]])));
            }
        }
    }
    Ok(told)
}

fn write(folder: &Path, server: &FakeServer, clock: &ManualClock) -> Result {
    let (status, page) = run(folder, server, clock, &[Reply::Failed])?.pop().ok_or("no page")?;
    assert_eq!(status, "firing");
    let told = json!({"url": origin(server), "page": page});
    Ok(std::fs::write(folder.join("webhook.json"), format!("{told:#}\n"))?)
}

fn check(folder: &Path, server: &FakeServer, clock: &ManualClock) -> Result {
    let before: Value = serde_json::from_slice(&std::fs::read(folder.join("webhook.json"))?)?;
    // The state names a webhook by its address, and the server has another port in each run.
    let state = std::fs::read_to_string(folder.join("alerts.json"))?;
    let state = state.replace(before["url"].as_str().ok_or("no URL")?, &origin(server));
    let copy = tempfile::tempdir()?;
    std::fs::write(copy.path().join("alerts.json"), state)?;

    clock.advance(2 * MINUTE);
    let told = run(copy.path(), server, clock, &[Reply::Failed, Reply::Served])?;
    let last = told.iter().rfind(|(_, page)| *page == before["page"]);
    assert!(last.is_some_and(|(status, _)| status == "resolved"), "{before}: {told:?}");
    Ok(())
}

#[test]
fn stored_data_opens() {
    crate::check_stored(&crate::in_each_release("unserved"), |folder| with_webhook(folder, check));
}

#[test]
fn new_data_opens() {
    crate::check_new(
        "unserved",
        |folder| with_webhook(folder, write),
        |folder| with_webhook(folder, check),
    );
}
