//! Puts values into a registry's snapshots, and reports those that it refuses.

use crate::collected::{Collected, CollectedFamily};
use crate::degraded::{Condition, Part, registry_condition};
use crate::tell::Level;
use crate::{Error, Registry};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A [`Collected`] that threads can share. It reports monitoring as degraded while the registry refuses any of its series.
#[derive(Debug)]
pub struct Publisher(Mutex<State>);

#[derive(Debug)]
struct State {
    collected: Collected,
    /// Created when a series is first refused.
    refused: Option<Condition>,
}

impl Publisher {
    /// Creates one for `registry`, which it does not keep alive.
    pub fn new(registry: &Registry) -> Publisher {
        Publisher(Mutex::new(State { collected: Collected::new(registry), refused: None }))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces all series by those of `families`.
    pub fn publish(&self, families: &[CollectedFamily]) {
        let State { collected, refused } = &mut *self.lock();
        let mut errors =
            collected.advance(families).into_iter().filter(|error| !is_expected(error));
        let Some(first) = errors.next() else {
            return refused.iter().for_each(Condition::clear);
        };
        let Some(registry) = collected.registry() else { return };
        let what = match errors.count() {
            0 => format!("a series is omitted from snapshots: {first}"),
            more => format!("{} series are omitted from snapshots; the first: {first}", more + 1),
        };
        let recovery = "series are no longer omitted from snapshots";
        let new = || registry_condition(&registry, Part::Engine, recovery);
        refused.get_or_insert_with(new).raise(Level::Warn, what);
    }

    /// Removes all series because their values cannot be read. The counters and histograms of the next
    /// [`publish`](Publisher::publish) resume them, so that their earlier values are not counted again.
    pub fn interrupt(&self) {
        self.lock().collected.interrupt();
    }
}

/// Several libraries in one program may export the standard metrics of the process. One copy is enough.
fn is_expected(error: &Error) -> bool {
    matches!(error, Error::Conflict { refused, .. } if refused.contains(" \"process_"))
}
