//! Tracks operations while they are in progress. The lock-free table of their start times is in
//! [`tachometer_kernel::operations`].

use crate::registry::attached::shared;
use crate::registry::collectors::add_weak_collector;
use crate::time::clock;
use crate::{Error, Gauge, Registry, Unit};
use once_cell::race::OnceBox;
use std::cell::Cell;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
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
/// store. Within the capacity, neither locks or allocates. Reading an idle tracker takes constant time. Clones track the
/// same operations.
///
/// # Capacity
///
/// The capacity is the number of simultaneous operations that the tracker has room for at first. It is
/// rounded up to a power of two, and each unit of capacity takes 8 bytes. An operation that finds no
/// room allocates eight times as much, which the tracker keeps.
///
/// Threads write separate cache lines if the capacity is at least 64 and well above the number of
/// operations. With more than four threads, that holds only while each has one operation, and needs a
/// capacity of 16 per thread.
#[derive(Clone)]
pub struct Operations(Arc<Tables>);

/// The factor by which each table of a tracker is larger than the previous one.
const GROWTH: usize = 8;

/// A table, and the larger ones for the operations that find it full.
struct Tables {
    first: Owner<Table>,
    larger: OnceBox<Tables>,
}

impl Tables {
    fn new(capacity: usize) -> Tables {
        let first = Owner::registered(Table::new(capacity), reset_in_children);
        Tables { first, larger: OnceBox::new() }
    }

    #[inline]
    fn iter(&self) -> impl Iterator<Item = &Table> {
        std::iter::successors(Some(self), |it| it.larger.get()).map(|it| &*it.first)
    }

    #[inline]
    fn begin(&self, start: u64) -> (&Owner<Table>, Option<Ticket>) {
        match self.first.begin(start, preferred_entry(self.first.capacity())) {
            None => self.begin_in_larger(start),
            ticket => (&self.first, ticket),
        }
    }

    /// There is no ticket if the thread is inside the engine and would have to allocate. The
    /// operation may then be an allocation itself.
    #[cold]
    #[inline(never)]
    fn begin_in_larger(&self, start: u64) -> (&Owner<Table>, Option<Ticket>) {
        let create = || {
            let _busy = Busy::begin().ok_or(())?;
            Ok(Box::new(Tables::new(self.first.capacity() * GROWTH)))
        };
        match self.larger.get_or_try_init(create) {
            Ok(larger) => larger.begin(start),
            Err(()) => (&self.first, None),
        }
    }
}

/// A tracker and the gauges that export it.
struct ExportedTracker {
    operations: Operations,
    count: Gauge,
    oldest_age: Gauge,
}

impl ExportedTracker {
    #[inline]
    fn update_gauges(&self) {
        self.count.set(self.operations.count() as f64);
        self.oldest_age.set(self.operations.oldest_age().as_secs_f64());
    }
}

impl Operations {
    /// Creates a tracker that is not exported. Read it with [`count`](Self::count) and
    /// [`oldest_age`](Self::oldest_age), for example to set the gauges of a bundle [before
    /// snapshots](Registry::before_snapshots).
    pub fn with_capacity(capacity: u16) -> Operations {
        Operations(Arc::new(Tables::new(capacity.into())))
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
            let exported = Arc::new(ExportedTracker { operations, count, oldest_age });
            add_weak_collector(registry, &exported, ExportedTracker::update_gauges);
            exported
        });
        Ok(exported.operations.clone())
    }

    /// Starts an operation, which lasts until the result is stopped or dropped.
    #[inline]
    pub fn start(&self) -> Operation<'_> {
        let start = clock::ticks();
        let (table, ticket) = self.0.begin(start);
        Operation { table: TableRef::Borrowed(table), ticket, start }
    }

    /// Returns the number of operations in progress.
    #[inline]
    pub fn count(&self) -> usize {
        self.0.iter().map(|table| table.read().count).sum()
    }

    /// Returns the age of the oldest operation in progress, or zero if there is none.
    #[inline]
    pub fn oldest_age(&self) -> Duration {
        if self.0.iter().all(Table::is_idle) {
            return Duration::ZERO;
        }
        // Read the clock before the table. Otherwise an operation could end between the two reads,
        // and its reported age would exceed its real duration.
        let now = clock::ticks();
        let oldest = self.0.iter().filter_map(|table| table.read().oldest).min();
        Duration::from_nanos(oldest.map_or(0, |start| clock::ns_between(start, now)))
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
    /// Identifies the operation in the table. `None` if it has no entry there, or after `into_owned`
    /// has moved the ticket out.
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
