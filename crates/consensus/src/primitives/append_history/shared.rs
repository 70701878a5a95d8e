//! Passes a node's appends to its [`AppendHistory`] without a lock.
//!
//! An append only writes to rings, and whoever locks the history moves the new records into it.
//! Each record holds running totals, so the entries and bytes stay exact however many records are
//! overwritten before that. Only their times become coarser.

use super::AppendHistory;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tachometer_engine::Stamp;
use tachometer_engine::adapter::Ring;
use tachometer_support::sync::{Mutex, MutexGuard};

/// The least time between two appends that are recorded in the ring `spaced`. With this spacing,
/// the ring covers a second.
const SPACING_NS: u64 = 16_000_000;

/// An [`AppendHistory`] with one appending task.
///
/// The atomics are relaxed, because only that task writes them, and they publish no other data.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct SharedHistory {
    total_entries: AtomicU64,
    total_bytes: AtomicU64,
    /// The times of the last append and of the last record in `spaced`, as the bits of a [`Stamp`].
    last_at: AtomicU64,
    last_spaced_at: AtomicU64,
    spacing_ns: u64,
    /// A record of each of the latest appends. `spaced` has fewer of them, and reaches further
    /// back.
    recent: Ring<6>,
    spaced: Ring<6>,
    history: Mutex<AppendHistory>,
}

impl Default for SharedHistory {
    fn default() -> SharedHistory {
        SharedHistory::smaller_by(1)
    }
}

impl SharedHistory {
    /// Returns a history whose rings are shorter, and whose times are coarser, by a `factor` of up
    /// to 8.
    pub fn smaller_by(factor: usize) -> SharedHistory {
        SharedHistory {
            total_entries: AtomicU64::new(0),
            total_bytes: AtomicU64::new(0),
            last_at: AtomicU64::new(0),
            last_spaced_at: AtomicU64::new(0),
            spacing_ns: SPACING_NS * factor as u64,
            recent: Ring::new(16 / factor),
            spaced: Ring::new(64 / factor),
            history: Mutex::default(),
        }
    }

    /// See [`AppendHistory::append`]. If the entries replace others, truncate the history first.
    #[inline]
    pub fn append(&self, first: u64, entries: u64, bytes: u64, now: Stamp) {
        let add = |total: &AtomicU64, amount: u64| {
            let sum = total.load(Relaxed).wrapping_add(amount);
            total.store(sum, Relaxed);
            sum
        };
        let totals = [add(&self.total_entries, entries), add(&self.total_bytes, bytes)];
        let previous_at = self.last_at.load(Relaxed);
        self.last_at.store(now.to_bits(), Relaxed);
        let record = [totals[0], totals[1], first, entries, previous_at, now.to_bits()];
        self.recent.push(record);
        if now.ns_since(Stamp::from_bits(self.last_spaced_at.load(Relaxed))) >= self.spacing_ns {
            self.last_spaced_at.store(now.to_bits(), Relaxed);
            self.spaced.push(record);
        }
    }

    /// Returns the number of appends so far. A later [`SharedHistory::lock`] has them all.
    pub fn appends(&self) -> u64 {
        self.recent.next_number()
    }

    /// Locks the history, and brings it up to date.
    pub fn lock(&self) -> MutexGuard<'_, AppendHistory> {
        let mut history = self.history.lock();
        let known = history.appended_entries;
        let is_new = |[total_entries, ..]: &[u64; 6]| *total_entries > known;
        let mut records = Vec::from_iter(self.recent.newest().take_while(is_new));
        records.extend(self.spaced.newest().take_while(is_new));
        records.sort_unstable();
        for [total_entries, total_bytes, first, entries, previous_at, at] in records {
            let new_entries = total_entries.saturating_sub(history.appended_entries);
            // Skip a record that was already added, because it can be in both rings.
            let Some(missed) = new_entries.checked_sub(entries) else { continue };
            let new_bytes = total_bytes.wrapping_sub(history.appended_bytes);
            let mut missed_bytes = 0;
            if missed > 0 {
                missed_bytes =
                    (u128::from(new_bytes) * u128::from(missed) / u128::from(new_entries)) as u64;
                let missed_first = first.saturating_sub(missed);
                history.append(missed_first, missed, missed_bytes, Stamp::from_bits(previous_at));
            }
            history.append(first, entries, new_bytes - missed_bytes, Stamp::from_bits(at));
        }
        history
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tachometer_engine::ManualClock;

    #[test]
    fn totals_stay_exact_and_ages_close_when_records_are_overwritten() {
        test_support::run_isolated(|| {
            let (shared, clock) = (SharedHistory::default(), ManualClock::at(Duration::ZERO));
            clock.drive_timers(|| {
                let times = Vec::from_iter((0..10_000).map(|batch| {
                    // Bursts of 100 ms are 500 ms apart.
                    let micros = if batch % 2_500 == 0 { 500_000 } else { 40 };
                    clock.advance(Duration::from_micros(micros));
                    shared.append(2 * batch, 2, batch, Stamp::now());
                    Stamp::now()
                }));
                let history = shared.lock();
                assert_eq!(history.entries_and_bytes(), (20_000, Some(10_000 * 9_999 / 2)));
                for (batch, time) in (0..).zip(times) {
                    let reported = history.appended_at(2 * batch).unwrap();
                    assert!(reported >= time, "batch {batch} seems older than it is");
                    assert!(reported.ns_since(time) <= SPACING_NS + 1_000_000, "batch {batch}");
                }
            });
        });
    }

    #[test]
    fn a_reader_always_sees_a_prefix_of_the_appends() {
        const APPENDS: u64 = 1_000_000;
        let shared = SharedHistory::default();
        std::thread::scope(|scope| {
            scope.spawn(|| (0..APPENDS).for_each(|n| shared.append(3 * n, 3, 21, Stamp::now())));
            let mut seen = 0;
            while seen < 3 * APPENDS {
                let (entries, bytes) = shared.lock().entries_and_bytes();
                assert!(entries >= seen && entries % 3 == 0, "{entries} after {seen}");
                assert_eq!(bytes, Some(7 * entries));
                seen = entries;
            }
            assert_eq!(seen, 3 * APPENDS);
        });
    }
}
