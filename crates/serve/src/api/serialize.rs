//! Serializes values in Prometheus's JSON, with sample values as strings and times in seconds.

use super::JsonResult;
use crate::json::{Json, Value, list, map, object, omit_if_none};
use crate::limits::MAX_HTTP_ANSWER_BYTES;
use tachometer_query::current::{self, charge};
use tachometer_query::number::boundary_rule;
pub(super) use tachometer_query::number::write_number as decimal_number;
pub(super) use tachometer_query::number::{number, write_points, write_seconds};
use tachometer_query::{Bucket, Distribution, Labels, QueryError};

/// Serializes `value`, and counts the text towards the request's memory limit. Fails if the text
/// exceeds that limit or the response size limit.
///
/// The text may use only half of the available memory, because a growing buffer can use twice its
/// length.
pub(super) fn to_json(value: impl Value) -> JsonResult {
    let mut out = response_buffer();
    value.write(&mut out);
    finish_response(out)
}

fn response_buffer() -> Json {
    let available_bytes = current::request().map_or(usize::MAX, |request| request.bytes_left());
    Json::new(MAX_HTTP_ANSWER_BYTES.min(available_bytes / 2))
}

fn finish_response(out: Json) -> JsonResult {
    let Json { text, is_truncated, .. } = out;
    // Either limit can truncate the text. If the memory limit did, twice the length is more than
    // the available memory, so `charge` returns that limit's error. If `charge` succeeds for
    // truncated text, the response size limit was the cause.
    charge(if is_truncated { 2 * text.len() } else { text.capacity() })?;
    if is_truncated { Err(response_too_large(MAX_HTTP_ANSWER_BYTES).into()) } else { Ok(text) }
}

pub(super) fn response_too_large(limit: usize) -> QueryError {
    QueryError::TooMany {
        what: "bytes in a response",
        limit: limit as u64,
        advice: "query fewer series or a shorter range, use a longer step, or aggregate",
    }
}

/// Escapes a label value for use between double quotes, in PromQL or the Prometheus text format.
pub(crate) fn escape_label(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

impl Value for serde_json::Value {
    fn write(self, out: &mut Json) {
        out.text.push_str(&self.to_string());
    }
}

impl Value for &Labels {
    fn write(self, out: &mut Json) {
        map(self.iter()).write(out);
    }
}

/// A time in seconds.
pub(super) fn timestamp(time_ms: i64) -> impl Value {
    move |out: &mut Json| write_seconds(&mut out.text, time_ms)
}

/// A `[time, value]` pair.
pub(super) fn timestamped(time_ms: i64, value: impl Value) -> impl Value {
    move |out: &mut Json| {
        out.text.push('[');
        write_seconds(&mut out.text, time_ms);
        out.text.push(',');
        value.write(out);
        out.text.push(']');
    }
}

/// A number as a JSON string. `write` formats the text between the quotes.
pub(super) fn quoted(write: impl FnOnce(&mut String, f64), value: f64) -> impl Value {
    move |out: &mut Json| {
        out.text.push('"');
        write(&mut out.text, value);
        out.text.push('"');
    }
}

impl Value for &Distribution {
    fn write(self, out: &mut Json) {
        let mut buckets = self.buckets().iter().filter(|bucket| bucket.count != 0.0).peekable();
        let buckets = buckets.peek().is_some().then(|| list(buckets));
        let histogram = object! {
            "count": quoted(number, self.count()),
            "sum": quoted(number, self.sum()),
            "buckets": omit_if_none(buckets),
        };
        histogram.write(out);
    }
}

impl Value for &Bucket {
    fn write(self, out: &mut Json) {
        out.text.push('[');
        boundary_rule(self).write(out);
        for value in [self.lower, self.upper, self.count] {
            out.text.push(',');
            quoted(number, value).write(out);
        }
        out.text.push(']');
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_query::number::write_scientific;

    #[test]
    fn alert_values_use_scientific_notation() {
        for (value, expected) in [(0.0, "0e+00"), (-0.25, "-2.5e-01"), (1.5e300, "1.5e+300")] {
            let mut out = String::new();
            write_scientific(&mut out, value);
            assert_eq!(out, expected);
        }
    }

    #[test]
    fn empty_histogram_omits_the_bucket_list() {
        let text = |time_ms, histogram: &Distribution| {
            crate::json::to_string(timestamped(time_ms, histogram))
        };
        assert_eq!(text(1_500, &Distribution::default()), r#"[1.500,{"count":"0","sum":"0"}]"#);
        let bucket = Bucket { lower: -1.0, upper: 1.0, count: 2.0 };
        let single_bucket = text(-1_000, &Distribution::new(2.0, 0.5, vec![bucket]));
        assert_eq!(single_bucket, r#"[-1,{"count":"2","sum":"0.5","buckets":[[3,"-1","1","2"]]}]"#);
    }
}
