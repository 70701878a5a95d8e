//! Sends the final totals of removed series again if their cumulative payload is lost. The next
//! payload makes up for a lost sample of a live series, but no later one has a removed series.
//!
//! Later snapshots may be queued already, so the totals go into a new payload, with its time:
//!
//! - They wait until the target has accepted a payload, so that no outage uses up their repetition.
//! - They are given up at their second refusal, because they may be its cause.
//! - A series is given up once another has taken its labels. The receiver would take its total for
//!   an increase of the new series.

use std::collections::VecDeque;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::RemovedSeries;

/// The final totals that one target is not known to have.
#[derive(Debug, Default)]
pub(super) struct FinalValues {
    /// Oldest first. No two have the same series.
    batches: VecDeque<Batch>,
    /// Whether a payload was lost or declined since the target last accepted one. A target that is
    /// only unreachable gets all queued payloads when it returns.
    may_lose_more: bool,
}

/// The series that were removed before one push.
#[derive(Debug)]
struct Batch {
    series: RemovedSeries,
    state: State,
    was_refused: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The series are in the payloads of this generation.
    Queued(u64),
    /// One of those payloads was lost, and the target has accepted none since.
    Lost,
    /// The next push includes the series.
    Due,
}

impl FinalValues {
    /// Forgets what was delivered. `oldest` is the generation of the oldest queued payload.
    pub(super) fn forget_delivered(&mut self, oldest: Option<u64>) {
        self.batches.retain(|batch| match batch.state {
            State::Queued(generation) => oldest.is_some_and(|oldest| oldest <= generation),
            State::Lost | State::Due => true,
        });
    }

    /// Remembers the `removed` series that are about to be pushed with `snapshot`, and adds those
    /// that are due to them. Keeps at most `limit` series, because the spool does not count them.
    pub(super) fn prepare(
        &mut self,
        snapshot: &Snapshot,
        removed: &mut RemovedSeries,
        limit: usize,
    ) {
        let state = State::Queued(snapshot.generation());
        self.batches.iter_mut().for_each(|batch| batch.series.omit_replaced(snapshot, removed));
        self.batches.push_back(Batch { series: removed.totals(), state, was_refused: false });
        for batch in self.batches.iter_mut().filter(|batch| batch.state == State::Due) {
            removed.join(batch.series.clone(), usize::MAX);
            batch.state = state;
        }

        self.batches.retain(|batch| batch.series.required_limit() > 0);
        let mut count: usize = self.batches.iter().map(|batch| batch.series.required_limit()).sum();
        while count > limit
            && let Some(oldest) = self.batches.pop_front()
        {
            count -= oldest.series.required_limit();
        }
    }

    /// Records that a payload of `generation` was lost. `is_refused` is whether its content may be
    /// the cause.
    pub(super) fn record_loss(&mut self, generation: u64, is_refused: bool) {
        self.may_lose_more = true;
        self.batches.retain_mut(|batch| {
            if batch.state != State::Queued(generation) {
                return true;
            }
            batch.state = State::Lost;
            !(is_refused && std::mem::replace(&mut batch.was_refused, true))
        });
    }

    /// Records that the target has declined a payload, which may have to give way to a later one.
    pub(super) fn record_server_error(&mut self) {
        self.may_lose_more = true;
    }

    /// Records that the target has accepted a payload.
    pub(super) fn record_delivery(&mut self) {
        self.may_lose_more = false;
        for batch in self.batches.iter_mut().filter(|batch| batch.state == State::Lost) {
            batch.state = State::Due;
        }
    }

    /// Makes the lost series due, because no push follows the next. The queued ones are due too if
    /// their payloads may yet be dropped.
    pub(super) fn make_due(&mut self) {
        let includes_queued = self.may_lose_more;
        for batch in self.batches.iter_mut().filter(|it| includes_queued || it.state == State::Lost)
        {
            batch.state = State::Due;
        }
    }
}
