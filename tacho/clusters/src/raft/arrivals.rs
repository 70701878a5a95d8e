//! The times at which the commands of a batch arrived, of which clients may have taken only a sample.

use std::num::NonZeroU32;

use super::config::MAX_COMMANDS_PER_ENTRY;
use super::types::Command;
use crate::clock::Stamp;

/// The fewest commands for one timestamp while a leader samples.
const SAMPLED_ONE_IN: NonZeroU32 = NonZeroU32::new(32).unwrap();

/// Returns for how many commands a client takes one timestamp while its leader samples. A batch needs about
/// one, and has the commands of half of the clients.
///
/// Clients with a fixed `rate` time every command. Their batches are small, and the leader cannot estimate how
/// long a command without a timestamp was overdue or queued, so it would miss most writes that a stall delays.
pub fn commands_per_stamp(clients: usize, rate: Option<NonZeroU32>) -> NonZeroU32 {
    if rate.is_some() {
        return NonZeroU32::MIN;
    }
    let batch = (clients / 2).min(MAX_COMMANDS_PER_ENTRY);
    NonZeroU32::new(batch as u32).map_or(SAMPLED_ONE_IN, |batch| batch.max(SAMPLED_ONE_IN))
}

/// Returns for how many timestamps a client then records one latency of its own. Large batches mean a rate at
/// which far fewer are enough.
pub fn stamps_per_latency(commands_per_stamp: NonZeroU32) -> NonZeroU32 {
    commands_per_stamp.div_ceil(SAMPLED_ONE_IN)
}

/// The commands that a timestamp stands for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Weight {
    Fixed(u64),
    /// The timestamps of a batch are [gathered](Gatherer), and share its commands equally.
    Shared,
}

impl Weight {
    /// Returns each timestamp in `commands`, and the number of commands that it stands for.
    #[inline]
    pub fn arrivals(self, commands: &[Command]) -> impl Iterator<Item = (tachometer::Stamp, u64)> {
        let is_stamped = |command: &&Command| command.proposed_at != Stamp::NONE;
        let (commands, weight, mut rest) = match self {
            Weight::Fixed(weight) => (commands, weight, 0),
            Weight::Shared => {
                let (all, stamped) =
                    (commands.len(), commands.iter().take_while(is_stamped).count());
                (&commands[..stamped], (all / stamped.max(1)) as u64, (all % stamped.max(1)) as u64)
            }
        };
        commands.iter().filter(is_stamped).map(move |command| {
            let extra = rest.min(1);
            rest -= extra;
            (command.proposed_at.into(), weight + extra)
        })
    }
}

/// Moves the timestamps of each batch to its first commands, so that no hook has to search for them.
#[derive(Debug, Default)]
pub(super) struct Gatherer {
    /// The ticks for which a recent command has waited for its batch.
    last_wait: u64,
}

impl Gatherer {
    /// A batch without a timestamp is given one, so that it is timed if it stalls.
    #[inline]
    pub fn gather(&mut self, commands: &mut [Command], now: Stamp) {
        let mut stamped = 0;
        for start in (0..commands.len()).step_by(8) {
            let bits = |eight: &[Command; 8]| {
                eight.iter().fold(0, |bits, it| bits | it.proposed_at.to_bits())
            };
            if commands[start..].first_chunk().map(bits) == Some(Stamp::NONE.to_bits()) {
                continue;
            }
            for position in start..commands.len().min(start + 8) {
                if commands[position].proposed_at != Stamp::NONE {
                    commands[stamped].proposed_at =
                        std::mem::replace(&mut commands[position].proposed_at, Stamp::NONE);
                    stamped += 1;
                }
            }
        }
        match commands.get_mut(stamped / 2) {
            Some(first) if stamped == 0 => {
                first.proposed_at = Stamp::from_bits(now.to_bits().saturating_sub(self.last_wait))
            }
            Some(middle) => {
                self.last_wait = now.to_bits().saturating_sub(middle.proposed_at.to_bits())
            }
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timestamps_of_a_batch_stand_for_all_of_its_commands() {
        let mut gatherer = Gatherer::default();
        let mut arrivals = |stamps: [u64; 5], now| {
            let mut commands = stamps.map(|bits| Command {
                proposed_at: Stamp::from_bits(bits),
                key: 0,
                value: [0; 16],
            });
            gatherer.gather(&mut commands, Stamp::from_bits(now));
            Vec::from_iter(
                Weight::Shared.arrivals(&commands).map(|(at, count)| (at.to_bits(), count)),
            )
        };
        assert_eq!(arrivals([3, 0, 0, 7, 0], 10), [(3, 3), (7, 2)]);
        assert_eq!(arrivals([0; 5], 20), [(17, 5)]);
    }

    #[test]
    fn a_timestamp_is_found_anywhere_in_a_batch() {
        for position in 0..20 {
            let mut commands = [Command { proposed_at: Stamp::NONE, key: 0, value: [0; 16] }; 20];
            commands[position].proposed_at = Stamp::from_bits(3);
            Gatherer::default().gather(&mut commands, Stamp::from_bits(10));
            assert_eq!(commands[0].proposed_at.to_bits(), 3);
        }
    }
}
