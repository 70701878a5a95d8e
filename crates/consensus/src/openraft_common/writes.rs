//! Counts and times client writes. The [`Timeline`] divides each write into stages.
//!
//! A write that does not pass through the wrapper of `Raft` is called direct. A leader counts the
//! commands that it applies beyond those that the wrapper has proposed. It also times them, from
//! their append until they are applied. If the application reports its writes itself, neither kind
//! is counted or timed.

use super::direct_writes::DirectWrites;
use super::state::ProbeState;
use crate::recording::stages::Moment;
use crate::time::now;
use crate::timeline::Timeline;
use std::sync::Once;
use tachometer_catalogue::raft::Outcome;
use tachometer_engine::diagnostics::{Level, log_message};

/// Counts `commands` that bypassed the wrapper of `Raft` as successful.
#[inline]
pub(super) fn count_direct(timeline: &Timeline, writes: &DirectWrites, commands: u64) {
    static WARNING: Once = Once::new();
    timeline.recorder.count(Outcome::Ok, commands);
    if writes.is_ambiguous() {
        WARNING.call_once(|| {
            let message = "an openraft node has both cancelled calls of `ProbedRaft::client_write` and writes \
                           that bypass it, so after an election its successful proposals may be off by as many \
                           as were cancelled; send all writes one way, or report them with `Probe::writes`";
            log_message(Level::Warn, message.to_owned());
        });
    }
}

/// A client's write in progress. It is counted when it is dropped, so that a cancelled write counts
/// as an error.
pub(crate) struct ClientWrite<'a> {
    timeline: &'a Timeline,
    direct_writes: &'a DirectWrites,
    /// The number of application commands in the write.
    commands: u64,
    proposed: Moment,
    /// The log index of the write, set when it succeeds.
    index: Option<u64>,
    is_refused: bool,
}

impl<'a> ClientWrite<'a> {
    #[inline]
    pub fn start<Id, K>(state: &'a ProbeState<Id, K>, commands: u64) -> Self {
        let direct_writes = &state.direct_writes;
        direct_writes.on_proposed(commands);
        let timeline = &*state.replica.timeline;
        if !timeline.has_clients() {
            timeline.expect_clients();
        }
        Self {
            timeline,
            direct_writes,
            commands,
            proposed: timeline.moment(now()),
            index: None,
            is_refused: false,
        }
    }

    #[inline]
    pub fn succeeded(mut self, index: u64) {
        self.index = Some(index);
        self.on_answered();
    }

    /// Ends a write for which openraft has returned an error. Unlike a cancelled write, it is not
    /// going to be applied under this leader.
    pub fn refused(mut self) {
        self.is_refused = true;
        self.on_answered();
    }

    #[inline]
    fn on_answered(&self) {
        let count = |direct| count_direct(self.timeline, self.direct_writes, direct);
        self.direct_writes.on_answered(self.index, self.commands, count);
    }
}

impl Drop for ClientWrite<'_> {
    #[inline]
    fn drop(&mut self) {
        let ClientWrite { timeline, proposed, commands, index, direct_writes, is_refused } = *self;
        direct_writes.on_ended(commands);
        let (arrived, proposed) = (proposed.at, Some(proposed));
        match index {
            Some(index) => {
                timeline.on_write_succeeded(index, proposed, arrived, [(arrived, commands)], None)
            }
            None => {
                if !is_refused {
                    direct_writes.on_cancelled();
                }
                timeline.on_write_failed(proposed, arrived, commands)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::primitives::stress::{ROUNDS, race};
    use tachometer_support::sync::Mutex;

    #[test]
    fn a_direct_command_beside_a_refused_one_is_counted() {
        let (writes, mut direct) = (DirectWrites::default(), 0);
        writes.on_proposed(2);
        writes.on_applied(1, 1, |commands| direct += commands);
        writes.on_answered(None, 2, |commands| direct += commands);
        assert_eq!(direct, 1);
    }

    #[test]
    fn only_direct_commands_are_counted_while_several_threads_propose() {
        let (writes, machine) = (DirectWrites::default(), Mutex::new((0, 0)));
        let write = |_| {
            writes.on_proposed(2);
            let index = {
                let (index, direct) = &mut *machine.lock();
                *index += 1;
                writes.on_applying();
                writes.on_applied(*index, 3, |commands| *direct += commands);
                *index
            };
            writes.on_answered(Some(index), 2, |commands| machine.lock().1 += commands);
            writes.on_ended(2);
        };
        race(write, || writes.forget_cancelled());
        assert_eq!(*machine.lock(), (ROUNDS, ROUNDS));
    }
}
