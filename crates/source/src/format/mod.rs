//! Parsers for scrape responses: Prometheus text and protobuf, OpenMetrics, and tachometer's JSON.
//!
//! The parsers accept everything that Prometheus accepts. If part of the input is invalid, they
//! drop only the family that contains it, and report the line and the reason. The input is
//! untrusted: the parsers never panic, and their memory use is proportional to its size.

mod allowance;
mod details;
mod families;
mod line;
mod protobuf;
mod text;

pub(super) use allowance::{allowance, exceeded_error};
pub use details::Details;
pub(super) use families::complete_histogram;
pub(super) use line::{EXCERPT_CHARS, excerpt};

use super::{PollLimits, Samples, SourceError};

/// Parses a response, keeping the valid families if others are malformed.
///
/// # Errors
///
/// Returns an error if the response is not in the given format, is truncated, has only malformed
/// families, or needs more memory than [`allowance()`] permits.
pub(super) fn parse(
    format: PageFormat,
    input: &[u8],
    limits: Option<&PollLimits>,
) -> Result<Samples, SourceError> {
    parse_leniently(format, input, limits, None)
}

/// Like [`Samples::parse`], but also returns the [`Details`] of a text format. A histogram in such
/// a format has only the buckets that were written, in any order, and a missing count is NaN.
/// `limits` sets the memory that the samples may use, as in a poll.
pub fn parse_in_detail(
    format: PageFormat,
    input: &[u8],
    limits: &PollLimits,
) -> Result<(Samples, Details), SourceError> {
    let mut details = Details::default();
    let samples = parse_leniently(format, input, Some(limits), Some(&mut details))?;
    Ok((require_valid(samples)?, details))
}

fn require_valid(samples: Samples) -> Result<Samples, SourceError> {
    let error = samples.malformed().next().cloned();
    error.map_or(Ok(samples), Err)
}

fn parse_leniently(
    format: PageFormat,
    input: &[u8],
    limits: Option<&PollLimits>,
    details: Option<&mut Details>,
) -> Result<Samples, SourceError> {
    let mut samples = match format {
        PageFormat::Text | PageFormat::OpenMetrics => {
            let is_open_metrics = format == PageFormat::OpenMetrics;
            text::parse(input, is_open_metrics, limits, details)?
        }
        PageFormat::Protobuf => protobuf::parse(input, &allowance(input, limits))?,
        PageFormat::Json => tachometer_export::JsonSnapshot::parse(input)
            .map(Samples::from)
            .map_err(|error| SourceError::malformed(error.to_string()))?,
    };
    samples.remove_empty_labels();
    if let Some(error) = samples.malformed().next()
        && samples.malformed().count() == samples.len()
    {
        return Err(error.clone());
    }
    Ok(samples)
}

/// The format of a scrape response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PageFormat {
    /// The Prometheus text format, version 0.0.4.
    Text,
    /// The OpenMetrics 1.0 text format.
    OpenMetrics,
    /// Length-delimited `io.prometheus.client.MetricFamily` protobuf messages. Supports native
    /// histograms.
    Protobuf,
    /// The output of [`JsonEncoder`](tachometer_export::JsonEncoder). Preserves tachometer's
    /// histograms exactly.
    Json,
}

impl PageFormat {
    /// Returns the media type for the `Accept` header.
    pub(super) fn media_type(self) -> &'static str {
        match self {
            PageFormat::Text => "text/plain;version=0.0.4",
            PageFormat::OpenMetrics => "application/openmetrics-text;version=1.0.0",
            PageFormat::Protobuf => {
                "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited"
            }
            PageFormat::Json => "application/json",
        }
    }

    /// Returns the format for a `Content-Type` value, or `None` if it is not supported.
    ///
    /// An empty value, `text/plain` and `application/octet-stream` all map to [`PageFormat::Text`].
    ///
    /// ```
    /// use tachometer::source::PageFormat;
    /// let of = |content_type| PageFormat::of_content_type(content_type);
    /// assert_eq!(of("text/plain; version=0.0.4; charset=utf-8"), Some(PageFormat::Text));
    /// assert_eq!(of("application/openmetrics-text; version=1.0.0"), Some(PageFormat::OpenMetrics));
    /// assert_eq!(of("application/octet-stream"), Some(PageFormat::Text));
    /// assert_eq!(of("text/html"), None);
    /// ```
    pub fn of_content_type(content_type: &str) -> Option<PageFormat> {
        let mut parts = content_type.split(';').map(str::trim);
        let kind = parts.next().unwrap_or_default().to_ascii_lowercase();
        let parameter = |name: &str| {
            let values = parts.clone().filter_map(|part| part.split_once('='));
            let mut values = values.filter(|(key, _)| key.trim().eq_ignore_ascii_case(name));
            values.next().map(|(_, value)| value.trim().trim_matches('"'))
        };
        match &*kind {
            // Servers use `application/octet-stream` for files with an unknown extension, such as
            // `node.prom`.
            "" | "text/plain" | "application/octet-stream" => Some(PageFormat::Text),
            "application/openmetrics-text" => Some(PageFormat::OpenMetrics),
            "application/json" => Some(PageFormat::Json),
            "application/vnd.google.protobuf" => {
                let message = parameter("proto");
                let is_delimited =
                    parameter("encoding").is_none_or(|encoding| encoding == "delimited");
                let is_metric_family =
                    message.is_none_or(|name| name == "io.prometheus.client.MetricFamily");
                (is_metric_family && is_delimited).then_some(PageFormat::Protobuf)
            }
            _ => None,
        }
    }
}

impl Samples {
    /// Parses a scrape response in the given format.
    ///
    /// Labels with empty values are removed, and series that differ only in such labels are summed.
    ///
    /// ```
    /// use tachometer::source::{PageFormat, SampleKind, Samples};
    /// let text = b"# TYPE requests_total counter\nrequests_total{code=\"200\"} 12\n";
    /// let samples = Samples::parse(PageFormat::Text, text)?;
    /// assert_eq!(samples.families[0].kind, SampleKind::Counter);
    /// let error = Samples::parse(PageFormat::Text, b"up 1\nup{ 1\n").unwrap_err();
    /// assert!(error.to_string().starts_with("line 2: "), "{error}");
    /// # Ok::<(), tachometer::source::SourceError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Returns `Malformed` if any part of the input is invalid, with the line number for text
    /// formats. A poll is more lenient, and keeps the valid families of such a response.
    ///
    /// Returns `Failed` if the samples would use far more memory than the input itself.
    pub fn parse(format: PageFormat, input: &[u8]) -> Result<Samples, SourceError> {
        require_valid(parse(format, input, None)?)
    }
}
