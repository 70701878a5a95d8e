//! Produces responses without any I/O. Listeners, [`Responder`](crate::Responder)s and routers
//! share this code.

use super::calls::{Calls, Requester};
use super::events::{EventStream, Events};
use super::json::{Json, Value, object};
use super::live::Pace;
use super::metrics::{Code, ListenerMetrics, Path};
use super::request::{GET_OR_POST, Probe, Request, Route, ServiceConfig};
use super::scrape::{Scrape, TimedSnapshot};
use super::settings::Limits;
use super::stats;
use std::fmt::{self, Write as _};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use tachometer_engine::Engine;
use tachometer_engine::resources::Room;
use tachometer_engine::runtime::{EngineHandle, EngineStatus};

/// The configuration and state from which responses are produced.
#[derive(Default)]
pub(super) struct Service {
    pub(super) engine: EngineHandle,
    pub(super) config: ServiceConfig,
    pub(super) metrics: ListenerMetrics,
    pub(super) calls: Arc<Calls>,
    /// The log of alert events, if rules are served.
    pub(super) events: Option<Arc<Events>>,
    pub(super) health: Option<Arc<dyn NodeHealth>>,
    pub(super) limits: Limits,
}

/// The health of a node's components. With the `health` feature, this trait is implemented for
/// `tachometer_health::Health`.
pub(super) trait NodeHealth: fmt::Debug + Send + Sync {
    fn belongs_to(&self, engine: &Engine) -> bool;

    /// Returns the current report, in full or as a summary.
    fn report(&self, full: bool) -> NodeReport;
}

pub(super) struct NodeReport {
    is_ready: bool,
    is_ok: bool,
    pub(super) json: String,
}

#[cfg(feature = "health")]
impl NodeHealth for tachometer_health::Health {
    fn belongs_to(&self, engine: &Engine) -> bool {
        tachometer_health::probe::monitors(self, engine)
    }

    fn report(&self, full: bool) -> NodeReport {
        let (report, json) = tachometer_health::probe::answer(self, full);
        NodeReport { is_ready: report.ready, is_ok: report.ok, json }
    }
}

/// An HTTP response.
#[derive(Clone, Debug)]
pub(super) struct Reply {
    pub(super) code: Code,
    pub(super) headers: Vec<(&'static str, String)>,
    pub(super) body: Body,
    /// The body's share of the memory budget for requests. It is held until the body is sent.
    pub(super) reservation: Option<Arc<Room>>,
}

#[derive(Clone, Debug)]
pub(super) enum Body {
    Text(String),
    Scrape(Scrape),
    Shared(Arc<Vec<u8>>),
    Streaming(Arc<dyn StreamingBody>),
}

/// A body that is generated while it is sent, so that it is never in memory as a whole.
pub(super) trait StreamingBody:
    fmt::Debug + Send + Sync + UnwindSafe + RefUnwindSafe
{
    /// Returns the total length in bytes.
    fn length(&self) -> usize;

    /// Appends the chunk at `position`, and returns the position of the next one, if any.
    fn write(&self, position: Position, out: &mut Vec<u8>) -> Option<Position>;
}

/// The start of a chunk, as a series index and a point index. The first chunk starts at `(0, 0)`.
pub(super) type Position = (usize, usize);

impl Body {
    pub(super) fn length(&self) -> usize {
        match self {
            Body::Text(text) => text.len(),
            Body::Scrape(scrape) => scrape.bytes.len(),
            Body::Shared(bytes) => bytes.len(),
            Body::Streaming(body) => body.length(),
        }
    }

    /// Returns the whole body, for callers that do not send it in chunks.
    pub(super) fn into_bytes(self) -> Arc<Vec<u8>> {
        match self {
            Body::Text(text) => Arc::new(text.into_bytes()),
            Body::Scrape(scrape) => scrape.bytes,
            Body::Shared(bytes) => bytes,
            Body::Streaming(body) => {
                let (mut bytes, mut next) = (Vec::with_capacity(body.length()), Some((0, 0)));
                while let Some(position) = next {
                    next = body.write(position, &mut bytes);
                }
                Arc::new(bytes)
            }
        }
    }
}

impl Reply {
    /// Creates an error response with a one-line plain text body.
    pub(super) fn error(code: Code, reason: &str) -> Reply {
        Reply::text(code, "text/plain; charset=utf-8", format!("{}: {reason}\n", code.phrase()))
    }

    pub(super) fn text(code: Code, content_type: &str, text: String) -> Reply {
        let headers = vec![
            ("Content-Type", content_type.to_owned()),
            // Live data must not be cached.
            ("Cache-Control", "no-store".to_owned()),
        ];
        Reply { code, headers, body: Body::Text(text), reservation: None }
    }

    fn json(code: Code, value: impl Value) -> Reply {
        Reply::text(code, "application/json", Json::from_value(value).text + "\n")
    }

    /// Adds a header.
    pub(super) fn with(mut self, name: &'static str, value: impl Into<String>) -> Reply {
        self.headers.push((name, value.into()));
        self
    }

    fn scrape(scrape: Scrape, now: Instant) -> Reply {
        let age = now.saturating_duration_since(scrape.taken_at).as_secs_f64();
        let mut headers = vec![
            ("Content-Type", scrape.content_type.to_string()),
            ("Cache-Control", "no-store".to_owned()),
            ("Vary", "Accept, Accept-Encoding".to_owned()),
            ("X-Tachometer-Generation", scrape.generation.to_string()),
            ("X-Tachometer-Age-Seconds", format!("{age:.6}")),
            ("X-Tachometer-Complete", scrape.complete.to_string()),
        ];
        if let Some(coding) = scrape.coding.name() {
            headers.push(("Content-Encoding", coding.to_owned()));
        }
        Reply { code: Code::Ok, headers, body: Body::Scrape(scrape), reservation: None }
    }
}

impl Service {
    /// Returns the snapshot for a scrape, or `None` once the engine has stopped. A fresh snapshot
    /// includes every update that happened before this call.
    pub(super) fn snapshot(&self, allow_cached: bool) -> Option<TimedSnapshot> {
        let latest = self.engine.latest();
        let is_usable =
            latest.generation() > 0 && self.engine.current_status() != EngineStatus::Stopped;
        let snapshot = if allow_cached && is_usable {
            latest
        } else {
            // `refresh` returns a snapshot that was started after the call, so it is newer than
            // `latest` unless the engine has stopped.
            let fresh = self.engine.refresh();
            (fresh.generation() > latest.generation()).then_some(fresh)?
        };
        let now = Instant::now();
        let taken_at = now.checked_sub(self.engine.age(&snapshot)).unwrap_or(now);
        Some((snapshot, taken_at))
    }

    /// Responds to a request and counts it. `scrape` is the body for [`Route::Scrape`], and is
    /// `None` once the engine has stopped.
    pub(super) fn reply(
        &self,
        request: &Request,
        scrape: Option<Scrape>,
        requester: Requester,
        now: Instant,
    ) -> Reply {
        let reply = match &request.route {
            Route::Index => self.index(),
            Route::Asset(asset) => super::assets::reply(asset),
            Route::Scrape(_) => match scrape {
                Some(scrape) if scrape.reservation.is_none() => {
                    let reason = "the request memory budget is exhausted; see /stats, and raise `memory` in the budget";
                    self.metrics.scrape_failed(reason);
                    Reply::error(Code::Unavailable, reason).with("Retry-After", "1")
                }
                Some(scrape) => Reply::scrape(scrape, now),
                None => {
                    let reason = "the metrics engine of this process was stopped";
                    Reply::error(Code::Unavailable, reason)
                }
            },
            Route::Health(probe) => self.health(*probe),
            Route::Stats => Reply::json(Code::Ok, stats::report(self, self.engine.if_alive())),
            // A listener sends calls to its pool instead, so that they do not block its thread.
            Route::Api(call) => self.calls.handle_inline(call, requester),
            // Listeners and routers handle `GET` for events before calling this method, because
            // only they can keep a connection open.
            Route::Events(_) if request.is_head => event_stream_head(),
            Route::Events(_) => {
                let reason = "events are streamed, which requires a listener or a router";
                Reply::error(Code::NotImplemented, reason)
            }
            Route::Refused(code, reason) => self.error_reply(*code, reason),
        };
        self.metrics.record_response(request.path, reply.code);
        if matches!(reply.body, Body::Scrape(_)) {
            self.metrics.totals.scrapes.fetch_add(1, Ordering::Relaxed);
        }
        reply
    }

    /// Returns the generation of the latest snapshot, or `None` if the engine was dropped.
    pub(super) fn generation(&self) -> Option<u64> {
        self.engine.if_alive().map(|engine| engine.latest().generation())
    }

    /// Returns the pace of dashboard ticks.
    pub(super) fn pace(&self) -> Pace {
        let interval = self.engine.if_alive().map(EngineHandle::interval);
        Pace::new(interval, self.events.is_some(), self.calls.uses_backend())
    }

    /// Opens an event stream and returns it with the response head, or returns an error response.
    /// Counts the request in both cases.
    pub(super) fn events(&self, last_id: Option<&str>) -> Result<(EventStream, Reply), Reply> {
        let stream = self.events.as_ref().and_then(|events| events.stream(last_id));
        let opened = stream.map(|stream| (stream, event_stream_head())).ok_or_else(|| {
            let reason = "too many open event streams";
            Reply::error(Code::Unavailable, reason).with("Retry-After", "1")
        });
        let code = opened.as_ref().map_or_else(|refused| refused.code, |(_, head)| head.code);
        self.metrics.record_response(Path::Events, code);
        opened
    }

    fn error_reply(&self, code: Code, reason: &str) -> Reply {
        let reply = Reply::error(code, reason);
        match code {
            Code::MethodNotAllowed if reason == GET_OR_POST => {
                reply.with("Allow", "GET, HEAD, POST")
            }
            Code::MethodNotAllowed => reply.with("Allow", "GET, HEAD"),
            Code::Unauthorized => {
                let challenges = self.config.auth.challenges();
                challenges.fold(reply, |reply, challenge| reply.with("WWW-Authenticate", challenge))
            }
            Code::NotAcceptable => reply.with("Vary", "Accept, Accept-Encoding"),
            _ => reply,
        }
    }

    fn index(&self) -> Reply {
        let prefix = &self.config.prefix;
        let mut html = format!(
            "<!DOCTYPE html>\n<title>tachometer</title>\n<h1>tachometer {}</h1>\n<ul>\n",
            env!("CARGO_PKG_VERSION")
        );
        let rows = [
            ("/metrics", "the metrics of this process"),
            ("/metrics?refresh=0", "the same metrics, from the latest snapshot"),
            ("/health", "the health of the engine"),
            ("/stats", "the resource usage of the engine"),
        ];
        // Writing to a string does not fail.
        for (path, description) in rows {
            let _ =
                writeln!(html, "<li><a href=\"{prefix}{path}\">{prefix}{path}</a>: {description}");
        }
        let _ = writeln!(html, "</ul>\n<p>Formats, by <code>Accept</code>:\n<ul>");
        for name in self.config.formats.names() {
            let _ = writeln!(html, "<li><code>{}</code>", escape_html(name));
        }
        html.push_str("</ul>\n");
        Reply::text(Code::Ok, "text/html", html)
    }

    fn health(&self, probe: Probe) -> Reply {
        if let Some(health) = self.health.as_ref().filter(|_| probe != Probe::Live) {
            let NodeReport { is_ready, is_ok, json } = health.report(probe == Probe::Report);
            let is_healthy = if probe == Probe::Ready { is_ready } else { is_ok };
            let code = if is_healthy { Code::Ok } else { Code::Unavailable };
            return Reply::text(code, "application/json", json + "\n");
        }
        let engine = self.engine.if_alive();
        let engine_status = self.engine.current_status();
        let latest = engine.map(EngineHandle::latest);
        let is_starting = latest.as_ref().is_none_or(|snapshot| snapshot.generation() == 0);
        let interval = engine.map(EngineHandle::interval);
        let reason = engine_status.why(interval.unwrap_or_default());
        // A deliberately stopped engine is not ready, but the process is still live.
        let (is_healthy, state, reason) = match engine_status {
            EngineStatus::Running if is_starting => {
                let reason = "the first snapshot has not been taken yet".to_owned();
                (probe == Probe::Live, "starting", Some(reason))
            }
            EngineStatus::Running | EngineStatus::Manual => (true, engine_status.state(), None),
            EngineStatus::Late(_) | EngineStatus::Died => (false, engine_status.state(), reason),
            EngineStatus::Stopped => (probe == Probe::Live, engine_status.state(), reason),
        };
        let code = if is_healthy { Code::Ok } else { Code::Unavailable };
        let published = latest.as_ref().filter(|_| !is_starting);
        let degraded = if probe == Probe::Live { Vec::new() } else { self.engine.degradations() };
        let status = if !is_healthy {
            "failing"
        } else if degraded.is_empty() {
            "ok"
        } else {
            "degraded"
        };
        let report = object(|out| {
            out.field("status", status)
                .field("state", state)
                .field("why", reason.as_deref())
                .field("generation", published.map(|snapshot| snapshot.generation()))
                .field("age_seconds", published.map(|snapshot| self.engine.age(snapshot)))
                .field("interval_seconds", interval);
            // The descriptions of the problems contain paths and addresses, so they are included
            // only in the full report, which requires credentials.
            if !degraded.is_empty() {
                out.field("degraded", stats::degraded(degraded, probe == Probe::Report));
            }
            out
        });
        Reply::json(code, report)
    }
}

/// Returns the response head for server-sent events.
pub(super) fn event_stream_head() -> Reply {
    let reply = Reply::text(Code::Ok, "text/event-stream", String::new());
    // Prevent proxies from buffering the events.
    reply.with("X-Accel-Buffering", "no")
}

fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}
