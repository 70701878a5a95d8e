//! Adds the recent maximum of selected histograms to each snapshot.
//!
//! Each maximum is a gauge. The gauges are registered as [external](crate::external) series when
//! the set of histograms changes. Their values are written straight into the snapshot that is being
//! built, so they cover the same observations as the buckets.

use super::{DEFAULT_PEAK_WINDOW, Peaks};
use crate::degraded::{Condition, Part, registry_condition};
use crate::external::{CollectedFamily, CollectedValue, Publisher};
use crate::logging::{Level, log_message};
use crate::recent::RecentMax;
use crate::registry::settings::matches_pattern;
use crate::{HistogramSnapshot, Registry};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer_model::definition::is_histogram;
use tachometer_model::layout::{Labels, Layout};
use tachometer_model::snapshot::Columns;

/// The peak settings of an engine, and the windows of its histograms.
#[derive(Debug, Default)]
pub(crate) struct HistogramPeaks {
    settings: Peaks,
    /// The publisher that registers the gauges, and the condition that reports name conflicts with
    /// other metrics. `None` if no histograms are selected.
    publisher: Option<(Publisher, Condition)>,
    /// The ID of the layout that the indices in `peaks` belong to.
    layout_id: u64,
    /// Whether the name patterns have been checked. The check runs once, after the first window,
    /// and warns about each pattern that matches no histogram.
    has_checked_patterns: bool,
    /// Keyed by the histogram's name, then by its labels.
    peaks: BTreeMap<String, BTreeMap<Labels, SeriesPeak>>,
}

/// The recent maximum of one histogram series.
#[derive(Debug, Default)]
struct SeriesPeak {
    max: RecentMax<f64>,
    /// The histogram in the last snapshot.
    last: Option<Arc<HistogramSnapshot>>,
    /// The index of the histogram in the snapshot's columns, or `None` if it has been removed.
    histogram_index: Option<usize>,
    /// The index of the gauge in the snapshot's columns. The gauge is added and removed one
    /// snapshot after the histogram.
    gauge_index: Option<usize>,
    /// Whether the gauge is among the series that the publisher registers.
    is_published: bool,
}

impl SeriesPeak {
    /// Returns the largest value since the last snapshot, in the exported unit.
    fn latest_max(&mut self, columns: &Columns) -> Option<f64> {
        let index = self.histogram_index?;
        let current = &columns.histograms[index];
        let extremes = columns.extremes[index];
        let last = self.last.replace(current.clone());
        let max = if extremes.is_empty() {
            // Either nothing was recorded, or the exact extremes are unknown, as for an external
            // histogram. Use the highest bucket that grew, if any.
            let last = last.filter(|last| last.count() != current.count())?;
            current.since(&last).ok()?.quantile(1.0)?
        } else {
            extremes.max
        };
        Some(max as f64 / current.unit().divisor() as f64)
    }

    fn value(&self) -> f64 {
        self.max.get().unwrap_or(0.0)
    }
}

/// Returns the name and help text of the gauge for the histogram with this name.
fn name_and_help(histogram: &str) -> (String, String) {
    (format!("{histogram}_max"), format!("The largest recent value of {histogram}."))
}

impl HistogramPeaks {
    pub(crate) fn new(settings: Peaks, registry: &Registry) -> HistogramPeaks {
        let has_histograms = !settings.histograms.is_empty();
        let publisher = has_histograms.then(|| {
            let recovery = "all selected histograms export their maximum again";
            let conflict = registry_condition(registry, Part::Engine, recovery);
            (Publisher::new(&registry.without_scope()), conflict)
        });
        HistogramPeaks { settings, publisher, ..HistogramPeaks::default() }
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

    /// Adds the latest maxima from `columns` to their windows, and writes the gauges to `columns`.
    /// This may register series, so the caller must not hold the lock on the process-wide totals.
    pub(crate) fn update(&mut self, columns: &mut Columns, now: Duration) {
        if self.publisher.is_none() {
            return;
        }
        if std::mem::replace(&mut self.layout_id, columns.layout.id) != columns.layout.id {
            self.update_indices(&columns.layout);
        }
        if now >= self.settings.window && !std::mem::replace(&mut self.has_checked_patterns, true) {
            for pattern in &self.settings.histograms {
                if !self.peaks.keys().any(|name| matches_pattern(pattern, name)) {
                    let message = format!("no histogram for peaks matches {pattern:?} so far");
                    log_message(Level::Warn, message);
                }
            }
        }

        let mut has_changed = false;
        for peak in self.peaks.values_mut().flat_map(BTreeMap::values_mut) {
            let latest_max = peak.latest_max(columns);
            peak.max.advance(now, self.settings.window, latest_max);
            if let Some(index) = peak.gauge_index {
                columns.scalars[index] = peak.value().to_bits();
            }
            has_changed |= peak.is_published != peak.histogram_index.is_some();
            peak.is_published = peak.histogram_index.is_some();
        }
        if has_changed {
            self.publish();
        }
    }

    /// Finds the histograms and their gauges in a new layout.
    fn update_indices(&mut self, layout: &Layout) {
        let Some((_, conflict)) = &self.publisher else { return };
        for peak in self.peaks.values_mut().flat_map(BTreeMap::values_mut) {
            peak.histogram_index = None;
            peak.gauge_index = None;
        }

        let mut conflicting_name = None;
        let families = layout.families.iter();
        for histograms in families.filter(|family| is_histogram(family.definition.kind)) {
            let name = &histograms.definition.name;
            if !self.settings.histograms.iter().any(|pattern| matches_pattern(pattern, name)) {
                continue;
            }
            let (gauge, help) = name_and_help(name);
            // The help text distinguishes this module's gauge from another metric of that name.
            if layout.family(&gauge).is_some_and(|other| other.definition.help != help) {
                conflicting_name = Some(gauge);
                continue;
            }
            let by_labels = self.peaks.entry(name.clone()).or_default();
            for series in &histograms.series {
                let peak = by_labels.entry(series.labels.clone()).or_default();
                peak.histogram_index = Some(series.value_index);
            }
        }

        if let Some(name) = conflicting_name {
            let description = format!(
                "a histogram's recent maximum is not exported, because another metric is named \
                 {name}; rename that metric, or remove the histogram from the peaks"
            );
            conflict.raise(Level::Warn, description);
        } else {
            conflict.clear();
        }

        // Find the gauges, and stop tracking series whose histogram and gauge were both removed.
        self.peaks.retain(|histogram, by_labels| {
            let (name, help) = name_and_help(histogram);
            let gauges = layout.family(&name).filter(|gauges| gauges.definition.help == help);
            for series in gauges.into_iter().flat_map(|gauges| &gauges.series) {
                if let Some(peak) = by_labels.get_mut(&series.labels) {
                    peak.gauge_index = Some(series.value_index);
                }
            }
            by_labels.retain(|_, peak| {
                peak.histogram_index.is_some() || peak.gauge_index.is_some() || peak.is_published
            });
            !by_labels.is_empty()
        });
    }

    /// Registers a gauge for each histogram that exists, and removes all other gauges.
    fn publish(&self) {
        let families = self.peaks.iter().map(|(histogram, by_labels)| {
            let (name, help) = name_and_help(histogram);
            let live = by_labels.iter().filter(|(_, peak)| peak.is_published);
            let series =
                live.map(|(labels, peak)| (labels.to_vec(), CollectedValue::Gauge(peak.value())));
            CollectedFamily { name, help, series: series.collect() }
        });
        if let Some((publisher, _)) = &self.publisher {
            publisher.publish(&families.collect::<Vec<_>>());
        }
    }

    /// Removes the gauges, so that the next engine of the registry can register its own.
    pub(crate) fn stop(&mut self) {
        self.publisher = None;
        self.peaks.clear();
    }
}
