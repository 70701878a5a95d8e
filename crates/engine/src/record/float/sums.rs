//! Sums in the threads' shards that belong to no registry, and that can be read at any time.
//!
//! Creating one cannot fail. When the process runs short of slots, new sums are kept behind a mutex instead.

use super::bounds::Bounds;
use crate::limits::{DEFAULT_CUT_TIMEOUT, MAX_SCALARS};
use crate::tell::{Level, tell};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::record::{Access, Update, try_add, try_add_float, try_observe};
use tachometer_kernel::slots::{Class, Range};
use tachometer_kernel::sync::held::Held;
use tachometer_kernel::{locks, retire};

/// Above every gate, so that no fast path accepts it.
const NO_SLOT: u32 = MAX_SCALARS as u32;
/// Only a cut frees what was retired. If no engine makes one, a registration does after this many words.
const MOST_RETIRED: usize = 1 << 14;

/// Relaxed: it only decides when to make an additional cut.
static RETIRED: AtomicUsize = AtomicUsize::new(0);

/// Notes that about `words` words of memory are waiting for a cut.
pub(super) fn note_retired(words: usize) {
    RETIRED.fetch_add(words, Ordering::Relaxed);
}

/// Frees what was retired, if that is much.
pub(super) fn reclaim_if_due() {
    if RETIRED.load(Ordering::Relaxed) >= MOST_RETIRED {
        RETIRED.store(0, Ordering::Relaxed);
        locks::cut(&mut locks::cutter(), DEFAULT_CUT_TIMEOUT);
    }
}

/// Neighbouring counters, the first of which may be a float cell.
#[derive(Debug)]
struct Words {
    /// The first slot, or [`NO_SLOT`].
    slot: u32,
    len: u32,
    /// The values, if there are no slots.
    locked: Option<Box<Mutex<Vec<u64>>>>,
}

impl Words {
    fn new(len: usize, has_float: bool) -> Words {
        reclaim_if_due();
        let fits = len <= usize::from(u16::MAX);
        match fits.then(|| locks::setup().allot_sums(len, has_float)).flatten() {
            Some(range) => Words { slot: range.slot as u32, len: len as u32, locked: None },
            None => {
                static WARNED: Once = Once::new();
                let message = "per-thread storage for counters and buckets is full, so further ones take a \
                     lock for each update; remove series that are no longer needed";
                WARNED.call_once(|| tell(Level::Warn, message));
                Words { slot: NO_SLOT, len: 0, locked: Some(Box::new(Mutex::new(vec![0; len]))) }
            }
        }
    }

    fn locked(&self) -> Option<MutexGuard<'_, Vec<u64>>> {
        self.locked.as_ref().map(|words| words.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn slots(&self) -> std::ops::Range<usize> {
        self.slot as usize..(self.slot + self.len) as usize
    }

    /// Adds `float` to the first word and each count to the word at its offset, as one update.
    fn add(&self, float: Option<f64>, counts: impl IntoIterator<Item = (usize, u64)>) {
        if let Some(mut words) = self.locked() {
            if let Some(value) = float {
                words[0] = (f64::from_bits(words[0]) + value).to_bits();
            }
            return counts.into_iter().for_each(|(at, n)| words[at] = words[at].wrapping_add(n));
        }
        let access = Access::enter();
        if let Some(value) = float {
            access.apply(Update::AddFloat { slot: self.slot, value });
        }
        for (at, n) in counts {
            access.apply(Update::Add { slot: self.slot + at as u32, n });
        }
    }

    /// The first word.
    fn first(&self) -> u64 {
        self.locked().map_or_else(|| locks::cutter().latest(self.slot as usize), |words| words[0])
    }

    /// All words, with each update in all of them or in none, unless a thread is stuck.
    fn all(&self) -> Vec<u64> {
        if let Some(words) = self.locked() {
            return words.clone();
        }
        match self.drain() {
            (cutter, true) => self.slots().map(|slot| cutter.scalar(slot)).collect(),
            (cutter, false) => self.slots().map(|slot| cutter.latest(slot)).collect(),
        }
    }

    /// Makes a cut if these words have pending updates. Also returns whether the totals now have all that had finished.
    fn drain(&self) -> (Held<'static, Cutter>, bool) {
        let mut cutter = locks::cutter();
        let is_drained = !self.slots().any(|slot| cutter.is_pending(slot))
            || locks::cut(&mut cutter, DEFAULT_CUT_TIMEOUT).is_complete();
        (cutter, is_drained)
    }
}

impl Drop for Words {
    fn drop(&mut self) {
        if self.locked.is_none() {
            let slots = self.slots();
            retire(Range { class: Class::Scalar, slot: slots.start, len: slots.len() });
            note_retired(slots.len());
        }
    }
}

/// A sum of integers, which wraps at 2⁶⁴.
#[derive(Debug)]
pub struct IntSum(Words);

impl Default for IntSum {
    fn default() -> Self {
        IntSum(Words::new(1, false))
    }
}

impl IntSum {
    /// Adds `n`.
    #[inline(always)]
    pub fn add(&self, n: u64) {
        if !try_add(self.0.slot, n) {
            self.add_slowly(n);
        }
    }

    #[cold]
    #[inline(never)]
    fn add_slowly(&self, n: u64) {
        self.0.add(None, [(0, n)]);
    }

    /// The sum of all additions that happen before the call.
    pub fn get(&self) -> u64 {
        self.0.first()
    }

    /// Starts again from zero.
    pub fn reset(&self) {
        match self.0.locked() {
            Some(mut words) => words[0] = 0,
            None => locks::cutter().clear(self.0.slot as usize),
        }
    }
}

/// A sum of floats. Each thread rounds its own part.
#[derive(Debug)]
pub struct FloatSum(Words);

impl Default for FloatSum {
    fn default() -> Self {
        FloatSum(Words::new(1, true))
    }
}

impl FloatSum {
    /// Adds `value`.
    #[inline(always)]
    pub fn add(&self, value: f64) {
        if !try_add_float(self.0.slot, value) {
            self.add_slowly(value);
        }
    }

    #[cold]
    #[inline(never)]
    fn add_slowly(&self, value: f64) {
        self.0.add(Some(value), []);
    }

    /// The sum of all additions that happen before the call.
    pub fn get(&self) -> f64 {
        f64::from_bits(self.0.first())
    }

    /// Starts again from zero.
    pub fn reset(&self) {
        match self.0.locked() {
            Some(mut words) => words[0] = 0,
            None => self.0.drain().0.clear(self.0.slot as usize),
        }
    }
}

/// The sum of some values, and their number in each bucket. The last bucket is that of `+Inf`.
#[derive(Debug)]
pub struct BucketSums {
    words: Words,
    bounds: Arc<Bounds>,
}

impl BucketSums {
    /// Creates empty buckets.
    pub fn new(bounds: Arc<Bounds>) -> BucketSums {
        BucketSums { words: Words::new(bounds.as_slice().len() + 2, true), bounds }
    }

    /// The bounds of all buckets but the last.
    #[inline]
    pub fn bounds(&self) -> &Arc<Bounds> {
        &self.bounds
    }

    /// Adds one value.
    #[inline(always)]
    pub fn observe(&self, value: f64) {
        let offset = self.bounds.bucket(value) + 1;
        // An offset that does not fit belongs to words without a slot.
        if !try_observe(self.words.slot, offset as u16, value) {
            self.observe_slowly(offset, value);
        }
    }

    #[cold]
    #[inline(never)]
    fn observe_slowly(&self, offset: usize, value: f64) {
        self.words.add(Some(value), [(offset, 1)]);
    }

    /// Adds values that were counted elsewhere, as one update. `counts` has one entry for each bucket.
    pub fn add(&self, sum: f64, counts: impl IntoIterator<Item = u64>) {
        let counts = (1..=self.bounds.as_slice().len() + 1).zip(counts);
        self.words.add(Some(sum), counts.filter(|(_, n)| *n != 0));
    }

    /// The sum, without the cut that [`BucketSums::read`] may need.
    pub fn sum(&self) -> f64 {
        f64::from_bits(self.words.first())
    }

    /// The number of values, without the cut that [`BucketSums::read`] may need.
    pub fn count(&self) -> u64 {
        if let Some(words) = self.words.locked() {
            return words[1..].iter().fold(0, |count, n| count.wrapping_add(*n));
        }
        let cutter = locks::cutter();
        self.words.slots().skip(1).map(|slot| cutter.latest(slot)).fold(0, u64::wrapping_add)
    }

    /// The sum, the count, and each bound with the number of values up to it, all of the same observations.
    pub fn read(&self) -> (f64, u64, Vec<(f64, u64)>) {
        let words = self.words.all();
        let mut count = 0u64;
        let cumulative = self.bounds.as_slice().iter().zip(&words[1..]).map(|(bound, n)| {
            count = count.wrapping_add(*n);
            (*bound, count)
        });
        let cumulative = cumulative.collect();
        (f64::from_bits(words[0]), count.wrapping_add(words[words.len() - 1]), cumulative)
    }
}
