//! Parses responses of the Prometheus API. The responses are untrusted: anything unexpected is an
//! error, and the memory for parsed values is bounded by an [`Allowance`].

use crate::query_string::excerpt;
use std::sync::Arc;
use tachometer_query::current::{inform, warn};
use tachometer_query::{
    Answer, Bucket, Distribution, InstantSample, Labels, Metadata, Sample, SampleRange,
};
use tachometer_support::input::Allowance;
use tachometer_support::input::json::{Document, Items, Json};

/// The expected shape of the `data` in a forwarded response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// A `resultType` and a `result`.
    QueryResult,
    List,
    Object,
}

impl Shape {
    /// Checks that `text` is a successful response of this shape.
    pub(crate) fn check(self, text: &str) -> Result<(), String> {
        let check = |data: Json<'_>, _: &Allowance| match self {
            Shape::QueryResult => result_fields(data).map(drop),
            Shape::List => list(data, "data").map(drop),
            Shape::Object => members(data, "data").map(drop),
        };
        parse_success(text, check).map(drop)
    }
}

/// Parses the type and the message of an error response.
pub(super) fn error(text: &str) -> Option<(String, String)> {
    let document = Document::parse(text.as_bytes()).ok()?;
    let text = |name| document.root().get(name).and_then(Json::as_str).unwrap_or_default();
    (text("status") == "error" && !text("errorType").is_empty())
        .then(|| (text("errorType").to_owned(), text("error").to_owned()))
}

/// Extracts the alerts of a response, as a JSON array.
pub(crate) fn alerts(text: &str) -> Result<String, String> {
    let read = |data: Json<'_>, _: &Allowance| {
        let alerts = field(data, "alerts")?;
        // Thanos sends `null` while there are none.
        if alerts.is_null() {
            return Ok("[]".to_owned());
        }
        list(alerts, "alerts").map(|_| alerts.to_string())
    };
    parse_success(text, read).map(|(alerts, _)| alerts)
}

/// Parses a successful response, and converts its `data` with `read`. If the data is partial (some
/// series may be missing), also returns the reason. The response's warnings and infos are passed on
/// to the query that is running on this thread.
fn parse_success<T>(
    text: &str,
    read: impl FnOnce(Json<'_>, &Allowance) -> Result<T, String>,
) -> Result<(T, Option<String>), String> {
    let document = Document::parse(text.as_bytes()).map_err(parse_error)?;
    let root = document.root();
    let allowance = Allowance::for_input(text.len(), 0);
    let status = string(field(root, "status")?, "status")?;
    let mut partial_reason = None;
    for warning in optional_list(root, "warnings")? {
        let warning = string(warning, "a warning")?;
        warn(|| warning.to_owned());
        // A warning that does not start with "PromQL" concerns storage, such as an unresponsive
        // Thanos store, so data may be missing.
        if partial_reason.is_none() && !warning.starts_with("PromQL ") {
            partial_reason = Some(warning.to_owned());
        }
    }

    for info in optional_list(root, "infos")? {
        let info = string(info, "an info")?;
        inform(|| info.to_owned());
    }

    // VictoriaMetrics sets this field if one of its nodes did not respond.
    if root.get("isPartial").and_then(Json::as_bool) == Some(true) {
        let reason = partial_reason.get_or_insert_with(|| "the response sets isPartial".to_owned());
        warn(|| reason.clone());
    }

    match optional_field(root, "data") {
        Some(data) if status == "success" => Ok((read(data, &allowance)?, partial_reason)),
        _ => Err(format!("the response has status {} or no data", excerpt(status))),
    }
}

fn parse_error(reason: impl std::fmt::Display) -> String {
    format!("the response cannot be parsed ({reason})")
}

fn type_error(what: &str, expected: &str) -> String {
    parse_error(format_args!("{what} is not {expected}"))
}

fn field<'a>(object: Json<'a>, name: &str) -> Result<Json<'a>, String> {
    object.get(name).ok_or_else(|| parse_error(format_args!("missing field `{name}`")))
}

fn optional_field<'a>(object: Json<'a>, name: &str) -> Option<Json<'a>> {
    object.get(name).filter(|value| !value.is_null())
}

/// Returns `value` as a string. Here and below, `what` names the value in the error message.
fn string<'a>(value: Json<'a>, what: &str) -> Result<&'a str, String> {
    value.as_str().ok_or_else(|| type_error(what, "a string"))
}

fn list<'a>(value: Json<'a>, what: &str) -> Result<Items<'a>, String> {
    value.as_array().ok_or_else(|| type_error(what, "a list"))
}

fn members<'a>(
    value: Json<'a>,
    what: &str,
) -> Result<impl Iterator<Item = (&'a str, Json<'a>)> + use<'a>, String> {
    Ok(value.as_object().ok_or_else(|| type_error(what, "an object"))?.members())
}

fn optional_list<'a>(object: Json<'a>, name: &str) -> Result<Items<'a>, String> {
    optional_field(object, name).map_or(Ok(Items::default()), |value| list(value, name))
}

/// Converts each of `items` with `read`. First counts the memory of the resulting vector towards
/// `allowance`.
fn read_all<'a, T>(
    items: Items<'a>,
    allowance: &Allowance,
    read: impl Fn(Json<'a>) -> Result<T, String>,
) -> Result<Vec<T>, String> {
    let count = items.clone().count();
    allowance.charge(count.saturating_mul(size_of::<T>()))?;
    let mut values = Vec::with_capacity(count);
    for item in items {
        values.push(read(item)?);
    }
    Ok(values)
}

/// Returns the `resultType` and the `result` of a query response.
fn result_fields(data: Json<'_>) -> Result<(&str, Items<'_>), String> {
    Ok((string(field(data, "resultType")?, "resultType")?, list(field(data, "result")?, "result")?))
}

/// Parses the result of a query. If the result is partial, also returns the reason.
pub(super) fn query_result(text: &str) -> Result<(Answer, Option<String>), String> {
    parse_success(text, |data, allowance| {
        let (kind, items) = result_fields(data)?;
        let sample = |series| instant_sample(series, allowance);
        let range = |series| sample_range(series, allowance);
        Ok(match kind {
            "scalar" => {
                let (time_ms, value) = point(items)?;
                Answer::Scalar { time_ms, value: number(value)? }
            }
            "string" => {
                let (time_ms, value) = point(items)?;
                Answer::Text { time_ms, value: string(value, "the result")?.to_owned() }
            }
            "vector" => Answer::Vector(read_all(items, allowance, sample)?),
            "matrix" => Answer::Matrix(read_all(items, allowance, range)?),
            other => return Err(format!("{} is not a result type", excerpt(other))),
        })
    })
}

/// Parses a `[seconds, value]` pair, and converts the time to milliseconds.
fn point(mut pair: Items<'_>) -> Result<(i64, Json<'_>), String> {
    let seconds = pair.next().and_then(|time| time.as_number()?.as_f64());
    match (seconds, pair.next(), pair.next()) {
        (Some(seconds), Some(value), None) => Ok(((seconds * 1000.0).round() as i64, value)),
        _ => Err(type_error("a sample", "a time and a value")),
    }
}

fn float_point(pair: Json<'_>) -> Result<(i64, f64), String> {
    let (time_ms, value) = point(list(pair, "a sample")?)?;
    Ok((time_ms, number(value)?))
}

/// Parses a sample of a native histogram.
fn histogram_point(
    pair: Json<'_>,
    allowance: &Allowance,
) -> Result<(i64, Arc<Distribution>), String> {
    let (time_ms, histogram) = point(list(pair, "a sample")?)?;
    let bucket = |bucket| {
        let mut parts = list(bucket, "a bucket")?;
        match std::array::from_fn(|_| parts.next()) {
            [Some(_boundary_rule), Some(lower), Some(upper), Some(count), None] => {
                Ok(Bucket { lower: number(lower)?, upper: number(upper)?, count: number(count)? })
            }
            _ => Err(type_error("a bucket", "a list of four elements")),
        }
    };
    allowance.charge(size_of::<Distribution>())?;
    let buckets = read_all(optional_list(histogram, "buckets")?, allowance, bucket)?;
    let count = number(field(histogram, "count")?)?;
    let sum = number(field(histogram, "sum")?)?;
    Ok((time_ms, Arc::new(Distribution::new(count, sum, buckets))))
}

fn labels(series: Json<'_>, allowance: &Allowance) -> Result<Labels, String> {
    let mut pairs = Vec::new();
    for (name, value) in members(field(series, "metric")?, "metric")? {
        let value = string(value, "a label's value")?;
        allowance.charge_label(name, value)?;
        pairs.push((name, value));
    }
    Ok(Labels::new(pairs))
}

fn instant_sample(series: Json<'_>, allowance: &Allowance) -> Result<InstantSample, String> {
    let labels = labels(series, allowance)?;
    match (optional_field(series, "value"), optional_field(series, "histogram")) {
        (Some(pair), None) => {
            let (time_ms, value) = float_point(pair)?;
            Ok(InstantSample { labels, time_ms, value: Sample::Float(value) })
        }
        (None, Some(pair)) => {
            let (time_ms, value) = histogram_point(pair, allowance)?;
            Ok(InstantSample { labels, time_ms, value: Sample::Histogram(value) })
        }
        _ => Err("a series must have either a value or a histogram".to_owned()),
    }
}

fn sample_range(series: Json<'_>, allowance: &Allowance) -> Result<SampleRange, String> {
    let labels = labels(series, allowance)?;
    let mut floats = read_all(optional_list(series, "values")?, allowance, float_point)?;
    // VictoriaMetrics keeps a sample twice if a write is retried.
    floats.dedup_by_key(|(time_ms, value)| (*time_ms, value.to_bits()));
    let histograms = optional_list(series, "histograms")?;
    let histograms = read_all(histograms, allowance, |pair| histogram_point(pair, allowance))?;
    // Evaluation requires samples to be in time order.
    if !floats.is_sorted_by(|a, b| a.0 < b.0) || !histograms.is_sorted_by(|a, b| a.0 < b.0) {
        return Err("the timestamps of a series do not increase".to_owned());
    }
    Ok(SampleRange { labels, floats, histograms })
}

/// Parses a sample value, which the API writes as a string.
fn number(value: Json<'_>) -> Result<f64, String> {
    let text = string(value, "a value")?;
    text.parse().map_err(|_| format!("{} is not a number", excerpt(text)))
}

/// Parses and sorts a list of label names or values.
pub(super) fn names(text: &str) -> Result<Vec<String>, String> {
    let (mut names, _) = parse_success(text, |data, allowance| {
        read_all(list(data, "data")?, allowance, |name| string(name, "a name").map(str::to_owned))
    })?;
    names.sort();
    Ok(names)
}

/// Parses a response of `/api/v1/metadata`.
pub(super) fn metadata(text: &str) -> Result<Vec<Metadata>, String> {
    const KINDS: [&str; 6] = ["counter", "gauge", "histogram", "summary", "info", "stateset"];
    let read = |data: Json<'_>, allowance: &Allowance| {
        let mut values = Vec::new();
        for (metric, entries) in members(data, "data")? {
            values.extend(read_all(list(entries, "a metric's metadata")?, allowance, |entry| {
                // Each entry gets its own copy of the metric's name.
                allowance.charge(metric.len())?;
                let text =
                    |name| optional_field(entry, name).map_or(Ok(""), |text| string(text, name));
                let kind = string(field(entry, "type")?, "type")?;
                Ok(Metadata {
                    metric: metric.to_owned(),
                    kind: KINDS.into_iter().find(|name| *name == kind).unwrap_or("unknown"),
                    help: text("help")?.to_owned(),
                    unit: text("unit")?.to_owned(),
                })
            })?);
        }
        Ok(values)
    };
    parse_success(text, read).map(|(values, _)| values)
}

#[cfg(test)]
mod tests;
