//! The model that the real metrics are compared with: the list of values that each series has
//! received.

use crate::catalogue::{Api, Kind, Metric, Series};
use crate::operations::Update;
use std::collections::BTreeMap;

/// The values of a series from its creation to its removal. For a counter or gauge, their sum is
/// the current value.
#[derive(Clone, Debug)]
pub struct SeriesValues {
    /// Distinguishes a recreated or reset series from the earlier one with the same labels.
    id: usize,
    pub values: Vec<f64>,
    /// The number of values that the series had when its metric was last unregistered.
    baseline: Option<usize>,
}

/// The series of one snapshot.
pub type State = BTreeMap<Series, SeriesValues>;

#[derive(Default)]
pub struct Model {
    /// The series that currently exist.
    live: State,
    /// The series that appear with their final values in the next snapshot.
    removed: State,
    /// The values of each series in the last snapshot that contained it.
    last_published: State,
    /// The metric that is currently unregistered.
    absent: Option<Metric>,
    /// The most recently assigned `SeriesValues::id`.
    last_id: usize,
}

impl Model {
    pub fn update(&mut self, series: Series, update: Update) {
        let (metric, _) = series;
        // A native lookup creates no series for a value that its counter ignores.
        if matches!((metric.api, metric.kind), (Api::Native, Kind::FloatCounter))
            && matches!(update, Update::Record(value) if value < 0.0 || value.is_nan())
        {
            return;
        }
        // A recreated gauge replaces the removed one at once. For other kinds, the next snapshot
        // has the final values of the removed series, and the new series appears after that.
        if metric.kind.is_gauge() {
            self.removed.remove(&series);
        }
        let current = self.live.entry(series).or_insert_with(|| {
            self.last_id += 1;
            SeriesValues { id: self.last_id, values: Vec::new(), baseline: None }
        });
        match update {
            Update::Reset => current.values.clear(),
            Update::Set(value) => current.values = vec![value],
            Update::Record(value) => {
                let is_accepted = match (metric.api, metric.kind) {
                    (_, Kind::FloatCounter) => value >= 0.0,
                    (Api::Native, Kind::Summary) => value.is_finite(),
                    _ => true,
                };
                current.values.extend(is_accepted.then_some(value));
            }
        }
    }

    /// Removes a series. If it is recreated and removed again before the next snapshot, its new
    /// values are appended to the pending final values, so nothing is lost.
    pub fn remove(&mut self, series: Series) {
        self.detect_reset(series);
        let Some(SeriesValues { id, values, baseline }) = self.live.remove(&series) else { return };
        self.removed
            .entry(series)
            .or_insert(SeriesValues { id, values: Vec::new(), baseline })
            .values
            .extend(values);
    }

    /// Gives a counter a new ID if it is lower than in its last snapshot. As in Prometheus, a reset
    /// is visible only in that case. Otherwise, the counter's values become those of the last
    /// snapshot followed by the net increase.
    fn detect_reset(&mut self, series: Series) {
        let Some((current, last_published)) =
            self.live.get_mut(&series).zip(self.last_published.get(&series))
        else {
            return;
        };
        if !series.0.kind.is_counter() || current.id != last_published.id {
            return;
        }
        let increase =
            current.values.iter().sum::<f64>() - last_published.values.iter().sum::<f64>();
        if increase < 0.0 {
            self.last_id += 1;
            current.id = self.last_id;
            current.baseline = None;
        } else {
            current.values = [&last_published.values[..], &[increase]].concat();
        }
    }

    /// Sets the metric that is unregistered, and so is left out of snapshots. Its series keep their
    /// values.
    pub fn set_absent(&mut self, metric: Option<Metric>) {
        self.absent = metric;
        for (series, current) in self.live.iter_mut().filter(|(series, _)| Some(series.0) == metric)
        {
            current.baseline = Some(self.last_published[series].values.len());
        }
    }

    pub fn has_removed_series(&self) -> bool {
        !self.removed.is_empty()
    }

    /// Drops those series that can expire and for which `has_expired` returns `true`.
    pub fn expire(&mut self, has_expired: impl Fn(Series) -> bool) {
        let can_expire =
            |(metric, _): Series| metric.api == Api::Adapter && !metric.kind.is_gauge();
        self.live.retain(|series, _| !(can_expire(*series) && has_expired(*series)));
    }

    /// Returns what a snapshot contains if it is taken now.
    pub fn snapshot(&mut self) -> State {
        for series in Vec::from_iter(self.live.keys().copied()) {
            self.detect_reset(series);
        }
        let mut state = self.live.clone();
        state.retain(|series, _| Some(series.0) != self.absent);
        state.append(&mut self.removed);
        self.last_published.extend(state.clone());
        state
    }
}

/// The values that a series received in some period.
#[derive(Debug, Default)]
pub struct Increase {
    pub values: Vec<f64>,
    /// Whether the sum was already NaN at the start of the period, so that its increase is unknown.
    pub follows_nan: bool,
}

pub type Increases = BTreeMap<Series, Increase>;

/// Returns the values that each series in `later` received since `earlier`. Gauges and up-down
/// counters are left out.
pub fn increases(earlier: &State, later: &State) -> Increases {
    let increase = |(series, current): (&Series, &SeriesValues)| {
        let previous = earlier.get(series).filter(|previous| previous.id == current.id);
        let old_count = previous.map(|previous| previous.values.len()).or(current.baseline);
        let (old, new) = current.values.split_at(old_count.unwrap_or(0));
        (
            *series,
            Increase { values: new.to_vec(), follows_nan: old.iter().any(|value| value.is_nan()) },
        )
    };
    later.iter().filter(|((metric, _), _)| !metric.kind.is_gauge()).map(increase).collect()
}

/// Like [`increases`], from the last of `states`. A series that none of them has counts from zero,
/// even if it was unregistered in between.
pub fn increases_since(states: &[&State], later: &State) -> Increases {
    let mut later = later.clone();
    for (series, current) in &mut later {
        let mut earlier = states.iter().filter_map(|state| state.get(series));
        if !earlier.any(|earlier| earlier.id == current.id) {
            current.baseline = None;
        }
    }
    increases(states[states.len() - 1], &later)
}

/// Returns the increase of each counter and histogram since the first of `states`, including series
/// that have since ended.
pub fn totals(states: &[&State]) -> Increases {
    let mut totals = Increases::new();
    for index in 1..states.len() {
        let step_increases = increases(states[index - 1], states[index]).into_iter();
        for (series, increase) in step_increases.filter(|(series, _)| series.0.kind.is_cumulative())
        {
            let current = &states[index][&series];
            let total = totals.entry(series).or_default();
            // If the period starts while a metric is unregistered, the updates that appear when it
            // is registered again may be older than the period, so they are not counted.
            let has_series =
                |state: &&State| state.get(&series).is_some_and(|other| other.id == current.id);
            if current.baseline.is_none() || states[..index].iter().any(has_series) {
                total.values.extend(increase.values);
            } else {
                total.follows_nan |= current.values.iter().any(|value| value.is_nan());
            }
            total.follows_nan |= increase.follows_nan;
        }
    }
    totals
}
