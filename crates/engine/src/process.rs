//! Settings of the whole process, to be made before the first record.

use crate::aggregate::generation::shared_value;
use crate::{Error, Mode};
use tachometer_kernel::limits::{ARENA_BYTES, MAX_SHARDS};
use tachometer_kernel::shard::layout::{OVERFLOW_RECORDS, OVERFLOW_SERIES, SNUG};
use tachometer_kernel::shard::{DOMAIN, sizes};
use tachometer_kernel::sync::barrier;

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
    /// A process whose arenas have less than 100 MB has room for 131,071 counters and gauges, and 8,188 histograms.
    pub fn arena_bytes(mut self, bytes: usize) -> Self {
        self.arena_bytes = Some(bytes);
        self
    }

    /// The smallest arena: the slots, and no block of buckets, so that every histogram record goes to shared cells.
    pub const MIN_ARENA_BYTES: usize = SNUG.blocks();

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
        let too_late = || {
            let reason = "a thread has recorded already; make the settings first thing in main()";
            invalid("process", reason.to_owned())
        };
        if DOMAIN.shards.len() > 0 {
            return too_late();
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
        if sizes::configure(self.arena_bytes, self.max_shards) { Ok(()) } else { too_late() }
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
    /// Address space reserved for each shard.
    pub arena_bytes: usize,
    /// Records that went to shared cells.
    pub overflow_records: u64,
    /// Records that went to a family's overflow series.
    pub overflow_series: u64,
}

impl ShardUse {
    /// As it is now.
    pub fn now() -> ShardUse {
        ShardUse {
            shards: DOMAIN.shards.len(),
            in_use: DOMAIN.shards.iter().filter(|node| node.is_taken()).count(),
            max_shards: sizes::max_shards(),
            arena_bytes: sizes::arena_bytes(),
            overflow_records: shared_value(OVERFLOW_RECORDS),
            overflow_series: shared_value(OVERFLOW_SERIES),
        }
    }
}

/// How recording threads and cuts are ordered in this process.
pub fn barrier_mode() -> Mode {
    barrier::mode()
}
