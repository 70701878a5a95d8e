//! Stopping a monitor delivers and stores the last updates and alerts, and reports any loss.

use super::{advance, config_file, manual_builder};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::catalogue::raft::RaftOperationMetrics;
use tachometer::notify::Callback;
use tachometer::rules::{Evaluation, RuleFile, RuleObserver, Rules};
use tachometer::{History, Monitor, Registry};
use test_support::push::fake::{FakeServer, send_text};

/// The interval of a year ensures that the group is not evaluated on schedule during the test.
const RULES: &str =
    "groups: [{name: g, interval: 1y, rules: [{alert: LogCorrupt, expr: log_corrupt > 0}]}]";

/// An observer that delays each evaluation in which an alert changes state, so that the alert
/// reaches the notifier late. It waits until `finish` is called or 50 ms have passed, and then for
/// another 20 ms.
struct SlowObserver {
    finish: Sender<()>,
    finished: Mutex<Receiver<()>>,
}

impl RuleObserver for SlowObserver {
    fn evaluated(&self, _: i64, evaluation: &Evaluation, _: &Rules) {
        if !evaluation.transitions.is_empty() {
            let _ = self.finished.lock().unwrap().recv_timeout(Duration::from_millis(50));
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn finish(&self, _: Duration) {
        let _ = self.finish.send(());
    }
}

#[test]
fn alert_from_the_final_snapshot_is_delivered_before_stop_returns() {
    let config = config_file("final", "push.flush_within = '2m'");
    // The outcome depends on thread timing, so repeat the test.
    for _ in 0..10 {
        let registry = Registry::new();
        let corrupt = registry.gauge("log_corrupt", "Whether the log is corrupt.").unwrap();
        let (sender, notices) = channel();
        let (finish, finished) = channel();
        let monitor = (Monitor::builder().registry(&registry).config_file(&config))
            .rules(RuleFile::parse("node.yml", RULES).unwrap())
            .observer(Arc::new(SlowObserver { finish, finished: Mutex::new(finished) }))
            .notify("pager", Callback::new(move |notice| sender.send(notice.rule.clone()).unwrap()))
            .start_without_listener()
            .unwrap();
        monitor.engine().refresh();
        corrupt.set(1.0);
        assert!(monitor.stop());
        assert_eq!(notices.try_iter().collect::<Vec<_>>(), ["LogCorrupt"]);
    }
}

#[test]
fn alert_from_the_last_updates_is_stored_in_the_history() {
    for is_manual in [true, false] {
        let directory = config_file(&format!("stored-{is_manual}"), "").with_file_name("history");
        let text = format!("push.flush_within = '2m'\nhistory.directory = {directory:?}");
        let registry = Registry::new();
        let corrupt = registry.gauge("log_corrupt", "Whether the log is corrupt.").unwrap();
        let (builder, clock) = manual_builder(&registry);
        let builder = if is_manual { builder } else { Monitor::builder().registry(&registry) };
        let builder = builder.config_file(config_file("stored-config", &text));
        let builder = builder.rules(RuleFile::parse("node.yml", RULES).unwrap());
        let monitor = builder.start_without_listener().unwrap();
        advance(&monitor, &clock, 2);
        corrupt.set(1.0);
        assert!(monitor.stop());
        let history = History::builder().directory(&directory).open().unwrap();
        let firing = [("alertname", "LogCorrupt"), ("alertstate", "firing")];
        // This fails if the history has no such series.
        history.window("ALERTS", &firing, Duration::from_secs(60)).unwrap();
    }
}

#[test]
fn alert_of_a_bundle_that_no_snapshot_has_seen_is_delivered() {
    let config = config_file("late-bundle", "push.flush_within = '2m'\nengine.interval = '1h'");
    for is_manual in [true, false] {
        let registry = Registry::new();
        let (sender, notices) = channel();
        let builder = if is_manual {
            manual_builder(&registry).0
        } else {
            Monitor::builder().registry(&registry)
        };
        let monitor = (builder.config_file(&config))
            .notify("pager", Callback::new(move |notice| sender.send(notice.rule.clone()).unwrap()))
            .start_without_listener()
            .unwrap();
        monitor.engine().refresh();
        let operations = RaftOperationMetrics::register(&registry).unwrap();
        operations.oldest_age.at(["apply"]).set(9.0);
        assert!(monitor.stop());
        assert_eq!(notices.try_iter().collect::<Vec<_>>(), ["RaftOperationStalled"]);
    }
}

#[test]
fn stop_returns_false_unless_the_last_push_was_accepted_in_full() {
    // An OTLP partial success that rejects one point.
    let partial = "200 OK\r\nContent-Length: 4\r\n\r\n\x0a\x02\x08\x01";
    for (response, timeout, expected) in [
        ("200 OK\r\n\r\n", "2m", true),
        ("503 Unavailable\r\n\r\n", "200ms", false),
        ("400 Bad Request\r\n\r\n", "2m", false),
        (partial, "2m", false),
    ] {
        let server = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
            send_text(stream, &format!("HTTP/1.1 {response}"));
        });
        let text = format!(
            "push.flush_within = '{timeout}'\n[targets.a]\ntype = 'otlp'\nproxy = ''\nurl = '{}'",
            server.url()
        );
        let builder = manual_builder(&Registry::new()).0.config_file(config_file("lost", &text));
        assert_eq!(builder.start().unwrap().stop(), expected, "{response}");
    }
}

#[test]
fn stop_returns_false_if_the_rule_state_cannot_be_written() {
    let config = config_file("unwritable", "");
    // No path below a regular file can be created.
    std::fs::write(&config, format!("rules.state_file = {:?}", config.join("state"))).unwrap();
    let (builder, clock) = manual_builder(&Registry::new());
    let monitor = builder.config_file(config).start().unwrap();
    advance(&monitor, &clock, 2);
    assert!(!monitor.stop());
}

#[test]
fn stop_returns_false_if_an_earlier_push_was_refused() {
    // The first request is refused, or fails and is repeated. All others are accepted.
    for (first_status, expected) in [(400, false), (503, true)] {
        let server = FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
            let status = if number == 0 { first_status } else { 200 };
            send_text(stream, &format!("HTTP/1.1 {status} X\r\n\r\n"));
        });
        let text = format!(
            "push.flush_within = '2m'\n[targets.a]\ntype = 'otlp'\nproxy = ''\nurl = '{}'\n\
             interval = '10ms'",
            server.url()
        );
        let (builder, clock) = manual_builder(&Registry::new());
        let monitor = builder.config_file(config_file("refused", &text)).start().unwrap();
        for request_count in 1..=2 {
            advance(&monitor, &clock, 1);
            server.wait_for(request_count);
        }
        assert_eq!(monitor.stop(), expected, "{first_status}");
    }
}
