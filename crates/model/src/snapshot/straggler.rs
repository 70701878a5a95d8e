//! Identifies the threads that delay snapshots.
//!
//! To take a snapshot, the engine waits for the updates in progress and then reads the values of
//! all threads. This step is called a *cut*. If the wait times out, the threads that have not
//! finished are *stragglers*. Their names are looked up only then, which keeps recording cheap.

use super::Snapshot;
use std::fmt;
use std::time::Duration;
use tachometer_kernel::cut::Cut;

/// A thread that delays snapshots because it is stopped in the middle of an update or has a `Group`
/// open.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Straggler {
    /// The thread's name when a snapshot first timed out waiting for it. The system truncates names
    /// to 15 bytes.
    pub name: String,
    /// The system's thread ID, as shown by debuggers and `top -H`. It is 0 for a thread that
    /// records in shared storage, because it has no storage (shard) of its own.
    pub thread: u32,
    /// The time of the first snapshot that timed out waiting for the thread, on the engine's
    /// monotonic clock.
    pub since: Duration,
}

/// Returns the stragglers of a cut made at `now`, longest delay first. `previous` holds the
/// stragglers of the previous cut.
pub fn stragglers_of(cut: &Cut, now: Duration, previous: &[Straggler]) -> Vec<Straggler> {
    // Only the first `cut.stragglers` entries of `cut.threads` are in use.
    let threads = cut.threads.iter().take(cut.stragglers);
    let mut stragglers: Vec<_> = threads
        .map(|&thread| {
            // Keep the existing entry, even if the thread has since exited or been renamed.
            let existing = previous.iter().find(|straggler| straggler.thread == thread).cloned();
            existing.unwrap_or_else(|| Straggler { name: thread_name(thread), thread, since: now })
        })
        .collect();
    stragglers.sort_by_key(|straggler| straggler.since);
    stragglers
}

impl fmt::Display for Straggler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} ({})", self.name, self.thread)
    }
}

fn thread_name(thread: u32) -> String {
    if thread == 0 {
        return "without a shard".to_owned();
    }
    match std::fs::read(format!("/proc/self/task/{thread}/comm")) {
        Ok(name) => String::from_utf8_lossy(name.strip_suffix(b"\n").unwrap_or(&name)).into_owned(),
        Err(_) => "unknown".to_owned(),
    }
}

impl Snapshot {
    /// Returns the threads for which this snapshot timed out, longest delay first. The list is
    /// truncated to `tachometer::limits::MAX_STRAGGLERS` threads; [`Snapshot::moving_shards`] gives
    /// the full count.
    pub fn stragglers(&self) -> &[Straggler] {
        &self.header.stragglers
    }
}

/// Returns a message that names the threads that have delayed snapshots for at least `min_delay`,
/// or `None` if there are none.
pub fn delay_message(snapshot: &Snapshot, min_delay: Duration) -> Option<String> {
    let delay = |straggler: &Straggler| snapshot.elapsed().saturating_sub(straggler.since);
    let delaying = snapshot.stragglers().iter().filter(|straggler| delay(straggler) >= min_delay);
    let names: Vec<_> = delaying.map(Straggler::to_string).collect();
    let explanation = "snapshots are incomplete because these threads have not finished an \
                       update or closed a group";
    (!names.is_empty()).then(|| format!("{explanation}: {}", names.join(", ")))
}
