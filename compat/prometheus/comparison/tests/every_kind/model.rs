//! The plain model: the list of values that each series has received.

use crate::catalogue::{Api, Kind, Metric, Series};
use crate::operations::Update;
use std::collections::BTreeMap;

/// The values of a series from its creation to its removal. Those of a counter or gauge add up to its value.
#[derive(Clone, Debug)]
pub struct Life {
    id: usize,
    pub values: Vec<f64>,
    /// The number of values that it had when its metric was last unregistered.
    baseline: Option<usize>,
}

/// The series of one snapshot.
pub type State = BTreeMap<Series, Life>;

#[derive(Default)]
pub struct Model {
    live: State,
    /// The series that appear with their final values in the next snapshot.
    removed: State,
    /// Each series as its last snapshot had it.
    shown: State,
    absent: Option<Metric>,
    lives: usize,
}

impl Model {
    pub fn update(&mut self, series: Series, update: Update) {
        let (metric, _) = series;
        // A new gauge replaces a removed one at once. Other kinds appear one snapshot later.
        if metric.kind.is_level() {
            self.removed.remove(&series);
        }
        let life = self.live.entry(series).or_insert_with(|| {
            self.lives += 1;
            Life { id: self.lives, values: Vec::new(), baseline: None }
        });
        match update {
            Update::Reset => life.values.clear(),
            Update::Set(value) => life.values = vec![value],
            Update::Record(value) => {
                let is_accepted = match (metric.api, metric.kind) {
                    (_, Kind::FloatCounter | Kind::Hdr) => value >= 0.0,
                    (_, Kind::Summary) | (Api::Adapter, Kind::Explicit) => value.is_finite(),
                    _ => true,
                };
                life.values.extend(is_accepted.then_some(value));
            }
        }
    }

    /// A series that is removed again before the next snapshot adds to the final values, so nothing is lost.
    pub fn remove(&mut self, series: Series) {
        self.detect_reset(series);
        let Some(Life { id, values, baseline }) = self.live.remove(&series) else { return };
        self.removed
            .entry(series)
            .or_insert(Life { id, values: Vec::new(), baseline })
            .values
            .extend(values);
    }

    /// As in Prometheus, a counter that was reset is a new series only if it is lower than in its last snapshot.
    fn detect_reset(&mut self, series: Series) {
        let Some((life, shown)) = self.live.get_mut(&series).zip(self.shown.get(&series)) else {
            return;
        };
        if series.0.kind.prometheus_type() != "counter" || life.id != shown.id {
            return;
        }
        let increase = life.values.iter().sum::<f64>() - shown.values.iter().sum::<f64>();
        if increase < 0.0 {
            self.lives += 1;
            (life.id, life.baseline) = (self.lives, None);
        } else {
            life.values = [&shown.values[..], &[increase]].concat();
        }
    }

    /// Leaves a metric that was unregistered out of snapshots. Its series keep their values.
    pub fn set_absent(&mut self, metric: Option<Metric>) {
        self.absent = metric;
        for (series, life) in self.live.iter_mut().filter(|(series, _)| Some(series.0) == metric) {
            life.baseline = Some(self.shown[series].values.len());
        }
    }

    pub fn has_removed_series(&self) -> bool {
        !self.removed.is_empty()
    }

    /// Drops those series that can expire and for which `is_gone` returns `true`.
    pub fn expire(&mut self, is_gone: impl Fn(Series) -> bool) {
        let can_expire =
            |(metric, _): Series| metric.api == Api::Adapter && !metric.kind.is_level();
        self.live.retain(|series, _| !(can_expire(*series) && is_gone(*series)));
    }

    /// Returns what a snapshot contains if it is taken now.
    pub fn snapshot(&mut self) -> State {
        for series in Vec::from_iter(self.live.keys().copied()) {
            self.detect_reset(series);
        }
        let mut state = self.live.clone();
        state.retain(|series, _| Some(series.0) != self.absent);
        state.append(&mut self.removed);
        self.shown.extend(state.clone());
        state
    }
}

/// The values that a series received in some period.
#[derive(Debug, Default)]
pub struct Increase {
    pub values: Vec<f64>,
    /// Whether the sum of the series was NaN before, which hides how much it rose.
    pub follows_nan: bool,
}

pub type Increases = BTreeMap<Series, Increase>;

/// What each series of `later` received after `earlier`. Gauges and up-down counters are left out.
pub fn increases(earlier: &State, later: &State) -> Increases {
    let increase = |(series, life): (&Series, &Life)| {
        let known = earlier.get(series).filter(|it| it.id == life.id);
        let (old, new) =
            life.values.split_at(known.map(|it| it.values.len()).or(life.baseline).unwrap_or(0));
        (*series, Increase { values: new.to_vec(), follows_nan: old.iter().any(|it| it.is_nan()) })
    };
    later.iter().filter(|((metric, _), _)| !metric.kind.is_level()).map(increase).collect()
}

/// Returns the increase of each counter and histogram since the first of `states`, including series
/// that have since ended.
pub fn totals(states: &[&State]) -> Increases {
    let mut totals = Increases::new();
    for at in 1..states.len() {
        let all = increases(states[at - 1], states[at]).into_iter();
        for (series, increase) in all.filter(|(series, _)| series.0.kind.is_cumulative()) {
            let (life, total) = (&states[at][&series], totals.entry(series).or_default());
            // If the period starts while a metric is unregistered, its updates may be older than that.
            let has_series = |state: &&State| state.get(&series).is_some_and(|it| it.id == life.id);
            if life.baseline.is_none() || states[..at].iter().any(has_series) {
                total.values.extend(increase.values);
            } else {
                total.follows_nan |= life.values.iter().any(|value| value.is_nan());
            }
            total.follows_nan |= increase.follows_nan;
        }
    }
    totals
}
