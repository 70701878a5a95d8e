//! Fuzzes the parsers that import metrics from other programs. They read every scrape format, and
//! also arbitrary JSON. For JSON, a [`Mapping`] gives the paths of the values to import.
//!
//! Parsed samples must survive a round trip through a naive encoder. A mapping must find the same
//! values as a naive walk over the JSON tree.

use arbitrary::{Arbitrary, Result, Unstructured};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use tachometer::source::{Mapping, MetricMapping, PageFormat, SampleKind, SampleValue, Samples};

/// The raw input. Its first byte selects the format of the rest.
#[derive(Debug)]
pub struct Plan(Vec<u8>);

impl<'a> Arbitrary<'a> for Plan {
    fn arbitrary(input: &mut Unstructured<'a>) -> Result<Plan> {
        let len = input.len();
        Ok(Plan(input.bytes(len)?.to_vec()))
    }

    fn arbitrary_take_rest(input: Unstructured<'a>) -> Result<Plan> {
        Ok(Plan(input.take_rest().to_vec()))
    }
}

/// The bits of each value, by name and labels. NaNs are normalized.
type FlatSeries = BTreeMap<(String, Vec<(String, String)>), Vec<u64>>;

/// Runs one input.
pub fn run(plan: &Plan) {
    let Some((format, bytes)) = plan.0.split_first() else { return };
    let format = match format % 5 {
        0 => PageFormat::Text,
        1 => PageFormat::OpenMetrics,
        2 => PageFormat::Protobuf,
        3 => PageFormat::Json,
        _ => return check_mapping(bytes),
    };
    match Samples::parse(format, bytes) {
        Ok(samples) => {
            // The weight counts every series, and each bucket or quantile as a series too.
            assert!(samples.weight() >= samples.len());
            let original = flatten(&samples);
            let encoded = encode_text(&samples);
            let reparsed = Samples::parse(PageFormat::Text, encoded.as_bytes())
                .unwrap_or_else(|error| panic!("{error}\n{encoded}"));
            assert_eq!(flatten(&reparsed), original, "{encoded}");
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// Returns the name, labels and value of each numeric sample. Samples with an empty metric or label
/// name are left out, because the text format cannot represent them.
fn numbers(samples: &Samples) -> impl Iterator<Item = (&str, &[(String, String)], f64)> {
    fn has_label_names(labels: &[(String, String)]) -> bool {
        labels.iter().all(|label| !label.0.is_empty())
    }
    let families = samples.families.iter().filter(|family| !family.name.is_empty());
    families.flat_map(move |family| {
        family.series.iter().filter_map(|item| match item.value {
            SampleValue::Number(value) if has_label_names(&item.labels) => {
                Some((&*family.name, &item.labels[..], value))
            }
            _ => None,
        })
    })
}

fn flatten(samples: &Samples) -> FlatSeries {
    let mut flat = FlatSeries::new();
    for (name, labels, value) in numbers(samples) {
        // An empty label value is equivalent to no label.
        let labels = labels.iter().filter(|(_, value)| !value.is_empty()).cloned().collect();
        let bits = if value.is_nan() { f64::NAN.to_bits() } else { value.to_bits() };
        flat.entry((name.to_owned(), labels)).or_default().push(bits);
    }
    flat
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

/// Encodes the samples as text, with quoted names and no type lines.
fn encode_text(samples: &Samples) -> String {
    let mut encoded = String::new();
    for (name, labels, value) in numbers(samples) {
        let _ = write!(encoded, "{{{}", quoted(name));
        for (label, value) in labels {
            let _ = write!(encoded, ",{}={}", quoted(label), quoted(value));
        }
        let _ = writeln!(encoded, "}} {value:?}");
    }
    encoded
}

/// Reads `bytes` as JSON through a fixed mapping, and compares the result with the JSON tree.
fn check_mapping(bytes: &[u8]) {
    let metric = |name: &str, kind, path: &str| MetricMapping::new(name, kind, path).optional(true);
    let numbers = metric("numbers", SampleKind::Gauge, "a[*].b").label_path("of", "a[*].id");
    let mapping = Mapping::new([
        numbers,
        metric("histogram", SampleKind::Histogram, "h"),
        metric("summary", SampleKind::Summary, "s.*"),
    ])
    .expect("a mapping");
    let Ok(samples) = mapping.read(bytes) else { return };
    // Skip input that `serde_json` rejects. Unlike `serde_json`, a mapping accepts UTF-16 and byte
    // order marks.
    let Ok(tree) = serde_json::from_slice::<Value>(bytes) else { return };
    let elements: Vec<&Value> = match &tree["a"] {
        Value::Array(all) => all.iter().collect(),
        Value::Object(all) => all.values().collect(),
        _ => Vec::new(),
    };
    let present =
        elements.iter().filter(|item| item.get("b").is_some_and(|value| !value.is_null()));
    let mapped_series = &samples.families[0].series;
    assert_eq!(mapped_series.len(), present.clone().count());
    for (item, element) in mapped_series.iter().zip(present) {
        if let (Some(number), SampleValue::Number(value)) = (element["b"].as_f64(), &item.value) {
            assert_eq!(number, *value);
        }
        if let Some(text) = element["id"].as_str() {
            assert_eq!(item.label("of").unwrap_or_default(), text);
        }
    }
    for family in &samples.families[1..] {
        for item in &family.series {
            if let SampleValue::Classic(histogram) = &item.value {
                assert!(histogram.buckets.is_sorted_by(|a, b| a.0 < b.0));
                assert!(histogram.buckets.last().is_none_or(|last| last.0 == f64::INFINITY));
            }
        }
    }
}
