//! Fuzzes the parser for the responses of a query backend, such as Prometheus. The parser must
//! return the query's result, or an error with a reason.
//!
//! The oracle reads each accepted response as a JSON tree and must find the same result.

use serde_json::Value;
use tachometer::backend::parse_answer;
use tachometer::query::{Answer, Labels, Sample};

/// A query result in a form that can be compared. Each series has three parts: its labels, its
/// float samples as `(time in milliseconds, bits of the value)`, and its number of histograms.
type FlatSeries = Vec<(Labels, Vec<(i64, u64)>, usize)>;

/// Runs one input.
pub fn run(text: &str) {
    match parse_answer(text) {
        Ok(result) => {
            let tree: Value =
                serde_json::from_str(text).expect("an accepted response is valid JSON");
            assert_eq!(tree["status"], "success");
            let kind = match &result {
                Answer::Scalar { .. } => "scalar",
                Answer::Text { .. } => "string",
                Answer::Vector(_) => "vector",
                Answer::Matrix(_) => "matrix",
            };
            assert_eq!(tree["data"]["resultType"], kind);
            assert_eq!(flatten_result(&result), flatten_json(&tree["data"]), "{text}");
        }
        Err(reason) => assert!(!reason.is_empty()),
    }
}

/// Returns the bits of `value`. All NaNs give the same bits, so that they compare equal.
fn bits(value: f64) -> u64 {
    if value.is_nan() { f64::NAN.to_bits() } else { value.to_bits() }
}

fn flatten_result(result: &Answer) -> FlatSeries {
    match result {
        Answer::Scalar { time_ms, value } => {
            vec![(Labels::empty(), vec![(*time_ms, bits(*value))], 0)]
        }
        // Only the time of a string is compared. The value 0 is a placeholder.
        Answer::Text { time_ms, .. } => vec![(Labels::empty(), vec![(*time_ms, 0)], 0)],
        Answer::Vector(samples) => samples
            .iter()
            .map(|sample| match &sample.value {
                Sample::Float(value) => {
                    (sample.labels.clone(), vec![(sample.time_ms, bits(*value))], 0)
                }
                Sample::Histogram(_) => (sample.labels.clone(), Vec::new(), 1),
            })
            .collect(),
        Answer::Matrix(ranges) => ranges
            .iter()
            .map(|range| {
                assert!(range.floats.is_sorted_by(|a, b| a.0 < b.0), "times rise");
                assert!(range.histograms.is_sorted_by(|a, b| a.0 < b.0), "times rise");
                let floats = range.floats.iter().map(|(time, value)| (*time, bits(*value)));
                (range.labels.clone(), floats.collect(), range.histograms.len())
            })
            .collect(),
    }
}

/// Converts `[seconds, "value"]` to a time in milliseconds and the bits of the value.
fn point(value: &Value) -> (i64, u64) {
    let time = (value[0].as_f64().expect("a time") * 1000.0).round() as i64;
    (time, bits(value[1].as_str().expect("a text").parse().expect("a number")))
}

fn flatten_json(data: &Value) -> FlatSeries {
    let result = &data["result"];
    let entries = result.as_array().expect("a list");
    match data["resultType"].as_str() {
        Some("scalar") => return vec![(Labels::empty(), vec![point(result)], 0)],
        Some("string") => {
            let time = (result[0].as_f64().expect("a time") * 1000.0).round() as i64;
            return vec![(Labels::empty(), vec![(time, 0)], 0)];
        }
        _ => {}
    }
    let series = |entry: &Value| {
        let pair = |(name, value): (&String, &Value)| {
            (name.clone(), value.as_str().expect("a label").to_owned())
        };
        let labels = Labels::new(entry["metric"].as_object().expect("labels").iter().map(pair));
        let is_vector = data["resultType"] == "vector";
        let list = |name: &str| entry[name].as_array().cloned().unwrap_or_default();
        let (floats, histograms) = if is_vector {
            let non_null = |name: &str| entry.get(name).filter(|value| !value.is_null());
            (
                non_null("value").into_iter().map(point).collect(),
                non_null("histogram").iter().count(),
            )
        } else {
            (list("values").iter().map(point).collect(), list("histograms").len())
        };
        (labels, floats, histograms)
    };
    entries.iter().map(series).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_with_a_byte_order_mark_agrees_with_the_oracle() {
        let json = r#"{"status":"success","data":{"resultType":"scalar","result":[1,"2"]}}"#;
        let text = format!("\u{feff}{json}");
        assert!(parse_answer(json).is_ok() && parse_answer(&text).is_err());
        run(json);
        run(&text);
    }
}
