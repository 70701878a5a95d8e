//! What a layer knows about an open span: its times, the values of its fields, and its trace.

use super::ancestry::Ancestry;
use super::open_spans::Place;
use crate::TraceContext;
use crate::trace::parse_hex;
use std::cell::Cell;
use std::fmt::{self, Write as _};
use std::hash::{Hash, Hasher};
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
    pub(super) ancestry: Ancestry,
    /// The trace that the application's callback returned.
    pub(super) trace: Option<TraceContext>,
    /// The value of the field `trace_id`.
    trace_id: Option<[u8; 16]>,
    /// The value of the field `span_id`.
    span_id: Option<[u8; 8]>,
}

/// The label values that identify a span's series.
#[derive(Clone, Debug, Default)]
pub(super) struct SpanKey {
    pub(super) name: &'static str,
    /// Empty unless the target is a label.
    pub(super) target: &'static str,
    /// The values of the selected fields, in the order of selection.
    pub(super) values: Vec<String>,
}

impl PartialEq for SpanKey {
    #[inline]
    fn eq(&self, other: &SpanKey) -> bool {
        // The spans of one callsite share their strings, which then need not be read.
        let is_same = |a: &str, b: &str| std::ptr::eq(a, b) || a == b;
        is_same(self.name, other.name)
            && is_same(self.target, other.target)
            && self.values == other.values
    }
}

impl Hash for SpanKey {
    #[inline]
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write(self.name.as_bytes());
        if !self.target.is_empty() {
            hasher.write(self.target.as_bytes());
        }
        for value in &self.values {
            value.hash(hasher);
        }
    }
}

/// When a span was created, entered and exited.
#[derive(Default)]
pub(super) struct Times {
    created_at: Option<TimerInstant>,
    /// The last time at which its owner is known to have used it.
    last_used_at: Option<TimerInstant>,
    has_exited: bool,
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

    /// `is_newest` tells that this thread has created no span since this one.
    #[inline]
    pub(super) fn exit(&mut self, is_newest: bool) {
        self.has_exited = true;
        // A span without children lasts until it closes, so it needs no clock read here.
        if is_newest && self.last_used_at.is_none() && self.busy_since.is_none() {
            return;
        }
        let now = TimerInstant::now();
        self.note_use(now);
        self.depth = self.depth.saturating_sub(1);
        if self.depth == 0
            && let Some(busy_since) = self.busy_since.take()
        {
            self.busy = self.busy.saturating_add(now.duration_since(busy_since));
        }
    }

    #[inline]
    pub(super) fn note_use(&mut self, time: TimerInstant) {
        self.last_used_at = self.last_used_at.max(Some(time));
    }

    /// The end of a span that closes now. If a child has kept it open, the time of the close would
    /// include a task that the span has spawned.
    #[inline]
    pub(super) fn end(&self, was_kept_open: bool) -> TimerInstant {
        match self.last_used_at {
            Some(last_used_at) if was_kept_open && self.has_exited => last_used_at,
            _ => TimerInstant::now(),
        }
    }

    #[inline]
    pub(super) fn duration_until(&self, end: TimerInstant) -> Duration {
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
