//! Reading a series through its handle, with or without an engine.

use super::gauge;
use super::histogram::HistogramRef;
use crate::limits::DEFAULT_CUT_TIMEOUT;
use crate::registry::amendments::Amendments;
use crate::{Counter, CounterRef, Gauge, Unit, UpDownCounter, UpDownCounterRef};
use tachometer_kernel::cut::{self, Buffers, Cut, Cutter};
use tachometer_kernel::locks;
use tachometer_kernel::slots::{DISCARD_SLOT, SINK};

impl Counter {
    /// Returns the current count, which includes every update that happens before the call. It
    /// needs no engine.
    ///
    /// This reads one word from the storage of each recording thread. It takes no lock, does not
    /// allocate and does not wait for a snapshot, but a signal handler must not call it. Values
    /// that are read one after another may be inconsistent with each other; use a snapshot to
    /// compare series.
    ///
    /// ```
    /// let commits = tachometer::Registry::new().counter("commits_total", "Commits.")?;
    /// commits.add(3);
    /// assert_eq!(commits.value(), 3);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn value(&self) -> u64 {
        self.as_ref().value()
    }
}

impl CounterRef<'_> {
    /// Returns the current count; see [`Counter::value`].
    pub fn value(self) -> u64 {
        current_total(self.slot)
    }
}

impl UpDownCounter {
    /// Returns the current count; see [`Counter::value`].
    ///
    /// While other threads update the counter, the result can include a decrement but miss the
    /// matching increment that happened before it.
    pub fn value(&self) -> i64 {
        self.as_ref().value()
    }
}

impl UpDownCounterRef<'_> {
    /// Returns the current count; see [`UpDownCounter::value`].
    pub fn value(self) -> i64 {
        current_total(self.slot) as i64
    }
}

impl Amendments {
    /// Gives the snapshot the current value of `gauge`.
    pub fn gauge(&mut self, gauge: &Gauge) {
        let slot = gauge.as_ref().slot;
        self.0.push((slot, gauge::bits(slot)));
    }

    /// Gives the snapshot the current total of `counter`. No later cut has less.
    pub fn counter(&mut self, counter: &Counter) {
        let slot = counter.as_ref().slot;
        self.0.push((slot, current_total(slot)));
    }
}

/// Returns the current total of the counter that is stored in `slot`.
///
/// Returns zero for the slot [`SINK`]. All handles that have no storage of their own write to that
/// slot, so its contents are meaningless.
pub(crate) fn current_total(slot: u32) -> u64 {
    let slot = slot as usize;
    if slot == SINK { 0 } else { cut::latest(slot..slot + 1, Buffers::All) }
}

/// Makes a cut, which collects the pending updates of all threads into the totals. Then calls
/// `read` with the [`Cutter`], which holds those totals, and with the outcome of the cut.
pub(crate) fn with_cut<T>(read: impl FnOnce(&Cutter, &Cut) -> T) -> T {
    let mut cutter = locks::cutter();
    let cut = locks::cut(&mut cutter, DEFAULT_CUT_TIMEOUT);
    read(&cutter, &cut)
}

impl HistogramRef<'_> {
    /// Returns the count, and the sum in the declared unit.
    pub(super) fn count_and_sum(self) -> (u64, f64) {
        // These slots are shared by handles that have no storage of their own.
        if [SINK, DISCARD_SLOT].contains(&(self.slot as usize)) {
            return (0, 0.0);
        }
        with_cut(|cutter, _| {
            let read = |slot: u32| {
                let counts = cutter.counts(slot as usize);
                counts.map_or((0, 0.0), |counts| (counts.count(), counts.sum() as f64))
            };
            let (count, sum) = read(self.slot);
            // A histogram in a unit such as seconds has a pair of slots. The second slot holds its
            // durations, in billionths of the unit.
            let (duration_count, billionths) =
                if self.scale.is_paired() { read(self.scale.slot(self.slot)) } else { (0, 0.0) };
            let duration_sum = billionths / Unit::Billionths.divisor() as f64;
            (count.saturating_add(duration_count), sum + duration_sum)
        })
    }
}
