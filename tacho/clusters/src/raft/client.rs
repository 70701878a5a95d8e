//! A client that finds the leader and writes through it.
//!
//! A write that is rejected or times out is retried at the current leader until a deadline. An
//! attempt that timed out may still have been committed. The retry is safe even then, because
//! commands are idempotent. A write succeeds only once the leader has applied its command, so a
//! successful write cannot be lost.

use std::fmt;
use std::num::NonZeroU32;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, Sleep};

use tachometer::Sampler;

use super::arrivals::stamps_per_latency;
use super::router::{Endpoint, Router};
use super::types::{Command, Value};
use crate::clock::Stamp;
use crate::load::TimedOut;
use crate::profiler::{enter_hook, profile_as_hook};

/// How long a write is retried, counted from the end of its first failed attempt.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The minimum time before an attempt times out. The maximum is twice as long; see
/// [`Client::attempt`].
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// The delay before a retry.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// A write that was acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The number of commands that the state machine has applied, up to and including this one.
    pub revision: u64,
    /// The number of failed attempts.
    pub retries: u64,
}

/// Selects the commands to timestamp.
enum Timing {
    /// The cluster records no metrics.
    Never,
    /// Every command is timed. Unlike a one-in-one sampler, this draws no random numbers.
    Always,
    Sampled(Sampler),
    /// Every command is timed, except while the leader samples.
    WithLeader {
        stamps: Sampler,
        latencies: Sampler,
        is_sampling: bool,
    },
}

impl Timing {
    fn new(sample_every: Option<NonZeroU32>) -> Self {
        match sample_every {
            None => Self::Never,
            Some(NonZeroU32::MIN) => Self::Always,
            Some(interval) => Self::Sampled(Sampler::one_in(interval)),
        }
    }

    /// If the next command gets a timestamp, returns how often the client records its latency, which can be never.
    #[inline]
    fn next_weight(&mut self, leader: Option<&Endpoint>) -> Option<u64> {
        let draw = |sampler: &mut Sampler| sampler.draw().map(|weight| u64::from(weight.get()));
        match self {
            Self::Never => None,
            Self::Always => Some(1),
            Self::Sampled(sampler) => draw(sampler),
            Self::WithLeader { stamps, latencies, is_sampling } => {
                let weight =
                    if *is_sampling { draw(stamps)? * draw(latencies).unwrap_or(0) } else { 1 };
                // Asking for every command would contend for the leader's cache line.
                *is_sampling = leader.is_some_and(|leader| leader.probe.is_sampling());
                Some(weight)
            }
        }
    }
}

/// A client with at most one write in flight.
pub struct Client {
    router: Arc<Router>,
    leader: Option<Arc<Endpoint>>,
    timing: Timing,
    /// Times out attempts; see [`Client::attempt`].
    timer: Pin<Box<Sleep>>,
    /// The number of attempts of all writes so far, which also identifies the current attempt.
    attempts: u64,
    /// The value of `attempts` when `timer` last expired.
    attempt_at_last_expiry: u64,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("attempts", &self.attempts).finish_non_exhaustive()
    }
}

impl Client {
    /// Creates a client that times one command in `sample_every`. With `None`, it times nothing.
    pub fn new(router: Arc<Router>, sample_every: Option<NonZeroU32>) -> Self {
        let timer = Box::pin(tokio::time::sleep(ATTEMPT_TIMEOUT));
        Self {
            router,
            leader: None,
            timing: Timing::new(sample_every),
            timer,
            attempts: 0,
            attempt_at_last_expiry: 0,
        }
    }

    /// Makes a client that would time every command time fewer while its leader samples.
    pub(super) fn sample_with_leader(mut self, one_in: NonZeroU32) -> Self {
        if matches!(self.timing, Timing::Always) {
            self.timing = Timing::WithLeader {
                stamps: Sampler::one_in(one_in),
                latencies: Sampler::one_in(stamps_per_latency(one_in)),
                is_sampling: false,
            };
        }
        self
    }

    /// Sends the following writes to the Raft group that `router` belongs to.
    pub fn switch_to(&mut self, router: Arc<Router>) {
        self.router = router;
        self.leader = None;
    }

    /// Stores `value` under `key`, and waits until the write is committed and applied.
    pub async fn put(&mut self, key: u64, value: Value) -> Result<Acknowledgement, TimedOut> {
        self.put_overdue(key, value, Duration::ZERO).await
    }

    /// Like [`Client::put`], for a write whose latency began `overdue` ago. Without that time, a stall
    /// would seem to delay only one write of each client.
    pub(super) async fn put_overdue(
        &mut self,
        key: u64,
        value: Value,
        overdue: Duration,
    ) -> Result<Acknowledgement, TimedOut> {
        let weight = profile_as_hook(|| self.timing.next_weight(self.leader.as_deref()));
        let mut first_proposed_at = Stamp::NONE;
        let mut first_failed_at = None;
        let mut retries = 0;
        let mut waited = overdue;
        loop {
            if let Some(revision) =
                self.attempt(key, value, weight.is_some(), waited, &mut first_proposed_at).await
            {
                let _section = enter_hook();
                if first_proposed_at != Stamp::NONE
                    && let Some(weight @ 1..) = weight
                    && let Some(leader) = &self.leader
                {
                    leader.probe.write_finished(first_proposed_at, weight);
                }
                return Ok(Acknowledgement { revision, retries });
            }
            self.leader = None;
            let first_failed_at = *first_failed_at.get_or_insert_with(Instant::now);
            if first_failed_at.elapsed() >= WRITE_TIMEOUT {
                return Err(TimedOut { timeout: WRITE_TIMEOUT, retries });
            }
            retries += 1;
            tokio::time::sleep(RETRY_DELAY).await;
            waited = overdue + first_failed_at.elapsed();
        }
    }

    /// Sends the write to the current leader, and returns its [`Acknowledgement::revision`].
    /// Returns `None` if there is no leader, or if the write is rejected or times out.
    ///
    /// Every attempt carries the time at which the write began, so that the leader's latencies include
    /// an election. The first attempt that finds a leader sets that time to `waited` ago.
    ///
    /// All writes share one periodic timer, so that a write needs no timer operation or clock read.
    /// An attempt times out if the timer expires twice while the attempt is in flight.
    async fn attempt(
        &mut self,
        key: u64,
        value: Value,
        is_timed: bool,
        waited: Duration,
        first_proposed_at: &mut Stamp,
    ) -> Option<u64> {
        if self.leader.is_none() {
            self.leader = self.router.leader_endpoint();
        }
        let leader = self.leader.as_ref()?;
        if *first_proposed_at == Stamp::NONE {
            let now = profile_as_hook(|| if is_timed { leader.probe.stamp() } else { Stamp::NONE });
            *first_proposed_at = now.earlier_by(waited);
        }
        let proposed_at = *first_proposed_at;
        self.attempts += 1;
        let mut response = leader.proposals.propose(Command { proposed_at, key, value });
        loop {
            tokio::select! {
                biased;
                response = &mut response => return response.ok()?.ok(),
                () = self.timer.as_mut() => {
                    self.timer.as_mut().reset(Instant::now() + ATTEMPT_TIMEOUT);
                    if self.attempt_at_last_expiry == self.attempts {
                        return None;
                    }
                    self.attempt_at_last_expiry = self.attempts;
                }
            }
        }
    }
}
