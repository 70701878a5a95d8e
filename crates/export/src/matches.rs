//! Finds the series of one layout in an earlier one, for encoders that send what was recorded since.

use std::collections::HashMap;
use std::sync::Arc;
use tachometer_engine::columns::{Identity, Layout, SeriesLayout};
use tachometer_engine::{Definition, HistogramSnapshot, Kind, Unit};

/// For each series of the present layout, its place among the values of the past one.
#[derive(Debug, Default)]
pub(crate) struct Matches {
    /// Ids of the past and the present layout.
    layouts: (u64, u64),
    scalars: Vec<Option<usize>>,
    /// The scalars whose unit has become finer, as a scraped counter's does at its first fraction, and by which factor.
    factors: HashMap<usize, u64>,
    histograms: Vec<Option<usize>>,
    /// For new series that resume interrupted ones, the values that those had reached.
    baseline_counts: HashMap<usize, u64>,
    baseline_histograms: HashMap<usize, Arc<HistogramSnapshot>>,
}

impl Matches {
    /// Compares two layouts, unless they are those of the last time.
    pub(crate) fn compare(&mut self, past: &Layout, present: &Layout) {
        if self.layouts == (past.id, present.id) {
            return;
        }
        self.layouts = (past.id, present.id);
        // The first delta has the whole value of every series.
        let is_first = past.id == 0;
        let past: HashMap<Identity, (usize, Unit)> = past
            .series()
            .map(|(of, series)| (series.identity(), (series.value, of.unit)))
            .collect();
        self.factors.clear();
        self.baseline_counts.clear();
        self.baseline_histograms.clear();
        self.scalars = vec![None; present.scalars];
        self.histograms = vec![None; present.histograms];
        for (definition, series) in present.series() {
            let places = match definition.kind {
                Kind::Histogram => &mut self.histograms,
                _ => &mut self.scalars,
            };
            let Some(&(at, unit)) = past.get(&series.identity()) else {
                if !is_first {
                    self.note_baseline(definition, series);
                }
                continue;
            };
            places[series.value] = Some(at);
            if definition.kind == Kind::Counter && unit != definition.unit {
                self.factors.insert(series.value, definition.unit.divisor() / unit.divisor());
            }
        }
    }

    fn note_baseline(&mut self, definition: &Definition, series: &SeriesLayout) {
        if let Some(histogram) = series.baseline_histogram() {
            self.baseline_histograms.insert(series.value, histogram.clone());
        } else if let Some(count) = series.baseline_count(definition) {
            self.baseline_counts.insert(series.value, count);
        }
    }

    /// The earlier value of the scalar at `now`, in its present unit: its value in `past`, or its baseline. `None` if it is new.
    #[inline]
    pub(crate) fn scalar(&self, now: usize, past: &[u64]) -> Option<u64> {
        let Some(at) = *self.scalars.get(now)? else {
            return self.baseline_counts.get(&now).copied();
        };
        let value = *past.get(at)?;
        Some(self.factors.get(&now).map_or(value, |factor| value.saturating_mul(*factor)))
    }

    /// Where the histogram at `now` was; `None` if its series is new.
    pub(crate) fn histogram_place(&self, now: usize) -> Option<usize> {
        self.histograms.get(now).copied().flatten()
    }

    /// The earlier contents of the histogram at `now`: what `past` has at its earlier place, or its baseline. `None` if it is new.
    pub(crate) fn histogram<'a>(
        &'a self,
        now: usize,
        past: impl FnOnce(usize) -> Option<&'a Arc<HistogramSnapshot>>,
    ) -> Option<&'a Arc<HistogramSnapshot>> {
        self.histogram_place(now).map_or_else(|| self.baseline_histograms.get(&now), past)
    }
}
