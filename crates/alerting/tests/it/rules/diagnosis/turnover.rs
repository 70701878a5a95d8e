//! Groups that are created and removed beside one that stays, as the diagnosis without alerts sees
//! them.

use super::survey::faults;
use tachometer::query::{STALE, Settings};
use tachometer_diagnosis::{Survey, survey};
use test_support::promql::memory::MemorySource;

/// The second at which the data ends.
const END: i64 = 200;
const INTERVAL: i64 = 2;
const STOPPED_ON_ALL: [&str; 3] = ["1 down", "2 down", "3 down"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Unregistered,
    /// The replica has a probe, and has not started.
    Waits,
    /// The same, but its term is NaN.
    Replays,
    /// The replica runs, and has no leader.
    Elects,
    /// The replica commits entries. That of node 1 leads.
    Serves,
    Stopped,
}
use State::*;

/// The states of a replica, each with the seconds before [`END`] at which it begins.
type Life<'a> = &'a [(State, i64)];

const STAYS: Life<'_> = &[(Serves, END)];

/// Returns the series of a replica, each with its other label and its value. The replica has been
/// in `state` for `seconds`, and has committed entries for `served` seconds.
fn series(id: usize, state: State, seconds: i64, served: i64) -> Vec<(&'static str, String, f64)> {
    let is_leader = id == 1 && state == Serves;
    let is_known = !matches!(state, Waits | Replays);
    let plain = [
        ("running", matches!(state, Elects | Serves).into()),
        ("member", is_known.into()),
        ("cluster_size", if is_known { 3.0 } else { 0.0 }),
        ("current_term", if state == Replays { f64::NAN } else { is_known.into() }),
        ("serving", is_leader.into()),
        ("entries_committed_total", served as f64),
        ("quorum_absent_seconds", if state == Elects { seconds as f64 } else { 0.0 }),
    ];
    let mut series = Vec::from_iter(plain.map(|(name, value)| (name, String::new(), value)));
    series.push(("node_info", format!("node={id}"), 1.0));
    series.push(("log_append_duration_seconds_bucket", "le=+Inf".to_owned(), 1.0));
    for follower in [2, 3].into_iter().filter(|_| id == 1) {
        let (label, value) = (format!("follower={follower}"), if is_leader { 0.5 } else { STALE });
        series.push(("follower_silence_seconds", label.clone(), value));
        series.push(("follower_last_heartbeat_timestamp_seconds", label, value));
    }
    series
}

fn add_replica(mut source: MemorySource, group: &str, id: usize, life: Life<'_>) -> MemorySource {
    let mut samples = vec![Vec::new(); series(id, Waits, 0, 0).len()];
    let mut served = 0;
    for ago in (0..=END / INTERVAL).rev().map(|step| step * INTERVAL) {
        let Some(&(state, began)) = life.iter().rfind(|(_, began)| *began >= ago) else { continue };
        served += if state == Serves { INTERVAL } else { 0 };
        for (samples, (.., value)) in samples.iter_mut().zip(series(id, state, began - ago, served))
        {
            samples.push(((END - ago) * 1_000, if state == Unregistered { STALE } else { value }));
        }
    }
    for ((name, label, _), samples) in series(id, Waits, 0, 0).iter().zip(&samples) {
        let (name, instance) = (format!("raft_{name}"), format!("n{id}"));
        let mut labels = vec![("__name__", &*name), ("instance", &*instance), ("group", group)];
        labels.extend(label.split_once('='));
        source = source.with(&labels, samples);
    }
    source
}

fn source_of(old: [Life<'_>; 3], other: [Life<'_>; 3]) -> MemorySource {
    let mut source = MemorySource::default();
    for (group, lives) in [("old", old), ("other", other)] {
        for (id, life) in (1..).zip(lives) {
            source = add_replica(source, group, id, life);
        }
    }
    source
}

fn survey_at_end(source: &MemorySource) -> Survey {
    survey(source, END * 1_000, &Settings::default(), None, &[]).unwrap()
}

fn survey_of(old: [Life<'_>; 3], other: [Life<'_>; 3]) -> Survey {
    survey_at_end(&source_of(old, other))
}

/// Returns a sample for each scrape, whose value is a function of the seconds before [`END`].
fn samples(value: impl Fn(i64) -> i64) -> Vec<(i64, f64)> {
    let seconds = (0..=END).step_by(INTERVAL as usize);
    seconds.map(|second| (second * 1_000, value(END - second) as f64)).collect()
}

fn assert_healthy(other: [Life<'_>; 3]) -> Survey {
    let found = survey_of([STAYS; 3], other);
    assert!(found.faults.is_empty() && found.doubts.is_empty(), "{other:?}: {found:?}");
    let unchecked = found.unchecked.concat();
    for advice in ["Start the replicas", "Scrape the leader"] {
        assert!(!unchecked.contains(advice), "{other:?}: {unchecked}");
    }
    found
}

fn assert_unknown(old: [Life<'_>; 3], other: [Life<'_>; 3]) {
    let found = survey_of(old, other);
    assert!(found.faults.is_empty() && !found.doubts.is_empty(), "{other:?}: {found:?}");
}

#[test]
fn a_group_that_is_being_created_is_no_fault() {
    let (waits, elects): (Life<'_>, Life<'_>) = (&[(Waits, 4)], &[(Waits, 6), (Elects, 4)]);
    let serves: Life<'_> = &[(Elects, 4), (Serves, 2)];
    for other in [[waits; 3], [elects, waits, waits], [elects; 3], [serves, serves, waits]] {
        assert_healthy(other);
    }
}

#[test]
fn a_group_that_never_starts_is_a_fault() {
    assert_eq!(faults(&survey_of([STAYS; 3], [&[(Waits, 30)]; 3])), STOPPED_ON_ALL);
    assert_eq!(faults(&survey_of([STAYS; 3], [&[(Replays, 30)]; 3])), STOPPED_ON_ALL);
    assert_eq!(faults(&survey_of([STAYS; 3], [&[(Elects, 12)]; 3])), ["- unknown"]);
}

#[test]
fn an_outage_is_not_taken_for_the_creation_of_a_group() {
    // The group is new, but has served.
    assert_unknown([STAYS; 3], [&[(Serves, 8), (Elects, 2)]; 3]);
    // The group returns.
    assert_unknown([STAYS; 3], [&[(Elects, END), (Unregistered, 60), (Elects, 2)]; 3]);
    // Nothing shows which groups there were before.
    assert_unknown([&[(Serves, 6)]; 3], [&[(Elects, 2)]; 3]);
    assert_unknown([&[(Serves, 6)]; 3], [&[(Waits, 2)]; 3]);
}

#[test]
fn a_group_that_has_been_stopped_is_not_counted_and_blames_no_node_that_runs() {
    let stops: Life<'_> = &[(Serves, END), (Stopped, 2)];
    let found = assert_healthy([stops; 3]);
    assert_eq!((found.replicas, found.groups), (3, 1));

    let found = survey_of([STAYS, stops, STAYS], [stops; 3]);
    assert_eq!(faults(&found), ["2 down"]);
    assert_eq!(found.faults[0].groups, ["old"]);
    // A node that is down shows even if it has no other group.
    assert_eq!(faults(&survey_of([STAYS, &[], STAYS], [stops; 3])), ["2 down"]);
}

#[test]
fn a_replica_that_stops_is_a_doubt_until_it_is_seen_that_its_group_stays() {
    let stops: Life<'_> = &[(Serves, END), (Stopped, 2)];
    assert_unknown([STAYS; 3], [STAYS, STAYS, stops]);
    assert_unknown([STAYS; 3], [stops, stops, STAYS]);
    let stays_stopped: Life<'_> = &[(Serves, END), (Stopped, 30)];
    let flaps: Life<'_> = &[(Serves, END), (Stopped, 20), (Serves, 10), (Stopped, 2)];
    for life in [stays_stopped, flaps] {
        assert_eq!(faults(&survey_of([STAYS; 3], [STAYS, STAYS, life])), ["3 down"]);
    }
}

#[test]
fn a_stopped_group_hides_no_dead_node() {
    let mut source = source_of([STAYS; 3], [&[(Serves, END), (Stopped, 100)], &[], &[]]);
    for id in [4, 5] {
        source = add_replica(source, "other", id, &[(Serves, END), (Unregistered, 100)]);
    }
    for id in 1..=5 {
        let labels = [("__name__", "up"), ("instance", &*format!("n{id}"))];
        source = source.with(&labels, &samples(|ago| (id <= 3 || ago > 100).into()));
    }
    // No running peer can tell a dead node from one that only cannot be scraped.
    assert_eq!(faults(&survey_at_end(&source)), ["4 unknown", "5 unknown"]);
}

#[test]
fn a_stopped_group_is_not_removed_if_it_keeps_stopping_or_its_clients_suffer() {
    let flaps: Life<'_> = &[(Serves, END), (Stopped, 40), (Serves, 30), (Stopped, 20)];
    assert!(!survey_of([STAYS; 3], [flaps; 3]).faults.is_empty());

    let labels = [
        ("__name__", "raft_requests_total"),
        ("group", "other"),
        ("instance", "n1"),
        ("operation", "write"),
        ("result", "error"),
    ];
    let source = source_of([STAYS; 3], [&[(Serves, END), (Stopped, 100)]; 3]);
    let found = survey_at_end(&source.with(&labels, &samples(|ago| 10 * (100 - ago).max(0))));
    assert_eq!(Vec::from_iter(found.faults.iter().map(|it| it.groups.concat())), ["other"]);
}
