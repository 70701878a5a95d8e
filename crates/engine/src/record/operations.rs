//! Tracks operations while they are in progress. The lock-free table of their start times is in
//! [`tachometer_kernel::operations`].

use crate::logging::{Level, log_message};
use crate::registry::attached::shared;
use crate::registry::collectors::add_weak_collector;
use crate::time::clock;
use crate::{Error, Gauge, Registry, Unit};
use std::cell::Cell;
use std::mem;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;
use tachometer_kernel::operations::{Table, Ticket};
use tachometer_kernel::refs::{Owner, Ref};
use tachometer_kernel::sync::forking::reset_in_children;
use tachometer_kernel::sync::reentrancy::Busy;

/// Tracks how many operations of one kind are in progress, and the age of the oldest.
///
/// A [`Stopwatch`](crate::Stopwatch) records nothing until it stops, so it cannot reveal an operation that
/// hangs. Use this type for that purpose.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Engine, ManualClock, Operations, Registry};
/// let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
/// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
/// let writes = Operations::register(&registry, "disk_writes", "Writes to the disk.", 64)?;
/// clock.drive_timers(|| {
///     let write = writes.start();
///     clock.advance(Duration::from_secs(7)); // the disk hangs
///     let snapshot = engine.refresh();
///     assert_eq!(snapshot.gauge("disk_writes_in_progress"), Ok(1.0));
///     assert_eq!(snapshot.gauge("disk_writes_oldest_age_seconds"), Ok(7.0));
///     drop(write);
/// });
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// Starting an operation reads the clock and makes one compare-and-swap, and ending it is one
/// store. Neither locks or allocates. Reading an idle tracker takes constant time. Clones track the
/// same operations.
///
/// # Capacity
///
/// The capacity is the number of simultaneous operations whose age is known. It is rounded up to a
/// power of two, and each unit of capacity takes 8 bytes. Further operations are counted but have
/// no age, so the reported age of the oldest operation can be too low. A registered tracker logs a
/// warning the first time that a snapshot finds such an operation. Threads write separate cache
/// lines if the capacity is at least 64 and well above the number of operations. With more than four
/// threads, that holds only while each has one operation, and needs a capacity of 16 per thread.
#[derive(Clone)]
pub struct Operations(Arc<Owner<Table>>);

/// A tracker and the gauges that export it.
struct ExportedTracker {
    name: String,
    operations: Operations,
    count: Gauge,
    oldest_age: Gauge,
    /// Ensures that the warning about an exceeded capacity is logged only once.
    warning: Once,
}

impl ExportedTracker {
    #[inline]
    fn update_gauges(&self) {
        let reading = self.operations.0.read();
        let capacity = self.operations.0.capacity();
        let untimed = reading.untimed;
        self.count.set((reading.timed + untimed) as f64);
        self.oldest_age.set(self.operations.oldest_age().as_secs_f64());
        // An operation that started while the table was full is untimed: its age is unknown. It
        // stays untimed even after the count drops below the capacity.
        if untimed > 0 {
            let _no_fork = Busy::enter();
            self.warning.call_once(|| {
                let message = format!(
                    "{} has had more than {capacity} operations in progress, so the age of {untimed} is unknown; \
                     raise the capacity in `Operations::register`",
                    self.name
                );
                log_message(Level::Warn, message);
            });
        }
    }
}

impl Operations {
    /// Creates a tracker that is not exported. Read it with [`count`](Self::count) and
    /// [`oldest_age`](Self::oldest_age), for example to set the gauges of a bundle [before
    /// snapshots](Registry::before_snapshots).
    pub fn with_capacity(capacity: u16) -> Operations {
        let table = Owner::registered(Table::new(capacity.into()), reset_in_children);
        Operations(Arc::new(table))
    }

    /// Creates a tracker that is exported as the gauges `{name}_in_progress` and
    /// `{name}_oldest_age_seconds`, until the scope is [unregistered](Registry::unregister). If the
    /// scope already has a tracker with this name, returns the existing tracker.
    ///
    /// # Errors
    /// See [`MetricBuilder::gauge`](crate::MetricBuilder::gauge).
    #[inline]
    pub fn register(
        registry: &Registry,
        name: &str,
        help: &str,
        capacity: u16,
    ) -> Result<Operations, Error> {
        let metric = |suffix, explanation| {
            registry.metric(format!("{name}_{suffix}"), format!("{help} {explanation}"))
        };
        let count = metric("in_progress", "Number in progress.").gauge()?;
        let oldest_age =
            metric("oldest_age_seconds", "Age of the oldest in progress; 0 if there is none.");
        let oldest_age = oldest_age.unit(Unit::Seconds).gauge()?;
        let (exported, _) = shared(registry, name, |registry| {
            let operations = Operations::with_capacity(capacity);
            let (name, warning) = (name.to_owned(), Once::new());
            let exported =
                Arc::new(ExportedTracker { name, operations, count, oldest_age, warning });
            add_weak_collector(registry, &exported, ExportedTracker::update_gauges);
            exported
        });
        Ok(exported.operations.clone())
    }

    /// Starts an operation, which lasts until the result is stopped or dropped.
    #[inline]
    pub fn start(&self) -> Operation<'_> {
        let start = clock::ticks();
        let ticket = self.0.begin(start, preferred_entry(self.0.capacity()));
        Operation { table: TableRef::Borrowed(&self.0), ticket: Some(ticket), start }
    }

    /// Returns the number of operations in progress.
    #[inline]
    pub fn count(&self) -> usize {
        let reading = self.0.read();
        reading.timed + reading.untimed
    }

    /// Returns the age of the oldest operation in progress, or zero if there is none.
    #[inline]
    pub fn oldest_age(&self) -> Duration {
        if self.0.is_idle() {
            return Duration::ZERO;
        }
        // Read the clock before the table. Otherwise an operation could end between the two reads,
        // and its reported age would exceed its real duration.
        let now = clock::ticks();
        Duration::from_nanos(self.0.read().oldest.map_or(0, |start| clock::ns_between(start, now)))
    }
}

crate::debug! { Operations {} }

/// Returns the entry of a table that the calling thread tries first.
///
/// Threads are numbered in turn, and the number's bits in reverse order are a position in the
/// table. Any four consecutive threads are then in different quarters, and so on. A hash would put
/// two of them into one cache line by chance, and each would be several times slower.
#[inline]
fn preferred_entry(capacity: usize) -> usize {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    thread_local!(static POSITION: Cell<Option<u32>> = const { Cell::new(None) });
    let position = POSITION.get().unwrap_or_else(|| {
        // Relaxed: the number publishes no other data.
        let position = NEXT.fetch_add(1, Ordering::Relaxed).reverse_bits();
        POSITION.set(Some(position));
        position
    });
    ((u64::from(position) * capacity as u64) >> 32) as usize
}

/// The table that has an operation.
#[derive(Debug)]
enum TableRef<'a> {
    Borrowed(&'a Owner<Table>),
    Owned(Ref<Table>),
    /// `into_owned` has taken it.
    Moved,
}

/// An operation in progress. Created by [`Operations::start`].
///
/// The operation ends when this value is stopped or dropped, on any thread. If a future holds this
/// value across an `await`, cancelling the future therefore ends the operation.
#[derive(Debug)]
#[must_use = "an operation that is dropped immediately is never seen in progress"]
pub struct Operation<'a> {
    table: TableRef<'a>,
    /// Identifies the operation in the table. `None` after `into_owned` has moved the ticket out.
    ticket: Option<Ticket>,
    /// The start time, in clock ticks.
    start: u64,
}

impl Operation<'_> {
    /// Ends the operation and returns its duration, which can be
    /// [recorded](crate::Histogram::record_duration) without a second timer.
    #[inline]
    pub fn stop(self) -> Duration {
        Duration::from_nanos(clock::elapsed_ns(self.start))
    }

    /// Returns the same operation without the borrow, so that it can be stored or spawned.
    #[inline]
    pub fn into_owned(mut self) -> Operation<'static> {
        let table = match mem::replace(&mut self.table, TableRef::Moved) {
            TableRef::Borrowed(table) => TableRef::Owned(table.take_ref()),
            TableRef::Owned(table) => TableRef::Owned(table),
            TableRef::Moved => TableRef::Moved,
        };
        let (ticket, start) = (self.ticket.take(), self.start);
        // It owns nothing any more, and the compiler does not remove the call of its destructor.
        mem::forget(self);
        Operation { table, ticket, start }
    }
}

impl Drop for Operation<'_> {
    #[inline]
    fn drop(&mut self) {
        let table: &Table = match &self.table {
            TableRef::Borrowed(table) => table,
            TableRef::Owned(table) => table,
            TableRef::Moved => return,
        };
        if let Some(ticket) = self.ticket.take() {
            table.end(ticket);
        }
    }
}
