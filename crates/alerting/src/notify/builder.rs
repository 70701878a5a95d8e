//! Validates a notifier's settings and starts its threads.

use super::Notifier;
use super::alertmanager::{self, Alertmanager};
use super::callback::Callback;
use super::endpoint::{Deliver, Endpoint, NotificationKind};
use super::log::Log;
use super::metrics;
use super::queue::Queue;
use super::settings::{DeliverySettings, check_duration};
use super::webhook::{self, Webhook};
use crate::notify::limits::{DEFAULT_NOTIFY_FLUSH_LIMIT, MAX_NOTIFY_ENDPOINTS};
use crate::rules::duration_to_ms;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::naming::checked_labels;
use tachometer_engine::runtime::{EngineExt as _, EngineHandle};
use tachometer_engine::{Engine, Error, Registry};
use tachometer_net::client::{Client, Options};
use tachometer_net::identity::add_instance;
use tachometer_net::settings::{check_names, with_endpoint_name};
use tachometer_net::url::Url;
use tachometer_query::Labels;
use tachometer_support::sync::Mutex;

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
            handler.api_urls()?;
            check_duration("resend_delay", handler.resend_delay)?;
        }
        Kind::Webhook(handler) => drop(Url::parse_setting(&handler.url)?),
        Kind::Log(_) | Kind::Callback(_) => {}
    }
    handler.delivery.check()
}

/// Returns an error if the connection settings of `handler`, or the files they name, cannot be
/// used.
pub fn check_files(handler: &Handler) -> Result<(), Error> {
    handler.clients().map(drop)
}

impl Handler {
    /// Creates a client for each of the handler's URLs. This reads the files that the handler's
    /// settings name.
    fn clients(&self) -> Result<Vec<Client>, Error> {
        let (urls, http) = match &self.kind {
            Kind::Alertmanager(handler) => (handler.api_urls()?, &handler.http),
            Kind::Webhook(handler) => (vec![Url::parse_setting(&handler.url)?], &handler.http),
            Kind::Log(_) | Kind::Callback(_) => return Ok(Vec::new()),
        };
        urls.iter().map(|url| Client::new(url, http, Options::redacting_query(url))).collect()
    }

    /// Returns the number of endpoints. An endpoint is a destination with its own queue and thread.
    fn endpoint_count(&self) -> usize {
        match &self.kind {
            Kind::Alertmanager(handler) => handler.urls.len(),
            _ => 1,
        }
    }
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

    /// Adds a label to the alerts sent to Alertmanager or a webhook. An alert's own label of the
    /// same name takes precedence. To turn off a default label, give it an empty value.
    ///
    /// By default, alerts get the engine's [labels](tachometer_engine::EngineBuilder::label) and an
    /// `instance` label with the hostname and process ID. Without `instance`, Alertmanager would
    /// merge the alerts of different processes, and one process could resolve the alert of another.
    /// Omit `instance` only if that is intended, as for two monitors of the same targets.
    pub fn external_label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let name = name.into();
        self.labels.retain(|(other, _)| *other != name);
        self.labels.push((name, value.into()));
        self
    }

    /// Sets how long dropping the notifier waits for queued notifications to be delivered. The
    /// default is 5 s.
    pub fn flush_within(mut self, timeout: Duration) -> Self {
        self.flush_timeout = timeout;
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
            let reason = "the notifier has no handler; add one with `handler`";
            return invalid("handlers", reason.to_owned());
        }
        if let Err(reason) = check_names("handler", &self.handlers) {
            return invalid("handler's name", reason);
        }
        let endpoints = self.handlers.iter().map(|(_, handler)| handler.endpoint_count());
        if endpoints.sum::<usize>() > MAX_NOTIFY_ENDPOINTS {
            return Err(Error::TooMany {
                what: "endpoints of one notifier".to_owned(),
                limit: MAX_NOTIFY_ENDPOINTS,
                advice: "send the alerts to Alertmanager, and let it notify the other receivers",
            });
        }

        let labels = external_labels(self.labels, &self.engine)?;
        let mut notifier = Notifier {
            tracker: Mutex::default(),
            endpoints: Vec::new(),
            flush_timeout: self.flush_timeout,
            engine: self.engine,
        };
        notifier.tracker.get_mut().subscriptions.default_external_labels = labels;
        for (name, handler) in self.handlers {
            // If this fails, dropping `notifier` stops the threads that have already started.
            let result = notifier.start_handler(&self.registry, &name, handler);
            result.map_err(|error| with_endpoint_name(error, "handler", &name))?;
        }
        Ok(notifier)
    }
}

/// Returns the application's labels together with those that identify the process.
fn external_labels(
    mut application_labels: Vec<(String, String)>,
    engine: &EngineHandle,
) -> Result<Labels, Error> {
    // Validate the labels. Alert labels follow the same rules as the labels of a gauge.
    checked_labels(application_labels.clone(), tachometer_engine::Kind::Gauge)?;
    let engine_labels = engine.labels();
    add_instance(&mut application_labels, &engine_labels);
    let defaults = engine_labels
        .iter()
        .filter(|(name, _)| application_labels.iter().all(|(other, _)| other != name));
    let labels = defaults.chain(&application_labels).filter(|(_, value)| !value.is_empty());
    Ok(Labels::new(labels.map(|(name, value)| (&**name, &**value))))
}

impl Notifier {
    /// Starts a handler's endpoints, and configures the tracker to produce the kinds of
    /// notification that they need.
    fn start_handler(
        &mut self,
        registry: &Registry,
        name: &str,
        handler: Handler,
    ) -> Result<(), Error> {
        check_settings(&handler)?;
        let clients = handler.clients()?;
        let settings = &handler.delivery;
        let mut start = |kind, address: &str, deliver: Deliver| {
            let reporter = metrics::reporter(&self.engine, registry, name, address)?;
            let queue = Queue::new(name, address, settings, reporter);
            self.endpoints.push(Endpoint::start(kind, queue, settings, deliver)?);
            Ok::<_, Error>(())
        };

        let subscriptions = &mut self.tracker.get_mut().subscriptions;
        subscriptions.needs_pending |= settings.sends_pending;
        let notices = NotificationKind::Notices {
            includes_pending: settings.sends_pending,
            is_log: matches!(handler.kind, Kind::Log(_)),
        };
        match handler.kind {
            Kind::Log(mut log) => {
                start(notices, "log", Box::new(move |entries, _| log.deliver(entries)))?;
            }
            Kind::Callback(callback) => {
                start(notices, "callback", callback.into_deliver(name, &self.engine))?;
            }
            Kind::Alertmanager(handler) => {
                let handler_index = subscriptions.resend_delays_ms.len();
                let alerts = NotificationKind::Alerts { handler_index };
                subscriptions.resend_delays_ms.push(duration_to_ms(handler.resend_delay));
                let mut origins = Vec::new();
                for client in clients {
                    let origin = client.origin().to_owned();
                    if origins.contains(&origin) {
                        let reason = format!(
                            "{origin} is listed twice; add a separate handler for each path"
                        );
                        return Err(Error::InvalidSetting { setting: "urls", reason });
                    }
                    start(alerts.clone(), &origin, alertmanager::deliver_with(client))?;
                    origins.push(origin);
                }
            }
            Kind::Webhook(_) => {
                subscriptions.needs_groups = true;
                let max_alerts = settings.queue_capacity;
                for client in clients {
                    let origin = client.origin().to_owned();
                    let key: Arc<str> = format!("{name} {origin}").into();
                    let groups = NotificationKind::Groups { max_alerts, key: key.clone() };
                    start(groups, &origin, webhook::deliver_with(client, name.to_owned(), key))?;
                }
            }
        }
        Ok(())
    }
}
