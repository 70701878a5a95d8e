//! Types that are used with `Contents`, the trait through which an application describes its log
//! entries. Each version of openraft has its own `Contents` trait, but both share these types.

use crate::recording::sampling::Sampling;
use crate::series::Kind;
use crate::time::Instant;
use std::any::TypeId;
use std::cell::Cell;
use std::fmt;
use tachometer_engine::{Group, Stamp};

/// An implementation of `Contents` that uses all the defaults.
#[derive(Clone, Copy, Debug, Default)]
pub struct Plain;

thread_local! {
    /// The last implementation of `Contents` on which this thread called the default `bytes`.
    /// [`knows_sizes`] detects the default with it.
    static LAST_UNSIZED: Cell<Option<TypeId>> = const { Cell::new(None) };
}

/// The default of `Contents::bytes` for `K`.
#[inline]
pub(crate) fn unknown_size<K: ?Sized + 'static>() -> u64 {
    LAST_UNSIZED.set(Some(TypeId::of::<K>()));
    0
}

/// Returns `true` if `K` overrides `Contents::bytes`. The closure `bytes` must call that method.
/// Its result cannot tell, because an entry can really have the size 0.
pub(crate) fn knows_sizes<K: 'static>(bytes: impl FnOnce() -> u64) -> bool {
    LAST_UNSIZED.set(None);
    bytes();
    LAST_UNSIZED.get() != Some(TypeId::of::<K>())
}

/// Records the commit latency of the commands in one committed entry. The observations form one
/// [`Group`], so they appear in the same metrics snapshot, unless the probe has sampled timing.
pub struct Commit<'a> {
    /// Makes the entry's latencies appear in one metrics snapshot. It is `None` while sampled
    /// timing skips most of them.
    group: Option<Group>,
    sampling: &'a Sampling,
    now: Stamp,
}

impl<'a> Commit<'a> {
    #[inline]
    pub(super) fn new(sampling: &'a Sampling, now: Stamp) -> Self {
        let group = (!sampling.is_active(Kind::Commit)).then(tachometer_engine::group);
        Self { group, sampling, now }
    }

    /// Records the latency of commands that were proposed at the time `at`. `commands` is the
    /// number of commands that share this timestamp.
    #[inline]
    pub fn proposed_at(&self, at: Stamp, commands: u64) {
        let (latency_ns, now) = (self.now.ns_since(at), Instant::of(self.now));
        match &self.group {
            Some(group) if self.sampling.is_plain(latency_ns) => {
                self.sampling.histogram(Kind::Commit).record_in(group, latency_ns, commands)
            }
            _ => self.sampling.record_or_skip(Kind::Commit, latency_ns, commands, now),
        }
    }
}

impl fmt::Debug for Commit<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Commit").finish_non_exhaustive()
    }
}
