//! Process-wide settings, and the current use of the shards in which threads record.

use crate::{Error, Mode};
use tachometer_kernel::limits::{ARENA_BYTES, MAX_SHARDS};
use tachometer_kernel::sync::barrier;
use tachometer_kernel::{Statistic, Usage, has_recorded, sizes, statistic};

/// Process-wide settings. Most programs need none.
///
/// Apply them before the first metric is registered: storage that is already reserved keeps its
/// size.
///
/// ```
/// use tachometer::{Mode, ProcessSettings};
/// ProcessSettings::new().max_shards(256).barrier(Mode::Fence).apply()?;
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "the settings have no effect until `apply` is called"]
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
    /// Creates the default settings, which use the sizes in [`limits`](crate::limits), and the
    /// `membarrier` system call if it is available.
    pub fn new() -> Self {
        ProcessSettings { arena_bytes: None, max_shards: MAX_SHARDS, barrier: None }
    }

    /// Sets the most address space that a thread reserves for its *shard*, the storage in which it
    /// records. The range is [`ProcessSettings::MIN_ARENA_BYTES`] to [`ARENA_BYTES`]. Only the
    /// pages in use take memory.
    ///
    /// The default is [`ARENA_BYTES`]. If `ulimit -v` limits the address space, the default is a
    /// thousandth of that limit, but at least 8 MiB. Shards after the first 64 have at most 32 MiB,
    /// and those after the first 1,024 at most 8 MiB. Whatever its size, a shard reserves at least
    /// 8.4 MiB of address space, and leaves the excess unused.
    ///
    /// A small size also limits the number of series. Below 128 MiB, the process can have 1,048,575
    /// counters and gauges, and 131,070 histograms. Below 32 MiB, it can have 131,071 counters and
    /// gauges, and 8,190 histograms.
    pub fn arena_bytes(mut self, bytes: usize) -> Self {
        self.arena_bytes = Some(bytes);
        self
    }

    /// The smallest shard size. Such a shard has space only for counters, so histogram values go to
    /// the storage that all threads share.
    pub const MIN_ARENA_BYTES: usize = sizes::MIN_ARENA_BYTES;

    crate::setters! {
        /// Sets how many threads can have a shard at once, at most [`MAX_SHARDS`]. Further threads
        /// use slower, shared storage.
        max_shards(shards: usize) => max_shards;
        /// Selects how updates and snapshots are synchronized. By default, `membarrier` is used if
        /// the system has it.
        barrier(mode: Mode) => barrier;
    }

    /// Applies the settings.
    ///
    /// # Errors
    /// Returns an error if a thread has already recorded, a setting is out of range, or the
    /// requested barrier is not available.
    pub fn apply(self) -> Result<(), Error> {
        let invalid = |setting, reason: String| Err(Error::InvalidSetting { setting, reason });
        if has_recorded() {
            let reason =
                "a thread has already recorded; apply the process settings at the start of main()";
            return invalid("process", reason.to_owned());
        }
        const MIN: usize = ProcessSettings::MIN_ARENA_BYTES;
        if let Some(bytes) = self.arena_bytes.filter(|bytes| !(MIN..=ARENA_BYTES).contains(bytes)) {
            let reason = format!("{bytes} is not between {MIN} and {ARENA_BYTES}");
            return invalid("arena_bytes", reason);
        }
        if self.max_shards > MAX_SHARDS {
            let reason = format!("{} is above the maximum of {MAX_SHARDS}", self.max_shards);
            return invalid("max_shards", reason);
        }
        if let Some(mode) = self.barrier
            && !barrier::choose(mode)
        {
            let reason = format!(
                "{mode:?} is not available: the system has no membarrier(), or another mode is already in use"
            );
            return invalid("barrier", reason);
        }
        sizes::configure(self.arena_bytes, self.max_shards);
        Ok(())
    }
}

/// Usage statistics for the per-thread shards and the overflow storage of this process.
#[derive(Clone, Copy, Debug)]
pub struct ShardUse {
    /// The shards that exist: the peak number of live threads that have recorded or registered a
    /// metric.
    pub shards: usize,
    /// Shards that a thread owns now.
    pub in_use: usize,
    /// The upper limit on `shards`.
    pub max_shards: usize,
    /// The most address space that one shard reserves.
    pub arena_bytes: usize,
    /// The address space that all shards reserve.
    pub reserved_bytes: usize,
    /// Updates that went to the storage that all threads share.
    pub overflow_records: u64,
    /// Updates that went to the series `overflow="true"` of a family, because the family was full
    /// or a label value was too long.
    pub overflow_series: u64,
}

impl ShardUse {
    /// Returns the current values.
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

/// Returns how updates and snapshots are synchronized in this process.
///
/// The mode changes to [`Mode::Fence`] if a sandbox forbids `membarrier` after the process has
/// started to use it.
pub fn barrier_mode() -> Mode {
    barrier::mode()
}
