//! Handles of standalone series, which exist outside any registry.
//!
//! A handle keeps a copy of its series' *slots* (storage positions), and must keep working when the
//! series changes how it is stored. A *sparse* series is updated in storage that all threads share.
//! After enough updates it becomes *dense*, and is then updated in each thread's own storage.

use std::sync::Arc;
use tachometer_engine::standalone::{
    Description, Handle, HistogramHandle, Inclusion, LocalHdrBuckets, Metric, SeriesMap, Totals,
    Type,
};
use tachometer_engine::{Engine, ManualClock, Registry};
#[cfg(target_os = "linux")]
use test_support::process::resident_bytes;
use test_support::run_isolated;

const NO_LABELS: &[&str] = &[];

#[test]
fn handles_count_every_update_while_a_sparse_series_becomes_dense() {
    run_isolated(|| {
        // Use up the slots that start out dense, so that the counters below start out sparse.
        let bounds = (0..20_000).map(f64::from).collect();
        let _filler = Metric::new_series(Type::Histogram(bounds), (), NO_LABELS);
        // The first counters may still get dense slots that were free below the histogram's, so
        // create many and use the last.
        let counters: Vec<_> =
            (0..1_000).map(|_| Metric::new_series(Type::Counter, (), NO_LABELS)).collect();
        let series = counters.last().unwrap();
        let [early, shared] = [(); 2].map(|()| Handle::from(series.clone()));
        std::thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| {
                    for done in 1..=5_000 {
                        shared.add(1);
                        assert!(series.bits() >= done);
                    }
                });
            }
        });
        early.add(7);
        assert_eq!(series.bits(), 15_007);
        assert_eq!(Totals::of_all().number(series), 15_007.0);
    });
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn rarely_updated_series_take_little_memory_in_threads() {
    run_isolated(|| {
        let counter = |_| Handle::from(Metric::new_series(Type::Counter, (), NO_LABELS));
        let counters = Vec::from_iter((0..200_000).map(counter));
        let update_all = || counters.iter().for_each(|counter| counter.add(1));
        // Neither a first thread that is busy for a moment nor many threads that update the series
        // in the same order make them all dense.
        (0..48).for_each(|_| update_all());
        drop(Totals::of_all());
        let (before, barrier) = (resident_bytes(), std::sync::Barrier::new(49));
        std::thread::scope(|scope| {
            for _ in 0..48 {
                scope.spawn(|| {
                    update_all();
                    barrier.wait();
                    barrier.wait();
                });
            }
            barrier.wait();
            let per_thread = (resident_bytes() - before) / 48;
            barrier.wait();
            // All series would take 1.6 MB, and the first 65,536 take 0.5 MB.
            assert!(per_thread < 800_000, "{per_thread} bytes");
        });
        assert_eq!(counters[199_999].bits(), 96);
    });
}

#[test]
fn histograms_keep_their_own_bounds_among_many_similar_ones() {
    let lists =
        (0..100).map(|n| vec![if n % 2 == 0 { 0.0 } else { -0.0 }, f64::from(1 + n / 2 % 40)]);
    let create = |bounds: Vec<f64>| {
        let series = Metric::new_series(Type::Histogram(bounds.clone()), (), NO_LABELS);
        (HistogramHandle::from(series), bounds)
    };
    for (handle, bounds) in Vec::from_iter(lists.map(create)) {
        assert_eq!(format!("{:?}", handle.bounds().as_slice()), format!("{bounds:?}"));
        handle.observe(20.0);
        assert_eq!(handle.histogram().cumulative, [0, u64::from(bounds[1] >= 20.0)]);
    }
}

#[test]
fn a_handle_created_before_its_series_joins_a_registry_records_precise_quantiles() {
    let series = Metric::new_series(Type::Histogram(vec![1.0, 100.0]), (), NO_LABELS);
    let handle = HistogramHandle::from(series.clone());
    let registry = Registry::new();
    let (name, help) = ("wait_seconds".to_owned(), "Waits.".to_owned());
    let description =
        Description { name, help, constant_labels: Vec::new(), label_names: Vec::new() };
    let _inclusion = Inclusion::new(&registry, Metric::One(series), description);
    let clock = ManualClock::at(std::time::Duration::from_secs(1_800_000_000));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    for value in [2.0, 3.0, 50.0] {
        handle.observe(value);
    }
    let snapshot = engine.refresh();
    let histogram = snapshot.histogram("wait_seconds").unwrap();
    assert_eq!((histogram.count(), histogram.max()), (3, Some(50_000_000_000)));
}

#[test]
fn a_map_finds_each_series_by_any_number_of_short_and_long_values() {
    for count in 1..=9 {
        // One value of each set has one of these lengths, and the others are short.
        let set = |position: usize, len: usize| {
            let value = |index| if index == position { "a".repeat(len) } else { "b".to_owned() };
            Vec::from_iter((0..count).map(value))
        };
        let lengths = [0, 1, 2, 3, 4, 7, 8, 15, 16, 17, 32, 33, 48, 49];
        let sets = (0..count).flat_map(|position| lengths.map(|len| set(position, len)));
        let map = SeriesMap::new(Type::Counter, ());
        for values in sets {
            assert!(map.get(&values).is_none(), "{values:?}");
            let created = map.get_or_create(&Vec::from_iter(values.iter().map(String::as_str)));
            assert!(created.label_values().eq(values.iter().map(String::as_str)), "{values:?}");
            let is_found = || map.get(&values).is_some_and(|found| Arc::ptr_eq(&found, &created));
            // An update puts the thread on the fast path, and a group takes it off again.
            Handle::from(created.clone()).add(1);
            assert!(is_found(), "{values:?}");
            assert!(map.get(&values[1..]).is_none(), "{values:?}");
            let _group = tachometer_engine::group();
            assert!(is_found(), "{values:?}");
        }
    }
}

#[test]
fn each_value_of_a_histogram_counts_once_wherever_it_is_stored() {
    let bounds = [-1.0, 0.0, 0.1 + 0.2, 0.300_000_000_4, 1.0, 1.001, 4_096.0];
    let series = Metric::new_series(Type::Histogram(bounds.into()), (), NO_LABELS);
    let handle = HistogramHandle::from(series.clone());
    let near = |&it: &f64| [it - 3e-10, it.next_down(), it, it.next_up(), it + 3e-10, it * 1.37];
    let values = Vec::from_iter(bounds.iter().flat_map(near).chain([1e-12, 2e10]));
    let observe_all = || {
        let (mut counts, mut hdr_buckets) = (vec![0; bounds.len() + 1], LocalHdrBuckets::default());
        for &value in &values {
            handle.observe(value);
            let bucket = series.bounds().bucket(value);
            counts[bucket] += 1;
            hdr_buckets.observe(&series, bucket, value);
        }
        handle.add_buckets(values.iter().sum(), counts.into_iter(), &hdr_buckets);
    };
    // The series gets its HDR buckets between the two rounds.
    observe_all();
    let registry = Registry::new();
    let engine = test_support::manual_engine(&registry);
    let (name, help) = ("size".to_owned(), "Sizes.".to_owned());
    let description = Description { name, help, constant_labels: vec![], label_names: vec![] };
    let _inclusion = Inclusion::new(&registry, Metric::One(series.clone()), description);
    observe_all();

    let up_to = |bound| 4 * values.iter().filter(|value| **value <= bound).count() as u64;
    let (count, sum) = (4 * values.len() as u64, 4.0 * values.iter().sum::<f64>());
    let totals = [Totals::of_all(), Totals::of(std::slice::from_ref(&series))];
    for read in totals.iter().map(|totals| totals.histogram(&series)).chain([series.histogram()]) {
        assert_eq!((read.cumulative, read.count), (bounds.map(up_to).into(), count));
        assert!((read.sum / sum - 1.0).abs() < 1e-14, "{} against {sum}", read.sum);
    }
    assert_eq!((series.count(), series.sum()), (count, series.histogram().sum));
    let exported = engine.refresh().histogram("size").unwrap();
    assert_eq!(exported.explicit().unwrap().cumulative(), bounds.map(up_to));
    assert_eq!((exported.count(), exported.sum_exported()), (count, series.sum()));
}

#[test]
fn a_sum_of_integers_has_no_fraction_and_positive_values_never_lower_a_sum() {
    let registry = Registry::new();
    let included = |name: &str| {
        let series = Metric::new_series(Type::Histogram([1.0].into()), (), NO_LABELS);
        let (name, help) = (name.to_owned(), "Sizes.".to_owned());
        let description = Description { name, help, constant_labels: vec![], label_names: vec![] };
        let inclusion = Inclusion::new(&registry, Metric::One(series.clone()), description);
        (HistogramHandle::from(series), inclusion)
    };
    let (sizes, _inclusion) = included("size");
    sizes.observe(5_611_348_805.0);
    assert_eq!(sizes.sum(), 5_611_348_805.0);
    let mut hdr_buckets = LocalHdrBuckets::default();
    hdr_buckets.observe(&sizes, 1, 4_000_000_000.0);
    hdr_buckets.observe(&sizes, 1, 4_000_000_001.0);
    sizes.add_buckets(8_000_000_001.0, [0, 2].into_iter(), &hdr_buckets);
    assert_eq!(sizes.sum(), 13_611_348_806.0);

    let (waits, _inclusion) = included("wait");
    waits.observe(9e6);
    let sum_after_a_tiny_value = |_| {
        waits.observe(0.999e-9);
        waits.sum()
    };
    assert!((0..2_000).map(sum_after_a_tiny_value).is_sorted());
}
