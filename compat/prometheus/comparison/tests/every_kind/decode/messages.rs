//! Decodes Prometheus protobuf, remote write and JSON.

use crate::catalogue::{Kind, Series};
use crate::samples::{Part, Samples, identify};
use tachometer::query::STALE_BITS;
use tachometer::{JsonSnapshot, JsonValue, RemoteWriteVersion};
use test_support::protobuf::{self, Histogram};

pub fn protobuf(body: &[u8]) -> Samples {
    let mut samples = Samples::default();
    for family in protobuf::families(body).unwrap() {
        for metric in family.metrics {
            let Some((series, part)) = identify(&family.name, &metric.labels) else { continue };
            // Indexed by the number of the protobuf enum `MetricType`.
            let type_names = ["counter", "gauge", "summary", "untyped", "histogram"];
            assert_eq!(type_names[family.kind as usize], series.0.kind.prometheus_type());
            if let Some(histogram) = metric.histogram {
                add_histogram(&mut samples, series, &histogram);
            } else if let Some(summary) = metric.summary {
                samples.add_totals(series, summary.count, summary.sum);
                for (q, value) in summary.quantiles {
                    samples.add(series, Part::quantile(q), value);
                }
            } else {
                samples.add(series, part, metric.counter.xor(metric.gauge).unwrap());
            }
        }
    }
    samples
}

pub fn remote_write(version: RemoteWriteVersion, message: &[u8], samples: &mut Samples) {
    let request = match version {
        RemoteWriteVersion::V1 => protobuf::request_v1(message),
        RemoteWriteVersion::V2 => protobuf::request_v2(message),
    };
    for sent in request.unwrap().series {
        let Some((series, part)) = identify(sent.name(), &sent.labels) else { continue };
        match (&sent.samples[..], &sent.histograms[..]) {
            // A stale marker, which is a special NaN, marks the series as ended.
            ([(value, ..)], []) | ([], [Histogram { sum: value, .. }])
                if value.to_bits() == STALE_BITS =>
            {
                samples.ended.insert(series);
            }
            ([(value, ..)], []) => samples.add(series, part, *value),
            ([], [histogram]) => add_histogram(samples, series, histogram),
            _ => panic!("{sent:?}"),
        }
    }
}

fn add_histogram(samples: &mut Samples, series: Series, histogram: &Histogram) {
    samples.add_totals(series, histogram.count, histogram.sum);
    for (bound, count) in &histogram.classic {
        samples.add(series, Part::bucket(*bound), *count as f64);
    }
    // Only an HDR histogram has native (exponential) buckets, which must hold all of its values.
    let native =
        histogram.zero_count + histogram.native.iter().map(|(_, count)| count).sum::<u64>();
    let expected = if series.0.kind == Kind::Hdr { histogram.count } else { 0 };
    assert_eq!(native, expected, "the values in the native buckets of {series:?}");
}

pub fn json(body: &[u8]) -> Samples {
    let mut samples = Samples::default();
    for family in JsonSnapshot::parse(body).unwrap().families {
        for parsed in family.series {
            let Some((series, part)) = identify(&family.name, &parsed.labels) else { continue };
            match (series.0.kind, parsed.value) {
                (Kind::Counter | Kind::Summary, JsonValue::Counter(value)) => {
                    samples.add(series, part, value as f64);
                }
                (Kind::UpDownCounter, JsonValue::UpDownCounter(value)) => {
                    samples.add(series, part, value as f64);
                }
                (Kind::FloatCounter, JsonValue::FloatCounter(value))
                | (Kind::Gauge | Kind::IntGauge | Kind::Summary, JsonValue::Gauge(value)) => {
                    samples.add(series, part, value);
                }
                (_, JsonValue::Histogram(histogram)) => samples.add_histogram(series, &histogram),
                (_, other) => panic!("{series:?} is {other:?}"),
            }
        }
    }
    samples
}
