//! Parses a scrape response in any format, to check that it has every series and value.

use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value;
use prometheus::proto::{Metric, MetricFamily};
use prost::Message as _;

use super::workload::ScrapeKind;
use super::{Format, exposition};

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
        (Some(Format::Otlp), _) => count_and_sum(otlp_series(bytes).into_iter()),
    };
    assert_eq!(
        found,
        (scrape_kind.series(), total),
        "series, and the sum of their values or counts"
    );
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

/// Parses OTLP, and returns the value or count of each data point with the workload's two labels.
fn otlp_series(bytes: &[u8]) -> Vec<u64> {
    let request = ExportMetricsServiceRequest::decode(bytes).expect("an export request");
    let scopes = request.resource_metrics.iter().flat_map(|part| &part.scope_metrics);
    let mut values = Vec::new();
    for metric in scopes.flat_map(|scope| &scope.metrics) {
        match metric.data.as_ref().expect("data") {
            Data::Sum(sum) => {
                let points = sum.data_points.iter().filter(|point| point.attributes.len() == 2);
                values.extend(points.map(|point| match point.value.expect("a value") {
                    Value::AsInt(value) => value as u64,
                    Value::AsDouble(value) => value as u64,
                }));
            }
            Data::Histogram(histogram) => {
                let points = histogram.data_points.iter();
                let points = points.filter(|point| point.attributes.len() == 2);
                values.extend(points.map(|point| point.count));
            }
            Data::ExponentialHistogram(histogram) => {
                let points = histogram.data_points.iter();
                let points = points.filter(|point| point.attributes.len() == 2);
                values.extend(points.map(|point| point.count));
            }
            _ => {}
        }
    }
    values
}
