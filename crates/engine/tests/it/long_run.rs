//! Situations that only long-running processes reach: thousands of registries, heavily reused
//! slots, replaced engines, and series that one part of the program has released while another
//! still uses them.
//!
//! A *slot* is the position of a series in each thread's storage.

use std::time::Duration;
use tachometer::{
    Counter, EnumFamily, FamilyOf, Histogram, ManualClock, Registry, UpDownCounter, labels,
};
use test_support::process::{configure_small_arenas, run_isolated};
use test_support::{manual_engine, manual_engine_with_clock};

labels! {
    /// A label with fixed values.
    enum Color("color") { Red = "red", Blue = "blue" }
}

labels! {
    /// A label with a single value.
    enum Node("node") { Only = "only" }
}

const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A thread that has looked up series in many dropped families must retain no memory for them.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn dropped_families_leak_nothing_in_a_long_lived_thread() {
    run_isolated(|| {
        let other_engine = manual_engine(&Registry::new());
        let mut resident = Vec::new();
        for round in 0..30_000 {
            let registry = Registry::new();
            let family: FamilyOf<Counter, [String; 1]> =
                registry.metric("sent_total", "Sent.").keys(["peer"]).family_of().unwrap();
            family.at(["a"]).inc();
            family.at(["a"]).add(2);
            if round % 500 == 0 {
                assert_eq!(manual_engine(&registry).refresh().counter("sent_total").unwrap(), 3);
                other_engine.refresh();
            }
            if round % 10_000 == 9_999 {
                resident.push(test_support::process::resident_bytes());
            }
        }
        // Leaking half a kilobyte per family would add ten megabytes.
        let grown = resident[2].saturating_sub(resident[0]);
        assert!(grown < 2 << 20, "{resident:?}");
    });
}

/// A later family with the same name and labels must not see the series of an earlier one.
#[test]
fn families_with_the_same_name_in_different_registries_are_independent() {
    let family = |registry: &Registry| -> FamilyOf<Histogram, [String; 1]> {
        registry.metric("size", "Size.").keys(["peer"]).family_of().unwrap()
    };
    let other_family = family(&Registry::new());
    for round in 1..200 {
        let registry = Registry::new();
        let sizes = family(&registry);
        other_family.at(["a"]).record(1_000_000);
        for value in 0..round {
            sizes.at(["a"]).record(value);
            sizes.at([&format!("{}", value % 3)]).record(value);
        }
        let now = manual_engine(&registry).refresh();
        let sizes = now.histogram_with("size", &[("peer", "a")]).unwrap();
        assert_eq!((sizes.count(), sizes.max()), (round, Some(round - 1)));
    }
}

#[test]
#[ignore = "slow"]
fn slots_are_reused_between_enum_families_and_single_series() {
    run_isolated(|| {
        let register_singles = |registry: &Registry, count: usize| {
            for index in 0..count {
                let metric =
                    registry.metric("single_total", "One.").label("index", index.to_string());
                metric.counter().unwrap().add(1);
            }
        };
        let register_pairs = |registry: &Registry, count: usize| {
            for index in 0..count {
                let metric =
                    registry.metric("pair_total", "Two.").label("index", index.to_string());
                let pair: EnumFamily<Counter, Color> = metric.enum_family().unwrap();
                pair.at(Color::Red).add(2);
                pair.at(Color::Blue).add(3);
            }
        };
        // `configure_small_arenas` limits the number of slots, and returns that number. Each phase
        // uses more than half of them, so it must reuse the slots that the previous phase freed.
        let slots_per_phase = configure_small_arenas() / 2 + 1_000;
        for _ in 0..2 {
            let registry = Registry::new();
            register_pairs(&registry, slots_per_phase / 2);
            let now = manual_engine(&registry).refresh();
            assert_eq!(now.counter("pair_total").unwrap(), 5 * (slots_per_phase as u64 / 2));
            drop((registry, now));
            let registry = Registry::new();
            register_singles(&registry, slots_per_phase);
            assert_eq!(
                manual_engine(&registry).refresh().counter("single_total").unwrap(),
                slots_per_phase as u64
            );
        }
    });
}

/// If a `static` shares a series with an expiring family, the series never expires.
#[test]
fn a_static_keeps_the_series_that_it_shares() {
    static BY_NODE: EnumFamily<Counter, Node> = EnumFamily::new("shared_total", "Shared.");
    static ALONE: Counter = Counter::new("alone_total", "Alone.");
    run_isolated(|| {
        BY_NODE.at(Node::Only).inc();
        ALONE.inc();
        let metric = |name: &str, help: &str| {
            Registry::global().metric(name, help).expire_after(IDLE_TIMEOUT)
        };
        let by_name: FamilyOf<Counter, [String; 1]> =
            metric("shared_total", "Shared.").keys(["node"]).family_of().unwrap();
        by_name.at(["only"]).inc();
        let unlabelled: FamilyOf<Counter, [String; 0]> =
            metric("alone_total", "Alone.").family_of().unwrap();
        unlabelled.at([]).inc();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = manual_engine_with_clock(Registry::global(), &clock);
        for _ in 0..8 {
            clock.advance(IDLE_TIMEOUT);
            engine.refresh();
        }
        // If the shared series had expired, these counters would reuse their slots and receive the
        // updates below.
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

/// Each engine has its own clock, which starts at zero.
#[test]
fn series_expire_on_time_under_a_new_engine() {
    let registry = Registry::new();
    let metric = registry.metric("count_total", "By key.").expire_after(IDLE_TIMEOUT);
    let family: FamilyOf<Counter, [String; 1]> = metric.keys(["key"]).family_of().unwrap();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = manual_engine_with_clock(&registry, &clock);
    clock.advance(Duration::from_secs(30 * 86_400));
    family.at(["a"]).inc();
    assert_eq!(engine.refresh().counter("count_total").unwrap(), 1);
    drop(engine);
    let clock = ManualClock::at(Duration::ZERO);
    let engine = manual_engine_with_clock(&registry, &clock);
    assert_eq!(engine.refresh().counter("count_total").unwrap(), 1);
    clock.advance(IDLE_TIMEOUT / 2);
    assert_eq!(engine.refresh().len(), 1, "idle under this engine for half a minute");
    for _ in 0..3 {
        clock.advance(IDLE_TIMEOUT);
        engine.refresh();
    }
    assert!(engine.refresh().is_empty());
}

#[test]
fn a_non_zero_up_down_counter_does_not_expire() {
    let registry = Registry::new();
    let metric = registry.metric("connections_open", "By peer.").expire_after(IDLE_TIMEOUT);
    let open: FamilyOf<UpDownCounter, [String; 1]> = metric.keys(["peer"]).family_of().unwrap();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = manual_engine_with_clock(&registry, &clock);
    let expire_idle = || {
        for _ in 0..4 {
            clock.advance(IDLE_TIMEOUT);
            engine.refresh();
        }
        engine.refresh()
    };
    for _ in 0..5 {
        open.at(["a"]).inc();
    }
    assert_eq!(expire_idle().up_down_counter("connections_open").unwrap(), 5);
    for _ in 0..5 {
        open.at(["a"]).dec();
    }
    assert_eq!(engine.refresh().up_down_counter("connections_open").unwrap(), 0);
    assert!(expire_idle().is_empty());
    // `forget` waits for zero too.
    open.at(["b"]).add(3);
    open.forget("peer", "b");
    assert_eq!(expire_idle().up_down_counter("connections_open").unwrap(), 3);
    open.at(["b"]).add(-3);
    assert!(expire_idle().is_empty());
}
