//! Threads that a cut did not wait for any longer. Their names are asked for only then, so that recording costs nothing for it.

use super::Snapshot;
use std::fmt;
use std::time::Duration;
use tachometer_kernel::cut::Cut;

/// A thread that holds snapshots up: stopped inside a record, or with a [group](crate::group()) open.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Straggler {
    /// What it was called when a snapshot first did not wait for it: 15 bytes, as the system has it.
    pub name: String,
    /// The number that the system gave it, which debuggers and `top -H` show; 0 for one without a shard of its own.
    pub thread: u32,
    /// When that snapshot was made, on the engine's monotonic clock.
    pub since: Duration,
}

impl Straggler {
    /// Those of a cut that was made at `now`, the oldest first; `before` are those of the one before.
    pub(crate) fn of(cut: &Cut, now: Duration, before: &[Straggler]) -> Vec<Straggler> {
        let threads = cut.threads.iter().take(cut.moving);
        let mut all: Vec<_> = threads
            .map(|&thread| {
                // One that has ended since, or has another name, is still the same.
                let known = before.iter().find(|one| one.thread == thread).cloned();
                known.unwrap_or_else(|| Straggler { name: name_of(thread), thread, since: now })
            })
            .collect();
        all.sort_by_key(|one| one.since);
        all
    }
}

impl fmt::Display for Straggler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} ({})", self.name, self.thread)
    }
}

fn name_of(thread: u32) -> String {
    if thread == 0 {
        return "without a shard".to_owned();
    }
    let name = std::fs::read(format!("/proc/self/task/{thread}/comm"));
    name.map_or_else(
        |_| "unknown".to_owned(),
        |name| String::from_utf8_lossy(name.strip_suffix(b"\n").unwrap_or(&name)).into_owned(),
    )
}

impl Snapshot {
    /// The threads that were not waited for any longer, the one that holds snapshots up for longest first; of
    /// [`Snapshot::moving_shards`] the first [`MAX_STRAGGLERS`](crate::limits::MAX_STRAGGLERS).
    pub fn stragglers(&self) -> &[Straggler] {
        &self.stragglers
    }

    /// Names the threads that have delayed snapshots for at least `longer`, which a busy machine does not explain.
    pub(crate) fn held_up(&self, longer: Duration) -> Option<String> {
        let held = |one: &Straggler| self.moment.elapsed.saturating_sub(one.since);
        let all: Vec<_> = self.stragglers.iter().filter(|one| held(one) >= longer).collect();
        let names: Vec<_> = all.iter().map(|one| one.to_string()).collect();
        let why = "snapshots are incomplete, as threads stay inside a record or a group";
        (!names.is_empty()).then(|| format!("{why}: {}", names.join(", ")))
    }
}
