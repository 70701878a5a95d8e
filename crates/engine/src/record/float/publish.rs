//! Puts values into a registry's snapshots, and reports those that it refuses.

use crate::collected::{Collected, CollectedFamily};
use crate::limits::MAX_REJECTED;
use crate::tell::{Level, tell};
use crate::{Error, Registry};
use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};

/// A [`Collected`] that threads can share, and that logs each of the first [`MAX_REJECTED`] different errors once.
#[derive(Debug)]
pub struct Publisher(Mutex<(Collected, HashSet<String>)>);

impl Publisher {
    /// Creates one for `registry`, which it does not keep alive.
    pub fn new(registry: &Registry) -> Publisher {
        Publisher(Mutex::new((Collected::new(registry), HashSet::new())))
    }

    /// Replaces all series by those of `families`.
    pub fn publish(&self, families: &[CollectedFamily]) {
        let (collected, logged) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for error in collected.advance(families).into_iter().filter(|error| !is_expected(error)) {
            if logged.len() < MAX_REJECTED && logged.insert(error.to_string()) {
                tell(Level::Warn, format_args!("a series is omitted from snapshots: {error}"));
            }
        }
    }

    /// See [`Collected::end`].
    pub(super) fn end(&mut self, read: impl FnOnce() -> Vec<CollectedFamily>) {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner).0.end(read);
    }
}

/// Several libraries in one program may export the standard metrics of the process. One copy is enough.
fn is_expected(error: &Error) -> bool {
    matches!(error, Error::Conflict { refused, .. } if refused.contains(" \"process_"))
}
