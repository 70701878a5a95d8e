//! Adds the recent maximum and quantiles of selected histograms to each snapshot.
//!
//! Each is a [gauge](crate::registry::companions). Its value is written straight into the
//! snapshot that is being built, so it covers the same observations as the buckets.

use super::recent_values::RecentValues;
use super::{DEFAULT_PEAK_WINDOW, Peaks};
use crate::degraded::{Condition, Part, registry_condition};
use crate::logging::{Level, log_message};
use crate::recent::RecentMax;
use crate::registry::RegistryInner;
use crate::registry::companions::Companion;
use crate::registry::settings::matches_pattern;
use crate::{HistogramSnapshot, Registry};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::cut::Cutter;
use tachometer_model::definition::is_histogram;
use tachometer_model::layout::{Identity, Labels, SeriesLayout, ValueSource};
use tachometer_model::snapshot::Columns;
use tachometer_model::snapshot::histogram::HistogramExt as _;
use tachometer_support::map::{Map, new_map};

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
    peaks: Map<String, Vec<(Labels, SeriesPeak)>>,
}

/// The recent values of one histogram series.
#[derive(Debug)]
struct SeriesPeak {
    max: RecentMax<f64>,
    /// Empty unless the histogram has quantiles.
    values: RecentValues,
    identity: Identity,
    /// The histogram without its new values, or `None` if all of its values are new.
    last: Option<Arc<HistogramSnapshot>>,
    /// The index of the histogram in the snapshot's columns.
    histogram_index: usize,
    /// A histogram that was registered after the cut is empty, and has no gauges until the next
    /// snapshot.
    gauges: Vec<CompanionGauge>,
    has_quantiles: bool,
    /// Whether the quantiles in `gauges` must be computed again.
    is_stale: bool,
}

#[derive(Debug)]
struct CompanionGauge {
    companion: Companion,
    /// The index in the snapshot's columns.
    index: usize,
    value: f64,
}

impl SeriesPeak {
    /// Adds the new values in `columns` to the windows, and writes the gauges there.
    fn update(&mut self, columns: &mut Columns, now: Duration, window: Duration) {
        let current = &columns.histograms[self.histogram_index];
        let last = self.last.replace(current.clone());
        let divisor = current.unit().divisor() as f64;
        let has_changed = last.as_ref().map_or(0, |last| last.count()) != current.count();
        let extremes = columns.extremes[self.histogram_index];
        // Without extremes, either nothing was recorded, or the exact ones are unknown.
        let latest_max = match &last {
            _ if !extremes.is_empty() => Some(extremes.max as f64 / divisor),
            Some(last) if has_changed => current.since(last).ok().as_ref().and_then(highest_bucket),
            Some(_) => None,
            None => highest_bucket(current),
        };
        self.max.advance(now, window, latest_max);

        self.is_stale |= self.values.expire(now, window);
        if has_changed && self.has_quantiles {
            self.values.add(now, window, last);
            self.is_stale = true;
        }
        let recent = std::mem::take(&mut self.is_stale).then(|| self.values.of(current));
        for gauge in &mut self.gauges {
            match (gauge.companion.quantile, &recent) {
                (None, _) => gauge.value = self.max.get().unwrap_or(0.0),
                (Some(quantile), Some(recent)) => {
                    let value = recent.as_ref().and_then(|it| it.quantile_exported(quantile));
                    gauge.value = value.unwrap_or(f64::NAN);
                }
                (Some(_), None) => {}
            }
            columns.scalars[gauge.index] = gauge.value.to_bits();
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
        let recovery = "all selected histograms export their peaks again";
        let has_histograms = !(settings.histograms.is_empty() && settings.quantiles.is_empty());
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

    /// Registers the gauges of each selected histogram. Call this between a cut and the layout that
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
            let refusal =
                registry.update_companions(|name, it| self.settings.selects(name, it), cutter);
            self.refusal = refusal.map(|(name, error)| {
                format!(
                    "a histogram's recent maximum or quantile is not exported as {name}: {error}; rename a \
                     metric, or remove the histogram from the peaks"
                )
            });
        }
    }

    /// Adds the new values in `columns` to their windows, and writes the gauges to `columns`.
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
            for pattern in self.settings.histograms.iter().chain(&self.settings.quantiles) {
                if !self.peaks.keys().any(|name| matches_pattern(pattern, name)) {
                    let message = format!("no histogram for peaks matches {pattern:?} so far");
                    log_message(Level::Warn, message);
                }
            }
        }

        for (_, peak) in self.peaks.values_mut().flatten() {
            peak.update(columns, now, self.settings.window);
        }
    }

    /// Finds the histograms and their gauges in a new layout.
    fn update_indices(&mut self, columns: &Columns, earlier: Option<&Columns>) {
        let mut old_peaks = std::mem::take(&mut self.peaks);
        for histograms in &columns.layout.families {
            let name = &histograms.definition.name;
            if !is_histogram(histograms.definition.kind) {
                continue;
            }
            let selected = Companion::ALL.into_iter().filter(|it| self.settings.selects(name, *it));
            let families = Vec::from_iter(selected.map(|companion| {
                let gauge = companion.of(name);
                (
                    companion,
                    columns.layout.family(&gauge.name).filter(|all| *all.definition == gauge),
                )
            }));
            if families.is_empty() {
                continue;
            }
            let has_quantiles = families.iter().any(|(companion, _)| companion.quantile.is_some());
            let mut old_peaks = old_peaks.remove(name).unwrap_or_default().into_iter().peekable();
            let track = |series: &SeriesLayout| {
                let identity = series.identity();
                // Skip the series that were removed.
                while old_peaks.next_if(|(labels, _)| *labels < series.labels).is_some() {}
                let old = old_peaks.next_if(|(labels, _)| *labels == series.labels);
                let (max, values, last) = match old.map(|(_, peak)| peak) {
                    Some(old) if old.identity == identity => (old.max, old.values, old.last),
                    // A series that replaces another keeps its maximum.
                    old => {
                        let max = old.map(|old| old.max).unwrap_or_default();
                        (max, RecentValues::default(), old_values(name, series, columns, earlier))
                    }
                };
                let gauges = families.iter().filter_map(|&(companion, family)| {
                    let index = family?.find(&series.labels)?.value_index;
                    Some(CompanionGauge { companion, index, value: f64::NAN })
                });
                let (histogram_index, gauges) = (series.value_index, gauges.collect());
                let peak = SeriesPeak {
                    max,
                    values,
                    identity,
                    last,
                    histogram_index,
                    gauges,
                    has_quantiles,
                    is_stale: true,
                };
                (series.labels.clone(), peak)
            };
            self.peaks.insert(name.clone(), histograms.series.iter().map(track).collect());
        }
    }

    /// Frees the windows, and ends any conflict.
    pub(crate) fn stop(&mut self) {
        self.conflict = None;
        self.peaks = new_map();
    }
}
