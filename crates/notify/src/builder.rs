//! Validates a notifier's settings and starts its threads.

use super::alertmanager::{self, Alertmanager};
use super::callback::Callback;
use super::client::parse_url;
use super::delivery::DeliverySettings;
use super::log::Log;
use super::metrics::Endpoint as EndpointMetrics;
use super::queue::Queue;
use super::tracker::{Subscriptions, Tracker};
use super::webhook::{self, Webhook};
use super::worker::{self, Deliver};
use super::{NotificationKind, Notifier, Route};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::naming::checked_labels;
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::runtime::spawn_error;
use tachometer_engine::runtime::{EngineHandle, register_own_metrics};
use tachometer_engine::{Engine, Error, Registry};
use tachometer_net::client::{Client, Options};
use tachometer_net::identity::add_instance;
use tachometer_query::Labels;
use tachometer_rules::status::millis;
use tachometer_support::limits::{DEFAULT_NOTIFY_FLUSH_LIMIT, MAX_NOTIFY_ENDPOINTS};
use tachometer_support::sync::Mutex;
use tachometer_support::worker::{Mailbox, Worker};

/// A destination for alerts: an [`Alertmanager`], a [`Webhook`], a [`Log`] or a [`Callback`].
#[derive(Debug)]
pub struct Handler {
    kind: Kind,
    delivery: DeliverySettings,
}

#[derive(Debug)]
enum Kind {
    Alertmanager(Alertmanager),
    Webhook(Webhook),
    Log(Log),
    Callback(Callback),
}

macro_rules! impl_from_handlers {
    ($($kind:ident),*) => {$(
        impl From<$kind> for Handler {
            fn from(handler: $kind) -> Handler {
                Handler { delivery: handler.delivery.clone(), kind: Kind::$kind(handler) }
            }
        }
    )*};
}

impl_from_handlers!(Alertmanager, Webhook, Log, Callback);

/// Returns an error for the first invalid setting of `handler`, without reading any file.
pub fn check_settings(handler: &Handler) -> Result<(), Error> {
    match &handler.kind {
        Kind::Alertmanager(handler) => {
            handler.endpoints()?;
            handler.checked_resend_delay()?;
        }
        Kind::Webhook(handler) => drop(parse_url(&handler.url)?),
        Kind::Log(_) | Kind::Callback(_) => {}
    }
    handler.delivery.check()
}

/// Returns an error if the connection settings of `handler`, or the files they name, cannot be
/// used.
pub fn check_files(handler: &Handler) -> Result<(), Error> {
    let (urls, http) = match &handler.kind {
        Kind::Alertmanager(handler) => (handler.endpoints()?, &handler.http),
        Kind::Webhook(handler) => (vec![parse_url(&handler.url)?], &handler.http),
        Kind::Log(_) | Kind::Callback(_) => return Ok(()),
    };
    for url in &urls {
        Client::new(url, http, Options::default())?;
    }
    Ok(())
}

/// A builder for a [`Notifier`].
#[must_use = "no notifications are sent until `start`"]
pub struct NotifierBuilder {
    engine: EngineHandle,
    registry: Registry,
    handlers: Vec<(String, Handler)>,
    labels: Vec<(String, String)>,
    flush_timeout: Duration,
}

tachometer_engine::debug! { NotifierBuilder { handlers } }

/// An endpoint whose thread has not started yet.
struct Endpoint {
    queue: Arc<Queue>,
    deliver: Box<dyn Deliver>,
    delivery: DeliverySettings,
}

impl NotifierBuilder {
    pub(super) fn new(engine: &Engine) -> NotifierBuilder {
        NotifierBuilder {
            engine: engine.handle(),
            registry: engine.registry().clone(),
            handlers: Vec::new(),
            labels: Vec::new(),
            flush_timeout: DEFAULT_NOTIFY_FLUSH_LIMIT,
        }
    }

    /// Adds a handler. `name` identifies it in the `handler` label of the notifier's own metrics,
    /// in log and error messages, and in a webhook's `receiver` field.
    pub fn handler(mut self, name: impl Into<String>, handler: impl Into<Handler>) -> Self {
        self.handlers.push((name.into(), handler.into()));
        self
    }

    /// Adds a label to each alert that is sent to Alertmanager or a webhook and has no label of
    /// that name. An empty value omits a label that would be added by default.
    ///
    /// By default, alerts get the engine's [labels](tachometer_engine::EngineBuilder::label) and an
    /// `instance` label with the hostname and process ID. Without `instance`, Alertmanager would
    /// merge the alerts of different processes, and one process could resolve the alert of another.
    /// Omit `instance` only if that is intended, as for two monitors of the same targets.
    pub fn external_label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let name = name.into();
        self.labels.retain(|label| label.0 != name);
        self.labels.push((name, value.into()));
        self
    }

    /// Sets the timeout for the final flush when the notifier is dropped. The default is 5 s.
    pub fn flush_within(mut self, limit: Duration) -> Self {
        self.flush_timeout = limit;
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
            return invalid(
                "handlers",
                "the notifier has no handler; add one with `handler`".to_owned(),
            );
        }
        for (index, (name, _)) in self.handlers.iter().enumerate() {
            if name.is_empty() || self.handlers[..index].iter().any(|(other, _)| other == name) {
                let reason =
                    format!("{name:?} is empty or used twice; give each handler a unique name");
                return invalid("handler's name", reason);
            }
        }
        let mut subscriptions = Subscriptions {
            labels: external_labels(self.labels, &self.engine)?,
            ..Subscriptions::default()
        };
        let (mut routes, mut endpoints) = (Vec::new(), Vec::new());
        for (name, handler) in self.handlers {
            let (notification_kind, handler_endpoints) =
                create_endpoints(&self.engine, &self.registry, &name, handler, &mut subscriptions)
                    .map_err(|error| with_handler_name(error, &name))?;
            let queues = handler_endpoints.iter().map(|endpoint| endpoint.queue.clone()).collect();
            routes.push(Route { notification_kind, queues });
            endpoints.extend(handler_endpoints);
        }
        if endpoints.len() > MAX_NOTIFY_ENDPOINTS {
            return Err(Error::TooMany {
                what: "endpoints of one notifier".to_owned(),
                limit: MAX_NOTIFY_ENDPOINTS,
                advice: "send the alerts to Alertmanager, and let it notify the other receivers",
            });
        }
        let NotifierBuilder { engine, flush_timeout, .. } = self;
        let (tracker, threads) = (Mutex::new(Tracker::new(subscriptions)), Vec::new());
        let mut notifier = Notifier { tracker, routes, threads, flush_timeout, engine };
        for Endpoint { queue, deliver, delivery } in endpoints {
            let worker_queue = queue.clone();
            let run = move |_: &Mailbox<_>| worker::run(&worker_queue, deliver, &delivery);
            // If this fails, dropping `notifier` stops the threads that have already started.
            let thread = Worker::spawn(
                "tachometer-notify",
                "start a thread for notifications",
                queue.state.clone(),
                run,
            )
            .map_err(spawn_error)?;
            notifier.threads.push((queue, thread));
        }
        Ok(notifier)
    }
}

/// Returns the application's labels together with those that identify the process.
fn external_labels(
    mut application_labels: Vec<(String, String)>,
    engine: &EngineHandle,
) -> Result<Labels, Error> {
    // Only the validation is needed. Alert labels follow the same rules as those of a gauge.
    checked_labels(application_labels.clone(), tachometer_engine::Kind::Gauge)?;
    let engine_labels = engine.labels();
    add_instance(&mut application_labels, &engine_labels);
    let defaults = engine_labels
        .iter()
        .filter(|label| application_labels.iter().all(|other| other.0 != label.0));
    let all = defaults.chain(&application_labels).filter(|(_, value)| !value.is_empty());
    Ok(Labels::new(all.map(|(name, value)| (&**name, &**value))))
}

/// Creates a handler's endpoints, and adds the notifications it needs to `subscriptions`.
fn create_endpoints(
    engine: &EngineHandle,
    registry: &Registry,
    name: &str,
    Handler { kind, delivery }: Handler,
    subscriptions: &mut Subscriptions,
) -> Result<(NotificationKind, Vec<Endpoint>), Error> {
    delivery.check()?;
    let new_endpoint = |address: &str, deliver: Box<dyn Deliver>| {
        let scope = [("handler", name), ("endpoint", address)];
        let metrics = register_own_metrics(registry, |internal| {
            EndpointMetrics::register(&internal.scope(scope)?)
        })?;
        let queue = Arc::new(Queue::new(name, address, delivery.queue, metrics, engine));
        Ok::<_, Error>(Endpoint { queue, deliver, delivery: delivery.clone() })
    };
    subscriptions.pending |= delivery.pending;
    let notices = NotificationKind::Notices { pending: delivery.pending };
    match kind {
        Kind::Log(log) => Ok((notices, vec![new_endpoint("log", Box::new(log))?])),
        Kind::Callback(callback) => Ok((
            notices,
            vec![new_endpoint("callback", Box::new(callback.with_watchdog(name, engine)))?],
        )),
        Kind::Alertmanager(handler) => {
            let (mut endpoints, mut origins) = (Vec::new(), Vec::new());
            for url in handler.endpoints()? {
                let (origin, client) =
                    (url.origin(), Client::new(&url, &handler.http, Options::default())?);
                if origins.contains(&origin) {
                    let reason =
                        format!("{origin} is listed twice; add a separate handler for each path");
                    return Err(Error::InvalidSetting { setting: "urls", reason });
                }
                endpoints.push(new_endpoint(&origin, Box::new(alertmanager::Sender(client)))?);
                origins.push(origin);
            }
            subscriptions.resend_delays_ms.push(millis(handler.checked_resend_delay()?));
            Ok((NotificationKind::Alerts(subscriptions.resend_delays_ms.len() - 1), endpoints))
        }
        Kind::Webhook(handler) => {
            subscriptions.groups = true;
            let url = parse_url(&handler.url)?;
            // The URL's query may contain a key, which must not appear in error messages.
            let mut options = Options::default();
            options.secrets.add_query(url.query.as_deref().unwrap_or_default());
            let client = Client::new(&url, &handler.http, options)?;
            let deliver = Box::new(webhook::Sender { client, receiver: name.to_owned() });
            Ok((NotificationKind::Groups, vec![new_endpoint(&url.origin(), deliver)?]))
        }
    }
}

/// Prefixes the error's message with the handler's name.
fn with_handler_name(mut error: Error, name: &str) -> Error {
    if let Error::InvalidSetting { reason: text, .. } | Error::Io { attempt: text, .. } = &mut error
    {
        *text = format!("handler {name:?}: {text}");
    }
    error
}
