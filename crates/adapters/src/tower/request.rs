//! Tracks one request from the call to its end, and records how it ended.

use super::grpc::{Code, Protocol};
use super::head::{RequestHead, ResponseHead};
use super::nesting::{self, Running};
use super::route::{Key, OTHER, Stated, UNMATCHED, UNREADY, has_wildcard};
use super::routes::RouteRef;
use super::series::{Durations, Outcome};
use super::{HttpLayer, TraceContext};
use http::{HeaderMap, Method, Request, Response, StatusCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer_engine::adapter::record_duration_with_exemplar;
use tachometer_engine::adapter::refs::Ref;
use tachometer_engine::{Counter, Family, Histogram, LabelSet, Lookup, Stamp};
use tachometer_support::own_requests::{self, OwnResponse};

/// The percentage of its `grpc-timeout` after which a cancelled call has exceeded its deadline. The client's
/// timer starts before the call arrives.
const DEADLINE_PERCENT: u64 = 90;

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
#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    /// The client waits for the head of the response.
    Open,
    /// It was counted as served. If its body fails, or stays empty until the deadline, that is counted too.
    Served,
    Final,
}

/// What the last poll of a request's body has returned. Relaxed: whatever passes that result on also orders this.
#[derive(Default)]
pub(super) struct UploadState {
    pub(super) is_pending: AtomicBool,
    pub(super) has_failed: AtomicBool,
}

/// Exists while the wrapped service's code is running.
pub(super) struct InService {
    running: Running,
    /// How many of tachometer's own requests the thread had begun.
    own_requests: u64,
}

/// A request in flight.
pub(super) struct InFlightRequest {
    route: RouteRef,
    /// The request can be overdue for as long as it has this.
    waiting: Option<Ref<()>>,
    started_at: Stamp,
    /// The `grpc-timeout`, or `u64::MAX`.
    timeout_ns: u64,
    trace: Option<TraceContext>,
    pub(super) upload: Option<Arc<UploadState>>,
    /// Whether any of the response's body has been sent.
    has_sent_data: bool,
    /// Whether it comes from a canary, or is for one of tachometer's endpoints.
    is_own: bool,
    pub(super) phase: Phase,
    verdict: Verdict,
}

impl InFlightRequest {
    /// Returns `None` if an outer layer counts the request.
    #[inline(always)]
    pub(super) fn begin<B>(layer: &HttpLayer, request: &Request<B>) -> Option<InFlightRequest> {
        let headers = request.headers();
        let RequestHead { protocol, timeout_ns, is_from_canary } = RequestHead::read(headers);
        let route = nesting::unless_counted(layer.routes.find(key_of(layer, request, protocol)))?;
        if let Some(in_flight) = &route.series.in_flight {
            in_flight.inc();
        }
        Some(InFlightRequest {
            waiting: if is_from_canary { None } else { route.start_waiting() },
            route,
            started_at: Stamp::now(),
            timeout_ns: timeout_ns.unwrap_or(u64::MAX),
            trace: layer.trace.and_then(|trace_of| trace_of(headers, request.extensions())),
            upload: None,
            has_sent_data: false,
            is_own: is_from_canary,
            phase: Phase::InService,
            verdict: Verdict::Open,
        })
    }

    /// Called before the code that produces the head of the response runs. A closure around that code
    /// would copy each request and response.
    #[inline]
    pub(super) fn enter_service(&mut self) -> InService {
        self.phase = Phase::InService;
        InService { running: Running::begin(&self.route), own_requests: own_requests::begun() }
    }

    #[inline]
    pub(super) fn leave_service(&mut self, entered: InService) {
        self.phase = Phase::Waiting;
        if let Some(route) = entered.running.end() {
            self.waiting = if self.is_own { None } else { route.start_waiting() };
            self.route = route;
        }
        if own_requests::begun() != entered.own_requests {
            (self.is_own, self.waiting) = (true, None);
        }
    }

    #[inline]
    fn read_head<R>(&mut self, response: &Response<R>) -> ResponseHead {
        self.is_own |= response.extensions().get::<OwnResponse>().is_some();
        ResponseHead::read(response.headers())
    }

    /// Ends the request with the status in the head of its response.
    #[inline]
    pub(super) fn end_at_head<R>(&mut self, response: &Response<R>) {
        let code = self.read_head(response).code;
        self.end_with(response.status(), code);
    }

    #[inline]
    fn end_with(&mut self, status: StatusCode, code: Option<Code>) {
        match code {
            Some(code) if status.is_success() => self.end_grpc_call(code),
            _ => self.end(status.as_str()),
        }
    }

    /// Returns the state for tracking the body of `response`. If the head is the whole response, ends the
    /// request instead.
    #[inline]
    pub(super) fn expect_body<R: http_body::Body>(
        &mut self,
        response: &Response<R>,
    ) -> Option<Progress> {
        let (status, head) = (response.status(), self.read_head(response));
        let has_no_body = self.route.method == "HEAD"
            || status.is_informational()
            || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
        if has_no_body || head.code.is_some() {
            self.end_with(status, head.code);
            return None;
        }
        let protocol = if status.is_success() { head.protocol } else { Protocol::Http };
        let progress = Progress { status, protocol, remaining_bytes: head.length };
        if response.body().is_end_stream() {
            progress.end(self, None);
            return None;
        }
        Some(progress)
    }

    /// Counts the outcome that the head of the response shows, because its body may take any time.
    pub(super) fn into_streaming(mut self, progress: Progress) -> Streaming {
        let Progress { status, protocol, .. } = progress;
        self.count(Outcome::of_status(status.as_str()), self.started_at.elapsed_ns());
        self.phase =
            if protocol == Protocol::Grpc { Phase::Waiting } else { Phase::Unread(status) };
        Streaming { in_flight: self, progress }
    }

    /// Records the request as completed, with `status` as its label value.
    pub(super) fn end(&mut self, status: &str) {
        let outcome = Outcome::of_status(status);
        if self.is_blamed_on_upload(outcome) {
            return self.end_as_dropped("cancelled");
        }
        let elapsed_ns = self.started_at.elapsed_ns();
        self.count(outcome, elapsed_ns);
        self.record_completed(status, elapsed_ns);
    }

    /// Ends a request for which the service has returned `error` instead of a response.
    #[cold]
    #[cfg_attr(not(feature = "tonic"), allow(unused_variables))]
    pub(super) fn end_with_error<E>(&mut self, error: &mut E) {
        #[cfg(feature = "tonic")]
        if let Some(code) = super::boxed::code_of_error(error) {
            return self.end_grpc_call(code);
        }
        self.end("error");
    }

    #[cold]
    fn end_as_dropped(&mut self, reason: &str) {
        let elapsed_ns = self.started_at.elapsed_ns();
        self.count(Outcome::of_status(reason), elapsed_ns);
        self.record(&self.route.series.dropped, reason, elapsed_ns);
        self.finish();
    }

    fn end_grpc_call(&mut self, code: Code) {
        let outcome = Outcome::of_status(code.http_status());
        if self.is_blamed_on_upload(outcome) {
            return self.end_as_dropped("cancelled");
        }
        let elapsed_ns = self.started_at.elapsed_ns();
        if code == Code::UNIMPLEMENTED {
            // Clients can send any path, so an unknown gRPC method must not create a series.
            if self.route.is_path {
                self.route.rename(UNMATCHED);
            }
            // This is gRPC's 404, although its status is 501.
            if self.route.is_catch_all {
                self.count(Outcome::Unjudged, elapsed_ns);
                self.verdict = Verdict::Final;
            }
        }
        self.count(outcome, elapsed_ns);
        if let Some(calls) = &self.route.series.grpc {
            calls.at([&self.route.name, code.name()]).inc();
        }
        self.record_completed(code.http_status(), elapsed_ns);
    }

    /// Whether the request has failed after its client had left in the middle of an upload.
    #[inline]
    fn is_blamed_on_upload(&self, outcome: Outcome) -> bool {
        outcome == Outcome::Failed
            && self.upload.as_ref().is_some_and(|it| it.has_failed.load(Ordering::Relaxed))
    }

    /// Whether the client has left in the middle of an upload. It was not waiting for the service then.
    #[inline]
    fn has_left_upload(&self, outcome: Outcome) -> bool {
        let is_unfinished = |upload: &Arc<UploadState>| {
            upload.is_pending.load(Ordering::Relaxed) || upload.has_failed.load(Ordering::Relaxed)
        };
        self.is_blamed_on_upload(outcome)
            || (outcome == Outcome::Cancelled && self.upload.as_ref().is_some_and(is_unfinished))
    }

    /// Counts what the client has experienced, unless that is known already. `outcome` ignores the time.
    #[inline]
    fn count(&mut self, outcome: Outcome, elapsed_ns: u64) {
        let outcome = if self.has_left_upload(outcome) { Outcome::Unjudged } else { outcome };
        let is_news = match self.verdict {
            Verdict::Open => true,
            Verdict::Served => outcome == Outcome::Failed,
            Verdict::Final => false,
        };
        if is_news {
            let outcome = self.judge(outcome, elapsed_ns);
            self.verdict =
                if outcome == Outcome::Served { Verdict::Served } else { Verdict::Final };
            self.waiting = None;
            self.route.settle(outcome);
            self.route.count(outcome);
        }
    }

    /// Applies what is stated about the route, and the client's deadline.
    #[inline]
    fn judge(&self, outcome: Outcome, elapsed_ns: u64) -> Outcome {
        let stated = &self.route.stated;
        if self.is_own || matches!(stated, Some(Stated::Unjudged)) {
            return if outcome.is_fault_of_client() { Outcome::Refused } else { Outcome::Unjudged };
        }
        let latency = match (stated, outcome) {
            (_, Outcome::Failed | Outcome::Unjudged) => return outcome,
            (Some(Stated::AnyTime), Outcome::Cancelled) => return Outcome::Unjudged,
            (Some(Stated::AnyTime), _) => return outcome,
            (Some(Stated::Latency(timed)), _) => timed.latency,
            _ if self.timeout_ns == u64::MAX => return outcome,
            _ => Duration::MAX,
        };
        let deadline_ns = if outcome == Outcome::Cancelled {
            self.earliest_deadline_ns()
        } else {
            self.timeout_ns
        };
        let is_late = elapsed_ns >= deadline_ns || Duration::from_nanos(elapsed_ns) > latency;
        if is_late { Outcome::Late } else { outcome }
    }

    fn earliest_deadline_ns(&self) -> u64 {
        self.timeout_ns / 100 * DEADLINE_PERCENT
    }

    #[inline]
    fn record_completed(&mut self, status: &str, elapsed_ns: u64) {
        match self.route.handles(status) {
            Some((requests, durations)) if self.trace.is_none() => {
                requests.inc();
                durations.record_duration(Duration::from_nanos(elapsed_ns));
            }
            _ => self.record(&self.route.series.requests, status, elapsed_ns),
        }
        self.finish();
    }

    /// Counts the request in `counters`, and records its duration.
    fn record(&self, counters: &Family<Counter, 3>, status: &str, elapsed_ns: u64) {
        let (route, duration) = (&*self.route, Duration::from_nanos(elapsed_ns));
        let labels = LabelSet::new([route.method, &route.name, status]);
        counters.at_set(&labels).inc();
        match &route.series.durations {
            Durations::ByStatus(family) => self.record_duration(family.at_set(&labels), duration),
            Durations::ByRoute(family) => {
                self.record_duration(family.at([route.method, &route.name]), duration)
            }
        }
    }

    #[inline]
    fn finish(&mut self) {
        self.phase = Phase::Ended;
        if let Some(in_flight) = &self.route.series.in_flight {
            in_flight.dec();
        }
    }

    #[inline]
    fn record_duration<const N: usize>(
        &self,
        series: Lookup<'_, Histogram, N>,
        duration: Duration,
    ) {
        match self.trace.and_then(TraceContext::exemplar) {
            Some(ids) => record_duration_with_exemplar(series, duration, ids),
            None => series.record_duration(duration),
        }
    }

    #[cold]
    fn end_by_drop(&mut self) {
        match self.phase {
            Phase::Ended => {}
            Phase::Unread(status) => self.end(status.as_str()),
            Phase::InService => self.end_as_dropped("panicked"),
            // tonic enforces a deadline outside all layers, by dropping the call.
            Phase::Waiting if self.started_at.elapsed_ns() >= self.earliest_deadline_ns() => {
                // tonic sends the head of a stream before its first message exists.
                if self.verdict == Verdict::Served && !self.has_sent_data {
                    self.verdict = Verdict::Open;
                }
                self.count(Outcome::Cancelled, self.started_at.elapsed_ns());
                self.verdict = Verdict::Final;
                self.end_grpc_call(Code::DEADLINE_EXCEEDED);
            }
            Phase::Waiting => self.end_as_dropped("cancelled"),
        }
    }
}

impl Drop for InFlightRequest {
    #[inline]
    fn drop(&mut self) {
        if self.phase != Phase::Ended {
            self.end_by_drop();
        }
    }
}

/// A request whose response body is being read.
pub(super) struct Streaming {
    pub(super) in_flight: InFlightRequest,
    pub(super) progress: Progress,
}

/// How far the body of a response has come.
#[derive(Clone, Copy)]
pub(super) struct Progress {
    status: StatusCode,
    protocol: Protocol,
    /// How many bytes of the `Content-Length` are still to come.
    remaining_bytes: Option<u64>,
}

impl Progress {
    /// Ends `request` and returns `true` if `data` completes the body. That is so if it `is_last`, holds
    /// the trailers of gRPC-Web, or reaches the `Content-Length`, after which a server does not poll again.
    #[inline]
    pub(super) fn ends_with(
        &mut self,
        request: &mut InFlightRequest,
        data: &impl bytes::Buf,
        is_last: bool,
    ) -> bool {
        let bytes = data.remaining() as u64;
        request.has_sent_data |= bytes > 0;
        self.remaining_bytes = self.remaining_bytes.map(|rest| rest.saturating_sub(bytes));
        if let Some(code) = self.protocol.code_in_body(data.chunk()) {
            request.end_grpc_call(code);
            return true;
        }
        // The trailers of a gRPC call are still to come.
        let ends = is_last || (self.remaining_bytes == Some(0) && self.protocol != Protocol::Grpc);
        if ends {
            self.end(request, None);
        }
        ends
    }

    /// Ends `request` at the end of its body.
    #[inline]
    pub(super) fn end(self, request: &mut InFlightRequest, trailers: Option<&HeaderMap>) {
        match trailers.and_then(Code::from_headers) {
            Some(code) if self.status.is_success() => request.end_grpc_call(code),
            // A gRPC call without a status counts as `UNKNOWN`, because clients treat it as failed.
            _ if self.protocol == Protocol::Grpc => request.end_grpc_call(Code::UNKNOWN),
            _ if self.remaining_bytes.is_some_and(|rest| rest > 0) => request.end("error"),
            _ => request.end(self.status.as_str()),
        }
    }
}

/// Takes `request` to track the body of `response`, unless the head ends it.
pub(super) fn start_streaming<R: http_body::Body>(
    request: &mut Option<InFlightRequest>,
    response: &Response<R>,
) -> Option<Streaming> {
    let mut request = request.take()?;
    let progress = request.expect_body(response)?;
    Some(request.into_streaming(progress))
}

/// Counts an error of `poll_ready` as a failed request. It has no duration, because it never began.
#[cold]
pub(super) fn count_unready(layer: &HttpLayer) {
    let series = &layer.routes.settings.series;
    series.requests.at([OTHER, UNREADY, "error"]).inc();
    if let Some(judged) = &series.judged {
        judged.create(OTHER, UNREADY);
        judged.count(OTHER, UNREADY, Outcome::Failed);
    }
}

#[inline]
fn key_of<'a, B>(layer: &HttpLayer, request: &'a Request<B>, protocol: Protocol) -> Key<'a> {
    let template = (layer.route)(request.extensions());
    let is_path = if layer.grpc_methods {
        protocol != Protocol::Http && template.is_none_or(has_wildcard)
    } else {
        layer.grpc_routes && protocol == Protocol::Grpc && template.is_none()
    };
    let name = if is_path { request.uri().path() } else { template.unwrap_or(UNMATCHED) };
    Key { method: method_label(request.method()), name, is_path }
}

/// Returns the value of the `method` label.
#[inline]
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
        _ => OTHER,
    }
}
