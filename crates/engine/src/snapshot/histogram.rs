//! A histogram as a snapshot has it: sparse HDR buckets with exact count, sum, minimum and maximum.

mod combine;
#[doc(hidden)]
pub mod parts;
mod scale;
mod totals;

use crate::Error;
use crate::registry::durations::DurationScale;
use crate::registry::{Definition, Precision, Unit};
use parts::HistogramCells;
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::cut::sums::{Extremes, HeadSums, octaves};
use tachometer_kernel::shard::layout::Shape;
use totals::{total, whole_sum};

/// A distribution at one moment: cumulative since its series began.
///
/// Values are in the unit that was recorded (nanoseconds, bytes, items). Buckets are those of the `hdrhistogram` crate at
/// the same significant figures, so that [`HistogramSnapshot::to_hdr`] and [`HistogramSnapshot::from_hdr`] keep every
/// count. Merging loses nothing: snapshots of other threads, times and machines add up.
#[derive(Clone, Debug)]
pub struct HistogramSnapshot {
    precision: Precision,
    unit: Unit,
    /// What [`Unit::Billionths`] are parts of, if the metric's name ends in a unit of time. Formats do not carry it.
    scale: DurationScale,
    /// By ascending octave; only octaves with a count.
    blocks: Vec<Block>,
    /// The blocks' buckets, one after the other.
    cells: Vec<u64>,
    /// The sums of [`GROUP`] cells each, or none: so that history looks at those alone that changed.
    groups: Vec<u64>,
    count: u64,
    sum: u128,
    extremes: Extremes,
}

/// Buckets that are summed together: as many as a cache line has.
pub(crate) const GROUP: usize = 8;

impl PartialEq for HistogramSnapshot {
    fn eq(&self, other: &Self) -> bool {
        // Groups follow from the cells, and not all have them.
        let totals = |of: &Self| (of.precision, of.unit, of.count, of.sum, of.extremes);
        totals(self) == totals(other) && self.blocks == other.blocks && self.cells == other.cells
    }
}

impl Eq for HistogramSnapshot {}

/// One octave's buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Block {
    octave: u8,
    /// Index of the first bucket.
    at: u32,
    count: u64,
    sum: u128,
}

/// An octave of a histogram.
pub(crate) struct Octave<'a> {
    pub(crate) octave: usize,
    /// The number of values and their sum.
    pub(crate) counted: (u64, u128),
    /// The counts of all of its buckets.
    pub(crate) cells: &'a [u64],
    /// The sums of [`GROUP`] of these each; nothing, if they are not known.
    pub(crate) groups: &'a [u64],
}

impl HistogramSnapshot {
    /// A histogram without values.
    pub fn empty(precision: Precision, unit: Unit) -> Self {
        HistogramSnapshot {
            precision,
            unit,
            scale: DurationScale::NANOSECONDS,
            blocks: Vec::new(),
            cells: Vec::new(),
            groups: Vec::new(),
            count: 0,
            sum: 0,
            extremes: Extremes::default(),
        }
    }

    /// Takes the unit of time that [`Unit::Billionths`] are parts of from the metric's `name`.
    #[doc(hidden)]
    pub fn set_time_unit(&mut self, name: &str) {
        if self.unit == Unit::Billionths {
            self.scale = DurationScale::of(&Definition {
                name: name.to_owned(),
                help: String::new(),
                kind: crate::Kind::Histogram,
                unit: self.unit,
                precision: self.precision,
                buckets: crate::Buckets::Auto,
            });
        }
    }

    /// An empty histogram of the metric `definition`.
    pub(crate) fn empty_of(definition: &Definition) -> Self {
        let mut empty = Self::empty(definition.precision, definition.unit);
        if definition.unit == Unit::Billionths {
            empty.scale = DurationScale::of(definition);
        }
        empty
    }

    /// The histogram whose cells, by bank, are `banks`, and whose extremes are `seen`; `last` itself if nothing was added
    /// to it. `still` tells whether the cells stood still when they were read. Reuses the memory of `spare`, if that has no readers.
    pub(crate) fn advance(
        last: &Arc<HistogramSnapshot>,
        banks: [&HeadSums; 2],
        (seen, still): (Extremes, bool),
        spare: Option<Arc<HistogramSnapshot>>,
    ) -> Arc<HistogramSnapshot> {
        let spare = spare.and_then(|mut spare| Arc::get_mut(&mut spare).is_some().then_some(spare));
        let empty = || Arc::new(HistogramSnapshot::empty(last.precision, last.unit));
        let mut all = spare.unwrap_or_else(empty);
        let next = Arc::make_mut(&mut all);
        next.clear(last);
        let shape = last.precision.shape();
        for octave in octaves(banks[0].mask | banks[1].mask) {
            let banks = banks.map(|bank| bank.block(shape, octave));
            next.push_octave(last, shape, octave, banks, still);
        }
        next.fit_counts();
        next.extremes = seen;
        if !still {
            next.fit_extremes();
        }
        // Counts only rise: where the totals differ, so do the cells, and they need not be compared.
        let same = next.count == last.count && next.extremes == last.extremes;
        if same && next.cells == last.cells {
            return last.clone();
        }
        all
    }

    /// Becomes one without values, with room for as many as `like` has.
    fn clear(&mut self, like: &HistogramSnapshot) {
        let HistogramSnapshot { blocks, cells, .. } = self;
        blocks.clear();
        blocks.reserve_exact(like.blocks.len());
        cells.clear();
        cells.reserve_exact(like.cells.len());
        self.groups.clear();
        self.groups.reserve_exact(like.cells.len() / GROUP);
        (self.precision, self.unit, self.scale) = (like.precision, like.unit, like.scale);
        (self.count, self.sum) = (0, 0);
    }

    fn push_octave(
        &mut self,
        last: &HistogramSnapshot,
        shape: Shape,
        octave: usize,
        banks: [Option<&[u64]>; 2],
        still: bool,
    ) {
        let (at, buckets) = (self.cells.len(), shape.buckets(octave));
        // A series that went has left the octave behind: it takes no room here.
        if banks.iter().flatten().all(|bank| bank[..buckets].iter().all(|count| *count == 0)) {
            return;
        }
        match banks {
            [Some(a), Some(b)] => self
                .cells
                .extend(a[..buckets].iter().zip(&b[..buckets]).map(|(a, b)| a.wrapping_add(*b))),
            [Some(one), None] | [None, Some(one)] => self.cells.extend_from_slice(&one[..buckets]),
            [None, None] => return,
        }
        let count = total(&self.cells[at..]);
        if count == 0 {
            self.cells.truncate(at);
            return;
        }
        self.groups
            .extend(self.cells[at..].as_chunks::<GROUP>().0.iter().map(|group| total(group)));
        let low_bits = banks.iter().flatten().fold(0u64, |sum, b| sum.wrapping_add(b[buckets]));
        let block = Block { octave: octave as u8, at: at as u32, count, sum: 0 };
        let sum =
            whole_sum(last.octave(octave), low_bits, (block, &self.cells[at..]), shape, still);
        self.blocks.push(Block { sum, ..block });
        self.count = self.count.saturating_add(count);
        self.sum = self.sum.saturating_add(sum);
    }

    /// Limits counts that add up to more than 64 bits, so that sums of counts never overflow. Only a wrong weight gets there,
    /// and it must end neither the aggregator nor a page.
    fn fit_counts(&mut self) {
        if self.count < u64::MAX {
            return;
        }
        let most = u64::MAX / self.cells.len().max(1) as u64;
        self.cells.iter_mut().for_each(|count| *count = (*count).min(most));
        self.groups.clear();
        for at in 0..self.blocks.len() {
            self.blocks[at].count = self.buckets_of(self.blocks[at]).iter().sum();
        }
        self.count = self.blocks.iter().map(|block| block.count).sum();
    }

    /// Of cells that moved, a value may have been read before it was seen to be the smallest or largest: then its bucket says
    /// what that is.
    fn fit_extremes(&mut self) {
        let ends = self.buckets().next().zip(self.buckets().last());
        let Some(((lowest, below, _), (above, _, _))) = ends else { return };
        if !self.extremes.not_min > below || self.extremes.max < above {
            self.extremes.widen(Extremes { max: above, not_min: !lowest });
        }
    }

    fn octave(&self, octave: usize) -> Option<(Block, &[u64])> {
        let block = *self.blocks.iter().find(|block| usize::from(block.octave) == octave)?;
        Some((block, self.buckets_of(block)))
    }

    fn buckets_of(&self, block: Block) -> &[u64] {
        let buckets = self.precision.shape().buckets(block.octave.into());
        &self.cells[block.at as usize..block.at as usize + buckets]
    }

    /// How finely values are told apart.
    pub fn precision(&self) -> Precision {
        self.precision
    }

    /// The unit of the metric's definition, whatever values were recorded. Divide by its [`divisor`](Unit::divisor) to get exported
    /// values.
    ///
    /// There is one exception: a histogram that was declared in whole units of time changes to a finer unit with its first
    /// [duration](crate::Histogram::record_duration).
    pub fn unit(&self) -> Unit {
        self.unit
    }

    /// How many values were recorded.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Whether nothing was recorded: then there is no minimum, maximum, mean or quantile.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The exact sum of all values, in the recorded unit.
    ///
    /// Exact as long as fewer than 2⁶⁴⁻ᵇ values that need more than `b` bits at the histogram's precision are recorded in
    /// one generation: 500 million spans of an hour in nanoseconds, say. Beyond that it is a lower bound.
    pub fn sum(&self) -> u128 {
        self.sum
    }

    /// The sum in the exported unit: seconds for nanoseconds.
    pub fn sum_exported(&self) -> f64 {
        self.sum as f64 / self.unit.divisor() as f64
    }

    /// The mean value, in the recorded unit.
    pub fn mean(&self) -> Option<f64> {
        (!self.is_empty()).then(|| self.sum as f64 / self.count as f64)
    }

    /// The exact smallest value.
    pub fn min(&self) -> Option<u64> {
        (!self.is_empty()).then_some(!self.extremes.not_min)
    }

    /// The exact largest value.
    pub fn max(&self) -> Option<u64> {
        (!self.is_empty()).then_some(self.extremes.max)
    }

    /// The value below or at which the fraction `q` (0 to 1) of all values lies: the upper end of its bucket, or the
    /// exact minimum or maximum where that is closer. Off by at most the precision (0.8 % at two figures).
    ///
    /// `None` without values: empty is not zero.
    pub fn quantile(&self, q: f64) -> Option<u64> {
        if self.is_empty() || q.is_nan() {
            return None;
        }
        if q <= 0.0 {
            return self.min();
        }
        let rank = ((q.clamp(0.0, 1.0) * self.count as f64).ceil() as u64).clamp(1, self.count);
        let mut below = 0;
        for &block in &self.blocks {
            if below + block.count < rank {
                below += block.count;
                continue;
            }
            for (index, count) in self.buckets_of(block).iter().enumerate() {
                below += count;
                if below >= rank {
                    let (_, high) = self.bounds_of(block, index);
                    return Some(high.clamp(!self.extremes.not_min, self.extremes.max));
                }
            }
        }
        self.max()
    }

    /// A quantile of a histogram of nanoseconds or of [durations](crate::Histogram::record_duration), as a duration.
    pub fn quantile_duration(&self, q: f64) -> Option<Duration> {
        self.quantile(q).map(|value| self.scale.duration(value))
    }

    /// The buckets that have counts, ascending: smallest value, largest value, count.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64, u64)> + '_ {
        self.blocks.iter().flat_map(move |&block| {
            self.buckets_of(block).iter().enumerate().filter(|(_, count)| **count > 0).map(
                move |(index, &count)| {
                    let (low, high) = self.bounds_of(block, index);
                    (low, high, count)
                },
            )
        })
    }

    #[doc(hidden)]
    #[inline]
    pub fn cells(&self) -> HistogramCells<'_> {
        HistogramCells(self)
    }

    /// As [`HistogramCells::octaves`], with what is known of each as a whole.
    pub(crate) fn counted_octaves(&self) -> impl Iterator<Item = Octave<'_>> {
        self.blocks.iter().map(|&block| {
            let (cells, at) = (self.buckets_of(block), block.at as usize / GROUP);
            Octave {
                octave: block.octave.into(),
                counted: (block.count, block.sum),
                cells,
                groups: self.groups.get(at..at + cells.len() / GROUP).unwrap_or_default(),
            }
        })
    }

    fn bounds_of(&self, block: Block, index: usize) -> (u64, u64) {
        bucket_bounds(self.precision.shape(), block.octave.into(), index)
    }

    /// For each bound (ascending, in the recorded unit) the number of values in the buckets up to the one that holds it.
    pub(crate) fn cumulative(&self, bounds: &[u64]) -> Arc<[u64]> {
        let shape = self.precision.shape();
        let mut blocks = self.blocks.iter();
        let mut block = blocks.next();
        // Counted so far: whole octaves, and of the current one the first `upto` buckets.
        let (mut below, mut partial, mut upto) = (0, 0, 0);
        let count = |&bound: &u64| {
            let octave = shape.octave(bound);
            while let Some(done) = block.filter(|b| u32::from(b.octave) < octave) {
                below += done.count;
                (partial, upto) = (0, 0);
                block = blocks.next();
            }
            if let Some(&here) = block.filter(|b| u32::from(b.octave) == octave) {
                let first = if octave == 0 { 0 } else { 1 << shape.half_bits() };
                let end = (bound >> octave) as usize - first + 1;
                partial += self.buckets_of(here)[upto..end].iter().sum::<u64>();
                upto = end;
            }
            below + partial
        };
        bounds.iter().map(count).collect()
    }

    /// The same counts in an `hdrhistogram::Histogram` over the whole 64-bit range. It keeps no exact sum, and its
    /// minimum and maximum are those of the buckets.
    pub fn to_hdr(&self) -> hdrhistogram::Histogram<u64> {
        let figures = self.precision.figures();
        let mut hdr = hdrhistogram::Histogram::new_with_bounds(1, u64::MAX, figures)
            .expect("1..=u64::MAX at 1 to 3 figures is what the crate allows");
        for (low, _, count) in self.buckets() {
            hdr.record_n(low, count).expect("every 64-bit value is within its bounds");
        }
        hdr
    }

    /// The counts of an `hdrhistogram::Histogram` that tells single values apart at the bottom (its lowest discernible
    /// value is 1) and has 1 to 3 significant figures. Its buckets keep no exact sum: each counts with its middle, its extremes
    /// with those of the buckets.
    ///
    /// # Errors
    /// Its precision is not one of ours.
    pub fn from_hdr(hdr: &hdrhistogram::Histogram<u64>, unit: Unit) -> Result<Self, Error> {
        let precision = match (hdr.sigfig(), hdr.low()) {
            (1, 1) => Precision::One,
            (2, 1) => Precision::Two,
            (3, 1) => Precision::Three,
            (figures, low) => {
                return Err(Error::InvalidSetting {
                    setting: "hdrhistogram",
                    reason: format!(
                        "it has {figures} significant figures from {low} on; 1, 2 or 3 from 1 on can be taken over"
                    ),
                });
            }
        };
        let mut out = HistogramSnapshot::empty(precision, unit);
        for value in hdr.iter_recorded() {
            let at = hdr.lowest_equivalent(value.value_iterated_to());
            out.add(at, value.count_at_value(), u128::from(hdr.median_equivalent(at)));
        }
        Ok(out)
    }

    /// Adds `count` to the bucket of `value`, each counting as `each` in the sum. Values come in ascending order.
    fn add(&mut self, value: u64, count: u64, each: u128) {
        let shape = self.precision.shape();
        let octave = shape.octave(value) as usize;
        if self.blocks.last().is_none_or(|block| usize::from(block.octave) != octave) {
            let at = self.cells.len();
            self.cells.resize(at + shape.buckets(octave), 0);
            self.blocks.push(Block { octave: octave as u8, at: at as u32, count: 0, sum: 0 });
        }
        let block = self.blocks.last_mut().expect("pushed above");
        let first = if octave == 0 { 0 } else { 1 << shape.half_bits() };
        let index = (value >> octave) as usize - first;
        let sum = each * u128::from(count);
        self.cells[block.at as usize + index] += count;
        block.count = block.count.saturating_add(count);
        block.sum = block.sum.saturating_add(sum);
        self.count = self.count.saturating_add(count);
        self.sum = self.sum.saturating_add(sum);
        let (low, high) = bucket_bounds(shape, octave, index);
        self.extremes.widen(Extremes { max: high, not_min: !low });
    }
}

/// The bounds that a histogram's page has, in the recorded unit.
pub fn recorded_bounds(of: &Definition) -> Box<[u64]> {
    of.recorded_bounds()
}

/// Smallest and largest value of bucket `index` of an octave's block.
pub fn bucket_bounds(shape: Shape, octave: usize, index: usize) -> (u64, u64) {
    let low = shape.low(octave) + ((index as u64) << octave);
    (low, low + ((1u64 << octave) - 1))
}
