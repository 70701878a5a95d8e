//! A leader whose own series end and begin again, because it is demoted or a scrape fails.

use super::unavailable::{firing_seconds, rule_file};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use tachometer::query::STALE;
use test_support::promql::memory::MemorySource;

const SECONDS: i64 = 210;

/// Returns the seconds at which `RaftOftenUnavailable` fires, with a sample every `interval` seconds. The leader has no
/// series during the `gap`, and its counter then starts from zero. One of its followers has series throughout.
fn pages(interval: usize, gap: Range<i64>, serves: fn(i64) -> bool) -> BTreeSet<i64> {
    let seconds = Vec::from_iter((0..SECONDS).step_by(interval));
    let samples = |value: &dyn Fn(i64) -> f64| {
        let sample = |second: &i64| {
            (second * 1_000, if gap.contains(second) { STALE } else { value(*second) })
        };
        Vec::from_iter(seconds.iter().map(sample))
    };
    let time_served = |second: i64| {
        let promoted_at = if second >= gap.end { gap.end } else { 0 };
        (promoted_at..second).filter(|second| serves(*second)).count() as f64
    };
    let constant =
        |value: f64| Vec::from_iter(seconds.iter().map(|second| (second * 1_000, value)));
    let mut source = MemorySource(Vec::new());
    for (instance, listing) in [("n1", samples(&|_| 1.0)), ("n2", constant(1.0))] {
        let mut labels = vec![("group", "(other)"), ("remainder", "true"), ("promoted", "example")];
        labels.extend([("__name__", "raft_groups_promoted"), ("instance", instance)]);
        source = source.with(&labels, &listing);
    }
    for (name, on_leader, on_follower) in [
        ("raft_serving_seconds_total", samples(&time_served), 0.0),
        ("raft_serving", samples(&|second| serves(second).into()), 0.0),
        ("raft_member", samples(&|_| 1.0), 1.0),
        ("raft_current_term", samples(&|_| 1.0), 1.0),
        ("raft_cluster_size", samples(&|_| 3.0), 3.0),
        ("raft_isr_size", samples(&|_| 3.0), 0.0),
    ] {
        let labels = |instance| [("__name__", name), ("instance", instance), ("group", "example")];
        source = source.with(&labels("n1"), &on_leader).with(&labels("n2"), &constant(on_follower));
    }

    let file = rule_file().sampled_every(Duration::from_secs(interval as u64));
    BTreeSet::from_iter(firing_seconds(file, &seconds, &source))
}

#[test]
fn the_time_without_series_is_not_taken_for_an_outage() {
    for interval in [5, 15] {
        for length in [15, 30, 45] {
            let pages = pages(interval, 70..70 + length, |_| true);
            assert!(pages.is_empty(), "a gap of {length} s, sampled every {interval} s: {pages:?}");
        }
    }
}

#[test]
fn a_short_stall_after_a_gap_does_not_add_up_to_an_outage() {
    assert_eq!(pages(5, 70..110, |second| !(110..114).contains(&second)), BTreeSet::new());
}

#[test]
fn a_gap_does_not_interrupt_the_page_for_a_leader_that_rarely_serves() {
    let serves = |second: i64| second % 15 < 4;
    let without_gap = pages(5, 0..0, serves);
    assert!(without_gap.contains(&90), "{without_gap:?}");
    assert_eq!(pages(5, 100..105, serves), without_gap);
}
