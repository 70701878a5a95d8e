//! The state of one target: when it is due, its spool, the attempt under way, and its results.
//!
//! The worker steps each lane. A lane never waits and is independent of the others. Time is an argument.

mod answers;
mod conditions;

use super::checked::CheckedTarget;
use super::gzip;
use super::outcome::Outcome;
use super::own::{self, Failure, Loss};
use super::protocol::{Part, Payload, Protocol};
use super::sender::Sender;
use super::spool::Spool;
use super::status::TargetStatus;
use conditions::Conditions;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{Cursor, Gone, Outgoing, Tracked};
use tachometer_engine::runtime::{EngineHandle, unix_now};
use tachometer_limits::{MAX_PUSH_GONE_SERIES, MAX_PUSH_RETRY_AFTER};
use tachometer_net::retry::{Backoff, retry_after};

pub(super) struct Lane {
    sender: Sender,
    plan: CheckedTarget,
    spool: Spool,
    /// `None` if the engine does not record its own metrics.
    own: Option<own::Target>,
    backoff: Backoff,
    /// When the next snapshot is prepared; `None` once the last one was.
    due: Option<Instant>,
    /// A snapshot to be prepared once the payloads before it are settled.
    owed: Option<Arc<Snapshot>>,
    /// The last snapshot, until [`Protocol::finish`] was called with it.
    last: Option<Arc<Snapshot>>,
    outgoing: Outgoing,
    /// What went and is to be in the next payloads.
    gone: Gone,
    /// The limit of `gone`, which grows with the snapshots.
    gone_limit: usize,
    /// At the last snapshot that was prepared, unless a payload was lost since.
    sent: Cursor,
    /// What went and is in payloads that wait for an answer: by page, where one replaces another.
    said: VecDeque<Gone>,
    /// Whether the last snapshot that was prepared left a series for the next one.
    owes_series: bool,
    /// The generation of the last snapshot that was prepared, or that was there before the first.
    prepared: u64,
    /// Payloads that were made of it.
    parts: usize,
    /// When the attempt in progress began.
    attempt: Option<Instant>,
    /// No attempt before then.
    retry_at: Option<Instant>,
    /// Whether it was the server that asked for the pause.
    asked_to_wait: bool,
    /// Whether it was logged that the target needs payloads in another form.
    logged_fallback: bool,
    conditions: Conditions,
    pub(super) status: TargetStatus,
}

impl Lane {
    pub(super) fn new(
        sender: Sender,
        plan: CheckedTarget,
        (spool, own): (Spool, Option<own::Target>),
        (outgoing, prepared): (Outgoing, u64),
        engine: &EngineHandle,
        now: Instant,
    ) -> Lane {
        let backoff = Backoff::new(plan.settings.retry.0, plan.settings.retry.1);
        let due = now.checked_add(plan.settings.every);
        let status = TargetStatus { name: plan.name.clone(), ..TargetStatus::default() };
        let mut lane = Lane {
            sender,
            conditions: Conditions::new(engine, &plan.name),
            plan,
            spool,
            own,
            backoff,
            due,
            owed: None,
            last: None,
            outgoing,
            gone: Gone::default(),
            gone_limit: MAX_PUSH_GONE_SERIES,
            sent: Cursor::new(Tracked::Scalars),
            said: VecDeque::new(),
            owes_series: false,
            prepared,
            parts: 0,
            attempt: None,
            retry_at: None,
            asked_to_wait: false,
            logged_fallback: false,
            status,
        };
        lane.spool.shrink().into_iter().for_each(|(_, why)| lane.drop_counted(why));
        lane.observe();
        lane
    }

    /// When it is to be stepped although nothing happened.
    pub(super) fn next_moment(&self) -> Option<Instant> {
        let work = self.retry_at.filter(|_| self.spool.first().is_some());
        [work, self.due].into_iter().flatten().min()
    }

    fn is_ready(&self, now: Instant) -> bool {
        self.attempt.is_none()
            && self.spool.first().is_some()
            && self.retry_at.is_none_or(|at| at <= now)
    }

    /// Whether everything was delivered.
    pub(super) fn is_done(&self) -> bool {
        self.spool.len() == 0 && self.owed.is_none() && self.last.is_none()
    }

    /// If it is time for another snapshot, prepares the `latest`, with what went since the one before.
    pub(super) fn tick(&mut self, now: Instant, latest: impl FnOnce() -> (Arc<Snapshot>, Gone)) {
        let Some(due) = self.due.filter(|due| *due <= now) else { return };
        // Ticks that were missed are not made up for.
        let behind =
            now.saturating_duration_since(due).as_nanos() / self.plan.settings.every.as_nanos();
        let steps = u32::try_from(behind).unwrap_or(u32::MAX).saturating_add(1);
        self.due = self.plan.settings.every.checked_mul(steps).and_then(|by| due.checked_add(by));
        self.offer(latest());
    }

    /// The last snapshot: no others follow, and there is no pause any more but one that the server asked for.
    pub(super) fn finish(&mut self, (last, gone): (Arc<Snapshot>, Gone)) {
        self.due = None;
        self.backoff.reset();
        if !self.asked_to_wait {
            self.retry_at = None;
        }
        self.last = Some(last.clone());
        self.offer((last, gone));
        self.proceed();
    }

    /// Prepares what could not be prepared before.
    fn proceed(&mut self) {
        if !self.spool.has_own()
            && let Some(owed) = self.owed.take()
        {
            self.prepare(&owed);
        }
        if self.owed.is_none()
            && let Some(last) = self.last.take()
        {
            self.payloads(|protocol, payloads| protocol.finish(&last, payloads));
        }
    }

    fn offer(&mut self, (snapshot, gone): (Arc<Snapshot>, Gone)) {
        self.gone_limit = self.gone_limit.max(snapshot.len()).max(gone.required_limit());
        self.gone.join(gone, self.gone_limit);
        let left_out = std::mem::take(&mut self.gone.left_out);
        (0..left_out).for_each(|_| self.drop_counted(Loss::Gone));
        if snapshot.generation() <= self.prepared && !self.owes_series {
            return;
        }
        if self.plan.protocol.waits() && self.spool.has_own() {
            self.owed = Some(snapshot);
        } else {
            self.prepare(&snapshot);
        }
    }

    fn prepare(&mut self, snapshot: &Arc<Snapshot>) {
        self.prepared = snapshot.generation();
        self.parts = 0;
        let replaces = self.plan.settings.replaces;
        // A page takes the place of those that are not being sent, and says what they would have said. Else all is answered.
        let stay = usize::from(replaces && self.spool.is_sending_own());
        let given_way = self.said.split_off(stay.min(self.said.len()));
        given_way.into_iter().rev().filter(|_| replaces).for_each(|said| self.say_again(said));
        let (mut gone, end) = (std::mem::take(&mut self.gone), self.last.is_some());
        gone.omit_sent(&self.sent);
        self.sent.advance(snapshot);
        let (snapshot, owes_series) = self.outgoing.of(snapshot, &gone, end);
        self.owes_series = owes_series;
        // Other protocols say it once, with the time of this snapshot.
        if self.plan.protocol.waits() || replaces {
            self.said.push_back(gone);
        }
        self.payloads(|protocol, payloads| protocol.prepare(&snapshot, payloads));
    }

    fn payloads(&mut self, make: impl FnOnce(&mut dyn Protocol, &mut Vec<Payload>)) {
        let mut payloads = Vec::new();
        let protocol = &mut *self.plan.protocol;
        let make = AssertUnwindSafe(|| make(protocol, &mut payloads));
        if catch_unwind(make).is_err() {
            self.conditions.lost("its protocol panicked");
            return self.failed(Failure::Panic, "its protocol panicked".to_owned());
        }
        for mut payload in payloads {
            if self.plan.settings.gzip {
                gzip::pack(&mut payload);
            }
            let part = Part { generation: self.prepared, index: self.parts };
            self.parts += 1;
            for (part, why) in self.spool.push(payload, part) {
                match why == Loss::Full && self.plan.settings.replaces {
                    true => self.drop_counted(Loss::Superseded),
                    false => self.give_up(part, why),
                }
            }
        }
        self.observe();
    }

    /// Starts an attempt if one is due.
    pub(super) fn step(&mut self, now: Instant) {
        if let Some(entry) = self.spool.first().filter(|_| self.is_ready(now)) {
            self.sender.send(entry.payload.clone());
            (self.attempt, self.retry_at) = (Some(now), None);
            (self.spool.sending, self.asked_to_wait) = (true, false);
        }
    }

    /// Ends the attempt in progress.
    pub(super) fn settle(&mut self, outcome: Outcome, now: Instant) {
        if let (Some(began), Some(own)) = (self.attempt.take(), &self.own) {
            own.duration.record_duration(began.elapsed());
        }
        self.spool.sending = false;
        match outcome {
            Outcome::Answered(response) => {
                if !self.answered(&response) {
                    let asked = response.answer().header("retry-after");
                    let asked = asked.filter(|_| matches!(response.status, 429 | 503));
                    self.pause(asked.and_then(|asked| retry_after(asked, unix_now())), now);
                }
            }
            Outcome::Later(why, asked) => {
                self.will_retry(Failure::Status, why);
                self.pause(asked, now);
            }
            #[cfg(feature = "grpc")]
            Outcome::Refused(why) => {
                self.refused(why);
                // The server is reachable.
                self.backoff.reset();
                self.pop_lost(Loss::Refused);
            }
            Outcome::CutOff(sent, failure) => {
                // What the system accepted must not be sent twice.
                self.spool.cut(sent);
                self.backoff.reset();
                return self.settle(*failure, now);
            }
            Outcome::Failed(failure, why) => {
                self.will_retry(failure, why);
                self.pause(None, now);
            }
        }
        self.proceed();
        self.observe();
    }

    fn pause(&mut self, asked: Option<Duration>, now: Instant) {
        let pause = self.backoff.pause();
        self.asked_to_wait = asked.is_some();
        let pause = asked.map_or(pause, |asked| asked.min(MAX_PUSH_RETRY_AFTER).max(pause));
        self.retry_at = now.checked_add(pause);
    }

    fn pop_lost(&mut self, why: Loss) {
        if let Some(entry) = self.spool.pop() {
            self.give_up(entry.part, why);
        }
    }

    /// `part` is `None` if an earlier process prepared it.
    fn give_up(&mut self, part: Option<Part>, why: Loss) {
        self.drop_counted(why);
        let Some(part) = part else { return };
        self.sent = Cursor::new(Tracked::Scalars);
        // Of what did arrive, the next one has no more.
        let lost = self.said.pop_front().unwrap_or_default();
        self.say_again(lost);
        let protocol = &mut self.plan.protocol;
        if catch_unwind(AssertUnwindSafe(|| protocol.lost(part))).is_err() {
            self.failed(Failure::Panic, "its protocol panicked".to_owned());
        }
    }

    /// The next payloads have what was `said`, before what went since.
    fn say_again(&mut self, said: Gone) {
        let since = std::mem::replace(&mut self.gone, said);
        self.gone.join(since, self.gone_limit);
    }

    fn drop_counted(&mut self, why: Loss) {
        self.status.dropped += 1;
        self.conditions.dropped(why);
        self.own.iter().for_each(|own| own.dropped.at(why).inc());
    }

    fn failed(&mut self, failure: Failure, why: String) {
        self.own.iter().for_each(|own| own.failures.at(failure).inc());
        self.status.last_error = Some(why);
    }

    fn will_retry(&mut self, failure: Failure, why: String) {
        self.conditions.failed(&why);
        self.failed(failure, why);
    }

    /// The target will never accept the payload.
    fn refused(&mut self, why: String) {
        self.conditions.lost(&why);
        self.failed(Failure::Refused, why);
    }

    /// Brings the gauges up to date.
    fn observe(&mut self) {
        if std::mem::take(&mut self.spool.is_damaged) {
            self.drop_counted(Loss::Damaged);
        }
        self.status.spool_error = self.spool.trouble();
        let failures = std::mem::take(&mut self.spool.file_failures);
        if failures > 0 {
            self.own.iter().for_each(|own| own.failures.at(Failure::Spool).add(failures));
            self.status.last_error = Some("its spool file could not be written".to_owned());
        }
        let (waiting, bytes) = (self.spool.len(), self.spool.bytes());
        if let Some(own) = &self.own {
            own.spool_entries.set(waiting as f64);
            own.spool_bytes.set(bytes as f64);
        }
        (self.status.waiting, self.status.waiting_bytes) = (waiting, bytes);
    }

    /// Ends what is under way and closes the spool.
    pub(super) fn close(mut self) -> TargetStatus {
        let waiting = (self.spool.len() + usize::from(self.owed.is_some()), self.spool.bytes());
        self.spool.sending = false;
        for entry in self.spool.close() {
            self.give_up(entry.part, Loss::Shutdown);
        }
        if self.owed.take().is_some() {
            self.drop_counted(Loss::Shutdown);
        }
        self.observe();
        (self.status.waiting, self.status.waiting_bytes) = waiting;
        self.status
    }
}
