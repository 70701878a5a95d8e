//! Parses a scrape response in any format, to check that it has every series, value and bucket.

use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value;
use prometheus::proto::{Metric, MetricFamily};
use prost::Message as _;

use super::input::ScrapeKind;
use super::{Bounds, Format, exposition};

/// The field `schema` of Prometheus's `Histogram`, which only a native histogram has.
const SCHEMA_FIELD: u32 = 5;

/// The number of series, and the sum of their values or histogram counts.
type CountAndSum = (usize, u64);

/// Panics unless the response has all series, and their values or counts add up to `total`. A
/// `format` of `None` means Prometheus text.
pub fn check(scrape_kind: ScrapeKind, format: Option<Format>, bytes: &[u8], total: u64) {
    let value = |metric: &Metric| match scrape_kind {
        ScrapeKind::Counters => metric.get_counter().value() as u64,
        ScrapeKind::Histograms => metric.get_histogram().sample_count(),
    };
    let found = match (format, scrape_kind) {
        (None | Some(Format::OpenMetrics), ScrapeKind::Counters) => exposition::counters(bytes),
        (None | Some(Format::OpenMetrics), ScrapeKind::Histograms) => exposition::histograms(bytes),
        (Some(Format::Protobuf), _) => count_and_sum(prometheus_series(bytes).iter().map(value)),
        (Some(Format::Otlp), _) => count_and_sum(otlp_points(bytes).iter().map(|point| point.0)),
    };
    assert_eq!(
        found,
        (scrape_kind.series(), total),
        "series, and the sum of their values or counts"
    );
}

/// Panics unless every histogram in the response has the `expected` buckets.
pub fn check_buckets(format: Option<Format>, bytes: &[u8], expected: &Bounds) {
    let histograms: Vec<Bounds> = match (format, expected) {
        // Text has no exponential buckets.
        (None | Some(Format::OpenMetrics), Bounds::Exponential) => return,
        (None | Some(Format::OpenMetrics), _) => {
            exposition::bounds(bytes).into_iter().map(explicit).collect()
        }
        (Some(Format::Protobuf), _) => {
            prometheus_series(bytes).iter().map(prometheus_bounds).collect()
        }
        (Some(Format::Otlp), _) => {
            otlp_points(bytes).into_iter().filter_map(|point| point.1).collect()
        }
    };
    assert_eq!(histograms.len(), ScrapeKind::Histograms.series(), "histograms with buckets");
    for bounds in &histograms {
        assert_eq!(bounds, expected, "the buckets of a histogram");
    }
}

/// Leaves out the infinite bound, which only some formats and crates write.
fn explicit(bounds: impl IntoIterator<Item = f64>) -> Bounds {
    Bounds::Explicit(bounds.into_iter().filter(|bound| bound.is_finite()).collect())
}

fn prometheus_bounds(metric: &Metric) -> Bounds {
    let histogram = metric.get_histogram();
    // The message types of `prometheus` are older than native histograms.
    if histogram.special_fields.unknown_fields().get(SCHEMA_FIELD).is_some() {
        return Bounds::Exponential;
    }
    explicit(histogram.bucket.iter().map(|bucket| bucket.upper_bound()))
}

fn count_and_sum(values: impl Iterator<Item = u64>) -> CountAndSum {
    values.fold((0, 0), |(series, sum), value| (series + 1, sum + value))
}

/// Parses Prometheus protobuf, and returns the series that have two labels. These are the
/// workload's series, with `rpc` and `peer`, rather than a crate's internal metrics.
fn prometheus_series(bytes: &[u8]) -> Vec<Metric> {
    let mut input = protobuf::CodedInputStream::from_bytes(bytes);
    let mut series = Vec::new();
    while !input.eof().expect("bytes") {
        let family: MetricFamily = input.read_message().expect("a delimited metric family");
        let metrics = family.get_metric().iter();
        series.extend(metrics.filter(|metric| metric.get_label().len() == 2).cloned());
    }
    series
}

/// Parses OTLP, and returns the value or count of each data point with the workload's two labels,
/// and the buckets of those that are histograms.
fn otlp_points(bytes: &[u8]) -> Vec<(u64, Option<Bounds>)> {
    let request = ExportMetricsServiceRequest::decode(bytes).expect("an export request");
    let scopes = request.resource_metrics.iter().flat_map(|part| &part.scope_metrics);
    let mut values = Vec::new();
    for metric in scopes.flat_map(|scope| &scope.metrics) {
        match metric.data.as_ref().expect("data") {
            Data::Sum(sum) => {
                let points = sum.data_points.iter().filter(|point| point.attributes.len() == 2);
                values.extend(points.map(|point| match point.value.expect("a value") {
                    Value::AsInt(value) => (value as u64, None),
                    Value::AsDouble(value) => (value as u64, None),
                }));
            }
            Data::Histogram(histogram) => {
                let points = histogram.data_points.iter();
                let points = points.filter(|point| point.attributes.len() == 2);
                for point in points {
                    values.push((point.count, Some(explicit(point.explicit_bounds.clone()))));
                }
            }
            Data::ExponentialHistogram(histogram) => {
                let points = histogram.data_points.iter();
                let points = points.filter(|point| point.attributes.len() == 2);
                values.extend(points.map(|point| (point.count, Some(Bounds::Exponential))));
            }
            _ => {}
        }
    }
    values
}
