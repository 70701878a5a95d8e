//! Metrics that a request has in addition to the snapshot's series: markers for series that have
//! ended, and the update counts of `static` handles whose registration was rejected.
//!
//! A series that has ended gets an end marker: a final point that is flagged as having no value.
//! Otherwise a receiver that keeps the last value of each series would keep showing that value for
//! minutes. A delta stream needs no marker, because it ends when its points stop.

use super::plan::{SummaryMetric, is_monotonic, split_into_metrics, start_ns};
use super::{Settings, Temporality};
use crate::rejected;
use crate::summaries::{Role, Summaries};
use std::sync::Arc;
use tachometer_engine::columns::{Diff, Layout, Position, is_gauge};
use tachometer_engine::naming::Labels;
use tachometer_engine::{Definition, Kind, Snapshot};

/// The flag of an end marker, which OTLP calls `DATA_POINT_FLAGS_NO_RECORDED_VALUE_MASK`.
pub(super) const NO_RECORDED_VALUE: u64 = 1;

/// A metric that holds either end markers or the counts of rejected handles.
#[derive(Debug)]
pub(super) struct ExtraMetric {
    pub(super) definition: Arc<Definition>,
    pub(super) temporality: Temporality,
    pub(super) is_monotonic: bool,
    pub(super) points: Vec<ExtraPoint>,
}

#[derive(Debug)]
pub(super) struct ExtraPoint {
    pub(super) labels: Labels,
    /// The start time of the series, in nanoseconds since the Unix epoch.
    pub(super) created_ns: Option<u64>,
    /// The update count of a rejected handle, or `None` for an end marker.
    pub(super) count: Option<u64>,
}

/// The metrics that mark series as ended. A series that was replaced by one with the same name and
/// labels needs no marker, because a receiver sees the same stream with a later start time.
#[derive(Debug, Default)]
pub(super) struct EndMarkers {
    pub(super) metrics: Vec<ExtraMetric>,
    pub(super) summaries: Vec<SummaryMetric>,
}

impl EndMarkers {
    /// Creates the markers for the series that have ended since the earlier snapshot of `diff`.
    #[inline]
    pub(super) fn from_diff(diff: Diff<'_>, settings: &Settings) -> EndMarkers {
        let ended = diff.ended().iter().filter(|ended| !ended.is_replaced);
        let ended: Vec<Position> = ended.map(|ended| ended.position).collect();
        let mut markers = EndMarkers::default();
        let layout = diff.earlier_layout();
        if ended.is_empty() {
            return markers;
        }

        let summaries = Summaries::from_layout(layout);
        for positions in ended.chunk_by(|a, b| a.family == b.family) {
            let index = positions[0].family;
            let family = &layout.families[index];
            let definition = &family.definition;
            match summaries.role(index) {
                Role::Independent => {}
                // A summary's data point has ended if its `_count` series has.
                Role::SumOrCount(summary) if summaries.all[summary].count_family == index => {
                    let summary = &summaries.all[summary];
                    let points: Vec<_> = positions
                        .iter()
                        .map(|ended| summary.points[ended.series].clone())
                        .collect();
                    let definition = &layout.families[summary.family].definition;
                    markers.summaries.extend(SummaryMetric::split(definition, &points));
                    continue;
                }
                _ => continue,
            }
            let temporality = settings.temporality_of(definition.kind);
            if temporality == Temporality::Delta && !is_gauge(definition.kind) {
                continue;
            }

            let has_start_time = !is_gauge(definition.kind);
            let series =
                Vec::from_iter(positions.iter().map(|position| &family.series[position.series]));
            for chunk in split_into_metrics(definition, &series, settings) {
                let points = chunk.iter().map(|series| ExtraPoint {
                    labels: series.labels.clone(),
                    created_ns: has_start_time.then(|| start_ns(series, temporality)),
                    count: None,
                });
                let (is_monotonic, definition) =
                    (is_monotonic(definition, chunk), definition.clone());
                let points = points.collect();
                markers.metrics.push(ExtraMetric { definition, temporality, is_monotonic, points });
            }
        }
        markers
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.metrics.is_empty() && self.summaries.is_empty()
    }

    #[inline]
    pub(super) fn append(&mut self, other: EndMarkers) {
        self.metrics.extend(other.metrics);
        self.summaries.extend(other.summaries);
    }

    /// Removes the markers of series that have reappeared in `layout`.
    #[inline]
    pub(super) fn remove_live(&mut self, layout: &Layout) {
        self.retain(|name, kind, labels| {
            let family = layout.family(name).filter(|family| family.definition.kind == kind);
            family.is_none_or(|family| family.find(labels).is_none())
        });
    }

    /// Keeps only the first `max_count` markers. Returns the number of removed markers.
    #[inline]
    pub(super) fn truncate(&mut self, max_count: usize) -> usize {
        let mut count = 0;
        self.retain(|_, _, _| {
            count += 1;
            count <= max_count
        });
        count.saturating_sub(max_count)
    }

    /// Keeps the markers whose series' name, kind and labels satisfy `keep`. A summary is
    /// represented by its `_count` series.
    #[inline]
    fn retain(&mut self, mut keep: impl FnMut(&str, Kind, &Labels) -> bool) {
        self.metrics.retain_mut(|ExtraMetric { definition, points, .. }| {
            points.retain(|point| keep(&definition.name, definition.kind, &point.labels));
            !points.is_empty()
        });
        self.summaries.retain_mut(|SummaryMetric { definition, points }| {
            let name = format!("{}_count", definition.name);
            points.retain(|point| keep(&name, point.count.kind, point.labels()));
            !points.is_empty()
        });
    }
}

/// Returns the metric that counts updates through rejected `static` handles, if there are any.
#[inline]
pub(super) fn rejected_handles(snapshot: &Snapshot) -> Option<ExtraMetric> {
    let point = |(labels, count)| ExtraPoint { labels, created_ns: None, count: Some(count) };
    Some(ExtraMetric {
        definition: Arc::new(rejected::definition(snapshot)?),
        temporality: Temporality::Cumulative,
        is_monotonic: true,
        points: rejected::series(snapshot).map(point).collect(),
    })
}
