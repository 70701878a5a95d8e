//! Recognizes a scrape that was cut off in the text format, which has no mark for its end.
//!
//! Whatever the old scrape has lost is not compared, so a port could drop it and still pass. Every line ends
//! with a line break, which shows a cut within a line. A cut between two lines shows only within a
//! histogram or a summary.

use anyhow::{bail, ensure};
use tachometer_source::{SampleFamily, SampleValue, Samples};

use super::inventory::is_distribution;

/// Fails if `text`, which has the `samples`, ends where no exporter stops.
pub(super) fn check(text: &[u8], samples: &Samples) -> anyhow::Result<()> {
    ensure!(
        text.rsplit(|&byte| byte == b'\n').next().unwrap_or_default().trim_ascii().is_empty(),
        "its last line has no line break, so it seems to be cut off; save it again, or add the \
         line break if it is complete"
    );

    let last_line = text.trim_ascii_end().rsplit(|&byte| byte == b'\n').next().unwrap_or_default();
    let last_line = String::from_utf8_lossy(last_line.trim_ascii_start());
    let name = last_line.split(['{', ' ', '\t']).next().unwrap_or_default();
    for family in samples.families.iter().filter(|family| is_distribution(family.kind)) {
        if let Some(suffix @ ("" | "_bucket" | "_sum" | "_count")) =
            name.strip_prefix(family.name.as_str())
            && let Some(part) = missing_at_end(family, suffix)
        {
            let (kind, name) = (family.kind.name(), &family.name);
            bail!(
                "it ends inside the {kind} {name}, which lacks {part}, so it seems to be cut off; \
                 save it again, or add a comment line at its end if it is complete"
            );
        }
    }
    Ok(())
}

/// Returns a part that the last series of `family` lacks, unless the series before it does too.
/// `suffix` is that of the last line.
fn missing_at_end(family: &SampleFamily, suffix: &str) -> Option<&'static str> {
    let mut missing = family.series.iter().rev().map(|sample| match &sample.value {
        SampleValue::Classic(histogram) => {
            let has_last_bucket = histogram.buckets.iter().any(|it| it.0 == f64::INFINITY);
            [
                (has_last_bucket, "le=\"+Inf\""),
                (histogram.sum.is_some(), "_sum"),
                (!histogram.count.is_nan(), "_count"),
            ]
            .into_iter()
            .find_map(|(is_present, part)| (!is_present).then_some(part))
        }
        // Some exporters write no sums, and end a summary with its count.
        SampleValue::Summary(summary) if suffix != "_count" => {
            summary.count.is_none().then_some("_count")
        }
        _ => None,
    });
    let last = missing.next()?;
    last.filter(|_| missing.next() != Some(last))
}
