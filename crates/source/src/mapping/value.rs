//! Converts JSON values to sample values.

use crate::format::{EXCERPT_CHARS, complete_histogram, excerpt};
use crate::{ClassicHistogram, SampleKind, SampleValue, SummaryValue};
use tachometer_support::input::json::{Json, Value};

/// Converts a JSON value to a sample value of the given `kind`. Returns `None` for `null`.
///
/// The caller prefixes an error message with the path of the value. The message therefore starts
/// with `:` or with further path steps, as in `.count: expected a number, found a list`.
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
            let (count, sum) = (numeric_member(value, "count")?, numeric_member(value, "sum")?);
            let pairs = read_pairs(value, "buckets", "le", "count")?;
            let mut histogram = ClassicHistogram {
                // NaN marks a missing count, which `complete_histogram` fills in.
                count: count.unwrap_or(f64::NAN),
                sum: scaled(sum),
                buckets: pairs.into_iter().map(|(bound, count)| (bound * scale, count)).collect(),
            };
            complete_histogram(&mut histogram);
            Ok(Some(SampleValue::Classic(histogram)))
        }
        SampleKind::Summary => {
            let count = numeric_member(value, "count")?;
            let sum = scaled(numeric_member(value, "sum")?);
            let pairs = read_pairs(value, "quantiles", "quantile", "value")?;
            let mut quantiles: Vec<_> =
                pairs.into_iter().map(|(quantile, value)| (quantile, value * scale)).collect();
            quantiles.sort_by(|a, b| a.0.total_cmp(&b.0));
            Ok(Some(SampleValue::Summary(SummaryValue { count, sum, quantiles })))
        }
        _ => Ok(Some(SampleValue::Number(number(value).map_err(expected_number_error)? * scale))),
    }
}

fn expected_number_error(found: String) -> String {
    format!(": expected a number, found {found}")
}

/// Converts a value to a number. The error describes what was found instead.
fn number(value: Json<'_>) -> Result<f64, String> {
    match value.value() {
        Value::Number(number) => number.as_f64().ok_or_else(|| number.to_string()),
        Value::Bool(flag) => Ok(f64::from(u8::from(flag))),
        Value::String(text) => parse_number(text),
        Value::Null => Err("null".to_owned()),
        Value::Array(_) => Err("a list".to_owned()),
        Value::Object(_) => Err("an object".to_owned()),
    }
}

fn parse_number(text: &str) -> Result<f64, String> {
    text.trim().parse().map_err(|_| excerpt(text, EXCERPT_CHARS))
}

/// Reads an optional numeric member of an object.
fn numeric_member(value: Json<'_>, name: &str) -> Result<Option<f64>, String> {
    let Some(object) = value.as_object() else {
        return Err(": expected an object with the parts of a distribution".to_owned());
    };
    let member = object.get(name).filter(|member| !member.is_null());
    member
        .map(number)
        .transpose()
        .map_err(|found| format!(".{name}{}", expected_number_error(found)))
}

/// Reads the member `name` as pairs of a bound and a count, or of a quantile and a value.
///
/// The member can be written as `{"0.1": 3}`, `[[0.1, 3]]` or `[{"le": 0.1, "count": 3}]`. In the
/// last form, `first_key` is `le` and `second_key` is `count`.
fn read_pairs(
    value: Json<'_>,
    name: &str,
    first_key: &str,
    second_key: &str,
) -> Result<Vec<(f64, f64)>, String> {
    let read_pair = |position: String,
                     bound: Option<Result<f64, String>>,
                     value: Option<Json<'_>>| {
        let (Some(bound), Some(value)) = (bound, value) else {
            return Err(format!(
                ".{name}[{position}]: expected two numbers, or an object with {first_key:?} and {second_key:?}"
            ));
        };
        let invalid = |found| format!(".{name}[{position}]{}", expected_number_error(found));
        match bound.map_err(invalid)? {
            bound if bound.is_nan() => Err(invalid("NaN".to_owned())),
            bound => Ok((bound, number(value).map_err(invalid)?)),
        }
    };
    let element = |(position, value): (usize, Json<'_>)| match value.as_array() {
        Some(mut items) => read_pair(position.to_string(), items.next().map(number), items.next()),
        None => {
            read_pair(position.to_string(), value.get(first_key).map(number), value.get(second_key))
        }
    };
    let member = |(key, value)| read_pair(format!("{key:?}"), Some(parse_number(key)), Some(value));
    match value.get(name).map(Json::value) {
        None | Some(Value::Null) => Ok(Vec::new()),
        Some(Value::Object(items)) => items.members().map(member).collect(),
        Some(Value::Array(items)) => items.enumerate().map(element).collect(),
        Some(_) => Err(format!(".{name}: expected a list or an object")),
    }
}
