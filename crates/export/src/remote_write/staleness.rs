//! Finds the remote write series that need a *staleness marker*: a special NaN that tells the
//! receiver that a series has ended. A classic histogram is sent as one series for each bucket, one
//! for its sum and one for its count, and each of those series needs a marker.

use super::plan::{SeriesFormat, SeriesName};
use crate::summaries::with_canonical_quantile;
use tachometer_engine::columns::{Diff, Layout};

/// A remote write series that needs a staleness marker, unless a live series has the same labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EndedSeries {
    pub(super) labels: Vec<(String, String)>,
    /// Whether the series held native histograms rather than float samples.
    pub(super) is_native: bool,
}

/// Returns the series that were sent earlier and are absent from `layout`, the current set of
/// series. The result keeps their original order. `sent_format` is the format in which they were
/// sent, and `format` is the current format.
pub(super) fn find_ended(
    diff: Diff<'_>,
    layout: &Layout,
    sent_format: SeriesFormat,
    format: SeriesFormat,
) -> Vec<EndedSeries> {
    let earlier_layout = diff.earlier_layout();
    let mut markers = Vec::new();
    if earlier_layout.id == layout.id && sent_format.classic_histograms == format.classic_histograms
    {
        return markers;
    }

    let mut positions = diff.ended().iter().map(|ended| ended.position).peekable();
    for (index, family) in earlier_layout.families.iter().enumerate() {
        let definition = &family.definition;
        let in_family =
            std::iter::from_fn(|| positions.next_if(|position| position.family == index));
        let mut ended: Vec<_> = in_family.map(|position| position.series).collect();
        // The series of a classic histogram also end if the histogram still exists, but now has
        // other bounds or is sent as a native histogram.
        if let Some(bounds) = sent_format.classic_bounds(definition)
            && let Some(current) = layout.family(&definition.name)
            && format.classic_bounds(&current.definition) != Some(bounds)
        {
            ended = (0..family.series.len()).collect();
        }

        let names =
            if ended.is_empty() { Vec::new() } else { SeriesName::all(definition, sent_format) };
        for series_index in ended {
            let series = with_canonical_quantile(definition.kind, &family.series[series_index]);
            for name in &names {
                let labels = name.labels(&series).into_iter();
                let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
                markers.push(EndedSeries { labels: labels.collect(), is_native: name.is_native });
            }
        }
    }
    markers
}
