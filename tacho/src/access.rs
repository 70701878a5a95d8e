//! Connection flags and error messages for the commands that query a running process.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow};
use clap::Args;
use tachometer::Backend;
use tachometer::backend::BackendError;
use tachometer::config::Secret;

use crate::terminal::escape;

/// The environment variable that holds the bearer token.
pub const TOKEN_VARIABLE: &str = "TACHO_TOKEN";

/// The URL that commands query by default, which is where `tacho raft` listens by default.
pub const DEFAULT_URL: &str = "http://127.0.0.1:9464";

/// The maximum size of a response, in bytes.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

#[derive(Clone, Debug, Args)]
pub struct Access {
    /// Request timeout.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "30s")]
    #[arg(allow_hyphen_values = true)]
    pub timeout: Duration,

    /// PEM file with the CA certificates that verify an https:// server [default: the system's
    /// trust store].
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,

    /// File containing the bearer token [default: the TACHO_TOKEN environment variable].
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
}

impl Access {
    /// Creates a client for the process at `url`.
    ///
    /// # Errors
    ///
    /// Fails if the token or CA file cannot be read, or the URL is invalid.
    pub fn backend(&self, url: &str) -> anyhow::Result<Backend> {
        let mut builder =
            Backend::builder(url).time_limit(self.timeout).max_bytes(MAX_RESPONSE_BYTES);
        if let Some(path) = &self.ca_file {
            builder = builder.ca_file(path);
        }
        let token = match &self.token_file {
            Some(path) => Some(Secret::file(path).reveal().map_err(anyhow::Error::msg)?),
            None => Secret::env(TOKEN_VARIABLE).reveal().ok(),
        };
        if let Some(token) = token.as_deref().map(str::trim).filter(|token| !token.is_empty()) {
            builder = builder.bearer_token(token);
        }
        builder.build().with_context(|| format!("cannot query {url}"))
    }
}

/// Explains a failed request to `url`, and suggests a fix.
pub fn explain_error(url: &str, error: &BackendError) -> anyhow::Error {
    match error {
        BackendError::Unreachable { reason, .. } => anyhow!(
            "cannot connect to {url}: {reason}\nCheck that the process is running and listens at \
             this address, or specify another URL (--url for `tacho query` and `tacho diagnose`)."
        ),
        BackendError::TimedOut { limit, .. } => anyhow!(
            "{url} did not respond within {}\nQuery fewer series or a shorter range, or raise --timeout.",
            humantime::format_duration(*limit)
        ),
        BackendError::Denied { status: 401 | 403, .. } => credentials_error(url),
        BackendError::Denied { status: status @ (404 | 405), .. } => anyhow!(
            "{url} does not serve queries (status {status})\nCheck that the process keeps a \
             history and serves it (`ListenerBuilder::query`), and that the URL includes any path \
             prefix before /api/v1."
        ),
        BackendError::Malformed { .. } => anyhow!(
            "{error}\nCheck that this is the address of a tachometer listener or a Prometheus server."
        ),
        _ => anyhow!("{}", escape(&error.to_string())),
    }
}

/// Returns the error for a process that requires credentials.
pub fn credentials_error(url: &str) -> anyhow::Error {
    anyhow!(
        "{url} requires credentials\nProvide a bearer token with --token-file or the variable {TOKEN_VARIABLE}."
    )
}

/// Adds `http://` to an address that has no scheme.
///
/// # Errors
///
/// Fails on a bare number, which could be either a port or a name.
pub fn with_scheme(address: &str) -> Result<String, String> {
    let is_number = !address.is_empty() && address.bytes().all(|byte| byte.is_ascii_digit());
    if is_number {
        Err(format!("a number is not a URL; for a local port, use 127.0.0.1:{address}"))
    } else if address.contains("://") || address.starts_with("unix:") {
        Ok(address.to_owned())
    } else {
        Ok(format!("http://{address}"))
    }
}

/// Parses a flag's value as the URL of a process.
pub fn url(text: &str) -> Result<String, String> {
    if text.contains('@') {
        return Err(
            "remove the user and password from the URL; pass a token with --token-file or, \
                    for `tacho fleet`, as [history] backend_token in its --config"
                .to_owned(),
        );
    }
    // A bare word is more likely a mistake than a host name, so it gets no scheme and is rejected
    // below.
    let is_word = text.bytes().all(|byte| byte.is_ascii_alphabetic());
    let url = if is_word { text.to_owned() } else { with_scheme(text)? };
    match Backend::new(&*url) {
        Err(tachometer::Error::InvalidSetting { reason, .. }) => Err(reason),
        // Other errors concern the machine rather than the URL, so the first request reports them.
        _ => Ok(url),
    }
}

/// Parses a duration of at least a millisecond, the resolution of the query API.
pub fn duration(text: &str) -> Result<Duration, String> {
    match crate::text::duration(text)? {
        duration if duration.as_millis() == 0 => {
            Err("the value must be at least a millisecond".to_owned())
        }
        duration => Ok(duration),
    }
}
