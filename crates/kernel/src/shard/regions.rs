//! Where each histogram's blocks stand in the shared arena.
//!
//! With its slot, the registry gives a histogram a *region* of the shared arena, with a place for every octave in both
//! banks. So a value that its shard has no room for always finds a place, and threads that see an octave first at the same
//! time have nothing to race for: they write the same entry in the directory. (A shard's own blocks are allotted as they
//! are needed; there nobody races, and no room is promised.)
//!
//! Kept outside the arena, which a forked child finds zero, in pages that exist once a histogram in them does.

use super::arena::SHARED_UNIT;
use crate::limits::MAX_HISTOGRAMS;
use crate::sync::{AtomicPtr, AtomicU32, Ordering};

const PAGE: usize = if cfg!(tachometer_loom) { 1 } else { 1 << 10 };

/// One page: offsets in [`SHARED_UNIT`].
type Page = [AtomicU32; PAGE];

/// The regions, by the histogram's index.
#[derive(Debug)]
pub struct Regions([AtomicPtr<Page>; MAX_HISTOGRAMS / PAGE]);

impl Regions {
    #[cfg(not(tachometer_loom))]
    pub const fn new() -> Self {
        Regions([const { AtomicPtr::new(std::ptr::null_mut()) }; MAX_HISTOGRAMS / PAGE])
    }

    #[cfg(tachometer_loom)]
    pub fn new() -> Self {
        Regions(std::array::from_fn(|_| AtomicPtr::new(std::ptr::null_mut())))
    }

    fn page(&self, index: usize) -> Option<&'static Page> {
        // Acquire, partner `set`. SAFETY: null, or leaked by `set`.
        unsafe { self.0[index / PAGE].load(Ordering::Acquire).as_ref() }
    }

    /// Sets where the region of histogram `index` begins. Before its slot is given out, once for all, under the set-up lock.
    ///
    /// # Safety
    /// `offset` begins a part of the shared arena's block area that has room for the histogram and is no other one's.
    pub unsafe fn set(&self, index: usize, offset: usize) {
        let page = self.page(index).unwrap_or_else(|| {
            let page = Box::leak(Box::new(std::array::from_fn(|_| AtomicU32::new(0))));
            // Release, partner `page`.
            self.0[index / PAGE].store(page, Ordering::Release);
            page
        });
        // Relaxed: whoever has the slot got it from the registry, which published this with it.
        page[index % PAGE].store((offset / SHARED_UNIT) as u32, Ordering::Relaxed);
    }

    /// Where the region of histogram `index` begins; zero if it has none.
    pub fn of(&self, index: usize) -> usize {
        // Relaxed: as above.
        self.page(index)
            .map_or(0, |page| page[index % PAGE].load(Ordering::Relaxed) as usize * SHARED_UNIT)
    }
}
