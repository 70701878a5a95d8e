//! Finds the format of a scrape and parses it.
//!
//! Only the bytes count: a file has no content type, and many servers label OpenMetrics as text.

use std::borrow::Cow;

use anyhow::{Context as _, bail};
use flate2::read::MultiGzDecoder;
use tachometer_source::steps::{Details, parse_in_detail};
use tachometer_source::{PageFormat, Samples, SourceError};
use tachometer_support::input::read_at_most;
use tachometer_support::input::text::{excerpt, utf8};

use super::{ending, size};
use crate::limits::MAX_SCRAPE_BYTES;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The tag of a protobuf family's name, which is its first field.
const NAME_TAG: u8 = 0x0a;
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
            bail!(
                "it has no metrics; use the URL of the metrics, or a file with the body of its response"
            );
        }
        size::check_names(&scrape.samples)?;
        Ok(scrape)
    }
}

fn parse_any_format(bytes: &[u8]) -> anyhow::Result<Scrape> {
    let bytes = decompress(bytes)?;
    // Text can begin like protobuf, and protobuf like any text, so only parsing tells them apart.
    let mut as_protobuf = String::new();
    if starts_like_protobuf(&bytes) {
        match parse_as(PageFormat::Protobuf, &bytes) {
            Ok(scrape) => return Ok(scrape),
            Err(error) => {
                size::check_parser_error(&error)?;
                as_protobuf = format!(" or in protobuf ({error})");
            }
        }
    }
    let text = utf8(&bytes);
    size::check_text(&text)?;
    let (format, format_name) = if starts_like_json(&text) {
        size::check_json(&text)?;
        (PageFormat::Json, "tachometer's JSON")
    } else if ends_with_eof(&text) {
        (PageFormat::OpenMetrics, "OpenMetrics")
    } else {
        (PageFormat::Text, "the text format")
    };
    let scrape = parse_as(format, &text).or_else(|error| {
        size::check_parser_error(&error)?;
        let start = excerpt(&String::from_utf8_lossy(text.trim_ascii()), EXCERPT_CHARS);
        bail!("it is not a scrape in {format_name} ({error}){as_protobuf}; it begins with {start}")
    })?;
    if format == PageFormat::Text {
        ending::check(&text, &scrape.samples)?;
    }
    Ok(scrape)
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

/// Whether `text` begins with a brace, a string and a colon. A line of the text format also begins
/// with a brace if the name of its metric is quoted, but no colon follows that name.
fn starts_like_json(text: &[u8]) -> bool {
    let after_string = text.split(|&byte| byte == b'"').nth(2).unwrap_or_default();
    text.trim_ascii_start().starts_with(b"{") && after_string.trim_ascii_start().starts_with(b":")
}
