//! Remembers the [standalone](crate::standalone) series that were unregistered, so that they can
//! [continue](super::resume) when they are registered again.
//!
//! The final value of the earlier registration is the baseline of the later registration. Readers
//! compute increases from it.

use super::borrowed_slots::{BorrowedSlots, StandaloneSeries};
use super::pruning::Pruning;
use super::registration::Registration;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tachometer_model::external::Baseline;
use tachometer_model::layout::{Labels, Predecessor, Start};

/// The resumption state of one registry.
#[derive(Debug, Default)]
pub(super) struct ResumeState {
    /// How often a standalone counter in this process had been reset or widened to a float, as of
    /// the last snapshot.
    pub(super) discontinuities: u64,
    /// The series that were unregistered and still exist, each with its final state.
    unregistered: BTreeMap<UnregisteredKey, (Weak<dyn StandaloneSeries>, Predecessor)>,
    pruning: Pruning<0>,
    /// The registrations that were given a baseline since the last snapshot.
    pub(super) resumed: Vec<Weak<Registration>>,
}

/// The address of a series, and the name and labels of its registration.
type UnregisteredKey = (usize, String, Labels);

fn unregistered_key(registration: &Registration, borrowed: &BorrowedSlots) -> UnregisteredKey {
    let address = Arc::as_ptr(borrowed.series()).addr();
    (address, registration.definition.name.clone(), registration.labels_at(0).to_labels())
}

/// Whether a counter whose slot holds `bits` is below the baseline of `predecessor`.
pub(super) fn is_below_baseline(
    counter: &BorrowedSlots,
    bits: u64,
    predecessor: &Predecessor,
) -> bool {
    match predecessor.start.resumed_from() {
        Some(&Baseline::Integer(count)) => bits < count,
        Some(&Baseline::Float(count)) if counter.series().is_float_counter() => {
            was_reset(f64::from_bits(bits), count)
        }
        Some(&Baseline::Float(count)) => was_reset(bits as f64, count),
        _ => false,
    }
}

/// Whether a float counter was reset. Adding to NaN gives NaN, so a change from NaN to a number is
/// also a reset.
pub(super) fn was_reset(current: f64, previous: f64) -> bool {
    current < previous || previous.is_nan() && !current.is_nan()
}

impl ResumeState {
    /// Makes `registration` continue its series' previous registration, if the series was
    /// unregistered earlier and its value has not decreased since.
    pub(super) fn resume(&mut self, registration: &Arc<Registration>) {
        if !self.unregistered.is_empty()
            && let Some(borrowed) = registration.borrowed()
            && let Some((_, predecessor)) =
                self.unregistered.remove(&unregistered_key(registration, borrowed))
        {
            if !is_below_baseline(borrowed, borrowed.series().bits(), &predecessor) {
                borrowed.state().predecessor = Some(predecessor);
                self.resumed.push(Arc::downgrade(registration));
            } else if let Some(own) = &mut borrowed.state().predecessor {
                own.start = Start::RESET;
            }
        }
    }

    /// Keeps the `last` state of an unregistered series, for [`ResumeState::resume`].
    pub(super) fn remember(
        &mut self,
        registration: &Registration,
        borrowed: &BorrowedSlots,
        last: Predecessor,
    ) {
        self.pruning.run_if_due(self.unregistered.len(), || {
            self.unregistered.retain(|_, (series, _)| series.strong_count() > 0);
            self.unregistered.len()
        });
        let series = Arc::downgrade(borrowed.series());
        self.unregistered.insert(unregistered_key(registration, borrowed), (series, last));
    }
}
