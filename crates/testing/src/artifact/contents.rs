//! The contents of an artifact (the report of a test run), and their rendering as JSON.

use super::read::{Event, Reading};
use crate::limits::{
    MAX_ARTIFACT_EVENTS, MAX_ARTIFACT_FACTS, MAX_ARTIFACT_READINGS, MAX_ARTIFACT_TEXT_BYTES,
};
use crate::{ProcessMemory, SoakWindow};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::{Moment, Snapshot};
use tachometer_export::json::{decoded_bytes, version_of};
use tachometer_export::limits::MAX_JSON_BYTES;
use tachometer_export::{Encoder, JsonEncoder};
use tachometer_support::input::limits::MAX_DECODED_BYTES;
use tachometer_support::input::text::truncate;

/// The first bytes of every artifact file.
pub(super) const HEADER: &[u8] = br#"{"format":"tachometer-artifact","version":"#;
/// The value of the file's `format` field.
pub(super) const FORMAT: &str = "tachometer-artifact";

/// The status of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The run is in progress, or was killed.
    Running,
    /// The run ended without an error.
    Passed,
    /// The run ended with an error, an exceeded limit or a panic, or its artifact was dropped
    /// without a result.
    Failed,
    /// The run was stopped early and had not failed.
    Stopped,
}

impl Status {
    pub(super) const ALL: [Status; 4] =
        [Status::Running, Status::Passed, Status::Failed, Status::Stopped];

    /// Returns the name used in the file: `running`, `passed`, `failed` or `stopped`.
    pub fn name(self) -> &'static str {
        match self {
            Status::Running => "running",
            Status::Passed => "passed",
            Status::Failed => "failed",
            Status::Stopped => "stopped",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A setting or measurement of a run.
#[derive(Clone, Debug, PartialEq)]
pub enum Fact {
    /// A string.
    Text(String),
    /// A number.
    Number(f64),
    /// A boolean.
    Flag(bool),
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fact::Text(text) => f.write_str(text),
            Fact::Number(number) => write!(f, "{number}"),
            Fact::Flag(flag) => write!(f, "{flag}"),
        }
    }
}

/// Implements `From<$type>` for [`Fact`], with the given variant.
macro_rules! facts {
    ($($type:ty => $fact:ident,)*) => { $(
        impl From<$type> for Fact {
            fn from(value: $type) -> Fact {
                Fact::$fact(value.into())
            }
        }
    )* };
}
facts! {
    &str => Text,
    String => Text,
    f64 => Number,
    u32 => Number,
    i32 => Number,
    bool => Flag,
}

/// The data of a run in progress, from which the file is rendered.
#[derive(Debug)]
pub(super) struct Contents {
    pub(super) name: String,
    pub(super) run_id: String,
    pub(super) seed: Option<u64>,
    pub(super) started: Moment,
    pub(super) status: Status,
    pub(super) error: Option<String>,
    pub(super) panics: u64,
    pub(super) failed_writes: u64,
    facts: BTreeMap<String, Fact>,
    dropped_facts: u64,
    memory: Vec<Reading>,
    /// The earliest events, up to half of `MAX_ARTIFACT_EVENTS`. They are never dropped.
    first_events: Vec<Event>,
    /// The events after `first_events`. Once the limit is reached, each new event replaces the
    /// oldest one in this queue.
    last_events: VecDeque<Event>,
    dropped_events: u64,
    pub(super) windows: Vec<SoakWindow>,
    pub(super) metrics: Option<Arc<Snapshot>>,
    encoder: JsonEncoder,
}

impl Contents {
    pub(super) fn new(
        name: String,
        run_id: String,
        seed: Option<u64>,
        started: Moment,
    ) -> Contents {
        Contents {
            name: truncate_text(name),
            run_id: truncate_text(run_id),
            seed,
            started,
            status: Status::Running,
            error: None,
            panics: 0,
            failed_writes: 0,
            facts: BTreeMap::new(),
            dropped_facts: 0,
            memory: Vec::new(),
            first_events: Vec::new(),
            last_events: VecDeque::new(),
            dropped_events: 0,
            windows: Vec::new(),
            metrics: None,
            encoder: JsonEncoder::new(),
        }
    }

    pub(super) fn set_fact(&mut self, name: String, fact: Fact) {
        let fact = match fact {
            Fact::Text(text) => Fact::Text(truncate_text(text)),
            // JSON cannot represent NaN or infinities.
            Fact::Number(number) if !number.is_finite() => Fact::Text(number.to_string()),
            other => other,
        };
        let name = truncate_text(name);
        if self.facts.len() < MAX_ARTIFACT_FACTS || self.facts.contains_key(&name) {
            self.facts.insert(name, fact);
        } else {
            self.dropped_facts += 1;
        }
    }

    pub(super) fn add_event(&mut self, at: Duration, name: String, text: String) {
        let event = Event { at, name: truncate_text(name), text: truncate_text(text) };
        if self.first_events.len() < MAX_ARTIFACT_EVENTS / 2 {
            self.first_events.push(event);
            return;
        }
        if self.last_events.len() == MAX_ARTIFACT_EVENTS - MAX_ARTIFACT_EVENTS / 2 {
            self.last_events.pop_front();
            self.dropped_events += 1;
        }
        self.last_events.push_back(event);
    }

    pub(super) fn add_reading(&mut self, at: Duration, memory: ProcessMemory) {
        if self.memory.len() == MAX_ARTIFACT_READINGS {
            // Drop every second reading, so that the remaining ones still cover the whole run.
            let mut number = 0;
            self.memory.retain(|_| {
                number += 1;
                number % 2 == 1
            });
        }
        self.memory.push(Reading { at, memory });
    }

    pub(super) fn fail(&mut self, error: String) {
        self.status = Status::Failed;
        // Keep the first error, which is usually the cause of later ones.
        self.error.get_or_insert(truncate_text(error));
    }

    pub(super) fn render(&mut self, now: Moment) -> Vec<u8> {
        self.render_within(now, MAX_JSON_BYTES)
    }

    /// Renders the file. The metrics are omitted if the file would exceed `max_bytes` bytes with
    /// them, or if they are too large to be read back.
    fn render_within(&mut self, now: Moment, max_bytes: usize) -> Vec<u8> {
        let mut bytes = HEADER.to_vec();
        // The format versions differ only in how metrics are encoded, so the artifact gets the
        // version that its metrics need.
        let version = self.metrics.as_deref().map_or(1, version_of);
        bytes.extend_from_slice(version.to_string().as_bytes());

        let duration = now.elapsed.saturating_sub(self.started.elapsed);
        let event = |Event { at, name, text }: &Event| {
            json!({
                "at_ns": nanos_json(*at),
                "name": name,
                "text": text,
            })
        };
        let reading = |Reading { at, memory }: &Reading| {
            json!({
                "at_ns": nanos_json(*at),
                "resident_bytes": integer_json(memory.resident_bytes),
                "virtual_bytes": integer_json(memory.virtual_bytes),
                "threads": integer_json(memory.threads),
            })
        };
        let fact = |fact: &Fact| match fact {
            Fact::Text(text) => json!(text),
            Fact::Number(number) => json!(number),
            Fact::Flag(flag) => json!(flag),
        };
        let facts: serde_json::Map<String, Value> =
            self.facts.iter().map(|(name, value)| (name.clone(), fact(value))).collect();
        let metrics = self.metrics.as_ref().map(|snapshot| self.encoder.to_vec(snapshot));

        let fields = [
            ("name", json!(self.name)),
            ("run_id", json!(self.run_id)),
            ("seed", self.seed.map_or(Value::Null, integer_json)),
            ("status", json!(self.status.name())),
            ("error", json!(self.error)),
            ("started_unix_ns", nanos_json(self.started.unix)),
            ("written_unix_ns", nanos_json(now.unix)),
            ("duration_ns", nanos_json(duration)),
            ("panics", integer_json(self.panics)),
            ("facts", Value::Object(facts)),
            ("memory", self.memory.iter().map(reading).collect()),
            ("events", self.first_events.iter().chain(&self.last_events).map(event).collect()),
            ("dropped_events", integer_json(self.dropped_events)),
            ("dropped_facts", integer_json(self.dropped_facts)),
            ("failed_writes", integer_json(self.failed_writes)),
        ];
        for (name, value) in fields {
            bytes.extend_from_slice(format!(",\n\"{name}\":{value}").as_bytes());
        }
        if !self.windows.is_empty() {
            let windows: Value = self.windows.iter().map(window_json).collect();
            bytes.extend_from_slice(format!(",\n\"windows\":{windows}").as_bytes());
        }

        // Allow 64 bytes for the remaining field names and punctuation.
        let remaining_bytes = metrics.as_ref().map_or(0, Vec::len) + 64;
        let is_too_large = |snapshot| decoded_bytes(snapshot) > MAX_DECODED_BYTES;
        let omits_metrics = bytes.len() + remaining_bytes > max_bytes
            || self.metrics.as_deref().is_some_and(is_too_large);
        let flag = format!(",\n\"metrics_left_out\":{omits_metrics},\n\"metrics\":");
        bytes.extend_from_slice(flag.as_bytes());
        let metrics = if omits_metrics { None } else { metrics.as_deref() };
        bytes.extend_from_slice(metrics.unwrap_or(b"null"));
        bytes.extend_from_slice(b"}\n");
        bytes
    }
}

fn window_json(window: &SoakWindow) -> Value {
    json!({
        "start_ns": nanos_json(window.start),
        "end_ns": nanos_json(window.end),
        "succeeded": integer_json(window.succeeded),
        "failed": integer_json(window.failed),
        "p99_ns": window.p99.map_or(Value::Null, nanos_json),
        "resident_bytes": window.resident_bytes.map_or(Value::Null, integer_json),
    })
}

fn nanos_json(duration: Duration) -> Value {
    Value::String(duration.as_nanos().to_string())
}

/// Encodes integers above 2⁵³ as strings, as [`JsonEncoder`] does, because many JSON readers would
/// round them.
fn integer_json(value: u64) -> Value {
    if value > 1 << 53 { Value::String(value.to_string()) } else { json!(value) }
}

/// Truncates `text` to `MAX_ARTIFACT_TEXT_BYTES`, including an ellipsis.
fn truncate_text(text: String) -> String {
    const ELLIPSIS: &str = "…";
    if text.len() <= MAX_ARTIFACT_TEXT_BYTES {
        return text;
    }
    [truncate(&text, MAX_ARTIFACT_TEXT_BYTES - ELLIPSIS.len()), ELLIPSIS].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::artifact::Run;
    use tachometer_engine::columns::SnapshotExt as _;

    fn contents() -> Contents {
        Contents::new("n".into(), "id".into(), Some(u64::MAX), Moment::default())
    }

    fn round_trip(contents: &mut Contents) -> Run {
        Run::parse(&contents.render(Moment::default())).unwrap()
    }

    #[test]
    fn limits_are_enforced_and_drops_are_counted() {
        let mut contents = contents();
        for second in 0..MAX_ARTIFACT_EVENTS as u64 + 7 {
            contents.add_event(Duration::from_secs(second), "e".into(), String::new());
        }
        // Each of the three excess facts is set twice, which counts as six dropped facts.
        for number in 0..MAX_ARTIFACT_FACTS + 3 {
            contents.set_fact(number.to_string(), Fact::Flag(true));
            contents.set_fact(number.to_string(), Fact::Number(f64::NAN));
        }
        // The thread count identifies each reading.
        for second in 0..=MAX_ARTIFACT_READINGS as u64 {
            let memory = ProcessMemory { threads: second, ..ProcessMemory::default() };
            contents.add_reading(Duration::from_secs(second), memory);
        }
        let run = round_trip(&mut contents);
        assert_eq!((run.events.len(), run.dropped_events), (MAX_ARTIFACT_EVENTS, 7));
        let half = MAX_ARTIFACT_EVENTS / 2;
        let seconds = |index: usize| run.events[index].at.as_secs() as usize;
        assert_eq!((seconds(0), seconds(half - 1), seconds(half)), (0, half - 1, half + 7));
        assert_eq!((run.facts.len(), run.dropped_facts), (MAX_ARTIFACT_FACTS, 6));
        assert_eq!(run.facts["0"], Fact::Text("NaN".into()));
        let threads: Vec<u64> = run.memory.iter().map(|reading| reading.memory.threads).collect();
        assert_eq!(threads.len(), MAX_ARTIFACT_READINGS / 2 + 1);
        assert_eq!((threads[0], threads[1]), (0, 2));
        assert_eq!(threads.last(), Some(&(MAX_ARTIFACT_READINGS as u64)));
        assert_eq!(run.seed, Some(u64::MAX));
    }

    #[test]
    fn oversized_metrics_are_omitted_and_flagged() {
        let mut contents = contents();
        contents.metrics = Some(Arc::new(Snapshot::none(Moment::default())));
        let full = contents.render(Moment::default());
        let run = Run::parse(&full).unwrap();
        assert!(run.metrics.is_some() && !run.metrics_left_out);
        let run = Run::parse(&contents.render_within(Moment::default(), full.len() - 1)).unwrap();
        assert!(run.metrics.is_none() && run.metrics_left_out);
    }

    #[test]
    fn long_text_is_truncated_at_a_character_boundary() {
        let mut contents = contents();
        contents.fail("ä".repeat(MAX_ARTIFACT_TEXT_BYTES));
        contents.fail("another".into());
        let error = round_trip(&mut contents).error.unwrap();
        assert!(error.len() <= MAX_ARTIFACT_TEXT_BYTES && error.ends_with("ä…"), "{error}");
    }
}
