//! Alerts that fire just before the monitor stops are delivered and stored.

use super::{advance, config_file, manual_builder};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::catalogue::raft::RaftOperationMetrics;
use tachometer::notify::Callback;
use tachometer::rules::{Evaluation, RuleFile, RuleObserver, Rules};
use tachometer::{History, Monitor, Registry};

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
