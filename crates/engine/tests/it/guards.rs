//! Guards of gauges and up-down counters, timers that a lookup starts, and `advance_to`.

use std::time::Duration;
use tachometer::{
    Buckets, Counter, Engine, FamilyOf, IntGauge, ManualClock, MetricBuilder, Registry, Timing,
    UpDownCounter,
};
use test_support::process::isolated_stderr;
use test_support::{manual_engine_with_clock, run_isolated};

const MINUTE: Duration = Duration::from_secs(60);

struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
}

impl Fixture {
    fn new() -> Fixture {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        Fixture { engine: manual_engine_with_clock(&registry, &clock), registry, clock }
    }

    fn expiring(&self, name: &str) -> MetricBuilder<'_> {
        self.registry.metric(name, "By key.").keys(["key"]).limit(10_000).expire_after(MINUTE)
    }

    /// Lets idle series expire, and returns the number of series that are left.
    fn expire_idle(&self) -> usize {
        for _ in 0..5 {
            self.clock.advance(MINUTE);
            self.engine.refresh();
        }
        self.engine.refresh().len()
    }
}

#[test]
fn a_gauge_that_has_had_a_guard_expires_only_at_zero() {
    let fixture = Fixture::new();
    let open: FamilyOf<IntGauge, &str> = fixture.expiring("open").family_of().unwrap();
    drop(open.at("tracked first").track(1));
    open.at("tracked first").inc();
    open.at("raised first").inc();
    drop(open.at("raised first").track(1));
    open.at("only set").set(0);
    assert_eq!(fixture.expire_idle(), 3);
    for key in ["tracked first", "raised first"] {
        open.at(key).dec();
        assert_eq!(fixture.engine.refresh().gauge_with("open", &[("key", key)]).unwrap(), 0.0);
    }
    assert_eq!(fixture.expire_idle(), 1);
}

#[test]
fn a_gauge_that_a_lookup_has_changed_outlasts_its_handles() {
    let fixture = Fixture::new();
    let open: FamilyOf<IntGauge, &str> = fixture.expiring("open").family_of().unwrap();
    drop(open.handle("handle first").track(1));
    open.at("handle first").inc();
    open.at("lookup first").inc();
    fixture.engine.refresh();
    assert_eq!(open.handle("lookup first").value(), 1);
    open.handle("only a handle").set(1);
    assert_eq!(fixture.expire_idle(), 2);
    assert_eq!([open.at("handle first").value(), open.at("lookup first").value()], [1, 1]);
}

#[test]
fn guards_and_owned_timers_keep_their_series_until_they_end() {
    // A thread cannot count the references to so many series by itself.
    const KEYS: usize = 600;
    let fixture = Fixture::new();
    let gauges: FamilyOf<IntGauge, usize> = fixture.expiring("gauge").family_of().unwrap();
    let counts: FamilyOf<UpDownCounter, usize> = fixture.expiring("count").family_of().unwrap();
    let waits = fixture.expiring("wait").buckets(Buckets::Fixed(&[1.0]));
    let waits: FamilyOf<Timing, usize> = waits.family_of().unwrap();
    let mut held = Vec::new();
    for key in 0..KEYS {
        // The second lookup of a key takes the fast path. A value of zero keeps no series.
        drop((gauges.at(key).track(0), counts.at(key).track(0)));
        waits.at(key).start_owned().discard();
        held.push(match key % 2 {
            0 => (gauges.at(key).track(0), counts.at(key).track(0), waits.at(key).start_owned()),
            _ => (
                gauges.member(key).track(0),
                counts.member(key).track(0),
                waits.member(key).start_owned(),
            ),
        });
    }
    assert_eq!(fixture.expire_idle(), 3 * KEYS);
    std::thread::spawn(|| drop(held)).join().unwrap();
    assert_eq!(fixture.engine.refresh().histogram("wait").unwrap().count(), KEYS as u64);
    assert_eq!(fixture.expire_idle(), 0);
}

#[test]
fn a_guard_or_a_timer_that_outlives_its_series_changes_no_later_one() {
    run_isolated(|| {
        let fixture = Fixture::new();
        let counts: FamilyOf<UpDownCounter, u8> = fixture.expiring("count").family_of().unwrap();
        let waits = fixture.expiring("wait").buckets(Buckets::Fixed(&[1.0]));
        let waits: FamilyOf<Timing, u8> = waits.family_of().unwrap();
        let held = [0, 0].map(|key| (counts.at(key).track(1), waits.at(key).start_owned()));
        counts.clear();
        waits.clear();
        assert_eq!(fixture.expire_idle(), 0);
        let later = [1, 2, 3].map(|key| (counts.handle(key), waits.handle(key)));
        drop(held);
        assert!(later.iter().all(|(count, wait)| count.value() == 0 && wait.count() == 0));
        let exported = fixture.engine.refresh();
        assert_eq!(exported.histogram("wait").unwrap().max(), None);
    });
}

#[test]
fn a_stopwatch_with_buckets_outlasts_an_expiry_but_not_a_removal() {
    let fixture = Fixture::new();
    let waits = fixture.expiring("wait").buckets(Buckets::Fixed(&[1.0]));
    // A `char` is hashed, so the series can be created only with the text of the lookup.
    let waits: FamilyOf<Timing, char> = waits.family_of().unwrap();
    let (expiring, removed) = (waits.at('a').start(), waits.at('b').start());
    assert!(waits.remove('b'));
    assert_eq!(fixture.expire_idle(), 0);
    drop((expiring, removed));
    assert_eq!((waits.at('a').count(), fixture.engine.refresh().len()), (1, 1));
}

#[test]
fn a_stopwatch_records_however_many_other_series_were_removed() {
    let fixture = Fixture::new();
    for (name, removals) in [("few", 1_000), ("many", 3_000)] {
        let waits = fixture.expiring(name).buckets(Buckets::Fixed(&[1.0]));
        let waits: FamilyOf<Timing, u32> = waits.family_of().unwrap();
        let stopwatches = [0, 1].map(|key| waits.at(key).start());
        assert_eq!(fixture.expire_idle(), 0);
        for key in (1..=removals).rev() {
            waits.at(key).record(Duration::ZERO);
            assert!(waits.remove(key));
        }
        drop(stopwatches);
        assert_eq!((waits.at(0).count(), waits.at(1).count()), (1, 0));
    }
}

#[test]
fn a_full_family_of_gauges_says_that_it_drops_updates() {
    let stderr = isolated_stderr(|| {
        let fixture = Fixture::new();
        let open: FamilyOf<IntGauge, u32> = fixture.expiring("open").limit(1).family_of().unwrap();
        (0..2).for_each(|key| open.at(key).inc());
        fixture.engine.refresh();
    });
    let Some(stderr) = stderr else { return };
    assert!(stderr.contains("are dropped from open:"), "{stderr}");
}

#[test]
#[cfg(unix)]
fn a_forked_child_does_not_subtract_the_guards_of_its_parent() {
    use test_support::forked::{ChildExit, run_forked};
    run_isolated(|| {
        let registry = Registry::new();
        let gauge = registry.metric("gauge", "A gauge.").int_gauge().unwrap();
        let count = registry.up_down_counter("count", "A count.").unwrap();
        let mut guards = Some((gauge.track(3), count.track(3)));
        let exit = run_forked(|| {
            drop(guards.take());
            let own = (gauge.track(1), count.track(1));
            assert_eq!((gauge.value(), count.value()), (1, 1));
            drop(own);
            assert_eq!((gauge.value(), count.value()), (0, 0));
        });
        assert_eq!(exit, ChildExit::Returned);
        drop(guards);
        assert_eq!((gauge.value(), count.value()), (0, 0));
    });
}

#[test]
fn a_counter_says_what_it_cannot_follow_or_add() {
    let stderr = isolated_stderr(|| {
        let registry = Registry::new();
        let reads = registry.counter("reads_total", "Reads.").unwrap();
        reads.inc_by(-1);
        assert_eq!(reads.value(), 0);

        let by_disk = registry.metric("by_disk_total", "Reads.").keys(["disk"]).limit(1);
        let by_disk: FamilyOf<Counter, u8> = by_disk.family_of().unwrap();
        for disk in 0..3 {
            by_disk.handle(disk).advance_to(10);
        }
    });
    let Some(stderr) = stderr else { return };
    for message in ["ignored -1", "\"by_disk_total\" is full"] {
        assert_eq!(stderr.matches(message).count(), 1, "{stderr}");
    }
}

#[test]
fn a_counter_follows_a_source_that_resets() {
    let registry = Registry::new();
    let reads = registry.counter("reads_total", "Reads.").unwrap();
    let by_disk: FamilyOf<Counter, u8> =
        registry.metric("by_disk_total", "Reads.").keys(["disk"]).family_of().unwrap();
    let stale = [(1_000, 1_000), (990, 1_000), (980, 1_000), (10, 1_000), (1_010, 1_010)];
    let resets = [(20, 1_010), (30, 1_040), (5_000, 6_010), (0, 6_010), (0, 6_010), (7, 6_017)];
    for (total, count) in stale.into_iter().chain(resets) {
        reads.advance_to(total);
        by_disk.at(0).advance_to(total);
        assert_eq!([reads.value(), by_disk.at(0).value()], [count; 2], "at {total}");
    }
}

#[test]
fn a_counter_does_not_inherit_the_reset_of_an_earlier_one() {
    for _ in 0..5_000 {
        let reads = Registry::new().counter("reads_total", "Reads.").unwrap();
        for total in [100, 1, 2] {
            reads.advance_to(total);
        }
        assert_eq!(reads.value(), 102);
        reads.unregister();
    }
}

#[test]
fn threads_that_follow_one_total_count_it_once() {
    let reads = Registry::new().counter("reads_total", "Reads.").unwrap();
    let total = std::sync::atomic::AtomicU64::new(1 << 20);
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                for _ in 0..10_000 {
                    let seen = total.fetch_add(1, std::sync::atomic::Ordering::Relaxed) + 1;
                    reads.advance_to(seen);
                    assert!(reads.value() >= seen);
                }
            });
        }
    });
    assert_eq!(reads.value(), total.into_inner());
}
