//! Finds the format of a scrape and parses it, or says what the input is instead.
//!
//! Only the bytes count: a file has no content type, and many servers label OpenMetrics as text.

use std::borrow::Cow;

use anyhow::{Context as _, bail, ensure};
use flate2::read::MultiGzDecoder;
use tachometer_source::steps::{Details, parse_in_detail};
use tachometer_source::{PageFormat, Samples, SourceError};
use tachometer_support::input::read_at_most;
use tachometer_support::input::text::{excerpt, utf8};

use super::{ending, size};
use crate::limits::MAX_SCRAPE_BYTES;

const ADVICE: &str = "use the URL of the metrics, or a file with the body of its response";

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The tag of a protobuf family's name, which is its first field.
const NAME_TAG: u8 = 0x0a;
/// The number of bytes at the start of an invalid input that decide how it is described.
const START_BYTES: usize = 256;
const EXCERPT_CHARS: usize = 80;

/// The samples of one scrape.
#[derive(Debug)]
pub struct Scrape {
    pub(super) format: PageFormat,
    pub(super) samples: Samples,
    pub(super) details: Details,
}

impl Scrape {
    /// Parses a scrape in any format that sources read. It may be compressed with gzip.
    ///
    /// # Errors
    ///
    /// Fails if any part of `bytes` is invalid, or if they have no metrics, were cut off or are too
    /// large.
    pub fn parse(bytes: &[u8]) -> anyhow::Result<Scrape> {
        let scrape = parse_any_format(bytes)?;
        if scrape.samples.families.is_empty() && scrape.details.empty_families.is_empty() {
            bail!("it has no metrics; {ADVICE}");
        }
        size::check_names(&scrape.samples)?;
        Ok(scrape)
    }
}

fn parse_any_format(bytes: &[u8]) -> anyhow::Result<Scrape> {
    let bytes = decompress(bytes)?;
    // Text can begin like protobuf, and protobuf like any text, so only parsing tells them apart.
    if starts_like_protobuf(&bytes) {
        match parse_as(PageFormat::Protobuf, &bytes) {
            Ok(scrape) => return Ok(scrape),
            Err(error) => size::check_parser_error(&error)?,
        }
    }
    let text = utf8(&bytes);
    size::check_text(&text)?;
    let trimmed = text.trim_ascii();
    let start = String::from_utf8_lossy(&trimmed[..trimmed.len().min(START_BYTES)]);
    let format = if ends_with_eof(trimmed) { PageFormat::OpenMetrics } else { PageFormat::Text };

    if start.starts_with(['{', '[']) {
        let error = match parse_as(PageFormat::Json, &text) {
            Ok(scrape) => return Ok(scrape),
            Err(error) => error,
        };
        // A line of text also begins with a brace, if the name of its metric is quoted.
        match parse_as(format, &text) {
            Ok(scrape) => return Ok(scrape),
            Err(error) => size::check_parser_error(&error)?,
        }
        size::check_json(&text)?;
        ensure!(!starts_like_snapshot(&start), "its JSON snapshot cannot be read: {error}");
        let start = excerpt(&start, EXCERPT_CHARS);
        bail!("it is not a scrape, but begins with {start} ({error}); {ADVICE}");
    }
    let error = match parse_as(format, &text) {
        Ok(scrape) if format == PageFormat::Text => {
            return ending::check(&text, &scrape.samples).map(|()| scrape);
        }
        Ok(scrape) => return Ok(scrape),
        Err(error) => error,
    };
    size::check_parser_error(&error)?;
    let is_binary = start.bytes().any(|byte| byte < b'\t');
    if start.starts_with("HTTP/") {
        bail!("it begins with the headers of a response; save only the body");
    } else if is_binary {
        bail!("it is neither text nor a complete scrape in protobuf; {ADVICE}");
    } else if start.starts_with('<') {
        bail!("it is not a scrape, but a page of HTML or XML; {ADVICE}");
    }
    bail!("it is not a valid scrape: {error}")
}

/// Whether `text` has the last line of OpenMetrics.
pub(super) fn ends_with_eof(text: &[u8]) -> bool {
    text.trim_ascii().rsplit(|&byte| byte == b'\n').next() == Some(b"# EOF")
}

fn parse_as(format: PageFormat, bytes: &[u8]) -> Result<Scrape, SourceError> {
    let (samples, details) = parse_in_detail(format, bytes, &size::parser_limits())?;
    Ok(Scrape { format, samples, details })
}

fn decompress(bytes: &[u8]) -> anyhow::Result<Cow<'_, [u8]>> {
    if !bytes.starts_with(&GZIP_MAGIC) {
        return Ok(Cow::Borrowed(bytes));
    }
    let decompressed = read_at_most(MultiGzDecoder::new(bytes), MAX_SCRAPE_BYTES)
        .context("its gzip data is corrupt or was cut off")?
        .with_context(|| format!("it expands to more than {MAX_SCRAPE_BYTES} bytes"))?;
    Ok(Cow::Owned(decompressed))
}

/// Whether `bytes` begin with the length of a message, which is a varint, and then with a name.
fn starts_like_protobuf(bytes: &[u8]) -> bool {
    let last_of_length = bytes.iter().position(|byte| byte & 0x80 == 0);
    last_of_length.is_some_and(|index| bytes.get(index + 1) == Some(&NAME_TAG))
}

/// Whether `start` has the field that marks a snapshot in tachometer's JSON.
fn starts_like_snapshot(start: &str) -> bool {
    String::from_iter(start.split_whitespace()).contains(r#""format":"tachometer""#)
}
