//! Tracks one request from the call to its end, and records how it ended.

use super::grpc::{self, Code};
use super::{Durations, HttpLayer, HttpMetrics, TraceContext};
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::adapter::{TimerInstant, record_duration_with_exemplar};
use tachometer_engine::{Histogram, Lookup, UpDownCounter};

/// The route of a request without a template.
const UNMATCHED: &str = "unmatched";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Phase {
    /// The service's own code is running, so a drop means a panic.
    Inside,
    Waiting,
    /// The body has not been polled. Servers drop it unread if the response must be empty, as for
    /// `HEAD`.
    Unread(StatusCode),
    Ended,
}

/// A request in flight.
pub(super) struct Open {
    metrics: Arc<HttpMetrics>,
    method: &'static str,
    route: Box<str>,
    /// Whether `route` is the path of a gRPC call.
    is_path: bool,
    trace: Option<TraceContext>,
    began: TimerInstant,
    pub(super) phase: Phase,
}

impl Open {
    pub(super) fn begin<B>(layer: &HttpLayer, request: &Request<B>) -> Open {
        let template = (layer.route)(request.extensions());
        let is_path = template.is_none() && layer.grpc_routes && grpc::is_grpc(request.headers());
        let route = if is_path { request.uri().path() } else { template.unwrap_or(UNMATCHED) };
        let trace = layer.trace.and_then(|of| of(request.headers(), request.extensions()));
        let metrics = layer.metrics.clone();
        metrics.in_flight.iter().for_each(UpDownCounter::inc);
        let (method, began) = (method_of(request.method()), TimerInstant::now());
        Open { metrics, method, route: route.into(), is_path, trace, began, phase: Phase::Inside }
    }

    /// Ends the request with the status in the head of its response.
    pub(super) fn end_at_head<R>(&mut self, response: &Response<R>) {
        match Code::from_headers(response.headers()) {
            Some(code) if response.status().is_success() => self.end_call(code),
            _ => self.end(response.status().as_str()),
        }
    }

    /// Continues with the body of `response`, or ends the request if the head already determines
    /// its outcome.
    pub(super) fn follow<R: http_body::Body>(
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
        self.phase = if is_grpc { Phase::Waiting } else { Phase::Unread(status) };
        let missing = headers.get(CONTENT_LENGTH).and_then(|it| it.to_str().ok()?.parse().ok());
        let mut streaming = Streaming { open: self, status, is_grpc, missing };
        if response.body().is_end_stream() {
            streaming.end(None);
            return None;
        }
        Some(streaming)
    }

    pub(super) fn end(&mut self, status: &str) {
        self.metrics.requests.at([self.method, &self.route, status]).inc();
        self.leave(status);
    }

    fn end_call(&mut self, code: Code) {
        if self.is_path && code == Code::UNIMPLEMENTED {
            self.route = UNMATCHED.into();
        }
        if let Some(calls) = &self.metrics.grpc {
            calls.at([&self.route, code.name()]).inc();
        }
        self.end(code.http_status());
    }

    fn leave(&mut self, status: &str) {
        let (method, route, took) = (self.method, &*self.route, self.began.elapsed());
        match &self.metrics.durations {
            Durations::ByStatus(all) => self.record(all.at([method, route, status]), took),
            Durations::ByRoute(all) => self.record(all.at([method, route]), took),
        }
        self.phase = Phase::Ended;
        self.metrics.in_flight.iter().for_each(UpDownCounter::dec);
    }

    fn record<const N: usize>(&self, durations: Lookup<'_, Histogram, N>, took: Duration) {
        match self.trace.and_then(TraceContext::exemplar) {
            Some(ids) => record_duration_with_exemplar(durations, took, ids),
            None => durations.record_duration(took),
        }
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        let reason = match self.phase {
            Phase::Ended => return,
            Phase::Unread(status) => return self.end(status.as_str()),
            Phase::Inside => "panicked",
            Phase::Waiting => "cancelled",
        };
        self.metrics.dropped.at([self.method, &self.route, reason]).inc();
        self.leave(reason);
    }
}

/// A request whose response body is being read.
pub(super) struct Streaming {
    pub(super) open: Open,
    status: StatusCode,
    is_grpc: bool,
    /// How many bytes of the `Content-Length` are still to come.
    missing: Option<u64>,
}

impl Streaming {
    /// Counts `bytes` of the body. Returns `true` if they complete it: a server then drops it
    /// without reading on.
    pub(super) fn read(&mut self, bytes: usize) -> bool {
        self.missing = self.missing.map(|missing| missing.saturating_sub(bytes as u64));
        self.missing == Some(0) && !self.is_grpc
    }

    /// Ends the request at the end of its body.
    pub(super) fn end(&mut self, trailers: Option<&HeaderMap>) {
        match trailers.and_then(Code::from_headers) {
            Some(code) if self.status.is_success() => self.open.end_call(code),
            // Clients report a call without a status as failed.
            _ if self.is_grpc => self.open.end_call(Code::UNKNOWN),
            _ if self.missing.is_some_and(|missing| missing > 0) => self.open.end("error"),
            _ => self.open.end(self.status.as_str()),
        }
    }
}

fn method_of(method: &Method) -> &'static str {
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
        _ => "other",
    }
}
