//! Decodes remote write requests of versions 1.0 and 2.0. The field numbers are from Prometheus's
//! `.proto` files, and all times are in Unix milliseconds.

use super::wire::Message;
use super::{Exemplar, Histogram, Labels, NativeFields, Result, labels, read_native_buckets};

const NATIVE_FIELDS: NativeFields =
    NativeFields { schema: 4, zero_threshold: 5, zero_count: 6, spans: 11, deltas: 12 };

/// One series of a remote write request, of either version.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Series {
    pub labels: Labels,
    /// The value, time and (in 2.0) start time of each sample.
    pub samples: Vec<(f64, u64, u64)>,
    pub histograms: Vec<Histogram>,
    pub exemplars: Vec<Exemplar>,
    /// The type, help and unit. Only set in version 2.0.
    pub metadata: Option<(u64, String, String)>,
    /// The start time of the series, or 0 if the field is missing. Only set in version 2.0.
    pub created: u64,
}

impl Series {
    pub fn name(&self) -> &str {
        self.label("__name__").expect("checked while reading")
    }

    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|label| label.0 == name).map(|label| label.1.as_str())
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Request {
    pub series: Vec<Series>,
    /// The name, type, help and unit of each metric. Only set in version 1.0.
    pub metadata: Vec<(String, u64, String, String)>,
}

/// Reads a `prometheus.WriteRequest`.
pub fn request_v1(bytes: &[u8]) -> Result<Request> {
    let mut message = Message::read("WriteRequest", bytes)?;
    let mut request = Request::default();
    for mut message in message.messages(1, "TimeSeries")? {
        let labels = labels(message.messages(1, "Label")?)?;
        let mut series = series(&mut message, labels, 4)?;
        for mut nested in message.messages(3, "Exemplar")? {
            let labels = self::labels(nested.messages(1, "Label")?)?;
            series.exemplars.push(exemplar(nested, labels)?);
        }
        message.check_all_consumed()?;
        // The exemplars of a native histogram follow it in a separate `TimeSeries` with the same
        // labels. Merge them into the histogram's series.
        let is_exemplars_only = series.samples.is_empty() && series.histograms.is_empty();
        match request.series.last_mut() {
            Some(last)
                if is_exemplars_only
                    && last.labels == series.labels
                    && last.exemplars.is_empty() =>
            {
                last.exemplars = series.exemplars;
            }
            _ if is_exemplars_only => return Err(format!("nothing but exemplars: {series:?}")),
            _ => request.series.push(series),
        }
    }
    for mut nested in message.messages(3, "MetricMetadata")? {
        let kind = nested.uint(1)?.unwrap_or_default();
        request.metadata.push((nested.text(2)?, kind, nested.text(4)?, nested.text(5)?));
        nested.check_all_consumed()?;
    }
    message.check_all_consumed()?;
    Ok(request)
}

/// Reads an `io.prometheus.write.v2.Request`.
pub fn request_v2(bytes: &[u8]) -> Result<Request> {
    let mut message = Message::read("Request", bytes)?;
    // Version 2.0 stores each string once, as a *symbol*, and refers to it by its index.
    let symbols = message.texts(4)?;
    if symbols.first().is_none_or(|first| !first.is_empty()) {
        return Err("the first symbol is not empty".to_owned());
    }
    let mut sorted = symbols.clone();
    sorted.sort();
    if sorted.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err("a symbol appears twice".to_owned());
    }
    let symbol = |index: u64| {
        let found = usize::try_from(index).ok().and_then(|index| symbols.get(index));
        found.cloned().ok_or(format!("no symbol {index}"))
    };
    let mut request = Request::default();
    for mut message in message.messages(5, "TimeSeries")? {
        let resolve_labels = |refs: Vec<u64>| {
            if !refs.len().is_multiple_of(2) {
                return Err("a label without a value".to_owned());
            }
            let pairs = refs.chunks_exact(2).map(|pair| Ok((symbol(pair[0])?, symbol(pair[1])?)));
            pairs.collect::<Result<Labels>>()
        };
        let labels = resolve_labels(message.packed(1)?)?;
        let mut series = series(&mut message, labels, 3)?;
        for mut nested in message.messages(4, "Exemplar")? {
            let labels = resolve_labels(nested.packed(1)?)?;
            series.exemplars.push(exemplar(nested, labels)?);
        }
        if let Some(mut nested) = message.message(5, "Metadata")? {
            let kind = nested.uint(1)?.unwrap_or_default();
            let (help, unit) = (nested.uint(3)?.unwrap_or(0), nested.uint(4)?.unwrap_or(0));
            series.metadata = Some((kind, symbol(help)?, symbol(unit)?));
            nested.check_all_consumed()?;
        }
        series.created = message.uint(6)?.unwrap_or_default();
        request.series.push(series);
        message.check_all_consumed()?;
    }
    message.check_all_consumed()?;
    Ok(request)
}

/// Decodes the samples and histograms of a `TimeSeries`. `histograms_field` is the field number of
/// the histograms, which depends on the version.
fn series(message: &mut Message<'_>, labels: Labels, histograms_field: u64) -> Result<Series> {
    if !labels.is_sorted_by(|a, b| a.0 < b.0) {
        return Err(format!("labels are not sorted, or one appears twice: {labels:?}"));
    }
    if labels.iter().any(|label| label.0.is_empty() || label.1.is_empty()) {
        return Err(format!("an empty label: {labels:?}"));
    }
    if labels.iter().all(|label| label.0 != "__name__") {
        return Err(format!("no name: {labels:?}"));
    }
    let mut series = Series { labels, ..Series::default() };
    for mut sample in message.messages(2, "Sample")? {
        let value = sample.double(1)?.unwrap_or_default();
        let (time, start) = (sample.uint(2)?.unwrap_or(0), sample.uint(3)?.unwrap_or(0));
        series.samples.push((value, time, start));
        sample.check_all_consumed()?;
    }
    for mut message in message.messages(histograms_field, "Histogram")? {
        let mut histogram = Histogram {
            count: message.uint(1)?.ok_or("a histogram without a count")?,
            sum: message.double(3)?.unwrap_or_default(),
            reset_hint: message.uint(14)?.unwrap_or_default(),
            time: message.uint(15)?.unwrap_or_default(),
            created: message.uint(17)?.unwrap_or_default(),
            ..Histogram::default()
        };
        read_native_buckets(&mut message, NATIVE_FIELDS, &mut histogram)?;
        message.check_all_consumed()?;
        series.histograms.push(histogram);
    }
    Ok(series)
}

/// Decodes the value and time of a remote write exemplar.
fn exemplar(mut message: Message<'_>, labels: Labels) -> Result<Exemplar> {
    let value = message.double(2)?.unwrap_or_default();
    let time = message.uint(3)?.unwrap_or_default();
    message.check_all_consumed()?;
    Ok(Exemplar { labels, value, time })
}
