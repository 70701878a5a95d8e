//! Matches the series of two layouts, to find the index that each series had in the earlier layout,
//! and which series have ended.
//!
//! A *layout* lists the series of a snapshot. If the later layout was derived from the earlier one,
//! it also lists the changes, and only those are examined. Otherwise both layouts are walked in
//! order.
//!
//! For a series that the earlier layout lacks, its [start](crate::layout::Start) gives the value to
//! count from.

use crate::definition::{is_counter, is_histogram};
use crate::layout::{CountFrom, FamilyLayout, Layout, Position, SeriesLayout};
use crate::{Definition, HistogramSnapshot};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// A series of the earlier layout that has been removed, replaced or renamed in the later layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndedSeries {
    /// The series' position in the earlier layout.
    pub position: Position,
    /// Whether another series of the same type has taken its name and labels. A receiver cannot
    /// distinguish the two series.
    pub is_replaced: bool,
    /// Whether the series still exists, with different constant labels or another definition.
    pub is_renamed: bool,
}

/// Maps the values of one column (all scalars or all histograms) back to the earlier layout.
#[derive(Debug)]
struct Column<T> {
    /// For each index of the later column, the index in the earlier one, or `None` if the series is
    /// new. This list is not filled in if both layouts are the same.
    earlier: Vec<Option<u32>>,
    /// The baselines of the new series that have one, by index in the later column.
    baselines: HashMap<usize, T>,
}

impl<T> Default for Column<T> {
    fn default() -> Self {
        Column { earlier: Vec::new(), baselines: HashMap::new() }
    }
}

impl<T> Column<T> {
    /// Starts over with a later column of `len` values. `earlier` maps each later index to its
    /// earlier index.
    fn reset(&mut self, len: usize, earlier: impl Fn(usize) -> Option<u32>) {
        self.earlier.clear();
        self.earlier.extend((0..len).map(earlier));
        self.baselines.clear();
    }
}

/// The relation between the series of two layouts.
#[derive(Debug, Default)]
pub(crate) struct Matching {
    earlier_layout_id: u64,
    later_layout_id: u64,
    scalars: Column<u64>,
    histograms: Column<Arc<HistogramSnapshot>>,
    ended: Vec<EndedSeries>,
}

impl Matching {
    /// Compares two layouts, unless the previous call compared the same two.
    #[inline]
    pub(crate) fn update(&mut self, earlier: &Layout, later: &Layout) {
        if self.earlier_layout_id == earlier.id && self.later_layout_id == later.id {
            return;
        }
        self.earlier_layout_id = earlier.id;
        self.later_layout_id = later.id;
        self.ended.clear();
        if earlier.id == later.id {
            return;
        }
        let Some(changes) = later.changes.as_ref().filter(|changes| changes.since == earlier.id)
        else {
            return self.match_by_walking(earlier, later);
        };

        // Every series that `changes` does not list has kept its index.
        self.scalars.reset(later.scalars, |index| Some(index as u32));
        self.histograms.reset(later.histograms, |index| Some(index as u32));
        for position in &changes.added {
            let family = &later.families[position.family];
            let (definition, series) = (&family.definition, &family.series[position.series]);
            // An added series is not new if it continues a registration of the earlier layout.
            match series.source.predecessor().and_then(|_| find_same(earlier, definition, series)) {
                Some(same) => self.set_earlier_index(definition, series, Some(same.value_index)),
                None => self.mark_started(earlier, definition, series),
            }
        }
        for &position in &changes.removed {
            let family = &earlier.families[position.family];
            if find_same(later, &family.definition, &family.series[position.series]).is_none() {
                let is_renamed = false;
                self.mark_ended(earlier, later, position, is_renamed);
            }
        }
    }

    /// Matches the series of two unrelated layouts, which are both sorted by name and labels.
    #[inline]
    fn match_by_walking(&mut self, earlier: &Layout, later: &Layout) {
        self.scalars.reset(later.scalars, |_| None);
        self.histograms.reset(later.histograms, |_| None);
        let mut unmatched_earlier = Vec::new();
        let mut unmatched_later = Vec::new();
        let mut later_series = later.series().peekable();
        for (family, earlier_family) in earlier.families.iter().enumerate() {
            let definition = &*earlier_family.definition;
            for (index, series) in earlier_family.series.iter().enumerate() {
                let key = (&definition.name, &series.labels);
                while let Some(next) =
                    later_series.next_if(|(metric, next)| (&metric.name, &next.labels) < key)
                {
                    unmatched_later.push(next);
                }
                let same = later_series.next_if(|(metric, next)| {
                    next.identity() == series.identity()
                        && is_same_type(metric, definition)
                        && (&metric.name, &next.labels) == key
                });
                match same {
                    Some((metric, same)) => {
                        self.set_earlier_index(metric, same, Some(series.value_index))
                    }
                    None => unmatched_earlier.push((
                        Position { family, series: index },
                        definition,
                        series,
                    )),
                }
            }
        }
        unmatched_later.extend(later_series);

        // The remaining series have started, ended or changed their labels.
        let mut by_identity = HashMap::new();
        for &(_, definition, series) in &unmatched_earlier {
            by_identity.insert(series.identity(), (definition, series));
        }
        let mut renamed = HashSet::new();
        for (definition, series) in unmatched_later {
            let Some(&(old_definition, old)) = by_identity.get(&series.identity()) else {
                self.mark_started(earlier, definition, series);
                continue;
            };
            renamed.insert(series.identity());
            if is_same_type(old_definition, definition) {
                self.set_earlier_index(definition, series, Some(old.value_index));
            } else {
                self.mark_started(earlier, definition, series);
            }
        }
        for (position, _, series) in unmatched_earlier {
            self.mark_ended(earlier, later, position, renamed.contains(&series.identity()));
        }
    }

    /// Records the `earlier` index of the value of `series`, or `None` if the series is new.
    #[inline]
    fn set_earlier_index(
        &mut self,
        definition: &Definition,
        series: &SeriesLayout,
        earlier: Option<usize>,
    ) {
        let column = if is_histogram(definition.kind) {
            &mut self.histograms.earlier
        } else {
            &mut self.scalars.earlier
        };
        column[series.value_index] = earlier.map(|index| index as u32);
    }

    /// Records the value from which `series` counts, which `earlier` lacks.
    #[inline]
    fn mark_started(&mut self, earlier: &Layout, definition: &Definition, series: &SeriesLayout) {
        let baseline = match series.count_from(definition, earlier) {
            CountFrom::Earlier(metric, same) if is_same_type(metric, definition) => {
                return self.set_earlier_index(definition, series, Some(same.value_index));
            }
            CountFrom::Earlier(..) => series.start().baseline(),
            CountFrom::Baseline(baseline) => Some(baseline),
            CountFrom::Zero => None,
        };
        self.set_earlier_index(definition, series, None);
        let Some(baseline) = baseline else { return };
        if let Some(histogram) = baseline.histogram() {
            self.histograms.baselines.insert(series.value_index, histogram.clone());
        } else if is_counter(definition.kind)
            && let Some(count) = baseline.bits(definition)
        {
            self.scalars.baselines.insert(series.value_index, count);
        }
    }

    #[inline]
    fn mark_ended(
        &mut self,
        earlier: &Layout,
        later: &Layout,
        position: Position,
        is_renamed: bool,
    ) {
        let FamilyLayout { definition, series, .. } = &earlier.families[position.family];
        let is_replaced = later.family(&definition.name).is_some_and(|family| {
            is_same_type(&family.definition, definition)
                && family.find(&series[position.series].labels).is_some()
        });
        self.ended.push(EndedSeries { position, is_replaced, is_renamed });
    }

    /// The series that have ended, in the order of the earlier layout.
    #[inline]
    pub(crate) fn ended(&self) -> &[EndedSeries] {
        &self.ended
    }

    /// The earlier index of the scalar at `index`, or `None` if its series is new.
    #[inline]
    pub(super) fn earlier_scalar(&self, index: usize) -> Option<usize> {
        self.earlier_index(&self.scalars, index)
    }

    /// The earlier index of the histogram at `index`, or `None` if its series is new.
    #[inline]
    pub(super) fn earlier_histogram(&self, index: usize) -> Option<usize> {
        self.earlier_index(&self.histograms, index)
    }

    #[inline]
    fn earlier_index<T>(&self, column: &Column<T>, index: usize) -> Option<usize> {
        if self.earlier_layout_id == self.later_layout_id {
            return Some(index);
        }
        column.earlier[index].map(|earlier| earlier as usize)
    }

    /// The baseline of a new counter, or `None` if it counts from zero.
    #[inline]
    pub(super) fn baseline_count(&self, index: usize) -> Option<u64> {
        self.scalars.baselines.get(&index).copied()
    }

    /// The baseline of a new histogram, or `None` if it counts from zero.
    #[inline]
    pub(super) fn baseline_histogram(&self, index: usize) -> Option<&Arc<HistogramSnapshot>> {
        self.histograms.baselines.get(&index)
    }
}

/// Whether values of the two definitions can be subtracted from each other. A histogram can change
/// to a finer unit, or to a float histogram.
#[inline]
fn is_same_type(left: &Definition, right: &Definition) -> bool {
    (left.kind, left.unit) == (right.kind, right.unit)
        || is_histogram(left.kind) && is_histogram(right.kind)
}

/// The series of `layout` that has the name, labels, type and identity of `series`.
#[inline]
fn find_same<'a>(
    layout: &'a Layout,
    definition: &Definition,
    series: &SeriesLayout,
) -> Option<&'a SeriesLayout> {
    let family = layout.family(&definition.name)?;
    let found = family.find(&series.labels)?;
    let is_same =
        found.identity() == series.identity() && is_same_type(&family.definition, definition);
    is_same.then_some(found)
}
