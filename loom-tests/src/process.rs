//! A simulated process with a few series. It calls the kernel as the engine does.
//!
//! Each thread records in its own shard, or else in a shared buffer. A histogram value goes to the
//! shard's journal, a ring buffer, or to buckets that are allocated from a pool. A *cut* adds what
//! all threads have recorded to the totals, and starts a new epoch.

use std::sync::Mutex;
use std::time::Duration;
use tachometer_kernel::cut::{Cut, Cutter};
use tachometer_kernel::model::{self, Settings};
use tachometer_kernel::record::{self, GaugeChange, Group, Update};
use tachometer_kernel::slots::{Class, SlotRange, Slots};
use tachometer_kernel::sync::barrier::Mode;

/// The pool size, in bytes, that holds a histogram's descriptor (88 bytes) and one
/// block of buckets (16 bytes).
pub const ONE_BLOCK: usize = 88 + 16;

/// The settings for models of counters and gauges.
pub const SCALARS: Settings =
    Settings { mode: Mode::Membarrier, has_journal: true, pool: 0, shared_pool: 0 };
/// Settings in which histogram values go to the journal, or to the shared buffer if they do not
/// fit.
pub const JOURNAL: Settings = Settings { shared_pool: ONE_BLOCK, ..SCALARS };
/// Settings in which histogram values go to the shard's buckets, or to the shared buffer if they do
/// not fit.
pub const BUCKETS: Settings = Settings { has_journal: false, pool: ONE_BLOCK, ..JOURNAL };

/// The value that [`Series::increment`] records in a histogram.
const VALUE: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Counter,
    /// A counter that holds an `f64`, called a float cell. Only `tests/floats.rs` may use this
    /// kind; see that file for the reason.
    Float,
    /// A gauge that is added to.
    Gauge,
    /// A gauge whose increment sets it to one, so a model may increment it only once.
    SetGauge,
    Histogram,
}

/// A series of any kind. Models only increment it, so its value is a number of increments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Series {
    pub kind: Kind,
    pub slot: u32,
}

impl Series {
    /// Creates a series of `kind` in a newly allocated slot.
    pub fn register(slots: &mut Slots, kind: Kind) -> Series {
        // Tests run in parallel and share the set of float cells. This lock ensures one
        // registration at a time, as the kernel expects.
        static FLOATS: Mutex<()> = Mutex::new(());
        let range = if kind == Kind::Float {
            let _one_at_a_time = FLOATS.lock();
            slots.try_allocate_counters(1, /* has_float */ true)
        } else {
            slots.allocate(Series { kind, slot: 0 }.range().class, 1).ok()
        };
        Series { kind, slot: range.expect("a free slot").slot as u32 }
    }

    /// Returns the range that consists of this series' slot. A histogram has one significant
    /// figure.
    pub fn range(self) -> SlotRange {
        let class = if self.kind == Kind::Histogram { Class::Histogram(1) } else { Class::Scalar };
        SlotRange { class, slot: self.slot as usize, len: 1 }
    }

    /// The update that adds one.
    pub fn update(self) -> Update {
        let slot = self.slot;
        match self.kind {
            Kind::Counter => Update::Add { slot, n: 1 },
            Kind::Float => Update::AddFloat { slot, value: 1.0 },
            Kind::Gauge => Update::Gauge { slot, change: GaugeChange::Add(1.0) },
            Kind::SetGauge => Update::Gauge { slot, change: GaugeChange::Set(1f64.to_bits()) },
            Kind::Histogram => Update::Record { slot, value: VALUE, n: 1 },
        }
    }

    /// Adds one.
    pub fn increment(self) {
        update(self.update());
    }

    /// Adds one through a group.
    pub fn increment_in(self, group: &Group) {
        let is_done = match self.update() {
            Update::Add { slot, n } => group.try_add(slot, n),
            Update::Record { slot, value, n } => group.try_record(slot, value, n),
            _ => false,
        };
        if !is_done {
            record::apply(self.update());
        }
    }
}

/// Makes an update as a handle does: tries the fast path, then falls back to the slow path.
pub fn update(update: Update) {
    let is_done = match update {
        Update::Add { slot, n } => record::try_add(slot, n),
        Update::AddFloat { slot, value } => record::try_add_float(slot, value),
        Update::Gauge { slot, change } => record::try_change_gauge(slot, change),
        Update::Record { slot, value, n } => record::try_record(slot, value, n),
        Update::Traced { .. } => false,
    };
    if !is_done {
        record::apply(update);
    }
}

/// Runs `body` in a group: a set of updates that a cut includes together or not at all.
pub fn group<T>(body: impl FnOnce(&Group) -> T) -> T {
    let group = Group::open();
    let result = body(&group);
    close(group);
    result
}

/// Closes a group.
pub fn close(group: Group) {
    // SAFETY: this consumes the group, and no model closes one while it has an `Access`.
    unsafe { group.close() };
}

/// The state of one execution of a model. The model's main thread makes the cuts, and has no shard.
#[derive(Debug)]
pub struct Process {
    pub cutter: Cutter,
    pub slots: Slots,
}

impl Process {
    /// Begins an execution, and registers a series of each of `kinds`.
    pub fn new<const N: usize>(settings: Settings, kinds: [Kind; N]) -> (Process, [Series; N]) {
        // A histogram always needs a shared pool to fall back on.
        let needs_pool = kinds.contains(&Kind::Histogram) && settings.shared_pool == 0;
        let shared_pool = if needs_pool { ONE_BLOCK } else { settings.shared_pool };
        let (cutter, mut slots) = model::begin_execution(Settings { shared_pool, ..settings });
        // Keep the main thread from acquiring a shard.
        record::end_thread();
        let series = kinds.map(|kind| Series::register(&mut slots, kind));
        (Process { cutter, slots }, series)
    }

    /// Makes a cut that waits without a timeout.
    pub fn cut(&mut self) -> Cut {
        self.cut_within(Duration::MAX)
    }

    /// Makes a cut that does not wait. The cut is incomplete if a thread is in an update or a
    /// group.
    pub fn cut_without_waiting(&mut self) -> Cut {
        self.cut_within(Duration::ZERO)
    }

    fn cut_within(&mut self, timeout: Duration) -> Cut {
        // Let so much time pass that every idle buffer is trimmed.
        self.cutter.skip_time(Duration::MAX);
        let cut = self.cutter.cut(timeout);
        model::recycle(&mut self.cutter, &mut self.slots);
        cut
    }

    /// Returns how often a series was incremented, as of the last cut.
    pub fn value(&self, series: Series) -> u64 {
        let bits = self.cutter.scalar(series.slot as usize);
        match series.kind {
            Kind::Counter => bits,
            Kind::Float | Kind::Gauge | Kind::SetGauge => f64::from_bits(bits) as u64,
            Kind::Histogram => self.count_and_sum(series).0,
        }
    }

    /// Returns how often a counter or float cell was incremented. Like a handle, this reads the
    /// value without a cut.
    pub fn latest(&self, series: Series) -> u64 {
        let bits = self.cutter.latest(series.slot as usize);
        if series.kind == Kind::Float { f64::from_bits(bits) as u64 } else { bits }
    }

    /// The totals of a histogram as of the last cut.
    pub fn count_and_sum(&self, series: Series) -> (u64, u64) {
        let counts = self.cutter.counts(series.slot as usize);
        counts.map_or((0, 0), |counts| (counts.count(), counts.sum() as u64))
    }

    /// Makes a cut, and checks that each series has the expected total. All threads must have
    /// ended. A gauge has one saved value for even epochs and one for odd epochs, so a model with a
    /// gauge is checked after each of two cuts.
    pub fn assert_totals(&mut self, expected: &[(Series, u64)]) {
        loom::skip_branch();
        let has_gauge =
            expected.iter().any(|(series, _)| matches!(series.kind, Kind::Gauge | Kind::SetGauge));
        for _ in 0..=u8::from(has_gauge) {
            assert!(self.cut().is_complete(), "incomplete without any thread");
            for &(series, total) in expected {
                assert_eq!(self.value(series), total, "lost or doubled in {series:?}");
            }
        }
    }
}
