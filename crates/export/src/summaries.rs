//! Reassembles summaries, for the formats that have such a type.
//!
//! A snapshot stores a summary `x` as three families (metrics): `x` for the quantiles, `x_sum` and
//! `x_count`. The families are reassembled only if every label set has both a sum and a count,
//! because a receiver would read a missing sum or count as zero. Otherwise, for example after
//! filtering, the families are exported as plain gauges and a counter.

use crate::number::{canonical_bound, exported_value};
use std::borrow::Cow;
use std::collections::BTreeMap;
use tachometer_engine::columns::{
    FamilyLayout, Layout, SeriesLayout, SnapshotExt as _, is_histogram, is_summary,
};
use tachometer_engine::naming::Labels;
use tachometer_engine::{Definition, Kind, Snapshot, Unit};

const QUANTILE: &str = "quantile";

/// The summaries that can be reassembled from a layout (a snapshot's list of families and series).
#[derive(Debug, Default)]
pub(crate) struct Summaries {
    /// The summaries, in the order of the layout.
    pub(crate) all: Vec<Summary>,
    /// Maps the index of each family that is part of a summary to that summary's index in `all`.
    members: BTreeMap<usize, usize>,
}

#[derive(Debug)]
pub(crate) struct Summary {
    /// The index of the family of quantiles, which has the summary's name and help text.
    pub(crate) family: usize,
    /// The index of the family of counts, which has one series for each point, in the same order.
    pub(crate) count_family: usize,
    pub(crate) points: Vec<SummaryPoint>,
}

/// The series of a summary that have the same labels, apart from `quantile`.
#[derive(Clone, Debug)]
pub(crate) struct SummaryPoint {
    /// Each quantile (0 to 1) with the series that holds its value, in ascending order.
    pub(crate) quantiles: Vec<(f64, Scalar)>,
    pub(crate) sum: Scalar,
    /// The `_count` series, which also provides the labels and start time of the point.
    pub(crate) count: Scalar,
}

/// A series, with the kind and unit needed to read its value.
#[derive(Clone, Debug)]
pub(crate) struct Scalar {
    pub(crate) series: SeriesLayout,
    pub(crate) kind: Kind,
    pub(crate) unit: Unit,
}

/// The role of a family in a summary.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Role {
    /// Not part of a summary.
    Independent,
    /// Holds the quantiles of the summary with this index.
    Quantiles(usize),
    /// Holds the sums or counts of the summary with this index.
    SumOrCount(usize),
}

impl Summaries {
    #[inline]
    pub(crate) fn from_layout(layout: &Layout) -> Summaries {
        let mut summaries = Summaries::default();
        let families = &layout.families;
        for (index, family) in families.iter().enumerate() {
            let [Some(sums), Some(counts)] = find_sum_and_count(families, family) else { continue };
            let Some(points) = group_points(family, &families[sums], &families[counts]) else {
                continue;
            };
            for member in [index, sums, counts] {
                summaries.members.insert(member, summaries.all.len());
            }
            summaries.all.push(Summary { family: index, count_family: counts, points });
        }
        summaries
    }

    #[inline]
    pub(crate) fn heap_bytes(&self) -> usize {
        let point_bytes = |point: &SummaryPoint| {
            size_of::<SummaryPoint>() + point.quantiles.capacity() * size_of::<(f64, Scalar)>()
        };
        self.all.iter().flat_map(|summary| &summary.points).map(point_bytes).sum()
    }

    /// Returns the role of the family with this index.
    #[inline]
    pub(crate) fn role(&self, family: usize) -> Role {
        match self.members.get(&family) {
            None => Role::Independent,
            Some(&summary) if self.all[summary].family == family => Role::Quantiles(summary),
            Some(&summary) => Role::SumOrCount(summary),
        }
    }
}

/// Returns the indexes of the families with the sums and the counts of `family`, if it is a
/// summary. `families` is sorted by name.
#[inline]
pub(crate) fn find_sum_and_count(
    families: &[FamilyLayout],
    family: &FamilyLayout,
) -> [Option<usize>; 2] {
    if !is_summary(&family.definition) {
        return [None; 2];
    }
    ["_sum", "_count"].map(|suffix| {
        let name = format!("{}{suffix}", family.definition.name);
        let index = families.binary_search_by(|other| other.definition.name.cmp(&name)).ok()?;
        let definition = &families[index].definition;
        (!is_histogram(definition.kind) && !is_summary(definition)).then_some(index)
    })
}

/// Returns `series` with its `quantile` label in the form of a bucket's bound, such as `1.0` for
/// `1`, if it is of a summary. Prometheus stores a quantile that it scrapes in that form.
#[inline]
pub(crate) fn with_canonical_quantile(kind: Kind, series: &SeriesLayout) -> Cow<'_, SeriesLayout> {
    if kind == Kind::Summary
        && let Some(text) = series.labels.get(QUANTILE)
        && let Ok(quantile @ 0.0..=1.0) = text.parse::<f64>()
        && let canonical = canonical_bound(quantile)
        && canonical != text
    {
        let labels = series.labels.iter().map(|(name, value)| {
            (name.clone(), if name == QUANTILE { &canonical } else { value }.clone())
        });
        return Cow::Owned(SeriesLayout { labels: labels.collect(), ..series.clone() });
    }
    Cow::Borrowed(series)
}

/// Groups the series by label set. Returns `None` if they do not form a valid summary.
#[inline]
fn group_points(
    quantiles: &FamilyLayout,
    sums: &FamilyLayout,
    counts: &FamilyLayout,
) -> Option<Vec<SummaryPoint>> {
    let labels = |series: &SeriesLayout| series.labels.clone();
    let has_quantile = |series: &SeriesLayout| series.labels.get(QUANTILE).is_some();
    if !sums.series.iter().map(labels).eq(counts.series.iter().map(labels))
        || counts.series.iter().any(has_quantile)
    {
        return None;
    }

    let point = |(sum, count)| SummaryPoint {
        quantiles: Vec::new(),
        sum: Scalar::new(sums, sum),
        count: Scalar::new(counts, count),
    };
    let mut points: Vec<_> = sums.series.iter().zip(&counts.series).map(point).collect();
    for series in &quantiles.series {
        let quantile: f64 = series.labels.get(QUANTILE)?.parse().ok()?;
        if !(0.0..=1.0).contains(&quantile) {
            return None;
        }
        let other_labels = || series.labels.iter().filter(|(name, _)| name != QUANTILE);
        let index =
            points.binary_search_by(|point| point.labels().iter().cmp(other_labels())).ok()?;
        points[index].quantiles.push((quantile, Scalar::new(quantiles, series)));
    }
    for point in &mut points {
        point.quantiles.sort_by(|a, b| a.0.total_cmp(&b.0));
    }
    Some(points)
}

impl SummaryPoint {
    #[inline]
    pub(crate) fn labels(&self) -> &Labels {
        &self.count.series.labels
    }

    /// The number of observations, for formats in which it is an integer.
    #[inline]
    pub(crate) fn count(&self, snapshot: &Snapshot) -> u64 {
        match self.count.kind {
            Kind::Counter => snapshot.columns().scalars[self.count.series.value_index],
            _ => self.count.value(snapshot) as u64,
        }
    }
}

impl Scalar {
    #[inline]
    fn new(family: &FamilyLayout, series: &SeriesLayout) -> Scalar {
        let Definition { kind, unit, .. } = *family.definition;
        Scalar { series: series.clone(), kind, unit }
    }

    /// The value, in the exported unit.
    #[inline]
    pub(crate) fn value(&self, snapshot: &Snapshot) -> f64 {
        exported_value(snapshot.columns().scalars[self.series.value_index], self.kind, self.unit)
    }
}
