//! Fetches a response over HTTP, and maps its status, encoding or failure to the result of a poll.

use super::{PollLimits, SourceError};
use crate::format::{EXCERPT_CHARS, excerpt};
use flate2::read::MultiGzDecoder;
use std::path::Path;
use tachometer_engine::Error;
use tachometer_net::client::{Client, Failure, FailureKind, Method, Options};
use tachometer_net::settings::Settings;
use tachometer_net::url::Url;
use tachometer_support::input::read_at_most;

/// The content type and decompressed body of a response.
#[derive(Debug)]
pub struct Response {
    /// The value of the `Content-Type` header.
    pub content_type: String,
    /// The body.
    pub body: Vec<u8>,
}

/// Creates a client for an HTTP URL, or for a Unix socket if `url` starts with `unix:`.
pub(super) fn client(url: &str, settings: &Settings) -> Result<Client, Error> {
    if let Some(socket) = url.strip_prefix("unix:") {
        // The syntax is nginx's `unix:SOCKET:PATH`. The default path is the same as in Prometheus.
        let (socket, path) = socket.split_once(':').unwrap_or((socket, "/metrics"));
        return Client::at_socket(Path::new(socket), path, settings);
    }
    Client::new(&Url::parse_setting(url)?, settings, Options::keep_alive())
}

/// Sends a GET request to the client's URL, with `accept` as the `Accept` header. `limits.bytes`
/// applies to the body both before and after decompression.
pub(super) fn get(
    client: &Client,
    accept: &str,
    limits: &PollLimits,
) -> Result<Response, SourceError> {
    let to_source_error = |failure: Failure| {
        let reason = format!("{}: {}", client.origin(), failure.message);
        match failure.kind {
            // A server that accepts no connection is unreachable, rather than slow to respond.
            FailureKind::Timeout if failure.message.ends_with("while connecting") => {
                SourceError::Unreachable { reason }
            }
            FailureKind::Timeout => SourceError::TimedOut { limit: limits.time },
            FailureKind::TooLarge => SourceError::TooLarge { limit: limits.bytes },
            FailureKind::Malformed => SourceError::malformed(reason),
            _ => SourceError::Unreachable { reason },
        }
    };
    let headers = [("accept", accept), ("accept-encoding", "gzip")];
    let mut response =
        client.send(Method::GET, "", &headers, &[], limits.time).map_err(to_source_error)?;
    let status = response.status();
    if status != 200 {
        let advice = match status {
            300..=399 => "redirects are not followed; configure the final URL",
            401 | 403 => "check the source's credentials",
            404 | 405 | 410 => "check the path of the URL",
            406 => "the server supports none of the requested formats",
            429 => "the server is limiting the rate of requests; increase the interval",
            502..=504 => "the server is starting or overloaded, or a proxy cannot reach it",
            500.. => "the server had an internal error",
            _ => "the server returned no metrics",
        };
        return Err(SourceError::Denied { status, advice });
    }
    let header = |name| response.header(name).unwrap_or_default().to_owned();
    let (content_type, encoding) = (header("content-type"), header("content-encoding"));
    let is_gzip = match &*encoding.to_ascii_lowercase() {
        "" | "identity" => false,
        "gzip" | "x-gzip" => true,
        other => {
            let encoding = excerpt(other, EXCERPT_CHARS);
            let reason = format!("the response is compressed with {encoding}, not with gzip");
            return Err(SourceError::malformed(reason));
        }
    };
    let mut body = response.body(limits.bytes).map_err(to_source_error)?;
    if is_gzip {
        let decompressed = read_at_most(MultiGzDecoder::new(&body[..]), limits.bytes)
            .map_err(|_| SourceError::malformed("the gzip response is corrupt or was cut off"))?;
        body = decompressed.ok_or(SourceError::TooLarge { limit: limits.bytes })?;
    }
    Ok(Response { content_type, body })
}
