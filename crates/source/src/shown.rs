//! The samples of a source as series of the engine: keeps track of which series exist and where their values are, and adds,
//! ends and restarts them.

use super::flat::{Flat, FlatValue, flatten, valid_name};
use super::{PollSettings, Sample, SampleKind, Samples};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::external::{
    Baseline, Newcomer, Page, Place, Placed, SCRAPE_TIME, SCRAPE_TIME_SOURCE, Values, Versioned,
    exchange_scraped, needs_scrape_times,
};
use tachometer_engine::naming::canonical_bound;
use tachometer_engine::{Buckets, Definition, Kind, LabelEnum as _, Precision, Registry, Unit};

tachometer_engine::labels! {
    /// Why a series could not be shown.
    pub(super) enum Why("reason") {
        /// The program has it itself, or its name with another definition; or another source has.
        Conflict = "conflict",
        /// A name or a label that breaks a rule or a limit.
        Invalid = "invalid",
        /// Something of the page that could not be read, while the rest could.
        Malformed = "malformed",
        /// The source gave it twice.
        Twice = "twice",
    }
}

/// How many series could not be shown, by reason, and what was wrong with the first.
#[derive(Clone, Debug, Default)]
pub(super) struct LeftOut {
    pub(super) counts: [(u64, Option<String>); Why::VALUES.len()],
}

impl LeftOut {
    /// Counts series that could not be shown.
    pub(super) fn add(&mut self, why: Why, series: u64, example: impl FnOnce() -> String) {
        let (count, first) = &mut self.counts[why as usize];
        *count += series;
        if series > 0 {
            first.get_or_insert_with(example);
        }
    }
}

/// The label that says which source a series is of.
const SOURCE: &str = "source";
/// The metric that says whether the last poll succeeded.
const UP: &str = "up";

#[derive(Debug)]
pub(super) struct Shown {
    registry: Registry,
    name: String,
    added: Vec<(String, String)>,
    page: Arc<Page>,
    series: HashMap<Box<str>, Slot, foldhash::fast::RandomState>,
    /// The last values of interrupted series, until the next successful poll.
    baselines: HashMap<Box<str>, Baseline>,
    free: Free,
    /// Rises with each poll.
    turn: u64,
    /// The series of [`SCRAPE_TIME`].
    time: Option<Placed>,
    /// The time of the last poll, in milliseconds since the Unix epoch.
    time_ms: u64,
    has_up: bool,
}

#[derive(Debug)]
struct Slot {
    place: Place,
    kind: Kind,
    /// `None` while it is on its way.
    placed: Option<Placed>,
    turn: u64,
    /// The [`Flat::misfits`] of all its values so far.
    misfits: u8,
}

impl Shown {
    pub(super) fn new(
        registry: &Registry,
        name: &str,
        settings: &PollSettings,
        distinct: bool,
    ) -> Shown {
        let mut added = settings.labels.clone();
        let known = added.iter().any(|(label, _)| label == SOURCE);
        if settings.source_label.unwrap_or(!distinct) && !known {
            added.push((SOURCE.to_owned(), name.to_owned()));
        }
        Shown {
            registry: registry.clone(),
            name: name.to_owned(),
            added,
            page: Arc::new(Page::scraped()),
            series: HashMap::default(),
            baselines: HashMap::new(),
            free: Free::default(),
            turn: 0,
            time: None,
            time_ms: 0,
            has_up: false,
        }
    }

    /// Returns an empty set with the same labels, for an `up` that changes while these series do not.
    pub(super) fn for_up(&self) -> Shown {
        let settings = PollSettings { labels: self.added.clone(), ..PollSettings::new() };
        Shown::new(&self.registry, &format!("{}/{UP}", self.name), &settings, true)
    }

    pub(super) fn len(&self) -> usize {
        self.series.len().saturating_sub(usize::from(self.has_up))
    }

    /// Replaces all series by the `samples` of the poll that began at `time`, and by `up` if it is given.
    pub(super) fn update(
        &mut self,
        time: Duration,
        samples: &Samples,
        up: Option<bool>,
    ) -> LeftOut {
        self.turn += 1;
        let mut change = Change::of(&self.page);
        self.set_time(time, &mut change);
        let mut status = Samples::new();
        if let Some(up) = up {
            let help = "Whether the last scrape of the target succeeded: 1 or 0.";
            let sample = Sample::number([], f64::from(up));
            status.family(UP, SampleKind::Gauge, help).series.push(sample);
        }
        let mut left_out = LeftOut::default();
        let mut key = String::new();
        for samples in [&status, samples] {
            flatten(samples, |flat| {
                flat.write_key(&mut key);
                if let Err(why) = self.place(flat, &key, &mut change) {
                    left_out.add(why, 1, || flat.shown());
                }
            });
        }
        let turn = self.turn;
        self.series.retain(|_, slot| {
            if slot.turn != turn {
                change.freed.push(slot.place);
                change.gone.extend(slot.placed.take());
            }
            slot.turn == turn
        });
        self.exchange(change, &mut left_out);
        self.has_up = up.is_some() && self.series.contains_key(UP);
        left_out
    }

    /// Remembers the values of the series before a failure ends them, so that a later poll can resume them.
    pub(super) fn keep_baselines(&mut self) {
        let values = self.page.values();
        self.baselines.extend(self.series.iter().filter_map(|(key, slot)| {
            Some((key.clone(), values.baseline(slot.kind, slot.place)?))
        }));
    }

    /// Forgets the interrupted series that a successful poll has not resumed.
    pub(super) fn drop_baselines(&mut self) {
        self.baselines = HashMap::new();
    }

    /// Writes the time of a poll, and publishes it if a history needs it.
    fn set_time(&mut self, time: Duration, change: &mut Change) {
        let now = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        // The history tells polls apart by their times. A larger step back is a change of the clock.
        let is_taken = self.time_ms.checked_sub(now).is_some_and(|behind| behind < 1_000);
        self.time_ms = if is_taken && self.turn > 1 { self.time_ms + 1 } else { now };
        change.values.scalars[0] = self.time_ms as f64 / 1e3;
        let is_published = self.time.as_ref().is_some_and(|placed| !placed.is_evicted());
        if is_published || !needs_scrape_times(&self.registry) {
            return;
        }
        let definition = Definition {
            name: SCRAPE_TIME.to_owned(),
            help: "When the source's last scrape started, in seconds since the Unix epoch.".into(),
            kind: Kind::Gauge,
            unit: Unit::Seconds,
            precision: Precision::Two,
            buckets: Buckets::Auto,
        };
        let labels = [&self.added[..], &[(SCRAPE_TIME_SOURCE.into(), self.name.clone())]].concat();
        change.time =
            Some(Newcomer { definition, labels, place: Place::Scalar(0), baseline: None });
    }

    pub(super) fn end(&mut self) {
        let mut change = Change::of(&self.page);
        change.gone.extend(self.time.take());
        for (_, slot) in self.series.drain() {
            change.freed.push(slot.place);
            change.gone.extend(slot.placed);
        }
        self.exchange(change, &mut LeftOut::default());
    }

    /// Finds a place for the value of `flat`, and puts it there.
    fn place(&mut self, flat: Flat<'_>, key: &str, change: &mut Change) -> Result<(), Why> {
        let misfits = flat.misfits();
        if let Some(slot) = self.series.get_mut(key) {
            if slot.turn == self.turn {
                return Err(Why::Twice);
            }
            slot.turn = self.turn;
            let there = slot.placed.as_ref().is_some_and(|placed| !placed.is_evicted());
            if there && slot.kind == flat.kind && change.write(&flat, slot.place) {
                if misfits & !slot.misfits != 0 {
                    slot.misfits |= misfits;
                    change.counters.insert(flat.name());
                }
                return Ok(());
            }
            // It begins anew, in another place: a snapshot that does not know yet sees the last value of the old one.
            change.gone.extend(slot.placed.take());
            change.freed.push(slot.place);
        }
        if misfits != 0 {
            change.counters.insert(flat.name());
        }
        let place = self.free.place(&flat, &mut change.values);
        let (definition, labels) = (flat.definition(), self.labels(&flat));
        let baseline = self.baselines.remove(key);
        change.come.push((key.into(), Newcomer { definition, labels, place, baseline }));
        let slot = Slot { place, kind: flat.kind, placed: None, turn: self.turn, misfits };
        self.series.insert(key.into(), slot);
        Ok(())
    }

    /// The labels of a series, as the engine has them.
    fn labels(&self, flat: &Flat<'_>) -> Vec<(String, String)> {
        let labels = flat.labels.iter();
        let mut labels: Vec<_> =
            labels.map(|(name, value)| (valid_name(name, false), value.clone())).collect();
        labels.extend(flat.extra.map(|(name, bound)| (name.to_owned(), canonical_bound(bound))));
        for (name, value) in &self.added {
            let mut other = name.clone();
            while labels.iter().any(|(label, _)| *label == other) {
                other.insert_str(0, "exported_");
            }
            if let Some(own) = labels.iter_mut().find(|(label, _)| label == name) {
                own.0 = other;
            }
            labels.push((name.clone(), value.clone()));
        }
        labels
    }

    fn exchange(&mut self, change: Change, left_out: &mut LeftOut) {
        let Change { values, gone, come, time, counters, freed } = change;
        if gone.is_empty() && come.is_empty() && time.is_none() && counters.is_empty() {
            self.page.set(values);
        } else {
            let (keys, mut newcomers): (Vec<_>, Vec<_>) = come.into_iter().unzip();
            let names: Vec<_> =
                newcomers.iter().map(|newcomer| newcomer.definition.name.clone()).collect();
            newcomers.extend(time);
            let (series, counters) = ((gone, newcomers), Vec::from_iter(counters));
            let mut placed =
                exchange_scraped(&self.registry, &self.page, values, series, &counters);
            if let Some(time) = placed.split_off(keys.len()).pop() {
                // Without it, the history uses the times of snapshots.
                self.time = time.ok();
            }
            for ((key, name), placed) in keys.into_iter().zip(names).zip(placed) {
                let error = match placed {
                    Ok(placed) => {
                        self.series.entry(key).and_modify(|slot| slot.placed = Some(placed));
                        continue;
                    }
                    Err(error) => error,
                };
                let is_taken = matches!(error, Error::Conflict { .. });
                let why = if is_taken { Why::Conflict } else { Why::Invalid };
                left_out.add(why, 1, || format!("{name}: {error}"));
                self.free.extend(self.series.remove(&key).map(|slot| slot.place));
            }
        }
        // Only now: nobody else may have had them in this turn.
        self.free.extend(freed);
    }
}

impl Drop for Shown {
    fn drop(&mut self) {
        self.end();
    }
}

/// Places that no series has.
#[derive(Debug, Default)]
struct Free {
    scalars: Vec<usize>,
    histograms: Vec<usize>,
}

impl Free {
    /// Puts a value where there is room for it.
    fn place(&mut self, flat: &Flat<'_>, values: &mut Values) -> Place {
        fn put<T>(free: &mut Vec<usize>, all: &mut Vec<T>, value: T) -> usize {
            let at = free.pop().unwrap_or(all.len());
            match all.get_mut(at) {
                Some(place) => *place = value,
                None => all.push(value),
            }
            at
        }
        match flat.value {
            FlatValue::Number(now) => {
                Place::Scalar(put(&mut self.scalars, &mut values.scalars, now))
            }
            FlatValue::Histogram(now) => {
                let now = Versioned::new(now.clone());
                Place::Histogram(put(&mut self.histograms, &mut values.histograms, now))
            }
        }
    }
}

impl Extend<Place> for Free {
    fn extend<I: IntoIterator<Item = Place>>(&mut self, places: I) {
        places.into_iter().for_each(|place| match place {
            Place::Scalar(at) => self.scalars.push(at),
            Place::Histogram(at) => self.histograms.push(at),
        });
    }
}

#[derive(Debug, Default)]
struct Change {
    values: Values,
    gone: Vec<Placed>,
    come: Vec<(Box<str>, Newcomer)>,
    /// The series of [`SCRAPE_TIME`], if it is new.
    time: Option<Newcomer>,
    /// The metrics with a value that a counter may not hold.
    counters: BTreeSet<String>,
    freed: Vec<Place>,
}

impl Change {
    fn of(page: &Page) -> Change {
        let values = Values::clone(&page.values());
        Change { values, ..Change::default() }
    }

    /// Writes a series' next value; `false` if it begins anew: what only rises is lower, or a histogram is another one.
    fn write(&mut self, flat: &Flat<'_>, place: Place) -> bool {
        match (flat.value, place) {
            (FlatValue::Number(now), Place::Scalar(at)) => {
                let then = &mut self.values.scalars[at];
                let has_fallen = now < *then;
                let goes_on = flat.kind != Kind::Counter || !has_fallen;
                *then = if goes_on { now } else { *then };
                goes_on
            }
            (FlatValue::Histogram(now), Place::Histogram(at)) => {
                let then = &self.values.histograms[at].histogram;
                let alike = now.precision() == then.precision()
                    && now.unit() == then.unit()
                    && now.exported_bounds() == then.exported_bounds();
                let goes_on = alike && now.count() >= then.count();
                if goes_on && **then != **now {
                    self.values.histograms[at] = Versioned::new(now.clone());
                }
                goes_on
            }
            _ => false,
        }
    }
}
