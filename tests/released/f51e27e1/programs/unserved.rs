//! A group whose every write fails, and the files that it leaves.
//!
//! `unserved write FOLDER` runs its node until `RaftClientsUnserved` fires. The folder then has the history,
//! the rule state, and the page as a webhook got it.
//! `unserved FOLDER` restarts from that state during the outage, which must still page. Once the
//! writes succeed, the webhook must get the resolution of the page from before the restart.

use released::server::Server;
use serde_json::{Value, json};
use std::error::Error;
use std::path::Path;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::facade::consensus::{Probe, Reply, Role};
use tachometer::notify::Webhook;
use tachometer::rules::AlertState;
use tachometer::{ManualClock, Monitor, Registry};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

const PAGE: &str = "RaftClientsUnserved";
const START: Duration = Duration::from_secs(1_700_000_000);
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Gives each of the `replies` for at least 30 s, and until the page agrees with it. Returns the status and
/// the identity of each page that the webhook got.
fn run(
    folder: &Path,
    server: &Server,
    clock: &ManualClock,
    replies: &[Reply],
) -> Result<Vec<(Value, Value)>> {
    let registry = Registry::new();
    let probe = Probe::register(&registry)?.always_ticks();
    let (mut node, requests) = (probe.start(1), probe.requests());
    node.set_members(&[&[1]], &[]);
    node.set_role(1, Role::Leader);
    node.committed(0);

    let (mut config, shared) = Config::parse_all("[rules.external_labels]\ninstance = 'n1'")?;
    config.history.directory = Some(folder.join("history"));
    config.rules.state_file = Some(folder.join("alerts.json"));
    let monitor = Monitor::builder().config(config, shared).registry(&registry).manual(clock);
    let webhook = Webhook::new(server.url("/")).time_limit(MINUTE);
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
        let message: Value = serde_json::from_slice(&request.body)?;
        for alert in message["alerts"].as_array().ok_or("no alerts")? {
            if alert["labels"]["alertname"] == PAGE {
                told.push((alert["status"].clone(), json!([message["groupKey"], alert["labels"]])));
            }
        }
    }
    Ok(told)
}

fn write(folder: &Path, server: &Server, clock: &ManualClock) -> Result {
    std::fs::create_dir_all(folder)?;
    let (status, page) = run(folder, server, clock, &[Reply::Failed])?.pop().ok_or("no page")?;
    assert_eq!(status, "firing");
    let told = json!({"url": server.url(""), "page": page});
    Ok(std::fs::write(folder.join("webhook.json"), format!("{told:#}\n"))?)
}

fn check(folder: &Path, server: &Server, clock: &ManualClock) -> Result {
    let before: Value = serde_json::from_slice(&std::fs::read(folder.join("webhook.json"))?)?;
    // The state names a webhook by its address, and the server has another port in each run.
    let state = std::fs::read_to_string(folder.join("alerts.json"))?;
    let state = state.replace(before["url"].as_str().ok_or("no URL")?, &server.url(""));
    let copy = tempfile::tempdir()?;
    std::fs::write(copy.path().join("alerts.json"), state)?;

    clock.advance(2 * MINUTE);
    let told = run(copy.path(), server, clock, &[Reply::Failed, Reply::Served])?;
    let last = told.iter().rfind(|(_, page)| *page == before["page"]);
    assert!(last.is_some_and(|(status, _)| status == "resolved"), "{before}: {told:?}");
    Ok(())
}

fn main() -> Result {
    let (server, clock) = (Server::start(|_| (200, "", Vec::new()))?, ManualClock::at(START));
    clock.advance(SECOND);
    clock.drive_timers(|| match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [command, folder] if command == "write" => write(Path::new(folder), &server, &clock),
        [folder] => check(Path::new(folder), &server, &clock),
        _ => Err("usage: unserved [write] FOLDER".into()),
    })
}
