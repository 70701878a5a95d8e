//! Refuses a scrape that is too large to compare, which may well be valid.

use anyhow::ensure;
use tachometer::limits::MAX_JSON_BYTES;
use tachometer_source::limits::SOURCE_SERIES_BYTES;
use tachometer_source::{PollLimits, Samples, SourceError};
use tachometer_support::input::text::excerpt;

use crate::limits::{
    MAX_SCRAPE_EXTRA_MEMORY, MAX_SCRAPE_LABELS, MAX_SCRAPE_LINES, MAX_SCRAPE_NAME_BYTES,
};
use crate::text::format_integer;

const ADVICE: &str = "compare it in parts, such as the metrics of one prefix at a time";
const EXCERPT_CHARS: usize = 40;

/// Checks the numbers of lines and labels, which takes far less time and memory than parsing them.
pub(super) fn check_text(text: &[u8]) -> anyhow::Result<()> {
    let lines = text.iter().filter(|&&byte| byte == b'\n').count();
    let labels = text.windows(2).filter(|pair| matches!(pair, [b'=', b'"'])).count();
    for (count, limit, what) in
        [(lines, MAX_SCRAPE_LINES, "lines"), (labels, MAX_SCRAPE_LABELS, "labels")]
    {
        ensure!(
            count <= limit,
            "it is too large: it has {} {what}, and the limit is {}; {ADVICE}",
            format_integer(count as u64),
            format_integer(limit as u64)
        );
    }
    Ok(())
}

/// Checks the size of JSON, whose parser has a lower limit than the others.
pub(super) fn check_json(text: &[u8]) -> anyhow::Result<()> {
    ensure!(
        text.len() <= MAX_JSON_BYTES,
        "it is too large: its JSON has {} bytes, and the limit is {}; scrape it as text",
        format_integer(text.len() as u64),
        format_integer(MAX_JSON_BYTES as u64)
    );
    Ok(())
}

/// Returns the limits that give the parser its memory.
pub(super) fn parser_limits() -> PollLimits {
    let mut limits = PollLimits::default();
    limits.series = MAX_SCRAPE_EXTRA_MEMORY / SOURCE_SERIES_BYTES;
    limits
}

/// Fails if the parser's `error` means that it ran out of that memory.
pub(super) fn check_parser_error(error: &SourceError) -> anyhow::Result<()> {
    ensure!(
        !matches!(error, SourceError::TooManySeries { .. } | SourceError::Failed { .. }),
        "it is too large: its metrics need more memory than the command may use; {ADVICE}"
    );
    Ok(())
}

/// Checks the lengths of the names, because a report repeats them for each difference.
pub(super) fn check_names(samples: &Samples) -> anyhow::Result<()> {
    for family in &samples.families {
        let labels = family.series.iter().flat_map(|sample| &sample.labels);
        for name in labels.map(|(name, _)| name).chain([&family.name]) {
            ensure!(
                name.len() <= MAX_SCRAPE_NAME_BYTES,
                "the name {} is longer than {MAX_SCRAPE_NAME_BYTES} bytes",
                excerpt(name, EXCERPT_CHARS)
            );
        }
    }
    Ok(())
}
