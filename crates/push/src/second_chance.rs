//! Lets what is normally sent only once, such as a staleness marker or a delta, follow a refused
//! payload once more. The refusal may have had another cause. If that data was the cause, sending it
//! with every later snapshot would get them all refused.

use std::collections::VecDeque;

/// Remembers which snapshots carry data of a refused payload.
#[derive(Debug, Default)]
pub(super) struct SecondChance {
    /// Whether the next snapshot will carry such data.
    is_due: bool,
    /// The generations of the snapshots that do, oldest first.
    carriers: VecDeque<u64>,
}

impl SecondChance {
    /// Notes that the snapshot of `generation` is being prepared. `oldest` is the generation of
    /// the oldest payload that is still queued.
    pub(super) fn prepare(&mut self, generation: u64, oldest: Option<u64>) {
        self.carriers.retain(|&carrier| oldest.is_some_and(|oldest| oldest <= carrier));
        if std::mem::take(&mut self.is_due) {
            self.carriers.push_back(generation);
        }
    }

    /// Notes that a payload of `generation` was refused, and returns whether to resend its data.
    pub(super) fn grant(&mut self, generation: u64) -> bool {
        let is_granted = !self.carriers.contains(&generation);
        self.is_due |= is_granted;
        is_granted
    }
}
