//! The `tracing` layer beside other layers, spawned tasks, the `log` crate and faulty callbacks.

use std::cell::Cell;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer::facade::tracing::{Builder, MetricsLayer};
use tachometer::{Registry, TimerClock};
use test_support::{manual_engine, run_isolated};
use tracing::subscriber::with_default;
use tracing::{Instrument as _, Level, Span, Subscriber, field, info_span};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, SubscriberExt as _};
use tracing_subscriber::{Layer, registry};

const DURATION: &str = "tracing_span_duration_seconds";

/// Runs `work` under one layer, and returns the registry that the layer has recorded into.
fn record(builder: Builder, work: impl FnOnce()) -> Registry {
    let metrics = Registry::new();
    with_default(registry().with(builder.build(&metrics).unwrap()), work);
    metrics
}

/// Returns the number of spans that have each of the sets of `labels`.
fn counts<const N: usize>(metrics: &Registry, labels: [&[(&str, &str)]; N]) -> [u64; N] {
    let now = manual_engine(metrics).refresh();
    labels.map(|labels| now.histogram_with(DURATION, labels).map_or(0, |spans| spans.count()))
}

/// A log layer that counts its events.
#[derive(Clone, Default)]
struct Log(Arc<AtomicU64>);

impl<S: Subscriber> Layer<S> for Log {
    fn on_event(&self, _: &tracing::Event<'_>, _: Context<'_, S>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// Creates a span and an event at INFO, DEBUG and TRACE. Returns the number of enabled spans.
fn use_three_levels() -> usize {
    tracing::info!("event");
    tracing::debug!("event");
    tracing::trace!("event");
    let spans = [info_span!("span"), tracing::debug_span!("span"), tracing::trace_span!("span")];
    spans.iter().filter(|span| !span.is_disabled()).count()
}

#[test]
fn the_layer_of_the_manual_enables_only_info_and_restricts_no_other_layer() {
    // Isolated, because the enabled levels are those of all subscribers of the process.
    run_isolated(|| {
        let logs = [
            (Some(LevelFilter::WARN), 0),
            (Some(LevelFilter::INFO), 1),
            (Some(LevelFilter::DEBUG), 2),
            (None, 3),
        ];
        for (level, wanted) in logs {
            for is_log_first in [true, false] {
                let (metrics, log) = (Registry::new(), Log::default());
                let layer = MetricsLayer::new(&metrics).unwrap();
                let (first, info) = (registry(), LevelFilter::INFO);
                let subscriber: Box<dyn Subscriber + Send + Sync> = match (level, is_log_first) {
                    (Some(level), true) => Box::new(
                        first.with(log.clone().with_filter(level)).with(layer.with_filter(info)),
                    ),
                    (Some(level), false) => Box::new(
                        first.with(layer.with_filter(info)).with(log.clone().with_filter(level)),
                    ),
                    (None, true) => Box::new(first.with(log.clone()).with(layer.with_filter(info))),
                    (None, false) => {
                        Box::new(first.with(layer.with_filter(info)).with(log.clone()))
                    }
                };
                let enabled = with_default(subscriber, use_three_levels) as u64;
                let logged = log.0.load(Ordering::Relaxed);
                assert_eq!((enabled, logged), (wanted.max(1), wanted), "{level:?} {is_log_first}");
                assert_eq!(counts(&metrics, [&[]]), [1], "{level:?} {is_log_first}");
            }
        }
    });
}

#[test]
fn a_layer_without_a_filter_restricts_no_other_layer() {
    run_isolated(|| {
        let (metrics, log) = (Registry::new(), Log::default());
        let layer = || MetricsLayer::new(&metrics).unwrap();
        with_default(registry().with(log.clone()).with(layer()), use_three_levels);
        with_default(registry().with(layer()).with(log.clone()), use_three_levels);
        assert_eq!(log.0.load(Ordering::Relaxed), 6);
        assert_eq!(counts(&metrics, [&[]]), [6]);
    });
}

#[test]
fn a_duration_leaves_out_spawned_tasks() {
    run_isolated(|| {
        let sleep = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
        let work = async {
            let start = tokio::time::Instant::now();
            let _clock = TimerClock::install(move || start.elapsed());
            let _never_entered = info_span!("held");
            let request = async {
                let mail = async move { sleep(60).await };
                tokio::spawn(mail.instrument(info_span!("mail")));
                sleep(2).await;
            };
            request.instrument(info_span!("request")).await;
            sleep(98).await;
        };
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        let metrics = record(MetricsLayer::builder(), || runtime.block_on(work));
        let now = manual_engine(&metrics).refresh();
        for (span, seconds) in [("request", 2), ("mail", 60), ("held", 100)] {
            let sum = now.histogram_with(DURATION, &[("span", span)]).unwrap().sum();
            assert_eq!(sum, seconds * 1_000_000_000, "{span}");
        }
    });
}

/// Runs `work`, which moves the clock to a second by calling its argument. Returns the seconds that
/// the span `request` has lasted.
fn seconds_of_request(work: impl FnOnce(&dyn Fn(u64))) -> u64 {
    seconds_of_request_at_level(LevelFilter::TRACE, work)
}

/// The same for a layer with the filter `level`, beside a log layer that enables every span.
fn seconds_of_request_at_level(level: LevelFilter, work: impl FnOnce(&dyn Fn(u64))) -> u64 {
    let now = Rc::new(Cell::new(0));
    let _clock = TimerClock::install({
        let now = now.clone();
        move || Duration::from_secs(now.get())
    });
    let metrics = Registry::new();
    let layer = MetricsLayer::new(&metrics).unwrap().with_filter(level);
    with_default(registry().with(Log::default()).with(layer), || work(&|second| now.set(second)));
    let snapshot = manual_engine(&metrics).refresh();
    let spans = snapshot.histogram_with(DURATION, &[("span", "request")]).unwrap();
    assert_eq!(spans.count(), 1);
    (spans.sum() / 1_000_000_000) as u64
}

/// Returns a new span that has been entered once.
fn polled(span: Span) -> Span {
    span.in_scope(|| {});
    span
}

#[test]
fn a_span_lasts_until_its_owner_drops_it_without_entering_it() {
    run_isolated(|| {
        let alone = seconds_of_request(|at| {
            let _request = polled(info_span!("request"));
            at(5);
        });
        assert_eq!(alone, 5);

        // `instrument` enters its span when it is dropped, and other owners do not.
        for (is_child_first, is_child_entered) in [(true, true), (false, true), (false, false)] {
            let seconds = seconds_of_request(|at| {
                let request = info_span!("request");
                let query = request.in_scope(|| polled(info_span!("query")));
                at(5);
                let _request = is_child_first.then_some(request);
                if is_child_entered {
                    query.in_scope(|| {});
                }
                drop(query);
            });
            assert_eq!(seconds, 5, "{is_child_first} {is_child_entered}");
        }

        let after_its_task = seconds_of_request(|at| {
            let request = info_span!("request");
            let task = request.in_scope(|| info_span!("task"));
            at(1);
            drop(polled(task));
            at(5);
        });
        assert_eq!(after_its_task, 5);
    });
}

#[test]
fn a_span_that_a_task_keeps_open_lasts_as_long_as_its_own_work() {
    run_isolated(|| {
        for is_task_of_handler in [true, false] {
            let seconds = seconds_of_request(|at| {
                let request = info_span!("request");
                let (handler, task) = request.in_scope(|| {
                    let handler = polled(info_span!("handler"));
                    let parent = if is_task_of_handler { &handler } else { &request };
                    let task = parent.in_scope(|| info_span!("task"));
                    (handler, task)
                });
                task.in_scope(|| {});
                at(5);
                drop((polled(handler), request));
                at(60);
                drop(polled(task));
            });
            assert_eq!(seconds, 5, "{is_task_of_handler}");
        }

        for has_explicit_parent in [true, false] {
            let seconds = seconds_of_request(|at| {
                let request = info_span!("request").entered();
                let job = match has_explicit_parent {
                    true => info_span!(parent: &request, "job"),
                    false => info_span!("job"),
                };
                at(2);
                drop(request);
                let _worker = info_span!("worker").entered();
                job.in_scope(|| at(60));
                drop(job);
            });
            assert_eq!(seconds, 2, "{has_explicit_parent}");
        }
    });
}

#[test]
fn a_task_that_the_filter_hides_can_lengthen_a_span_but_never_hides_a_hang() {
    run_isolated(|| {
        // The layer's level, whether the task has a parent, when the request is dropped, and its duration.
        for (level, has_parent, dropped_at, expected) in [
            (LevelFilter::DEBUG, true, 2, 2),
            (LevelFilter::INFO, false, 2, 2),
            (LevelFilter::INFO, false, 60, 60),
            // The layer gets the same calls at the same times in these two, so one has to be wrong.
            (LevelFilter::INFO, true, 60, 60),
            (LevelFilter::INFO, true, 2, 60),
        ] {
            let seconds = seconds_of_request_at_level(level, |at| {
                let request = info_span!("request").entered();
                let task = match has_parent {
                    true => tracing::debug_span!("task"),
                    false => tracing::debug_span!(parent: None, "task"),
                };
                at(2);
                let request = request.exit();
                at(dropped_at);
                drop(request);
                at(60);
                drop(polled(task));
            });
            assert_eq!(seconds, expected, "{level} {has_parent} {dropped_at}");
        }
    });
}

#[test]
fn layers_keep_their_own_fields() {
    let metrics = [(); 3].map(|()| Registry::new());
    let [by_table, by_both, plain] = &metrics;
    let subscriber = registry()
        .with(MetricsLayer::builder().field("table").build(by_table).unwrap())
        .with(MetricsLayer::builder().field("rows").field("table").build(by_both).unwrap())
        .with(MetricsLayer::new(plain).unwrap());
    with_default(subscriber, || {
        info_span!("query", table = "users", rows = 1).in_scope(|| {});
        info_span!("query", table = field::Empty).record("table", "users");
        // This span reuses the state of the others, but not their values.
        info_span!("query").in_scope(|| {});
    });
    let labels: [&[_]; 3] = [&[], &[("table", "users")], &[("rows", "1")]];
    assert_eq!(metrics.map(|metrics| counts(&metrics, labels)), [[3, 2, 0], [3, 2, 1], [3, 0, 0]]);
}

#[test]
fn many_open_spans_keep_their_own_fields_on_any_thread() {
    let metrics = record(MetricsLayer::builder().field("opened").field("closed"), || {
        let open = |i| info_span!("open", opened = i % 3, closed = field::Empty);
        let mut spans: Vec<_> = (0..6_000).map(|i| (i, open(i))).collect();
        std::thread::scope(|scope| {
            for _ in 0..3 {
                let part = spans.split_off(spans.len() - 2_000);
                let dispatch = tracing::Dispatch::default();
                scope.spawn(move || {
                    let _default = tracing::dispatcher::set_default(&dispatch);
                    for (i, span) in part {
                        span.record("closed", i % 3);
                        open(i).record("closed", i % 3);
                    }
                });
            }
        });
    });
    let labels = ["0", "1", "2"].map(|value| [("opened", value), ("closed", value)]);
    assert_eq!(
        counts(&metrics, [&[], &labels[0], &labels[1], &labels[2]]),
        [12_000, 4_000, 4_000, 4_000]
    );
}

#[test]
fn faulty_fields_and_callbacks_do_not_spread() {
    struct Value(fn(&mut fmt::Formatter<'_>) -> fmt::Result);
    impl fmt::Debug for Value {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            self.0(f)
        }
    }
    let builder = MetricsLayer::builder().field("table").exemplars(true);
    let metrics = record(builder.exemplars_from(|_, _| panic!("in the callback")), || {
        let failing = Value(|f| f.write_str("half").and(Err(fmt::Error)));
        info_span!("failing", table = ?failing).in_scope(|| {});

        let span = info_span!("outer", table = field::Empty).entered();
        let nested = Value(|f| info_span!("inner", table = 1).in_scope(|| f.write_str("nested")));
        span.record("table", field::debug(nested));
        drop(span);

        let result = std::panic::catch_unwind(|| {
            let span = info_span!("unwinding", table = "before").entered();
            span.record("table", field::debug(Value(|_| panic!("in a field"))));
        });
        assert!(result.is_err());
    });
    let labels = ["half", "nested", "1", "before"].map(|table| [("table", table)]);
    assert_eq!(counts(&metrics, labels.each_ref().map(|labels| &labels[..])), [1; 4]);
}

#[test]
fn span_targets_separate_spans_of_the_same_name() {
    let work = || {
        drop(info_span!(target: "db", "get"));
        drop(info_span!(target: "cache", "get"));
    };
    let labels: [&[_]; 3] = [&[("target", "db")], &[("target", "cache")], &[("target", "")]];
    let builder = MetricsLayer::builder();
    assert_eq!(counts(&record(builder.clone().span_targets(true), work), labels), [1, 1, 0]);
    assert_eq!(counts(&record(builder.clone().targets(true), work), labels), [0, 0, 2]);
    let error = builder.span_targets(true).field("target").build(&Registry::new()).unwrap_err();
    assert!(error.to_string().contains("rename the field"), "{error}");
}

#[test]
fn records_of_the_log_crate_have_their_own_targets() {
    use tracing_log::log;
    let metrics = record(MetricsLayer::builder().targets(true), || {
        for target in ["db", "db", "cache"].map(String::from) {
            let mut record = log::Record::builder();
            tracing_log::format_trace(&record.level(log::Level::Warn).target(&target).build())
                .unwrap();
        }
        tracing::event!(target: "log", Level::WARN, "not from the log crate");
    });
    let now = manual_engine(&metrics).refresh();
    let events = |target| now.counter_with("tracing_events_total", &[("target", target)]);
    assert_eq!(["db", "cache", "log"].map(events), [Ok(2), Ok(1), Ok(1)]);
}
