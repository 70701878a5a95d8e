//! Spans and events of the `tracing` crate, and the metrics that the layer derives from them.

use std::time::Duration;
use tachometer::facade::TraceContext;
use tachometer::facade::tracing::{Builder, MetricsLayer};
use tachometer::{Encoder as _, OpenMetricsEncoder, Registry};
use test_support::text_format::{parse, value};
use test_support::{manual_engine, render_text};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan as _;

const DURATION: &str = "tracing_span_duration_seconds";

/// Runs `work` with a subscriber whose layer records into `registry`.
fn with_layer(builder: Builder, registry: &Registry, work: impl FnOnce()) {
    let layer = builder.build(registry).unwrap();
    tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), work);
}

#[test]
fn spans_are_timed_by_name_and_chosen_fields() {
    let registry = Registry::new();
    with_layer(MetricsLayer::builder().field("table").field("rows"), &registry, || {
        for i in 0..6 {
            let span = tracing::info_span!("query", table = %["a", "b"][i % 2], user = i, rows = tracing::field::Empty);
            span.in_scope(|| std::thread::sleep(Duration::from_millis(2)));
            span.record("rows", 3);
        }
        tracing::debug_span!("commit").in_scope(|| {});
    });
    let engine = manual_engine(&registry);
    let now = engine.refresh();
    let table_a =
        now.histogram_with(DURATION, &[("span", "query"), ("table", "a"), ("rows", "3")]).unwrap();
    assert_eq!(table_a.count(), 3);
    assert!(table_a.min().unwrap() >= 2_000_000, "at least the sleep: {:?}", table_a.min());
    assert_eq!(now.histogram_with(DURATION, &[("span", "query")]).unwrap().count(), 6);
    assert_eq!(now.histogram_with(DURATION, &[("span", "commit")]).unwrap().count(), 1);
    let samples = parse(&render_text(&engine));
    let has_label =
        |key: &str| samples.keys().any(|(_, labels)| labels.iter().any(|(k, _)| k == key));
    assert!(has_label("table") && !has_label("user"), "only chosen fields are labels");
}

#[test]
fn events_are_counted_by_level_and_by_target() {
    let registry = Registry::new();
    with_layer(MetricsLayer::builder(), &registry, || {
        tracing::error!("one");
        for i in 0..3 {
            tracing::info!(i, "three");
        }
    });
    let now = manual_engine(&registry).refresh();
    let events = |level| now.counter_with("tracing_events_total", &[("level", level)]).unwrap();
    assert_eq!(["error", "warn", "info", "debug", "trace"].map(events), [1, 0, 3, 0, 0]);

    let registry = Registry::new();
    with_layer(MetricsLayer::builder().targets(true), &registry, || {
        for _ in 0..2 {
            tracing::warn!(target: "store::log", "two");
        }
        tracing::warn!("one");
    });
    let now = manual_engine(&registry).refresh();
    let store = [("level", "warn"), ("target", "store::log")];
    assert_eq!(now.counter_with("tracing_events_total", &store).unwrap(), 2);
    assert_eq!(now.counter("tracing_events_total").unwrap(), 3);
}

#[test]
fn busy_time_counts_while_the_span_is_entered() {
    let registry = Registry::new();
    with_layer(MetricsLayer::builder().busy(true), &registry, || {
        let span = tracing::info_span!("task");
        span.in_scope(|| span.in_scope(|| std::thread::sleep(Duration::from_millis(5))));
        std::thread::sleep(Duration::from_millis(30));
        span.in_scope(|| {});
    });
    let now = manual_engine(&registry).refresh();
    let total = now.histogram(DURATION).unwrap().sum();
    let busy = now.histogram("tracing_span_busy_seconds").unwrap().sum();
    assert!(busy >= 5_000_000 && total >= busy + 30_000_000, "{busy} of {total}");
}

#[test]
fn a_flood_of_values_ends_in_the_overflow_series() {
    let registry = Registry::new();
    with_layer(MetricsLayer::builder().field("user").limit(5), &registry, || {
        for user in 0..50 {
            tracing::info_span!("login", user).in_scope(|| {});
        }
    });
    let engine = manual_engine(&registry);
    let now = engine.refresh();
    // Five users get their own series, and the other 45 share the overflow series.
    assert_eq!(now.select(DURATION, &[]).count(), 6);
    assert_eq!(now.histogram_with(DURATION, &[("overflow", "true")]).unwrap().count(), 45);
    let refused = [("facade", "tracing"), ("reason", "limit")];
    let samples = parse(&render_text(&engine));
    assert_eq!(value(&samples, "tachometer_facade_refused_total", &refused), Some("45"));
}

#[test]
fn spans_of_many_threads_are_all_recorded() {
    let registry = Registry::new();
    let layer = MetricsLayer::builder().field("i").build(&registry).unwrap();
    let dispatch = tracing::Dispatch::new(tracing_subscriber::registry().with(layer));
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                tracing::dispatcher::with_default(&dispatch, || {
                    for i in 0..500 {
                        tracing::info_span!("work", i = i % 50).in_scope(|| {});
                    }
                });
            });
        }
    });
    let now = manual_engine(&registry).refresh();
    assert_eq!(now.histogram(DURATION).unwrap().count(), 2_000);
    assert_eq!(now.select(DURATION, &[]).count(), 50);
}

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const SPAN: &str = "00f067aa0ba902b7";

/// Returns the exemplars of a span's durations in the OpenMetrics output, without their values.
fn exemplars_of(registry: &Registry, span: &str) -> Vec<String> {
    let mut scrape_text = Vec::new();
    OpenMetricsEncoder::new().encode(&manual_engine(registry).refresh(), &mut scrape_text);
    let scrape_text = String::from_utf8(scrape_text).unwrap();
    let name = format!("tracing_span_duration_seconds_bucket{{span=\"{span}\"");
    let lines = scrape_text.lines().filter(|line| line.starts_with(&name));
    lines.filter_map(|line| Some(line.split_once(" # ")?.1.split_once('}')?.0.to_owned())).collect()
}

/// Returns what [`exemplars_of`] returns for a single exemplar with these IDs.
fn exemplar(trace: &str, span: &str) -> Vec<String> {
    vec![format!("{{trace_id=\"{trace}\",span_id=\"{span}\"")]
}

#[test]
fn exemplars_come_from_span_fields() {
    let registry = Registry::new();
    let other_trace = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
    with_layer(MetricsLayer::builder().exemplars(true).field("table"), &registry, || {
        let request =
            tracing::info_span!("request", trace_id = %TRACE, span_id = tracing::field::Empty);
        request.in_scope(|| {
            // The exemplar comes from the nearest enclosing span that has both IDs, even if an ID
            // is recorded late and in upper case.
            let query = tracing::info_span!("query", table = "a", trace_id = "no trace");
            query.in_scope(|| request.record("span_id", SPAN.to_uppercase()));
            tracing::info_span!("own", trace_id = other_trace, span_id = SPAN).in_scope(|| {});
        });
        for wrong in ["", "1", &"0".repeat(32), &TRACE[..31], &format!("+{}", &TRACE[1..])] {
            tracing::info_span!("wrong", trace_id = wrong, span_id = SPAN).in_scope(|| {});
        }
        tracing::info_span!("half", trace_id = TRACE).in_scope(|| {});
        tracing::info_span!("none").in_scope(|| {});
    });
    assert_eq!(exemplars_of(&registry, "request"), exemplar(TRACE, SPAN));
    assert_eq!(exemplars_of(&registry, "query"), exemplar(TRACE, SPAN));
    assert_eq!(exemplars_of(&registry, "own"), exemplar(other_trace, SPAN));
    for span in ["wrong", "half", "none"] {
        assert!(exemplars_of(&registry, span).is_empty(), "{span}");
    }
    let now = manual_engine(&registry).refresh();
    assert_eq!(
        now.histogram(DURATION).unwrap().count(),
        10,
        "spans without exemplars are recorded too"
    );

    let registry = Registry::new();
    with_layer(MetricsLayer::builder(), &registry, || {
        tracing::info_span!("request", trace_id = TRACE, span_id = SPAN).in_scope(|| {});
    });
    assert!(exemplars_of(&registry, "request").is_empty(), "exemplars are off by default");
}

/// A stand-in for an OpenTelemetry layer: it attaches its data to a span, and removes it when the
/// span closes.
struct Telemetry;

/// The data that [`Telemetry`] attaches to a span.
struct Data(TraceContext);

impl<S> tracing_subscriber::Layer<S> for Telemetry
where
    S: tracing::Subscriber + for<'a> tracing_subscriber::registry::LookupSpan<'a>,
{
    fn on_new_span(
        &self,
        attributes: &tracing::span::Attributes<'_>,
        id: &tracing::Id,
        context: tracing_subscriber::layer::Context<'_, S>,
    ) {
        let mut data = Data(TraceContext::from_hex(TRACE, SPAN).unwrap());
        data.0.sampled = attributes.metadata().name() != "unsampled";
        context.span(id).unwrap().extensions_mut().insert(data);
    }

    fn on_close(&self, id: tracing::Id, context: tracing_subscriber::layer::Context<'_, S>) {
        context.span(&id).unwrap().extensions_mut().remove::<Data>();
    }
}

#[test]
fn exemplars_come_from_another_layer() {
    for is_telemetry_first in [true, false] {
        let registry = Registry::new();
        let builder = MetricsLayer::builder().busy(true);
        let builder = builder.exemplars_from(|id, dispatch| {
            let spans = dispatch.downcast_ref::<tracing_subscriber::Registry>()?;
            let span = spans.span(id)?;
            span.extensions().get().map(|Data(context)| *context)
        });
        let layer = builder.build(&registry).unwrap();
        let work = || {
            let span = tracing::info_span!("request");
            for _ in 0..3 {
                span.in_scope(|| {});
            }
            drop(span);
            tracing::info_span!("unsampled").in_scope(|| {});
        };
        let base = tracing_subscriber::registry();
        if is_telemetry_first {
            tracing::subscriber::with_default(base.with(Telemetry).with(layer), work);
        } else {
            tracing::subscriber::with_default(base.with(layer).with(Telemetry), work);
        }
        assert_eq!(
            exemplars_of(&registry, "request"),
            exemplar(TRACE, SPAN),
            "{is_telemetry_first}"
        );
        assert!(exemplars_of(&registry, "unsampled").is_empty());
        let now = manual_engine(&registry).refresh();
        assert_eq!(now.histogram(DURATION).unwrap().count(), 2);
        assert_eq!(now.histogram("tracing_span_busy_seconds").unwrap().count(), 2);
    }
}

#[test]
fn exemplars_come_from_another_layer_if_this_one_is_wrapped() {
    use tracing::Dispatch;
    use tracing_subscriber::reload;
    type Wrap = fn(MetricsLayer) -> Dispatch;
    let base = || tracing_subscriber::registry().with(Telemetry);
    let wrappers: [Wrap; 3] = [
        |layer| tracing_subscriber::registry().with(Some(layer)).with(Telemetry).into(),
        |layer| tracing_subscriber::registry().with(Telemetry).with(vec![layer]).into(),
        |layer| {
            let (place, handle) = reload::Layer::new(None::<MetricsLayer>);
            let dispatch = tracing_subscriber::registry().with(Telemetry).with(place).into();
            handle.reload(Some(layer)).unwrap();
            dispatch
        },
    ];
    for (index, wrap) in wrappers.into_iter().enumerate() {
        let registry = Registry::new();
        let builder = MetricsLayer::builder().exemplars_from(|id, dispatch| {
            let span = dispatch.downcast_ref::<tracing_subscriber::Registry>()?.span(id)?;
            span.extensions().get().map(|Data(context)| *context)
        });
        let dispatch = wrap(builder.build(&registry).unwrap());
        // The first span ends under another subscriber, in which its ID belongs to a span with a trace.
        let stray = tracing::dispatcher::with_default(&dispatch, || tracing::info_span!("stray"));
        tracing::subscriber::with_default(base(), || {
            let _other = tracing::info_span!("other");
            drop(stray);
        });
        tracing::dispatcher::with_default(&dispatch, || {
            tracing::info_span!("request").in_scope(|| {});
        });
        assert_eq!(exemplars_of(&registry, "request"), exemplar(TRACE, SPAN), "{index}");
    }
}

/// The exemplars have the IDs that the real OpenTelemetry layer exports, whether that layer comes
/// before or after `MetricsLayer`.
#[test]
fn exemplars_match_the_traces_that_opentelemetry_exports() {
    use opentelemetry::trace::{TraceContextExt as _, TracerProvider as _};
    use opentelemetry_sdk::trace::{InMemorySpanExporter, Sampler, SdkTracerProvider};
    for (is_telemetry_first, sampled) in
        [(true, true), (false, true), (true, false), (false, false)]
    {
        let exporter = InMemorySpanExporter::default();
        let sampler = if sampled { Sampler::AlwaysOn } else { Sampler::AlwaysOff };
        let provider = SdkTracerProvider::builder().with_simple_exporter(exporter.clone());
        let provider = provider.with_sampler(sampler).build();
        let registry = Registry::new();
        let builder = MetricsLayer::builder().exemplars_from(|id, dispatch| {
            let context = tracing_opentelemetry::get_otel_context(id, dispatch)?;
            let ids = context.span().span_context().clone();
            let found = TraceContext::new(ids.trace_id().to_bytes(), ids.span_id().to_bytes())?;
            Some(TraceContext { sampled: ids.is_sampled(), ..found })
        });
        let layer = builder.build(&registry).unwrap();
        let work = || {
            let request = tracing::info_span!("request");
            request.in_scope(|| tracing::info_span!("query").in_scope(|| {}));
            request.in_scope(|| {});
        };
        let base = tracing_subscriber::registry();
        let tracer = provider.tracer("test");
        if is_telemetry_first {
            let telemetry = tracing_opentelemetry::layer().with_tracer(tracer);
            tracing::subscriber::with_default(base.with(telemetry).with(layer), work);
        } else {
            let telemetry = tracing_opentelemetry::layer().with_tracer(tracer);
            tracing::subscriber::with_default(base.with(layer).with(telemetry), work);
        }
        let exported = exporter.get_finished_spans().unwrap();
        assert_eq!(exported.len(), if sampled { 2 } else { 0 });
        for name in ["request", "query"] {
            let ids = exported.iter().find(|span| span.name == name).map(|span| {
                let ids = &span.span_context;
                exemplar(&ids.trace_id().to_string(), &ids.span_id().to_string())
            });
            assert_eq!(
                exemplars_of(&registry, name),
                ids.unwrap_or_default(),
                "{name} {is_telemetry_first}"
            );
        }
    }
}
