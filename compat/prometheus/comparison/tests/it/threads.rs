//! Tests the per-thread storage of the `prometheus` replacement, mainly by reading while other
//! threads record.

use ours14::core::Metric;
use ours14::*;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

const UPDATES: u64 = 100_000;

#[test]
fn reads_never_decrease_and_collections_are_consistent() {
    let counter = IntCounter::new("c", "Help.").unwrap();
    let float = Counter::new("f", "Help.").unwrap();
    let histogram = Histogram::with_opts(histogram_opts!("h", "Help.", vec![0.5])).unwrap();
    thread::scope(|scope| {
        let record = || {
            for _ in 0..UPDATES {
                counter.inc();
                float.inc_by(0.5);
                histogram.observe(0.25);
            }
        };
        let writers = [scope.spawn(record), scope.spawn(record)];
        let mut last = (0, 0.0);
        while writers.iter().any(|writer| !writer.is_finished()) {
            let now = (counter.get(), float.get());
            assert!(now.0 >= last.0 && now.1 >= last.1, "{now:?} after {last:?}");
            last = now;
            let metric = histogram.metric();
            let collected = metric.get_histogram();
            assert_eq!(collected.get_bucket()[0].cumulative_count(), collected.sample_count());
        }
    });
    assert_eq!((counter.get(), float.get()), (2 * UPDATES, UPDATES as f64));
    assert_eq!(histogram.get_sample_count(), 2 * UPDATES);
    assert_eq!(histogram.get_sample_sum(), UPDATES as f64 / 2.0);
}

#[test]
fn threads_that_race_to_create_a_series_share_it() {
    let counters = IntCounterVec::new(opts!("c", "Help."), &["k"]).unwrap();
    let series = |index: u32| counters.with_label_values(&[index.to_string()]);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..1_000).for_each(|index| series(index).inc()));
        }
    });
    assert!((0..1_000).all(|index| series(index).get() == 4));
}

#[test]
fn a_series_starts_from_zero_in_storage_that_another_type_has_used() {
    // Each counter is dropped at the end of its round, so the integer counters of the second half
    // can reuse the storage of the float counters of the first half.
    for round in 0..40_000u64 {
        if round / 20_000 == 0 {
            let counter = Counter::new("f", "Help.").unwrap();
            counter.inc_by(0.5);
            assert_eq!(counter.get(), 0.5);
        } else {
            let counter = IntCounter::new("c", "Help.").unwrap();
            counter.inc_by(round);
            assert_eq!(counter.get(), round);
        }
    }
}

#[test]
fn a_histogram_too_large_for_per_thread_storage_is_still_exact() {
    let bounds = linear_buckets(0.0, 1.0, 70_000).unwrap();
    let histogram = Histogram::with_opts(histogram_opts!("h", "Help.", bounds)).unwrap();
    histogram.observe(69_000.0);
    histogram.local().observe(-0.5);
    assert_eq!((histogram.get_sample_count(), histogram.get_sample_sum()), (2, 68_999.5));
    let metric = histogram.metric();
    let count = |at: usize| metric.get_histogram().get_bucket()[at].cumulative_count();
    assert_eq!([0, 68_999, 69_000].map(count), [1, 1, 2]);
}

#[test]
#[ignore = "slow"]
fn no_scrape_shows_more_jobs_finished_than_started() {
    // Only a limited number of values get per-thread storage immediately. This histogram's buckets
    // use up that allowance, so the other series begin in storage that all threads share.
    let wide = linear_buckets(0.0, 1.0, 20_000).unwrap();
    let _wide = Histogram::with_opts(histogram_opts!("wide", "Help.", wide)).unwrap();
    let registry = Registry::new();
    // Families are read in the order of their hashes, which the test does not control. With three
    // `started` families, one is likely to be read before `finished`, which exposes an inconsistent
    // read.
    let started = ["a", "b", "c"].map(|name| {
        register_int_counter_vec_with_registry!(
            format!("started_{name}"),
            "Help.",
            &["k"],
            registry
        )
        .unwrap()
    });
    let newest = register_int_gauge_with_registry!("newest", "Help.", registry).unwrap();
    let work = register_counter_with_registry!("work", "Help.", registry).unwrap();
    let finished = register_histogram_with_registry!("finished", "Help.", registry).unwrap();
    let (sender, receiver) = std::sync::mpsc::sync_channel(16);
    let is_done = AtomicBool::new(false);
    let total = |family: &proto::MetricFamily| -> f64 {
        let value = |metric: &proto::Metric| {
            let count = metric.get_histogram().sample_count() as f64;
            count + metric.get_counter().value() + metric.get_gauge().value()
        };
        family.get_metric().iter().map(value).sum()
    };
    let scrapes: Vec<Vec<f64>> = thread::scope(|scope| {
        scope.spawn(|| {
            for job in (0_u64..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                for started in &started {
                    started.with_label_values(&[(job / 1_000).min(9).to_string()]).inc();
                }
                newest.inc();
                sender.send(()).unwrap();
            }
            drop(sender);
        });
        scope.spawn(|| {
            for () in receiver {
                work.inc();
                finished.observe(1.0);
            }
        });
        let scrapes =
            std::iter::repeat_with(|| Vec::from_iter(registry.gather().iter().map(total)));
        let scrapes = scrapes.filter(|totals| totals[0] > 0.0).take(10_000).collect();
        is_done.store(true, Ordering::Relaxed);
        scrapes
    });
    for totals in scrapes {
        // Families are sorted by name. A job updates `a`, `b`, `c`, `newest`, `work` and `finished`
        // in that order, so no total may exceed the total that is updated before it.
        let [finished, newest, a, b, c, work] = totals[..] else { panic!("{totals:?}") };
        assert!([finished, work, newest, c, b, a].is_sorted(), "{totals:?}");
    }
}

#[test]
#[ignore = "slow"]
fn gather_shows_no_zero_for_a_series_that_is_created_meanwhile() {
    let registry = Registry::new();
    // These are read first, which gives the other thread time to refill the vector.
    for family in 0..10 {
        let opts = opts!(format!("other_{family}"), "Help.");
        let other = register_int_counter_vec_with_registry!(opts, &["k"], registry).unwrap();
        (0..200).for_each(|k| other.with_label_values(&[k.to_string()]).inc());
    }
    let vectors = ["a", "b", "c", "d"].map(|name| {
        let opts = opts!(format!("peer_{name}"), "Help.");
        register_int_gauge_vec_with_registry!(opts, &["peer"], registry).unwrap()
    });
    let is_done = AtomicBool::new(false);
    let pages: Vec<Vec<_>> = thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                for vector in &vectors {
                    vector.reset();
                    (0..10).for_each(|peer| vector.with_label_values(&[peer.to_string()]).set(7));
                }
                thread::sleep(std::time::Duration::from_millis(1));
            }
        });
        let peers = |family: &proto::MetricFamily| family.name().starts_with("peer_");
        let pages =
            std::iter::repeat_with(|| registry.gather().into_iter().filter(peers).collect());
        let pages = pages.filter(|page: &Vec<_>| !page.is_empty()).take(50).collect();
        is_done.store(true, Ordering::Relaxed);
        pages
    });
    for family in pages.iter().flatten() {
        let series = family.get_metric();
        // As in the original, one series can be between its creation and its `set`.
        let zeros = series.iter().filter(|series| series.get_gauge().value() == 0.0).count();
        assert!(zeros <= 1, "{family:?}");
        assert!(series.windows(2).all(|pair| pair[0].get_label() != pair[1].get_label()));
    }
}

#[test]
#[cfg(unix)]
fn forking_is_safe_while_collectors_are_registered() {
    use test_support::forked::{ChildExit, run_forked};
    test_support::run_isolated(|| {
        let (registry, _engine) = crate::engine::included_registry();
        let counter = IntCounter::new("c", "Help.").unwrap();
        let is_done = AtomicBool::new(false);
        thread::scope(|scope| {
            let _stop = test_support::causality::SetOnDrop(&is_done);
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    registry.register(Box::new(counter.clone())).unwrap();
                    registry.unregister(Box::new(counter.clone())).unwrap();
                }
            });
            for _ in 0..20 {
                thread::sleep(std::time::Duration::from_millis(2));
                assert_eq!(run_forked(|| drop(registry.gather())), ChildExit::Returned);
            }
        });
    });
}
