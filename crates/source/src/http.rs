//! A GET for a page: what the status, the encoding or the failure of an answer means for a poll.

use super::{PollLimits, SourceError};
use flate2::read::MultiGzDecoder;
use std::path::Path;
use tachometer_engine::Error;
use tachometer_input::read_at_most;
use tachometer_net::client::{Client, Failure, Settings, Why};
use tachometer_net::url::Url;

/// An answer: its type, and its body, unpacked.
pub(super) struct Answer {
    pub(super) content_type: String,
    pub(super) body: Vec<u8>,
}

/// Settings before a builder's own: the connection is kept from poll to poll.
pub(super) fn settings() -> Settings {
    Settings { keep: true, ..Settings::default() }
}

pub(super) fn client(url: &str, settings: &Settings) -> Result<Client, Error> {
    if let Some(socket) = url.strip_prefix("unix:") {
        // With a path as nginx has it, or the one that Prometheus asks for.
        let (socket, path) = socket.split_once(':').unwrap_or((socket, "/metrics"));
        return Client::at_socket(Path::new(socket), path, settings);
    }
    let url = Url::parse(url).map_err(|reason| Error::InvalidSetting { setting: "url", reason })?;
    Client::new(&url, settings)
}

pub(super) fn get(
    client: &Client,
    accept: &str,
    limits: &PollLimits,
) -> Result<Answer, SourceError> {
    let failed = |failure: Failure| {
        let reason = format!("{}: {}", client.origin(), failure.said);
        match failure.why {
            Why::Timeout => SourceError::TimedOut { limit: limits.time },
            Why::TooLarge => SourceError::TooLarge { limit: limits.bytes },
            Why::Malformed => SourceError::malformed(reason),
            _ => SourceError::Unreachable { reason },
        }
    };
    let headers = [("accept", accept), ("accept-encoding", "gzip")];
    let answer = client.ask("", &headers, None, limits.time).map_err(failed)?;
    let status = answer.status();
    let advice = match status {
        200 => None,
        300..=399 => Some("it wants another URL; give it that one"),
        401 | 403 => Some("the credentials that it is given do not open it"),
        404 | 405 | 410 => Some("there is nothing at this path; look at the URL"),
        406 => Some("it has none of the formats that are asked for"),
        429 => Some("it is asked too often"),
        502..=504 => Some("it is starting or overloaded, or a proxy before it does not reach it"),
        500.. => Some("it has a fault of its own"),
        _ => Some("it gives no page"),
    };
    if let Some(advice) = advice {
        return Err(SourceError::Denied { status, advice });
    }
    let text = |name| answer.header(name).unwrap_or_default().to_owned();
    let (content_type, encoding) = (text("content-type"), text("content-encoding"));
    let packed = match &*encoding.to_ascii_lowercase() {
        "" | "identity" => false,
        "gzip" | "x-gzip" => true,
        other => {
            let reason = format!("it is packed with {other:.40?}, not with gzip");
            return Err(SourceError::malformed(reason));
        }
    };
    let mut body = answer.body(limits.bytes).map_err(failed)?;
    if packed {
        let unpacked = read_at_most(MultiGzDecoder::new(&body[..]), limits.bytes)
            .map_err(|_| SourceError::malformed("its gzip cannot be unpacked, or was cut off"))?;
        body = unpacked.ok_or(SourceError::TooLarge { limit: limits.bytes })?;
    }
    Ok(Answer { content_type, body })
}
