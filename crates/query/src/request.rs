//! [`Request`]: accounts for the memory, samples and time that a request uses.

use super::annotations::Annotations;
use super::context::Context;
use super::error::{QueryError, Result};
use super::language::Language;
use super::query::SampleRange;
use super::settings::Settings;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Weak;
use std::time::Duration;
use tachometer_engine::resources::{Reservation, query_wait};

/// How often a query that is waiting for CPU budget wakes to check for cancellation and retry.
const BUDGET_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The size limit for the response to a range query. The evaluator uses it to reject an oversized
/// query early.
#[derive(Clone, Debug)]
pub struct ResponseLimit {
    /// The maximum length of the response.
    pub max_bytes: usize,
    /// Returns the encoded length of a part of the result.
    pub measure: fn(Vec<SampleRange>) -> usize,
    /// The error to return if the response would exceed `max_bytes`.
    pub error: QueryError,
}

/// Accounts for the memory, samples and time that a request uses. This covers the request's
/// selectors, subqueries, intermediate results and response.
#[derive(Debug)]
pub struct Request {
    settings: Settings,
    max_bytes: Cell<usize>,
    /// The elapsed time of `settings.clock` at which the request times out.
    deadline: Duration,
    /// A token that has no strong references once the client has disconnected. It is `None` if the
    /// request has no client, as for a rule or a query by the application.
    client: Option<Weak<()>>,
    /// The number of samples read so far.
    samples: Cell<u64>,
    /// The memory currently in use.
    bytes: Cell<usize>,
    /// The highest value of `bytes`; see [`Request::measure_peak`].
    peak_bytes: Cell<usize>,
    response_limit: RefCell<Option<ResponseLimit>>,
    /// The request's share of the memory budget for all requests.
    reservation: RefCell<Reservation>,
    /// The most bytes reserved in `reservation` so far. The reservation never shrinks.
    reserved_bytes: Cell<usize>,
    /// Whether a memory limit was exceeded. If so, the request may have read incomplete data.
    is_exhausted: Cell<bool>,
    /// Whether a source has left data out, or `None` outside [`Request::without_waiting`].
    is_incomplete: Cell<Option<bool>>,
}

impl Request {
    /// Starts a request with the limits and the clock of `settings`. It is cancelled when `client`
    /// has no strong reference.
    pub fn new(settings: Settings, max_bytes: usize, client: Option<Weak<()>>) -> Rc<Request> {
        Rc::new(Request {
            deadline: settings.clock.elapsed().saturating_add(settings.time_limit),
            settings,
            max_bytes: Cell::new(max_bytes),
            client,
            samples: Cell::new(0),
            bytes: Cell::new(0),
            peak_bytes: Cell::new(0),
            response_limit: RefCell::default(),
            reservation: RefCell::default(),
            reserved_bytes: Cell::new(0),
            is_exhausted: Cell::new(false),
            is_incomplete: Cell::new(None),
        })
    }

    /// Returns a context whose queries count towards this request.
    pub fn context(self: Rc<Self>) -> Context {
        let settings = self.settings.clone();
        let language = Language::now();
        Context { settings, language, request: self, annotations: Annotations::default() }
    }

    /// Declares the limit on the response to the request's range queries.
    pub fn limit_response(&self, limit: ResponseLimit) {
        self.response_limit.replace(Some(limit));
    }

    pub(crate) fn response_limit(&self) -> Option<ResponseLimit> {
        self.response_limit.borrow().clone()
    }

    /// Calls `work`, and returns its result and the largest number of bytes in use meanwhile.
    pub(crate) fn measure_peak<R>(&self, work: impl FnOnce() -> R) -> (R, usize) {
        let outer_peak = self.peak_bytes.replace(self.bytes());
        let result = work();
        (result, self.peak_bytes.replace(outer_peak))
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.is_exhausted.get()
    }

    pub(crate) fn max_bytes(&self) -> usize {
        self.max_bytes.get()
    }

    pub(crate) fn set_max_bytes(&self, bytes: usize) {
        self.max_bytes.set(bytes);
    }

    /// Calls `read`, and lets sources omit data that is still loading instead of waiting for it.
    /// Returns the result of `read`, and whether any source omitted data.
    pub fn without_waiting<R>(&self, read: impl FnOnce() -> R) -> (R, bool) {
        self.is_incomplete.set(Some(false));
        (read(), self.is_incomplete.take() == Some(true))
    }

    /// Returns `true` if called during [`Request::without_waiting`]. In that case, it also marks
    /// the result as incomplete.
    pub(crate) fn skips_waiting(&self) -> bool {
        if self.is_incomplete.get().is_none() {
            return false;
        }
        self.is_incomplete.set(Some(true));
        true
    }

    /// Returns the settings that the request started with.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the deadline of an evaluation that starts now. Its own settings may have a clock with
    /// another origin.
    pub(crate) fn deadline_after(&self, timeout: Duration) -> Duration {
        self.settings.clock.elapsed().saturating_add(timeout)
    }

    /// Returns the time until the request times out.
    pub fn time_left(&self) -> Duration {
        self.deadline.saturating_sub(self.settings.clock.elapsed())
    }

    /// Returns the number of bytes in use.
    pub fn bytes(&self) -> usize {
        self.bytes.get()
    }

    /// Returns the number of bytes that the request can still use.
    pub fn bytes_left(&self) -> usize {
        self.max_bytes.get().saturating_sub(self.bytes())
    }

    /// Counts `bytes` towards the memory limit. After one call has failed, all calls fail until the
    /// next [`Request::recover`].
    #[inline]
    pub fn charge(&self, bytes: usize) -> Result<()> {
        self.set_bytes_since(self.bytes(), bytes)
    }

    /// Releases the memory charged since [`Request::bytes`] returned `bytes_before`, except for
    /// `retained_bytes`. Fails if the memory still in use exceeds the limit.
    #[inline]
    pub fn set_bytes_since(&self, bytes_before: usize, retained_bytes: usize) -> Result<()> {
        let bytes = bytes_before.saturating_add(retained_bytes);
        self.bytes.set(bytes);
        self.peak_bytes.set(self.peak_bytes.get().max(bytes));
        if !self.is_exhausted.get() && bytes <= self.reserved_bytes.get().min(self.max_bytes()) {
            return Ok(());
        }
        self.reserve()
    }

    /// Grows the reservation in the shared memory budget to cover the memory in use. Fails if that
    /// memory exceeds the shared budget or the request's own limit.
    fn reserve(&self) -> Result<()> {
        if !self.is_exhausted.get() && self.bytes() <= self.max_bytes.get() {
            let result = self.reserve_in(&mut self.reservation.borrow_mut(), self.bytes());
            result.inspect_err(|_| self.is_exhausted.set(true))?;
            self.reserved_bytes.set(self.bytes());
            return Ok(());
        }
        self.is_exhausted.set(true);
        Err(self.too_many_bytes())
    }

    pub(crate) fn too_many_bytes(&self) -> QueryError {
        QueryError::TooMany {
            what: "bytes of memory for one request",
            limit: self.max_bytes.get() as u64,
            advice: "select fewer series, use a shorter time range or a longer step, or raise the listener's query_bytes or max_bytes in [queries]",
        }
    }

    /// Reserves memory for a response, which outlives its request.
    pub fn reserve_response(&self, bytes: usize) -> Result<Reservation> {
        let mut reservation = Reservation::default();
        self.reserve_in(&mut reservation, bytes)?;
        Ok(reservation)
    }

    fn reserve_in(&self, reservation: &mut Reservation, bytes: usize) -> Result<()> {
        // Requests from clients may fill half of the budget. Queries from rules and from the
        // application may fill three quarters. The rest is reserved for scrapes.
        let quarters = if self.client.is_some() { 2 } else { 3 };
        reservation.grow_to(bytes, quarters).map_err(|limit| QueryError::Unavailable {
            reason: format!(
                "the memory budget is exhausted: queries and responses may use {limit} bytes in total; retry later, or raise \
                 the budget's memory limit"
            ),
        })
    }

    /// Like [`Request::set_bytes_since`], but also clears an earlier failure. The request can then
    /// continue after one of its parts exceeded the memory limit.
    pub fn recover(&self, bytes_before: usize, retained_bytes: usize) {
        self.is_exhausted.set(false);
        self.bytes.set(bytes_before.saturating_add(retained_bytes));
    }

    /// Returns the number of samples read so far.
    pub(crate) fn samples(&self) -> u64 {
        self.samples.get()
    }

    /// Restores earlier byte and sample counts, so that repeated work is not counted twice.
    pub(crate) fn rewind(&self, bytes: usize, samples: u64) {
        self.bytes.set(bytes);
        self.samples.set(samples);
    }

    /// Counts samples. Fails if there are too many or the client has disconnected.
    pub fn count_samples(&self, samples: usize) -> Result<()> {
        self.check_client()?;
        self.samples.set(self.samples.get() + samples as u64);
        if self.samples.get() <= self.settings.max_samples {
            return Ok(());
        }
        Err(QueryError::TooMany {
            what: "samples for one request",
            limit: self.settings.max_samples,
            advice: "select fewer series, use a shorter time range, or raise max_samples",
        })
    }

    fn check_client(&self) -> Result<()> {
        let has_disconnected =
            self.client.as_ref().is_some_and(|client| client.strong_count() == 0);
        if has_disconnected { Err(QueryError::Canceled) } else { Ok(()) }
    }

    /// Like [`Request::check`], but also times out at `deadline`. `timeout` is only used in the
    /// error.
    pub(crate) fn check_until(&self, deadline: Duration, timeout: Duration) -> Result<()> {
        let mut has_waited = false;
        loop {
            self.check_client()?;
            if self.settings.clock.elapsed() > deadline.min(self.deadline) {
                if !has_waited {
                    return Err(QueryError::TimedOut { limit_ms: timeout.as_millis() as u64 });
                }
                let reason = "queries have exhausted their CPU budget; retry later, query less \
                              data, or raise the budget's processor limit";
                return Err(QueryError::Unavailable { reason: reason.to_owned() });
            }
            let Some(wait) = query_wait() else { return Ok(()) };
            has_waited = true;
            std::thread::sleep(wait.min(BUDGET_POLL_INTERVAL));
        }
    }

    /// Fails if the client has disconnected or the request has timed out. Waits while the CPU
    /// budget is exhausted.
    pub fn check(&self) -> Result<()> {
        self.check_until(self.deadline, self.settings.time_limit)
    }
}
