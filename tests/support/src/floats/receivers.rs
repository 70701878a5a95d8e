//! An encoder for each format, with a model of its receiver.

use super::decode::{self, Point};
use super::{SampleId, Samples};
use std::sync::Arc;
use tachometer::{
    CsvEncoder, Encoder, GraphiteEncoder, InfluxEncoder, JsonEncoder, OpenMetricsEncoder,
    OtlpEncoder, ProtobufEncoder, RemoteWriteEncoder, RemoteWriteVersion, Snapshot, StatsdEncoder,
    Temporality, TextEncoder,
};

/// Encodes a snapshot and decodes the output. The `bool` is whether the encoder should treat the
/// output as delivered.
type Transport = Box<dyn FnMut(&Arc<Snapshot>, bool) -> Vec<(SampleId, Point)>>;

/// A simulated receiver of one format.
pub(super) struct Receiver {
    format: &'static str,
    transport: Transport,
    storage: Storage,
    /// Whether the format carries the minimum and maximum of a histogram.
    has_extremes: bool,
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
    use RemoteWriteVersion::{V1, V2};
    // The columns are `format`, `storage`, `has_extremes` and `transport`.
    let all: Vec<(_, _, _, Transport)> = vec![
        ("text", Storage::Scrape, false, stateless(TextEncoder::new(), decode::text)),
        ("OpenMetrics", Storage::Scrape, false, stateless(OpenMetricsEncoder::new(), decode::text)),
        ("protobuf", Storage::Scrape, false, stateless(ProtobufEncoder::new(), decode::protobuf)),
        ("Graphite", Storage::Scrape, true, stateless(GraphiteEncoder::new(), decode::graphite)),
        ("Influx", Storage::Scrape, true, stateless(InfluxEncoder::new(), decode::influx)),
        ("CSV", Storage::Scrape, true, stateless(CsvEncoder::new(), decode::csv)),
        ("JSON", Storage::Scrape, true, stateless(JsonEncoder::new(), decode::json)),
        ("remote write 1", Storage::Stream, false, remote_write(V1)),
        ("remote write 2", Storage::Stream, false, remote_write(V2)),
        ("OTLP", Storage::Stream, true, otlp(OtlpEncoder::protobuf(), Temporality::Cumulative)),
        ("OTLP JSON", Storage::Stream, true, otlp(OtlpEncoder::json(), Temporality::Cumulative)),
        ("OTLP delta", Storage::Deltas, false, otlp(OtlpEncoder::protobuf(), Temporality::Delta)),
        ("OTLP JSON delta", Storage::Deltas, false, otlp(OtlpEncoder::json(), Temporality::Delta)),
        ("DogStatsD", Storage::Deltas, false, statsd(StatsdEncoder::new())),
        ("StatsD", Storage::Deltas, false, statsd(StatsdEncoder::plain())),
    ];
    let receiver = |(format, storage, has_extremes, transport)| Receiver {
        format,
        transport,
        storage,
        has_extremes,
        samples: Samples::new(),
    };
    all.into_iter().map(receiver).collect()
}

fn stateless(
    mut encoder: impl Encoder + 'static,
    decode: fn(&[u8]) -> Vec<(SampleId, Point)>,
) -> Transport {
    Box::new(move |snapshot, _| decode(&encoder.to_vec(snapshot)))
}

fn remote_write(version: RemoteWriteVersion) -> Transport {
    let mut encoder = RemoteWriteEncoder::new(version);
    Box::new(move |snapshot, is_delivered| {
        let mut points = Vec::new();
        // Do not encode a request that is lost. The encoder marks the end of a series only once,
        // and there is no pusher here to resend a lost marker.
        if is_delivered {
            encoder.encode_messages(snapshot, |message| {
                points.extend(decode::remote_write(version, message))
            });
        }
        points
    })
}

fn otlp(encoder: OtlpEncoder, temporality: Temporality) -> Transport {
    let mut encoder = encoder.temporality(temporality);
    Box::new(move |snapshot, is_delivered| {
        let body = encoder.to_vec(snapshot);
        if is_delivered {
            encoder.commit();
        } else {
            encoder.rollback();
        }
        decode::otlp(encoder.content_type(), &body)
    })
}

fn statsd(mut encoder: StatsdEncoder) -> Transport {
    Box::new(move |snapshot, is_delivered| {
        let lines = encoder.to_vec(snapshot);
        if is_delivered {
            encoder.acknowledge(snapshot);
        }
        decode::statsd(&lines)
    })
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
        for (id, point) in points {
            assert!(received_ids.insert(id.clone()), "{format} has {id:?} twice");
            match point {
                _ if storage == Storage::Deltas && id.0.starts_with("wait") => {}
                Point::Value(value) if storage == Storage::Deltas => {
                    *self.samples.entry(id).or_default() += value;
                }
                Point::Value(value) => _ = self.samples.insert(id, value),
                Point::Ended => {
                    assert!(self.samples.remove(&id).is_some(), "{format} ends {id:?}");
                }
            }
        }
        let comparable = |all: &Samples, has_extremes: bool| {
            let mut all = all.clone();
            all.retain(|id, _| has_extremes || !is_extreme(id));
            // A delta of zero need not be sent.
            all.retain(|_, value| storage != Storage::Deltas || *value != 0.0);
            all
        };
        let expected = if storage == Storage::Deltas { total } else { live };
        let received = comparable(&self.samples, storage != Storage::Deltas);
        assert_eq!(received, comparable(expected, self.has_extremes), "{format}");
    }
}
