//! A canary makes a real request twice a second, as a client would, so that a service also pages for the
//! failures that none of its nodes can see. It records [`CanaryMetrics`](tachometer_catalogue::canary::CanaryMetrics).
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::facade::canary::Canary;
//! # fn put(_: &str, _: &str) -> std::io::Result<()> { Ok(()) }
//! let _canary = Canary::builder("write").start(Registry::global(), || put("canary", "1"))?;
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! A canary makes real requests, so it uses the system's clock even if the engine has a manual one.

pub(crate) mod latency;
mod turns;

#[doc(hidden)]
pub use latency::expect_latency;

use latency::Latency;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::naming::check_label_value;
use tachometer_engine::runtime::spawn_error;
use tachometer_engine::{Error, Registry};
use tachometer_support::worker::{Mailbox, Worker};
use turns::Turns;

const DEFAULT_INTERVAL: Duration = Duration::from_millis(500);
/// The alerts need several attempts in each of their windows of 15 s.
const INTERVALS: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(5);
const LATENCIES: RangeInclusive<Duration> = Duration::from_micros(1)..=Duration::from_secs(60);
/// The shortest time between two messages about the errors of one canary.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// A running canary. Dropping it ends its series, and does not wait for an attempt in progress.
#[derive(Debug)]
#[must_use = "the canary stops when this is dropped; bind it to a variable such as `_canary`"]
pub struct Canary {
    /// Begins each turn, whether or not the caller is blocked.
    timer: Worker,
    /// Makes the attempts. Its state is `None` once the canary has stopped.
    caller: Worker<Option<Turns>>,
}

impl Canary {
    /// Returns a builder for a canary whose series have `name` in their label `canary`.
    pub fn builder(name: impl Into<String>) -> CanaryBuilder {
        CanaryBuilder { name: name.into(), interval: DEFAULT_INTERVAL, latency: None }
    }
}

impl Drop for Canary {
    fn drop(&mut self) {
        self.timer.stop();
        if !self.caller.is_forked() {
            self.caller.mailbox().update(Option::take);
        }
    }
}

/// Configures a [`Canary`].
#[derive(Clone, Debug)]
#[must_use = "nothing is started until `start`"]
pub struct CanaryBuilder {
    name: String,
    interval: Duration,
    latency: Option<Duration>,
}

impl CanaryBuilder {
    tachometer_engine::setters! {
        /// Sets the time between attempts, from 1 ms to 5 s. The default is 500 ms.
        interval(interval: Duration) => interval;
        /// Sets the time after which an attempt is late, up to a minute. The default is the
        /// `rules.expected_latency` of the registry's monitor, or else 250 ms.
        latency(latency: Duration) => latency;
    }

    /// Starts calling `attempt` on a thread of its own. The series get the labels of `registry`'s scope.
    ///
    /// `attempt` makes one request, with the retries of a real client. An error or a panic is a failure.
    /// Calls never overlap: one that is overdue counts as hanging in each interval until it returns. Give
    /// it a timeout, so that the canary notices when the service has recovered.
    ///
    /// # Errors
    /// Returns an error if a setting is invalid, if the registry has other metrics with the canary's
    /// names, or if a thread cannot be started.
    pub fn start<T, E: Display>(
        self,
        registry: &Registry,
        mut attempt: impl FnMut() -> Result<T, E> + Send + 'static,
    ) -> Result<Canary, Error> {
        self.check()?;
        let CanaryBuilder { name, interval, latency } = self;
        let turns = Turns::register(registry, &name, Latency::new(registry, latency))?;
        let turns = Mailbox::new(Some(turns));

        let caller =
            Worker::spawn("tachometer-canary", "start a canary", turns.clone(), move |turns| {
                make_attempts(turns, &name, &mut || {
                    attempt().map(drop).map_err(|error| error.to_string())
                });
            });
        // If the timer cannot start, dropping this stops the caller.
        let mut canary =
            Canary { timer: Worker::without_thread(), caller: caller.map_err(spawn_error)? };
        let timer =
            Worker::spawn("tachometer-turn", "start a canary", Mailbox::default(), move |timer| {
                keep_time(timer, &turns, interval);
            });
        canary.timer = timer.map_err(spawn_error)?;
        Ok(canary)
    }

    /// Checks the settings. This is for `tachometer-config`, and is not part of the public API.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), Error> {
        if self.name.is_empty() {
            let reason = "it is empty; name the canary after its request, such as \"write\"";
            return Err(Error::InvalidSetting { setting: "name", reason: reason.to_owned() });
        }
        check_label_value("canary", &self.name)?;
        for (setting, value, range) in
            [("interval", Some(self.interval), INTERVALS), ("latency", self.latency, LATENCIES)]
        {
            if let Some(value) = value
                && !range.contains(&value)
            {
                let (least, most) = range.into_inner();
                let reason = format!("{value:?} is out of range; expected {least:?} to {most:?}");
                return Err(Error::InvalidSetting { setting, reason });
            }
        }
        Ok(())
    }
}

/// Begins a turn after each `interval`. Turns that a paused process has missed are not made up for.
#[inline]
fn keep_time(timer: &Mailbox, turns: &Mailbox<Option<Turns>>, interval: Duration) {
    while !timer.is_stopping() {
        let now = Instant::now();
        if let Some(turns) = &mut *turns.lock() {
            turns.begin(now);
        }
        turns.wake();
        drop(timer.wait_while(timer.lock(), Some(now + interval), |()| !timer.is_stopping()));
    }
}

/// Makes each attempt that a turn opens, until the canary stops.
#[inline]
fn make_attempts(
    turns: &Mailbox<Option<Turns>>,
    name: &str,
    attempt: &mut dyn FnMut() -> Result<(), String>,
) {
    let is_idle = |turns: &Option<Turns>| turns.as_ref().is_some_and(Turns::is_idle);
    let mut logged_at: Option<Instant> = None;
    while turns.wait_while(turns.lock(), None, is_idle).is_some() {
        let result = catch_unwind(AssertUnwindSafe(&mut *attempt))
            .unwrap_or_else(|_| Err("it panicked; see the panic message".to_owned()));
        let now = Instant::now();
        match &mut *turns.lock() {
            Some(turns) => turns.end_attempt(now, result.is_ok()),
            None => return,
        }
        if let Err(error) = result
            && logged_at.is_none_or(|time| now - time >= LOG_INTERVAL)
        {
            logged_at = Some(now);
            let message = format!("canary {name} failed (logged at most once a minute): {error}");
            log_message(Level::Warn, message);
        }
    }
}
