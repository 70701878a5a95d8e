//! An encoder for each format, with a model of its receiver.

use super::{SampleId, Samples, sample_id};
use crate::decode::transport::{Transport, otlp, remote_write, stateless, statsd};
use crate::decode::{self, Field, Point, Type};
use std::sync::Arc;
use tachometer::{
    CsvEncoder, GraphiteEncoder, InfluxEncoder, JsonEncoder, OpenMetricsEncoder, OtlpEncoder,
    ProtobufEncoder, RemoteWriteEncoder, RemoteWriteVersion, Snapshot, StatsdEncoder, Temporality,
    TextEncoder,
};

/// A simulated receiver of one format.
pub(super) struct Receiver {
    format: &'static str,
    transport: Transport,
    storage: Storage,
    /// Whether the format carries the minimum and maximum of a histogram.
    has_extremes: bool,
    /// Whether the format sends the bucket `+Inf`, which repeats the count.
    has_infinite_bucket: bool,
    /// Whether a point has the right type for the format.
    is_well_typed: fn(&Point) -> bool,
    /// The samples that the receiver has stored so far.
    samples: Samples,
}

/// How a receiver keeps samples.
#[derive(Clone, Copy, PartialEq)]
enum Storage {
    /// Each scrape response replaces the previous one.
    Scrape,
    /// A series stays until it is marked as ended.
    Stream,
    /// Increases are added up. Summaries are not compared, because they are not sent as increases.
    Deltas,
}

pub(super) fn receivers() -> Vec<Receiver> {
    let scrape = |format, transport| Receiver {
        format,
        transport,
        storage: Storage::Scrape,
        has_extremes: false,
        has_infinite_bucket: true,
        is_well_typed: |_| true,
        samples: Samples::new(),
    };
    let statistics = |format, transport| Receiver {
        has_extremes: true,
        has_infinite_bucket: false,
        ..scrape(format, transport)
    };
    let written = |format, version| Receiver {
        storage: Storage::Stream,
        is_well_typed: |point| match point.field {
            Field::Value => [Type::Unknown, type_of(&point.name)].contains(&point.kind),
            field => field == Field::Metadata && has_own_type(point),
        },
        ..scrape(format, remote_write(RemoteWriteEncoder::new(version).classic_histograms(false)))
    };
    let exported = |format, encoder, temporality| Receiver {
        storage: if temporality == Temporality::Delta { Storage::Deltas } else { Storage::Stream },
        has_extremes: temporality != Temporality::Delta,
        is_well_typed: |point| has_own_type(point) && point.unit.is_empty() && !point.is_integer,
        ..scrape(format, otlp(encoder, temporality))
    };
    let counted = |format, encoder| Receiver {
        storage: Storage::Deltas,
        ..scrape(format, counters(encoder))
    };
    vec![
        scrape("text", stateless(TextEncoder::new(), decode::text)),
        scrape("OpenMetrics", stateless(OpenMetricsEncoder::new(), decode::openmetrics)),
        Receiver {
            has_infinite_bucket: false,
            is_well_typed: has_own_type,
            ..scrape("protobuf", stateless(ProtobufEncoder::new(), decode::protobuf))
        },
        Receiver {
            has_infinite_bucket: true,
            ..statistics("Graphite", stateless(GraphiteEncoder::new(), decode::graphite))
        },
        Receiver {
            // InfluxDB rejects a field whose type changes.
            is_well_typed: |point| point.name != "spent_total" || !point.is_integer,
            ..statistics("Influx", stateless(InfluxEncoder::new(), decode::influx))
        },
        statistics("CSV", stateless(CsvEncoder::new(), decode::csv)),
        Receiver {
            is_well_typed: |point| ![Type::UpDownCounter, Type::Exponential].contains(&point.kind),
            ..statistics("JSON", stateless(JsonEncoder::new(), decode::json))
        },
        written("remote write 1", RemoteWriteVersion::V1),
        written("remote write 2", RemoteWriteVersion::V2),
        exported("OTLP", OtlpEncoder::protobuf(), Temporality::Cumulative),
        exported("OTLP JSON", OtlpEncoder::json(), Temporality::Cumulative),
        exported("OTLP delta", OtlpEncoder::protobuf(), Temporality::Delta),
        exported("OTLP JSON delta", OtlpEncoder::json(), Temporality::Delta),
        counted("DogStatsD", StatsdEncoder::new()),
        counted("StatsD", StatsdEncoder::plain()),
    ]
}

const TYPES: [(&str, Type); 3] =
    [("spent_total", Type::Counter), ("size", Type::Histogram), ("wait", Type::Summary)];

/// Returns the type of the metric to which a sample belongs.
fn type_of(sample: &str) -> Type {
    TYPES.iter().find(|(metric, _)| sample.starts_with(metric)).unwrap().1
}

/// Whether a point has the name and type of a whole metric.
fn has_own_type(point: &Point) -> bool {
    TYPES.contains(&(&point.name, point.kind))
}

/// Receives only the counters of StatsD.
fn counters(encoder: StatsdEncoder) -> Transport {
    let mut transport = statsd(encoder);
    Box::new(move |snapshot, is_delivered| {
        let mut points = transport(snapshot, is_delivered);
        points.retain(|point| point.kind == Type::Counter);
        for point in points.iter_mut().filter(|point| point.labels.is_empty()) {
            // Plain StatsD has no tags, so the labels are in the path, as in
            // `size_bucket.key.k0.le.0_5`.
            let path = point.name.replace("_Inf", "Inf");
            let parts = Vec::from_iter(path.split('.'));
            let label = |pair: &[&str]| (pair[0].to_owned(), pair[1].replace('_', "."));
            point.labels.extend(parts[1..].chunks(2).map(label));
            point.name = parts[0].to_owned();
        }
        points
    })
}

/// Returns the Prometheus sample that a point stands for. Metadata and the quantiles of a histogram
/// have none.
fn identify(point: &Point) -> Option<SampleId> {
    let (suffix, mut bound) = match point.field {
        Field::Metadata => return None,
        Field::Quantile(_) if point.kind != Type::Summary => return None,
        Field::Quantile(q) => ("", Some(q)),
        Field::Bucket(bound) => ("_bucket", Some(bound)),
        Field::Value => ("", None),
        Field::Count => ("_count", None),
        Field::Sum => ("_sum", None),
        Field::Min => ("_min", None),
        Field::Max => ("_max", None),
    };
    let mut key = "";
    for (label, value) in &point.labels {
        match label.as_str() {
            "key" => key = value,
            "le" | "quantile" if bound.is_none() => bound = Some(value.parse().unwrap()),
            _ => panic!("{point:?}"),
        }
    }
    Some(sample_id(&format!("{}{suffix}", point.name), key, bound))
}

impl Receiver {
    /// Sends `snapshot`, and compares the receiver's samples with the expected ones. `live` has the
    /// series of `snapshot`. `total` also has removed counters and histograms.
    pub(super) fn check(
        &mut self,
        snapshot: &Arc<Snapshot>,
        is_delivered: bool,
        live: &Samples,
        total: &Samples,
    ) {
        let (format, storage) = (self.format, self.storage);
        let points = (self.transport)(snapshot, is_delivered);
        if !is_delivered {
            return;
        }
        let is_extreme = |id: &SampleId| ["size_min", "size_max"].contains(&id.0.as_str());
        // A scrape replaces all samples. Extremes always come from the latest request only.
        self.samples.retain(|id, _| storage != Storage::Scrape && !is_extreme(id));
        let mut received_ids = std::collections::BTreeSet::new();
        for point in points {
            assert!((self.is_well_typed)(&point), "{format} has {point:?}");
            let Some(id) = identify(&point) else { continue };
            assert!(received_ids.insert(id.clone()), "{format} has {id:?} twice");
            if storage == Storage::Deltas && id.0.starts_with("wait") {
                continue;
            } else if point.is_ended {
                assert!(self.samples.remove(&id).is_some(), "{format} ends {id:?}");
            } else if storage == Storage::Deltas {
                *self.samples.entry(id).or_default() += point.value;
            } else {
                self.samples.insert(id, point.value);
            }
        }
        let comparable = |all: &Samples, has_extremes: bool| {
            let mut all = all.clone();
            all.retain(|id, _| has_extremes || !is_extreme(id));
            // A delta of zero need not be sent.
            all.retain(|_, value| storage != Storage::Deltas || *value != 0.0);
            all
        };
        let mut expected =
            comparable(if storage == Storage::Deltas { total } else { live }, self.has_extremes);
        expected.retain(|(.., bound), _| self.has_infinite_bucket || bound != "inf");
        assert_eq!(comparable(&self.samples, storage != Storage::Deltas), expected, "{format}");
    }
}
