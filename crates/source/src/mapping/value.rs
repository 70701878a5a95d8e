//! Values in JSON as samples have them.

use super::super::{ClassicHistogram, SampleKind, SampleValue, SummaryValue};
use crate::format::{complete, shown};
use tachometer_input::json::{Json, Value};

/// The value of a metric; `None` for what is as good as absent. An error begins with what follows the path.
pub(super) fn read(
    value: Json<'_>,
    kind: SampleKind,
    scale: f64,
) -> Result<Option<SampleValue>, String> {
    if value.is_null() {
        return Ok(None);
    }
    let scaled = |value: Option<f64>| value.map(|value| value * scale);
    match kind {
        SampleKind::Histogram | SampleKind::GaugeHistogram => {
            let (count, sum) = (field(value, "count")?, field(value, "sum")?);
            let pairs = pairs(value, "buckets", "le", "count")?;
            let mut histogram = ClassicHistogram {
                count: count.unwrap_or(f64::NAN),
                sum: scaled(sum),
                buckets: pairs.into_iter().map(|(bound, count)| (bound * scale, count)).collect(),
            };
            complete(&mut histogram);
            Ok(Some(SampleValue::Classic(histogram)))
        }
        SampleKind::Summary => {
            let (count, sum) = (field(value, "count")?, scaled(field(value, "sum")?));
            let pairs = pairs(value, "quantiles", "quantile", "value")?;
            let mut quantiles: Vec<_> =
                pairs.into_iter().map(|(quantile, value)| (quantile, value * scale)).collect();
            quantiles.sort_by(|a, b| a.0.total_cmp(&b.0));
            Ok(Some(SampleValue::Summary(SummaryValue { count, sum, quantiles })))
        }
        _ => Ok(Some(SampleValue::Number(number(value).map_err(expected)? * scale))),
    }
}

fn expected(found: String) -> String {
    format!(": expected a number, found {found}")
}

/// A number, or what is there instead.
fn number(value: Json<'_>) -> Result<f64, String> {
    match value.value() {
        Value::Number(number) => number.as_f64().ok_or_else(|| number.to_string()),
        Value::Bool(truth) => Ok(f64::from(u8::from(truth))),
        Value::String(text) => number_in(text),
        Value::Null => Err("null".to_owned()),
        Value::Array(_) => Err("a list".to_owned()),
        Value::Object(_) => Err("an object".to_owned()),
    }
}

fn number_in(text: &str) -> Result<f64, String> {
    text.trim().parse().map_err(|_| shown(text, 40))
}

/// A number of an object, which may be missing.
fn field(value: Json<'_>, name: &str) -> Result<Option<f64>, String> {
    let Some(object) = value.as_object() else {
        return Err(": expected an object with the parts of a distribution".to_owned());
    };
    match object.get(name).filter(|found| !found.is_null()) {
        None => Ok(None),
        Some(found) => {
            number(found).map(Some).map_err(|found| format!(".{name}{}", expected(found)))
        }
    }
}

/// Bounds with counts, or quantiles with values.
fn pairs(
    value: Json<'_>,
    name: &str,
    first: &str,
    second: &str,
) -> Result<Vec<(f64, f64)>, String> {
    let pair = |at: String, one: Option<Result<f64, String>>, two: Option<Json<'_>>| {
        let (Some(one), Some(two)) = (one, two) else {
            return Err(format!(
                ".{name}[{at}]: expected two numbers, or an object with {first:?} and {second:?}"
            ));
        };
        let wrong = |found| format!(".{name}[{at}]{}", expected(found));
        match one.map_err(wrong)? {
            bound if bound.is_nan() => Err(wrong("NaN".to_owned())),
            bound => Ok((bound, number(two).map_err(wrong)?)),
        }
    };
    let element = |(at, value): (usize, Json<'_>)| match value.as_array() {
        Some(mut two) => pair(at.to_string(), two.next().map(number), two.next()),
        None => pair(at.to_string(), value.get(first).map(number), value.get(second)),
    };
    let member = |(key, value)| pair(format!("{key:?}"), Some(number_in(key)), Some(value));
    match value.get(name).map(Json::value) {
        None | Some(Value::Null) => Ok(Vec::new()),
        Some(Value::Object(all)) => all.members().map(member).collect(),
        Some(Value::Array(all)) => all.enumerate().map(element).collect(),
        Some(_) => Err(format!(".{name}: expected a list or an object")),
    }
}
