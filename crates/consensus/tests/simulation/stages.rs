//! Decides to which stage each moment of a write belongs, from what its node was doing.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The label values of the stages, in the order of [`Stage`].
pub const STAGES: [&str; 5] = ["waiting", "log_write", "replication", "apply", "response"];

#[derive(Clone, Copy)]
enum Stage {
    Waiting,
    LogWrite,
    Replication,
    Apply,
    Response,
}

/// The nanoseconds in each stage. A range is wider than one value only if two causes overlap.
pub type StageTimes = [RangeInclusive<u64>; 5];

/// How long a [`Timeline`] remembers. No write takes that long.
const MEMORY: Duration = Duration::from_secs(600);

/// Something that a node does for a while.
#[derive(Clone, Copy, PartialEq)]
pub enum Activity {
    /// The node is in a method of its log, and does nothing else.
    InLog,
    /// The node waits for its log outside of the log's methods, where an adapter cannot be sure
    /// what it does.
    AwaitingLog,
    Applying,
}

/// A combination of activities.
#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    Free,
    InLog,
    InLogAndApplying,
    AwaitingLog,
}

/// A change of a node's state.
#[derive(Clone, Copy, Default)]
struct Change {
    at: Duration,
    state: State,
    /// The time that the node had spent in each state by then.
    totals: [Duration; 4],
}

/// The times at which an entry reached each step on one node.
#[derive(Clone, Copy)]
pub struct EntryTimes {
    pub appended: Duration,
    pub durable: Option<Duration>,
    pub committed: Option<Duration>,
    pub applied: Option<Duration>,
}

/// What one node did when.
#[derive(Default)]
pub struct Timeline {
    /// The number of activities of each kind that are in progress.
    open: [u32; 3],
    changes: VecDeque<Change>,
}

impl Timeline {
    pub fn begin(&mut self, activity: Activity, now: Duration) {
        self.open[activity as usize] += 1;
        self.record_change(now);
    }

    pub fn end(&mut self, activity: Activity, now: Duration) {
        self.open[activity as usize] -= 1;
        self.record_change(now);
    }

    fn record_change(&mut self, now: Duration) {
        let state = match self.open.map(|count| count > 0) {
            [true, _, true] => State::InLogAndApplying,
            [true, _, false] => State::InLog,
            [false, true, _] => State::AwaitingLog,
            [false, false, _] => State::Free,
        };
        self.changes.push_back(Change { at: now, state, totals: self.totals_at(now) });
        if self.changes.get(1).is_some_and(|change| change.at + MEMORY < now) {
            self.changes.pop_front();
        }
    }

    fn totals_at(&self, time: Duration) -> [Duration; 4] {
        let earlier = self.changes.partition_point(|change| change.at <= time);
        let mut last = earlier.checked_sub(1).map_or(Change::default(), |nth| self.changes[nth]);
        last.totals[last.state as usize] += time - last.at;
        last.totals
    }

    /// Returns `true` if the log did not hold up the node between `from` and `to`.
    pub fn was_free(&self, from: Duration, to: Duration) -> bool {
        let [before, after] = [from, to].map(|time| self.totals_at(time)[State::Free as usize]);
        after - before == to - from
    }

    /// Returns the stages of a write that lasted from `proposed` until `ended`.
    pub fn stages(&self, proposed: Duration, entry: EntryTimes, ended: Duration) -> StageTimes {
        use Stage::*;
        let applied = entry.applied.unwrap();
        // If the followers form a quorum, the client need not wait for the leader's own log.
        let durable = entry.durable.filter(|durable| *durable <= applied);
        let steps = [
            (Waiting, entry.appended),
            (LogWrite, durable.unwrap_or(entry.appended)),
            (Replication, entry.committed.unwrap()),
            (Apply, applied),
            (Response, ended),
        ];
        let (mut low, mut high) = ([0; 5], [0; 5]);
        let (mut start, mut before) = (proposed, self.totals_at(proposed));
        for (step, end) in steps {
            start = start.max(end);
            let after = self.totals_at(start);
            for state in [State::Free, State::InLog, State::InLogAndApplying, State::AwaitingLog] {
                let causes: &[Stage] = match (step, state) {
                    (LogWrite, _) => &[LogWrite],
                    (Replication | Apply, State::Free) if durable.is_none() => &[step, LogWrite],
                    (_, State::Free) => &[step],
                    (_, State::AwaitingLog) | (Apply, State::InLogAndApplying) => &[step, LogWrite],
                    (_, State::InLog | State::InLogAndApplying) => &[LogWrite],
                };
                let time = (after[state as usize] - before[state as usize]).as_nanos() as u64;
                for stage in causes {
                    low[*stage as usize] += if causes.len() == 1 { time } else { 0 };
                    high[*stage as usize] += time;
                }
            }
            before = after;
        }
        std::array::from_fn(|stage| low[stage]..=high[stage])
    }
}
