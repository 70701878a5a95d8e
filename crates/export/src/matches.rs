//! Finds the series of one layout in an earlier one, for encoders that send what was recorded since.

use std::collections::HashMap;
use tachometer_engine::columns::{Identity, Layout};
use tachometer_engine::{Kind, Unit};

/// For each series of the present layout, its place among the values of the past one.
#[derive(Debug, Default)]
pub(crate) struct Matches {
    /// Ids of the past and the present layout.
    layouts: (u64, u64),
    scalars: Vec<Option<usize>>,
    /// The scalars whose unit has become finer, as a scraped counter's does at its first fraction, and by which factor.
    factors: HashMap<usize, u64>,
    histograms: Vec<Option<usize>>,
}

impl Matches {
    /// Compares two layouts, unless they are those of the last time.
    pub(crate) fn compare(&mut self, past: &Layout, present: &Layout) {
        if self.layouts == (past.id, present.id) {
            return;
        }
        self.layouts = (past.id, present.id);
        let past: HashMap<Identity, (usize, Unit)> = past
            .series()
            .map(|(of, series)| (series.identity(), (series.value, of.unit)))
            .collect();
        self.factors.clear();
        self.scalars = vec![None; present.scalars];
        self.histograms = vec![None; present.histograms];
        for (definition, series) in present.series() {
            let places = match definition.kind {
                Kind::Histogram => &mut self.histograms,
                _ => &mut self.scalars,
            };
            let Some(&(at, unit)) = past.get(&series.identity()) else { continue };
            places[series.value] = Some(at);
            if definition.kind == Kind::Counter && unit != definition.unit {
                self.factors.insert(series.value, definition.unit.divisor() / unit.divisor());
            }
        }
    }

    /// The value that the scalar at `now` has among the `past` ones, in its present unit; `None` if its series is new.
    #[inline]
    pub(crate) fn scalar(&self, now: usize, past: &[u64]) -> Option<u64> {
        let value = *past.get((*self.scalars.get(now)?)?)?;
        Some(self.factors.get(&now).map_or(value, |factor| value.saturating_mul(*factor)))
    }

    /// Where the histogram at `now` was; `None` if its series is new.
    pub(crate) fn histogram(&self, now: usize) -> Option<usize> {
        self.histograms.get(now).copied().flatten()
    }
}
