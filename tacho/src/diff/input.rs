//! Reads the bytes of a scrape from a file, standard input or a URL.

use std::path::Path;
use std::time::Duration;
use std::{fmt, io};

use anyhow::{Context as _, anyhow, bail};
use tachometer::config::TargetUrl;
use tachometer_source::{PageFormat, PageSource, PollLimits, SourceError, steps};
use tachometer_support::input::{read_at_most, read_file};

use super::scrape::ends_with_eof;
use crate::access::{Credentials, TOKEN_VARIABLE};
use crate::limits::MAX_SCRAPE_BYTES;

/// The argument that stands for standard input.
pub(super) const STDIN: &str = "-";

/// The formats to request. Prometheus prefers the first two in this order, and a server's series
/// can depend on the format.
const FORMATS: [PageFormat; 4] =
    [PageFormat::OpenMetrics, PageFormat::Text, PageFormat::Protobuf, PageFormat::Json];

#[derive(Debug)]
pub(super) enum Input<'a> {
    Stdin,
    File(&'a Path),
    Url(String),
}

impl Input<'_> {
    /// Interprets an argument. `HOST:PORT` is a URL, unless a file has that name.
    pub fn new(argument: &Path) -> Input<'_> {
        let text = match argument.to_str() {
            Some(STDIN) => return Input::Stdin,
            Some(text) if !argument.exists() => text,
            _ => return Input::File(argument),
        };
        if text.starts_with("unix:") {
            return Input::Url(text.to_owned());
        }
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let port = authority.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        if port.is_none() && !text.contains("://") {
            return Input::File(argument);
        }
        let target = if matches!(target, "" | "/") { "/metrics" } else { target };
        Input::Url(format!("{scheme}://{authority}{target}"))
    }

    pub fn read(&self, timeout: Duration, credentials: &Credentials) -> anyhow::Result<Vec<u8>> {
        match self {
            Input::Stdin => read_at_most(io::stdin(), MAX_SCRAPE_BYTES)?
                .with_context(|| format!("it is larger than {MAX_SCRAPE_BYTES} bytes")),
            Input::File(path) => Ok(read_file(path, MAX_SCRAPE_BYTES)?),
            Input::Url(url) => {
                let mut limits = PollLimits::default();
                (limits.time, limits.bytes) = (timeout, MAX_SCRAPE_BYTES);
                let response =
                    steps::fetch(&source(url, credentials)?, &limits).map_err(explain)?;
                // Without its last line, OpenMetrics would pass for a complete scrape in text.
                let format = PageFormat::of_content_type(&response.content_type);
                if format == Some(PageFormat::OpenMetrics) && !ends_with_eof(&response.body) {
                    bail!("its OpenMetrics does not end with # EOF, so it may have been cut off");
                }
                Ok(response.body)
            }
        }
    }
}

/// Omits the parts of a URL that may be secret.
impl fmt::Display for Input<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Input::Stdin => f.write_str("standard input"),
            Input::File(path) => path.display().fmt(f),
            Input::Url(url) => TargetUrl::new(url).fmt(f),
        }
    }
}

fn source(url: &str, credentials: &Credentials) -> anyhow::Result<PageSource> {
    let flags = credentials.flags(None);
    let mut builder = PageSource::builder("diff", url).formats(FORMATS);
    let has_header = flags.headers.iter().any(|it| it.0.eq_ignore_ascii_case("authorization"));
    if has_header && (flags.token.is_some() || flags.user.is_some()) {
        bail!("give an Authorization header or other credentials, but not both");
    }
    let default_token = flags.default_token.filter(|_| !has_header);
    match (flags.user, flags.password) {
        (Some(user), Some(password)) => {
            builder = builder.basic_auth(&user, &password.reveal().map_err(anyhow::Error::msg)?);
        }
        (None, None) => {
            // The builder's errors name a file that it reads itself, but it cannot read a pipe.
            if let Some(path) = credentials.token_file.as_ref().filter(|path| path.is_file()) {
                builder = builder.bearer_token_file(path);
            } else if let Some(token) = flags.token.or(default_token) {
                builder = builder.bearer_token(&token.reveal().map_err(anyhow::Error::msg)?);
            }
        }
        _ => bail!("give both --user and --password-file, or neither"),
    }
    match (flags.client_certificate, flags.client_key) {
        (Some(certificate), Some(key)) => builder = builder.client_certificate(certificate, key),
        (None, None) => {}
        _ => bail!("give both --client-certificate and --client-key, or neither"),
    }
    if let Some(path) = flags.ca_file {
        builder = builder.ca_file(path);
    }
    for (name, value) in flags.headers {
        builder = builder.header(name, value.reveal().map_err(anyhow::Error::msg)?);
    }
    Ok(builder.build()?)
}

/// Replaces advice that concerns the configuration of a source.
fn explain(error: SourceError) -> anyhow::Error {
    match error {
        SourceError::Denied { status: status @ (401 | 403), .. } => anyhow!(
            "the server responded with status {status}; give a token with --token-file or \
             {TOKEN_VARIABLE}, or a password with --user and --password-file"
        ),
        SourceError::Denied { status: 429, .. } => {
            anyhow!("the server responded with status 429; try again later")
        }
        SourceError::TimedOut { limit } => {
            anyhow!("the server did not respond within {limit:?}; raise --timeout")
        }
        SourceError::TooLarge { limit } => anyhow!("the response is larger than {limit} bytes"),
        error => error.into(),
    }
}
