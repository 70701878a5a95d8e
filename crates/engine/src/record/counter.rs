//! `Counter`: a count that only increases.

use super::handle::scalar_handle;
use super::methods::prelude::*;
use crate::logging::warn_once;
use crate::registry::SlotGuard;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tachometer_kernel::record::apply;
use tachometer_kernel::sync::fork_lock::ForkLock;

scalar_handle! {
    /// A count that only increases, such as the number of requests, bytes or errors.
    ///
    /// The fast path takes no lock, uses no atomic read-modify-write and does not allocate. Every
    /// complete snapshot taken after an update includes it. The count wraps at 2⁶⁴.
    ///
    /// ```
    /// use tachometer::Counter;
    /// static COMMITS: Counter = Counter::new("commits_total", "Log entries committed.");
    /// COMMITS.inc();
    /// COMMITS.inc_by(["a", "b", "c"].len());
    /// assert_eq!(COMMITS.value(), 4);
    /// ```
    #[doc(alias = "IntCounter")]
    Counter,
    /// A borrowed reference to a counter. Family lookups return it, and [`Group`](crate::Group)
    /// methods accept it.
    CounterRef
}

impl Counter {
    counter_methods!([&]);
}

impl CounterRef<'_> {
    counter_methods!([]);
}

/// Without this lock, two threads could both add the same difference to a counter.
static ADVANCING: ForkLock<()> = ForkLock::new(());

/// The most warnings about totals that have reset. Counters whose slots are a multiple of this apart
/// share one.
const MAX_RESET_WARNINGS: usize = 64;

/// Implements [`Counter::advance_to`] for the counter in `slot`. `try_add` adds the difference to
/// that counter. If it returns `false` instead, so does this function.
#[inline]
pub(crate) fn advance(
    slot: u32,
    guard: Option<&SlotGuard>,
    total: u64,
    try_add: impl FnOnce(u64) -> bool,
) -> bool {
    /// The number of times that a counter was raised. It is written under the lock.
    static RAISES: AtomicU64 = AtomicU64::new(0);
    static WARNED_OF_RESET: [AtomicBool; MAX_RESET_WARNINGS] =
        [const { AtomicBool::new(false) }; MAX_RESET_WARNINGS];
    static WARNED_OF_OVERFLOW: AtomicBool = AtomicBool::new(false);

    // Acquire: pairs with the store below, so that `count` includes each of these raises.
    let raises = RAISES.load(Ordering::Acquire);
    let mut count = read::current_total(slot);
    if total <= count {
        // A total that another thread has just overtaken is only a little lower.
        if total < count - count / 10 {
            let name = guard.map_or("of a `static`", |guard| &guard.definition().name);
            warn_once(
                &WARNED_OF_RESET[slot as usize % MAX_RESET_WARNINGS],
                format_args!(
                    "`advance_to({total})` left the counter {name:?} at {count}; if the source of \
                     the total has reset, the counter stands still until the total exceeds that \
                     again; add the differences between the totals instead"
                ),
            );
        }
        return true;
    }
    if let Some(guard) = guard.filter(|guard| guard.is_overflow_series()) {
        warn_once(
            &WARNED_OF_OVERFLOW,
            format_args!(
                "the family {:?} is full, and its overflow series follows only the largest total \
                 that `advance_to` is given; raise the family's limit",
                guard.definition().name
            ),
        );
    }
    let _advancing = ADVANCING.lock();
    // Relaxed: the lock orders this load after each store.
    let latest_raises = RAISES.load(Ordering::Relaxed);
    if latest_raises != raises {
        count = read::current_total(slot);
    }
    let is_added = try_add(total.saturating_sub(count));
    RAISES.store(latest_raises + 1, Ordering::Release);
    is_added
}

/// Adds `n` to the counter or up-down counter in `slot`, on the slow path.
///
/// `extern "C"` guarantees that this function does not unwind. A caller with an open
/// [`Group`](crate::Group) then needs no cleanup code to drop the group, so the compiler can keep
/// the group in registers.
#[cold]
#[inline(never)]
pub(crate) extern "C" fn add_slowly(slot: u32, n: u64) {
    apply(Update::Add { slot, n });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Engine, FamilyOf, ManualClock, Registry};
    use std::sync::Barrier;

    #[test]
    fn a_total_that_is_overtaken_by_a_removal_starts_a_new_series() {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let reads: FamilyOf<Counter, [String; 1]> =
            registry.metric("reads_total", "Reads.").keys(["disk"]).family_of().unwrap();
        let exported = || engine.refresh().counter("reads_total").ok();
        let barrier = Barrier::new(2);
        let final_value = std::thread::scope(|threads| {
            // The lock holds the call up between its lookup and its update.
            threads.spawn(|| {
                let _advancing = ADVANCING.lock();
                barrier.wait();
                barrier.wait();
            });
            barrier.wait();
            threads.spawn(|| reads.at(["a"]).advance_to(5));
            while !reads.remove(["a"]) {
                std::thread::yield_now();
            }
            let final_value = exported();
            barrier.wait();
            final_value
        });
        assert_eq!((final_value, exported()), (Some(0), Some(5)));
    }
}
