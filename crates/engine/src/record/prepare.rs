//! Prepares a thread, so that its updates have no first-use costs.

use crate::Error;
use crate::time::clock;
use tachometer_kernel::locks;
use tachometer_kernel::record::Access;

/// Prepares the calling thread to record.
///
/// After this call, updating a registered series on this thread takes no lock, does not allocate
/// and makes no system call. That includes timers, groups, and lookups of label values that a
/// [`Family`](crate::Family) already has. The one exception is a warning about misuse, which is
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
