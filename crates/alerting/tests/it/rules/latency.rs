//! Lateness is a count at a real bucket bound, in the alerts and in the diagnosis.

use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::Buckets;
use tachometer::catalogue::hotstuff2::HotStuffMetrics;
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics};
use tachometer::query::{Answer, Bucket, Distribution, Query, Settings};
use tachometer::rules::recipes::{AlertConfig, Span};
use tachometer::rules::{RuleFile, RuleSettings, Rules};
use tachometer_alerting::built_in::expect_latency;
use tachometer_diagnosis::survey;
use test_support::promql::memory::MemorySource;

const NOW_MS: i64 = 120_000;
const ETCD: Form = Form::Classic(&[0.032, 0.064, 0.128, 0.256, 0.512, 4.096, 8.192]);
const SCRAPED: Form = Form::Classic(Buckets::LATENCY);

#[derive(Clone, Copy, Debug)]
enum Form {
    /// With a bound of one second as `1`.
    Classic(&'static [f64]),
    /// With that bound as `1.0`.
    Canonical,
    /// Native, and also with classic buckets.
    InProcess,
}

/// The limit in milliseconds, how long each operation takes in seconds, and whether that is late.
const CASES: [(Form, u64, f64, bool); 17] = [
    (SCRAPED, 250, 0.24, false),
    (SCRAPED, 250, 0.26, true),
    (SCRAPED, 200, 0.11, false),
    (SCRAPED, 200, 0.26, true),
    (SCRAPED, 700, 0.6, false),
    (SCRAPED, 700, 1.1, true),
    (Form::Canonical, 700, 0.6, false),
    (Form::Canonical, 700, 1.1, true),
    (SCRAPED, 10_000, 9.0, false),
    (SCRAPED, 10_000, 11.0, true),
    (SCRAPED, 30_000, 9.0, false),
    (SCRAPED, 30_000, 31.0, true),
    (Form::InProcess, 200, 0.19, false),
    (Form::InProcess, 200, 0.21, true),
    (Form::InProcess, 10_000, 11.0, true),
    (Form::InProcess, 30_000, 29.0, false),
    (Form::InProcess, 30_000, 31.0, true),
];

fn times() -> impl Iterator<Item = i64> {
    (0..=NOW_MS).step_by(2_000)
}

/// Returns a histogram that gets a value of `seconds` each millisecond.
fn histogram(name: &str, labels: &[(&str, &str)], form: Form, seconds: f64) -> MemorySource {
    let rising = |step: f64| Vec::from_iter(times().map(|ms| (ms, step * ms as f64)));
    let mut source = MemorySource::default();
    let mut add = |suffix: &str, le: &str, step: f64| {
        let name = format!("{name}_{suffix}");
        let labels = [&[("__name__", &*name), ("le", le)], labels].concat();
        source = std::mem::take(&mut source).with(&labels, &rising(step));
    };
    let bounds = if let Form::Classic(bounds) = form { bounds } else { Buckets::LATENCY };
    for bound in bounds {
        let le = if let Form::Classic(_) = form { bound.to_string() } else { format!("{bound:?}") };
        add("bucket", &le, f64::from(seconds <= *bound));
    }
    add("bucket", "+Inf", 1.0);
    add("count", "", 1.0);
    add("sum", "", seconds);
    if let Form::InProcess = form {
        let samples = rising(1.0).into_iter().map(|(ms, count)| {
            let bucket = Bucket { lower: 0.99 * seconds, upper: seconds, count };
            (ms, Distribution::new(count, count * seconds, vec![bucket]))
        });
        let labels = [&[("__name__", name)], labels].concat();
        source = source.with_histograms(&labels, &Vec::from_iter(samples));
    }
    source
}

fn raft_rules(prefix: &str, expected_ms: u64) -> Vec<RuleFile> {
    let bundles =
        [RaftMetrics::declaration_as(prefix), RaftConditionMetrics::declaration_as(prefix)];
    let mut files = vec![RuleFile::of_bundles("raft.yml", &bundles).unwrap()];
    expect_latency(&mut files, Duration::from_millis(expected_ms));
    files
}

fn evaluated(files: &[RuleFile], source: &MemorySource) -> Rules {
    let mut rules = Rules::new(files.to_vec(), RuleSettings::default());
    assert_eq!(rules.evaluate(NOW_MS, source).failures, 0);
    rules
}

/// Returns the values of the alerts whose conditions hold.
fn alerts(files: &[RuleFile], source: &MemorySource) -> BTreeMap<String, f64> {
    let rules = evaluated(files, source);
    rules.alerts().map(|(_, name, alert)| (name.to_owned(), alert.value)).collect()
}

#[test]
#[ignore = "slow"]
fn the_expected_latency_is_rounded_up_only_for_classic_buckets() {
    for case @ (form, limit_ms, seconds, is_late) in CASES {
        let files = raft_rules("raft_", limit_ms);
        for (alert, name) in [
            ("RaftWritesSlow", "raft_write_duration_seconds"),
            ("RaftReadsSlow", "raft_read_duration_seconds"),
            ("RaftApplySlow", "raft_apply_duration_seconds"),
            ("RaftCommitLatencyHigh", "raft_commit_latency_seconds"),
        ] {
            let found = alerts(&files, &histogram(name, &[("result", "ok")], form, seconds));
            assert_eq!(found.contains_key(alert), is_late, "{alert}: {case:?}");
            let in_seconds = 0.99 * seconds.min(10.0)..2.5 * seconds;
            assert!(found.get(alert).is_none_or(|value| in_seconds.contains(value)), "{found:?}");
        }
    }
}

#[test]
fn late_requests_follow_the_expected_latency_under_any_prefix() {
    let query = Query::parse("meta:requests_suffering:increase15s").unwrap();
    let suffer = |limit_ms, source: MemorySource| {
        let rules = evaluated(&raft_rules("meta_", limit_ms), &source);
        let answer = query.instant(&rules.source(&source), NOW_MS, &Settings::default());
        matches!(answer.unwrap(), Answer::Vector(samples) if !samples.is_empty())
    };
    for case @ (form, limit_ms, seconds, is_late) in CASES {
        let source = histogram("meta_request_duration_seconds", &[], form, seconds);
        assert_eq!(suffer(limit_ms, source), is_late, "{case:?}");
    }
    for (age, hangs) in [(6.0, false), (8.0, true)] {
        let source = MemorySource::default()
            .with(&[("__name__", "meta_requests_overdue")], &[(NOW_MS, 1.0)])
            .with(&[("__name__", "meta_requests_overdue_age_seconds")], &[(NOW_MS, age)]);
        assert_eq!(suffer(7_000, source), hangs, "{age}");
    }
}

#[test]
#[ignore = "slow"]
fn thresholds_and_the_limits_that_they_move_are_rounded_likewise() {
    let bundles = HotStuffMetrics::declarations();
    let hotstuff = vec![RuleFile::of_bundles("hotstuff.yml", &bundles).unwrap()];
    // The threshold has to replace the guards for this latency.
    let raft = raft_rules("raft_", 20_000);
    for case @ (form, limit_ms, seconds, is_late) in CASES {
        let limit = Some(Span::from_millis(limit_ms));
        let (mut block_time, mut network) = (AlertConfig::raft(), AlertConfig::default());
        block_time.max_block_time = limit;
        network.network_latency = limit;
        for (config, mut files, name, expected) in [
            (
                block_time,
                raft.clone(),
                "raft_commit_latency_seconds",
                ["ConsensusBlockTimeHigh", "RaftCommitLatencyHigh"],
            ),
            (
                network,
                hotstuff.clone(),
                "hotstuff_peer_latency_seconds",
                ["NetworkLatencyHigh", "HotStuffPeerLatencyHigh"],
            ),
        ] {
            config.move_limits(&mut files);
            files.push(config.rules().unwrap());
            let found = alerts(&files, &histogram(name, &[], form, seconds));
            let holds = expected.map(|alert| found.contains_key(alert));
            assert_eq!(holds, [is_late; 2], "{name}: {case:?}");
        }
    }
}

#[test]
fn a_disk_is_slow_only_beyond_a_bound_of_its_own_histogram() {
    // An append may take two fifths of the expected latency.
    for case @ (form, expected_ms, seconds, is_slow) in [
        (ETCD, 250, 0.07, false),
        (ETCD, 250, 0.13, true),
        (ETCD, 22_000, 8.0, false),
        (ETCD, 22_000, 9.0, true),
        (SCRAPED, 250, 0.09, false),
        (SCRAPED, 250, 0.11, true),
        (SCRAPED, 500, 0.11, false),
        (SCRAPED, 500, 0.26, true),
        (Form::InProcess, 500, 0.21, true),
        (Form::Classic(&[10.0, 30.0]), 50_000, 11.0, false),
        (Form::Classic(&[10.0, 30.0]), 50_000, 31.0, true),
    ] {
        let ones = Vec::from_iter(times().map(|ms| (ms, 1.0)));
        let source = histogram("raft_log_append_duration_seconds", &[], form, seconds)
            .with(&[("__name__", "raft_node_info"), ("node", "1")], &ones)
            .with(&[("__name__", "raft_serving")], &ones);
        let found = alerts(&raft_rules("raft_", expected_ms), &source);
        assert_eq!(found.contains_key("RaftDiskSlow"), is_slow, "{case:?}");

        let expected = Some(Duration::from_millis(expected_ms));
        let found = survey(&source, NOW_MS, &Settings::default(), expected, &[]).unwrap();
        let causes =
            Vec::from_iter(found.faults.iter().map(|one| one.diagnosis().cause.to_string()));
        assert_eq!(causes, Vec::from_iter(is_slow.then_some("disk")), "{case:?}");
    }
}

#[test]
fn each_declared_limit_on_a_quantile_is_a_default_bound() {
    let (_last, bounds) = Buckets::LATENCY.split_last().unwrap();
    let bundles = tachometer::catalogue::declarations();
    let alerts = bundles.iter().flat_map(|bundle| bundle.alerts());
    for alert in alerts.filter(|alert| alert.expression().contains("histogram_quantile")) {
        let is_count = alert.bound().is_none_or(|limit| bounds.contains(&limit.value()));
        assert!(is_count, "{} interpolates", alert.name);
    }
}
