//! Settings of a notifier, and its start.

use super::alertmanager::{self, Alertmanager};
use super::callback::Callback;
use super::client::parse;
use super::log::Log;
use super::own;
use super::pace::Pace;
use super::queue::Queue;
use super::tracker::{Tracker, Wants};
use super::webhook::{self, Webhook};
use super::worker::{self, Deliver};
use super::{Notifier, Route, Way};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer_engine::inside::EngineHandle;
use tachometer_engine::{Engine, Error, Registry};
use tachometer_limits::{DEFAULT_NOTIFY_FLUSH_LIMIT, MAX_NOTIFY_ENDPOINTS};
use tachometer_net::client::Client;
use tachometer_rules::inside::millis;

/// A destination for alerts: an [`Alertmanager`], a [`Webhook`], a [`Log`] or a [`Callback`].
#[derive(Debug)]
pub struct Handler {
    kind: Kind,
    pace: Pace,
}

#[derive(Debug)]
enum Kind {
    Alertmanager(Alertmanager),
    Webhook(Webhook),
    Log(Log),
    Callback(Callback),
}

macro_rules! kinds {
    ($($kind:ident),*) => {$(
        impl From<$kind> for Handler {
            fn from(handler: $kind) -> Handler {
                Handler { pace: handler.pace.clone(), kind: Kind::$kind(handler) }
            }
        }
    )*};
}

kinds!(Alertmanager, Webhook, Log, Callback);

impl Handler {
    #[doc(hidden)]
    /// Whether its settings make sense, without a look at any file.
    pub fn check(&self) -> Result<(), Error> {
        match &self.kind {
            Kind::Alertmanager(handler) => {
                handler.endpoints()?;
                handler.resend()?;
            }
            Kind::Webhook(handler) => drop(parse(&handler.url)?),
            Kind::Log(_) | Kind::Callback(_) => {}
        }
        self.pace.check()
    }
}

/// A builder for a [`Notifier`].
#[must_use = "nobody is told until `start`"]
pub struct NotifierBuilder {
    engine: EngineHandle,
    registry: Registry,
    handlers: Vec<(String, Handler)>,
    flush_limit: Duration,
}

tachometer_engine::debug! { NotifierBuilder { handlers } }

/// An endpoint before its thread runs.
struct Endpoint {
    queue: Arc<Queue>,
    deliver: Box<dyn Deliver>,
    pace: Pace,
}

impl NotifierBuilder {
    pub(super) fn new(engine: &Engine) -> NotifierBuilder {
        NotifierBuilder {
            engine: engine.handle(),
            registry: engine.registry().clone(),
            handlers: Vec::new(),
            flush_limit: DEFAULT_NOTIFY_FLUSH_LIMIT,
        }
    }

    /// Adds a handler. `name` identifies it in the `handler` label of the notifier's own metrics,
    /// in log and error messages, and in a webhook's `receiver` field.
    pub fn handler(mut self, name: impl Into<String>, handler: impl Into<Handler>) -> Self {
        self.handlers.push((name.into(), handler.into()));
        self
    }

    /// Sets the timeout for the final flush when the notifier is dropped. The default is 5 s.
    pub fn flush_within(mut self, limit: Duration) -> Self {
        self.flush_limit = limit;
        self
    }

    /// Starts the notifier, with one thread per handler, or one per URL for an [`Alertmanager`].
    ///
    /// # Errors
    ///
    /// Returns an error if:
    ///
    /// - there are no handlers, or more than [`MAX_NOTIFY_ENDPOINTS`] endpoints;
    /// - a handler's name is empty or is used twice;
    /// - a handler has an invalid setting, or a file that it needs cannot be read;
    /// - the operating system cannot start a thread;
    /// - one of the notifier's own metrics is already registered with a different definition.
    pub fn start(self) -> Result<Notifier, Error> {
        let invalid = |setting, reason: String| Err(Error::InvalidSetting { setting, reason });
        if self.handlers.is_empty() {
            return invalid("handlers", "there is none; add one with `handler`".to_owned());
        }
        for (at, (name, _)) in self.handlers.iter().enumerate() {
            if name.is_empty() || self.handlers[..at].iter().any(|(other, _)| other == name) {
                let reason = format!("{name:?} is empty or given twice; give each its own");
                return invalid("handler's name", reason);
            }
        }
        let (mut routes, mut endpoints, mut wants) = (Vec::new(), Vec::new(), Wants::default());
        for (name, handler) in self.handlers {
            let (way, added) = prepare(&self.engine, &self.registry, &name, handler, &mut wants)
                .map_err(|error| of_handler(error, &name))?;
            let queues = added.iter().map(|endpoint| endpoint.queue.clone()).collect();
            routes.push(Route { way, queues });
            endpoints.extend(added);
        }
        if endpoints.len() > MAX_NOTIFY_ENDPOINTS {
            return Err(Error::TooMany {
                what: "endpoints of one notifier".to_owned(),
                limit: MAX_NOTIFY_ENDPOINTS,
                advice: "let Alertmanager tell the others",
            });
        }
        let NotifierBuilder { engine, flush_limit, .. } = self;
        let (tracker, threads) = (Mutex::new(Tracker::new(wants)), Vec::new());
        let mut notifier = Notifier { tracker, routes, threads, flush_limit, engine };
        for Endpoint { queue, deliver, pace } in endpoints {
            let thread = std::thread::Builder::new().name("tachometer-notify".to_owned());
            let own = queue.clone();
            match thread.spawn(move || worker::run(&queue, deliver, &pace)) {
                Ok(thread) => notifier.threads.push((own, thread.thread().id())),
                Err(error) => {
                    // Dropping `notifier` ends those that run.
                    return Err(Error::Io {
                        attempt: "start a thread for notifications".to_owned(),
                        kind: error.kind(),
                        reason: format!("{error}; raise the limit of processes (ulimit -u)"),
                    });
                }
            }
        }
        Ok(notifier)
    }
}

/// What a handler is told, and its endpoints.
fn prepare(
    engine: &EngineHandle,
    registry: &Registry,
    name: &str,
    Handler { kind, pace }: Handler,
    wants: &mut Wants,
) -> Result<(Way, Vec<Endpoint>), Error> {
    pace.check()?;
    let endpoint = |at: &str, deliver: Box<dyn Deliver>| {
        let scope = [("handler", name), ("endpoint", at)];
        let own = registry.own_metrics(|own| own::Endpoint::register(&own.scope(scope)?))?;
        let queue = Arc::new(Queue::new(name, at, pace.queue, own, engine));
        Ok::<_, Error>(Endpoint { queue, deliver, pace: pace.clone() })
    };
    wants.pending |= pace.pending;
    let notices = Way::Notices(pace.pending);
    match kind {
        Kind::Log(log) => Ok((notices, vec![endpoint("log", Box::new(log))?])),
        Kind::Callback(call) => Ok((notices, vec![endpoint("callback", Box::new(call))?])),
        Kind::Alertmanager(handler) => {
            let (mut endpoints, mut origins) = (Vec::new(), Vec::new());
            for url in handler.endpoints()? {
                let (origin, client) = (url.origin(), Client::new(&url, &handler.http)?);
                if origins.contains(&origin) {
                    let reason = format!("{origin} is there twice; give each a handler of its own");
                    return Err(Error::InvalidSetting { setting: "urls", reason });
                }
                endpoints.push(endpoint(&origin, Box::new(alertmanager::Sender(client)))?);
                origins.push(origin);
            }
            wants.resends_ms.push(millis(handler.resend()?));
            Ok((Way::Alerts(wants.resends_ms.len() - 1), endpoints))
        }
        Kind::Webhook(handler) => {
            wants.groups = true;
            let url = parse(&handler.url)?;
            let client = Client::new(&url, &handler.http)?;
            let deliver = Box::new(webhook::Sender { client, receiver: name.to_owned() });
            Ok((Way::Groups, vec![endpoint(&url.origin(), deliver)?]))
        }
    }
}

/// Says which handler an error is about.
fn of_handler(mut error: Error, name: &str) -> Error {
    if let Error::InvalidSetting { reason: text, .. } | Error::Io { attempt: text, .. } = &mut error
    {
        *text = format!("handler {name:?}: {text}");
    }
    error
}
