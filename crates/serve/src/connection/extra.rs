//! *Extra* connections: those accepted beyond the connection limit. Each may send one request, so
//! that a listener at its limit still answers health probes.

use super::{Connection, Progress, State, Stream};
use crate::metrics::Code;
use crate::request::Route;
use crate::service::{Reply, Service};
use crate::settings::Limits;
use std::time::Instant;

impl<S: Stream> Connection<S> {
    /// Creates a connection that does not count towards the limit unless it is
    /// [admitted](Self::admit).
    pub(crate) fn extra(stream: S, limits: Limits, now: Instant) -> Self {
        Connection { is_extra: true, ..Connection::new(stream, limits, now) }
    }

    pub(crate) fn is_extra(&self) -> bool {
        self.is_extra
    }

    pub(crate) fn admit(&mut self) {
        self.is_extra = false;
    }

    /// Whether the client has yet to send a complete request.
    pub(crate) fn awaits_request(&self) -> bool {
        matches!(self.state, State::Reading | State::Form { .. })
    }

    /// Returns when the connection became idle, or `None` if it must not be closed to admit
    /// another.
    ///
    /// It may be closed only after it has been idle for as long as the request timeout, because a
    /// client that has just used its connection is likely to use it again.
    pub(crate) fn replaceable_since(&self, now: Instant) -> Option<Instant> {
        let is_idle = !self.is_extra && self.filled == 0 && matches!(self.state, State::Reading);
        (is_idle && self.idle_since + self.limits.request_time <= now).then_some(self.idle_since)
    }

    /// Returns `true` if the waiting request is a health probe. In that case, the connection closes
    /// after the response.
    pub(crate) fn prepare_if_probe(&mut self) -> bool {
        let State::RequestReady { request, .. } = &mut self.state else { return false };
        let is_probe = matches!(request.route, Route::Health(_));
        request.keep_alive &= !is_probe;
        is_probe
    }

    /// Responds with status 503 and closes the connection.
    pub(crate) fn reject_over_limit(&mut self, now: Instant, service: &Service) -> Progress {
        service.metrics.record_refused();
        let reply = Reply::error(Code::Unavailable, "too many open connections");
        self.start_response(reply.with("Retry-After", "1"), None, now);
        self.send(now, &service.metrics)
    }
}
