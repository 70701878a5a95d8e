//! Generates reproducible load from a seed: when operations arrive, and their values.
//!
//! Nothing here reads a clock or sleeps. The caller passes in the time and gets the operations that
//! are due, so a test can run an hour of load in a millisecond, and a soak test can run the same
//! load in an hour.

use super::invalid;
use super::random::{Random, exp};
use crate::limits::{MAX_LOAD_RATE, MIN_LOAD_RATE};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Error;

/// A distribution of values, such as durations in nanoseconds, sizes in bytes or item counts.
///
/// ```
/// use tachometer::testing::{Random, Values};
/// let latency_ns = Values::log_normal(1_000_000.0, 0.5)?; // the median is one millisecond
/// let mut random = Random::new(7);
/// let drawn: Vec<u64> = (0..3).map(|number| latency_ns.draw(&mut random, number)).collect();
/// assert!(drawn.iter().all(|ns| (10_000..100_000_000).contains(ns)));
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Values(Distribution);

#[derive(Clone, Debug, PartialEq)]
enum Distribution {
    Fixed(u64),
    Uniform { low: u64, count: u64 },
    Exponential { mean: f64 },
    LogNormal { log_median: f64, sigma: f64 },
    Replay(Arc<[u64]>),
}

/// Returns `value` if it is a positive, normal number, which excludes NaN and infinity. `what`
/// names the value in the error.
fn checked_positive(what: &str, value: f64) -> Result<f64, Error> {
    if value.is_normal() && value > 0.0 {
        return Ok(value);
    }
    invalid("values", format!("{what} is {value}, but must be greater than zero"))
}

impl Values {
    /// Creates a distribution that always yields `value`.
    pub const fn fixed(value: u64) -> Values {
        Values(Distribution::Fixed(value))
    }

    /// Creates a uniform distribution over `low..=high`.
    ///
    /// # Errors
    /// Returns an error if `low` is greater than `high`, or if the range has 2⁶⁴ values.
    pub fn uniform(low: u64, high: u64) -> Result<Values, Error> {
        let Some(count) = high.checked_sub(low).and_then(|span| span.checked_add(1)) else {
            let reason = format!("{low} to {high} must span between 1 and 2^64-1 integers");
            return invalid("values", reason);
        };
        Ok(Values(Distribution::Uniform { low, count }))
    }

    /// Creates an exponential distribution, which models the gaps between independent events. The
    /// fraction of values above n times the mean is e⁻ⁿ.
    ///
    /// # Errors
    /// Returns an error if `mean` is not a finite, positive number.
    pub fn exponential(mean: f64) -> Result<Values, Error> {
        Ok(Values(Distribution::Exponential { mean: checked_positive("the mean", mean)? }))
    }

    /// Creates a log-normal distribution, which models typical latencies. Half of the values are
    /// above `median`, and 0.13% are above `median * exp(3 * sigma)`.
    ///
    /// # Errors
    /// Returns an error if `median` or `sigma` is not a finite, positive number.
    pub fn log_normal(median: f64, sigma: f64) -> Result<Values, Error> {
        let log_median = super::random::ln(checked_positive("the median", median)?);
        let sigma = checked_positive("sigma", sigma)?;
        Ok(Values(Distribution::LogNormal { log_median, sigma }))
    }

    /// Creates a distribution that replays the given values in order and then repeats them.
    ///
    /// # Errors
    /// Returns an error if `values` is empty.
    pub fn known(values: impl Into<Arc<[u64]>>) -> Result<Values, Error> {
        let values = values.into();
        if values.is_empty() {
            return invalid("values", "a known workload needs at least one value".to_owned());
        }
        Ok(Values(Distribution::Replay(values)))
    }

    /// Draws the next value using `random`. Values that do not fit in 64 bits saturate.
    ///
    /// `number` is the zero-based number of the draw. Only a distribution created with
    /// [`Values::known`] uses it, to select the value at that position.
    pub fn draw(&self, random: &mut Random, number: u64) -> u64 {
        match &self.0 {
            Distribution::Fixed(value) => *value,
            Distribution::Uniform { low, count } => low + random.below(*count),
            // The cast saturates.
            Distribution::Exponential { mean } => (mean * random.exponential()).round() as u64,
            Distribution::LogNormal { log_median, sigma } => {
                exp(log_median + sigma * random.normal()).round() as u64
            }
            Distribution::Replay(values) => values[(number % values.len() as u64) as usize],
        }
    }
}

/// The arrival times of an [`OpenLoop`]'s operations.
#[derive(Clone, Debug, PartialEq)]
pub struct Arrivals(Pattern);

#[derive(Clone, Debug, PartialEq)]
enum Pattern {
    Constant { gap_ns: f64 },
    Poisson { gap_ns: f64 },
    Bursts { size: u64, interval_ns: u64 },
    // `from` and `to` are in operations per second.
    Ramp { from: f64, to: f64, duration_ns: f64 },
}

const NS_PER_SECOND: f64 = 1e9;

fn checked_rate(per_second: f64) -> Result<f64, Error> {
    if (MIN_LOAD_RATE..=MAX_LOAD_RATE).contains(&per_second) {
        return Ok(per_second);
    }
    let reason =
        format!("{per_second} per second is not between {MIN_LOAD_RATE} and {MAX_LOAD_RATE}");
    invalid("rate", reason)
}

/// Converts `span` to nanoseconds. Returns an error if it is zero or does not fit in 64 bits.
fn checked_span(what: &str, span: Duration) -> Result<u64, Error> {
    if let Ok(ns @ 1..) = u64::try_from(span.as_nanos()) {
        return Ok(ns);
    }
    invalid("arrivals", format!("{what} is {span:?}, but must be between 1 ns and 584 years"))
}

impl Arrivals {
    /// Creates arrivals at equal intervals. The first arrives after one interval.
    ///
    /// # Errors
    /// Returns an error if the rate is not between [`MIN_LOAD_RATE`] and [`MAX_LOAD_RATE`].
    pub fn constant(per_second: f64) -> Result<Arrivals, Error> {
        Ok(Arrivals(Pattern::Constant { gap_ns: NS_PER_SECOND / checked_rate(per_second)? }))
    }

    /// Creates Poisson arrivals, which model requests from many independent users.
    ///
    /// # Errors
    /// See [`Arrivals::constant`].
    pub fn poisson(per_second: f64) -> Result<Arrivals, Error> {
        Ok(Arrivals(Pattern::Poisson { gap_ns: NS_PER_SECOND / checked_rate(per_second)? }))
    }

    /// Creates bursts of `size` operations. `every` is the time before the first burst, and between
    /// bursts.
    ///
    /// # Errors
    /// Returns an error if `size` or `every` is zero.
    pub fn bursts(size: u64, every: Duration) -> Result<Arrivals, Error> {
        let interval_ns = checked_span("the time between bursts", every)?;
        if size == 0 {
            return invalid("arrivals", "a burst needs at least one operation".to_owned());
        }
        Ok(Arrivals(Pattern::Bursts { size, interval_ns }))
    }

    /// Creates arrivals whose rate starts at `from`, changes linearly, and then stays at `to`. Both
    /// rates are in operations per second, and `over` is the duration of the change.
    ///
    /// # Errors
    /// Returns an error if a nonzero rate is not between [`MIN_LOAD_RATE`] and [`MAX_LOAD_RATE`],
    /// if both rates are zero, or if `over` is zero.
    pub fn ramp(from: f64, to: f64, over: Duration) -> Result<Arrivals, Error> {
        let rate = |rate: f64| if rate == 0.0 { Ok(0.0) } else { checked_rate(rate) };
        let (from, to) = (rate(from)?, rate(to)?);
        let duration_ns = checked_span("the ramp", over)? as f64;
        if from == 0.0 && to == 0.0 {
            // Zero is out of range, so this returns the usual error for an invalid rate.
            checked_rate(0.0)?;
        }
        Ok(Arrivals(Pattern::Ramp { from, to, duration_ns }))
    }

    /// Returns the arrival time of the zero-based operation `number`, or `None` if it never
    /// arrives. `last_ns` is the arrival time of the previous operation.
    fn arrival_ns(&self, random: &mut Random, number: u64, last_ns: f64) -> Option<f64> {
        let nth = number as f64 + 1.0;
        Some(match self.0 {
            Pattern::Constant { gap_ns } => nth * gap_ns,
            Pattern::Poisson { gap_ns } => last_ns + gap_ns * random.exponential(),
            Pattern::Bursts { size, interval_ns } => {
                (number / size + 1) as f64 * interval_ns as f64
            }
            Pattern::Ramp { from, to, duration_ns } => {
                let seconds = duration_ns / NS_PER_SECOND;
                let ramp_operations = (from + to) / 2.0 * seconds;
                if nth > ramp_operations {
                    if to == 0.0 {
                        return None;
                    }
                    duration_ns + (nth - ramp_operations) / to * NS_PER_SECOND
                } else {
                    // After t seconds, `from * t + slope * t² / 2` operations have arrived. Solve
                    // for the t at which that count is `nth`. This form of the quadratic formula
                    // avoids subtracting nearly equal numbers.
                    let slope = (to - from) / seconds;
                    let root = (from * from + 2.0 * slope * nth).max(0.0).sqrt();
                    2.0 * nth / (from + root) * NS_PER_SECOND
                }
            }
        })
    }
}

/// One generated operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The sequence number, starting at 0.
    pub number: u64,
    /// The scheduled start time, relative to the start of the load.
    pub at: Duration,
    /// The operation's value, such as a size or a duration.
    pub value: u64,
}

/// A load generator that does not wait for responses, which models independent users.
///
/// The iterator is infinite unless the arrivals ramp down to zero.
///
/// Measure latency from [`Operation::at`], not from when the operation was really started:
/// otherwise a stalled system looks fast (coordinated omission).
///
/// ```
/// use std::time::Duration;
/// use tachometer::testing::{Arrivals, OpenLoop, Values};
/// let mut load = OpenLoop::new(42, Arrivals::poisson(1_000.0)?, Values::exponential(2_000.0)?);
/// let first: Vec<_> = load.due(Duration::from_millis(100)).collect(); // the operations of the first 100 ms
/// let next = load.due(Duration::from_millis(200)).count();
/// assert!((70..130).contains(&first.len()) && (70..130).contains(&next));
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct OpenLoop {
    arrivals: Arrivals,
    values: Values,
    arrival_random: Random,
    value_random: Random,
    /// The sequence number of the next operation to be drawn.
    number: u64,
    /// The arrival time of the most recently drawn operation.
    last_ns: f64,
    /// The next operation, if it has been drawn but was not due yet.
    next: Option<Operation>,
}

impl OpenLoop {
    /// Creates a generator from `seed`. Times and values are drawn independently, so changing
    /// `arrivals` does not change the values.
    pub fn new(seed: u64, arrivals: Arrivals, values: Values) -> OpenLoop {
        OpenLoop {
            arrivals,
            values,
            arrival_random: Random::stream(seed, "arrivals", 0),
            value_random: Random::stream(seed, "values", 0),
            number: 0,
            last_ns: 0.0,
            next: None,
        }
    }

    /// Returns the operations that are due at `now` and have not been returned yet.
    pub fn due(&mut self, now: Duration) -> impl Iterator<Item = Operation> + '_ {
        std::iter::from_fn(move || {
            let next = self.next()?;
            if next.at <= now {
                return Some(next);
            }
            self.next = Some(next);
            None
        })
    }
}

impl Iterator for OpenLoop {
    type Item = Operation;

    fn next(&mut self) -> Option<Operation> {
        if let Some(next) = self.next.take() {
            return Some(next);
        }
        let number = self.number;
        let arrival_ns =
            self.arrivals.arrival_ns(&mut self.arrival_random, number, self.last_ns)?;
        let value = self.values.draw(&mut self.value_random, number);
        self.number += 1;
        self.last_ns = arrival_ns;
        Some(Operation { number, at: Duration::from_nanos(arrival_ns.round() as u64), value })
    }
}

/// A load generator in which each client waits for a response, pauses, and then sends its next
/// request, as benchmarks and batch jobs do. The pause is called the *think time*.
///
/// ```
/// use tachometer::testing::{ClosedLoop, Values};
/// let load = ClosedLoop::new(42, Values::exponential(5e6)?, Values::fixed(1));
/// let mut client = load.client(3); // yields a think time and an operation
/// let step = client.next().expect("the iterator is infinite");
/// assert_eq!(Some(step), load.client(3).next());
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct ClosedLoop {
    seed: u64,
    think_ns: Values,
    values: Values,
}

/// The next operation of a [`ClosedLoop`] client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The sequence number within this client, starting at 0.
    pub number: u64,
    /// The think time before the operation.
    pub think: Duration,
    /// The operation's value.
    pub value: u64,
}

/// One client of a [`ClosedLoop`].
#[derive(Clone, Debug)]
pub struct LoopClient {
    load: ClosedLoop,
    think_random: Random,
    value_random: Random,
    /// The sequence number of the next step.
    number: u64,
}

impl ClosedLoop {
    /// Creates a generator from `seed`, with distributions for the think time in nanoseconds and
    /// for the operations' values.
    pub fn new(seed: u64, think_ns: Values, values: Values) -> ClosedLoop {
        ClosedLoop { seed, think_ns, values }
    }

    /// Returns the client with the given number. Its operations depend only on the seed and that
    /// number.
    pub fn client(&self, number: u64) -> LoopClient {
        LoopClient {
            load: self.clone(),
            think_random: Random::stream(self.seed, "thinking", number),
            value_random: Random::stream(self.seed, "values", number),
            number: 0,
        }
    }
}

impl Iterator for LoopClient {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        let number = self.number;
        self.number += 1;
        let think = Duration::from_nanos(self.load.think_ns.draw(&mut self.think_random, number));
        Some(Step { number, think, value: self.load.values.draw(&mut self.value_random, number) })
    }
}
