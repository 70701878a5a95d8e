//! Stores the output of recording rules. Like the engine's own series, the output is kept in every
//! tier and on disk.
//!
//! Rules are evaluated after a snapshot has been appended, so their results are stored in the next
//! row. Queries for the current value see them immediately. A series keeps its last recorded value
//! until it ends, or until it has not been recorded for the query lookback period. Recorded series
//! are not part of the engine's list of series (its layout), so an alert that starts or ends does
//! not make the store look up the engine's series again.

use crate::column::Origin;
use crate::store::compaction::Renumbering;
use crate::store::series::Key;
use crate::store::{REFUSED, Store};
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_engine::naming::{check_metric_name, checked_labels};
use tachometer_engine::{Buckets, Definition, Kind, Precision, Unit};
use tachometer_query::{LabelMap, Labels, METRIC_NAME, Sample, is_stale};
use tachometer_support::limits::HISTORY_GAP;

/// The series that rules currently record.
#[derive(Debug, Default)]
pub(crate) struct RecordedSeries {
    entries: LabelMap<Entry>,
    /// The number of series that were refused for lack of capacity.
    pub(crate) refused: usize,
    /// The memory that the stored series use, excluding their rows.
    bytes: usize,
    /// Whether the next call of `Store::record_all` tries to admit refused series again.
    pub(crate) should_retry_refused: bool,
    /// The definition of each metric name.
    definitions: BTreeMap<String, Arc<Definition>>,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The ID of the series in the store, or `REFUSED` if it is not stored.
    id: u32,
    /// The series' share of [`RecordedSeries::bytes`], or `None` if it was refused for lack of
    /// capacity.
    bytes: Option<u32>,
    /// The sequence number of the snapshot for which the series was last recorded.
    last_seen: u64,
    /// The time of that snapshot.
    snapshot_ms: Option<i64>,
}

impl RecordedSeries {
    /// Marks the evicted series as refused. `is_removed` tells whether an ID was evicted.
    pub(crate) fn refuse(&mut self, is_removed: impl Fn(u32) -> bool) {
        let entries = self.entries.iter_mut().map(|(_, entry)| entry);
        for entry in entries.filter(|entry| entry.id != REFUSED && is_removed(entry.id)) {
            self.bytes -= entry.bytes.take().unwrap_or(0) as usize;
            entry.id = REFUSED;
            self.refused += 1;
        }
    }

    pub(crate) fn renumber(&mut self, renumbering: &Renumbering) {
        self.entries.iter_mut().for_each(|(_, entry)| renumbering.update(&mut entry.id));
    }

    /// Returns the memory that the map `entries` uses. Entries of refused series are excluded,
    /// because their number depends only on the rules.
    pub(crate) fn heap_bytes(&self) -> usize {
        (self.entries.len() - self.refused) * LabelMap::<Entry>::ENTRY_BYTES
    }

    /// Returns the store's key for a series, or `None` if the engine would reject its name or
    /// labels.
    fn key(&mut self, labels: &Labels) -> Option<Key> {
        let name = labels.metric()?;
        check_metric_name(name).ok()?;
        let pairs = labels.iter().filter(|(label, _)| *label != METRIC_NAME);
        let pairs = pairs.map(|(label, value)| (label.to_owned(), value.to_owned())).collect();
        let labels = checked_labels(pairs, Kind::Gauge).ok()?;
        let new = || Definition {
            name: name.to_owned(),
            help: "Recorded by rules.".to_owned(),
            kind: Kind::Gauge,
            unit: Unit::None,
            precision: Precision::Two,
            buckets: Buckets::Auto,
        };
        let definition = self.definitions.entry(name.to_owned()).or_insert_with(|| Arc::new(new()));
        Some(Key { definition: definition.clone(), labels, is_summary_sum: false })
    }
}

/// The labels of a series, the time of the recording in milliseconds, and the value.
pub type Record = (Labels, i64, Sample);

impl Store {
    /// Stores the float samples in `samples`. A staleness marker ends its series.
    pub(crate) fn record_all(&mut self, samples: &[Record]) {
        if std::mem::take(&mut self.recorded.should_retry_refused) {
            // Forget the refused series, so that they are treated as new when next recorded.
            let entries = &mut self.recorded.entries;
            for position in (0..entries.len()).rev() {
                if entries[position].bytes.is_none() {
                    entries.swap_remove(position);
                }
            }
            self.recorded.refused = 0;
        }
        for (labels, _, sample) in samples {
            match sample.as_float() {
                Some(value) if !is_stale(value) => self.record(labels, value),
                Some(_) => self.end_recorded(labels),
                None => {}
            }
        }
        self.enforce_memory_limit();
    }

    /// Sets the current value of a recorded series, and adds the series if it is new.
    fn record(&mut self, labels: &Labels, value: f64) {
        let last_seen = self.stats.snapshots;
        let snapshot_ms = self.timeline.last();
        let id = if let Some(position) = self.recorded.entries.find(labels) {
            let entry = &mut self.recorded.entries[position];
            entry.last_seen = last_seen;
            entry.snapshot_ms = snapshot_ms;
            entry.id
        } else {
            let admitted = self.admit_recorded(labels);
            let id = admitted.unwrap_or(REFUSED);
            let cost = self.get(id).map_or(0, |series| self.max_series_bytes(&series.key));
            let bytes = admitted.map(|_| cost as u32);
            self.recorded.bytes += cost;
            self.recorded.refused += usize::from(admitted.is_none());
            self.recorded.entries.push(labels.clone(), Entry { id, bytes, last_seen, snapshot_ms });
            id
        };

        // If the application has a series with the same key, that series takes precedence.
        if let Some(series) = self.get_mut(id).filter(|series| !series.in_layout) {
            if !std::mem::replace(&mut series.is_live, true) {
                self.notify_queries(id);
                self.restart(id, Origin::New);
            }
            self.set_value(id, value.to_bits());
        }
    }

    /// Returns the ID for a newly recorded series. A series with invalid labels is never stored,
    /// and gets the placeholder ID [`REFUSED`]. Returns `None` if the store lacks capacity, in
    /// which case the series can be tried again later.
    fn admit_recorded(&mut self, labels: &Labels) -> Option<u32> {
        let Some(key) = self.recorded.key(labels) else { return Some(REFUSED) };
        if let Some(id) = self.find(&key) {
            return Some(id);
        }
        // Recorded series may use only a quarter of the memory limit, so that rules with unbounded
        // labels cannot displace the application's series. Series of alerts may use an extra
        // reserve.
        if self.recorded.bytes > self.max_bytes / 4 + self.alert_reserve_bytes(&key.definition) {
            self.stats.refused += 1;
            return None;
        }
        Some(self.admit(key, Origin::New)).filter(|id| *id != REFUSED)
    }

    fn end_recorded(&mut self, labels: &Labels) {
        let Some(position) = self.recorded.entries.find(labels) else { return };
        let entry = self.recorded.entries.swap_remove(position);
        self.recorded.bytes -= entry.bytes.unwrap_or(0) as usize;
        self.recorded.refused -= usize::from(entry.bytes.is_none());
        self.add_ended_bytes(entry.id);
        if let Some(series) = self.get_mut(entry.id).filter(|series| !series.in_layout) {
            // The series stays in `ending` until every tier has stored its final value, so that
            // even a short-lived series reaches the coarser tiers.
            series.is_live = false;
            series.last_seen = entry.last_seen;
            self.ending.push(entry.id);
            self.notify_queries(entry.id);
        }
    }

    /// Ends the series that rules no longer record. Called before appending a row at `time`;
    /// `previous_row_ms` is the time of the previous row.
    pub(crate) fn end_stale_recorded(&mut self, previous_row_ms: Option<i64>, time: i64) {
        let lookback = HISTORY_GAP.as_millis() as i64;
        // A series that was recorded for the previous row never expires, however old that row is.
        let is_expired = |entry: &Entry| {
            entry.snapshot_ms != previous_row_ms
                && entry.snapshot_ms.is_none_or(|snapshot_ms| time - snapshot_ms > lookback)
        };
        let all = self.recorded.entries.iter_mut();
        let expired: Vec<Labels> =
            all.filter(|(_, entry)| is_expired(entry)).map(|(labels, _)| labels.clone()).collect();
        for labels in &expired {
            self.end_recorded(labels);
        }
    }
}
