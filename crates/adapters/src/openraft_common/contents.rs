//! The parts of the `Contents` traits that do not depend on the version of openraft.

use std::fmt;
use tachometer_engine::{Group, Histogram, Stamp};

/// An implementation of `Contents` that uses all the defaults.
#[derive(Clone, Copy, Debug, Default)]
pub struct Plain;

/// Records the commit latency of the commands in one committed entry. The observations form one
/// [`Group`], so they appear in the same metrics snapshot.
pub struct Commit<'a> {
    group: Group,
    latency: &'a Histogram,
    now: Stamp,
}

impl<'a> Commit<'a> {
    #[inline]
    pub(super) fn new(latency: &'a Histogram, now: Stamp) -> Self {
        Self { group: tachometer_engine::group(), latency, now }
    }

    /// Records that `commands` commands were proposed at `at`. Pass more than 1 if one timestamp
    /// represents several commands.
    #[inline]
    pub fn proposed_at(&self, at: Stamp, commands: u64) {
        self.group.record_n(self.latency, self.now.ns_since(at), commands);
    }
}

impl fmt::Debug for Commit<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Commit").finish_non_exhaustive()
    }
}
