//! What only a process that runs for long comes to: registries by the thousand, slots that have served everything before,
//! engines that take each other's place, and series that one part of the program has done with and another has not.

use std::time::Duration;
use tachometer::{
    Counter, EnumFamily, Family, Histogram, ManualClock, Registry, UpDownCounter, labels,
};
use test_support::process::{few_slots, own_process};
use test_support::{by_hand, by_hand_with};

labels! {
    /// A closed set.
    enum Color("color") { Red = "red", Blue = "blue" }
}

labels! {
    /// There is only one.
    enum Node("node") { Only = "only" }
}

const IDLE: Duration = Duration::from_secs(60);

/// A thread remembers the series of families; what it knew of those that are no more must not pile up.
#[test]
#[cfg(target_os = "linux")]
fn families_that_come_and_go_leave_nothing_with_a_thread_that_stays() {
    own_process(|| {
        let cuts = by_hand(&Registry::new());
        let mut resident = Vec::new();
        for round in 0..30_000 {
            let registry = Registry::new();
            let family: Family<Counter, 1> =
                registry.metric("sent_total", "Sent.").family(["peer"]).unwrap();
            family.at(["a"]).inc();
            family.at(["a"]).add(2);
            if round % 500 == 0 {
                assert_eq!(by_hand(&registry).refresh().counter("sent_total").unwrap(), 3);
                cuts.refresh();
            }
            if round % 10_000 == 9_999 {
                resident.push(test_support::process::resident_bytes());
            }
        }
        // Half a kilobyte of each family would be ten megabytes.
        let grown = resident[2].saturating_sub(resident[0]);
        assert!(grown < 2 << 20, "{resident:?}");
    });
}

/// What a thread knew of a family is not taken for the next one that has its number.
#[test]
fn a_family_in_the_place_of_another_has_series_of_its_own() {
    let family = |registry: &Registry| -> Family<Histogram, 1> {
        registry.metric("size", "Size.").family(["peer"]).unwrap()
    };
    let beside = family(&Registry::new());
    for round in 1..200 {
        let registry = Registry::new();
        let sizes = family(&registry);
        beside.at(["a"]).record(1_000_000);
        for value in 0..round {
            sizes.at(["a"]).record(value);
            sizes.at([&format!("{}", value % 3)]).record(value);
        }
        let now = by_hand(&registry).refresh();
        let sizes = now.histogram_with("size", &[("peer", "a")]).unwrap();
        assert_eq!((sizes.count(), sizes.max()), (round, Some(round - 1)));
    }
}

#[test]
fn slots_that_went_in_pairs_serve_single_series_and_the_other_way_round() {
    own_process(|| {
        let singles = |registry: &Registry, count: usize| {
            for index in 0..count {
                let metric =
                    registry.metric("single_total", "One.").label("index", index.to_string());
                metric.counter().unwrap().add(1);
            }
        };
        let pairs = |registry: &Registry, count: usize| {
            for index in 0..count {
                let metric =
                    registry.metric("pair_total", "Two.").label("index", index.to_string());
                let pair: EnumFamily<Counter, Color> = metric.enum_family().unwrap();
                pair.at(Color::Red).add(2);
                pair.at(Color::Blue).add(3);
            }
        };
        // More than half of all slots each time, so that none of them can do without the others'.
        let many = few_slots() / 2 + 1_000;
        for _ in 0..2 {
            let registry = Registry::new();
            pairs(&registry, many / 2);
            let now = by_hand(&registry).refresh();
            assert_eq!(now.counter("pair_total").unwrap(), 5 * (many as u64 / 2));
            drop((registry, now));
            let registry = Registry::new();
            singles(&registry, many);
            assert_eq!(by_hand(&registry).refresh().counter("single_total").unwrap(), many as u64);
        }
    });
}

/// A `static` that shares its series with a family whose series go: it counts there for as long as the process lives.
#[test]
fn a_static_keeps_the_series_that_it_shares() {
    static BY_NODE: EnumFamily<Counter, Node> = EnumFamily::new("shared_total", "Shared.");
    static ALONE: Counter = Counter::new("alone_total", "Alone.");
    own_process(|| {
        BY_NODE.at(Node::Only).inc();
        ALONE.inc();
        let metric =
            |name: &str, help: &str| Registry::global().metric(name, help).expire_after(IDLE);
        let by_name: Family<Counter, 1> =
            metric("shared_total", "Shared.").family(["node"]).unwrap();
        by_name.at(["only"]).inc();
        let without: Family<Counter, 0> = metric("alone_total", "Alone.").family([]).unwrap();
        without.at([]).inc();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = by_hand_with(Registry::global(), &clock);
        for _ in 0..8 {
            clock.advance(IDLE);
            engine.refresh();
        }
        // Whoever would get their slots.
        let others: Vec<Counter> = (0..8)
            .map(|index| {
                let metric = Registry::global().metric("other_total", "Another.");
                metric.label("index", index.to_string()).counter().unwrap()
            })
            .collect();
        BY_NODE.at(Node::Only).add(10);
        ALONE.add(10);
        let now = engine.refresh();
        assert_eq!(now.counter("other_total").unwrap(), 0, "of {}", others.len());
        assert_eq!((now.counter("shared_total"), now.counter("alone_total")), (Ok(12), Ok(12)));
    });
}

/// Each engine has a clock of its own, which begins at zero.
#[test]
fn series_go_in_time_under_an_engine_that_took_over() {
    let registry = Registry::new();
    let metric = registry.metric("count_total", "By key.").expire_after(IDLE);
    let family: Family<Counter, 1> = metric.family(["key"]).unwrap();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = by_hand_with(&registry, &clock);
    clock.advance(Duration::from_secs(30 * 86_400));
    family.at(["a"]).inc();
    assert_eq!(engine.refresh().counter("count_total").unwrap(), 1);
    drop(engine);
    let clock = ManualClock::at(Duration::ZERO);
    let engine = by_hand_with(&registry, &clock);
    assert_eq!(engine.refresh().counter("count_total").unwrap(), 1);
    clock.advance(IDLE / 2);
    assert_eq!(engine.refresh().len(), 1, "idle under this engine for half a minute");
    for _ in 0..3 {
        clock.advance(IDLE);
        engine.refresh();
    }
    assert!(engine.refresh().is_empty());
}

#[test]
fn what_is_open_does_not_expire() {
    let registry = Registry::new();
    let metric = registry.metric("connections_open", "By peer.").expire_after(IDLE);
    let open: Family<UpDownCounter, 1> = metric.family(["peer"]).unwrap();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = by_hand_with(&registry, &clock);
    let pass = || {
        for _ in 0..4 {
            clock.advance(IDLE);
            engine.refresh();
        }
        engine.refresh()
    };
    (0..5).for_each(|_| open.at(["a"]).inc());
    assert_eq!(pass().up_down_counter("connections_open").unwrap(), 5);
    (0..5).for_each(|_| open.at(["a"]).dec());
    assert_eq!(engine.refresh().up_down_counter("connections_open").unwrap(), 0);
    assert!(pass().is_empty());
    // Of a member that has gone, nothing is open any more.
    open.at(["b"]).add(3);
    open.forget("peer", "b");
    assert!(pass().is_empty());
}
