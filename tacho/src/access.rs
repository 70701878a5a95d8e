//! Connection flags and error messages for the commands that query a running process.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow};
use clap::Args;
use clap::builder::ArgPredicate;
use tachometer::Backend;
use tachometer::backend::BackendError;
use tachometer::config::{BackendFlags, Config, HistoryConfig, Secret, Span};

use crate::terminal::escape;

/// The environment variable that holds the bearer token.
pub const TOKEN_VARIABLE: &str = "TACHO_TOKEN";

/// The URL that commands query by default, which is where `tacho raft` listens by default.
pub const DEFAULT_URL: &str = "http://127.0.0.1:9464";

/// The maximum size of a response, in bytes.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The flags for the `backend_` keys of `[history]`.
#[derive(Clone, Debug, Default, PartialEq, Args)]
pub struct Credentials {
    /// PEM file with the CA certificates that verify an https:// server [default: the system's
    /// trust store].
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,

    /// File containing the server's bearer token [default: the TACHO_TOKEN environment variable].
    #[arg(long, value_name = "FILE", conflicts_with = "user")]
    pub token_file: Option<PathBuf>,

    /// User name for basic authentication with the server.
    #[arg(long, value_name = "NAME")]
    pub user: Option<String>,

    /// File containing that user's password.
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,

    /// PEM file with a client certificate for the server.
    #[arg(long, value_name = "FILE")]
    pub client_certificate: Option<PathBuf>,

    /// PEM file with that certificate's private key.
    #[arg(long, value_name = "FILE")]
    pub client_key: Option<PathBuf>,

    /// Header for each request to the server, such as `X-Scope-OrgID: orders`. Can be repeated.
    #[arg(long = "header", value_name = "NAME:VALUE", value_parser = header)]
    pub headers: Vec<(String, Secret)>,
}

impl Credentials {
    pub(crate) fn flags(&self, url: Option<&str>) -> BackendFlags {
        let mut flags = BackendFlags::default();
        flags.url = url.map(str::to_owned);
        flags.token = self.token_file.clone().map(Secret::file);
        let token = Secret::env(TOKEN_VARIABLE).reveal().unwrap_or_default();
        flags.default_token = Some(token.trim()).filter(|it| !it.is_empty()).map(Secret::text);
        flags.user.clone_from(&self.user);
        flags.password = self.password_file.clone().map(Secret::file);
        flags.headers.clone_from(&self.headers);
        flags.ca_file.clone_from(&self.ca_file);
        flags.client_certificate.clone_from(&self.client_certificate);
        flags.client_key.clone_from(&self.client_key);
        flags
    }
}

fn header(text: &str) -> Result<(String, Secret), String> {
    let (name, value) = text.split_once(':').ok_or("expected NAME: VALUE")?;
    Ok((name.trim().to_owned(), Secret::text(value.trim())))
}

#[derive(Clone, Debug, Args)]
pub struct Access {
    /// Request timeout.
    #[arg(long, value_name = "DURATION", value_parser = duration, allow_hyphen_values = true)]
    #[arg(default_value = "30s", default_value_if("config", ArgPredicate::IsPresent, None))]
    pub timeout: Option<Duration>,

    /// Configuration file whose `history.backend` keys name the server. A flag takes the
    /// place of its key.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    #[command(flatten)]
    pub credentials: Credentials,
}

impl Access {
    /// Creates a client for the server at `url`, or else the configured one or [`DEFAULT_URL`].
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read, or a setting is invalid.
    pub fn backend(&self, url: Option<&str>) -> anyhow::Result<Backend> {
        client(&self.load(url)?.history)
    }

    /// Returns the settings of the flags and the file, which always have a backend and its timeout.
    pub(crate) fn load(&self, url: Option<&str>) -> anyhow::Result<Config> {
        let mut flags = self.credentials.flags(url);
        flags.default_url = Some(DEFAULT_URL.to_owned());
        // Without a file, the `TACHOMETER_` variables are those of the process that is queried.
        let mut config = match &self.config {
            Some(path) => flags.load(Some(path))?,
            None => flags.alone().context(FLAGS_AS_KEYS)?,
        };
        let timeout = self.timeout.map(Span).or(config.history.backend_time_limit);
        config.history.backend_time_limit = timeout.or(Some(Span(DEFAULT_TIMEOUT)));
        Ok(config)
    }
}

const FLAGS_AS_KEYS: &str = "invalid flags (a flag such as --user stands for the key backend_user)";

/// Creates a client for the backend of `history`.
pub(crate) fn client(history: &HistoryConfig) -> anyhow::Result<Backend> {
    let url = history.backend.as_ref().context("no server is configured")?;
    let backend = history.backend_accepting(MAX_RESPONSE_BYTES);
    backend.with_context(|| format!("cannot query {url}"))?.context("no server is configured")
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
        BackendError::Denied { status: 401, .. } => credentials_error(url),
        BackendError::Denied { status: 403, .. } => forbidden_error(url),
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
        "{url} requires credentials\nProvide a bearer token with --token-file or the variable {TOKEN_VARIABLE}, \
         a password with --user and --password-file, or a tenant with --header 'X-Scope-OrgID: NAME'."
    )
}

/// Returns the error for a process or server that responds with status 403.
pub fn forbidden_error(url: &str) -> anyhow::Error {
    anyhow!(
        "{}\nA tachometer listener without credentials answers another machine only if `allow` under \
         [listener] has its network.",
        credentials_error(url)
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
    if text.parse::<u64>().is_ok() {
        return with_scheme(text);
    }
    let url = BackendFlags::base_url(text)?;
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
