//! A few words that are replaced together, such as the readings of several clocks.

use crate::sync::weaken::{Site, is_weakened, order};
use crate::sync::{AtomicU64, Ordering, fence};
use std::sync::Arc;

/// The key of a record without a value.
const PENDING: u64 = u64::MAX;

/// `W` words, which begin as zeros. The first is the *key*, such as a time. It is less than `u64::MAX`,
/// and differs between any two values that are written during one read, or just before it.
///
/// - **Write:** make the key pending · release fence · store the other words · store the key (release).
/// - **Read:** load the key (acquire) · load the other words · acquire fence · load the key again.
///
/// # Correctness
///
/// **A reader gets a whole value or none.** Its first load acquires the write of that key, so no word is
/// older. If a word is newer, the fences synchronize. The second load then returns the pending key or
/// a later one, and the reader discards the value.
#[derive(Debug)]
pub struct Record<const W: usize>([AtomicU64; W]);

impl<const W: usize> Default for Record<W> {
    fn default() -> Self {
        Record(std::array::from_fn(|_| AtomicU64::new(0)))
    }
}

impl<const W: usize> Record<W> {
    /// Leaves the record without a value until the next [`Record::write`].
    #[inline(always)]
    pub fn set_pending(&self) {
        // Relaxed: the fence in `fill` orders this before the new words.
        self.0[0].store(PENDING, Ordering::Relaxed);
    }

    /// Replaces the value. Writes must not overlap; if they do, their words can be mixed.
    #[inline(always)]
    pub fn write(&self, value: [u64; W]) {
        self.set_pending();
        self.fill(value);
    }

    /// Like [`Record::write`] for competing threads. Does nothing while another thread writes: only one
    /// of them can replace a key that is not pending.
    pub fn try_write(&self, value: [u64; W]) {
        let claim = |key| (key != PENDING || is_weakened(Site::RecordClaim)).then_some(PENDING);
        // Acquire: pairs with the release in `fill`, so that these words follow the last writer's.
        if self.0[0].fetch_update(Ordering::Acquire, Ordering::Relaxed, claim).is_ok() {
            self.fill(value);
        }
    }

    #[inline(always)]
    fn fill(&self, value: [u64; W]) {
        if !is_weakened(Site::RecordFence) {
            // Pairs with the fence in `read`.
            fence(Ordering::Release);
        }
        for (word, value) in self.0[1..].iter().zip(&value[1..]) {
            // Relaxed: the key publishes the words.
            word.store(*value, Ordering::Relaxed);
        }
        // Release: pairs with the first load in `read`.
        self.0[0].store(value[0], order(Site::RecordPublish, Ordering::Release));
    }

    /// Returns the value, or `None` if it is pending or is being replaced.
    #[inline(always)]
    pub fn read(&self) -> Option<[u64; W]> {
        // The documentation of the type has the reasons for the orderings.
        let key = self.0[0].load(Ordering::Acquire);
        let value =
            std::array::from_fn(
                |at| if at == 0 { key } else { self.0[at].load(Ordering::Relaxed) },
            );
        fence(Ordering::Acquire);
        (self.0[0].load(Ordering::Relaxed) == key && key != PENDING).then_some(value)
    }
}

/// A [`Record`] for each recent number of a [`Ring`](crate::ring::Ring), which any thread can write.
///
/// # Correctness
///
/// **Growth loses no write.** Nothing is copied. A number that was handed out before the growth has the
/// same record in the old slots and in the new, so it does not matter which of them a thread uses.
#[derive(Clone, Debug)]
pub struct RecordSlots<const W: usize> {
    /// The lower numbers belong to `earlier`.
    first: u64,
    slots: Arc<[Record<W>]>,
    earlier: Option<Box<RecordSlots<W>>>,
}

impl<const W: usize> RecordSlots<W> {
    /// Creates `slots` records, rounded up to a power of two.
    pub fn new(slots: usize) -> Self {
        let slots = (0..slots.next_power_of_two()).map(|_| Record::default()).collect();
        RecordSlots { first: 0, slots, earlier: None }
    }

    /// Continues these slots with `slots` new ones. No number from `first` on may be in use yet.
    pub fn grown(&self, slots: usize, first: u64) -> Self {
        let first = if is_weakened(Site::RecordsKept) { 0 } else { first };
        RecordSlots { first, earlier: Some(Box::new(self.clone())), ..RecordSlots::new(slots) }
    }

    /// Returns the record of `number`, unless it was reused before a growth. It may still hold the value
    /// of an earlier number. The caller must know from its ring that no later number has it.
    #[inline(always)]
    pub fn get(&self, number: u64) -> Option<&Record<W>> {
        if number < self.first {
            return self.get_earlier(number);
        }
        self.slots.get(number as usize & (self.slots.len() - 1))
    }

    #[cold]
    fn get_earlier(&self, number: u64) -> Option<&Record<W>> {
        self.earlier.as_ref().filter(|it| self.first - number <= it.slots.len() as u64)?.get(number)
    }
}
