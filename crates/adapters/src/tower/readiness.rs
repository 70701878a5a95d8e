//! Times the wait for a service that is not ready, such as one with a concurrency limit.
//!
//! `poll_ready` is not told which request waits. axum, tonic and hyper-util clone the service for each
//! request, so a wait before a service's first call is that request's. A later wait may be nobody's: a
//! load shedder refuses the request, and calls the same service with another one at any later time. Or
//! it may be that of any number of requests in a buffer above. Such a service records no more durations.

use super::HttpLayer;
use super::route::{OTHER, UNREADY};
use super::series::Outcome;
use std::task::Poll;
use tachometer_engine::Stamp;

#[derive(Clone, Copy, Debug)]
enum State {
    Unused,
    /// The first request has been waiting since then.
    Waiting(Stamp),
    Used,
    /// The service was not ready after its first call.
    Shared,
}

/// How long a request has waited for the service.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wait {
    None,
    Since(Stamp),
    Unknown,
}

/// The layer of one service, and the wait for that service.
#[derive(Debug)]
pub(super) struct Readiness {
    pub(super) layer: HttpLayer,
    state: State,
}

impl Readiness {
    pub(super) fn new(layer: &HttpLayer) -> Readiness {
        Readiness { layer: layer.clone(), state: State::Unused }
    }

    /// Notes what the wrapped service's `poll_ready` has returned.
    #[inline]
    pub(super) fn note<E>(&mut self, polled: &Poll<Result<(), E>>) {
        match polled {
            Poll::Ready(Ok(())) => {}
            Poll::Ready(Err(_)) => self.count_failure(),
            Poll::Pending => self.note_wait(),
        }
    }

    /// Notes a call, and returns the wait of its request.
    #[inline]
    pub(super) fn end_wait(&mut self) -> Wait {
        let wait = match self.state {
            State::Unused | State::Used => Wait::None,
            State::Waiting(since) => Wait::Since(since),
            State::Shared => return Wait::Unknown,
        };
        self.state = State::Used;
        wait
    }

    #[cold]
    fn note_wait(&mut self) {
        match self.state {
            State::Unused => self.state = State::Waiting(Stamp::now()),
            State::Waiting(_) | State::Shared => {}
            State::Used => {
                self.state = State::Shared;
                self.layer.routes.settings.series.identity.placement.note_shared_wait();
            }
        }
    }

    /// Counts an error of `poll_ready` as a failed request. It has no duration, because it never began.
    #[cold]
    fn count_failure(&mut self) {
        self.end_wait();
        let series = &self.layer.routes.settings.series;
        series.requests.at([OTHER, UNREADY, "error"]).inc();
        if let Some(judged) = &series.judged {
            judged.create(OTHER, UNREADY);
            judged.count(OTHER, UNREADY, Outcome::Failed);
        }
    }

    /// Counts a request that was given up during its wait. It is not judged, because its route has only
    /// such requests, and so would page for any number of them.
    #[cold]
    fn count_cancellation(&self) {
        self.layer.routes.settings.series.dropped.at([OTHER, UNREADY, "cancelled"]).inc();
    }
}

impl Clone for Readiness {
    /// A clone is for another request, so it has not waited.
    fn clone(&self) -> Readiness {
        Readiness::new(&self.layer)
    }
}

impl Drop for Readiness {
    #[inline]
    fn drop(&mut self) {
        if let State::Waiting(_) = self.state {
            self.count_cancellation();
        }
    }
}
