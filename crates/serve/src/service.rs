//! Produces responses without any I/O. Listeners, [`Responder`](crate::Responder)s and routers
//! share this code.

use crate::ListenerBuilder;
use crate::config::Config;
use crate::dispatch::{CancelToken, Dispatcher};
use crate::events::EventStream;
use crate::metrics::{Code, ListenerMetrics, PathLabel};
use crate::reply::{Body, Reply};
use crate::request::Route;
use crate::scrape::{
    Scrape, ScrapeBody, ScrapeError, ScrapeKey, ScrapeRenderer, ScrapeStream, TimedSnapshot,
};
use crate::{health, json, stats};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use tachometer_engine::runtime::{EngineExt as _, EngineHandle, EngineStatus};
use tachometer_engine::{Engine, Error};
use tachometer_support::sync::Mutex;

/// The configuration and state from which responses are produced.
pub(crate) struct Service {
    pub(crate) engine: EngineHandle,
    pub(crate) config: Config,
    pub(crate) metrics: ListenerMetrics,
    pub(crate) dispatcher: Arc<Dispatcher>,
    /// Locked during encoding, so that a concurrent scrape can reuse the result.
    renderer: Mutex<ScrapeRenderer>,
}

impl Service {
    pub(crate) fn new(engine: &Engine, builder: ListenerBuilder) -> Result<Service, Error> {
        #[cfg_attr(not(feature = "sums"), expect(unused_mut))]
        let mut config = builder.config;
        #[cfg(feature = "sums")]
        crate::builder::filter::add_process_settings(&mut config);
        // The links in notifications use this name.
        #[cfg(feature = "promql")]
        config.access.hosts.push(tachometer_net::identity::hostname().to_ascii_lowercase());
        let metrics = ListenerMetrics::register(engine)?;
        #[cfg(feature = "promql")]
        let api = builder.queries.start(engine, &config)?;
        #[cfg(not(feature = "promql"))]
        let api = None;
        Ok(Service {
            engine: engine.handle(),
            metrics,
            dispatcher: Arc::new(Dispatcher::new(api, &config)),
            renderer: Mutex::new(ScrapeRenderer::new(&engine.handle(), &config)),
            config,
        })
    }

    /// Handles a request on the current thread.
    ///
    /// A listener does not use this method for scrapes, API calls or event streams, because the
    /// listener batches scrapes and must never block on an API call.
    pub(crate) fn reply(&self, route: Route, cancel_token: CancelToken) -> Reply {
        match route {
            Route::Index => self.index(),
            Route::Scrape(key) => {
                // Take the snapshot before locking, so that concurrent scrapes can share it.
                let snapshot = self.snapshot(key.options.allow_cached);
                self.scrape_reply(&self.render(snapshot.as_ref(), &key))
            }
            Route::Health(probe) => health::reply(self, probe),
            Route::Stats => Reply::json(Code::Ok, json::to_string(stats::report(self)) + "\n"),
            Route::Call(call) => self.dispatcher.handle_inline(&call, cancel_token),
            Route::Events(_) => {
                let reason = "events are streamed, which requires a listener or a router";
                Reply::error(Code::NotImplemented, reason)
            }
            Route::Asset { asset, coding, if_none_match } => asset.reply(coding, &if_none_match),
            Route::Immediate(reply) => reply,
        }
    }

    /// Returns the snapshot for a scrape, or `None` once the engine has stopped.
    ///
    /// If `allow_cached` is set and the engine already has a snapshot, returns the latest one.
    /// Otherwise takes a fresh snapshot, which includes every update made before this call.
    pub(crate) fn snapshot(&self, allow_cached: bool) -> Option<TimedSnapshot> {
        let latest = self.engine.latest();
        let is_usable =
            latest.generation() > 0 && self.engine.current_status() != EngineStatus::Stopped;
        let snapshot = if allow_cached && is_usable {
            latest
        } else {
            // `refresh` returns a snapshot that was started after the call, so it is newer than
            // `latest` unless the engine has stopped.
            let fresh = self.engine.refresh();
            if fresh.generation() <= latest.generation() {
                return None;
            }
            fresh
        };
        let now = Instant::now();
        let taken_at = now.checked_sub(self.engine.age(&snapshot)).unwrap_or(now);
        Some(TimedSnapshot { snapshot, taken_at })
    }

    /// Encodes the result of [`Service::snapshot`].
    pub(crate) fn render(
        &self,
        snapshot: Option<&TimedSnapshot>,
        key: &ScrapeKey,
    ) -> Result<Scrape, ScrapeError> {
        self.renderer.lock().render(snapshot.ok_or(ScrapeError::EngineStopped)?, key)
    }

    /// Returns the response to one scrape request, and reports any failure.
    pub(crate) fn scrape_reply(&self, scrape: &Result<Scrape, ScrapeError>) -> Reply {
        match scrape.as_ref().map_err(|error| *error).and_then(successful_reply) {
            Ok(reply) => {
                self.metrics.totals.scrapes.fetch_add(1, Ordering::Relaxed);
                reply
            }
            Err(ScrapeError::EngineStopped) => {
                Reply::error(Code::Unavailable, "the metrics engine of this process was stopped")
            }
            Err(ScrapeError::BudgetExhausted) => {
                let reason = "the request memory budget is exhausted; see /stats, and raise \
                              `memory` in the budget";
                self.metrics.report_failed_scrape(reason);
                Reply::overloaded(reason)
            }
            Err(ScrapeError::EncoderPanicked) => {
                let reason = "the encoder panicked; see the panic message on standard error";
                self.metrics.report_failed_scrape(reason);
                Reply::error(Code::Internal, reason)
            }
        }
    }

    /// Returns the sequence number of the latest snapshot, or `None` if the engine was dropped.
    pub(crate) fn generation(&self) -> Option<u64> {
        self.engine.if_alive().map(|engine| engine.latest().generation())
    }

    /// Opens an event stream and records the request in the listener's metrics. On failure, returns
    /// the error response, which the caller must record instead.
    pub(crate) fn open_events(&self, last_id: Option<&str>) -> Result<EventStream, Reply> {
        let stream = self.config.events.as_ref().and_then(|events| events.open_stream(last_id));
        let stream = stream.ok_or_else(|| Reply::overloaded("too many open event streams"))?;
        self.metrics.record_response(PathLabel::Events, Code::Ok);
        Ok(stream)
    }

    /// Returns an HTML page that lists the main endpoints and the scrape formats.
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
        for (path, description) in rows {
            html += &format!("<li><a href=\"{prefix}{path}\">{prefix}{path}</a>: {description}\n");
        }

        html += "</ul>\n<p>Formats, by <code>Accept</code>:\n<ul>\n";
        for name in self.config.formats.media_types() {
            let name = name.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
            html += &format!("<li><code>{name}</code>\n");
        }
        Reply::uncached(Code::Ok, "text/html", html + "</ul>\n")
    }
}

/// Returns the response with `scrape` for one client. A stream takes memory of its own.
fn successful_reply(scrape: &Scrape) -> Result<Reply, ScrapeError> {
    let (body, charge) = match &scrape.body {
        ScrapeBody::Whole(bytes, charge) => (Body::Bytes(bytes.clone()), Some(charge.clone())),
        ScrapeBody::Streamed(source) => {
            let stream = ScrapeStream::open(source.clone());
            (Body::Scrape(Box::new(stream.map_err(|_| ScrapeError::BudgetExhausted)?)), None)
        }
    };
    let age = scrape.taken_at.elapsed().as_secs_f64();
    let mut reply = Reply::uncached(Code::Ok, &scrape.content_type, body)
        .with_header("Vary", "Accept, Accept-Encoding")
        .with_header("X-Tachometer-Generation", scrape.generation.to_string())
        .with_header("X-Tachometer-Age-Seconds", format!("{age:.6}"))
        .with_header("X-Tachometer-Complete", scrape.is_complete.to_string());
    reply.charge = charge;
    reply.scrape_id = Some(scrape.id);
    Ok(scrape.coding.add_header(reply))
}
