//! Data that only a few registrations have, and that is therefore stored outside of them.

use super::Registration;
use super::pruning::Pruning;
use std::sync::{Arc, Weak};
use tachometer_support::map::{Map, new_map};

/// A value for each of some registrations, by serial number. It does not keep them alive.
#[derive(Debug)]
pub(super) struct Notes<T> {
    notes: Map<u64, (Weak<Registration>, T)>,
    pruning: Pruning<0>,
}

impl<T> Default for Notes<T> {
    fn default() -> Self {
        Notes { notes: new_map(), pruning: Pruning::new() }
    }
}

impl<T> Notes<T> {
    pub(super) fn insert(&mut self, registration: &Arc<Registration>, note: T) {
        self.pruning.run_if_due(self.notes.len(), || {
            self.notes.retain(|_, (registration, _)| registration.strong_count() > 0);
            self.notes.shrink_to_fit();
            self.notes.len()
        });
        self.notes.insert(registration.serial_number(), (Arc::downgrade(registration), note));
    }

    pub(super) fn get(&self, serial_number: u64) -> Option<&T> {
        self.notes.get(&serial_number).map(|(_, note)| note)
    }

    pub(super) fn remove(&mut self, registration: &Registration) -> Option<T> {
        let (_, note) = self.notes.remove(&registration.serial_number())?;
        if self.notes.len() < self.notes.capacity() / 8 {
            self.notes.shrink_to_fit();
        }
        Some(note)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        self.notes.iter().map(|(serial_number, (_, note))| (*serial_number, note))
    }
}
