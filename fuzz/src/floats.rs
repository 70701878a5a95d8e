//! Fuzzes float counters, float histograms and summaries. The values decoded from each export
//! format must match a simple model ([`test_support::floats`]), and the strict parsers must accept
//! the text and OpenMetrics output. Arbitrary fields in a version 2 JSON snapshot must give an
//! error or a consistent histogram.

use arbitrary::Arbitrary;
use tachometer::{
    Encoder, HistogramSnapshot, JsonSnapshot, JsonValue, OpenMetricsEncoder, Precision,
    TextEncoder, Unit,
};
use test_support::floats::{self, BOUNDS, Operation};
use test_support::{openmetrics, text_format};

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    /// An index into `BOUNDS`.
    bounds: u8,
    document: Document,
    /// For each operation: a byte that selects its kind, a byte that selects the series, and the
    /// value to record, in units of 0.25.
    operations: Vec<(u8, u8, i8)>,
}

/// The fields of a float histogram in JSON.
#[derive(Arbitrary, Debug)]
struct Document {
    /// Bounds and cumulative counts.
    buckets: Vec<(i8, u8)>,
    /// Whether to sort the bounds and the counts, which makes a valid histogram more likely.
    is_sorted: bool,
    count: u64,
    sum: f64,
}

/// Operations beyond this limit are ignored.
const MAX_OPERATIONS: usize = 48;

/// Runs one input.
pub fn run(plan: &Plan) {
    let operation = |&(kind, key, value): &(u8, u8, i8)| match kind % 8 {
        0 | 1 => Operation::Add(key, value as u8),
        2 | 3 => Operation::Observe(key, value),
        4 => Operation::Summarize(key, value),
        5 => Operation::Remove(key),
        _ => Operation::Send(value >= 0),
    };
    let operations = Vec::from_iter(plan.operations.iter().take(MAX_OPERATIONS).map(operation));
    let mut text = TextEncoder::new();
    let mut open_metrics = OpenMetricsEncoder::new();
    floats::run(BOUNDS[usize::from(plan.bounds) % BOUNDS.len()], &operations, |snapshot| {
        text_format::read(&text.to_vec(snapshot)).expect("valid text");
        openmetrics::read(&open_metrics.to_vec(snapshot)).expect("valid OpenMetrics");
    });
    plan.document.check();
}

impl Document {
    /// Writes the fields into a JSON snapshot, which must parse if and only if they are valid.
    fn check(&self) {
        let (mut bounds, mut counts): (Vec<i8>, Vec<u8>) = self.buckets.iter().copied().unzip();
        if self.is_sorted {
            bounds.sort_unstable();
            counts.sort_unstable();
        }
        // The format also requires HDR buckets, called the detail. Leave them empty.
        let detail = HistogramSnapshot::empty(Precision::Two, Unit::None).to_hdr_v2();
        let detail = base64::Engine::encode(&base64::prelude::BASE64_STANDARD, detail);
        let sum = if self.sum.is_finite() { self.sum.into() } else { serde_json::json!("NaN") };
        let value = serde_json::json!({
            "count": self.count.to_string(), "sum": sum, "cumulative": counts,
            "detail": {"count": 0, "sum": "0", "hdr": detail},
        });
        let document = serde_json::json!({
            "format": "tachometer", "version": 2, "generation": 1, "unix_time_ns": "0",
            "complete": true, "moving_shards": 0, "rejected": [],
            "families": [{
                "name": "a", "type": "float_histogram", "unit": "billionths", "help": "",
                "bounds": bounds, "series": [{"labels": {}, "created_ns": "0", "value": value}],
            }],
        });
        let is_valid = bounds.is_sorted_by(|a, b| a < b)
            && bounds.len() <= tachometer::limits::MAX_ADAPTER_BUCKETS
            && counts.iter().map(|count| u64::from(*count)).chain([self.count]).is_sorted()
            && self.count <= tachometer::limits::MAX_JSON_COUNT;
        let parsed = JsonSnapshot::parse(document.to_string().as_bytes());
        assert_eq!(parsed.is_ok(), is_valid, "{parsed:?}");
        let Ok(parsed) = parsed else { return };
        let JsonValue::Histogram(histogram) = &parsed.families[0].series[0].value else {
            panic!("{parsed:?}")
        };
        assert_eq!((histogram.count(), histogram.min(), histogram.max()), (self.count, None, None));
        // Adding the histogram to itself and subtracting it again must restore the counts.
        let mut doubled = histogram.clone();
        doubled.merge(histogram).expect("the same bounds");
        let restored = doubled.since(histogram).expect("the same bounds");
        let restored = restored.explicit().expect("explicit buckets").cumulative();
        assert!(restored.iter().copied().eq(counts.into_iter().map(u64::from)));
    }
}
