//! Gauges have the same guarantees as other metrics. A snapshot that has an update also has every
//! update that happened before it, and it has either all updates of a group or none.
//!
//! A *cut* is the step of taking a snapshot that reads the recorded values.

use crate::support::{OpenGroup, Step, check_while_busy, snapshot_during};
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer::{Counter, Engine, FamilyOf, Gauge, Group, Registry, Snapshot, StateSet, group};
use test_support::loopback::NEVER;
use test_support::{manual_engine, run_isolated};

const SNAPSHOTS: usize = 40;

tachometer::labels! { enum Role("role") { Follower = "follower", Leader = "leader" } }

fn engine(registry: &Registry) -> Engine {
    Engine::builder().registry(registry).interval(NEVER).start().unwrap()
}

/// Registers gauges with unused gauges between them, so that a cut reads them at different times.
fn spread_gauges<const N: usize>(registry: &Registry, names: [&str; N]) -> [Gauge; N] {
    names.map(|name| {
        for number in 0..100 {
            let padding = registry.metric("padding", "Unused.").label(name, number.to_string());
            padding.gauge().unwrap();
        }
        registry.gauge(name, "An index.").unwrap()
    })
}

/// Checks the values of series that one thread repeatedly raises by one, in the given order: no
/// series may be ahead of an earlier one, or more than one behind. Always returns `true`, so that
/// `check_while_busy` counts the snapshot as checked.
fn check_order(values: &[f64]) -> bool {
    assert!(values.is_sorted_by(|a, b| a >= b), "{values:?}");
    assert!(values[0] - values[values.len() - 1] <= 1.0, "{values:?}");
    true
}

fn gauges<const N: usize>(now: &Snapshot, names: [&str; N]) -> [f64; N] {
    names.map(|name| now.gauge(name).unwrap())
}

#[test]
fn gauges_of_one_thread_keep_their_order() {
    run_isolated(|| {
        let registry = Registry::new();
        // Cover both orders: `appended` and `committed` are updated in reverse registration order,
        // while `committed` and `applied` are updated in registration order.
        let [committed, appended, applied] =
            spread_gauges(&registry, ["committed", "appended", "applied"]);
        let step: Step = &|index| {
            appended.set(index as f64);
            committed.add(1.0);
            applied.set(index as f64);
        };
        let engine = engine(&registry);
        let order = ["appended", "committed", "applied"];
        let steps =
            check_while_busy(&engine, &[step], SNAPSHOTS, |now| check_order(&gauges(now, order)));
        assert_eq!(gauges(&engine.stop(), order), [steps[0] as f64; 3]);
    });
}

#[test]
fn gauges_of_different_threads_keep_their_order() {
    run_isolated(|| {
        let registry = Registry::new();
        let [mirrored, committed, applied] =
            spread_gauges(&registry, ["mirrored", "committed", "applied"]);
        let message = AtomicU64::new(0);
        let commit: Step = &|index| {
            committed.set(index as f64);
            message.store(index, Ordering::Release);
        };
        let apply: Step = &|_| applied.set(message.load(Ordering::Acquire) as f64);
        let mirror: Step = &|_| mirrored.set(message.load(Ordering::Acquire) as f64);
        check_while_busy(&engine(&registry), &[commit, apply, mirror], SNAPSHOTS, |now| {
            let [committed, applied, mirrored] = gauges(now, ["committed", "applied", "mirrored"]);
            assert!(applied.max(mirrored) <= committed, "{applied}, {mirrored} > {committed}");
            true
        });
    });
}

#[test]
fn gauges_of_families_keep_their_order_with_counters_and_histograms() {
    run_isolated(|| {
        let registry = Registry::new();
        let indexes: FamilyOf<Gauge, [String; 1]> =
            registry.metric("index", "Index.").keys(["of"]).family_of().unwrap();
        let _series = ["applied", "committed"].map(|stage| indexes.handle([stage]));
        let proposed = registry.counter("proposed_total", "Proposed.").unwrap();
        let answered = registry.counter("answered_total", "Answered.").unwrap();
        let sizes = registry.histogram("sizes", "Sizes.").unwrap();
        let step: Step = &|index| {
            proposed.inc();
            indexes.at(["committed"]).set(index as f64);
            sizes.record(7);
            indexes.at(["applied"]).add(1.0);
            answered.inc();
        };
        check_while_busy(&engine(&registry), &[step], SNAPSHOTS, |now| {
            check_order(&[
                now.counter("proposed_total").unwrap() as f64,
                now.gauge_with("index", &[("of", "committed")]).unwrap(),
                now.histogram("sizes").unwrap().count() as f64,
                now.gauge_with("index", &[("of", "applied")]).unwrap(),
                now.counter("answered_total").unwrap() as f64,
            ])
        });
    });
}

#[test]
fn a_state_set_agrees_with_a_gauge_and_a_counter() {
    run_isolated(|| {
        let registry = Registry::new();
        let role: StateSet<Role> = registry.state_set("role", "Role.").unwrap();
        let [term] = spread_gauges(&registry, ["term"]);
        let ended = registry.counter("terms_ended_total", "Terms ended.").unwrap();
        let step: Step = &|number| {
            term.set(number as f64);
            role.set(Role::Leader);
            role.set(Role::Follower);
            ended.inc();
        };
        check_while_busy(&engine(&registry), &[step], SNAPSHOTS, |now| {
            let [leader, follower] = ["leader", "follower"]
                .map(|role| now.gauge_with("role", &[("role", role)]).unwrap());
            assert_eq!(leader + follower, 1.0);
            let ended = now.counter("terms_ended_total").unwrap() as f64;
            // The node is the leader only during a term that has started and not ended.
            check_order(&[now.gauge("term").unwrap(), ended + leader, ended])
        });
    });
}

static COMMITTED: Gauge = Gauge::new("committed", "Committed.");
static APPLIED: Gauge = Gauge::new("applied", "Applied.");
static ENTRIES: Counter = Counter::new("entries_total", "Entries.");

/// The ways to raise a gauge by one, to the given value, while a group is open.
const SETTERS: [fn(&Gauge, f64); 2] = [Gauge::set, |gauge, _| gauge.add(1.0)];

fn register() -> &'static Registry {
    [COMMITTED.register(), APPLIED.register(), ENTRIES.register()]
        .into_iter()
        .for_each(Result::unwrap);
    Registry::global()
}

/// Checks that `ENTRIES`, `COMMITTED` and `APPLIED` are equal, and returns their value.
fn check_equal(now: &Snapshot) -> f64 {
    let entries = now.counter("entries_total").unwrap() as f64;
    assert!(now.is_complete());
    assert_eq!(gauges(now, ["committed", "applied"]), [entries; 2]);
    entries
}

#[test]
fn gauges_in_the_groups_of_a_busy_thread_change_together() {
    run_isolated(|| {
        let engine = engine(register());
        let step: Step = &|index| {
            let group = group();
            let set = SETTERS[index as usize % SETTERS.len()];
            set(&APPLIED, index as f64);
            group.add(&ENTRIES, 1);
            set(&COMMITTED, index as f64);
        };
        let steps = check_while_busy(&engine, &[step], SNAPSHOTS, |now| check_equal(now) > 0.0);
        assert_eq!(check_equal(&engine.stop()), steps[0] as f64);
    });
}

#[test]
fn gauges_in_a_group_that_spans_a_cut_change_together() {
    run_isolated(|| {
        let engine = manual_engine(register());
        for (set, index) in SETTERS.into_iter().cycle().zip(1..=12) {
            let value = f64::from(index);
            let before_closing = move |group: &Group| {
                group.add(&ENTRIES, 1);
                set(&COMMITTED, value);
            };
            let open = || OpenGroup::new(move |_| set(&APPLIED, value), before_closing);
            let opens_before_the_cut = index <= 6;
            // The cut waits for `first`. In the later rounds, `first` is empty, and the group with
            // the updates opens during that wait.
            let first = if opens_before_the_cut { open() } else { OpenGroup::empty() };
            check_equal(&snapshot_during(&engine, || {
                let second = (!opens_before_the_cut).then(open);
                first.close();
                second.into_iter().for_each(OpenGroup::close);
            }));
            assert_eq!(check_equal(&engine.refresh()), value);
        }
    });
}

#[test]
fn a_gauge_set_during_a_cut_does_not_overtake_a_counter() {
    run_isolated(|| {
        let engine = manual_engine(register());
        for index in 1..=4 {
            let open = OpenGroup::empty();
            let now = snapshot_during(&engine, || {
                ENTRIES.inc();
                COMMITTED.set(f64::from(index));
                APPLIED.add(1.0);
                open.close();
            });
            check_equal(&now);
        }
        assert_eq!(check_equal(&engine.refresh()), 4.0);
    });
}
