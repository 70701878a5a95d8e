//! The `[notify.NAME]` sections, which configure alert handlers.

use super::error::KeyError;
use super::http::{ConnectionKeys, TableKind};
use super::tables::{check_type, settings, types};
use super::url::ConnectionSettings;
use super::{Secret, Span, TargetUrl};
use std::collections::BTreeMap;
use std::path::PathBuf;
#[cfg(feature = "notify")]
use {
    super::{Config, error::set_if_some, secret::SecretMode},
    tachometer_engine::{Engine, Error},
    tachometer_notify::{
        Alertmanager, Handler, Log, Notifier, NotifierBuilder, Webhook, check_files, check_settings,
    },
};

settings! {
    /// A `[notify.NAME]` section: an alert notification handler. See `notify::Notifier` (feature
    /// `notify`).
    #[serde(try_from = "AllNotifyKeys", into = "AllNotifyKeys")]
    pub struct NotifyConfig {
        /// The type of the handler.
        #[serde(rename = "type")]
        pub kind: Option<NotifyType>,
        /// The URL of a webhook, or the URLs of all members of an Alertmanager cluster.
        pub urls: Vec<TargetUrl>,
        /// Headers to add to each request.
        pub headers: BTreeMap<String, Secret>,
        /// The user name for basic authentication.
        pub user: Option<String>,
        /// The password for basic authentication.
        pub password: Option<Secret>,
        /// The token for bearer authentication.
        pub bearer_token: Option<Secret>,
        /// A PEM file with the certificate authorities to trust instead of the system's.
        pub ca_file: Option<PathBuf>,
        /// The timeout for one attempt.
        pub time_limit: Option<Span>,
        /// The delay before an alert is sent to Alertmanager again.
        pub resend_delay: Option<Span>,
        /// The maximum number of queued alerts.
        pub queue: Option<usize>,
        /// Whether a `log` handler also logs pending alerts.
        pub pending: Option<bool>,
    }
    AllNotifyKeys adds to urls {
        client_certificate: Option<PathBuf>,
        client_key: Option<PathBuf>,
        proxy: Option<Secret>,
    }
}

types! {
    /// The type of a notification handler.
    pub enum NotifyType {
        /// One or more Alertmanagers, using API v2.
        Alertmanager = "alertmanager",
        /// An endpoint that accepts Alertmanager's webhook format, or a Slack webhook.
        Webhook = "webhook",
        /// Log lines on standard error.
        Log = "log",
    }
}

use NotifyType::{Alertmanager as AlertmanagerType, Log as LogType, Webhook as WebhookType};

/// The type-specific keys, with the handler types that accept them.
const KEYS: &[(&[NotifyType], &[&str])] = &[
    (&[AlertmanagerType, WebhookType], &["urls", "headers", "user", "password", "bearer_token"]),
    (&[AlertmanagerType, WebhookType], &["ca_file", "time_limit"]),
    (&[AlertmanagerType], &["resend_delay"]),
    (&[LogType], &["pending"]),
];

impl NotifyConfig {
    fn connection_keys(&self) -> ConnectionKeys<'_> {
        let NotifyConfig { headers, user, password, bearer_token, .. } = self;
        let connection = ConnectionSettings {
            ca_file: self.ca_file.clone(),
            ..ConnectionSettings::from_urls(&self.urls)
        };
        ConnectionKeys { prefix: "", headers, user, password, bearer_token, connection }
    }

    pub(super) fn check(&self, name: &str) -> Result<(), KeyError> {
        let misplaced =
            |kind: &str, _: &str| format!("a handler of type {kind:?} does not have this key");
        let kind = check_type(&["notify", name], self, self.kind, KEYS, &["urls"], misplaced)?;
        if kind == WebhookType && self.urls.len() > 1 {
            let reason = "a webhook has one URL; add a separate handler for each";
            return Err(KeyError::at(&["notify", name, "urls"], reason));
        }
        self.connection_keys().check(TableKind::Other, &["notify", name])?;
        #[cfg(feature = "notify")]
        check_settings(&self.instantiate(name, SecretMode::Placeholder)?)
            .map_err(|error| attribute_error(name, error))?;
        Ok(())
    }

    pub(super) fn summary(&self, name: &str) -> String {
        let kind = self.kind.map_or("none", NotifyType::name);
        let hosts: Vec<_> = self.urls.iter().map(TargetUrl::origin).collect();
        if hosts.is_empty() {
            format!("alerts are sent to {name}: {kind}")
        } else {
            format!("alerts are sent to {name}: {kind} at {}", hosts.join(", "))
        }
    }
}

#[cfg(feature = "notify")]
fn attribute_error(name: &str, error: Error) -> KeyError {
    KeyError::for_setting(&["notify", name], error, &[("url", "urls"), ("header", "headers")])
}

/// Requires the `notify` feature.
#[cfg(feature = "notify")]
impl NotifyConfig {
    pub(super) fn check_secrets_and_files(&self, name: &str) -> Result<(), KeyError> {
        let handler = self.instantiate(name, SecretMode::Resolved)?;
        check_settings(&handler)
            .and_then(|()| check_files(&handler))
            .map_err(|error| attribute_error(name, error))
    }

    fn instantiate(&self, name: &str, secrets: SecretMode) -> Result<Handler, KeyError> {
        // This is a macro because the HTTP handlers share these setters but no trait.
        macro_rules! with_http_settings {
            ($handler:expr) => {{
                let mut handler = self.connection_keys().apply($handler, secrets, &["notify", name])?;
                set_if_some!(handler:
                    time_limit(self.time_limit.map(|span| span.0)),
                    queue(self.queue),
                );
                handler
            }};
        }
        let mut urls = self.urls.iter().map(|url| url.reveal());
        Ok(match self.kind {
            None => return Err(KeyError::at(&["notify", name], "has no `type`")),
            Some(AlertmanagerType) => {
                let mut handler = with_http_settings!(Alertmanager::new(urls));
                set_if_some!(handler: resend_delay(self.resend_delay.map(|span| span.0)));
                handler.into()
            }
            Some(WebhookType) => {
                with_http_settings!(Webhook::new(urls.next().unwrap_or_default())).into()
            }
            Some(LogType) => {
                let mut handler = Log::new().pending(self.pending == Some(true));
                set_if_some!(handler: queue(self.queue));
                handler.into()
            }
        })
    }
}

/// Requires the `notify` feature.
#[cfg(feature = "notify")]
impl Config {
    /// Returns a notifier builder with all handlers in `[notify]`, and resolves their secrets.
    /// Returns `None` if there are no handlers.
    ///
    /// ```
    /// use tachometer::{Engine, Registry, config::Config};
    /// let (config, _shared) = Config::parse_all("[notify.am]\ntype = \"alertmanager\"\nurls = [\"http://127.0.0.1:9093\"]")?;
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let notifier = config.notifier(&engine)?.expect("there is a handler").start()?;
    /// assert_eq!(notifier.status().len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if a secret cannot be resolved or a setting is invalid.
    pub fn notifier(&self, engine: &Engine) -> Result<Option<NotifierBuilder>, Error> {
        if self.notify.is_empty() {
            return Ok(None);
        }
        let mut builder = Notifier::builder(engine);
        for (name, handler) in &self.notify {
            let handler =
                handler.check(name).and_then(|()| handler.instantiate(name, SecretMode::Resolved));
            builder = builder.handler(
                name,
                handler.map_err(|key_error| key_error.into_setting_error("notify"))?,
            );
        }
        Ok(Some(builder))
    }
}
