//! Waits, with a timeout, until recorded values meet a condition.

use crate::limits::MAX_WAITED_VALUES;
use std::fmt::{self, Debug};
use std::time::{Duration, Instant};
use tachometer_engine::{Engine, Snapshot};

/// Waits until the value that `read` extracts from the engine's snapshots satisfies `is_met`, and
/// returns that value.
///
/// This checks the latest snapshot and then each new one. It does not poll or request additional
/// snapshots. `what` describes the condition in the failure message.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Engine, Registry, testing::wait_until};
/// let registry = Registry::new();
/// let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(10)).start()?;
/// let commits = registry.counter("commits_total", "Commits.")?;
/// std::thread::spawn(move || (0..3).for_each(|_| commits.inc()));
/// let read = |now: &tachometer::Snapshot| now.counter("commits_total").unwrap_or(0);
/// wait_until(&engine, Duration::from_secs(30), "three commits", read, |commits| *commits >= 3);
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// An engine with a manual clock takes snapshots only on request. For such an engine, see
/// [`Collector::wait_until`](super::Collector::wait_until).
///
/// # Panics
/// Panics if the condition is not met within `limit`. The message shows the values seen while
/// waiting.
#[track_caller]
pub fn wait_until<T: Debug>(
    engine: &Engine,
    limit: Duration,
    what: &str,
    read: impl FnMut(&Snapshot) -> T,
    is_met: impl FnMut(&T) -> bool,
) -> T {
    match try_wait_until(engine, limit, what, read, is_met) {
        Ok(value) => value,
        Err(waited) => panic!("{waited}"),
    }
}

/// Like [`wait_until`], but returns an error instead of panicking.
///
/// # Errors
/// Returns an error if the condition is not met within `limit`.
pub fn try_wait_until<T: Debug>(
    engine: &Engine,
    limit: Duration,
    what: &str,
    mut read: impl FnMut(&Snapshot) -> T,
    mut is_met: impl FnMut(&T) -> bool,
) -> Result<T, Waited> {
    let started = Instant::now();
    let mut waited = Waited::new(what, limit);
    let mut matching_value = None;
    let result = engine.wait_for(limit, |snapshot| {
        let value = read(snapshot);
        if is_met(&value) {
            matching_value = Some(value);
            return true;
        }
        waited.add(started.elapsed(), &value);
        false
    });
    match (result, matching_value) {
        (Ok(_), Some(value)) => Ok(value),
        _ => Err(waited),
    }
}

/// The error returned when a wait times out. It contains the values seen while waiting.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Waited {
    /// The condition, as the caller described it.
    pub what: String,
    /// The timeout.
    pub limit: Duration,
    /// The number of snapshots that were checked.
    pub snapshots: u64,
    /// Each new value in its `Debug` format, with the time since the wait began. At most
    /// [`MAX_WAITED_VALUES`] values are kept: the earliest and the latest ones.
    pub values: Vec<(Duration, String)>,
    /// The number of values omitted from the middle of `values`.
    pub left_out: u64,
}

// `Debug` prints the same text as `Display`, so that `unwrap` gives a readable message.
tachometer_engine::debug! { Waited as text }

impl std::error::Error for Waited {}

impl fmt::Display for Waited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Waited { what, limit, snapshots, .. } = self;
        write!(
            f,
            "timed out after {limit:?} and {snapshots} snapshots waiting until {what}. Observed values:"
        )?;
        if self.values.is_empty() {
            return write!(f, "\n  none: no snapshot was taken");
        }
        for (index, (elapsed, value)) in self.values.iter().enumerate() {
            if self.left_out > 0 && index == EARLIEST_VALUES_KEPT {
                write!(f, "\n  … {} other values …", self.left_out)?;
            }
            write!(f, "\n  {:>9.3} s  {value}", elapsed.as_secs_f64())?;
        }
        write!(f, "\n  (unchanged after that)")
    }
}

/// How many of the earliest values are always kept.
const EARLIEST_VALUES_KEPT: usize = MAX_WAITED_VALUES / 2;

impl Waited {
    pub(super) fn new(what: &str, limit: Duration) -> Waited {
        Waited { what: what.to_owned(), limit, snapshots: 0, values: Vec::new(), left_out: 0 }
    }

    /// Counts a snapshot, and records `value` if it differs from the previous value.
    pub(super) fn add(&mut self, elapsed: Duration, value: &impl Debug) {
        self.snapshots += 1;
        let text = format!("{value:?}");
        if self.values.last().is_some_and(|(_, last)| *last == text) {
            return;
        }
        if self.values.len() == MAX_WAITED_VALUES {
            self.values.remove(EARLIEST_VALUES_KEPT);
            self.left_out += 1;
        }
        self.values.push((elapsed, text));
    }
}
