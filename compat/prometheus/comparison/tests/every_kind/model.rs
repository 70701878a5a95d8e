//! The plain model: the list of values that each series has received.

use crate::catalogue::{Api, Kind, Series};
use crate::operations::Update;
use std::collections::BTreeMap;

/// The values of a series from its creation to its removal. Those of a counter or gauge add up to its value.
#[derive(Clone, Debug)]
pub struct Life {
    id: usize,
    pub values: Vec<f64>,
}

/// The series of one snapshot.
pub type State = BTreeMap<Series, Life>;

#[derive(Default)]
pub struct Model {
    live: State,
    /// The series that appear with their final values in the next snapshot.
    removed: State,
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
            Life { id: self.lives, values: Vec::new() }
        });
        match update {
            Update::Reset if life.values.iter().all(|value| *value == 0.0) => {}
            Update::Reset => {
                self.lives += 1;
                *life = Life { id: self.lives, values: Vec::new() };
            }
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
        let Some(Life { id, values }) = self.live.remove(&series) else { return };
        self.removed.entry(series).or_insert(Life { id, values: Vec::new() }).values.extend(values);
    }

    /// Whether removing `series` would add it to one that was removed before.
    pub fn would_merge(&self, series: Series) -> bool {
        self.live.contains_key(&series) && self.removed.contains_key(&series)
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
        let mut state = self.live.clone();
        state.append(&mut self.removed);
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
        let (old, new) = life.values.split_at(known.map_or(0, |it| it.values.len()));
        (*series, Increase { values: new.to_vec(), follows_nan: old.iter().any(|it| it.is_nan()) })
    };
    later.iter().filter(|((metric, _), _)| !metric.kind.is_level()).map(increase).collect()
}

/// What the counters and histograms received after the first of `states`, including those that have ended since.
pub fn totals(states: &[&State]) -> Increases {
    let mut totals = Increases::new();
    for (series, increase) in states.windows(2).flat_map(|pair| increases(pair[0], pair[1])) {
        if series.0.kind.is_cumulative() {
            let total = totals.entry(series).or_default();
            total.values.extend(increase.values);
            total.follows_nan |= increase.follows_nan;
        }
    }
    totals
}
