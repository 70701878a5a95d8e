//! Histogram counts that are shared between snapshots and can be appended to without a copy.

use super::{Counts, Extremes, Shape};
use crate::prefetch;
use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

/// The maximum number of values in a log.
pub const LOG_VALUES: usize = 64;
/// The number of values in the first log of a histogram whose values are rare.
const SHORT_LOG_VALUES: usize = 16;
/// The value of [`Inner::claimed`] while no handle may append.
const CLOSED: usize = usize::MAX;
/// The value of [`Inner::lineage`] before a log is opened, and after the buckets are modified.
const NO_LINEAGE: u64 = 0;

/// A [`Counts`] with cheap clones.
///
/// Most histograms of a large program receive only a few values between two snapshots, and copying
/// their buckets each time would dominate the aggregator's work. Each clone, called a *handle*,
/// therefore consists of shared buckets plus a prefix of a shared, append-only *log* of values.
/// Appending does not affect other handles, because their prefixes stay the same. When the log is
/// full, it is merged into the buckets.
///
/// The methods of this type read the log directly. Dereferencing builds the merged buckets and
/// caches them in this handle.
pub struct SharedCounts {
    inner: Arc<Inner>,
    /// The number of logged values that belong to this handle.
    len: usize,
    merged: OnceLock<Box<Counts>>,
}

/// The buckets and the log that handles share.
///
/// All accesses are relaxed. An entry is written once, by the handle that claimed it, and is read
/// only through that handle and its later clones. Another thread can obtain one of those handles
/// only by synchronizing with the writer, and so sees the entry.
#[repr(C)]
struct Inner<Log: ?Sized = [AtomicU64]> {
    /// The number of log entries in use, or [`CLOSED`]. It is the first field so that it is
    /// adjacent to the `Arc`'s reference counts, which are accessed at the same time.
    claimed: AtomicUsize,
    /// Identifies a *lineage*: a chain of logs, each of which extends or follows the previous one.
    /// So each handle of a lineage holds a prefix of the same sequence of values.
    lineage: u64,
    /// The number of log entries that may be used.
    limit: usize,
    counts: Counts,
    log: Log,
}

impl From<Counts> for SharedCounts {
    fn from(counts: Counts) -> Self {
        SharedCounts::with_log::<0>(counts)
    }
}

impl SharedCounts {
    /// Wraps `counts`, and allocates a closed log of `VALUES` entries.
    fn with_log<const VALUES: usize>(counts: Counts) -> Self {
        let log = [const { AtomicU64::new(0) }; VALUES];
        let claimed = AtomicUsize::new(CLOSED);
        let inner = Arc::new(Inner { claimed, lineage: NO_LINEAGE, limit: 0, counts, log });
        SharedCounts { inner, len: 0, merged: OnceLock::new() }
    }

    /// Wraps an `empty` histogram for batches of about `batch_len` values.
    pub(crate) fn for_batches_of(empty: Counts, batch_len: usize) -> Self {
        if batch_len <= SHORT_LOG_VALUES / 4 {
            SharedCounts::with_log::<SHORT_LOG_VALUES>(empty)
        } else {
            SharedCounts::sized_for(empty, batch_len)
        }
    }

    /// Wraps `counts`, and allocates a log only if two batches of `batch_len` values would fit.
    fn sized_for(counts: Counts, batch_len: usize) -> Self {
        if batch_len <= LOG_VALUES / 2 {
            Self::with_log::<LOG_VALUES>(counts)
        } else {
            counts.into()
        }
    }

    /// The bucket layout.
    #[inline]
    pub fn shape(&self) -> Shape {
        self.inner.counts.shape()
    }

    /// The number of values.
    #[inline]
    pub fn count(&self) -> u64 {
        self.inner.counts.count() + self.len as u64
    }

    /// The sum of the values.
    #[inline]
    pub fn sum(&self) -> u128 {
        self.inner.counts.sum() + self.logged_from(0).map(u128::from).sum::<u128>()
    }

    /// The smallest and the largest value.
    #[inline]
    pub fn extremes(&self) -> Extremes {
        let mut extremes = self.inner.counts.extremes();
        for value in self.logged_from(0) {
            extremes.widen(Extremes::new(value, value));
        }
        extremes
    }

    /// Returns the size in bytes of the allocations that clones share, excluding the cached merged
    /// buckets.
    pub fn heap_bytes(&self) -> usize {
        // The two words are the `Arc`'s reference counts.
        2 * size_of::<usize>() + size_of_val(&*self.inner) + self.inner.counts.heap_bytes()
    }

    /// Writes the results of [`Counts::cumulative`] to `totals`, without merging the log. `totals`
    /// must have one zero for each bound.
    pub fn write_cumulative(&self, bounds: &[u64], totals: &mut [u64]) {
        let counts = &self.inner.counts;
        let first_from = |low| bounds.partition_point(|&bound| bound < low);
        for value in self.logged_from(0) {
            // The value counts like the lowest of its piece or bucket, so that merging changes no
            // result. Few buckets have a bound, so the piece is rarely needed.
            let mut index = first_from(counts.shape().bucket_of(value).0);
            if bounds.get(index).is_some_and(|&bound| bound < value)
                && let Some(split) = counts.splits().and_then(|splits| splits.exceeded_by(value))
            {
                index = first_from(split.bound + 1);
            }
            if let Some(total) = totals.get_mut(index) {
                *total += 1;
            }
        }
        let mut logged = 0;
        for (total, count) in totals.iter_mut().zip(counts.cumulative(bounds)) {
            logged += *total;
            *total = count + logged;
        }
    }

    /// Returns the values recorded since `earlier`. Returns `None` if `earlier` is not an earlier
    /// state of `self`, or if some of those values are no longer in the log.
    #[inline]
    pub fn logged_since(&self, earlier: &Self) -> Option<impl Iterator<Item = u64> + Clone> {
        let Inner { lineage, counts, .. } = &*self.inner;
        let start = if Arc::ptr_eq(&self.inner, &earlier.inner) {
            earlier.len
        } else if *lineage != NO_LINEAGE && *lineage == earlier.inner.lineage {
            usize::try_from(earlier.count().checked_sub(counts.count())?).ok()?
        } else {
            return None;
        };
        (start <= self.len).then(|| self.logged_from(start))
    }

    /// Whether both are clones of one handle, and therefore equal.
    #[inline]
    pub fn is_clone_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.inner, &other.inner) && self.len == other.len
    }

    /// Returns the shared buckets, and the values of this handle that they do not include.
    #[inline]
    pub fn parts(&self) -> (&Counts, impl Iterator<Item = u64> + Clone) {
        (&self.inner.counts, self.logged_from(0))
    }

    /// Returns the merged buckets without caching them.
    pub fn to_counts(&self) -> Cow<'_, Counts> {
        if self.len == 0 {
            return Cow::Borrowed(&self.inner.counts);
        }
        if let Some(merged) = self.merged.get() {
            return Cow::Borrowed(merged);
        }
        let mut counts = self.inner.counts.clone();
        record_log(&mut counts, &self.inner.log[..self.len]);
        Cow::Owned(counts)
    }

    /// Returns the merged buckets for modification, after copying them if they are shared.
    pub fn make_mut(&mut self) -> &mut Counts {
        // Pass a batch length that no log can hold, so that a copy is made without a log.
        &mut self.unshare(usize::MAX).counts
    }

    /// Records each value once.
    #[inline]
    pub(crate) fn record_all(&mut self, values: &[u64]) {
        if !self.try_append(values) {
            self.record_in_new_log(values);
        }
    }

    /// Appends `values` to the log. Returns `false` if they do not fit, or if this handle cannot
    /// [claim](Self::claim) the entries.
    #[inline]
    fn try_append(&mut self, values: &[u64]) -> bool {
        let (start, end) = (self.len, self.len + values.len());
        if end > self.inner.limit || !self.claim(end) {
            return false;
        }
        for (entry, &value) in self.inner.log[start..end].iter().zip(values) {
            entry.store(value, Ordering::Relaxed);
        }
        self.len = end;
        self.merged.take();
        true
    }

    /// Sets [`Inner::claimed`] to `end`. Returns `false` instead if the log is closed, or if
    /// another handle has appended beyond this handle's prefix.
    #[inline]
    fn claim(&self, end: usize) -> bool {
        let claimed = &self.inner.claimed;
        claimed.compare_exchange(self.len, end, Ordering::Relaxed, Ordering::Relaxed).is_ok()
    }

    /// Lengthens a short log, or else merges the log into the buckets. Then records `values`, in the new
    /// log if they fit.
    fn record_in_new_log(&mut self, values: &[u64]) {
        static NEXT_LINEAGE: AtomicU64 = AtomicU64::new(NO_LINEAGE + 1);
        // The new log continues the lineage only if this handle is the one that closes the old log.
        // Only one handle can do that, so a lineage never forks.
        let lineage = self.claim(CLOSED).then_some(self.inner.lineage);
        let had_buckets = self.inner.counts.count() > 0;
        let mut values = Cow::Borrowed(values);
        if self.inner.log.len() == SHORT_LOG_VALUES && self.len > 0 {
            values = self.logged_from(0).chain(values.iter().copied()).collect();
            *self = SharedCounts::with_log::<LOG_VALUES>(self.inner.counts.clone());
        }
        let values = &*values;
        let inner = self.unshare(values.len());
        // `Counts` saturates its totals, but `count` and `sum` add the logged values without a
        // check. So open a log only if those additions cannot overflow.
        let can_overflow =
            inner.counts.count() >= u64::MAX / 2 || inner.counts.sum() >= u128::MAX / 2;
        if can_overflow || values.len() > inner.log.len() {
            return inner.counts.record_all(values);
        }

        let capacity = inner.log.len();
        inner.limit = if capacity == SHORT_LOG_VALUES || (lineage.is_some() && had_buckets) {
            capacity
        } else if inner.counts.count() == 0 {
            // Buckets take several times the memory of a log, and a rare event may never need them.
            staggered_limit(values, capacity / 2, capacity)
        } else {
            staggered_limit(values, 0, capacity)
        };
        inner.lineage = lineage.unwrap_or_else(|| NEXT_LINEAGE.fetch_add(1, Ordering::Relaxed));
        *inner.claimed.get_mut() = 0;
        let is_appended = self.try_append(values);
        debug_assert!(is_appended, "the new log has space for the values");
    }

    /// Copies the buckets if they are shared, merges the log into them and closes the log. A copy
    /// is sized for batches of `batch_len` values.
    fn unshare(&mut self, batch_len: usize) -> &mut Inner {
        if Arc::get_mut(&mut self.inner).is_none() {
            *self = SharedCounts::sized_for(self.to_counts().into_owned(), batch_len);
        }
        self.merged.take();
        let inner = Arc::get_mut(&mut self.inner).expect("the counts have just been unshared");
        record_log(&mut inner.counts, &inner.log[..std::mem::take(&mut self.len)]);
        *inner.claimed.get_mut() = CLOSED;
        inner.lineage = NO_LINEAGE;
        inner
    }

    /// [Prefetches](prefetch) the reference counts, the totals and the next log entry.
    #[inline]
    pub fn prefetch(&self) {
        prefetch::reference_counts(&self.inner);
        prefetch::value(&self.inner.counts);
        if let Some(next) = self.inner.log.get(self.len) {
            prefetch::value(next);
        }
    }

    /// [Prefetches](prefetch) what it takes to clone or drop this handle.
    #[inline]
    pub fn prefetch_reference_counts(&self) {
        prefetch::reference_counts(&self.inner);
    }

    /// [Prefetches](prefetch) the buckets, unless new values go to a log.
    #[inline]
    pub fn prefetch_buckets(&self) {
        if self.inner.log.is_empty() {
            self.inner.counts.prefetch();
        }
    }

    /// Returns this handle's logged values, from the index `start` on.
    #[inline]
    fn logged_from(&self, start: usize) -> impl Iterator<Item = u64> + Clone + use<'_> {
        self.inner.log[start..self.len].iter().map(|entry| entry.load(Ordering::Relaxed))
    }
}

/// Returns the number of entries, from `least` to `most`, that an early log of a lineage may use. The
/// log begins with `values`.
///
/// When a log fills up, the histogram's buckets are copied, which doubles their memory for one
/// snapshot. The limit is a hash of the values, so that histograms with equal rates are not all
/// copied in the same snapshot.
fn staggered_limit(values: &[u64], least: usize, most: usize) -> usize {
    // Fibonacci hashing: the multiplier is 2⁶⁴ divided by the golden ratio.
    let mix = |hash: u64, value: &u64| (hash ^ value).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let hash = values.iter().fold(0, mix) >> 32;
    let least = least.max(values.len());
    least + hash as usize % (most - least + 1)
}

/// Records each value of `log` in `counts`.
fn record_log(counts: &mut Counts, log: &[AtomicU64]) {
    if !log.is_empty() {
        let mut values = [0; LOG_VALUES];
        for (value, entry) in values.iter_mut().zip(log) {
            *value = entry.load(Ordering::Relaxed);
        }
        counts.record_all(&values[..log.len()]);
    }
}

impl Deref for SharedCounts {
    type Target = Counts;

    #[inline]
    fn deref(&self) -> &Counts {
        if self.len == 0 {
            return &self.inner.counts;
        }
        self.merged.get_or_init(|| Box::new(self.to_counts().into_owned()))
    }
}

impl Clone for SharedCounts {
    #[inline]
    fn clone(&self) -> Self {
        SharedCounts { inner: self.inner.clone(), len: self.len, merged: OnceLock::new() }
    }
}

impl PartialEq for SharedCounts {
    fn eq(&self, other: &Self) -> bool {
        self.is_clone_of(other) || self.to_counts() == other.to_counts()
    }
}

impl fmt::Debug for SharedCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_counts().fmt(f)
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests {
    use super::*;

    /// Updates old clones as well as the newest, so that several handles compete for one log.
    #[test]
    fn every_clone_equals_a_plain_histogram_of_its_own_values() {
        // A xorshift generator with an arbitrary seed.
        let mut state = 0x2545_F491_4F6C_DD1D_u64;
        let mut random = move |below: u64| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state % below
        };
        let bounds = [0, 255, 256, 1_000, 1 << 20, 1 << 40, u64::MAX];
        // How often `logged_since` found the new values in the log.
        let mut logged = 0;
        for round in 0..40 {
            let shape = Shape::new(1 + round % 2);
            // Each handle, with a plain histogram of the same values.
            let mut handles =
                vec![(SharedCounts::for_batches_of(Counts::new(shape), 1), Counts::new(shape))];
            for _ in 0..100 {
                // Pick the last handle half of the time, and otherwise a random one.
                let index = handles.len() - 1 - (random(handles.len() as u64) * random(2)) as usize;
                let earlier = (random(3) > 0).then(|| handles[index].clone());
                let (shared, plain) = &mut handles[index];
                let len = if random(8) == 0 { random(100) } else { random(6) };
                let values: Vec<_> = (0..len).map(|_| random(u64::MAX) >> random(64)).collect();
                if random(20) == 0 {
                    let weight = if random(10) == 0 { u64::MAX - 100_000 } else { 3 };
                    shared.make_mut().record_n(7, weight);
                    plain.record_n(7, weight);
                }
                shared.record_all(&values);
                plain.record_all(&values);
                if let Some(since) = earlier.as_ref().and_then(|(old, _)| shared.logged_since(old))
                {
                    assert!(since.eq(values));
                    logged += 1;
                }
                if random(4) == 0 {
                    assert_eq!(**shared, *plain);
                }
                handles.splice(index..index, earlier);
            }
            for (shared, plain) in &handles {
                assert_eq!((shared.count(), shared.sum()), (plain.count(), plain.sum()));
                assert_eq!(shared.extremes(), plain.extremes());
                let mut totals = vec![0; bounds.len()];
                shared.write_cumulative(&bounds, &mut totals);
                assert!(plain.cumulative(&bounds).eq(totals));
                assert_eq!((&*shared.to_counts(), &**shared), (plain, plain));
            }
        }
        // Make sure that the comparison with `logged_since` ran often enough to be meaningful.
        assert!(logged > 500, "{logged}");
    }

    #[test]
    fn new_values_stay_in_the_log_and_logs_fill_at_different_times() {
        let mut handles = vec![SharedCounts::from(Counts::new(Shape::DEFAULT)); 600];
        let mut max_copies = 0;
        for round in 0..20 {
            let mut copies = 0;
            for (index, counts) in (0..).zip(&mut handles) {
                let earlier = counts.clone();
                let values = Vec::from_iter((0..10).map(|n| 1_000 * (index + round + n)));
                counts.record_all(&values);
                if round > 0 {
                    assert!(counts.logged_since(&earlier).unwrap().eq(values));
                    let had_buckets = earlier.inner.counts.count() > 0;
                    copies +=
                        usize::from(had_buckets && !Arc::ptr_eq(&counts.inner, &earlier.inner));
                }
            }
            max_copies = max_copies.max(copies);
        }
        // A log holds six batches of ten values, so about a sixth of the 600 histograms should be
        // copied in each round.
        assert!((100..150).contains(&max_copies), "{max_copies}");
    }

    #[test]
    fn a_histogram_with_few_values_has_no_buckets() {
        for first in 0..200 {
            let mut counts = SharedCounts::for_batches_of(Counts::new(Shape::DEFAULT), 1);
            for value in first..first + LOG_VALUES as u64 / 2 {
                counts.record_all(&[value]);
            }
            assert_eq!(counts.parts().0.heap_bytes(), 0, "from {first}");
        }
    }

    #[test]
    fn a_sibling_with_the_same_count_is_not_a_prefix() {
        let mut left = SharedCounts::from(Counts::new(Shape::DEFAULT));
        // Sharing the counts makes the next update copy them, and the copy gets a log.
        let _empty = left.clone();
        left.record_all(&[1]);
        let mut right = left.clone();
        for _ in 0..3 * LOG_VALUES {
            let earlier = [left.clone(), right.clone()];
            left.record_all(&[2]);
            right.record_all(&[3]);
            if earlier[0] != earlier[1] {
                assert!(left.logged_since(&earlier[1]).is_none());
                assert!(right.logged_since(&earlier[0]).is_none());
            }
        }
    }
}
