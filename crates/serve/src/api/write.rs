//! Values in Prometheus's JSON: numbers of samples as texts, times in seconds.

use crate::json::{Json, Value, list, object};
use tachometer_limits::MAX_HTTP_ANSWER_BYTES;
use tachometer_query::current::{self, take};
pub(super) use tachometer_query::number::write_number as plain;
pub(super) use tachometer_query::number::{number, points, seconds};
use tachometer_query::{Bucket, Distribution, Labels, Metadata, QueryError};

pub(super) type Written = Result<String, QueryError>;

/// The text, unless it is too long, or too much for the request. It may take twice its length while it grows.
pub(super) fn written(value: impl Value) -> Written {
    let left = current::request().map_or(usize::MAX, |request| request.left());
    let Json { text, is_cut, .. } = Json::within(MAX_HTTP_ANSWER_BYTES.min(left / 2), value);
    take(if is_cut { 2 * text.len() } else { text.capacity() })?;
    if is_cut { Err(too_long(MAX_HTTP_ANSWER_BYTES)) } else { Ok(text) }
}

pub(super) fn too_long(limit: usize) -> QueryError {
    QueryError::TooMany {
        what: "bytes in a response",
        limit: limit as u64,
        advice: "query fewer series or a shorter range, use a longer step, or aggregate",
    }
}

/// What is known of metrics, by name.
pub(super) fn metadata<'a>(metrics: impl Iterator<Item = &'a [Metadata]>) -> Written {
    written(object(|out| metrics.fold(out, |out, all| out.field(&all[0].metric, list(all)))))
}

impl Value for &Metadata {
    fn write(self, out: &mut Json) {
        let Metadata { kind, help, unit, .. } = self;
        object(|out| out.field("type", *kind).field("help", &**help).field("unit", &**unit))
            .write(out);
    }
}

/// Series as `/api/v1/series` lists them.
impl Value for &Labels {
    fn write(self, out: &mut Json) {
        object(|out| self.iter().fold(out, |out, (name, value)| out.field(name, value))).write(out);
    }
}

/// A value and its time.
pub(super) fn at(time_ms: i64, value: impl Value) -> impl Value {
    move |out: &mut Json| {
        out.text.push('[');
        seconds(&mut out.text, time_ms);
        out.text.push(',');
        value.write(out);
        out.text.push(']');
    }
}

/// A number as a text.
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
        let histogram = object(|out| {
            let (count, sum) = (quoted(number, self.count()), quoted(number, self.sum()));
            let out = out.field("count", count).field("sum", sum);
            match buckets.peek() {
                Some(_) => out.field("buckets", list(buckets)),
                None => out,
            }
        });
        histogram.write(out);
    }
}

impl Value for &Bucket {
    fn write(self, out: &mut Json) {
        out.text.push('[');
        boundaries(self).write(out);
        for bound in [self.lower, self.upper, self.count] {
            out.text.push(',');
            quoted(number, bound).write(out);
        }
        out.text.push(']');
    }
}

/// Which bounds belong to the bucket: the upper one above zero (0), the lower one below (1), both around it (3).
fn boundaries(bucket: &Bucket) -> u64 {
    match (bucket.lower, bucket.upper) {
        (lower, upper) if lower == upper => 3,
        (lower, _) if lower >= 0.0 => 0,
        (_, upper) if upper <= 0.0 => 1,
        _ => 3,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_query::number::scientific;

    #[test]
    fn values_of_alerts_have_exponents() {
        for (value, wanted) in [(0.0, "0e+00"), (-0.25, "-2.5e-01"), (1.5e300, "1.5e+300")] {
            let mut out = String::new();
            scientific(&mut out, value);
            assert_eq!(out, wanted);
        }
    }

    #[test]
    fn histograms_without_buckets_have_no_list() {
        let text = |time_ms, histogram: &Distribution| Json::of(at(time_ms, histogram)).text;
        assert_eq!(text(1_500, &Distribution::default()), r#"[1.500,{"count":"0","sum":"0"}]"#);
        let bucket = Bucket { lower: -1.0, upper: 1.0, count: 2.0 };
        let one = text(-1_000, &Distribution::new(2.0, 0.5, vec![bucket]));
        assert_eq!(one, r#"[-1,{"count":"2","sum":"0.5","buckets":[[3,"-1","1","2"]]}]"#);
    }
}
