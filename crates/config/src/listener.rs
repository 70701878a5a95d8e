//! The `[listener]` section.

use super::check::Inputs;
use super::error::KeyError;
use super::schema::settings;
use super::{Secret, Span};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use tachometer_support::defaults::{
    HTTP_HEADER_TIMEOUT, MAX_HTTP_CONNECTIONS, MAX_HTTP_HEADER_BYTES, MAX_HTTP_RENDERS,
};
#[cfg(feature = "http")]
use {
    tachometer_engine::{Engine, Error},
    tachometer_net::secret::Credential,
    tachometer_serve::{Address, InvalidNetwork, Listener, ListenerBuilder, configure},
};

/// The prefix of an `address` that is the path of a Unix socket.
const UNIX_PREFIX: &str = "unix:";

settings! {
    /// The `[listener]` section. See `ListenerBuilder` (feature `http`).
    pub struct ListenerConfig {
        /// Whether the listener is enabled.
        pub enabled: bool = true,
        /// The address and port to listen on (port 0 selects a free one), or `unix:` followed by
        /// the path of a socket.
        pub address: String = "127.0.0.1:9464".to_owned(),
        /// The file mode of a Unix socket. Any user who can open the socket can send requests.
        pub socket_mode: u32 = 0o600,
        /// A prefix for all URL paths. With `/internal`, the metrics are at `/internal/metrics`.
        pub prefix: String,
        /// Whether to serve the dashboard at `/`, if the application answers queries. This has no
        /// effect without the `page` feature.
        pub page: bool = true,
        /// The networks from which clients may connect, such as `10.0.0.0/8`. With neither networks
        /// nor credentials, other machines get only the metrics and the health summary.
        pub allow: Vec<String>,
        /// The names under which browsers may open a listener without credentials, such as
        /// `*.example.com`. IP addresses and names without a dot always work.
        pub hosts: Vec<String>,
        /// User names and passwords for basic authentication.
        pub users: BTreeMap<String, Secret>,
        /// The accepted bearer tokens. Without tokens and users, no credentials are required.
        pub bearer_tokens: Vec<Secret>,
        /// Whether the health endpoints also require credentials.
        pub protect_health: bool,
        /// The TLS certificate and key. Requires the `tls` feature.
        pub tls: ListenerTls,
        /// The maximum number of concurrent connections, from 1 to 65536.
        pub connections: usize = MAX_HTTP_CONNECTIONS,
        /// The maximum size of the request line and headers, from 256 to 1048576 bytes.
        #[serde(deserialize_with = "crate::size::bytes")]
        pub header_bytes: usize = MAX_HTTP_HEADER_BYTES,
        /// The timeout for receiving a request, from its first byte to its last. It can be 10 ms to
        /// 90 s.
        pub request_time: Span = Span(HTTP_HEADER_TIMEOUT),
        /// The maximum number of distinct scrape responses that are rendered at once, from 1 to 8.
        pub concurrent_renders: usize = MAX_HTTP_RENDERS,
    }
}

/// The listener's TLS certificate and key. Set both or neither.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table of `certificate` and `key`")]
#[non_exhaustive]
pub struct ListenerTls {
    /// A PEM file with the certificate, followed by any intermediate certificates.
    pub certificate: Option<PathBuf>,
    /// A PEM file with the private key.
    pub key: Option<PathBuf>,
}

impl ListenerConfig {
    /// Returns the socket path, if the address is a Unix socket.
    pub(super) fn socket_path(&self) -> Option<&str> {
        self.address.strip_prefix(UNIX_PREFIX)
    }

    /// Returns `true` if TLS is configured.
    pub(super) fn is_encrypted(&self) -> bool {
        self.tls.certificate.is_some()
    }

    /// Returns `true` if clients must authenticate.
    pub(super) fn asks_for_credentials(&self) -> bool {
        !self.users.is_empty() || !self.bearer_tokens.is_empty()
    }

    pub(super) fn check(&self, inputs: Inputs) -> Result<(), KeyError> {
        let invalid = |key: &str, reason: &str| Err(KeyError::at(&["listener", key], reason));
        let is_port = |port: &str| port.parse::<u16>().is_ok();
        let is_valid = match self.socket_path() {
            Some(path) => !path.is_empty(),
            None => self.address.rsplit_once(':').is_some_and(|(host, port)| {
                let is_bracketed = host.starts_with('[') && host.ends_with(']');
                !host.is_empty() && is_port(port) && (is_bracketed || !host.contains(':'))
            }),
        };
        if !is_valid {
            let reason = format!(
                "{:?} is invalid; expected an address and a port, such as \"127.0.0.1:9464\" or \
                 \"[::1]:9464\", or the path of a socket, such as \"unix:/run/tachometer.sock\"",
                self.address
            );
            return invalid("address", &reason);
        }

        if self.socket_mode > 0o777 {
            let reason = "expected a file mode from 0o000 to 0o777, such as 0o660";
            return invalid("socket_mode", reason);
        }
        if self.tls.certificate.is_some() != self.tls.key.is_some() {
            return invalid("tls", "expected both `certificate` and `key`, or neither");
        }
        if self.is_encrypted() && cfg!(not(feature = "tls")) {
            return invalid("tls", NO_TLS);
        }

        // With `Inputs::Skip`, the settings are validated even if the listener is disabled. Secrets
        // and TLS files are read only for an enabled listener.
        #[cfg(feature = "http")]
        if inputs == Inputs::Skip || self.enabled {
            let builder = self.instantiate(inputs)?;
            configure::check_settings(&builder).map_err(attribute_error)?;
            if inputs == Inputs::Read {
                configure::check_files(&builder)
                    .map_err(|error| KeyError::from_error(&["listener", "tls"], error))?;
            }
        }
        Ok(())
    }
}

/// Attributes a listener builder's error to the key that caused it.
#[cfg(feature = "http")]
fn attribute_error(error: Error) -> KeyError {
    let key_aliases = [("basic_auth", "users"), ("bearer_token", "bearer_tokens")];
    KeyError::for_setting(&["listener"], error, &key_aliases)
}

/// The error message for TLS settings in a build without the `tls` feature.
const NO_TLS: &str = "this program was built without TLS; enable the feature `tls` of \
                      tachometer, or remove `certificate` and `key`";

/// Requires the `http` feature.
#[cfg(feature = "http")]
impl ListenerConfig {
    /// Returns a listener builder with these settings, and resolves its secrets.
    ///
    /// The keys `enabled` and `address` are not part of the builder; [`ListenerConfig::bind`]
    /// applies them.
    ///
    /// # Errors
    /// Returns an error if a secret cannot be resolved, a network is invalid, or TLS is configured
    /// without the `tls` feature.
    pub fn builder(&self) -> Result<ListenerBuilder, Error> {
        self.instantiate(Inputs::Read).map_err(|error| error.into_setting_error("listener"))
    }

    /// Starts the configured listener, which serves the snapshots of `engine`. Returns `None` if it
    /// is disabled.
    ///
    /// This applies only `[listener]`. Most programs should call `tachometer::start_from_file`
    /// (feature `start`), which applies the whole file.
    ///
    /// ```
    /// use tachometer::config::Config;
    /// use tachometer::{Engine, Registry};
    /// let config = Config::parse(
    ///     r#"
    ///     [listener]
    ///     address = "127.0.0.1:0"
    ///     prefix = "/internal"
    ///     allow = ["127.0.0.0/8"]
    ///     [listener.users]
    ///     prometheus = "hunter2"
    ///     "#,
    /// )?;
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let listener = config.listener.bind(&engine)?.expect("it is enabled");
    /// assert_ne!(listener.local_addr().port(), 0);
    /// assert!(!format!("{config:?}").contains("hunter2"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// See [`ListenerConfig::builder`] and [`ListenerBuilder::bind`].
    pub fn bind(&self, engine: &Engine) -> Result<Option<Listener>, Error> {
        if !self.enabled {
            return Ok(None);
        }
        let builder = self.builder()?;
        configure::check_settings(&builder)
            .map_err(|error| attribute_error(error).into_setting_error("listener"))?;
        self.bind_builder(builder, engine).map(Some)
    }

    /// Binds `builder` to the configured address, regardless of `enabled`.
    ///
    /// Use this after adding what a file cannot configure, such as a query source, rules or health
    /// checks. `tachometer::start_from_file` (feature `start`) adds those for you.
    ///
    /// # Errors
    /// See [`ListenerBuilder::bind`].
    pub fn bind_builder(
        &self,
        builder: ListenerBuilder,
        engine: &Engine,
    ) -> Result<Listener, Error> {
        match self.socket_path() {
            Some(path) => builder.bind_unix(engine, path),
            None => builder.bind(engine, self.address.as_str()),
        }
    }

    /// Describes where to find `path` on `listener`, which was bound with these settings.
    #[doc(hidden)]
    pub fn location(&self, listener: &Listener, path: &str) -> String {
        let scheme = if self.is_encrypted() { "https" } else { "http" };
        let path = format!("{}{path}", self.prefix.trim_end_matches('/'));
        match listener.address() {
            Address::Unix(socket) => format!("{path} on the socket {}", socket.display()),
            address => format!("{scheme}://{address}{path}"),
        }
    }

    /// Creates the builder. With [`Inputs::Skip`], a placeholder stands in for each secret.
    fn instantiate(&self, inputs: Inputs) -> Result<ListenerBuilder, KeyError> {
        let mut builder = Listener::builder()
            .prefix(&*self.prefix)
            .socket_mode(self.socket_mode)
            .protect_health(self.protect_health)
            .connections(self.connections)
            .header_bytes(self.header_bytes)
            .request_time(self.request_time.0)
            .concurrent_renders(self.concurrent_renders);
        #[cfg(feature = "page")]
        {
            builder = builder.page(self.page);
        }

        for network in &self.allow {
            let invalid =
                |error: InvalidNetwork| KeyError::at(&["listener", "allow"], error.to_string());
            builder = builder.allow(network.parse().map_err(invalid)?);
        }

        builder = self.hosts.iter().fold(builder, |builder, name| builder.host(name));

        for (user, password) in &self.users {
            let invalid = |reason| KeyError::at(&["listener", "users", user], reason);
            builder = match password.credential(inputs).map_err(invalid)? {
                Credential::Text(password) => builder.basic_auth(user, password.reveal()),
                Credential::File(path) => builder.basic_auth_file(user, path),
            };
        }

        for token in &self.bearer_tokens {
            let invalid = |reason| KeyError::at(&["listener", "bearer_tokens"], reason);
            builder = match token.credential(inputs).map_err(invalid)? {
                Credential::Text(token) => builder.bearer_token(token.reveal()),
                Credential::File(path) => builder.bearer_token_file(path),
            };
        }

        #[cfg(feature = "tls")]
        if let (Some(certificate), Some(key)) = (&self.tls.certificate, &self.tls.key) {
            builder = builder.tls_pem_files(certificate, key);
        }
        #[cfg(not(feature = "tls"))]
        if self.is_encrypted() {
            return Err(KeyError::at(&["listener", "tls"], NO_TLS));
        }
        Ok(builder)
    }
}
