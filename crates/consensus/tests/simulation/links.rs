//! How fast a leader's followers really responded, and how long its commits waited for them.

use crate::environment::{Id, ms};
use crate::truth::Check;
use crate::writes::Writes;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

/// How long a round trip stays exported if no other is measured, plus the time between snapshots.
const ROUND_TRIP_VALIDITY: Duration = ms(6_000);

/// Shorter waits for a quorum are not counted.
const MIN_QUORUM_WAIT: Duration = ms(5);

struct Response {
    from: Id,
    at: Duration,
    /// The durations that an adapter could measure.
    round_trip: RangeInclusive<Duration>,
    /// Whether the adapter must measure it.
    is_timed: bool,
}

#[derive(Default)]
pub struct Links {
    /// The recent responses, oldest first.
    responses: Vec<Response>,
    /// For each follower, how long commits have waited for nothing else since the last snapshot.
    waits: BTreeMap<Id, Duration>,
    /// How long commits have waited for anything since the last snapshot.
    all_waits: Duration,
    /// The term and the voters at the last snapshot, if the node was the leader.
    leadership: Option<(u64, Vec<Id>)>,
}

impl Links {
    pub fn responded(
        &mut self,
        from: Id,
        at: Duration,
        round_trip: RangeInclusive<Duration>,
        is_timed: bool,
    ) {
        self.responses.push(Response { from, at, round_trip, is_timed });
    }

    /// Records that the leader's commit index advanced from `before` to `index`. `is_write` tells
    /// whether a write waits for the entry at `index`.
    pub fn committed(
        &mut self,
        writes: &Writes,
        (before, index): (u64, u64),
        is_write: bool,
        now: Duration,
    ) {
        self.all_waits += writes.appended_after(before).map_or(Duration::ZERO, |at| now - at);
        let durable = writes.entries.get(&index).and_then(|entry| entry.durable);
        // If the leader was free, the response that has just arrived completed the quorum.
        let mut arrived = self.responses.iter().rev().take_while(|response| response.at == now);
        if let (Some(response), Some(durable)) = (arrived.next(), durable)
            && arrived.all(|other| other.from == response.from)
            && is_write
            && now - durable >= MIN_QUORUM_WAIT
            && writes.timeline.was_free(durable, now)
        {
            *self.waits.entry(response.from).or_default() += now - durable;
        }
    }

    /// Checks the series of a leader's `followers`. `leadership` is its term and its voters, or
    /// `None` while they change.
    pub fn check(
        &self,
        followers: &[Id],
        leadership: Option<&(u64, Vec<Id>)>,
        check: &mut Check<'_>,
    ) {
        let is_steady = leadership.is_some() && leadership == self.leadership.as_ref();
        let name = "quorum_wait_seconds_total";
        let mut unexplained = self.all_waits.as_nanos() as f64;
        for &id in followers {
            let own = self.waits.get(&id).filter(|_| is_steady).copied().unwrap_or_default();
            check.grew(name, id, own.as_nanos() as f64, unexplained);
            unexplained -= check.increase(name, id);
            self.check_round_trip(id, is_steady, check);
        }
    }

    fn check_round_trip(&self, id: Id, is_steady: bool, check: &mut Check<'_>) {
        let name = "follower_round_trip_seconds";
        check.compared.insert(name);
        let value = Duration::from_nanos((check.exported.get(name, id) * 1e9).round() as u64);
        let responses = || self.responses.iter().filter(|response| response.from == id);
        let timed = responses().filter(|it| is_steady && it.is_timed && it.at > check.previous_at);
        let fastest = timed.map(|response| *response.round_trip.end()).min();
        let is_right = match value {
            Duration::ZERO => fastest.is_none(),
            _ => {
                responses().any(|response| response.round_trip.contains(&value))
                    && fastest.is_none_or(|fastest| value <= fastest)
            }
        };
        if !is_right {
            check.fail(name, || format!("{value:?} for {id}, but the fastest took {fastest:?}"));
        }
    }

    /// Starts the next interval. Call this after each snapshot, on every node.
    pub fn next_interval(&mut self, leadership: Option<(u64, Vec<Id>)>, check: &Check<'_>) {
        // A round trip is exported from the first snapshot after it.
        let oldest = check.previous_at.saturating_sub(ROUND_TRIP_VALIDITY);
        self.responses.retain(|response| response.at >= oldest);
        self.waits.clear();
        (self.all_waits, self.leadership) = (Duration::ZERO, leadership);
    }
}
