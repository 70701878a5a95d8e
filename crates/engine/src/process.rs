//! Settings of the whole process, to be made before the first record.

use crate::{Error, Mode};
use tachometer_kernel::limits::{ARENA_BYTES, MAX_SHARDS};
use tachometer_kernel::sync::barrier;
use tachometer_kernel::{Statistic, Usage, has_recorded, sizes, statistic};

/// Settings of the whole process, to be made before the first record: most programs need none.
///
/// ```
/// use tachometer::{Mode, ProcessSettings};
/// ProcessSettings::new().max_shards(256).barrier(Mode::Fence).apply()?;
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "nothing is set until `apply`"]
pub struct ProcessSettings {
    arena_bytes: Option<usize>,
    max_shards: usize,
    barrier: Option<Mode>,
}

impl Default for ProcessSettings {
    fn default() -> Self {
        Self::new()
    }
}

impl ProcessSettings {
    /// What holds if nothing is set: the [limits](crate::limits), and the kernel's barrier where there is one.
    pub fn new() -> Self {
        ProcessSettings { arena_bytes: None, max_shards: MAX_SHARDS, barrier: None }
    }

    /// Address space reserved for each recording thread: no memory until it is used. At least
    /// [`ProcessSettings::MIN_ARENA_BYTES`], at most [`ARENA_BYTES`]. Unless it is set, as much as that, or, where the process's
    /// address space is limited (`ulimit -v`), a thousandth of the limit.
    ///
    /// A process whose arenas have less than 32 MiB has room for 131,071 counters and gauges, and 8,190 histograms.
    pub fn arena_bytes(mut self, bytes: usize) -> Self {
        self.arena_bytes = Some(bytes);
        self
    }

    /// The smallest arena: the slots, and no block of buckets, so that every histogram record goes to shared cells.
    pub const MIN_ARENA_BYTES: usize = sizes::MIN_ARENA_BYTES;

    crate::setters! {
        /// The largest number of recording threads alive at once that have a shard of their own, at most [`MAX_SHARDS`].
        max_shards(shards: usize) => max_shards;
        /// How recording threads and cuts are ordered, instead of what the system allows.
        barrier(mode: Mode) => barrier;
    }

    /// Makes the settings.
    ///
    /// # Errors
    /// A thread has recorded before, a setting is out of range, or the system refuses the barrier that was asked for.
    pub fn apply(self) -> Result<(), Error> {
        let invalid = |setting, reason: String| Err(Error::InvalidSetting { setting, reason });
        if has_recorded() {
            let reason = "a thread has recorded already; make the settings first thing in main()";
            return invalid("process", reason.to_owned());
        }
        const LEAST: usize = ProcessSettings::MIN_ARENA_BYTES;
        if let Some(bytes) = self.arena_bytes.filter(|bytes| !(LEAST..=ARENA_BYTES).contains(bytes))
        {
            return invalid("arena_bytes", format!("{bytes} is not from {LEAST} to {ARENA_BYTES}"));
        }
        if self.max_shards > MAX_SHARDS {
            return invalid("max_shards", format!("{} is above {MAX_SHARDS}", self.max_shards));
        }
        if let Some(mode) = self.barrier
            && !barrier::choose(mode)
        {
            let reason = format!(
                "{mode:?} cannot be had: the system has no membarrier(), or another mode is already in use"
            );
            return invalid("barrier", reason);
        }
        sizes::configure(self.arena_bytes, self.max_shards);
        Ok(())
    }
}

/// What the cells of this process take and hold.
#[derive(Clone, Copy, Debug)]
pub struct ShardUse {
    /// The largest number of recording threads alive at once so far.
    pub shards: usize,
    /// Shards that a thread owns now.
    pub in_use: usize,
    /// The limit of `shards`.
    pub max_shards: usize,
    /// The most address space that one shard reserves.
    pub arena_bytes: usize,
    /// The address space that all shards reserve.
    pub reserved_bytes: usize,
    /// Records that went to shared cells.
    pub overflow_records: u64,
    /// Records that went to a family's overflow series.
    pub overflow_series: u64,
}

impl ShardUse {
    /// As it is now.
    pub fn now() -> ShardUse {
        let usage = Usage::now();
        ShardUse {
            shards: usage.shards,
            in_use: usage.owned,
            reserved_bytes: usage.reserved_bytes,
            max_shards: sizes::max_shards(),
            arena_bytes: sizes::arena_bytes(),
            overflow_records: statistic(Statistic::OverflowRecords),
            overflow_series: statistic(Statistic::OverflowSeries),
        }
    }
}

/// How recording threads and cuts are ordered in this process.
pub fn barrier_mode() -> Mode {
    barrier::mode()
}
