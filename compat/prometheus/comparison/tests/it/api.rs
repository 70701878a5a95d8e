//! Code that must compile with the original `prometheus` crate and with tachometer's replacement,
//! and must give the same result with both.

/// Defines a module with the test programs for one crate. `real13` and `real14` are versions 0.13
/// and 0.14 of the original, and `ours13` and `ours14` are their replacements.
macro_rules! programs {
    ($module:ident, $prometheus:ident) => {
        mod $module {
            use std::cell::Cell;
            use $prometheus::core::{Atomic, AtomicI64, GenericCounter};
            use $prometheus::local::*;
            use $prometheus::*;

            /// Registers metrics through the macros, and returns them in the text format.
            pub(super) fn macros() -> String {
                let registry = Registry::new();
                let constant = labels! {"a" => "1", "b" => "2",};
                let opts = opts!("c", "Help.", constant, labels! {"c" => "3"});
                register_counter_with_registry!(opts, registry).unwrap().inc_by(0.5);
                register_int_counter_with_registry!("i", "Help.", &registry,).unwrap().inc();
                register_gauge_with_registry!(opts!("g", "Help."), registry).unwrap().set(-1e21);
                let gauges = register_int_gauge_vec_with_registry!("v", "Help.", &["k"], registry);
                gauges.unwrap().with(&labels! {"k" => "x"}).dec();
                let bounds = exponential_buckets(0.00005, 1.8, 26).unwrap();
                let histogram = register_histogram_with_registry!("h", "Help.", bounds, registry);
                histogram.unwrap().observe(0.3);
                let bounds = linear_buckets(-0.3, 0.1, 9).unwrap();
                let histograms =
                    register_histogram_vec_with_registry!("l", "Help.", &["k"], bounds, registry);
                histograms.unwrap().with_label_values(&["x"]).observe(-0.1);
                let constant = labels! {"a".to_owned() => "1".to_owned()};
                let opts = histogram_opts!("o", "Help.", vec![1.0], constant);
                register_histogram_with_registry!(opts, registry).unwrap().observe(1.002);
                registry.register(Box::new(PullingGauge::new("p", "Help.", Box::new(|| 7.0)).unwrap())).unwrap();
                let signed = GenericCounter::<AtomicI64>::new("s", "Help.").unwrap();
                signed.inc_by(AtomicI64::new(4).get());
                registry.register(Box::new(signed)).unwrap();

                register_int_counter_vec!("api_total", "Help.", &["k"]).unwrap().with_label_values(&["x"]).inc();
                register_histogram!("api_sizes", "Help.", vec![2.0],).unwrap().observe(2.0);
                assert!(matches!(register_histogram!("api_sizes", "Help."), Err(Error::AlreadyReg)));
                let mut text = Vec::new();
                TextEncoder::new().encode(&registry.gather(), &mut text).unwrap();
                let default = TextEncoder::new().encode_to_string(&gather()).unwrap();
                let default = default.lines().filter(|line| line.contains("api_"));
                String::from_utf8(text).unwrap() + &Vec::from_iter(default).join("\n")
            }

            /// Returns the count of a histogram after each way of timing.
            pub(super) fn timers() -> Vec<u64> {
                let histogram = Histogram::with_opts(histogram_opts!("t", "Help.")).unwrap();
                let local = histogram.local();
                let timing_methods: [&dyn Fn(); 9] = [
                    &|| drop(histogram.start_timer()),
                    &|| histogram.start_timer().observe_duration(),
                    &|| assert!(histogram.start_timer().stop_and_record() >= 0.0),
                    &|| assert!(histogram.start_timer().stop_and_discard() >= 0.0),
                    &|| histogram.observe_closure_duration(|| ()),
                    &|| local.observe_closure_duration(|| ()),
                    &|| local.start_timer().observe_duration(),
                    &|| assert!(local.start_timer().stop_and_discard() >= 0.0),
                    &|| local.flush(),
                ];
                let called = timing_methods.iter().inspect(|method| method());
                called.map(|_| histogram.get_sample_count()).collect()
            }

            /// A local counter that flushes with every third update, and the time of its last
            /// flush.
            struct Root(LocalIntCounter, Cell<u64>);
            static SHARED: std::sync::LazyLock<IntCounter> =
                std::sync::LazyLock::new(|| IntCounter::new("shared", "Help.").unwrap());
            thread_local!(static ROOT: Root = Root(SHARED.local(), Cell::new(0)));

            impl LocalMetric for Root {
                fn flush(&self) {
                    self.0.flush();
                }
            }

            impl MayFlush for Root {
                fn may_flush(&self) {
                    // An interval of zero always flushes, and a huge interval never does.
                    self.try_flush(&self.1, if self.0.get() == 3 { 0 } else { 1 << 60 });
                }
            }

            struct Delegator;

            impl CounterDelegator<Root, LocalIntCounter> for Delegator {
                fn get_root_metric(&self) -> &'static std::thread::LocalKey<Root> {
                    &ROOT
                }

                fn get_local<'a>(&self, root: &'a Root) -> &'a LocalIntCounter {
                    &root.0
                }
            }

            /// Increments four times and then flushes. Returns the local and the shared value after
            /// each step.
            pub(super) fn auto_flush() -> Vec<(u64, u64)> {
                let counter = AFLocalCounter::new(Delegator);
                let step = |step| if step == 4 { counter.flush() } else { counter.inc() };
                (0..5).map(step).map(|()| (counter.get(), SHARED.get())).collect()
            }
        }
    };
}
programs!(ours_13, ours13);
programs!(ours_14, ours14);
programs!(real_13, real13);
programs!(real_14, real14);

#[test]
fn macros_register_the_same_metrics_as_the_original() {
    assert_eq!(ours_13::macros(), real_13::macros());
    assert_eq!(ours_14::macros(), real_14::macros());
}

#[test]
fn timers_record_at_the_same_moments_as_the_original() {
    assert_eq!(ours_13::timers(), real_13::timers());
    assert_eq!(ours_14::timers(), real_14::timers());
}

#[test]
fn local_counters_flush_at_the_same_moments_as_the_original() {
    assert_eq!(ours_13::auto_flush(), real_13::auto_flush());
    assert_eq!(ours_14::auto_flush(), real_14::auto_flush());
}

#[test]
fn each_version_takes_its_own_types_of_label_values() {
    let vector_13 = ours13::IntCounterVec::new(ours13::opts!("c", "Help."), &[]).unwrap();
    vector_13.with_label_values(&[]).inc();
    assert_eq!(vector_13.with_label_values(&[]).get(), 1);
    let vector_14 = ours14::IntCounterVec::new(ours14::opts!("c", "Help."), &["k"]).unwrap();
    vector_14.with_label_values(&[7.to_string()]).inc();
    assert_eq!(vector_14.with_label_values(&["7"]).get(), 1);
}

#[test]
fn label_values_are_not_confused_with_their_concatenation() {
    let counters = ours14::IntCounterVec::new(ours14::opts!("c", "Help."), &["a", "b"]).unwrap();
    counters.with_label_values(&["x", "yz"]).inc();
    assert_eq!(counters.with_label_values(&["xy", "z"]).get(), 0);
}

#[test]
fn constant_labels_accept_both_into_string_and_display_types() {
    #[derive(Clone, Copy)]
    struct Leader;
    impl From<Leader> for String {
        fn from(_: Leader) -> String {
            "leader".to_owned()
        }
    }
    let role = real14::labels! {"role" => Leader};
    let expected = real14::opts!("c", "Help.", role).const_labels;
    assert_eq!(ours13::opts!("c", "Help.", role).const_labels, expected);
    assert_eq!(ours14::opts!("c", "Help.", role).const_labels, expected);

    // The original's `opts!` accepts neither owned strings nor numbers.
    let owned = ours14::labels! {"a".to_owned() => "1".to_owned()};
    let number = ours14::labels! {"b" => 2};
    let labels = ours14::opts!("c", "Help.", owned, number).const_labels;
    assert_eq!([&labels["a"], &labels["b"]], ["1", "2"]);
}

#[test]
fn a_map_of_any_size_finds_the_series_of_its_values() {
    // Up to 16 values are put in order on the stack.
    for count in [1, 16, 17] {
        let texts = Vec::from_iter((0..count).map(|index| format!("k{index}")));
        let names = Vec::from_iter(texts.iter().map(String::as_str));
        let values = Vec::from_iter(names.iter().rev().copied());
        let map: std::collections::HashMap<_, _> =
            names.iter().copied().zip(values.clone()).collect();
        let counters = ours14::IntCounterVec::new(ours14::opts!("c", "Help."), &names).unwrap();
        counters.with(&map).inc();
        assert_eq!(counters.with_label_values(&values).get(), 1, "{count} labels");
        counters.remove(&map).unwrap();
        assert_eq!(counters.with_label_values(&values).get(), 0, "{count} labels");
    }
}
