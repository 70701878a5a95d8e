//! What a layer knows about an open span: its times, the values of its fields, and its trace.

use super::open_spans::Place;
use crate::TraceContext;
use crate::trace::parse_hex;
use std::cell::Cell;
use std::fmt::{self, Write as _};
use std::time::Duration;
use tachometer_engine::adapter::TimerInstant;
use tachometer_engine::limits::MAX_LABEL_VALUE_BYTES;
use tachometer_support::input::text::truncate;
use tracing_core::field::{Field, Visit};

thread_local! {
    /// The buffer in which this thread formats the value of a field.
    static FORMATTED: Cell<String> = const { Cell::new(String::new()) };
}

/// The state of a span from its creation to its close.
#[derive(Default)]
pub(super) struct SpanState {
    pub(super) key: SpanKey,
    pub(super) times: Times,
    /// The trace that the application's callback returned.
    pub(super) trace: Option<TraceContext>,
    /// The value of the field `trace_id`.
    trace_id: Option<[u8; 16]>,
    /// The value of the field `span_id`.
    span_id: Option<[u8; 8]>,
}

/// The label values that identify a span's series.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct SpanKey {
    pub(super) name: &'static str,
    /// Empty unless the target is a label.
    pub(super) target: &'static str,
    /// The values of the selected fields, in the order of selection.
    pub(super) values: Vec<String>,
}

/// When a span was created, entered and exited.
#[derive(Default)]
pub(super) struct Times {
    created_at: Option<TimerInstant>,
    last_exit: Option<TimerInstant>,
    /// When the current busy period began, or `None` while the span is not entered.
    busy_since: Option<TimerInstant>,
    /// How many times the span is currently entered. Several threads may be in a span at once.
    depth: u32,
    /// The total time of the finished busy periods.
    pub(super) busy: Duration,
}

impl SpanState {
    /// Makes this the state of a new span with `fields` selected fields, and keeps its buffers.
    pub(super) fn reset(
        &mut self,
        name: &'static str,
        target: &'static str,
        fields: usize,
        now: TimerInstant,
    ) {
        let mut values = std::mem::take(&mut self.key.values);
        values.resize(fields, String::new());
        values.iter_mut().for_each(String::clear);
        let times = Times { created_at: Some(now), ..Times::default() };
        *self = SpanState { key: SpanKey { name, target, values }, times, ..SpanState::default() };
    }

    /// Returns the trace in the span's `trace_id` and `span_id` fields.
    pub(super) fn trace_of_fields(&self) -> Option<TraceContext> {
        TraceContext::new(self.trace_id?, self.span_id?)
    }
}

impl Times {
    /// Begins a busy period. Needed only if the busy time is recorded.
    pub(super) fn enter(&mut self, now: TimerInstant) {
        self.depth = self.depth.saturating_add(1);
        self.busy_since.get_or_insert(now);
    }

    pub(super) fn exit(&mut self, now: TimerInstant) {
        // Threads that exit at once can get here in another order than they read the clock.
        self.last_exit = self.last_exit.max(Some(now));
        self.depth = self.depth.saturating_sub(1);
        if self.depth == 0
            && let Some(busy_since) = self.busy_since.take()
        {
            self.busy = self.busy.saturating_add(now.duration_since(busy_since));
        }
    }

    /// The duration of a span that closes now. A span closes only after its children, so the time
    /// of the close would include any task that the span has spawned.
    pub(super) fn duration(&self) -> Duration {
        let end = self.last_exit.unwrap_or_else(TimerInstant::now);
        end.duration_since(self.created_at.unwrap_or(end))
    }
}

/// Copies the fields that a layer needs into a span's state.
pub(super) struct FieldVisitor<'a> {
    pub(super) place: Place<'a, SpanState>,
    /// The names of the fields that are labels.
    pub(super) selected: &'a [String],
    /// Whether the fields `trace_id` and `span_id` are needed.
    pub(super) reads_trace: bool,
}

impl FieldVisitor<'_> {
    fn position(&self, field: &Field) -> Option<usize> {
        self.selected.iter().position(|name| name == field.name())
    }

    fn is_needed(&self, field: &Field) -> bool {
        self.position(field).is_some()
            || (self.reads_trace && matches!(field.name(), "trace_id" | "span_id"))
    }

    fn store(&self, field: &Field, value: &str) {
        self.place.with(|state| {
            if let Some(stored) = self.position(field).and_then(|i| state.key.values.get_mut(i)) {
                stored.clear();
                stored.push_str(truncate(value, MAX_LABEL_VALUE_BYTES));
            }
            match field.name() {
                "trace_id" => state.trace_id = parse_hex(value.as_bytes()),
                "span_id" => state.span_id = parse_hex(value.as_bytes()),
                _ => {}
            }
        });
    }
}

impl Visit for FieldVisitor<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if !self.is_needed(field) {
            return;
        }
        // Formatting runs the application's code, which may use spans. So the span is not locked
        // meanwhile, and the buffer is taken out of the thread-local.
        let mut text = FORMATTED.try_with(Cell::take).unwrap_or_default();
        text.clear();
        // If formatting fails, the label is what was written until then.
        let _ = write!(text, "{value:?}");
        self.store(field, &text);
        if text.len() <= MAX_LABEL_VALUE_BYTES {
            let _ = FORMATTED.try_with(|buffer| buffer.set(text));
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if self.is_needed(field) {
            self.store(field, value);
        }
    }
}
