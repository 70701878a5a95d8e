//! Tracks one request from the call to its end, and records how it ended.

use super::grpc::{self, Code};
use super::routes::{Deadline, Outcome};
use super::{Durations, HttpLayer, HttpMetrics, TraceContext};
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::adapter::{TimerInstant, record_duration_with_exemplar};
use tachometer_engine::{Histogram, Lookup};

/// The `route` label of a request that has no route template, such as `/users/{id}`.
const UNMATCHED: &str = "unmatched";

/// The `route` label of a request that the layer never sees, because `poll_ready` has failed.
const UNREADY: &str = "unready";

/// The `method` label of a method that is not standard, or not known.
const OTHER_METHOD: &str = "other";

/// How far a request has come, which determines what is recorded if it is dropped.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Phase {
    /// The wrapped service's code is running, so the request can only be dropped by a panic.
    InService,
    /// The request is pending, so a drop means that it was cancelled.
    Waiting,
    /// The response body has not been polled. A drop counts as a completed request with this
    /// status, because servers drop the body unread if the response must be empty, as for `HEAD`.
    Unread(StatusCode),
    /// The request has been recorded.
    Ended,
}

/// How much is known of a request's [`Outcome`].
enum Verdict {
    /// The client waits for the head of the response.
    Open(Option<Deadline>),
    /// A good head came in time, but the body can still fail.
    ServedSoFar,
    Counted,
}

/// A request in flight.
pub(super) struct InFlightRequest {
    metrics: Arc<HttpMetrics>,
    method: &'static str,
    route: Box<str>,
    /// Whether `route` is the path of a gRPC call.
    is_grpc_path: bool,
    trace: Option<TraceContext>,
    started_at: TimerInstant,
    pub(super) phase: Phase,
    verdict: Verdict,
}

impl InFlightRequest {
    pub(super) fn begin<B>(layer: &HttpLayer, request: &Request<B>) -> InFlightRequest {
        let template = (layer.route)(request.extensions());
        let is_grpc_path =
            template.is_none() && layer.grpc_routes && grpc::is_grpc(request.headers());
        let route = if is_grpc_path { request.uri().path() } else { template.unwrap_or(UNMATCHED) };
        let trace =
            layer.trace.and_then(|trace_of| trace_of(request.headers(), request.extensions()));
        let metrics = layer.metrics.clone();
        if let Some(in_flight) = &metrics.in_flight {
            in_flight.inc();
        }
        let method = method_label(request.method());
        let deadline = metrics.routes.as_ref().and_then(|routes| routes.start(method, route));
        InFlightRequest {
            metrics,
            method,
            started_at: TimerInstant::now(),
            route: route.into(),
            is_grpc_path,
            trace,
            phase: Phase::InService,
            verdict: Verdict::Open(deadline),
        }
    }

    /// Ends the request with the status in the head of its response.
    pub(super) fn end_at_head<R>(&mut self, response: &Response<R>) {
        match Code::from_headers(response.headers()) {
            Some(code) if response.status().is_success() => self.end_grpc_call(code),
            _ => self.end(response.status().as_str()),
        }
    }

    /// Returns the state for tracking the body of `response`. If the head already determines the
    /// outcome, or the body is empty, ends the request instead and returns `None`.
    pub(super) fn start_streaming<R: http_body::Body>(
        mut self,
        response: &Response<R>,
    ) -> Option<Streaming> {
        let (status, headers) = (response.status(), response.headers());
        let is_grpc = status.is_success() && grpc::is_grpc(headers);
        let has_no_body = self.method == "HEAD"
            || status.is_informational()
            || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
        if has_no_body || Code::from_headers(headers).is_some() {
            self.end_at_head(response);
            return None;
        }
        match self.outcome(status.as_str()) {
            Outcome::Served => self.verdict = Verdict::ServedSoFar,
            outcome => self.count_once(outcome),
        }
        self.phase = if is_grpc { Phase::Waiting } else { Phase::Unread(status) };
        let remaining_bytes =
            headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
        let mut streaming = Streaming { in_flight: self, status, is_grpc, remaining_bytes };
        if response.body().is_end_stream() {
            streaming.end(None);
            return None;
        }
        Some(streaming)
    }

    /// Records the request as completed, with `status` as its label value.
    pub(super) fn end(&mut self, status: &str) {
        self.metrics.requests.at([self.method, &self.route, status]).inc();
        self.record_duration_and_finish(status);
    }

    fn end_grpc_call(&mut self, code: Code) {
        // Clients can send any path, so an unknown gRPC method must not create a series.
        if self.is_grpc_path && code == Code::UNIMPLEMENTED {
            self.route = UNMATCHED.into();
        }
        // This is gRPC's 404, although its status is 501.
        if code == Code::UNIMPLEMENTED && &*self.route == UNMATCHED {
            self.count_once(Outcome::Ignored);
        }
        if let Some(calls) = &self.metrics.grpc {
            calls.at([&self.route, code.name()]).inc();
        }
        self.end(code.http_status());
    }

    /// Returns the outcome of the request if it ends now with `status`.
    fn outcome(&self, status: &str) -> Outcome {
        let outcome = Outcome::of_status(status);
        match &self.verdict {
            _ if outcome == Outcome::Failed => outcome,
            Verdict::Open(Some(deadline)) if self.started_at.elapsed() > deadline.latency => {
                Outcome::Late
            }
            // That is how an endless stream ends.
            Verdict::ServedSoFar if status == "cancelled" => Outcome::Served,
            _ => outcome,
        }
    }

    fn count_once(&mut self, outcome: Outcome) {
        if matches!(self.verdict, Verdict::Counted) {
            return;
        }
        self.verdict = Verdict::Counted;
        if let Some(routes) = &self.metrics.routes {
            routes.count(self.method, &self.route, outcome);
        }
    }

    fn record_duration_and_finish(&mut self, status: &str) {
        self.count_once(self.outcome(status));
        let (method, route) = (self.method, &*self.route);
        let duration = self.started_at.elapsed();
        match &self.metrics.durations {
            Durations::ByStatus(family) => {
                self.record(family.at([method, route, status]), duration)
            }
            Durations::ByRoute(family) => self.record(family.at([method, route]), duration),
        }
        self.phase = Phase::Ended;
        if let Some(in_flight) = &self.metrics.in_flight {
            in_flight.dec();
        }
    }

    fn record<const N: usize>(&self, durations: Lookup<'_, Histogram, N>, duration: Duration) {
        match self.trace.and_then(TraceContext::exemplar) {
            Some(ids) => record_duration_with_exemplar(durations, duration, ids),
            None => durations.record_duration(duration),
        }
    }
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        let reason = match self.phase {
            Phase::Ended => return,
            Phase::Unread(status) => return self.end(status.as_str()),
            Phase::InService => "panicked",
            Phase::Waiting => "cancelled",
        };
        self.metrics.dropped.at([self.method, &self.route, reason]).inc();
        self.record_duration_and_finish(reason);
    }
}

/// A request whose response body is being read.
pub(super) struct Streaming {
    pub(super) in_flight: InFlightRequest,
    status: StatusCode,
    is_grpc: bool,
    /// How many bytes of the `Content-Length` are still to come.
    remaining_bytes: Option<u64>,
}

impl Streaming {
    /// Counts `bytes` of the body. Returns `true` if the body has reached its `Content-Length`, in
    /// which case a server drops the body without polling again. Returns `false` for a gRPC call,
    /// whose trailers are still to come.
    pub(super) fn count_bytes(&mut self, bytes: usize) -> bool {
        self.remaining_bytes = self.remaining_bytes.map(|rest| rest.saturating_sub(bytes as u64));
        self.remaining_bytes == Some(0) && !self.is_grpc
    }

    /// Ends the request at the end of its body.
    pub(super) fn end(&mut self, trailers: Option<&HeaderMap>) {
        match trailers.and_then(Code::from_headers) {
            Some(code) if self.status.is_success() => self.in_flight.end_grpc_call(code),
            // A gRPC call without a status counts as `UNKNOWN`, because clients treat it as failed.
            _ if self.is_grpc => self.in_flight.end_grpc_call(Code::UNKNOWN),
            _ if self.remaining_bytes.is_some_and(|rest| rest > 0) => self.in_flight.end("error"),
            _ => self.in_flight.end(self.status.as_str()),
        }
    }
}

/// Counts an error of `poll_ready` as a failed request. It has no duration, because it never began.
#[cold]
pub(super) fn count_unready(metrics: &HttpMetrics) {
    metrics.requests.at([OTHER_METHOD, UNREADY, "error"]).inc();
    if let Some(routes) = &metrics.routes {
        routes.count(OTHER_METHOD, UNREADY, Outcome::Failed);
    }
}

/// Returns the value of the `method` label.
pub(super) fn method_label(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::PATCH => "PATCH",
        Method::DELETE => "DELETE",
        Method::OPTIONS => "OPTIONS",
        Method::CONNECT => "CONNECT",
        Method::TRACE => "TRACE",
        _ => OTHER_METHOD,
    }
}
