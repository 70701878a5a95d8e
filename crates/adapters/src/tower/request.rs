//! Tracks one request from the call to its end, and records how it ended.

use super::grpc::{Code, Protocol};
use super::head::{RequestHead, ResponseHead};
use super::nesting::{self, Running};
use super::readiness::Wait;
use super::route::{Key, OTHER, Stated, UNMATCHED, has_wildcard};
use super::routes::RouteRef;
use super::series::{Durations, Outcome};
use super::upload::UploadState;
use super::{HttpLayer, TraceContext};
use http::{HeaderMap, Method, Request, Response, StatusCode};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::adapter::record_duration_with_exemplar;
use tachometer_engine::adapter::refs::Ref;
use tachometer_engine::{Counter, FamilyOf, Histogram, LookupOf, Stamp};
use tachometer_support::own_requests::{self, OwnResponse};

/// The percentage of its `grpc-timeout` after which a cancelled call has exceeded its deadline. The client's
/// timer starts before the call arrives.
const DEADLINE_PERCENT: u64 = 90;

/// A client that reads a stream beyond this percentage of its `grpc-timeout` does not enforce it. tonic's
/// client applies it only to the head.
const UNENFORCED_PERCENT: u64 = 110;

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
    /// A good head was in time. The request is served, unless its body fails or stays empty until the
    /// deadline.
    Answered,
    /// The outcome has been counted.
    Final,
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
    /// Otherwise, the request may have waited before `started_at`, and gets no duration.
    is_start_known: bool,
    /// The `grpc-timeout`, or `u64::MAX`.
    timeout_ns: u64,
    trace: Option<TraceContext>,
    pub(super) upload: Option<Arc<UploadState>>,
    #[cfg(any(feature = "axum", feature = "tonic"))]
    pub(super) is_grpc: bool,
    /// Whether any of the response's body has been sent.
    has_sent_data: bool,
    /// Whether it counts as an open stream.
    is_open_stream: bool,
    /// Whether the service has used up the route's latency, so that no wait for the upload excuses it.
    is_late: bool,
    /// Whether it comes from a canary, or is for one of tachometer's endpoints.
    is_own: bool,
    pub(super) phase: Phase,
    verdict: Verdict,
}

impl InFlightRequest {
    /// Begins a request, after its `wait` for the service. Returns `None` if an
    /// outer layer counts the request.
    #[inline(always)]
    pub(super) fn begin<B>(
        layer: &HttpLayer,
        request: &Request<B>,
        wait: Wait,
    ) -> Option<InFlightRequest> {
        let headers = request.headers();
        let RequestHead { protocol, timeout_ns, is_from_canary } = RequestHead::read(headers);
        let route = nesting::unless_counted(layer.routes.find(key_of(layer, request, protocol)))?;
        if let Some(in_flight) = &route.series.in_flight {
            in_flight.inc();
        }
        Some(InFlightRequest {
            waiting: if is_from_canary { None } else { route.start_waiting() },
            route,
            started_at: if let Wait::Since(since) = wait { since } else { Stamp::now() },
            is_start_known: !matches!(wait, Wait::Unknown),
            timeout_ns: timeout_ns.unwrap_or(u64::MAX),
            trace: layer.trace.and_then(|trace_of| trace_of(headers, request.extensions())),
            upload: None,
            #[cfg(any(feature = "axum", feature = "tonic"))]
            is_grpc: protocol == Protocol::Grpc,
            has_sent_data: false,
            is_open_stream: false,
            is_late: false,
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
        if entered.running.end() {
            self.take_better_route();
        }
        if own_requests::begun() != entered.own_requests {
            self.mark_as_own();
        }
    }

    #[cold]
    fn take_better_route(&mut self) {
        if let Some(route) = nesting::take_handed_over() {
            self.waiting = if self.is_own { None } else { route.start_waiting() };
            self.route = route;
        }
    }

    #[cold]
    fn mark_as_own(&mut self) {
        (self.is_own, self.waiting) = (true, None);
    }

    /// Called when the service is pending. If it waits for the upload, the time is the client's.
    #[inline]
    pub(super) fn begin_wait_for_upload(&mut self) {
        if let Some(upload) = &self.upload
            && upload.note_pending_service()
            && self.can_be_late()
        {
            let elapsed_ns = self.started_at.elapsed_ns();
            upload.begin_wait(elapsed_ns);
            if let Some(Stated::Latency(timed)) = &self.route.stated {
                let own_ns = elapsed_ns.saturating_sub(upload.waited_ns());
                self.is_late |= Duration::from_nanos(own_ns) > timed.latency;
            }
            if !self.is_late && !upload.may_await_answer() {
                self.waiting = None;
            }
        }
    }

    /// Called before each poll of the service, so that a poll that blocks can be overdue.
    pub(super) fn end_wait_for_upload(&mut self) {
        let Some(upload) = &self.upload else { return };
        upload.forget_new_data();
        if upload.is_waiting() && self.can_be_late() {
            upload.end_wait(self.started_at.elapsed_ns(), self.timeout_ns);
            if self.waiting.is_none() && !self.is_own {
                self.waiting = self.route.start_waiting();
            }
        }
    }

    fn can_be_late(&self) -> bool {
        self.timeout_ns != u64::MAX || matches!(self.route.stated, Some(Stated::Latency(_)))
    }

    #[inline]
    fn read_head<R>(&mut self, response: &Response<R>) -> ResponseHead {
        self.is_own |= response.extensions().get::<OwnResponse>().is_some();
        ResponseHead::read(response.headers())
    }

    #[inline]
    fn ends_at_head(&self, status: StatusCode, head: &ResponseHead) -> bool {
        self.route.method == "HEAD"
            || status.is_informational()
            || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
            || head.code.is_some()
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
    fn expect_body<R: http_body::Body>(&mut self, response: &Response<R>) -> Option<Progress> {
        let (status, head) = (response.status(), self.read_head(response));
        if self.ends_at_head(status, &head) {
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

    /// Judges the head of the response, because its body may take any time.
    fn into_streaming(mut self, progress: Progress) -> Streaming {
        let Progress { status, protocol, .. } = progress;
        // Without a latency or a deadline, the time does not matter, and the clock need not be read.
        let elapsed_ns = if self.can_be_late() { self.started_at.elapsed_ns() } else { 0 };
        match self.judge(self.outcome_of(status.as_str()), elapsed_ns) {
            Outcome::Served => {
                (self.verdict, self.waiting) = (Verdict::Answered, None);
                self.route.settle(Outcome::Served);
            }
            outcome => self.conclude(outcome),
        }
        self.phase =
            if protocol == Protocol::Grpc { Phase::Waiting } else { Phase::Unread(status) };
        Streaming { in_flight: self, progress }
    }

    /// Called when the body is pending. Its outcome may be hours away, so until then the rules need
    /// another sign that the request was answered.
    #[inline]
    pub(super) fn open_stream(&mut self) {
        if self.verdict == Verdict::Answered && !self.is_open_stream {
            self.is_open_stream = true;
            self.route.open_stream();
        }
    }

    #[inline]
    fn close_stream(&mut self) {
        if std::mem::take(&mut self.is_open_stream) {
            self.route.close_stream();
        }
    }

    /// Records the request as completed, with `status` as its label value.
    pub(super) fn end(&mut self, status: &str) {
        if self.is_blamed_on_upload(status) {
            return self.end_with_broken_upload();
        }
        let elapsed_ns = self.started_at.elapsed_ns();
        self.count(self.outcome_of(status), elapsed_ns);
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
        self.count(self.outcome_of(reason), elapsed_ns);
        self.record(&self.route.series.dropped, reason, elapsed_ns);
        self.finish();
    }

    #[cold]
    fn end_with_broken_upload(&mut self) {
        self.count(Outcome::Unjudged, self.started_at.elapsed_ns());
        self.end_as_dropped("cancelled");
    }

    fn end_grpc_call(&mut self, code: Code) {
        if self.is_blamed_on_upload(code.http_status()) {
            return self.end_with_broken_upload();
        }
        let elapsed_ns = self.started_at.elapsed_ns();
        if code == Code::UNIMPLEMENTED {
            // Clients can send any path, so an unknown gRPC method must not create a series.
            if self.route.is_path {
                self.close_stream();
                self.route.rename(UNMATCHED);
            }
            // This is gRPC's 404, although its status is 501.
            if self.route.is_catch_all && self.verdict != Verdict::Final {
                self.conclude(Outcome::Unjudged);
            }
        }
        self.count(self.outcome_of(code.http_status()), elapsed_ns);
        self.record_grpc_call(code, elapsed_ns);
    }

    fn record_grpc_call(&mut self, code: Code, elapsed_ns: u64) {
        if let Some(calls) = &self.route.series.grpc {
            calls.at([&self.route.name, code.name()]).inc();
        }
        self.record_completed(code.http_status(), elapsed_ns);
    }

    /// Whether the request has failed after its client had left in the middle of an upload.
    #[inline]
    fn is_blamed_on_upload(&self, status: &str) -> bool {
        self.upload.as_ref().is_some_and(|upload| upload.has_failed())
            && Outcome::of_status(status) == Outcome::Failed
    }

    /// Returns what `status` has meant for the client, which is nothing if its own upload has caused it.
    #[inline]
    fn outcome_of(&self, status: &str) -> Outcome {
        let outcome = Outcome::of_status(status);
        let Some(upload) = &self.upload else { return outcome };
        let has_timed_out = self.verdict == Verdict::Open && matches!(status, "408" | "504");
        let has_given_up = if outcome == Outcome::Cancelled {
            !upload.has_found_data_after_deadline()
        } else {
            has_timed_out && !upload.may_await_answer() && !upload.has_found_data()
        };
        let is_excused = has_given_up && upload.is_stalled() && !self.is_late;
        if is_excused || self.is_blamed_on_upload(status) {
            return Outcome::Unjudged;
        }
        outcome
    }

    /// Counts what the client has experienced, unless that is known already. `outcome` ignores the time.
    #[inline]
    fn count(&mut self, outcome: Outcome, elapsed_ns: u64) {
        let outcome = match self.verdict {
            Verdict::Open => self.judge(outcome, elapsed_ns),
            Verdict::Answered if outcome == Outcome::Failed => outcome,
            Verdict::Answered => Outcome::Served,
            Verdict::Final => return,
        };
        self.conclude(outcome);
    }

    /// Counts the request's one outcome.
    #[inline]
    fn conclude(&mut self, outcome: Outcome) {
        (self.verdict, self.waiting) = (Verdict::Final, None);
        self.close_stream();
        self.route.settle(outcome);
        self.route.count(outcome);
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
        let waited_ns = self.upload.as_ref().map_or(0, |upload| upload.waited_ns());
        let own_ns = elapsed_ns.saturating_sub(waited_ns);
        if Duration::from_nanos(own_ns) > latency {
            Outcome::Late
        } else if elapsed_ns < deadline_ns {
            outcome
        } else if own_ns >= waited_ns || self.has_timed_out_in_block(outcome) {
            Outcome::Late
        } else {
            // The client has spent most of the time until its deadline on the upload.
            Outcome::Unjudged
        }
    }

    /// Whether a timeout has ended a call whose upload was waiting for a blocked runtime at its deadline.
    fn has_timed_out_in_block(&self, outcome: Outcome) -> bool {
        matches!(outcome, Outcome::Late | Outcome::Cancelled)
            && self.upload.as_ref().is_some_and(|upload| upload.has_found_data_after_deadline())
    }

    /// Whether a call that is dropped at this age is dropped because of its deadline.
    fn is_at_deadline(&self, elapsed_ns: u64) -> bool {
        let latest_ns = (self.timeout_ns / 100).saturating_mul(UNENFORCED_PERCENT);
        elapsed_ns >= self.earliest_deadline_ns() && !(self.has_sent_data && elapsed_ns > latest_ns)
    }

    fn earliest_deadline_ns(&self) -> u64 {
        self.timeout_ns / 100 * DEADLINE_PERCENT
    }

    #[inline]
    fn record_completed(&mut self, status: &str, elapsed_ns: u64) {
        match self.route.handles(status) {
            Some((requests, durations)) if self.trace.is_none() && self.is_start_known => {
                requests.inc();
                durations.record_duration(Duration::from_nanos(elapsed_ns));
            }
            _ => self.record(&self.route.series.requests, status, elapsed_ns),
        }
        self.finish();
    }

    /// Counts the request in `counters`, and records its duration.
    fn record(&self, counters: &FamilyOf<Counter, [String; 3]>, status: &str, elapsed_ns: u64) {
        let (route, duration) = (&*self.route, Duration::from_nanos(elapsed_ns));
        let labels = [route.method, &route.name, status];
        counters.at(labels).inc();
        match &route.series.durations {
            _ if !self.is_start_known => {}
            Durations::ByStatus(family) => self.record_duration(family.at(labels), duration),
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
        series: LookupOf<'_, Histogram, [String; N]>,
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
            Phase::Waiting if self.is_at_deadline(self.started_at.elapsed_ns()) => {
                let (outcome, elapsed_ns) =
                    (self.outcome_of("cancelled"), self.started_at.elapsed_ns());
                // tonic sends the head of a stream before its first message exists.
                if self.verdict == Verdict::Answered
                    && !self.has_sent_data
                    && self.judge(outcome, elapsed_ns) == Outcome::Late
                {
                    self.conclude(Outcome::Late);
                }
                self.count(outcome, elapsed_ns);
                self.record_grpc_call(Code::DEADLINE_EXCEEDED, elapsed_ns);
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
#[inline]
pub(super) fn start_streaming<R: http_body::Body>(
    request: &mut Option<InFlightRequest>,
    response: &Response<R>,
) -> Option<Streaming> {
    let progress = request.as_mut()?.expect_body(response)?;
    Some(request.take()?.into_streaming(progress))
}

#[inline]
fn key_of<'a, B>(layer: &HttpLayer, request: &'a Request<B>, protocol: Protocol) -> Key<'a> {
    let template = (layer.route)(request.extensions());
    let is_path =
        layer.grpc_methods && protocol != Protocol::Http && template.is_none_or(has_wildcard);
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
