//! The `[notify.NAME]` sections, which configure alert handlers.

use super::check::Inputs;
use super::connection::ConnectionKeys;
use super::error::KeyError;
use super::schema::{check_type, set_if_some, settings, types};
use super::{Config, Secret, Span, TargetUrl};
use std::collections::BTreeMap;
use std::path::PathBuf;
#[cfg(feature = "notify")]
use tachometer_alerting::notify::{Alertmanager, Handler, Log, Notifier, NotifierBuilder, Webhook};
use tachometer_engine::{Engine, Error};

/// The handler types that send HTTP requests.
const OVER_HTTP: &[&str] = &["alertmanager", "webhook"];

settings! {
    /// A `[notify.NAME]` section: an alert notification handler. See `notify::Notifier` (feature
    /// `notify`).
    pub struct NotifyConfig {
        /// The type of the handler.
        pub kind as "type": Option<NotifyType>,
        /// The URL of a webhook, or the URLs of all members of an Alertmanager cluster.
        pub urls: Vec<TargetUrl> => required_for(OVER_HTTP),
        /// Headers to add to each request.
        pub headers: BTreeMap<String, Secret> => only_for(OVER_HTTP),
        /// The user name for basic authentication.
        pub user: Option<String> => only_for(OVER_HTTP),
        /// The password for basic authentication.
        pub password: Option<Secret> => only_for(OVER_HTTP),
        /// The token for bearer authentication.
        pub bearer_token: Option<Secret> => only_for(OVER_HTTP),
        /// A PEM file with the certificate authorities to trust instead of the system's.
        pub ca_file: Option<PathBuf> => input_file().only_for(OVER_HTTP),
        /// The timeout for one attempt.
        pub time_limit: Option<Span> => only_for(OVER_HTTP),
        /// The delay before an alert is sent to Alertmanager again.
        pub resend_delay: Option<Span> => only_for(&["alertmanager"]),
        /// The maximum number of queued alerts.
        pub queue: Option<usize>,
        /// Whether a `log` handler also logs pending alerts.
        pub pending: Option<bool> => only_for(&["log"]),
        /// A PEM file with the client certificate.
        pub client_certificate: Option<PathBuf> => input_file().only_for(OVER_HTTP),
        /// A PEM file with its private key.
        pub client_key: Option<PathBuf> => input_file().only_for(OVER_HTTP),
        /// The HTTP proxy, as for a push target.
        pub proxy: Option<Secret> => only_for(OVER_HTTP),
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

impl NotifyConfig {
    fn connection(&self) -> ConnectionKeys {
        let keys = self.clone();
        ConnectionKeys {
            headers: keys.headers,
            user: keys.user,
            password: keys.password,
            bearer_token: keys.bearer_token,
            token: None,
            ca_file: keys.ca_file,
            client_certificate: keys.client_certificate,
            client_key: keys.client_key,
            proxy: keys.proxy,
        }
    }

    pub(super) fn check(&self, name: &str, inputs: Inputs) -> Result<(), KeyError> {
        let path = ["notify", name];
        check_type(self, &path, self.kind.map(NotifyType::name), NotifyType::NAMES, |kind, _| {
            format!("a handler of type {kind:?} does not have this key")
        })?;
        if self.kind == Some(NotifyType::Webhook) && self.urls.len() > 1 {
            let reason = "a webhook has one URL; add a separate handler for each";
            return Err(KeyError::in_table(&path, "urls", reason));
        }

        self.connection().check(&path)?;
        #[cfg(feature = "notify")]
        {
            let key_aliases = [("url", "urls"), ("header", "headers")];
            let invalid = |error| KeyError::for_setting(&path, error, &key_aliases);
            let handler = self.instantiate(name, inputs)?;
            tachometer_alerting::notify::check_settings(&handler).map_err(invalid)?;
            if inputs == Inputs::Read {
                tachometer_alerting::notify::check_files(&handler).map_err(invalid)?;
            }
        }
        Ok(())
    }

    pub(super) fn summary(&self, name: &str) -> String {
        let kind = self.kind.map_or("none", NotifyType::name);
        let origins: Vec<_> = self.urls.iter().map(TargetUrl::origin).collect();
        if origins.is_empty() {
            format!("alerts are sent to {name}: {kind}")
        } else {
            format!("alerts are sent to {name}: {kind} at {}", origins.join(", "))
        }
    }

    /// Creates the handler. With [`Inputs::Skip`], a placeholder stands in for each secret.
    #[cfg(feature = "notify")]
    fn instantiate(&self, name: &str, inputs: Inputs) -> Result<Handler, KeyError> {
        let path = ["notify", name];
        let timeout = self.time_limit.map(|span| span.0);
        let mut urls = self.urls.iter().map(|url| url.text.as_str());
        Ok(match self.kind {
            None => return Err(KeyError::at(&path, "has no `type`")),
            Some(NotifyType::Alertmanager) => {
                let mut handler = Alertmanager::new(urls);
                let delay = self.resend_delay.map(|span| span.0);
                set_if_some!(handler: time_limit(timeout), queue(self.queue), resend_delay(delay));
                self.connection().apply(handler, inputs, &path)?.into()
            }
            Some(NotifyType::Webhook) => {
                let mut handler = Webhook::new(urls.next().unwrap_or_default());
                set_if_some!(handler: time_limit(timeout), queue(self.queue));
                self.connection().apply(handler, inputs, &path)?.into()
            }
            Some(NotifyType::Log) => {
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
    /// Returns a notifier builder with all handlers in `[notify]` and the labels in
    /// `[rules.external_labels]`, and resolves the handlers' secrets. Returns `None` if there are no handlers.
    ///
    /// ```
    /// use tachometer::{Engine, Registry, config::Config};
    /// let config = Config::parse("[notify.am]\ntype = \"alertmanager\"\nurls = [\"http://127.0.0.1:9093\"]")?;
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let notifier = config.notifier(&engine)?.expect("there is a handler").start()?;
    /// assert_eq!(notifier.status().len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if a secret cannot be resolved or a setting is invalid.
    pub fn notifier(&self, engine: &Engine) -> Result<Option<NotifierBuilder>, Error> {
        (!self.notify.is_empty()).then(|| self.notifier_builder(engine)).transpose()
    }

    /// Like [`Config::notifier`], but also returns a builder if there are no handlers. This is for
    /// the monitor, and is not part of the public API.
    #[doc(hidden)]
    pub fn notifier_builder(&self, engine: &Engine) -> Result<NotifierBuilder, Error> {
        let mut builder = Notifier::builder(engine);
        for (name, value) in &self.rules.external_labels {
            builder = builder.external_label(name, value);
        }
        let invalid = |error: KeyError| error.into_setting_error("notify");
        for (name, section) in &self.notify {
            section.check(name, Inputs::Skip).map_err(invalid)?;
            let handler = section.instantiate(name, Inputs::Read).map_err(invalid)?;
            builder = builder.handler(name, handler);
        }
        Ok(builder)
    }
}
