//! The histogram type of queries: a count, a sum and sparse buckets.
//!
//! All values are `f64`, so that histograms can be added, subtracted and scaled. The [`Layout`] of
//! the buckets can be that of an HDR histogram, exponential, or a list of explicit bounds.

mod cuts;
mod layout;
mod quantile;
mod sum;
mod trim;
mod views;

pub use layout::Layout;
pub(crate) use layout::MergeOutcome;
pub(crate) use sum::HistogramSum;
pub use views::explicit_distribution;

use std::fmt;
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;

/// A histogram bucket. The layout determines whether a value exactly on a bound belongs to this
/// bucket or to its neighbor.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bucket {
    /// The lower bound.
    pub lower: f64,
    /// The upper bound.
    pub upper: f64,
    /// The number of observations, which can be fractional after scaling.
    pub count: f64,
}

impl Bucket {
    /// Returns `true` if the bucket contains zero or has it as a bound.
    fn has_zero(&self) -> bool {
        self.lower <= 0.0 && self.upper >= 0.0
    }
}

/// A histogram value in a query, such as the output of `rate` on a histogram or the input of
/// `histogram_quantile`.
///
/// ```
/// use tachometer::query::{Bucket, Distribution};
/// let bucket = |lower, upper, count| Bucket { lower, upper, count };
/// let mut latency = Distribution::new(4.0, 6.0, vec![bucket(0.0, 1.0, 2.0), bucket(1.0, 3.0, 2.0)]);
/// assert_eq!(latency.quantile(0.75), 2.0);
/// latency.add(&Distribution::new(4.0, 2.0, vec![bucket(0.0, 1.0, 4.0)]));
/// assert_eq!((latency.count(), latency.sum(), latency.fraction(0.0, 1.0)), (8.0, 8.0, 0.75));
/// ```
#[derive(Clone, Debug, Default)]
pub struct Distribution {
    count: f64,
    sum: f64,
    /// Ascending and not overlapping.
    buckets: Vec<Bucket>,
    layout: Layout,
    /// Whether this is a gauge histogram rather than a cumulative one.
    is_gauge: bool,
    /// A second set of buckets for the same values, if the histogram has both explicit bounds and
    /// HDR buckets; see [`views`]. A hidden view never has a hidden view itself.
    hidden_view: Option<Box<Distribution>>,
}

impl PartialEq for Distribution {
    /// Compares the count, sum, buckets and layout. Two NaN sums are considered equal.
    fn eq(&self, other: &Distribution) -> bool {
        let same = |a: f64, b: f64| a == b || (a.is_nan() && b.is_nan());
        same(self.count, other.count)
            && same(self.sum, other.sum)
            && self.buckets == other.buckets
            && self.layout == other.layout
    }
}

impl Distribution {
    /// Creates a distribution from buckets in any order.
    ///
    /// `count` is passed separately because it includes observations of NaN, which are in no
    /// bucket. Overlapping buckets are merged. Empty buckets and buckets whose bounds are out of
    /// order are dropped.
    pub fn new(count: f64, sum: f64, mut buckets: Vec<Bucket>) -> Self {
        let is_valid = |bucket: &Bucket| (bucket.lower <= bucket.upper) & (bucket.count != 0.0);
        // Sources usually pass sorted, disjoint, non-empty buckets, which need no further work.
        // Check for that case first, with `&` instead of `&&` to avoid branches.
        let mut is_normalized = true;
        let mut previous_upper = f64::NEG_INFINITY;
        for bucket in &buckets {
            is_normalized &= is_valid(bucket) & (previous_upper < bucket.lower);
            previous_upper = bucket.upper;
        }
        if is_normalized {
            return Distribution { count, sum, buckets, ..Distribution::default() };
        }

        buckets.retain(is_valid);
        let ascending =
            |a: &Bucket, b: &Bucket| a.upper < b.lower || precedes(a, b) && !overlap(a, b);
        if !buckets.is_sorted_by(ascending) {
            buckets.sort_by(|a, b| a.lower.total_cmp(&b.lower).then(a.upper.total_cmp(&b.upper)));
            let mut merged = Vec::with_capacity(buckets.len());
            for bucket in buckets {
                push_or_merge(&mut merged, bucket);
            }
            buckets = merged;
        }
        Distribution { count, sum, buckets, ..Distribution::default() }
    }

    /// Creates a Prometheus native histogram with the given schema (−4 to 8).
    ///
    /// `zero` is the threshold of the zero bucket, and `zero_count` is its count. `positive` and
    /// `negative` contain pairs of a bucket index and a count. With schema 0, index 1 is the bucket
    /// from 1 to 2, or from −2 to −1.
    ///
    /// ```
    /// use tachometer::query::Distribution;
    /// let latency = Distribution::exponential(4.0, 5.0, 0, (0.0, 0.0), [(0, 1.0), (1, 2.0), (2, 1.0)], []);
    /// assert_eq!(latency.quantile(0.5), 2f64.sqrt());
    /// ```
    pub fn exponential(
        count: f64,
        sum: f64,
        schema: i32,
        (zero, zero_count): (f64, f64),
        positive: impl IntoIterator<Item = (i32, f64)>,
        negative: impl IntoIterator<Item = (i32, f64)>,
    ) -> Self {
        let schema = schema.clamp(-4, 8);
        let to_bucket = |(index, count): (i32, f64)| Bucket {
            lower: layout::exponential_bound(schema, i64::from(index) - 1),
            upper: layout::exponential_bound(schema, i64::from(index)),
            count,
        };
        let negate =
            |bucket: Bucket| Bucket { lower: -bucket.upper, upper: -bucket.lower, ..bucket };
        let positive = positive.into_iter().map(to_bucket);
        let negative = negative.into_iter().map(to_bucket).map(negate);
        let mut buckets: Vec<_> = negative.chain(positive).collect();
        buckets.push(Bucket { lower: -zero, upper: zero, count: zero_count });
        let layout = Layout::Exponential { schema, zero };
        Distribution { layout, ..Distribution::new(count, sum, buckets) }
    }

    /// Creates a histogram from ascending upper bounds and the count of each bucket. The last count
    /// is for the values above the highest bound.
    pub fn custom(
        count: f64,
        sum: f64,
        bounds: impl Into<Arc<[f64]>>,
        counts: impl IntoIterator<Item = f64>,
    ) -> Self {
        let bounds = bounds.into();
        let buckets = counts.into_iter().enumerate().map(|(index, count)| {
            let (lower, upper) = layout::custom_bounds(&bounds, index);
            Bucket { lower, upper, count }
        });
        let buckets = buckets.collect();
        Distribution { layout: Layout::Custom(bounds), ..Distribution::new(count, sum, buckets) }
    }

    /// Converts a histogram from a snapshot, scaled to its exported unit (for example, nanoseconds
    /// become seconds). A histogram with explicit bounds also has HDR buckets. The result uses the
    /// HDR buckets if they cover all values, and otherwise the explicit buckets.
    pub fn of_snapshot(histogram: &HistogramSnapshot) -> Self {
        let buckets = cuts::hdr_buckets(histogram);
        let Some(explicit) = histogram.explicit() else {
            return Distribution::new(histogram.count() as f64, histogram.sum_exported(), buckets);
        };

        // Convert the cumulative counts to a count for each bucket.
        let mut counts = [explicit.cumulative(), &[explicit.count()]].concat();
        for index in (1..counts.len()).rev() {
            counts[index] = counts[index].saturating_sub(counts[index - 1]);
        }
        explicit_distribution(explicit.bounds(), &counts, explicit.sum(), buckets)
    }

    /// Marks this as a gauge histogram, as opposed to a cumulative one.
    pub fn gauge(mut self) -> Self {
        self.is_gauge = true;
        self
    }

    /// Returns `true` if this is a gauge histogram.
    pub fn is_gauge(&self) -> bool {
        self.is_gauge
    }

    /// Returns the bucket layout.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Estimates the memory that the histogram uses.
    pub fn bytes(&self) -> usize {
        let hidden = self.hidden_view.as_deref().map_or(0, Distribution::bytes);
        // The constant approximates the fixed size of a distribution.
        64 + self.buckets.capacity() * size_of::<Bucket>() + hidden
    }

    /// Returns the number of observations.
    pub fn count(&self) -> f64 {
        self.count
    }

    /// Returns the sum of all observations.
    pub fn sum(&self) -> f64 {
        self.sum
    }

    /// Returns the populated buckets, in ascending order.
    pub fn buckets(&self) -> &[Bucket] {
        &self.buckets
    }

    /// Adds the observations of `other`.
    ///
    /// If the layouts differ, the result has the coarser one. If they are incompatible, overlapping
    /// buckets are merged.
    pub fn add(&mut self, other: &Distribution) {
        self.combine(other, 1.0);
    }

    /// Subtracts the observations of `other`. Layouts are reconciled as in [`Distribution::add`].
    pub fn sub(&mut self, other: &Distribution) {
        self.combine(other, -1.0);
    }

    /// Adds `other` multiplied by `sign`. If the layouts are incompatible, switches to
    /// [`Layout::Free`], which is compatible with every layout.
    fn combine(&mut self, other: &Distribution, sign: f64) {
        if self.merge(other, sign) == MergeOutcome::Incompatible {
            self.layout = Layout::Free;
            self.merge(other, sign);
        }
    }

    /// Multiplies all counts and the sum.
    pub fn scale(&mut self, factor: f64) {
        self.count *= factor;
        self.sum *= factor;
        for bucket in &mut self.buckets {
            bucket.count *= factor;
        }
        if let Some(hidden) = &mut self.hidden_view {
            hidden.scale(factor);
        }
    }

    /// Divides all counts and the sum. As in Prometheus, division by zero removes all buckets
    /// except the zero bucket of an exponential layout. That bucket's count is NaN if it was empty.
    pub(crate) fn divide(&mut self, divisor: f64) {
        self.count /= divisor;
        self.sum /= divisor;
        for bucket in &mut self.buckets {
            bucket.count /= divisor;
        }
        if let Some(hidden) = &mut self.hidden_view {
            hidden.divide(divisor);
        }
        if divisor == 0.0 {
            let zero_bucket = self.buckets.iter().find(|bucket| bucket.has_zero());
            let count = zero_bucket.map_or(f64::NAN, |bucket| bucket.count);
            self.buckets.clear();
            if let Layout::Exponential { zero, .. } = self.layout {
                self.buckets.push(Bucket { lower: -zero, upper: zero, count });
            }
        }
    }

    /// Drops buckets that have become empty.
    pub fn compact(&mut self) {
        self.buckets.retain(|bucket| bucket.count != 0.0);
        if let Some(hidden) = &mut self.hidden_view {
            hidden.compact();
        }
    }

    /// Adds `other` multiplied by `sign`. Does nothing if the layouts are incompatible.
    pub(crate) fn merge(&mut self, other: &Distribution, sign: f64) -> MergeOutcome {
        if let Some(bounds) = self.shared_bounds(other) {
            return self.merge_views(other, sign, &bounds);
        }
        self.hidden_view = None;
        self.merge_visible(other, sign)
    }

    /// Like [`Distribution::merge`], but ignores hidden views.
    fn merge_visible(&mut self, other: &Distribution, sign: f64) -> MergeOutcome {
        let (outcome, other_buckets) = layout::reconcile(self, other);
        if outcome == MergeOutcome::Incompatible {
            return outcome;
        }
        self.count += sign * other.count;
        self.sum += sign * other.sum;
        let same = |(a, b): (&Bucket, &Bucket)| a.lower == b.lower && a.upper == b.upper;
        let is_same_length = self.buckets.len() == other_buckets.len();
        if is_same_length && self.buckets.iter().zip(&*other_buckets).all(same) {
            for (existing, added) in self.buckets.iter_mut().zip(&*other_buckets) {
                existing.count += sign * added.count;
            }
            return outcome;
        }

        // Most buckets usually occur in both lists. Allow for a few that do not.
        let mut merged = Vec::with_capacity(self.buckets.len().max(other_buckets.len()) + 8);
        let mut existing = self.buckets.iter().peekable();
        for added in &*other_buckets {
            while let Some(earlier) = existing.next_if(|bucket| precedes(bucket, added)) {
                push_or_merge(&mut merged, *earlier);
            }
            push_or_merge(&mut merged, Bucket { count: sign * added.count, ..*added });
        }
        for remaining in existing {
            push_or_merge(&mut merged, *remaining);
        }
        self.buckets = merged;
        outcome
    }

    /// Returns `true` if a cumulative histogram was reset between `earlier` and `self`. A reset
    /// shows as a count that has decreased, or as buckets that have become finer.
    pub fn is_reset_of(&self, earlier: &Distribution) -> bool {
        match self.shared_bounds(earlier) {
            Some(bounds) => self.at_bounds(&bounds).has_decreased(&earlier.at_bounds(&bounds)),
            None => self.has_decreased(earlier),
        }
    }

    /// Like [`Distribution::is_reset_of`], but ignores hidden views.
    fn has_decreased(&self, earlier: &Distribution) -> bool {
        use Layout::{Custom, Exponential};
        if self.count < earlier.count {
            return true;
        }
        match (&self.layout, &earlier.layout) {
            (a, b) if a == b => any_bucket_decreased(&self.buckets, &earlier.buckets),
            // Without a reset, buckets can only become coarser and the zero bucket only wider.
            (Exponential { schema: a, zero: zero_a }, Exponential { schema: b, zero: zero_b })
                if a > b || zero_a < zero_b =>
            {
                true
            }
            (Exponential { .. }, Exponential { .. }) | (Custom(_), Custom(_)) => {
                let mut current = self.clone();
                let layout = &self.layout;
                let (_, earlier_buckets) = layout::reconcile(&mut current, earlier);
                // If the zero bucket had to be widened, its threshold lies inside a populated
                // bucket. Prometheus treats that as a reset.
                let has_widened = matches!(layout, Exponential { .. }) && current.layout != *layout;
                has_widened || any_bucket_decreased(&current.buckets, &earlier_buckets)
            }
            (Custom(_), Exponential { .. }) | (Exponential { .. }, Custom(_)) => true,
            _ => any_bucket_decreased(&self.buckets, &earlier.buckets),
        }
    }
}

/// Returns `true` if the count of any bucket has decreased. One layout may be finer than the other.
fn any_bucket_decreased(current: &[Bucket], earlier: &[Bucket]) -> bool {
    let mut rest = current;
    for bucket in earlier {
        // Sum the current buckets that lie within this earlier bucket, and the next current bucket
        // if it overlaps. That next bucket stays in `rest`, as it may span more earlier buckets.
        let ending_before = rest.iter().take_while(|current| current.upper < bucket.upper).count();
        let contained =
            rest[..ending_before].iter().filter(|current| current.lower >= bucket.lower);
        let mut count: f64 = contained.map(|current| current.count).sum();
        rest = &rest[ending_before..];
        let overlaps =
            |current: &&Bucket| current.lower < bucket.upper || current.lower == bucket.lower;
        if let Some(last) = rest.first().filter(overlaps) {
            count += last.count;
        }
        if count < bucket.count {
            return true;
        }
    }
    false
}

/// Formats the histogram as Prometheus does: `{count:10, sum:10, (0.5,1]:10}`.
impl fmt::Display for Distribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = |value| crate::number::general(value, None);
        write!(f, "{{count:{}, sum:{}", number(self.count), number(self.sum))?;
        for Bucket { lower, upper, count } in &self.buckets {
            let open = if *lower < 0.0 { '[' } else { '(' };
            let close = if *upper > 0.0 { ']' } else { ')' };
            let [lower, upper, count] = [lower, upper, count].map(|value| number(*value));
            write!(f, ", {open}{lower},{upper}{close}:{count}")?;
        }
        f.write_str("}")
    }
}

/// Returns `true` if `a` sorts before `b`, by lower bound and then by upper bound.
fn precedes(a: &Bucket, b: &Bucket) -> bool {
    (a.lower, a.upper) < (b.lower, b.upper)
}

/// Returns `true` if two buckets overlap. `next` must not start before `last`.
fn overlap(last: &Bucket, next: &Bucket) -> bool {
    next.lower < last.upper || next.lower == last.lower || next.upper == last.upper
}

/// Appends `next`, or merges it into the last bucket if the two overlap.
fn push_or_merge(buckets: &mut Vec<Bucket>, next: Bucket) {
    match buckets.last_mut().filter(|last| overlap(last, &next)) {
        Some(last) => {
            last.upper = last.upper.max(next.upper);
            last.count += next.count;
        }
        None => buckets.push(next),
    }
}
