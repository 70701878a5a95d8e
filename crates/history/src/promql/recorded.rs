//! Stores the output of recording rules. Like the engine's own series, the output is kept in every
//! tier and on disk.
//!
//! Rules are evaluated after a snapshot has been appended, so their results are stored in the next
//! row. Queries for the current value see them immediately. A series keeps its last recorded value
//! until it ends, or until it has not been recorded for the query lookback period. Recorded series
//! are not part of the engine's list of series (its layout), so an alert that starts or ends does
//! not make the store look up the engine's series again.

use crate::store::Store;
use crate::store::series::Key;
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_engine::naming::{check_metric_name, checked_labels};
use tachometer_engine::{Buckets, Definition, Kind, Moment, Precision, Unit};
use tachometer_query::{LabelMap, Labels, METRIC_NAME, Sample, is_stale};

/// The labels of a series, the time of the recording in milliseconds, and the value.
pub type Record = (Labels, i64, Sample);

/// Writes the [recordings](crate::store::recordings) of one store.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    /// The labels of each recording. Their position is the recording's number.
    labels: LabelMap<()>,
    /// The definition of each metric name.
    definitions: HashMap<String, Arc<Definition>>,
}

impl Recorder {
    /// Stores the float samples in `samples`. A staleness marker ends its series.
    pub(crate) fn record_all(&mut self, store: &mut Store, samples: &[Record]) {
        for number in store.take_recordings_to_retry() {
            self.end(store, number);
        }
        let mut new = Vec::new();
        for (labels, _, sample) in samples {
            let Some(value) = sample.as_float() else { continue };
            if !self.update(store, labels, value) {
                new.push((labels, value, self.key(labels)));
            }
        }

        let starting = new.iter().filter(|(_, value, _)| !is_stale(*value));
        store.make_space_for_recordings(starting.filter_map(|(.., key)| key.as_ref()));
        for (labels, value, key) in new {
            // A series can have several samples.
            if !self.update(store, labels, value) && !is_stale(value) {
                store.begin_recording(key, LabelMap::<()>::ENTRY_BYTES);
                store.record(self.labels.push(labels.clone(), ()), value);
            }
        }
        store.enforce_memory_limit();
    }

    /// Continues or ends a recording. Returns `false` if there is none with these labels.
    fn update(&mut self, store: &mut Store, labels: &Labels, value: f64) -> bool {
        match self.labels.find(labels) {
            Some(number) if is_stale(value) => self.end(store, number),
            Some(number) => store.record(number, value),
            None => return false,
        }
        true
    }

    /// Ends the series that rules no longer record, before a snapshot taken at `moment` is appended.
    pub(crate) fn end_stale(&mut self, store: &mut Store, moment: Moment) {
        for number in store.stale_recordings(moment) {
            self.end(store, number);
        }
    }

    fn end(&mut self, store: &mut Store, number: usize) {
        self.labels.swap_remove(number);
        store.end_recording(number);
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
