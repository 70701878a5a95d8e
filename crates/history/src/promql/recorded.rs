//! What rules record, kept as the engine's own series are: in each tier, and on disk.
//!
//! Rules are evaluated after a generation was appended, so what they record of it is in the next row; who asks what is now has it at
//! once. A series stays as it was recorded last until it ends, or until nothing was recorded for as long as a query looks back. It is in
//! no layout: an alert that begins or ends costs the other series nothing.

use crate::column::Origin;
use crate::store::series::{Key, Series};
use crate::store::{REFUSED, Store};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tachometer_engine::naming::{check_metric_name, checked_labels};
use tachometer_engine::{Buckets, Definition, Kind, Precision, Unit};
use tachometer_limits::HISTORY_GAP;
use tachometer_query::{Labels, METRIC_NAME, Sample, is_stale};

/// The series that rules record now.
#[derive(Debug, Default)]
pub(crate) struct Recorded {
    places: HashMap<Labels, Place, foldhash::fast::RandomState>,
    /// How many of them there is no room for.
    pub(crate) refused: usize,
    /// The memory that the others take in the store, apart from their rows.
    bytes: usize,
    /// Whether refused series ask for room again in the next recording.
    retry: bool,
    /// One for each name.
    definitions: BTreeMap<String, Arc<Definition>>,
}

#[derive(Clone, Copy, Debug)]
struct Place {
    /// In the store.
    id: u32,
    /// What it adds to [`Recorded::bytes`], or `None` if there is no room for it.
    bytes: Option<u32>,
    /// The generation that it was recorded of last, and its time.
    seen: u64,
    after: Option<i64>,
}

impl Recorded {
    /// Marks the series that the store has evicted as refused.
    pub(crate) fn refuse(&mut self, is_gone: impl Fn(u32) -> bool) {
        for place in self.places.values_mut().filter(|one| one.id != REFUSED && is_gone(one.id)) {
            self.bytes -= place.bytes.take().unwrap_or(0) as usize;
            place.id = REFUSED;
            self.refused += 1;
        }
    }

    /// Has refused series ask for room again when they are next recorded.
    pub(crate) fn retry_refused(&mut self) {
        self.retry = true;
    }

    /// The memory for the series that are stored. The number of refused ones depends on the rules alone.
    pub(crate) fn heap(&self) -> usize {
        (self.places.len() - self.refused) * 2 * size_of::<(Labels, Place)>()
    }

    /// What a series is to the store; `None` if none of the engine's could be called so.
    fn key(&mut self, labels: &Labels) -> Option<Key> {
        let name = labels.metric()?;
        check_metric_name(name).ok()?;
        let own = labels.iter().filter(|(label, _)| *label != METRIC_NAME);
        let own = own.map(|(label, value)| (label.to_owned(), value.to_owned())).collect();
        let labels = checked_labels(own, Kind::Gauge).ok()?;
        let new = || Definition {
            name: name.to_owned(),
            help: "Recorded by rules.".to_owned(),
            kind: Kind::Gauge,
            unit: Unit::None,
            precision: Precision::Two,
            buckets: Buckets::Auto,
        };
        let known = self.definitions.entry(name.to_owned()).or_insert_with(|| Arc::new(new()));
        Some(Key { definition: known.clone(), labels, is_summary_sum: false })
    }
}

/// A series, when it was recorded in milliseconds, and its value.
pub type Record = (Labels, i64, Sample);

impl Store {
    pub(crate) fn record_all(&mut self, samples: &[Record]) {
        if std::mem::take(&mut self.recorded.retry) {
            self.recorded.places.retain(|_, place| place.bytes.is_some());
            self.recorded.refused = 0;
        }
        for (labels, _, sample) in samples {
            match sample.as_float() {
                Some(value) if !is_stale(value) => self.record(labels, value),
                Some(_) => self.end_recorded(labels),
                None => {}
            }
        }
        self.fit();
    }

    fn record(&mut self, labels: &Labels, value: f64) {
        let (seen, after) = (self.counts.generations, self.axis.last());
        let known = self.recorded.places.get_mut(labels).map(|place| {
            (place.seen, place.after) = (seen, after);
            place.id
        });
        let id = known.unwrap_or_else(|| {
            let place = self.place_recorded(labels);
            let id = place.unwrap_or(REFUSED);
            let bytes = place.map(|id| self.get(id).map_or(0, Series::cost) as u32);
            self.recorded.bytes += bytes.unwrap_or(0) as usize;
            self.recorded.refused += usize::from(place.is_none());
            self.recorded.places.insert(labels.clone(), Place { id, bytes, seen, after });
            id
        });
        let series = self.series.get_mut(id as usize).and_then(Option::as_mut);
        // What the program has itself counts.
        if let Some(series) = series.filter(|series| !series.in_layout) {
            if !std::mem::replace(&mut series.live, true) {
                self.restart(id, Origin::New);
            }
            self.set_value(id, value.to_bits());
        }
    }

    /// The ID of a series that was not recorded until now: [`REFUSED`] if its labels cannot be stored, and `None` if there is
    /// no room.
    fn place_recorded(&mut self, labels: &Labels) -> Option<u32> {
        let Some(key) = self.recorded.key(labels) else { return Some(REFUSED) };
        match self.by_key.get(&key) {
            Some(&id) => Some(id),
            // Rules with unbounded labels must not crowd out the application's series.
            None if self.recorded.bytes > self.max_bytes / 4 + self.reserve(&key.definition) => {
                self.counts.refused += 1;
                None
            }
            None => Some(self.admit(key, Origin::New)).filter(|id| *id != REFUSED),
        }
    }

    fn end_recorded(&mut self, labels: &Labels) {
        let Some(place) = self.recorded.places.remove(labels) else { return };
        self.recorded.bytes -= place.bytes.unwrap_or(0) as usize;
        self.recorded.refused -= usize::from(place.bytes.is_none());
        self.admission.has_ended = true;
        let series = self.series.get_mut(place.id as usize).and_then(Option::as_mut);
        if let Some(series) = series.filter(|series| !series.in_layout) {
            // Coarser tiers may have yet to show it, however short it was.
            (series.live, series.seen) = (false, place.seen);
            self.leaving.push(place.id);
        }
    }

    /// Ends what rules no longer record, before a row at `time` that comes after the one at `last`.
    pub(crate) fn end_unheard(&mut self, last: Option<i64>, time: i64) {
        let most = HISTORY_GAP.as_millis() as i64;
        let is_over = |place: &Place| {
            place.after != last && place.after.is_none_or(|after| time - after > most)
        };
        let all = self.recorded.places.iter();
        let over: Vec<Labels> =
            all.filter(|(_, place)| is_over(place)).map(|(labels, _)| labels.clone()).collect();
        over.iter().for_each(|labels| self.end_recorded(labels));
    }
}
