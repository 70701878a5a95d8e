//! Prepares a thread, so that its updates have no first-use costs.

use crate::Error;
use crate::time::clock;
use tachometer_kernel::locks;
use tachometer_kernel::record::Access;

/// Prepares the calling thread to record.
///
/// After this call, updating a registered series on this thread takes no lock, does not allocate
/// and makes no system call. That includes timers, groups, and lookups of label values that a
/// [`FamilyOf`](crate::FamilyOf) already has. The one exception is a warning about misuse, which is
/// logged once.
///
/// This function also makes the thread's storage resident in memory, up to 3.5 MiB for histograms,
/// and the thread keeps that memory until it exits. Without the call, a thread's first update
/// reserves that storage with a few system calls.
///
/// Register `static` handles first, with their `register` method: the first use of an unregistered
/// handle registers it, which locks and allocates. Calling `prepare_thread` again is harmless, and
/// makes the storage of newly registered series resident too.
///
/// ```
/// use tachometer::Counter;
/// static STEPS: Counter = Counter::new("steps_total", "Consensus steps.");
/// STEPS.register()?;
/// tachometer::prepare_thread()?;
/// STEPS.inc();
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// # Memory
///
/// The call makes resident 16 bytes for each counter and gauge (and 16 more that all threads
/// share), 1 MiB of journals if there are histograms, and 20 KiB of buckets for each of the first
/// 128 histograms. At the default precision, those buckets hold values that span five orders of
/// magnitude. Another 32 KiB count the thread's owned timers and requests. The thread also keeps
/// any memory that it uses later.
///
/// Once a thread is prepared in a process with histograms, the aggregator wakes at least every 100
/// ms, to read the journals before they fill up.
///
/// # Rare slow paths
///
/// The manual's `docs/engine/recording.md` lists the common slow paths. These are the others:
///
/// | Case | What happens | How to avoid it |
/// |---|---|---|
/// | More than 2³¹ values in one bucket, from one thread between two snapshots | Further values go to the thread's journal. If that is full, they go to the shared storage and are counted in `tachometer_overflow_records_total`. | Run an engine. |
/// | Recording a histogram value when both the shard and the writable part of the shared storage are full | As a last resort, the thread extends the shared storage with `mprotect`. | Call this function on any thread of the process. |
/// | First use of a handle after a setter was ignored, or the first duration in a histogram of bytes or ratios | A warning is logged once, which locks and allocates. | Correct the definition. |
///
/// If one thread has guards, owned timers, owned operations or requests of hundreds of series open
/// at once, some of them use a reference count that threads share. This is logged once.
///
/// An unprepared thread wakes the aggregator at the start of a burst of histogram values, and again
/// if it outruns the pages that the aggregator has made resident for it.
///
/// # Errors
/// Returns an error if the process has no address space left, or
/// [`MAX_SHARDS`](crate::limits::MAX_SHARDS) threads already record. The thread can still record,
/// through storage that all threads share.
pub fn prepare_thread() -> Result<(), Error> {
    clock::calibrate();
    locks::setup().prepare_thread()?;
    // Make an empty update, so that the first real update has no one-time work left to do.
    drop(Access::enter());
    Ok(())
}
