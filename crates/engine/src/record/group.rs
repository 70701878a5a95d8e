//! `Group`: updates that a complete snapshot contains together or not at all.

use super::counter::{CounterRef, add_slowly};
use super::histogram::{HistogramRef, record_slowly};
use super::integer::{Integer, signed_count, whole_count, whole_value};
use super::updown::UpDownCounterRef;
use tachometer_kernel::record;

/// Updates that a complete snapshot contains together or not at all. Created by [`group`].
///
/// A group counts as one update at the moment when it closes. A complete snapshot that contains the
/// group also contains every update that happened before that moment, even on other threads. For
/// example, if this thread receives a message while the group is open, the snapshot contains the
/// updates that the sender made before sending it. For messages that are *sent* inside a group, see
/// [`Snapshot::deferred_groups`](crate::Snapshot::deferred_groups).
///
/// Every update that the thread makes while the group is open is part of it, including updates
/// through a plain handle, although the group's methods are faster. Groups can be nested: the inner
/// group becomes part of the outer group.
///
/// Setting a gauge in a group might not take effect until the group closes. If several threads set
/// the same gauge, close the group before releasing the lock that orders their writes. Several
/// additions to the same gauge or float metric may be combined into one, which can change the
/// rounding of the result.
///
/// Close a group quickly, and do not block while it is open. A snapshot waits for an open group
/// until the [cut timeout](crate::EngineBuilder::cut_timeout), and is then marked incomplete. A
/// group with more than [`MAX_STAGED_UPDATES`](crate::limits::MAX_STAGED_UPDATES) updates can also
/// make a snapshot incomplete. If a group is leaked with `std::mem::forget`, every later snapshot
/// is incomplete. A group cannot be sent to another thread.
///
/// A group that opens while a snapshot is being taken holds its updates back until it closes. If it
/// holds back more than about 3,500 values or 1,700 separate updates, its thread gets a buffer of
/// 11 MiB, of which only the used pages take memory. The buffer is freed after 16 snapshots without
/// such a group.
///
/// ```
/// use tachometer::{Counter, Histogram, group};
/// static BATCHES: Counter = Counter::new("batches_total", "Batches appended.");
/// static SIZES: Histogram = Histogram::new("batch_entries", "Entries per batch.");
/// let group = group();
/// group.add(&BATCHES, 1);
/// group.record(&SIZES, 17);
/// drop(group); // a complete snapshot has both or neither
/// ```
#[derive(Debug)]
#[must_use = "the group closes when the guard is dropped"]
pub struct Group {
    pub(super) inner: record::Group,
}

/// Opens a group of updates on the calling thread, which lasts until the result is dropped.
///
/// A [complete](crate::Snapshot::is_complete) snapshot contains all of the thread's updates in the
/// group or none of them, whichever handles they go through. That covers counters, histograms,
/// summaries, up-down counters, gauges and state sets, but not peak gauges. A group is neither a
/// lock nor a transaction: other threads keep recording, and nothing is rolled back.
///
/// A snapshot waits for open groups, so do not block in one. [`Group`] has the rules for nesting,
/// gauges and messages to other threads, and [`Snapshot`](crate::Snapshot) lists the exceptions.
///
/// ```
/// use tachometer::{Engine, Registry};
/// let registry = Registry::new();
/// let batches = registry.counter("batches_total", "Batches written.")?;
/// let entries = registry.counter("entries_total", "Entries written.")?;
/// let engine = Engine::builder().registry(&registry).start()?;
///
/// let writer = std::thread::spawn(move || {
///     for _ in 0..1_000 {
///         let _group = tachometer::group(); // `let _ =` would close it at once
///         batches.inc();
///         entries.add(32);
///     }
/// });
/// let snapshot = engine.refresh(); // while the writer may still be running
/// if snapshot.is_complete() {
///     assert_eq!(snapshot.counter("entries_total")?, 32 * snapshot.counter("batches_total")?);
/// }
/// writer.join().unwrap();
/// assert_eq!(engine.refresh().counter("entries_total")?, 32_000);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[inline(always)]
pub fn group() -> Group {
    Group { inner: record::Group::open() }
}

impl Group {
    /// Adds `n` to a counter; see [`Counter::add`](crate::Counter::add).
    #[inline(always)]
    pub fn add<'a>(&self, counter: impl Into<CounterRef<'a>>, n: impl Integer) {
        if let Some(n) = whole_count(n) {
            self.add_to_slot(counter.into().slot, n);
        }
    }

    /// Adds `n`, which may be negative, to an up-down counter.
    #[inline(always)]
    pub fn add_signed<'a>(&self, counter: impl Into<UpDownCounterRef<'a>>, n: impl Integer) {
        if let Some(n) = signed_count(n) {
            self.add_to_slot(counter.into().slot, n);
        }
    }

    /// Records `value` in a histogram.
    #[inline(always)]
    pub fn record<'a>(&self, histogram: impl Into<HistogramRef<'a>>, value: impl Integer) {
        self.record_n(histogram, value, 1);
    }

    /// Records `value` `n` times in a histogram. Use this to record a sampled value with its
    /// weight.
    #[inline(always)]
    pub fn record_n<'a>(
        &self,
        histogram: impl Into<HistogramRef<'a>>,
        value: impl Integer,
        n: u64,
    ) {
        let Some(value) = whole_value(value) else { return };
        let slot = histogram.into().slot;
        if !self.inner.try_record(slot, value, n) {
            record_slowly(slot, value, n);
        }
    }

    /// Records each of `values` once in a histogram.
    pub fn record_all<'a>(&self, histogram: impl Into<HistogramRef<'a>>, values: &[u64]) {
        let histogram = histogram.into();
        if !self.inner.try_record_all(histogram.slot, values) {
            histogram.record_all(values);
        }
    }

    #[inline(always)]
    fn add_to_slot(&self, slot: u32, n: u64) {
        if !self.inner.try_add(slot, n) {
            add_slowly(slot, n);
        }
    }
}

impl Drop for Group {
    #[inline(always)]
    fn drop(&mut self) {
        // SAFETY: `close` must be called once, and not during an update (an `Access`). The group is
        // dropped only once. The application cannot drop it during an update, because the engine
        // runs no application code while it has an `Access`.
        unsafe { self.inner.close() };
    }
}
