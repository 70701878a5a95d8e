//! Tests `--overhead`, which profiles a real cluster to measure the CPU time that metrics add.
#![cfg(target_os = "linux")]

use serde_json::Value;

use crate::common::command::{output, output_until, tacho};

/// Runs a measurement, and checks the figures that are common to all systems.
fn measure(line: &str) -> Value {
    let (output, out, err) = output(tacho(line));
    assert!(output.status.success(), "{err}");
    let json: Value = serde_json::from_str(&out).unwrap();
    let number = |name: &str| json[name].as_f64().expect(name);
    for name in ["baseline_ns", "engine_ns", "floor_ns", "samples", "control_samples"] {
        assert!(number(name) > 0.0, "{name} in {out}");
    }
    // `hooks_ns` is the time in the code that records metrics, and `baseline_ns` is the time that
    // the process would need without metrics.
    let added = (number("hooks_ns") + number("engine_ns")) / number("baseline_ns");
    assert!((number("overhead") - added).abs() < 1e-9, "{out}");
    let parts = number("adapter_ns") + number("demo_ns");
    assert!((number("hooks_ns") - parts).abs() < 1e-6, "{out}");
    let [from, to] = [0, 1].map(|end| json["interval"][end].as_f64().unwrap());
    assert!(from <= number("overhead") && number("overhead") <= to, "{out}");
    json
}

#[test]
#[ignore = "slow"]
fn raft_reads_the_clock_twice_per_write() {
    let json = measure("raft --overhead --log memory --for 4s --json");
    // The count is approximate. A thread reports its clock reads only when it is sampled, so reads
    // can be counted in the wrong part of the run.
    assert!((1.5..2.5).contains(&json["clock_reads"].as_f64().unwrap()), "{json}");
    // The profiler must have found some time in the code that records metrics. Add back
    // `calibration_ns`, which was subtracted from `hooks_ns`.
    let uncalibrated_ns =
        json["hooks_ns"].as_f64().unwrap() + json["calibration_ns"].as_f64().unwrap();
    assert!(uncalibrated_ns > 0.0, "{json}");
    // A short run is too noisy to show more than that the adapter was sampled.
    assert_ne!(json["adapter_ns"], 0.0, "{json}");
}

#[test]
#[ignore = "slow"]
fn sampled_timing_counts_every_commit_and_is_named_in_the_summary() {
    let (output, out, err) =
        output(tacho("raft --sampled-timing --log memory --listen off --for 4s --json"));
    assert!(output.status.success(), "{err}");
    let summary: Value = serde_json::from_str(&out).unwrap();
    let rows = summary["distributions"].as_array().unwrap();
    let commit = rows.iter().find(|row| row["name"] == "proposal to commit, sampled").unwrap();
    assert_eq!(commit["one_in"], 32, "{out}");
    // A deposed leader answers its last writes without recording their commits.
    let leaders = rows.iter().find(|row| row["name"] == "election").map(|row| &row["count"]);
    assert!(
        commit["count"].as_u64() >= summary["acknowledged"].as_u64()
            || leaders.is_some_and(|it| it != 1),
        "{out}"
    );
}

#[test]
#[ignore = "slow"]
fn hotstuff_reports_consistent_overhead_figures() {
    let json = measure("hotstuff --overhead --clients 8 --for 6s --json");
    assert_eq!(json["adapter_ns"], 0.0, "HotStuff has no adapter: {json}");
}

#[test]
fn an_interrupted_measurement_reports_no_result() {
    let mut command = tacho("raft --overhead --log memory --clients 4 --for 90s");
    let (output, out, err) = output_until(&mut command, |err| err.contains("profiling"));
    assert!(!output.status.success() && out.is_empty(), "{out}");
    assert!(err.contains("interrupted before the measurement was complete"), "{err}");
}
