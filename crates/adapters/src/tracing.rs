//! A `tracing_subscriber` layer that records span durations in histograms and counts events.
//!
//! ```
//! use std::time::Duration;
//! use tachometer::{Engine, ManualClock, Registry, facade::tracing::MetricsLayer};
//! use tracing_subscriber::{Layer as _, filter::LevelFilter, layer::SubscriberExt as _, registry};
//! let registry_of_metrics = Registry::new();
//! let layer = MetricsLayer::builder().span_targets(true).field("table");
//! let layer = layer.build(&registry_of_metrics)?.with_filter(LevelFilter::INFO);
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
//! | `tracing_span_duration_seconds{span, …}` | The time from a span's creation until [its end](#durations), recorded in nanoseconds, by span name and the selected fields; the `target` label requires [`Builder::span_targets`] |
//! | `tracing_span_busy_seconds{span, …}` | The time during which the span was entered; requires [`Builder::busy`] |
//! | `tracing_events_total{level, target}` | The number of events; the `target` label requires [`Builder::targets`] |
//!
//! Only the fields that you select in advance become labels, because each distinct value creates a
//! series. Values beyond the [limit](Builder::limit) share the series `overflow="true"`, which
//! keeps the `level` of events. They are counted in
//! `tachometer_facade_refused_total{facade="tracing"}`. If a span lacks a field, the
//! label is empty, which is equivalent to no label. Fields that are recorded after the span was
//! created are included.
//!
//! # Levels
//!
//! **Give the layer a filter**, as above. Like any layer without one, it otherwise enables every
//! `TRACE` span and event of every dependency, even beside a log layer that has its own filter.
//! `with_filter` does not restrict other layers. It is not needed under a filter for the whole
//! subscriber, and `tracing_subscriber::fmt().finish()`, which has one, does not support it.
//!
//! # Durations
//!
//! A span lasts until its last handle is dropped, whether or not it is entered then. A request that
//! hangs and is cancelled therefore has its whole duration, unless a spawned task's span outlives it.
//!
//! `tracing` closes a span only after its children, and does not tell a layer when the handle was
//! dropped. If a child in another task outlives the handle, the span is recorded when that child
//! closes, and ends with its own work: at its last exit, or with the last child that has run inside it.
//! A span that was never entered lasts until it closes. Give a spawned task a span with `parent: None`
//! to avoid this estimate.
//!
//! If the layer's filter hides the task's span and another layer enables it, the parent lasts as long as the
//! task. The layer then gets the same calls as for a request that hangs, which must not look fast.
//!
//! A task that holds a clone of the span, as with `in_current_span()`, is part of the duration.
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
//! In addition to the subscriber's own work, a span costs a clock read when it is created and when it
//! closes, at most one at each exit, and a lock-free lookup of its series. Its state has its own lock.
//! New spans reuse the memory of closed ones, so a steady load does not allocate. An event that is
//! counted only by level costs one [`Counter::inc`](tachometer_engine::Counter::inc).

mod ancestry;
mod open_spans;
mod span_state;

use super::TraceContext;
use super::cache::HASHER;
use super::registrar::BeyondLimit::Overflow;
use super::registrar::{Conversion, Registrar};
use super::series_cache::{EndFlag, SeriesCache};
use ancestry::Ancestry;
use open_spans::{OpenSpans, Place};
use span_state::{FieldVisitor, SpanKey, SpanState};
use std::fmt;
use std::hash::BuildHasher as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_engine::adapter::{TimerInstant, register_slot};
use tachometer_engine::{Counter, Error, Histogram, Kind, Registry};
use tracing_core::dispatcher::WeakDispatch;
use tracing_core::field::{Field, Visit};
use tracing_core::span::{Attributes, Id, Record};
use tracing_core::{Dispatch, Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::LookupSpan;

const DURATION_METRIC: &str = "tracing_span_duration_seconds";
const BUSY_METRIC: &str = "tracing_span_busy_seconds";
const EVENTS_METRIC: &str = "tracing_events_total";
const LEVELS: [&str; 5] = ["error", "warn", "info", "debug", "trace"];
/// The field in which `tracing-log` passes the target of a record of the `log` crate. The event's
/// own target is always `log`.
const LOG_TARGET_FIELD: &str = "log.target";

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
    span_targets: bool,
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
        /// Sets whether spans have the label `target`, which is usually their module. Off by
        /// default, so that `db::get` and `cache::get` share the series `span="get"`.
        span_targets(enabled: bool) => span_targets;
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
        /// precedence over the span's fields. The function must not enter a span. If it panics,
        /// it counts as having returned `None`.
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
    /// definition, if there are too many series, or if a field named `target` is selected together
    /// with [`Builder::span_targets`].
    pub fn build(self, registry: &Registry) -> Result<MetricsLayer, Error> {
        if self.span_targets && self.fields.iter().any(|name| name == "target") {
            let reason = "the selected field `target` would have the same label; rename the field, \
                          or turn this setting off";
            return Err(Error::InvalidSetting {
                setting: "span_targets",
                reason: reason.to_owned(),
            });
        }
        let registrar = Registrar::new(registry, "tracing")?;
        if let Some(limit) = self.limit {
            registrar.set_limit(limit);
        }
        let nanoseconds = Some(Conversion::time(1.0));
        let help = "Time from a span's creation until its end.";
        registrar.describe(Kind::Histogram, DURATION_METRIC, help, nanoseconds);
        let help = "Time during which a span was entered.";
        registrar.describe(Kind::Histogram, BUSY_METRIC, help, nanoseconds);
        let help = "Events, by level.";
        registrar.describe(Kind::Counter, EVENTS_METRIC, help, None);
        let mut counters_by_level = Vec::new();
        if !self.targets {
            for level in LEVELS {
                let metric = registry.metric(EVENTS_METRIC, help).label("level", level);
                let slot = register_slot(metric, Kind::Counter)?;
                let ended = EndFlag::of(&slot);
                counters_by_level.push((slot.into_handle().expect("it is a counter"), ended));
            }
        }
        Ok(MetricsLayer {
            settings: self,
            dispatch: OnceLock::new(),
            counters_by_level,
            open_spans: OpenSpans::new(),
            spans: SeriesCache::new(),
            events: SeriesCache::new(),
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
    counters_by_level: Vec<(Counter, EndFlag)>,
    open_spans: OpenSpans<SpanState>,
    spans: SeriesCache<Arc<SpanKey>, Durations>,
    events: SeriesCache<(Level, Arc<str>), Counter>,
    registrar: Registrar,
}

impl fmt::Debug for MetricsLayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetricsLayer")
            .field("fields", &self.settings.fields)
            .finish_non_exhaustive()
    }
}

/// The histograms for the spans that have the same [`SpanKey`].
#[derive(Clone, Debug)]
struct Durations {
    total: Histogram,
    busy: Option<Histogram>,
}

/// Counts an event of the `log` crate under the target of its record.
struct LogTargetVisitor<'a> {
    layer: &'a MetricsLayer,
    level: Level,
    is_counted: bool,
}

impl Visit for LogTargetVisitor<'_> {
    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == LOG_TARGET_FIELD && !self.is_counted {
            self.layer.count_by_target(self.level, value);
            self.is_counted = true;
        }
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

    fn record_closed_span(
        &self,
        state: &SpanState,
        end: TimerInstant,
        trace: Option<TraceContext>,
    ) {
        let total = state.times.duration_until(end);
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
                record_duration(busy, state.times.busy);
            }
        };
        let create = || {
            let fields = self.settings.fields.iter().zip(&state.key.values);
            let fields = fields.map(|(name, value)| (name.as_str(), value.as_str()));
            let labels = [("span", state.key.name), ("target", state.key.target)];
            let labels = labels.into_iter().chain(fields);
            let total =
                self.registrar.find_or_register(DURATION_METRIC, labels.clone(), &[], Overflow)?;
            let busy = if self.settings.busy {
                self.registrar.find_or_register(BUSY_METRIC, labels, &[], Overflow)
            } else {
                None
            };
            let key = self.registrar.may_cache(&total, self.spans.len()).then(|| state.key.clone());
            let slots = busy.iter().chain([&total]).map(|series| series.slot.clone()).collect();
            let durations =
                Durations { total: total.metric, busy: busy.map(|resolved| resolved.metric) };
            Some((durations, key.map(Arc::new), slots))
        };
        let is_key = |key: &Arc<SpanKey>| **key == state.key;
        let hash = HASHER.hash_one(&state.key);
        if self.spans.with_or_insert(hash, is_key, record, create).is_none() {
            self.registrar.refused.conflict.inc();
        }
    }

    fn note_use(&self, id: &Id, time: TimerInstant) {
        if let Some(place) = self.open_spans.find(id) {
            place.with(|state| state.times.note_use(time));
        }
    }

    /// Tells the parent of a span that closes, and passes on its `end` if that is the parent's work too.
    #[inline(never)]
    fn tell_parent<S>(&self, id: &Id, end: Option<TimerInstant>, context: &Context<'_, S>)
    where
        S: Subscriber + for<'a> LookupSpan<'a>,
    {
        let Some(span) = context.span(id) else { return };
        let Some(parent) = span.parent() else { return };
        if let Some(end) = end {
            self.note_use(&parent.id(), end);
        }
        ancestry::release_parent(&span, &parent.id());
    }

    #[inline]
    fn reads_fields(&self) -> bool {
        !self.settings.fields.is_empty() || self.settings.exemplars
    }

    fn field_visitor<'a>(&'a self, place: Place<'a, SpanState>) -> FieldVisitor<'a> {
        FieldVisitor {
            place,
            selected: &self.settings.fields,
            reads_trace: self.settings.exemplars,
        }
    }

    /// Returns the trace that the [`Builder::exemplars_from`] callback gives for a span. Calls it
    /// only while the trace is unknown, and without the span's lock.
    #[inline]
    fn trace_from_callback<S>(
        &self,
        id: &Id,
        place: &Place<'_, SpanState>,
        context: &Context<'_, S>,
    ) -> Option<TraceContext>
    where
        S: Subscriber + for<'a> LookupSpan<'a>,
    {
        let callback = self.settings.trace_callback?;
        place.with(|state| state.trace).or_else(|| {
            let dispatch =
                self.dispatch.get().or_else(|| self.find_dispatch(id, context))?.upgrade()?;
            // Spans are exited and closed in destructors, where a panic can abort the process.
            catch_unwind(AssertUnwindSafe(|| callback(id, &dispatch))).ok()?
        })
    }

    /// Finds the subscriber of a layer that was not told about it: one that `reload` has swapped in, or
    /// one in an `Option` or a `Vec` before tracing-subscriber 0.3.24.
    ///
    /// The thread's default may be another subscriber, in which `id` is another span. It is this layer's
    /// if a mark on the span can be seen through it.
    #[cold]
    fn find_dispatch<S>(&self, id: &Id, context: &Context<'_, S>) -> Option<&WeakDispatch>
    where
        S: Subscriber + for<'a> LookupSpan<'a>,
    {
        struct SeenBy(usize);
        let address = std::ptr::from_ref(self).addr();
        context.span(id)?.extensions_mut().replace(SeenBy(address));
        let dispatch = tracing_core::dispatcher::get_default(Dispatch::clone);
        let span = dispatch.downcast_ref::<S>()?.span(id)?;
        let is_own = span.extensions().get::<SeenBy>()?.0 == address;
        is_own.then(|| self.dispatch.get_or_init(|| dispatch.downgrade()))
    }

    /// Returns the trace in the `trace_id` and `span_id` fields of a span, or of its nearest
    /// ancestor that has both.
    fn trace_from_fields<S>(
        &self,
        id: &Id,
        place: &Place<'_, SpanState>,
        context: &Context<'_, S>,
    ) -> Option<TraceContext>
    where
        S: Subscriber + for<'a> LookupSpan<'a>,
    {
        if !self.settings.exemplars {
            return None;
        }
        if let own @ Some(_) = place.with(|state| state.trace_of_fields()) {
            return own;
        }
        context.span_scope(id)?.skip(1).find_map(|ancestor| {
            self.open_spans.find(&ancestor.id())?.with(|state| state.trace_of_fields())
        })
    }

    fn count_by_target(&self, level: Level, target: &str) {
        let create = || {
            let labels = [("level", LEVELS[level_index(level)]), ("target", target)];
            let resolved = self.registrar.find_or_register::<Counter>(
                EVENTS_METRIC,
                labels.into_iter(),
                &labels[..1],
                Overflow,
            )?;
            let may_cache = self.registrar.may_cache(&resolved, self.events.len());
            Some((resolved.metric, may_cache.then(|| (level, target.into())), vec![resolved.slot]))
        };
        let is_key = |key: &(Level, Arc<str>)| key.0 == level && *key.1 == *target;
        let hash = HASHER.hash_one((level, target));
        if self.events.with_or_insert(hash, is_key, Counter::inc, create).is_none() {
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

// The layer states no level of its own. `enabled` would filter for all layers, and so would
// `max_level_hint` beside a layer that has no hint. Only `with_filter` affects this layer alone.
impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for MetricsLayer {
    fn on_register_dispatch(&self, subscriber: &Dispatch) {
        // A layer belongs to only one subscriber, so a second call can be ignored.
        let _ = self.dispatch.set(subscriber.downgrade());
    }

    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, _: Context<'_, S>) {
        let Some(place) = self.open_spans.claim(id) else {
            return self.registrar.refused.limit.inc();
        };
        let (metadata, now) = (attributes.metadata(), TimerInstant::now());
        let target = if self.settings.span_targets { metadata.target() } else { "" };
        place.with(|state| {
            state.reset(metadata.name(), target, self.settings.fields.len(), now);
            state.ancestry = Ancestry::of_new_span(attributes, id);
        });
        if let Some(parent) = attributes.parent() {
            self.note_use(parent, now);
        }
        if self.reads_fields() {
            attributes.record(&mut self.field_visitor(place));
        }
    }

    fn on_record(&self, id: &Id, record: &Record<'_>, _: Context<'_, S>) {
        if self.reads_fields()
            && let Some(place) = self.open_spans.find(id)
        {
            record.record(&mut self.field_visitor(place));
        }
    }

    fn on_enter(&self, id: &Id, _: Context<'_, S>) {
        ancestry::enter(id);
        if self.settings.busy
            && let Some(place) = self.open_spans.find(id)
        {
            let now = TimerInstant::now();
            place.with(|state| state.times.enter(now));
        }
    }

    fn on_exit(&self, id: &Id, context: Context<'_, S>) {
        ancestry::exit(id);
        let Some(place) = self.open_spans.find(id) else { return };
        let trace = self.trace_from_callback(id, &place, &context);
        place.with(|state| {
            state.times.exit(ancestry::is_newest(id));
            state.ancestry.note_exit();
            state.trace = state.trace.or(trace);
        });
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        let Some(place) = self.open_spans.find(&id) else { return };
        let trace = self.trace_from_callback(&id, &place, &context);
        let trace = trace.or_else(|| self.trace_from_fields(&id, &place, &context));
        // Nothing else uses a span that closes, so its lock can be held while it is recorded.
        let (end, ancestry) = place.with(|state| {
            let end = state.times.end(ancestry::was_kept_open(&id));
            self.record_closed_span(state, end, trace);
            (end, state.ancestry)
        });
        place.release();
        if ancestry.concerns_parent() {
            self.tell_parent(&id, ancestry.is_part_of_parent().then_some(end), &context);
        }
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        if let Some((counter, ended)) = self.counters_by_level.get(level_index(level)) {
            return if ended.is_set() { self.count_by_target(level, "") } else { counter.inc() };
        }
        let mut visitor = LogTargetVisitor { layer: self, level, is_counted: false };
        if target == "log" {
            event.record(&mut visitor);
        }
        if !visitor.is_counted {
            self.count_by_target(level, target);
        }
    }
}
