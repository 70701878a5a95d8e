//! The `[history]` section, including the backend that can serve queries instead of the history.

use super::check::Inputs;
use super::connection::ConnectionKeys;
use super::error::KeyError;
use super::schema::{Table as _, set_if_some, settings};
use super::{BackendFlags, Secret, Span, TargetUrl};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use tachometer_engine::{Engine, Error};
#[cfg(feature = "history")]
use tachometer_history::{History, HistoryBuilder};
#[cfg(feature = "backend")]
use tachometer_serve::{backend::Backend, limits::MAX_HTTP_ANSWER_BYTES};
use tachometer_support::defaults::{
    DEFAULT_HISTORY_BYTES, DEFAULT_HISTORY_DISK_BYTES, DEFAULT_HISTORY_TIERS,
};

settings! {
    /// The `[history]` section. See `HistoryBuilder` (feature `history`).
    pub struct HistoryConfig {
        /// Whether the history is enabled. Rules and notifications need it.
        pub enabled: bool = true,
        /// The resolutions, finest first. Each tier stores one sample per `step` and retains it for
        /// `span`. Both must increase from tier to tier, and a span must cover two steps of the
        /// next tier.
        pub tiers: Vec<HistoryTier> = default_tiers(),
        /// The memory limit, in bytes. At the limit, the oldest samples of the coarsest tier are
        /// dropped.
        #[serde(deserialize_with = "crate::size::bytes")]
        pub max_bytes: usize = DEFAULT_HISTORY_BYTES,
        /// The directory in which the history is persisted across restarts. It must contain nothing
        /// else. If unset, the history is not persisted.
        pub directory: Option<PathBuf>,
        /// The size limit of the directory, in bytes.
        #[serde(deserialize_with = "crate::size::bytes")]
        pub disk_bytes: u64 = DEFAULT_HISTORY_DISK_BYTES,
        /// The URL of a Prometheus-compatible server that answers the listener's queries instead of
        /// the history. Requires the `backend` feature.
        pub backend: Option<TargetUrl>,
        /// A bearer token for the backend.
        pub backend_token: Option<Secret>,
        /// Headers to add to each backend request.
        pub backend_headers: BTreeMap<String, Secret>,
        /// The timeout for a backend request.
        pub backend_time_limit: Option<Span>,
        /// A PEM file with the certificate authorities to trust instead of the system's.
        pub backend_ca_file: Option<PathBuf> => input_file(),
        /// A PEM file with the client certificate.
        pub backend_client_certificate: Option<PathBuf> => input_file(),
        /// A PEM file with its private key.
        pub backend_client_key: Option<PathBuf> => input_file(),
        /// The HTTP proxy, as for a push target.
        pub backend_proxy: Option<Secret>,
        /// The user name for basic authentication, instead of the token.
        pub backend_user: Option<String>,
        /// The password for basic authentication.
        pub backend_password: Option<Secret>,
    }
}

/// One resolution of the history. A tier stores one row of samples per `step`, and retains each row
/// for `span`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table of `step` and `span`")]
#[non_exhaustive]
pub struct HistoryTier {
    /// The interval between rows.
    pub step: Span,
    /// How long rows are retained.
    pub span: Span,
}

impl HistoryTier {
    /// Creates a tier that stores one row per `step`, and retains it for `span`.
    pub const fn new(step: Span, span: Span) -> HistoryTier {
        HistoryTier { step, span }
    }
}

fn default_tiers() -> Vec<HistoryTier> {
    DEFAULT_HISTORY_TIERS.map(|(step, span)| HistoryTier::new(Span(step), Span(span))).into()
}

impl HistoryConfig {
    /// Returns a history builder with these settings, regardless of `enabled`.
    ///
    /// ```
    /// use tachometer::{Engine, ManualClock, Registry, config::Config};
    /// let config = Config::parse("[history]\ntiers = [{ step = \"1s\", span = \"5m\" }]\nmax_bytes = 1048576")?;
    /// let (registry, clock) = (Registry::new(), ManualClock::at(std::time::Duration::ZERO));
    /// let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    /// let history = config.history.start(&engine)?.expect("the history is enabled");
    /// assert_eq!(history.series(), 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[cfg(feature = "history")]
    pub fn builder(&self) -> HistoryBuilder {
        let mut builder = History::builder().disk_bytes(self.disk_bytes);
        // Set `max_bytes` only if it differs from the default. While it is unset, the builder also
        // respects the cgroup's memory limit.
        if self.max_bytes != DEFAULT_HISTORY_BYTES {
            builder = builder.max_bytes(self.max_bytes);
        }
        set_if_some!(builder: directory(&self.directory));
        self.tiers.iter().fold(builder, |builder, tier| builder.tier(tier.step.0, tier.span.0))
    }

    /// Starts the history. Returns `None` if it is disabled.
    ///
    /// # Errors
    /// See [`HistoryBuilder::start`].
    #[cfg(feature = "history")]
    pub fn start(&self, engine: &Engine) -> Result<Option<History>, Error> {
        if self.enabled { self.builder().start(engine).map(Some) } else { Ok(None) }
    }

    /// Creates the query backend for `ListenerBuilder::query_backend`, and resolves its secrets.
    /// Returns `None` if no backend is configured. Requires the `backend` feature.
    ///
    /// ```
    /// use tachometer::config::Config;
    /// let config = Config::parse("[history]\nbackend = \"http://127.0.0.1:9090\"")?;
    /// let backend = config.history.backend()?.expect("a backend is configured");
    /// assert_eq!(backend.address(), "http://127.0.0.1:9090");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if a secret cannot be resolved or a setting is invalid.
    #[cfg(feature = "backend")]
    pub fn backend(&self) -> Result<Option<Backend>, Error> {
        self.backend_accepting(MAX_HTTP_ANSWER_BYTES)
    }

    /// Like [`HistoryConfig::backend`], for responses of up to `max_bytes`.
    #[cfg(feature = "backend")]
    #[doc(hidden)]
    pub fn backend_accepting(&self, max_bytes: usize) -> Result<Option<Backend>, Error> {
        let backend = self.instantiate_backend(Inputs::Read, max_bytes);
        backend.map_err(|error| error.into_setting_error("history"))
    }

    #[cfg(feature = "backend")]
    fn instantiate_backend(
        &self,
        inputs: Inputs,
        max_bytes: usize,
    ) -> Result<Option<Backend>, KeyError> {
        let Some(url) = &self.backend else { return Ok(None) };
        let connection = self.connection().without_files_if_skipped(inputs);
        let url = BackendFlags::base_url(&url.text);
        let url = url.map_err(|reason| KeyError::at(&["history", "backend"], reason))?;
        let mut builder = connection.apply(Backend::builder(url), inputs, &["history"])?;
        set_if_some!(builder: time_limit(self.backend_time_limit.map(|span| span.0)));
        let invalid = |error| KeyError::from_error(&["history", "backend"], error);
        builder.max_bytes(max_bytes).build().map(Some).map_err(invalid)
    }

    fn connection(&self) -> ConnectionKeys {
        let keys = self.clone();
        ConnectionKeys {
            headers: keys.backend_headers,
            user: keys.backend_user,
            password: keys.backend_password,
            bearer_token: keys.backend_token,
            token: None,
            ca_file: keys.backend_ca_file,
            client_certificate: keys.backend_client_certificate,
            client_key: keys.backend_client_key,
            proxy: keys.backend_proxy,
        }
    }

    pub(super) fn check(&self, inputs: Inputs) -> Result<(), KeyError> {
        self.connection().check(&["history"])?;
        for key in self.non_default_keys() {
            if key.starts_with("backend_") && self.backend.is_none() {
                return Err(KeyError::at(&["history", key], "this key requires `backend`"));
            }
        }

        #[cfg(feature = "backend")]
        self.instantiate_backend(inputs, MAX_HTTP_ANSWER_BYTES)?;
        if self.tiers.is_empty() {
            let reason = "expected at least one tier, such as { step = \"1s\", span = \"15m\" }";
            return Err(KeyError::at(&["history", "tiers"], reason));
        }

        #[cfg(feature = "history")]
        tachometer_history::check(&self.builder()).map_err(|error| match error {
            Error::InvalidSetting { .. } => {
                KeyError::for_setting(&["history"], error, &[("tier", "tiers")])
            }
            other => KeyError::at(&["history", "tiers"], other.to_string()),
        })?;
        Ok(())
    }

    pub(super) fn summary(&self) -> String {
        let backend = self.backend.as_ref();
        let backend =
            backend.map_or(String::new(), |url| format!("; queries are answered by {url}"));
        if !self.enabled {
            return format!("history: none{backend}");
        }
        let tier = |tier: &HistoryTier| format!("every {} for {}", tier.step, tier.span);
        let tiers: Vec<_> = self.tiers.iter().map(tier).collect();
        let mut line = format!("history: {}, {} bytes at most", tiers.join(", "), self.max_bytes);
        if let Some(directory) = &self.directory {
            line += &format!("; in {}, {} bytes at most", directory.display(), self.disk_bytes);
        }
        line + &backend
    }
}
