//! Metrics that no plan has: series that ended, and what refused `static` handles recorded.
//!
//! A series that ended gets one last point without a value, whose flags say so. Otherwise a receiver that keeps the last value
//! of each series would show it for minutes. A stream of deltas needs no such end: it stops when no more points come.

use super::plan::{by_metric, nanoseconds};
use super::{Settings, Temporality};
use crate::{REJECTED, REJECTED_HELP};
use std::collections::HashSet;
use std::sync::Arc;
use tachometer_engine::columns::is_gauge;
use tachometer_engine::columns::{Layout, SeriesLayout};
use tachometer_engine::naming::Labels;
use tachometer_engine::{Buckets, Definition, Kind, Precision, Unit};

/// `DATA_POINT_FLAGS_NO_RECORDED_VALUE_MASK`
pub(super) const NO_RECORDED_VALUE: u64 = 1;

#[derive(Debug)]
pub(super) struct ExtraMetric {
    pub(super) definition: Arc<Definition>,
    pub(super) temporality: Temporality,
    pub(super) points: Vec<ExtraPoint>,
}

#[derive(Debug)]
pub(super) struct ExtraPoint {
    pub(super) labels: Labels,
    /// When the series began, in nanoseconds since 1970-01-01 UTC.
    pub(super) created: Option<u64>,
    /// `None` for a series that ended.
    pub(super) count: Option<u64>,
}

/// The series that ended between two layouts.
#[derive(Debug, Default)]
pub(super) struct Ended {
    /// The ids of the two.
    layouts: (u64, u64),
    pub(super) metrics: Vec<ExtraMetric>,
}

/// What identifies a stream to a receiver. A series that expired and came back is the same stream with a later start.
type Stream<'a> = (&'a str, Kind, Unit, &'a Labels);

fn stream<'a>(definition: &'a Definition, series: &'a SeriesLayout) -> Stream<'a> {
    // A histogram's first duration changes its unit, and its series go on.
    let unit = if definition.kind == Kind::Histogram { Unit::None } else { definition.unit };
    (&definition.name, definition.kind, unit, &series.labels)
}

impl Ended {
    /// Finds the series of `told` that `now` does not have, unless that was done before.
    pub(super) fn fit(&mut self, told: &Layout, now: &Layout, settings: &Settings) {
        if self.layouts == (told.id, now.id) {
            return;
        }
        self.layouts = (told.id, now.id);
        self.metrics.clear();
        if told.id == now.id || told.families.is_empty() {
            return;
        }
        let live: HashSet<Stream<'_>> = now.series().map(|(of, one)| stream(of, one)).collect();
        for family in &told.families {
            let definition = &family.definition;
            let temporality = settings.temporality_of(definition.kind);
            if temporality == Temporality::Delta && !is_gauge(definition.kind) {
                continue;
            }
            let has_ended = |one: &&SeriesLayout| !live.contains(&stream(definition, one));
            let ended: Vec<_> = family.series.iter().filter(has_ended).collect();
            for these in by_metric(definition.kind, &ended, settings) {
                let points = these.iter().map(|one| ExtraPoint {
                    labels: one.labels.clone(),
                    created: (!is_gauge(definition.kind)).then(|| nanoseconds(one.created())),
                    count: None,
                });
                let (definition, points) = (definition.clone(), points.collect());
                self.metrics.push(ExtraMetric { definition, temporality, points });
            }
        }
    }
}

/// The metric of what refused `static` handles recorded.
pub(super) fn rejected(rejected: &[(String, u64)]) -> ExtraMetric {
    let points = rejected.iter().enumerate().map(|(index, (name, count))| {
        let labels = [("index", index.to_string()), ("metric", name.clone())];
        let labels = labels.map(|(name, value)| (name.to_owned(), value));
        ExtraPoint { labels: labels.into(), created: None, count: Some(*count) }
    });
    let definition = Definition {
        name: REJECTED.to_owned(),
        help: REJECTED_HELP.to_owned(),
        kind: Kind::Counter,
        unit: Unit::None,
        precision: Precision::Two,
        buckets: Buckets::Auto,
    };
    let (definition, temporality) = (Arc::new(definition), Temporality::Cumulative);
    ExtraMetric { definition, temporality, points: points.collect() }
}
