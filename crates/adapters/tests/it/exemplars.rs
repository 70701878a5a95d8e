//! Tests that histograms of `metrics` and OpenTelemetry take exemplars from the current span. The
//! setting belongs to the process, so each test runs in its own.

use opentelemetry::metrics::MeterProvider as _;
use opentelemetry::trace::{TraceContextExt as _, Tracer as _, TracerProvider as _};
use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::trace::{InMemorySpanExporter, Sampler, SdkTracerProvider};
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tachometer::facade::metrics::{PrometheusCompat, Recorder};
use tachometer::facade::opentelemetry::MeterProvider;
use tachometer::facade::{TraceContext, exemplars_from};
use tachometer::{ManualClock, Registry, Snapshot};
use test_support::counting::allocations;
use test_support::{manual_engine, manual_engine_with_clock, run_isolated};
use tracing_subscriber::layer::SubscriberExt as _;

/// The function that the documentation suggests.
fn current_span() -> Option<TraceContext> {
    Context::map_current(|context| {
        let span = context.span();
        let ids = Some(span.span_context()).filter(|ids| ids.is_sampled())?;
        TraceContext::new(ids.trace_id().to_bytes(), ids.span_id().to_bytes())
    })
}

fn fixed_trace() -> Option<TraceContext> {
    TraceContext::new([1; 16], [2; 8])
}

fn exemplar_values(snapshot: &Snapshot, name: &str) -> Vec<u64> {
    let exemplars = snapshot.select(name, &[]).flat_map(|series| series.exemplars());
    exemplars.map(|exemplar| exemplar.value).collect()
}

/// Returns a recorder whose histograms are native, and one whose histograms are float histograms.
fn recorders(registry: &Registry) -> [Recorder; 2] {
    let compat = PrometheusCompat::new().buckets(&[0.1, 1.0]);
    let recorder = || Recorder::new(registry).unwrap();
    [recorder(), recorder().prometheus_compat(compat).unwrap()]
}

/// Returns a function that records 0.25 s through each API, in eight histograms.
fn every_histogram(registry: &Registry) -> impl Fn() + use<> {
    let [native, float] = recorders(registry);
    let meter = MeterProvider::new(registry).unwrap().meter("m");
    let attributes = [KeyValue::new("a", "b")];
    let floats = meter.f64_histogram("floats").with_unit("s").build();
    let integers = meter.u64_histogram("integers").with_unit("ms").build();
    let bound_floats = meter.f64_histogram("bound_floats_seconds").build().bind(&attributes);
    let bound_integers = meter.u64_histogram("bound").with_unit("ms").build().bind(&attributes);
    move || {
        macro_rules! record {
            ($metrics:ident, $recorder:ident, $name:literal) => {
                $metrics::with_local_recorder(&$recorder, || {
                    $metrics::histogram!($name).record(0.25)
                })
            };
        }
        record!(metrics, native, "native_24_seconds");
        record!(metrics, float, "float_24_seconds");
        record!(metrics_0_25, native, "native_25_seconds");
        record!(metrics_0_25, float, "float_25_seconds");
        floats.record(0.25, &attributes);
        integers.record(250, &attributes);
        bound_floats.record(0.25);
        bound_integers.record(250);
    }
}

#[test]
fn exemplars_have_the_ids_of_the_current_sampled_span() {
    run_isolated(|| {
        exemplars_from(current_span).unwrap();
        for (uses_tracing, sampled) in [(false, true), (true, true), (false, false), (true, false)]
        {
            let exporter = InMemorySpanExporter::default();
            let sampler = if sampled { Sampler::AlwaysOn } else { Sampler::AlwaysOff };
            let provider = SdkTracerProvider::builder().with_simple_exporter(exporter.clone());
            let provider = provider.with_sampler(sampler).build();
            let (tracer, registry) = (provider.tracer("test"), Registry::new());
            let record = every_histogram(&registry);
            record();
            let work = || assert_eq!(allocations(&record), 0);
            if uses_tracing {
                let layer = tracing_opentelemetry::layer().with_tracer(tracer);
                tracing::subscriber::with_default(
                    tracing_subscriber::registry().with(layer),
                    || {
                        tracing::info_span!("request").in_scope(work);
                    },
                );
            } else {
                tracer.in_span("request", |_| work());
            }
            record();

            let spans = exporter.get_finished_spans().unwrap();
            let expected = Vec::from_iter(spans.iter().map(|span| {
                let ids = &span.span_context;
                (250_000_000, ids.trace_id().to_bytes(), ids.span_id().to_bytes())
            }));
            assert_eq!(expected.len(), usize::from(sampled));
            let now = manual_engine(&registry).refresh();
            let histograms =
                now.series().filter(|series| series.definition.name.ends_with("_seconds"));
            let histograms = Vec::from_iter(histograms);
            assert_eq!(histograms.len(), 8);
            for series in histograms {
                let name = &series.definition.name;
                let exemplars = series.exemplars().iter();
                let exemplars = exemplars.map(|found| (found.value, found.trace_id, found.span_id));
                assert_eq!(Vec::from_iter(exemplars), expected, "{name}, {uses_tracing}");
                let histogram = now.histogram(name).unwrap();
                assert_eq!((histogram.count(), histogram.sum_exported()), (3, 0.75), "{name}");
            }
        }
    });
}

#[test]
fn a_context_that_is_not_sampled_gives_no_exemplar() {
    run_isolated(|| {
        exemplars_from(|| Some(TraceContext { sampled: false, ..fixed_trace()? })).unwrap();
        let registry = Registry::new();
        every_histogram(&registry)();
        let now = manual_engine(&registry).refresh();
        assert!(now.series().all(|series| series.exemplars().is_empty()));
    });
}

#[test]
fn repeated_invalid_and_expired_values_are_counted_as_without_exemplars() {
    run_isolated(|| {
        exemplars_from(fixed_trace).unwrap();
        for index in 0..2 {
            let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
            let engine = manual_engine_with_clock(&registry, &clock);
            let recorder = recorders(&registry).into_iter().nth(index).unwrap();
            let recorder = recorder.idle_timeout(Duration::from_secs(1));
            let wait =
                metrics::with_local_recorder(&recorder, || metrics::histogram!("wait_seconds"));
            wait.record_many(0.25, 3);
            wait.record_many(8.0, 0);
            let now = engine.refresh();
            let histogram = now.histogram("wait_seconds").unwrap();
            assert_eq!((histogram.count(), histogram.sum_exported()), (3, 0.75));
            assert_eq!(histogram.max(), Some(250_000_000));
            assert_eq!(exemplar_values(&now, "wait_seconds"), [250_000_000]);
            wait.record_many(f64::NAN, 2);
            assert_eq!(engine.refresh().histogram("wait_seconds").unwrap().count(), 5);

            while engine.refresh().histogram("wait_seconds").is_ok() {
                clock.advance(Duration::from_secs(1));
            }
            wait.record(2.0);
            assert_eq!(exemplar_values(&engine.refresh(), "wait_seconds"), [2_000_000_000]);
        }
    });
}

#[test]
fn the_function_may_record_a_value_itself() {
    run_isolated(|| {
        exemplars_from(|| {
            metrics::histogram!("inner_seconds").record(1.0);
            fixed_trace()
        })
        .unwrap();
        let registry = Registry::new();
        let recorder = Recorder::new(&registry).unwrap();
        metrics::with_local_recorder(&recorder, || {
            metrics::histogram!("outer_seconds").record(2.0)
        });
        let now = manual_engine(&registry).refresh();
        assert_eq!(now.histogram("inner_seconds").unwrap().count(), 1);
        assert!(exemplar_values(&now, "inner_seconds").is_empty());
        assert_eq!(exemplar_values(&now, "outer_seconds"), [2_000_000_000]);
        let error = exemplars_from(fixed_trace).unwrap_err().to_string();
        assert!(error.contains("already set; call it once"), "{error}");
    });
}

#[test]
fn a_late_setting_is_refused() {
    run_isolated(|| {
        let registry = Registry::new();
        let record = every_histogram(&registry);
        let error = exemplars_from(fixed_trace).unwrap_err().to_string();
        assert!(error.contains("already set up without exemplars"), "{error}");
        record();
        let now = manual_engine(&registry).refresh();
        assert!(now.series().all(|series| series.exemplars().is_empty()));
    });
}

/// Runs `work` in a thread, and `at_exit` after the thread-locals that `work` used are destroyed.
fn run_thread(work: impl FnOnce() + Send + 'static, at_exit: impl FnOnce() + Send + 'static) {
    struct AtExit(Cell<Option<Box<dyn FnOnce()>>>);
    impl Drop for AtExit {
        fn drop(&mut self) {
            self.0.take().unwrap()();
        }
    }
    thread_local!(static AT_EXIT: AtExit = const { AtExit(Cell::new(None)) });
    let thread = std::thread::spawn(|| {
        AT_EXIT.with(|slot| slot.0.set(Some(Box::new(at_exit))));
        work();
    });
    thread.join().unwrap();
}

#[test]
fn a_value_from_the_destructor_of_a_thread_local_is_recorded_without_an_exemplar() {
    run_isolated(|| {
        static PANICS: AtomicUsize = AtomicUsize::new(0);
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANICS.fetch_add(1, Ordering::Relaxed);
            report(panic);
        }));
        exemplars_from(current_span).unwrap();
        let registry = Registry::new();
        let meter = MeterProvider::new(&registry).unwrap().meter("m");
        let waits = meter.f64_histogram("wait_seconds").build();
        let record = move || waits.record(0.25, &[]);

        run_thread(record.clone(), record.clone());
        assert_eq!(PANICS.load(Ordering::Relaxed), 0);
        // The function's first call in this thread is too late, and panics.
        run_thread(|| drop(Context::current()), record);
        assert_eq!(
            manual_engine(&registry).refresh().histogram("wait_seconds").unwrap().count(),
            3
        );
    });
}

#[test]
fn a_panic_of_the_function_costs_only_that_exemplar() {
    run_isolated(|| {
        static CALLS: AtomicUsize = AtomicUsize::new(0);
        exemplars_from(|| {
            assert!(CALLS.fetch_add(1, Ordering::Relaxed) > 0, "the first call fails");
            fixed_trace()
        })
        .unwrap();
        let registry = Registry::new();
        let sizes = MeterProvider::new(&registry).unwrap().meter("m").u64_histogram("size").build();
        sizes.record(1, &[]);
        sizes.record(100, &[]);
        let now = manual_engine(&registry).refresh();
        assert_eq!(now.histogram("size").unwrap().count(), 2);
        assert_eq!(exemplar_values(&now, "size").len(), 1);
    });
}
