//! The `[canary.NAME]` sections, each of which configures a request that is made as a client would make it.

#[cfg(feature = "canary")]
mod start;

#[cfg(feature = "canary")]
pub use start::Canaries;

use super::check::{Inputs, check_count};
use super::connection::ConnectionKeys;
use super::error::KeyError;
use super::schema::{Table as _, settings};
use super::{Config, Secret, Span, TargetUrl};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tachometer_engine::Kind;
use tachometer_engine::naming::checked_labels;
use tachometer_net::secret::shown_program;

/// Each canary has two threads.
const MAX_CANARIES: usize = 100;
const MIN_TIMEOUT: Span = Span(Duration::from_millis(1));
const MAX_TIMEOUT: Span = Span(Duration::from_secs(3_600));
const METHODS: [&str; 4] = ["GET", "POST", "PUT", "PATCH"];
/// The other keys are about HTTP.
const KEYS_OF_COMMANDS: [&str; 6] =
    ["command", "expected_text", "interval", "timeout", "latency", "labels"];

settings! {
    /// A `[canary.NAME]` section: a request that a `Monitor` makes as a client would (feature `start`).
    pub struct CanaryConfig {
        /// The same resource on each server. An attempt begins with the URL that last served, and tries
        /// the others until one responds with a status of 2xx.
        pub urls: Vec<TargetUrl>,
        /// `GET`, `POST`, `PUT` or `PATCH`. The default is `POST` if there is a body, and otherwise `GET`.
        pub method: Option<String>,
        /// The body of the request.
        pub body: Option<String>,
        /// Instead of `urls`: the absolute path of a program that exits with 0 if it is served, and its
        /// arguments (feature `source`). It does not run in a shell.
        pub command: Vec<String>,
        /// Text that the body of the response, or the command's standard output, must contain. It is not a pattern.
        pub expected_text: Option<String>,
        /// The time between attempts, up to 5 s. The default is 500 ms.
        pub interval: Option<Span>,
        /// The timeout for each URL, or for the command. The default is twice the latency, and at least 1 s.
        pub timeout: Option<Span>,
        /// The time after which an attempt is late. The default is `rules.expected_latency`.
        pub latency: Option<Span>,
        /// Labels to add to the series. With those of a Raft group, the alerts get its diagnosis.
        pub labels: BTreeMap<String, String>,
        /// Headers to add to each request.
        pub headers: BTreeMap<String, Secret>,
        /// The user name for basic authentication.
        pub user: Option<String>,
        /// The password for basic authentication.
        pub password: Option<Secret>,
        /// The token for bearer authentication.
        pub bearer_token: Option<Secret>,
        /// A PEM file with the certificate authorities to trust instead of the system's.
        pub ca_file: Option<PathBuf> => input_file(),
        /// A PEM file with the client certificate.
        pub client_certificate: Option<PathBuf> => input_file(),
        /// A PEM file with its private key.
        pub client_key: Option<PathBuf> => input_file(),
        /// The HTTP proxy, as for a push target.
        pub proxy: Option<Secret>,
    }
}

impl Config {
    pub(super) fn check_canaries(&self, inputs: Inputs) -> Result<(), KeyError> {
        check_count("canary", self.canary.len(), MAX_CANARIES, "")?;
        for (name, canary) in &self.canary {
            canary.check_request(&["canary", name])?;
            canary.check_labels(&["canary", name, "labels"])?;
            #[cfg(feature = "canary")]
            drop(canary.instantiate(name, self.rules.expected_latency, inputs)?);
        }
        Ok(())
    }
}

impl CanaryConfig {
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

    fn method(&self) -> &str {
        self.method.as_deref().unwrap_or(if self.body.is_some() { "POST" } else { "GET" })
    }

    fn check_request(&self, path: &[&str]) -> Result<(), KeyError> {
        if self.urls.is_empty() && self.command.is_empty() {
            return Err(KeyError::at(path, "has no request; set `urls` or `command`"));
        }
        for key in self.non_default_keys() {
            if !self.command.is_empty() && !KEYS_OF_COMMANDS.contains(&key) {
                let reason = "a canary with a `command` does not have this key; remove one of them";
                return Err(KeyError::in_table(path, key, reason));
            }
        }
        if !METHODS.contains(&self.method()) {
            let reason = format!("expected one of {}", METHODS.join(", "));
            return Err(KeyError::in_table(path, "method", reason));
        }
        if self.method() == "GET" && self.body.is_some() {
            let reason = "a GET request has no body; remove it, or change `method`";
            return Err(KeyError::in_table(path, "body", reason));
        }
        if self.expected_text.as_deref() == Some("") {
            let reason = "it is empty, so every response would pass; give some text, or remove it";
            return Err(KeyError::in_table(path, "expected_text", reason));
        }
        if let Some(timeout) = self.timeout
            && !(MIN_TIMEOUT.0..=MAX_TIMEOUT.0).contains(&timeout.0)
        {
            let reason =
                format!("{timeout} is out of range; expected {MIN_TIMEOUT} to {MAX_TIMEOUT}");
            return Err(KeyError::in_table(path, "timeout", reason));
        }
        self.connection().check(path)
    }

    fn check_labels(&self, path: &[&str]) -> Result<(), KeyError> {
        for name in ["canary", "result", "how"] {
            if self.labels.contains_key(name) {
                let reason = "the canary's series or rules set this label; choose another name";
                return Err(KeyError::in_table(path, name, reason));
            }
        }
        checked_labels(self.labels.clone().into_iter().collect(), Kind::Histogram)
            .map_err(|error| KeyError::from_error(path, error))?;
        Ok(())
    }

    pub(super) fn summary(&self, name: &str) -> String {
        if let Some(program) = self.command.first() {
            return format!("canary {name}: runs {}", shown_program(program.as_ref()));
        }
        let origins: Vec<_> = self.urls.iter().map(TargetUrl::origin).collect();
        format!("canary {name}: {} at {}", self.method(), origins.join(", "))
    }
}
