//! Decodes scrape responses, whose messages are in the package `io.prometheus.client`. The field
//! numbers are from Prometheus's `metrics.proto`.

use super::wire::{Message, take, varint};
use super::{Exemplar, Histogram, Labels, NativeFields, Result, labels, read_native_buckets};

const NATIVE_FIELDS: NativeFields =
    NativeFields { schema: 5, zero_threshold: 6, zero_count: 7, spans: 12, deltas: 13 };

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Summary {
    pub count: u64,
    pub sum: f64,
    /// Each quantile, from 0 to 1, with its value.
    pub quantiles: Vec<(f64, f64)>,
}

/// One series of a family, which the format calls a metric.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Metric {
    pub labels: Labels,
    pub counter: Option<f64>,
    pub gauge: Option<f64>,
    pub histogram: Option<Histogram>,
    pub summary: Option<Summary>,
    /// The start time of the series, in Unix nanoseconds.
    pub created: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Family {
    pub name: String,
    pub help: String,
    /// The number of the `MetricType`, such as 0 for a counter.
    pub kind: u64,
    pub unit: String,
    pub metrics: Vec<Metric>,
}

/// Decodes length-prefixed `io.prometheus.client.MetricFamily` messages.
pub fn families(mut body: &[u8]) -> Result<Vec<Family>> {
    let mut families = Vec::new();
    while !body.is_empty() {
        let len = varint(&mut body)?;
        families.push(family(take(&mut body, len)?)?);
    }
    Ok(families)
}

fn family(bytes: &[u8]) -> Result<Family> {
    let mut message = Message::read("MetricFamily", bytes)?;
    let family = Family {
        name: message.text(1)?,
        help: message.text(2)?,
        kind: message.uint(3)?.ok_or("a family without a type")?,
        unit: message.text(5)?,
        metrics: message.messages(4, "Metric")?.into_iter().map(metric).collect::<Result<_>>()?,
    };
    message.check_all_consumed()?;
    Ok(family)
}

fn metric(mut message: Message<'_>) -> Result<Metric> {
    let mut metric =
        Metric { labels: labels(message.messages(1, "LabelPair")?)?, ..Metric::default() };
    if let Some(mut gauge) = message.message(2, "Gauge")? {
        metric.gauge = gauge.double(1)?;
        gauge.check_all_consumed()?;
    }
    if let Some(mut counter) = message.message(3, "Counter")? {
        metric.counter = counter.double(1)?;
        metric.created = counter.message(3, "Timestamp")?.map(timestamp).transpose()?;
        counter.check_all_consumed()?;
    }
    if let Some(mut message) = message.message(4, "Summary")? {
        metric.created = message.message(4, "Timestamp")?.map(timestamp).transpose()?;
        let count = message.uint(1)?.ok_or("a summary without a count")?;
        let sum = message.double(2)?.ok_or("a summary without a sum")?;
        let mut quantiles = Vec::new();
        for mut quantile in message.messages(3, "Quantile")? {
            quantiles.push(quantile.double(1)?.zip(quantile.double(2)?).ok_or("half a quantile")?);
            quantile.check_all_consumed()?;
        }
        message.check_all_consumed()?;
        metric.summary = Some(Summary { count, sum, quantiles });
    }
    if let Some(mut message) = message.message(7, "Histogram")? {
        metric.created = message.message(15, "Timestamp")?.map(timestamp).transpose()?;
        let mut histogram = Histogram {
            count: message.uint(1)?.unwrap_or_default(),
            sum: message.double(2)?.unwrap_or_default(),
            ..Histogram::default()
        };
        for mut bucket in message.messages(3, "Bucket")? {
            let bound = bucket.double(2)?.ok_or("a bucket without a bound")?;
            let count = bucket.uint(1)?.ok_or("a bucket without a count")?;
            if let Some(nested) = bucket.message(3, "Exemplar")? {
                histogram.classic_exemplars.push((bound, exemplar(nested)?));
            }
            if bound.is_finite() {
                histogram.classic.push((bound, count));
            } else if count != histogram.count {
                return Err(format!("{count} of {} up to +Inf", histogram.count));
            }
            bucket.check_all_consumed()?;
        }
        for nested in message.messages(16, "Exemplar")? {
            histogram.exemplars.push(exemplar(nested)?);
        }
        read_native_buckets(&mut message, NATIVE_FIELDS, &mut histogram)?;
        message.check_all_consumed()?;
        metric.histogram = Some(histogram);
    }
    message.check_all_consumed()?;
    Ok(metric)
}

/// Decodes an `io.prometheus.client.Exemplar`.
fn exemplar(mut message: Message<'_>) -> Result<Exemplar> {
    let exemplar = Exemplar {
        labels: labels(message.messages(1, "LabelPair")?)?,
        value: message.double(2)?.unwrap_or_default(),
        time: timestamp(message.message(3, "Timestamp")?.ok_or("an exemplar without a time")?)?,
    };
    message.check_all_consumed()?;
    Ok(exemplar)
}

/// Decodes a `google.protobuf.Timestamp` to Unix nanoseconds.
fn timestamp(mut message: Message<'_>) -> Result<u64> {
    let (seconds, nanos) = (message.uint(1)?.unwrap_or(0), message.uint(2)?.unwrap_or(0));
    message.check_all_consumed()?;
    if nanos >= 1_000_000_000 {
        return Err(format!("{nanos} nanoseconds"));
    }
    Ok(seconds * 1_000_000_000 + nanos)
}
