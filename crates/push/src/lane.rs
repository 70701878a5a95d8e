//! The state of one target: when it is due, its spool, the attempt under way, and its results.
//!
//! The worker steps each lane. A lane never waits and is independent of the others. Time is an argument.

mod answers;
mod conditions;

use super::attempt::{Attempt, Delivery, Outcome};
use super::checked::CheckedTarget;
use super::gzip;
use super::http::response::Response;
use super::own::{self, Failure, Loss};
use super::protocol::{Part, Payload, Protocol};
use super::resolve::{Found, Resolver};
use super::spool::Spool;
use super::status::TargetStatus;
use conditions::Conditions;
use mio::{Registry, Token};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::Snapshot;
use tachometer_engine::inside::{EngineHandle, Gone, Outgoing, unix_now};
use tachometer_limits::{MAX_PUSH_GONE_SERIES, MAX_PUSH_RETRY_AFTER};
use tachometer_net::retry::Backoff;

/// What all lanes use in one turn of the worker.
pub(super) struct Surroundings<'a> {
    pub(super) events: &'a Arc<Registry>,
    pub(super) resolver: &'a Resolver,
    pub(super) now: Instant,
}

pub(super) struct Lane {
    number: usize,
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
    /// What went and is in payloads that wait for an answer: by page, where one replaces another.
    said: VecDeque<Gone>,
    /// Whether the last snapshot that was prepared left a series for the next one.
    owes_series: bool,
    /// The generation of the last snapshot that was prepared, or that was there before the first.
    prepared: u64,
    /// Payloads that were made of it.
    parts: usize,
    attempt: Option<Attempt>,
    /// No attempt before then.
    retry_at: Option<Instant>,
    /// Whether it was the server that asked for the pause.
    asked_to_wait: bool,
    addresses: Vec<SocketAddr>,
    looking_up: bool,
    /// Which address is tried first: another one after each attempt that took too long.
    preferred: usize,
    /// Whether it was logged that the target needs payloads in another form.
    logged_fallback: bool,
    conditions: Conditions,
    pub(super) status: TargetStatus,
}

impl Lane {
    pub(super) fn new(
        number: usize,
        plan: CheckedTarget,
        (spool, own): (Spool, Option<own::Target>),
        (outgoing, prepared): (Outgoing, u64),
        engine: &EngineHandle,
        now: Instant,
    ) -> Lane {
        let backoff = Backoff::new(plan.settings.retry.0, plan.settings.retry.1);
        let due = now.checked_add(plan.settings.every);
        let addresses = Resolver::literal(&plan.destination.authority).into_iter().collect();
        let status = TargetStatus { name: plan.name.clone(), ..TargetStatus::default() };
        let mut lane = Lane {
            number,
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
            said: VecDeque::new(),
            owes_series: false,
            prepared,
            parts: 0,
            attempt: None,
            retry_at: None,
            asked_to_wait: false,
            addresses,
            looking_up: false,
            preferred: 0,
            logged_fallback: false,
            status,
        };
        lane.spool.shrink().into_iter().for_each(|(_, why)| lane.drop_counted(why));
        lane.observe();
        lane
    }

    /// When it is to be stepped although nothing happened.
    pub(super) fn next_moment(&self) -> Option<Instant> {
        let work = match &self.attempt {
            Some(attempt) => {
                let over = attempt.began.checked_add(self.plan.settings.time_limit);
                over.into_iter().chain(attempt.next_moment()).min()
            }
            None if self.spool.first().is_some() => self.retry_at,
            None => None,
        };
        [work, self.due].into_iter().flatten().min()
    }

    pub(super) fn is_ready(&self, now: Instant) -> bool {
        self.attempt.is_none()
            && self.spool.first().is_some()
            && self.retry_at.is_none_or(|at| at <= now)
    }

    /// Whether its attempt goes on without waiting for an event.
    pub(super) fn goes_on(&self) -> bool {
        self.attempt.as_ref().is_some_and(Attempt::goes_on)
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
        self.gone.join(gone, MAX_PUSH_GONE_SERIES);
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
        let (gone, end) = (std::mem::take(&mut self.gone), self.last.is_some());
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

    /// The addresses that a look-up found.
    pub(super) fn resolved(&mut self, found: Found, around: &Surroundings<'_>) {
        self.looking_up = false;
        let found = match found {
            Ok(found) if found.is_empty() => Err("its name has no address".to_owned()),
            Ok(found) => Ok(found),
            Err(error) => Err(format!("its name was not resolved: {error}")),
        };
        match found {
            Ok(found) => {
                let preferred = self.preferred % found.len();
                self.addresses = found;
                self.addresses.rotate_left(preferred);
                self.deliver(around);
            }
            Err(why) if self.attempt.is_some() => {
                self.settle(Outcome::Failed(Failure::Resolve, why), around);
            }
            // The attempt had ended, and said so.
            Err(_) => {}
        }
    }

    /// Does what can be done now; returns after one payload, so that a long spool does not hold others up.
    pub(super) fn step(&mut self, around: &Surroundings<'_>) {
        if self.is_ready(around.now) {
            self.begin(around);
        } else if let Some(attempt) = &mut self.attempt {
            let over = around.now.saturating_duration_since(attempt.began)
                >= self.plan.settings.time_limit;
            match attempt.step() {
                Some(outcome) => self.settle(outcome, around),
                None if over => {
                    let why = "its name was not resolved in time".to_owned();
                    self.settle(Outcome::Failed(Failure::Resolve, why), around);
                }
                None => {}
            }
        }
    }

    fn begin(&mut self, around: &Surroundings<'_>) {
        self.attempt = Some(Attempt::new(around.now));
        self.spool.sending = true;
        self.retry_at = None;
        self.asked_to_wait = false;
        if !self.addresses.is_empty() {
            self.deliver(around);
        } else if !self.looking_up {
            match around.resolver.begin(self.number, &self.plan.destination.authority) {
                Ok(()) => self.looking_up = true,
                Err(error) => {
                    let why = format!("no thread to resolve its name: {error}");
                    self.settle(Outcome::Failed(Failure::Resolve, why), around);
                }
            }
        }
    }

    /// Goes on with the attempt, now that there are addresses.
    fn deliver(&mut self, around: &Surroundings<'_>) {
        let (Some(attempt), Some(entry)) = (&mut self.attempt, self.spool.first()) else { return };
        attempt.begin(Delivery {
            destination: self.plan.destination.clone(),
            payload: entry.payload.clone(),
            addresses: self.addresses.clone(),
            events: around.events.clone(),
            // Zero wakes the worker.
            token: Token(self.number + 1),
            end: attempt.began.checked_add(self.plan.settings.time_limit),
        });
        self.step(around);
    }

    fn settle(&mut self, outcome: Outcome, around: &Surroundings<'_>) {
        if let (Some(attempt), Some(own)) = (self.attempt.take(), &self.own) {
            own.duration.record_duration(attempt.began.elapsed());
        }
        self.spool.sending = false;
        match outcome {
            Outcome::Taken => {
                self.answered(&Response { status: 200, ..Response::default() });
            }
            Outcome::Answered(response) => {
                if !self.answered(&response) {
                    let asks = matches!(response.status, 429 | 503);
                    let asked = asks.then(|| response.retry_after(unix_now())).flatten();
                    self.pause(asked, around.now);
                }
            }
            #[cfg(feature = "grpc")]
            Outcome::Later(why, asked) => {
                self.will_retry(Failure::Status, self.without_secrets(why));
                self.pause(asked, around.now);
            }
            #[cfg(feature = "grpc")]
            Outcome::Refused(why) => {
                self.refused(self.without_secrets(why));
                // It is there, and answers.
                self.backoff.reset();
                self.pop_lost(Loss::Refused);
            }
            Outcome::CutOff(sent, failure) => {
                // What the system took is gone, and must not be sent twice.
                self.spool.cut(sent);
                self.backoff.reset();
                return self.settle(*failure, around);
            }
            Outcome::Failed(failure, why) => {
                // One that is there and silent must not keep the others from being tried.
                self.preferred += usize::from(failure == Failure::Timeout);
                if matches!(failure, Failure::Connect | Failure::Timeout) && !self.looking_up {
                    // The host may have moved.
                    let literal = Resolver::literal(&self.plan.destination.authority);
                    self.addresses = literal.into_iter().collect();
                }
                self.will_retry(failure, why);
                self.pause(None, around.now);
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
        self.gone.join(since, MAX_PUSH_GONE_SERIES);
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
            self.status.last_error = Some("its spool's file could not be written".to_owned());
        }
        let (waiting, bytes) = (self.spool.len(), self.spool.bytes());
        if let Some(own) = &self.own {
            own.spool_entries.set(waiting as f64);
            own.spool_bytes.set(bytes as f64);
        }
        (self.status.waiting, self.status.waiting_bytes) = (waiting, bytes);
    }

    /// Ends what is under way and closes the spool.
    pub(super) fn close(&mut self) -> TargetStatus {
        let waiting = (self.spool.len() + usize::from(self.owed.is_some()), self.spool.bytes());
        self.attempt = None;
        self.spool.sending = false;
        for entry in self.spool.close() {
            self.give_up(entry.part, Loss::Shutdown);
        }
        if self.owed.take().is_some() {
            self.drop_counted(Loss::Shutdown);
        }
        self.observe();
        (self.status.waiting, self.status.waiting_bytes) = waiting;
        self.status.clone()
    }
}
