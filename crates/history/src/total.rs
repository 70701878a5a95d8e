//! Adds up histogram deltas, and converts the total to the histogram that readers see.
//!
//! See [`float_histogram`] for how the buckets and the sum of a float histogram are stored.

use crate::encoding::plain::SmallDelta;
use crate::float_histogram::{self, SplitBuckets};
use crate::pieces::PieceReader;
use std::ops::Range;
use tachometer_engine::columns::{
    BucketDelta, HistogramExt as _, Parts, Sums, bucket_count_of, bucket_range, recorded_bounds,
    shape_of,
};
use tachometer_engine::{Buckets, Definition, HistogramSnapshot, Kind, Precision, Unit};

/// The sum of a histogram's observations.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sum {
    /// The sum of an HDR histogram, in its recorded unit.
    Integer(u128),
    /// The sum of a float histogram, in the exported unit.
    Float(f64),
}

impl Sum {
    /// Decodes the total of the `sum` fields of all deltas since a histogram was empty.
    pub(crate) fn decode(encoded: u128, definition: &Definition) -> Sum {
        match definition.kind {
            Kind::FloatHistogram => Sum::Float(float_histogram::decode_sum(encoded)),
            _ => Sum::Integer(encoded),
        }
    }

    /// Returns the sum of a histogram with this `unit`, in the exported unit.
    pub(crate) fn exported(self, unit: Unit) -> f64 {
        match self {
            Sum::Integer(sum) => sum as f64 / unit.divisor() as f64,
            Sum::Float(sum) => sum,
        }
    }

    /// Returns the sum of a histogram with the unit `from`, as an integer of the unit `to`.
    fn recorded(self, from: Unit, to: Unit) -> u128 {
        let [from, to] = [from, to].map(|unit| u128::from(unit.divisor()));
        match self {
            // The quotient and the remainder are scaled separately to avoid needless overflow.
            Sum::Integer(sum) => {
                (sum / from).saturating_mul(to).saturating_add(sum % from * to / from)
            }
            Sum::Float(sum) => (sum * to as f64) as u128,
        }
    }
}

/// The total of several deltas of a histogram.
#[derive(Clone, Debug, Default)]
pub(crate) struct HistogramTotal {
    /// The count of each bucket, by index. Arithmetic wraps, because a subtraction may precede the
    /// matching addition.
    counts: Vec<u64>,
    /// All buckets outside this range are empty.
    used: Range<usize>,
    /// The total of the deltas' `sum` fields. It becomes a [`Sum`] only by decoding.
    encoded_sum: u128,
}

impl HistogramTotal {
    /// The sum of a cumulative value, which is the total of all deltas since the histogram was empty.
    pub(crate) fn cumulative_sum(&self, definition: &Definition) -> Sum {
        Sum::decode(self.encoded_sum, definition)
    }

    pub(crate) fn encoded_sum(&self) -> u128 {
        self.encoded_sum
    }

    pub(crate) fn add(&mut self, delta: &BucketDelta) {
        self.combine(delta, u64::wrapping_add);
        self.encoded_sum = self.encoded_sum.wrapping_add(delta.sum);
    }

    pub(crate) fn sub(&mut self, delta: &BucketDelta) {
        self.combine(delta, u64::wrapping_sub);
        self.encoded_sum = self.encoded_sum.wrapping_sub(delta.sum);
    }

    /// Like [`HistogramTotal::add`], for a delta that is still encoded.
    #[inline]
    pub(crate) fn add_small(&mut self, delta: &SmallDelta<'_>) {
        let first = delta.first_bucket as usize;
        // Each remaining bucket is at most 128 indices after the previous one.
        self.grow(first + 1 + 128 * delta.rest.len());
        let counts = self.counts.as_mut_slice();
        let mut bucket_index = first;
        counts[first] = counts[first].wrapping_add(delta.first_count);
        for &[gap, count] in delta.rest {
            bucket_index += usize::from(gap) + 1;
            counts[bucket_index] = counts[bucket_index].wrapping_add(count.into());
        }
        self.mark_used(first..bucket_index + 1);
        self.encoded_sum = self.encoded_sum.wrapping_add(delta.sum.into());
    }

    /// Grows `counts` to hold the bucket indices below `end`, but not beyond the largest bucket
    /// index that any histogram can have.
    #[inline]
    fn grow(&mut self, end: usize) {
        if self.counts.len() < end {
            let end = end.min(float_histogram::max_bucket_count(Precision::Three));
            self.counts.resize(end, 0);
        }
    }

    /// Extends `used` to include `indices`.
    #[inline]
    fn mark_used(&mut self, indices: Range<usize>) {
        let start = if self.used.is_empty() { usize::MAX } else { self.used.start };
        self.used = start.min(indices.start)..self.used.end.max(indices.end);
    }

    /// For each bucket of `delta`, sets the total's count to `operation(total count, delta count)`.
    fn combine(&mut self, delta: &BucketDelta, operation: impl Fn(u64, u64) -> u64) {
        let Some((first, last)) = delta.buckets.first().zip(delta.buckets.last()) else { return };
        self.grow(last.0 as usize + 1);
        self.mark_used(first.0 as usize..last.0 as usize + 1);
        for &(bucket_index, count) in &delta.buckets {
            let total = &mut self.counts[bucket_index as usize];
            *total = operation(*total, count);
        }
    }

    /// Returns the index and count of each populated bucket.
    pub(crate) fn populated(&self) -> impl Iterator<Item = (usize, u64)> {
        const GROUP_SIZE: usize = 16;
        // Nearly all buckets are empty, so they are skipped in groups.
        let group_starts = (self.used.start..).step_by(GROUP_SIZE);
        let groups = group_starts.zip(self.counts[self.used.clone()].chunks(GROUP_SIZE));
        let groups = groups.filter(|(_, counts)| counts.iter().fold(0, |bits, n| bits | n) > 0);
        let buckets = groups.flat_map(|(first, counts)| (first..).zip(counts.iter().copied()));
        buckets.filter(|(_, count)| *count > 0)
    }

    /// Converts the total to a sparse [`BucketDelta`], which has only the populated buckets.
    pub(crate) fn to_delta(&self) -> BucketDelta {
        let mut buckets = Vec::new();
        // `collect` would advance the nested iterators one item at a time, which is several times
        // slower.
        self.populated().for_each(|(index, count)| buckets.push((index as u32, count)));
        BucketDelta { buckets, sum: self.encoded_sum }
    }

    /// Moves the populated buckets and the sum to `delta`, and leaves the total empty.
    pub(crate) fn drain_into(&mut self, delta: &mut BucketDelta) {
        let used = std::mem::take(&mut self.used);
        delta.buckets.clear();
        for (count, bucket_index) in self.counts[used.clone()].iter_mut().zip(used) {
            if *count > 0 {
                delta.buckets.push((bucket_index as u32, std::mem::take(count)));
            }
        }
        delta.sum = std::mem::take(&mut self.encoded_sum);
    }

    /// Converts the total, which has the definition `from` and this `sum`, to a histogram with the
    /// definition `to`. Each converted value is accurate to the coarser of the two precisions.
    ///
    /// If `from` is a float histogram, `to` must be one too, and its bounds must be a subset of
    /// those of `from`.
    pub(crate) fn converted(
        &self,
        sum: Sum,
        from: &Definition,
        to: &Definition,
    ) -> HistogramSnapshot {
        let bucket_count = bucket_count_of(from.precision);
        let Some(explicit_len) = float_histogram::explicit_bucket_count(to) else {
            let sums = Sums::Total(sum.recorded(from.unit, to.unit));
            let mut buckets = Vec::from_iter(self.populated());
            let pieces =
                buckets.split_off(buckets.partition_point(|bucket| bucket.0 < bucket_count));
            let buckets = &convert_buckets(buckets, from, to);
            let (precision, unit) = (to.precision, to.unit);
            let mut histogram = Parts { precision, unit, buckets, sums, extremes: None }.assemble();
            if !pieces.is_empty() && (from.precision, from.unit) == (precision, unit) {
                let reader = PieceReader::new(from);
                histogram.add_pieces(
                    pieces.into_iter().filter_map(|(index, count)| reader.read(index, count)),
                );
            }
            return histogram;
        };

        // `to` is a float histogram. `counts` are its explicit buckets.
        let mut counts = vec![0_u64; explicit_len];
        let mut add =
            |index: usize, count: u64| counts[index] = counts[index].saturating_add(count);
        let hdr_buckets = match float_histogram::explicit_bucket_count(from) {
            Some(from_explicit_len) => {
                let [from_bounds, bounds] =
                    [from, to].map(|definition| definition.buckets.bounds(definition.unit));
                let split = SplitBuckets::new(self.populated(), from_explicit_len);
                for (upper, count) in from_bounds.iter().chain([&f64::INFINITY]).zip(split.counts) {
                    add(bounds.partition_point(|bound| bound < upper), count);
                }
                split.hdr_buckets
            }
            None => {
                // `from` is an integer histogram, so derive the explicit counts from its HDR
                // buckets and their pieces.
                let bounds = to.buckets.bounds(to.unit);
                let integers = Definition { buckets: Buckets::Fixed(bounds), ..from.clone() };
                let histogram = self.converted(sum, &integers, &integers);
                let recorded = recorded_bounds(&integers);
                let mut below = 0;
                for (index, up_to) in histogram.counts().cumulative(&recorded).enumerate() {
                    // Integer histograms have no negative values.
                    let up_to = if bounds[index] < 0.0 { 0 } else { up_to.max(below) };
                    add(index, up_to - std::mem::replace(&mut below, up_to));
                }
                add(bounds.len(), histogram.count().saturating_sub(below));
                Vec::from_iter(self.populated().take_while(|bucket| bucket.0 < bucket_count))
            }
        };

        let sum = sum.exported(from.unit);
        // A time range without values has a sum of 0, even if the cumulative sum has become NaN.
        let sum = if counts.iter().all(|count| *count == 0) && sum.is_nan() { 0.0 } else { sum };
        SplitBuckets { counts, hdr_buckets: convert_buckets(hdr_buckets, from, to) }
            .histogram(to, sum)
    }

    /// Subtracts the cumulative value `earlier`, which has the definition `from`, from this one,
    /// which has the definition `to`, and converts the increase to `target`. Returns `None` unless
    /// this one has grown out of it, and both have a count at each bound of `target`.
    pub(crate) fn since(
        self,
        to: &Definition,
        (earlier, from): (&HistogramTotal, &Definition),
        target: &Definition,
    ) -> Option<HistogramSnapshot> {
        let convert = |total: &HistogramTotal, from: &Definition, to: &Definition| {
            can_convert(from, to).then(|| total.converted(total.cumulative_sum(from), from, to))
        };
        let are_integers = [from.kind, to.kind] == [Kind::Histogram; 2];
        if are_integers && to.unit != from.unit {
            return convert(&self.since_whole_units(to, earlier, from)?, to, target);
        }
        // The two are comparable only in the buckets that both have.
        let coarser = std::cmp::min_by_key(from.precision, to.precision, |it| it.figures());
        let common =
            Definition { precision: coarser, ..if are_integers { to } else { target }.clone() };
        let (before, now) = (convert(earlier, from, &common)?, convert(&self, to, &common)?);
        let increase = now.since(&before).ok()?;
        // After a reset, `since` returns all of `now`, so the counts do not add up.
        if increase.count().saturating_add(before.count()) != now.count() {
            return None;
        }
        let mut total = HistogramTotal::default();
        total.add(&float_histogram::cumulative_delta(&increase));
        convert(&total, &common, target)
    }

    /// Like [`HistogramTotal::since`], for a histogram that has switched to a finer unit.
    ///
    /// Where the engine has put the values of an earlier bucket depends on bounds that the log does
    /// not store. So they are taken from whichever buckets cover their range.
    fn since_whole_units(
        mut self,
        to: &Definition,
        earlier: &HistogramTotal,
        from: &Definition,
    ) -> Option<HistogramTotal> {
        let factor = Some(to.unit.divisor() / from.unit.divisor()).filter(|factor| *factor > 1)?;
        let (shape, bucket_count) = (shape_of(to.precision), bucket_count_of(from.precision));
        for (index, mut rest) in earlier.populated().take_while(|bucket| bucket.0 < bucket_count) {
            let (low, high) = bucket_range(from.precision, index);
            let [first, last] =
                [low, high].map(|value| shape.ordinal(value.saturating_mul(factor)));
            for count in self.counts.iter_mut().take(last + 1).skip(first) {
                let taken = rest.min(*count);
                (*count, rest) = (*count - taken, rest - taken);
            }
            if rest > 0 {
                return None;
            }
        }
        let (reader, first_piece) = (PieceReader::new(to), bucket_count_of(to.precision));
        for index in first_piece..self.used.end {
            let Some(piece) = reader.read(index, self.counts[index]) else { continue };
            self.counts[index] = piece.count.min(self.counts[shape.ordinal(piece.above.bound)]);
        }
        let earlier_sum = earlier.encoded_sum.saturating_mul(factor.into());
        self.encoded_sum = self.encoded_sum.checked_sub(earlier_sum)?;
        Some(self)
    }

    /// Converts a cumulative value to a histogram, whose minimum and maximum are derived from its
    /// buckets.
    pub(crate) fn histogram(&self, definition: &Definition) -> HistogramSnapshot {
        let sum = self.cumulative_sum(definition);
        match float_histogram::explicit_bucket_count(definition) {
            Some(explicit_len) => SplitBuckets::new(self.populated(), explicit_len)
                .histogram(definition, sum.exported(definition.unit)),
            None => self.converted(sum, definition, definition),
        }
    }
}

/// Whether [`HistogramTotal::converted`] accepts these definitions.
fn can_convert(from: &Definition, to: &Definition) -> bool {
    let [known, wanted] = [from, to].map(|definition| definition.buckets.bounds(definition.unit));
    from.kind != Kind::FloatHistogram
        || to.kind == Kind::FloatHistogram && wanted.iter().all(|bound| known.contains(bound))
}

/// Converts HDR buckets, given as `(bucket_index, count)`, to the precision and unit of `to`.
fn convert_buckets(
    buckets: Vec<(usize, u64)>,
    from: &Definition,
    to: &Definition,
) -> Vec<(usize, u64)> {
    let [from_divisor, to_divisor] = [from, to].map(|definition| definition.unit.divisor());
    if (from.precision, from_divisor) == (to.precision, to_divisor) {
        return buckets;
    }

    let mut converted_buckets: Vec<(usize, u64)> = Vec::new();
    for (bucket_index, count) in buckets {
        let (low, high) = bucket_range(from.precision, bucket_index);
        let value = (low as f64 + high as f64) / 2.0 * (to_divisor as f64 / from_divisor as f64);
        // Binary search for the target bucket that contains `value`, the source bucket's midpoint.
        let (mut index, mut last_candidate) = (0, bucket_count_of(to.precision) - 1);
        while index < last_candidate {
            let middle = (index + last_candidate) / 2;
            let is_before = (bucket_range(to.precision, middle).1 as f64) < value.floor();
            if is_before { index = middle + 1 } else { last_candidate = middle }
        }
        match converted_buckets.last_mut().filter(|last| last.0 == index) {
            Some(last) => last.1 = last.1.wrapping_add(count),
            None => converted_buckets.push((index, count)),
        }
    }
    converted_buckets
}
