//! Adds the recent maximum of selected histograms to each snapshot.
//!
//! Each maximum is a [gauge](crate::registry::maxima). Its value is written straight into the
//! snapshot that is being built, so it covers the same observations as the buckets.

use super::{DEFAULT_PEAK_WINDOW, Peaks};
use crate::degraded::{Condition, Part, registry_condition};
use crate::logging::{Level, log_message};
use crate::recent::RecentMax;
use crate::registry::RegistryInner;
use crate::registry::maxima::maximum_of;
use crate::registry::settings::matches_pattern;
use crate::{HistogramSnapshot, Registry};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::cut::Cutter;
use tachometer_model::definition::is_histogram;
use tachometer_model::layout::{Identity, Labels, SeriesLayout, ValueSource};
use tachometer_model::snapshot::Columns;
use tachometer_model::snapshot::histogram::HistogramExt as _;
use tachometer_support::sorted_map::SortedMap;

/// The peak settings of an engine, and the windows of its histograms.
#[derive(Debug, Default)]
pub(crate) struct HistogramPeaks {
    settings: Peaks,
    /// Reports name conflicts with other metrics. `None` if no histograms are selected.
    conflict: Option<Condition>,
    /// The description of the current conflict.
    refusal: Option<String>,
    /// The ID of the latest layout when the gauges were last registered.
    registered_after: Option<u64>,
    /// The ID of the layout that the indices in `peaks` belong to.
    layout_id: u64,
    /// Whether the name patterns have been checked. The check runs once, after the first window,
    /// and warns about each pattern that matches no histogram.
    has_checked_patterns: bool,
    /// Keyed by the histogram's name. Each list is sorted by labels, like the layout.
    peaks: SortedMap<String, Vec<(Labels, SeriesPeak)>>,
}

/// The recent maximum of one histogram series.
#[derive(Debug)]
struct SeriesPeak {
    max: RecentMax<f64>,
    identity: Identity,
    /// The histogram without its new values, or `None` if all of its values are new.
    last: Option<Arc<HistogramSnapshot>>,
    /// The index of the histogram in the snapshot's columns.
    histogram_index: usize,
    /// The index of the gauge in the snapshot's columns. A histogram that was registered after the
    /// cut is empty, and has no gauge until the next snapshot.
    gauge_index: Option<usize>,
}

impl SeriesPeak {
    /// Returns the largest value since the last snapshot, in the exported unit.
    fn latest_max(&mut self, columns: &Columns) -> Option<f64> {
        let current = &columns.histograms[self.histogram_index];
        let extremes = columns.extremes[self.histogram_index];
        let last = self.last.replace(current.clone());
        if !extremes.is_empty() {
            return Some(extremes.max as f64 / current.unit().divisor() as f64);
        }
        // Either nothing was recorded, or the exact extremes are unknown.
        match last {
            Some(last) if last.count() == current.count() => None,
            Some(last) => highest_bucket(&current.since(&last).ok()?),
            None => highest_bucket(current),
        }
    }
}

/// Returns the upper bound of the highest bucket that has a value, in the exported unit.
fn highest_bucket(histogram: &HistogramSnapshot) -> Option<f64> {
    let (counts, divisor) = (histogram.counts(), histogram.unit().divisor() as f64);
    let hdr_max = (counts.count() > 0).then(|| counts.extremes().max as f64 / divisor);
    let explicit = histogram.explicit().filter(|explicit| explicit.count() != counts.count());
    // The HDR buckets omit some values, such as negative ones, which only the bounds describe.
    let Some(explicit) = explicit else { return hdr_max };
    let highest = explicit.cumulative().partition_point(|count| *count < explicit.count());
    let bounds = explicit.bounds();
    let above_all_bounds = || bounds.last().copied().into_iter().chain(hdr_max).reduce(f64::max);
    bounds.get(highest).copied().or_else(above_all_bounds)
}

/// Returns the values of `series`, which was not in the engine's last layout, that are not recent.
/// `earlier` is the last complete snapshot, which can be that of the registry's previous engine.
fn old_values(
    name: &str,
    series: &SeriesLayout,
    columns: &Columns,
    earlier: Option<&Columns>,
) -> Option<Arc<HistogramSnapshot>> {
    let in_earlier = earlier.and_then(|earlier| {
        let old = earlier.layout.family(name)?.find(&series.labels)?;
        (old.identity() == series.identity()).then(|| &earlier.histograms[old.value_index])
    });
    // The age of an external histogram's first values is known only if it started from zero since
    // the last snapshot.
    let has_unknown_age = matches!(series.source, ValueSource::External(_))
        && !(series.start().is_zero() && earlier.is_some());
    let all = has_unknown_age.then(|| &columns.histograms[series.value_index]);
    let baseline = series.start().baseline().and_then(|baseline| baseline.histogram());
    in_earlier.or(baseline).or(all).cloned()
}

impl HistogramPeaks {
    pub(crate) fn new(settings: Peaks, registry: &Registry) -> HistogramPeaks {
        let recovery = "all selected histograms export their maximum again";
        let has_histograms = !settings.histograms.is_empty();
        let conflict = has_histograms.then(|| registry_condition(registry, Part::Engine, recovery));
        HistogramPeaks { settings, conflict, ..HistogramPeaks::default() }
    }

    pub(crate) fn window(&self) -> Duration {
        self.settings.window
    }

    /// Lengthens the window to at least `window`.
    pub(crate) fn extend_window(&mut self, window: Duration) {
        let configured = self.settings.window;
        if configured < window && configured != DEFAULT_PEAK_WINDOW {
            let message = format!(
                "peaks are kept for {window:?} instead of {configured:?}, so that the history's coarsest tier has them"
            );
            log_message(Level::Info, message);
        }
        self.settings.window = configured.max(window);
    }

    fn is_selected(&self, name: &str) -> bool {
        self.settings.histograms.iter().any(|pattern| matches_pattern(pattern, name))
    }

    /// Registers a gauge for each selected histogram. Call this between a cut and the layout that
    /// follows the one with `layout_id`.
    pub(crate) fn register_gauges(
        &mut self,
        registry: &RegistryInner,
        layout_id: u64,
        cutter: &Cutter,
    ) {
        // A new layout can have histograms that were registered just after the last call.
        let is_layout_new = self.registered_after.replace(layout_id) != Some(layout_id);
        if self.conflict.is_some()
            && (is_layout_new || registry.has_changed_since(layout_id, cutter))
        {
            let refusal = registry.update_maxima(|name| self.is_selected(name), cutter);
            self.refusal = refusal.map(|(name, error)| {
                format!(
                    "a histogram's recent maximum is not exported as {name}: {error}; rename a \
                     metric, or remove the histogram from the peaks"
                )
            });
        }
    }

    /// Adds the latest maxima from `columns` to their windows, and writes the gauges to `columns`.
    /// `earlier` is the last complete snapshot.
    pub(crate) fn update(
        &mut self,
        columns: &mut Columns,
        earlier: Option<&Columns>,
        now: Duration,
    ) {
        match (&self.conflict, &self.refusal) {
            (None, _) => return,
            (Some(conflict), Some(refusal)) => conflict.raise(Level::Warn, refusal),
            (Some(conflict), None) => conflict.clear(),
        }
        if std::mem::replace(&mut self.layout_id, columns.layout.id) != columns.layout.id {
            self.update_indices(columns, earlier);
        }
        if now >= self.settings.window && !std::mem::replace(&mut self.has_checked_patterns, true) {
            for pattern in &self.settings.histograms {
                if !self.peaks.keys().any(|name| matches_pattern(pattern, name)) {
                    let message = format!("no histogram for peaks matches {pattern:?} so far");
                    log_message(Level::Warn, message);
                }
            }
        }

        for (_, peak) in self.peaks.values_mut().flatten() {
            let latest_max = peak.latest_max(columns);
            peak.max.advance(now, self.settings.window, latest_max);
            if let Some(index) = peak.gauge_index {
                columns.scalars[index] = peak.max.get().unwrap_or(0.0).to_bits();
            }
        }
    }

    /// Finds the histograms and their gauges in a new layout.
    fn update_indices(&mut self, columns: &Columns, earlier: Option<&Columns>) {
        let mut old_peaks = std::mem::take(&mut self.peaks);
        for histograms in &columns.layout.families {
            let name = &histograms.definition.name;
            if !(is_histogram(histograms.definition.kind) && self.is_selected(name)) {
                continue;
            }
            let gauge = maximum_of(name);
            let gauges = columns.layout.family(&gauge.name).filter(|all| *all.definition == gauge);
            let mut old_peaks = old_peaks.remove(name).unwrap_or_default().into_iter().peekable();
            let track = |series: &SeriesLayout| {
                let identity = series.identity();
                // Skip the series that were removed.
                while old_peaks.next_if(|(labels, _)| *labels < series.labels).is_some() {}
                let old = old_peaks.next_if(|(labels, _)| *labels == series.labels);
                let (max, last) = match old.map(|(_, peak)| peak) {
                    Some(old) if old.identity == identity => (old.max, old.last),
                    // A series that replaces another keeps its window.
                    old => {
                        let max = old.map(|old| old.max).unwrap_or_default();
                        (max, old_values(name, series, columns, earlier))
                    }
                };
                let gauge = gauges.and_then(|gauges| gauges.find(&series.labels));
                let gauge_index = gauge.map(|gauge| gauge.value_index);
                let histogram_index = series.value_index;
                let peak = SeriesPeak { max, identity, last, histogram_index, gauge_index };
                (series.labels.clone(), peak)
            };
            self.peaks.insert(name.clone(), histograms.series.iter().map(track).collect());
        }
    }

    /// Frees the windows, and ends any conflict.
    pub(crate) fn stop(&mut self) {
        self.conflict = None;
        self.peaks = SortedMap::new();
    }
}
