//! Answers requests, without sockets: the same for a listener, a [`Responder`](crate::Responder) and a router.

use super::calls::{Asker, Calls};
use super::events::{EventStream, Events};
use super::json::{Json, Value, object};
use super::live::Pace;
use super::own::{Code, OwnMetrics, Path};
use super::page::{Cut, Page};
use super::request::{Asks, GET_OR_POST, Probe, Request, Rules};
use super::settings::Limits;
use super::stats;
use std::fmt::{self, Write as _};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use tachometer_engine::Engine;
use tachometer_engine::resources::Room;
use tachometer_engine::runtime::{EngineHandle, Vital};

#[derive(Default)]
pub(super) struct Site {
    pub(super) engine: EngineHandle,
    pub(super) rules: Rules,
    pub(super) own: OwnMetrics,
    pub(super) calls: Arc<Calls>,
    /// Events of alerts, where rules are shown.
    pub(super) events: Option<Arc<Events>>,
    pub(super) health: Option<Arc<dyn NodeHealth>>,
    pub(super) limits: Limits,
}

/// The health of a node's components: that of `tachometer_health`, in builds that have it.
pub(super) trait NodeHealth: fmt::Debug + Send + Sync {
    fn is_of(&self, engine: &Engine) -> bool;

    /// Whether the node is ready, whether all is well, and a report in JSON, whole or in short.
    fn answer(&self, whole: bool) -> (bool, bool, String);
}

#[cfg(feature = "health")]
impl NodeHealth for tachometer_health::Health {
    fn is_of(&self, engine: &Engine) -> bool {
        tachometer_health::probe::is_of(self, engine)
    }

    fn answer(&self, whole: bool) -> (bool, bool, String) {
        let (report, json) = tachometer_health::probe::answer(self, whole);
        (report.ready, report.ok, json)
    }
}

/// An answer: status, headers, and a text or a page.
#[derive(Clone, Debug)]
pub(super) struct Reply {
    pub(super) code: Code,
    pub(super) headers: Vec<(&'static str, String)>,
    pub(super) body: Body,
    /// What a long text takes of the memory for requests, until it is sent.
    pub(super) room: Option<Arc<Room>>,
}

#[derive(Clone, Debug)]
pub(super) enum Body {
    Text(String),
    Page(Page),
    /// Shared bytes.
    File(Arc<Vec<u8>>),
    Long(Arc<dyn Long>),
}

/// A text that is written while it is sent, so that it is never there as a whole.
pub(super) trait Long: fmt::Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// How many bytes it has.
    fn length(&self) -> usize;

    /// Adds the piece that begins at `place`; where the next one does, if there is one.
    fn write(&self, place: Place, out: &mut Vec<u8>) -> Option<Place>;
}

/// Where a piece begins; the first at (0, 0).
pub(super) type Place = (usize, usize);

impl Body {
    pub(super) fn length(&self) -> usize {
        match self {
            Body::Text(text) => text.len(),
            Body::Page(page) => page.bytes.len(),
            Body::File(bytes) => bytes.len(),
            Body::Long(long) => long.length(),
        }
    }

    /// All of it, for whoever does not send it piece by piece.
    pub(super) fn into_bytes(self) -> Arc<Vec<u8>> {
        match self {
            Body::Text(text) => Arc::new(text.into_bytes()),
            Body::Page(page) => page.bytes,
            Body::File(bytes) => bytes,
            Body::Long(long) => {
                let (mut all, mut next) = (Vec::with_capacity(long.length()), Some((0, 0)));
                while let Some(place) = next {
                    next = long.write(place, &mut all);
                }
                Arc::new(all)
            }
        }
    }
}

impl Reply {
    /// An error, with a line of text.
    pub(super) fn error(code: Code, why: &str) -> Reply {
        Reply::text(code, "text/plain; charset=utf-8", format!("{}: {why}\n", code.phrase()))
    }

    pub(super) fn text(code: Code, content_type: &str, text: String) -> Reply {
        let headers = vec![
            ("Content-Type", content_type.to_owned()),
            // What is true now need not be so in a moment.
            ("Cache-Control", "no-store".to_owned()),
        ];
        Reply { code, headers, body: Body::Text(text), room: None }
    }

    fn json(code: Code, value: impl Value) -> Reply {
        Reply::text(code, "application/json", Json::of(value).text + "\n")
    }

    pub(super) fn with(mut self, name: &'static str, value: impl Into<String>) -> Reply {
        self.headers.push((name, value.into()));
        self
    }

    fn page(page: Page, now: Instant) -> Reply {
        let age = now.saturating_duration_since(page.cut_at).as_secs_f64();
        let mut headers = vec![
            ("Content-Type", page.content_type.to_string()),
            ("Cache-Control", "no-store".to_owned()),
            ("Vary", "Accept, Accept-Encoding".to_owned()),
            ("X-Tachometer-Generation", page.generation.to_string()),
            ("X-Tachometer-Age-Seconds", format!("{age:.6}")),
            ("X-Tachometer-Complete", page.complete.to_string()),
        ];
        if let Some(coding) = page.coding.name() {
            headers.push(("Content-Encoding", coding.to_owned()));
        }
        Reply { code: Code::Ok, headers, body: Body::Page(page), room: None }
    }
}

impl Site {
    /// The snapshot for pages, and when its cut was made; `None` once the engine has ended. A fresh one has every record
    /// that happened-before this call.
    pub(super) fn snapshot(&self, latest_will_do: bool) -> Option<Cut> {
        let latest = self.engine.latest();
        let is_kept = latest.generation() > 0 && self.engine.vital() != Vital::Stopped;
        let snapshot = if latest_will_do && is_kept {
            latest
        } else {
            // Any generation that `refresh` made or waited for began after the question, so it is later than the one that was
            // published before. Only an engine that was stopped gives an old one again.
            let fresh = self.engine.refresh();
            (fresh.generation() > latest.generation()).then_some(fresh)?
        };
        let now = Instant::now();
        let cut_at = now.checked_sub(self.engine.age(&snapshot)).unwrap_or(now);
        Some((snapshot, cut_at))
    }

    /// Answers and counts a request. `page` is for [`Asks::Page`]; there is none once the engine has ended.
    pub(super) fn reply(
        &self,
        request: &Request,
        page: Option<Page>,
        asker: Asker,
        now: Instant,
    ) -> Reply {
        let reply = match &request.asks {
            Asks::Index => self.index(),
            Asks::Asset(wanted) => super::assets::reply(wanted),
            Asks::Page(_) => match page {
                Some(page) if page.room.is_none() => {
                    let why = "the request memory budget is exhausted; see /stats, and raise `memory` in the budget";
                    self.own.scrape_failed(why);
                    Reply::error(Code::Unavailable, why).with("Retry-After", "1")
                }
                Some(page) => Reply::page(page, now),
                None => {
                    let why = "the metrics engine of this process was stopped";
                    Reply::error(Code::Unavailable, why)
                }
            },
            Asks::Health(probe) => self.health(*probe),
            Asks::Stats => Reply::json(Code::Ok, stats::of(self, self.engine.there())),
            // A listener, which serves many clients on one thread, has it answered by others.
            Asks::Api(call) => self.calls.answer_here(call, asker),
            // A listener and a router, which can keep a connection open, have streams of their own.
            Asks::Events(_) if request.bare => open_events(),
            Asks::Events(_) => {
                let why = "events are streamed, which requires a listener or a router";
                Reply::error(Code::NotImplemented, why)
            }
            Asks::Refused(code, why) => self.refusal(*code, why),
        };
        self.own.answered(request.path, reply.code);
        if matches!(reply.body, Body::Page(_)) {
            self.own.tally.pages.fetch_add(1, Ordering::Relaxed);
        }
        reply
    }

    /// The engine's latest generation, while there is an engine.
    pub(super) fn generation(&self) -> Option<u64> {
        self.engine.there().map(|engine| engine.latest().generation())
    }

    /// The pace of the live page.
    pub(super) fn pace(&self) -> Pace {
        let interval = self.engine.there().map(EngineHandle::interval);
        Pace::of(interval, self.events.is_some(), self.calls.is_elsewhere())
    }

    /// A stream of events and its head, or the answer that there is none. Counted.
    pub(super) fn events(&self, last: Option<&str>) -> Result<(EventStream, Reply), Reply> {
        let stream = self.events.as_ref().and_then(|events| events.stream(last));
        let opened = stream.map(|stream| (stream, open_events())).ok_or_else(|| {
            let why = "too many open event streams";
            Reply::error(Code::Unavailable, why).with("Retry-After", "1")
        });
        let code = opened.as_ref().map_or_else(|refused| refused.code, |(_, head)| head.code);
        self.own.answered(Path::Events, code);
        opened
    }

    fn refusal(&self, code: Code, why: &str) -> Reply {
        let reply = Reply::error(code, why);
        match code {
            Code::MethodNotAllowed if why == GET_OR_POST => reply.with("Allow", "GET, HEAD, POST"),
            Code::MethodNotAllowed => reply.with("Allow", "GET, HEAD"),
            Code::Unauthorized => {
                let challenges = self.rules.auth.challenges();
                challenges.fold(reply, |reply, one| reply.with("WWW-Authenticate", one))
            }
            Code::NotAcceptable => reply.with("Vary", "Accept, Accept-Encoding"),
            _ => reply,
        }
    }

    fn index(&self) -> Reply {
        let at = &self.rules.prefix;
        let mut page = format!(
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
        for (path, what) in rows {
            let _ = writeln!(page, "<li><a href=\"{at}{path}\">{at}{path}</a>: {what}");
        }
        let _ = writeln!(page, "</ul>\n<p>Formats, by <code>Accept</code>:\n<ul>");
        for name in self.rules.formats.names() {
            let _ = writeln!(page, "<li><code>{}</code>", escaped(name));
        }
        page.push_str("</ul>\n");
        Reply::text(Code::Ok, "text/html", page)
    }

    fn health(&self, probe: Probe) -> Reply {
        if let Some(health) = self.health.as_ref().filter(|_| probe != Probe::Live) {
            let (is_ready, is_ok, json) = health.answer(probe == Probe::Report);
            let well = if probe == Probe::Ready { is_ready } else { is_ok };
            let code = if well { Code::Ok } else { Code::Unavailable };
            return Reply::text(code, "application/json", json + "\n");
        }
        let engine = self.engine.there();
        let vital = self.engine.vital();
        let latest = engine.map(EngineHandle::latest);
        let none_yet = latest.as_ref().is_none_or(|snapshot| snapshot.generation() == 0);
        let interval = engine.map(EngineHandle::interval);
        let why = vital.why(interval.unwrap_or_default());
        // Who stopped the engine on purpose has no ill process, only nothing to show any more.
        let (well, state, why) = match vital {
            Vital::Running if none_yet => {
                let why = "the first snapshot has not been taken yet".to_owned();
                (probe == Probe::Live, "starting", Some(why))
            }
            Vital::Running | Vital::ByHand => (true, vital.state(), None),
            Vital::Late(_) | Vital::Died => (false, vital.state(), why),
            Vital::Stopped => (probe == Probe::Live, vital.state(), why),
        };
        let code = if well { Code::Ok } else { Code::Unavailable };
        let shown = latest.as_ref().filter(|_| !none_yet);
        let degraded = if probe == Probe::Live { Vec::new() } else { self.engine.degradations() };
        let status = match well {
            true if degraded.is_empty() => "ok",
            true => "degraded",
            false => "failing",
        };
        let report = object(|out| {
            out.field("status", status)
                .field("state", state)
                .field("why", why.as_deref())
                .field("generation", shown.map(|snapshot| snapshot.generation()))
                .field("age_seconds", shown.map(|snapshot| self.engine.age(snapshot)))
                .field("interval_seconds", interval);
            // Only the full report needs credentials, and descriptions contain paths and addresses.
            match degraded.is_empty() {
                true => out,
                false => out.field("degraded", stats::degraded(degraded, probe == Probe::Report)),
            }
        });
        Reply::json(code, report)
    }
}

/// The head of a stream of events.
pub(super) fn open_events() -> Reply {
    let reply = Reply::text(Code::Ok, "text/event-stream", String::new());
    // Or a proxy may gather them up.
    reply.with("X-Accel-Buffering", "no")
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}
