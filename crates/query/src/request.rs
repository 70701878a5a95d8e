//! What a request may take over all of its parts: of memory, samples and time. Its parts are selectors, subqueries, what lies between
//! them, further queries, and the text of the answer.
//!
//! One thread evaluates a request, so its account is kept by thread: sources, evaluations and writers find it there, and each says what it
//! takes where it takes it. An evaluation outside of any request is one by itself.

use super::error::{QueryError, Result};
use super::settings::{Bounds, Settings};
use crate::limits::QUERY_WAIT;
use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Weak as Asker;
use std::time::Duration;
use tachometer_engine::resources::{Room, query_wait};

thread_local! {
    /// What this thread evaluates.
    static CURRENT: RefCell<Weak<Request>> = const { RefCell::new(Weak::new()) };
}

/// The account of a request. It ends with the last reference to it.
#[derive(Debug)]
pub struct Request {
    settings: Settings,
    max_bytes: usize,
    deadline: Duration,
    /// Gone, if whoever asked has left. None, if nobody can.
    asker: Option<Asker<()>>,
    samples: Cell<u64>,
    bytes: Cell<usize>,
    /// What it has of the memory for all requests.
    room: RefCell<Room>,
    /// Something was refused, and what was read may lack it.
    is_over: Cell<bool>,
}

impl Request {
    /// Begins a request, with the bounds and the clock of `settings`. It fails soon once `asker` is gone.
    pub fn begin(settings: &Settings, max_bytes: usize, asker: Option<Asker<()>>) -> Rc<Request> {
        let request = Rc::new(Request {
            deadline: settings.deadline(),
            settings: settings.clone(),
            max_bytes,
            asker,
            samples: Cell::new(0),
            bytes: Cell::new(0),
            room: RefCell::default(),
            is_over: Cell::new(false),
        });
        CURRENT.set(Rc::downgrade(&request));
        request
    }

    /// The request that this thread is at.
    pub fn current() -> Option<Rc<Request>> {
        CURRENT.with_borrow(Weak::upgrade)
    }

    /// The same; a new one, if it is at none.
    pub(crate) fn of(settings: &Settings) -> Rc<Request> {
        let begin = || Request::begin(settings, Bounds::now().bytes, None);
        Request::current().unwrap_or_else(begin)
    }

    /// What it may take but for memory, and its clock.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// How long it may still take.
    pub fn time_left(&self) -> Duration {
        self.deadline.saturating_sub(self.settings.clock.elapsed())
    }

    /// The bytes that it holds.
    pub fn bytes(&self) -> usize {
        self.bytes.get()
    }

    /// How many more it may take.
    pub fn left(&self) -> usize {
        self.max_bytes.saturating_sub(self.bytes())
    }

    /// Takes memory. Once it was refused some, each further call fails, up to the next [`Request::forgive`].
    pub fn take(&self, bytes: usize) -> Result<()> {
        self.settle(self.bytes(), bytes)
    }

    /// Gives back what was taken since there were `before` bytes, but for those that are `kept`.
    pub fn settle(&self, before: usize, kept: usize) -> Result<()> {
        self.bytes.set(before.saturating_add(kept));
        if !self.is_over.get() && self.bytes() <= self.max_bytes {
            let held = self.hold(&mut self.room.borrow_mut(), self.bytes());
            return held.inspect_err(|_| self.is_over.set(true));
        }
        self.is_over.set(true);
        Err(QueryError::TooMany {
            what: "bytes of memory for one request",
            limit: self.max_bytes as u64,
            advice: "select fewer series, use a shorter time range or a longer step, or raise the listener's query_bytes or max_bytes in [queries]",
        })
    }

    /// Takes room for an answer, which is there for longer than its request.
    pub fn keep(&self, bytes: usize) -> Result<Room> {
        let mut room = Room::default();
        self.hold(&mut room, bytes)?;
        Ok(room)
    }

    fn hold(&self, room: &mut Room, bytes: usize) -> Result<()> {
        // Strangers leave something to rules and to the host itself, and all of them to pages.
        let quarters = if self.asker.is_some() { 2 } else { 3 };
        room.hold(bytes, quarters).map_err(|limit| QueryError::Unavailable {
            reason: format!(
                "the memory budget is exhausted: queries and responses may use {limit} bytes in total; retry later, or raise \
                 the budget's memory limit"
            ),
        })
    }

    /// As [`Request::settle`], after a part that may have failed, where others go on without it.
    pub fn forgive(&self, before: usize, kept: usize) {
        self.is_over.set(false);
        self.bytes.set(before.saturating_add(kept));
    }

    /// The number of samples that it has read.
    pub(crate) fn samples(&self) -> u64 {
        self.samples.get()
    }

    /// Returns to an earlier count of bytes and samples, to repeat the work since then.
    pub(crate) fn rewind(&self, bytes: usize, samples: u64) {
        self.bytes.set(bytes);
        self.samples.set(samples);
    }

    /// Counts samples that are read; fails if whoever asked has left.
    pub fn read(&self, samples: usize) -> Result<()> {
        self.check_asker()?;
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

    fn check_asker(&self) -> Result<()> {
        let has_left = self.asker.as_ref().is_some_and(|asker| asker.strong_count() == 0);
        if has_left { Err(QueryError::Canceled) } else { Ok(()) }
    }

    /// Fails if whoever asked has left, or if the time is up: the request's, or `limit`, which ends at `deadline`. Waits as long as
    /// the budget has no processor time for it.
    pub(crate) fn check_until(&self, deadline: Duration, limit: Duration) -> Result<()> {
        let mut waited = false;
        loop {
            self.check_asker()?;
            if self.settings.clock.elapsed() > deadline.min(self.deadline) {
                return Err(if waited {
                    let reason = "queries have exhausted their CPU budget; retry later, query less data, or raise \
                                  the budget's processor limit";
                    QueryError::Unavailable { reason: reason.to_owned() }
                } else {
                    QueryError::TimedOut { limit_ms: limit.as_millis() as u64 }
                });
            }
            let Some(wait) = query_wait() else { return Ok(()) };
            waited = true;
            std::thread::sleep(wait.min(QUERY_WAIT));
        }
    }

    /// Fails if whoever asked has left, or if the time is up.
    pub fn check(&self) -> Result<()> {
        self.check_until(self.deadline, self.settings.time_limit)
    }
}

/// Takes memory for the request that this thread is at, if it is at one: for sources, which say so of what they make.
pub fn take(bytes: usize) -> Result<()> {
    Request::current().map_or(Ok(()), |request| request.take(bytes))
}
