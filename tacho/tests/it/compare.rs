//! Tests `--compare`, which measures the cost of metrics against two baselines: paused metrics, and
//! a cluster without a probe (the code that records metrics). Each round has several trials.

use serde_json::Value;

use crate::common::command::{last_round, output, tacho};

/// The labels of the trials in the progress output, in order.
fn trials(progress: &str) -> Vec<&str> {
    let lines = progress.lines().filter(|line| line.ends_with("/s"));
    lines.filter_map(|line| Some(line.split_once(':')?.0.trim())).collect()
}

/// Checks the figures that summarize all rounds.
fn assert_has_ratio(json: &Value) {
    assert!(json["median_ratio"].as_f64().is_some_and(|ratio| ratio > 0.0), "{json}");
    for name in ["median_with_metrics_ns", "median_without_metrics_ns"] {
        assert!(json[name].as_f64().is_some_and(|ns| ns > 0.0), "{json}");
    }
    // The `stated` figure is the share of one core that metrics cost at 10,000 writes per second.
    let share = json["median_extra_ns"].as_f64().map(|ns| ns * 10_000.0 / 1e9);
    assert_eq!(json["stated"]["per_second"].as_f64(), Some(1e4));
    assert_eq!(json["stated"]["extra_share"].as_f64(), share);
}

#[test]
#[ignore = "slow"]
fn a_comparison_at_a_fixed_rate_prints_the_ratio() {
    let line = "--compare --rounds 1 --clients 8 --log memory --for 300ms --json --rate 2000";
    let (output, out, err) = output(tacho(line));
    assert!(output.status.success(), "{err}");
    assert_has_ratio(&serde_json::from_str(&out).unwrap());
    // A round has two trials with metrics, and two with paused metrics.
    assert_eq!(last_round(&err).matches("metrics:").count(), 4, "{err}");
}

#[test]
#[ignore = "slow"]
fn clusters_with_and_without_a_probe_are_interleaved() {
    // Include a `[process]` setting. Such a setting can be applied only once per process, so
    // restarting the engine in each round must not fail because of it.
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("tacho.toml");
    std::fs::write(&config, "[process]\nmax_shards = 32\n[recording]\nsample_every = 4\n").unwrap();
    let mut command = tacho("--compare --rounds 2 --clients 8 --log memory --for 200ms --json");
    let (output, out, err) = output(command.arg("--config").arg(&config));
    assert!(output.status.success(), "{err}");
    assert!(!err.contains("engine threads were still running"), "{err}");

    let instrumented = ["with metrics", "paused metrics", "paused metrics", "with metrics"];
    let uninstrumented = ["no probe"; 4];
    // A stalled round is repeated, so only the end of the output is predictable.
    let last_trials = trials(last_round(&err));
    assert!(last_trials.ends_with(&[uninstrumented, instrumented].concat()), "{err}");
    // A stalled trial prints nothing, so the first line may be that of a paused trial.
    assert!(instrumented.contains(&trials(&err)[0]), "{err}");

    let json: Value = serde_json::from_str(&out).unwrap();
    assert_has_ratio(&json);
    for round in 0..2 {
        let (paused, no_probe) = (&json["rounds"][round], &json["no_probe"]["rounds"][round]);
        assert_eq!(paused["with_metrics"], no_probe["with_metrics"], "{out}");
        assert_ne!(paused["without_metrics"], no_probe["without_metrics"], "{out}");
        assert!(no_probe["without_metrics"].as_f64().unwrap() > 0.0, "{out}");
    }
    assert_eq!(json["sampled"][0], serde_json::json!({ "latency": "commit", "one_in": 4 }));
}
