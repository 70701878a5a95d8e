//! A `tracing_subscriber` layer that records span durations in histograms and counts events.
//!
//! ```
//! use std::time::Duration;
//! use tachometer::{Engine, ManualClock, Registry, facade::tracing::MetricsLayer};
//! use tracing_subscriber::{layer::SubscriberExt as _, registry};
//! let registry_of_metrics = Registry::new();
//! let layer = MetricsLayer::builder().field("table").build(&registry_of_metrics)?;
//! tracing::subscriber::with_default(registry().with(layer), || {
//!     tracing::info_span!("query", table = "users").in_scope(|| tracing::warn!("slow"));
//! });
//! let clock = ManualClock::at(Duration::ZERO);
//! let engine = Engine::builder().registry(&registry_of_metrics).manual(&clock).start()?;
//! let now = engine.refresh();
//! let query = [("span", "query"), ("table", "users")];
//! assert_eq!(now.histogram_with("tracing_span_duration_seconds", &query)?.count(), 1);
//! assert_eq!(now.counter_with("tracing_events_total", &[("level", "warn")])?, 1);
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! | Series | Meaning |
//! |---|---|
//! | `tracing_span_duration_seconds{span, …}` | The time from a span's creation until it closes, recorded in nanoseconds, by span name and the selected fields |
//! | `tracing_span_busy_seconds{span, …}` | The time during which the span was entered; requires [`Builder::busy`] |
//! | `tracing_events_total{level, target}` | The number of events; the `target` label requires [`Builder::targets`] |
//!
//! Only the fields that you select in advance become labels, because each distinct value creates a
//! series. Values beyond the [limit](Builder::limit) share the series `overflow="true"` and are
//! counted in `tachometer_facade_refused_total{facade="tracing"}`. If a span lacks a field, the
//! label is empty, which is equivalent to no label. Fields that are recorded after the span was
//! created are included.
//!
//! # Exemplars
//!
//! An exemplar links a histogram bucket to the trace of one of its values. The span IDs of the
//! `tracing` crate are not distributed trace IDs, so the layer needs one of these sources:
//!
//! - The hexadecimal fields `trace_id` and `span_id` of the span, or of its nearest ancestor that
//!   has both. See [`Builder::exemplars`].
//! - A function that gets the IDs from another layer, such as an OpenTelemetry layer. See
//!   [`Builder::exemplars_from`].
//!
//! # Cost
//!
//! In addition to the subscriber's own work, a span costs two clock reads, an allocation for its
//! state and a lock-free lookup. An event that is counted only by level costs one
//! [`Counter::inc`](tachometer_engine::Counter::inc).

use super::TraceContext;
use super::cache::{Cache, HASHER};
use super::registrar::{Conversion, Registrar};
use super::trace::parse_hex;
use std::fmt;
use std::hash::BuildHasher as _;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_engine::adapter::TimerInstant;
use tachometer_engine::{Counter, Error, Histogram, Kind, Registry};
use tracing_core::dispatcher::WeakDispatch;
use tracing_core::field::{Field, Visit};
use tracing_core::span::{Attributes, Id, Record};
use tracing_core::{Dispatch, Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::{LookupSpan, SpanRef};

const DURATION_METRIC: &str = "tracing_span_duration_seconds";
const BUSY_METRIC: &str = "tracing_span_busy_seconds";
const EVENTS_METRIC: &str = "tracing_events_total";
const LEVELS: [&str; 5] = ["error", "warn", "info", "debug", "trace"];

/// A builder for a [`MetricsLayer`].
///
/// ```
/// use tachometer::{Registry, facade::tracing::MetricsLayer};
/// let layer = MetricsLayer::builder().field("peer").busy(true).targets(true).limit(200);
/// layer.build(&Registry::new())?;
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug, Default)]
#[must_use = "the layer is not created until `build` is called"]
pub struct Builder {
    fields: Vec<String>,
    busy: bool,
    targets: bool,
    limit: Option<usize>,
    exemplars: bool,
    trace_callback: Option<TraceOf>,
}

/// A function that returns the trace that a span belongs to.
pub type TraceOf = fn(&Id, &Dispatch) -> Option<TraceContext>;

impl Builder {
    /// Uses the span field `name` as a label.
    pub fn field(mut self, name: impl Into<String>) -> Self {
        self.fields.push(name.into());
        self
    }

    tachometer_engine::setters! {
        /// Sets whether to also record the time during which each span is entered. Off by default.
        busy(enabled: bool) => busy;
        /// Sets whether to count events by target as well as by level. Off by default.
        targets(enabled: bool) => targets;
        /// Sets the maximum number of series per metric. The default is
        /// the registry's [family limit](tachometer_engine::RegistrySettings::family_limit).
        limit(series: usize) => limit;
        /// Sets whether to record exemplars from the `trace_id` and `span_id` fields of a span, or
        /// of its nearest ancestor that has both. Off by default.
        ///
        /// ```
        /// use std::time::Duration;
        /// use tachometer::facade::tracing::MetricsLayer;
        /// use tachometer::{Encoder as _, Engine, ManualClock, OpenMetricsEncoder, Registry};
        /// use tracing_subscriber::{layer::SubscriberExt as _, registry};
        /// let metrics = Registry::new();
        /// let layer = MetricsLayer::builder().exemplars(true).build(&metrics)?;
        /// tracing::subscriber::with_default(registry().with(layer), || {
        ///     let (trace_id, span_id) = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7");
        ///     tracing::info_span!("request", trace_id, span_id).in_scope(|| ());
        /// });
        /// let engine = Engine::builder().registry(&metrics).manual(&ManualClock::at(Duration::ZERO)).start()?;
        /// let mut text = Vec::new();
        /// OpenMetricsEncoder::new().encode(&engine.refresh(), &mut text);
        /// assert!(String::from_utf8(text).unwrap().contains(r#"{trace_id="4bf92f3577b34da6a3ce929d0e0e4736",span_id="#));
        /// # Ok::<(), tachometer::Error>(())
        /// ```
        exemplars(enabled: bool) => exemplars;
        /// Records exemplars with the trace that the function `trace` returns for a span and its
        /// subscriber.
        ///
        /// The function is called each time the span is exited, and when the span closes. Once it
        /// has returned a trace, it is not called again for that span. The returned trace takes
        /// precedence over the span's fields. The function must not enter a span.
        ///
        /// This example works with `tracing-opentelemetry` 0.33 and later, with the two layers in
        /// either order:
        ///
        /// ```ignore
        /// builder.exemplars_from(|id, dispatch| {
        ///     let context = tracing_opentelemetry::get_otel_context(id, dispatch)?;
        ///     let ids = context.span().span_context().clone();
        ///     let found = TraceContext::new(ids.trace_id().to_bytes(), ids.span_id().to_bytes())?;
        ///     Some(TraceContext { sampled: ids.is_sampled(), ..found })
        /// })
        /// ```
        exemplars_from(trace: TraceOf) => trace_callback;
    }

    /// Builds a layer that records into `registry`.
    ///
    /// # Errors
    /// Returns an error if one of the layer's metrics is already registered with a different
    /// definition, or if there are too many series.
    pub fn build(self, registry: &Registry) -> Result<MetricsLayer, Error> {
        let registrar = Registrar::new(registry, "tracing")?;
        if let Some(limit) = self.limit {
            registrar.set_limit(limit);
        }
        let nanoseconds = Some(Conversion::time(1.0));
        let help = "Time from a span's creation until it closes.";
        registrar.describe(Kind::Histogram, DURATION_METRIC, help, nanoseconds);
        let help = "Time during which a span was entered.";
        registrar.describe(Kind::Histogram, BUSY_METRIC, help, nanoseconds);
        let help = "Events, by level.";
        registrar.describe(Kind::Counter, EVENTS_METRIC, help, None);
        let mut counters_by_level = Vec::new();
        if !self.targets {
            for level in LEVELS {
                counters_by_level
                    .push(registry.metric(EVENTS_METRIC, help).label("level", level).counter()?);
            }
        }
        Ok(MetricsLayer {
            settings: self,
            dispatch: OnceLock::new(),
            counters_by_level,
            spans: Cache::new(),
            events: Cache::new(),
            registrar,
        })
    }
}

/// A layer that records span durations and event counts. See the [module documentation](self).
pub struct MetricsLayer {
    settings: Builder,
    /// The subscriber that the layer is a part of.
    dispatch: OnceLock<WeakDispatch>,
    /// A counter for each of [`LEVELS`]; empty if events are counted by target.
    counters_by_level: Vec<Counter>,
    spans: Cache<Arc<SpanKey>, Durations>,
    events: Cache<(Level, &'static str), Counter>,
    registrar: Registrar,
}

impl fmt::Debug for MetricsLayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetricsLayer")
            .field("fields", &self.settings.fields)
            .finish_non_exhaustive()
    }
}

/// The label values that identify a span's series: the span's name, and the values of the fields
/// selected with [`Builder::field`], in the order of selection.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SpanKey {
    name: &'static str,
    values: Box<[String]>,
}

/// The histograms for the spans that have the same [`SpanKey`].
#[derive(Clone, Debug)]
struct Durations {
    total: Histogram,
    busy: Option<Histogram>,
}

/// The state of a span from its creation to its close.
struct SpanState {
    key: SpanKey,
    created_at: TimerInstant,
    /// When the current busy period began, or `None` while the span is not entered.
    busy_since: Option<TimerInstant>,
    /// How many times the span is currently entered. Several threads may be in a span at once.
    depth: u32,
    /// The total time of the finished busy periods.
    busy: Duration,
    /// The trace that the [`Builder::exemplars_from`] callback returned.
    trace: Option<TraceContext>,
    trace_fields: TraceFields,
}

/// The values of a span's `trace_id` and `span_id` fields.
#[derive(Default)]
struct TraceFields {
    trace_id: Option<[u8; 16]>,
    span_id: Option<[u8; 8]>,
}

impl TraceFields {
    fn context(&self) -> Option<TraceContext> {
        TraceContext::new(self.trace_id?, self.span_id?)
    }
}

/// Copies the values of the span fields named in `fields` to the same positions in `values`. Also
/// reads the trace's IDs into `trace` if exemplars are enabled.
struct FieldVisitor<'a> {
    fields: &'a [String],
    values: &'a mut [String],
    trace: Option<&'a mut TraceFields>,
}

impl FieldVisitor<'_> {
    fn record_field(&mut self, field: &Field, value: impl fmt::Display) {
        if let Some(position) = self.fields.iter().position(|name| name == field.name()) {
            self.values[position] = value.to_string();
        }
        if let Some(trace) = &mut self.trace {
            match field.name() {
                "trace_id" => trace.trace_id = parse_hex(value.to_string().as_bytes()),
                "span_id" => trace.span_id = parse_hex(value.to_string().as_bytes()),
                _ => {}
            }
        }
    }
}

impl Visit for FieldVisitor<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_field(field, format_args!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_field(field, value);
    }
}

impl MetricsLayer {
    /// Returns a builder with the default settings.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// Creates a layer whose only labels are the span name and the event level.
    ///
    /// # Errors
    /// See [`Builder::build`].
    pub fn new(registry: &Registry) -> Result<MetricsLayer, Error> {
        Self::builder().build(registry)
    }

    fn record_closed_span(&self, state: &SpanState, trace: Option<TraceContext>) {
        let total = state.created_at.elapsed();
        let exemplar = trace.and_then(TraceContext::exemplar);
        let record_duration = |histogram: &Histogram, duration: Duration| match exemplar {
            Some((trace, span)) => {
                let nanoseconds = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
                histogram.record_with_exemplar(nanoseconds, trace, span);
            }
            None => histogram.record_duration(duration),
        };
        let record = |durations: &Durations| {
            record_duration(&durations.total, total);
            if let Some(busy) = &durations.busy {
                record_duration(busy, state.busy);
            }
        };
        let create = || {
            let fields = self.settings.fields.iter().zip(&state.key.values);
            let fields = fields.map(|(name, value)| (name.as_str(), value.as_str()));
            let labels = [("span", state.key.name)].into_iter().chain(fields);
            let total = self.registrar.find_or_register(DURATION_METRIC, labels.clone())?;
            let busy = if self.settings.busy {
                self.registrar.find_or_register(BUSY_METRIC, labels)
            } else {
                None
            };
            let key = self.registrar.may_cache(&total, self.spans.len()).then(|| state.key.clone());
            let durations =
                Durations { total: total.metric, busy: busy.map(|resolved| resolved.metric) };
            Some((durations, key.map(Arc::new)))
        };
        let is_key = |key: &Arc<SpanKey>| **key == state.key;
        let hash = HASHER.hash_one(&state.key);
        if self.spans.with_or_insert(hash, is_key, record, create).is_none() {
            self.registrar.refused.conflict.inc();
        }
    }

    /// Calls the [`Builder::exemplars_from`] callback to get a span's trace. If the trace is
    /// already known, skips the callback and returns `None`. The span's extensions are not locked
    /// during the call, because the callback may read them.
    fn trace_from_callback<'a, R: LookupSpan<'a>>(
        &self,
        span: &SpanRef<'a, R>,
    ) -> Option<TraceContext> {
        let trace_callback = self.settings.trace_callback?;
        if span.extensions().get::<SpanState>()?.trace.is_some() {
            return None;
        }
        trace_callback(&span.id(), &self.dispatch.get()?.upgrade()?)
    }

    /// Returns the trace of a closing span. Prefers the trace that the [`Builder::exemplars_from`]
    /// callback returned earlier. Otherwise uses the `trace_id` and `span_id` fields of the span,
    /// or of its nearest ancestor that has both.
    fn trace_of<'a, R: LookupSpan<'a>>(&self, span: &SpanRef<'a, R>) -> Option<TraceContext> {
        let callback_trace = span.extensions().get::<SpanState>().and_then(|state| state.trace);
        if callback_trace.is_some() || !self.settings.exemplars {
            return callback_trace;
        }
        span.scope()
            .find_map(|ancestor| ancestor.extensions().get::<SpanState>()?.trace_fields.context())
    }

    fn count_by_target(&self, level: Level, target: &'static str) {
        let key = (level, target);
        let create = || {
            let labels = [("level", LEVELS[level_index(level)]), ("target", target)];
            let resolved =
                self.registrar.find_or_register::<Counter>(EVENTS_METRIC, labels.into_iter())?;
            let key = self.registrar.may_cache(&resolved, self.events.len()).then_some(key);
            Some((resolved.metric, key))
        };
        let is_key = |other: &(Level, &str)| *other == key;
        if self.events.with_or_insert(HASHER.hash_one(key), is_key, Counter::inc, create).is_none()
        {
            self.registrar.refused.conflict.inc();
        }
    }
}

/// The index of a level in [`LEVELS`].
fn level_index(level: Level) -> usize {
    match level {
        Level::ERROR => 0,
        Level::WARN => 1,
        Level::INFO => 2,
        Level::DEBUG => 3,
        _ => 4,
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for MetricsLayer {
    fn on_register_dispatch(&self, subscriber: &Dispatch) {
        // A layer belongs to only one subscriber, so a second call can be ignored.
        let _ = self.dispatch.set(subscriber.downgrade());
    }

    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        let mut values = vec![String::new(); self.settings.fields.len()].into_boxed_slice();
        let mut trace_fields = TraceFields::default();
        let trace = self.settings.exemplars.then_some(&mut trace_fields);
        let fields = &self.settings.fields;
        attributes.record(&mut FieldVisitor { fields, values: &mut values, trace });
        let state = SpanState {
            key: SpanKey { name: attributes.metadata().name(), values },
            created_at: TimerInstant::now(),
            busy_since: None,
            depth: 0,
            busy: Duration::ZERO,
            trace: None,
            trace_fields,
        };
        span.extensions_mut().replace(state);
    }

    fn on_record(&self, id: &Id, record: &Record<'_>, context: Context<'_, S>) {
        if (!self.settings.fields.is_empty() || self.settings.exemplars)
            && let Some(span) = context.span(id)
            && let Some(state) = span.extensions_mut().get_mut::<SpanState>()
        {
            let trace = self.settings.exemplars.then_some(&mut state.trace_fields);
            let values = &mut state.key.values;
            record.record(&mut FieldVisitor { fields: &self.settings.fields, values, trace });
        }
    }

    fn on_enter(&self, id: &Id, context: Context<'_, S>) {
        if self.settings.busy
            && let Some(span) = context.span(id)
            && let Some(state) = span.extensions_mut().get_mut::<SpanState>()
        {
            state.depth += 1;
            state.busy_since.get_or_insert_with(TimerInstant::now);
        }
    }

    fn on_exit(&self, id: &Id, context: Context<'_, S>) {
        if !self.settings.busy && self.settings.trace_callback.is_none() {
            return;
        }
        let Some(span) = context.span(id) else { return };
        let new_trace = self.trace_from_callback(&span);
        if let Some(state) = span.extensions_mut().get_mut::<SpanState>() {
            state.trace = state.trace.or(new_trace);
            // `on_enter` increments the depth only if `busy` is enabled.
            state.depth = state.depth.saturating_sub(1);
            if state.depth == 0
                && let Some(busy_since) = state.busy_since.take()
            {
                state.busy += busy_since.elapsed();
            }
        }
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        let Some(span) = context.span(&id) else { return };
        let trace = self.trace_from_callback(&span).or_else(|| self.trace_of(&span));
        let state = span.extensions_mut().remove::<SpanState>();
        if let Some(state) = &state {
            self.record_closed_span(state, trace);
        }
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        match self.counters_by_level.get(level_index(level)) {
            Some(counter) => counter.inc(),
            None => self.count_by_target(level, target),
        }
    }
}
