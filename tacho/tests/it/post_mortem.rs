//! The history of a process shows what was wrong while it ran, however it ended.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics};
use tachometer::config::Config;
use tachometer::{ManualClock, Monitor, Registry};
use test_support::run_isolated;

use crate::common::command::{output, tacho};
use crate::common::process::Process;
use crate::common::scrape::get_json;
use crate::diagnose::{diagnose, faults};

/// Runs the leaders of two partitions, of which one has a slow disk. Then `ending` follows.
pub fn write_history(directory: &Path, ending: &str) {
    let registry = Registry::new();
    let start = |topic| {
        let scope = registry.scope([("topic", topic), ("partition", "1")]).expect("labels");
        let raft = RaftMetrics::register(&scope).expect("a scope of its own");
        let condition = RaftConditionMetrics::register(&scope).expect("a scope of its own");
        condition.node_info.at(["1"]).set(1.0);
        for gauge in [&condition.member, &condition.serving, &raft.running, &raft.cluster_size] {
            gauge.set(1.0);
        }
        raft.current_leader.set(1.0);
        (raft, condition)
    };
    let nodes = ["orders", "payments"].map(start);
    let text = format!("push.flush_within = '2m'\nhistory.directory = {directory:?}");
    let config = Config::parse(&text).expect("settings");
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let builder = Monitor::builder().config(config).process_metrics(false);
    let monitor = builder.registry(&registry).manual(&clock).start_without_listener();
    let monitor = monitor.expect("the monitor starts");
    let next_second = || {
        clock.advance(Duration::from_secs(1));
        monitor.engine().refresh();
    };
    for _ in 0..40 {
        nodes[0].0.log_append_duration.record_n(1_000_000, 2);
        nodes[1].0.log_append_duration.record_n(400_000_000, 2);
        next_second();
    }
    if ending == "killed_or_running" {
        let monitor = monitor.keep_running();
        return monitor
            .history()
            .expect("a history")
            .sync(Duration::from_secs(60))
            .expect("a disk");
    }
    nodes.iter().for_each(|(raft, _)| raft.running.set(0.0));
    next_second();
    assert!(monitor.stop());
}

#[test]
#[ignore = "slow"]
fn the_fault_and_its_group_are_shown_after_a_stop_and_a_kill() {
    const GROUP: &str = "topic=payments, partition=1";
    for (ending, sentence) in [
        ("stopped", "stopped cleanly at 2023-11-14T22:14:01Z"),
        ("killed_or_running", "was killed after 2023-11-14T22:14:00Z"),
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        write_history(folder.path(), ending);
        let directory = folder.path().display().to_string();

        let (code, result) = diagnose(&directory);
        assert_eq!((code, faults(&result)), (1, vec!["1 - disk".to_owned()]), "{result}");
        let found = json!([result["endings"][0]["how"], result["faults"][0]["groups"]]);
        assert_eq!(found, json!([ending, [GROUP]]));
        let (_, text, _) = output(tacho("diagnose").arg(&directory));
        assert!(text.contains(sentence) && text.contains(GROUP), "{text}");

        let mut open = Process::spawn(tacho("open --listen 127.0.0.1:0").arg(&directory));
        open.wait_for_line(sentence);
        let address = open.wait_for_address();
        let diagnosis = &get_json(address, "/health")["diagnoses"][0];
        assert_eq!(json!([diagnosis["cause"], diagnosis["groups"]]), json!(["disk", [GROUP]]));
        let (_, text, _) = output(tacho("top --once").arg(format!("http://{address}")));
        assert!(text.contains(&format!("in {GROUP}: ")), "{text}");
    }
}

#[test]
fn a_panic_is_told_from_the_stop_that_follows_it() {
    // The panic hook is process-wide.
    run_isolated(|| {
        let folder = tempfile::tempdir().expect("a folder");
        let text = format!("engine.interval = '1h'\nhistory.directory = {:?}", folder.path());
        let config = Config::parse(&text).expect("settings");
        let builder = Monitor::builder().config(config).registry(&Registry::new());
        let run = move || {
            let _monitor = builder.start_without_listener().expect("the monitor starts");
            panic!("a bug");
        };
        assert!(std::thread::spawn(run).join().is_err());
        let (_, result) = diagnose(&folder.path().display().to_string());
        assert_eq!(result["endings"][0]["how"], "panicked", "{result}");
    });
}

#[test]
#[ignore = "slow"]
fn a_demonstration_that_ends_in_time_has_no_node_down() {
    for command in ["raft --log memory", "raft --log memory --groups 5 --shared-series", "hotstuff"]
    {
        let folder = tempfile::tempdir().expect("a folder");
        let mut demonstration = tacho(&format!("{command} --rate 50 --for 2s --listen off"));
        demonstration.env("TACHOMETER_HISTORY_DIRECTORY", folder.path());
        let (ended, _, err) = output(demonstration.env("TACHOMETER_ENGINE_INTERVAL", "250ms"));
        assert!(ended.status.success(), "{err}");
        let (_, result) = diagnose(&folder.path().display().to_string());
        assert_eq!(result["endings"][0]["how"], "stopped", "{result}");
        assert!(faults(&result).iter().all(|fault| !fault.ends_with("down")), "{result}");
    }
}
