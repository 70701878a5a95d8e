//! An encoder for each format, with a model of its receiver.

use super::decode::{self, Point};
use super::{Name, Samples};
use std::sync::Arc;
use tachometer::{
    CsvEncoder, Encoder, GraphiteEncoder, InfluxEncoder, JsonEncoder, OpenMetricsEncoder,
    OtlpEncoder, ProtobufEncoder, RemoteWriteEncoder, RemoteWriteVersion, Snapshot, StatsdEncoder,
    Temporality, TextEncoder,
};

/// Encodes a snapshot, reports to the encoder whether it was delivered (the `bool`), and decodes
/// the output.
type Transport = Box<dyn FnMut(&Arc<Snapshot>, bool) -> Vec<(Name, Point)>>;

/// A simulated receiver of one format.
pub(super) struct Receiver {
    format: &'static str,
    transport: Transport,
    model: Model,
    /// Whether the format carries the minimum and maximum of a histogram.
    has_extremes: bool,
    /// The samples that the receiver has stored so far.
    samples: Samples,
}

/// How a receiver keeps samples.
#[derive(Clone, Copy, PartialEq)]
enum Model {
    /// Each scrape response replaces the previous one.
    Scrape,
    /// A series stays until it is marked as ended.
    Stream,
    /// Increases are added up. Summaries are not compared, because they are not sent as increases.
    Deltas,
}

pub(super) fn receivers() -> Vec<Receiver> {
    use RemoteWriteVersion::{V1, V2};
    // The columns are `format`, `model`, `has_extremes` and `transport`.
    let all: Vec<(_, _, _, Transport)> = vec![
        ("text", Model::Scrape, false, stateless(TextEncoder::new(), decode::text)),
        ("OpenMetrics", Model::Scrape, false, stateless(OpenMetricsEncoder::new(), decode::text)),
        ("protobuf", Model::Scrape, false, stateless(ProtobufEncoder::new(), decode::protobuf)),
        ("Graphite", Model::Scrape, true, stateless(GraphiteEncoder::new(), decode::graphite)),
        ("Influx", Model::Scrape, true, stateless(InfluxEncoder::new(), decode::influx)),
        ("CSV", Model::Scrape, true, stateless(CsvEncoder::new(), decode::csv)),
        ("JSON", Model::Scrape, true, stateless(JsonEncoder::new(), decode::json)),
        ("remote write 1", Model::Stream, false, remote_write(V1)),
        ("remote write 2", Model::Stream, false, remote_write(V2)),
        ("OTLP", Model::Stream, true, otlp(OtlpEncoder::protobuf(), Temporality::Cumulative)),
        ("OTLP JSON", Model::Stream, true, otlp(OtlpEncoder::json(), Temporality::Cumulative)),
        ("OTLP delta", Model::Deltas, false, otlp(OtlpEncoder::protobuf(), Temporality::Delta)),
        ("OTLP JSON delta", Model::Deltas, false, otlp(OtlpEncoder::json(), Temporality::Delta)),
        ("DogStatsD", Model::Deltas, false, statsd(StatsdEncoder::new())),
        ("StatsD", Model::Deltas, false, statsd(StatsdEncoder::plain())),
    ];
    let receiver = |(format, model, has_extremes, transport)| Receiver {
        format,
        transport,
        model,
        has_extremes,
        samples: Samples::new(),
    };
    all.into_iter().map(receiver).collect()
}

fn stateless(
    mut encoder: impl Encoder + 'static,
    decode: fn(&[u8]) -> Vec<(Name, Point)>,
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
            encoder
                .encode_messages(snapshot, |it| points.extend(decode::remote_write(version, it)));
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
        let (format, model) = (self.format, self.model);
        let points = (self.transport)(snapshot, is_delivered);
        if !is_delivered {
            return;
        }
        let is_extreme = |name: &Name| ["size_min", "size_max"].contains(&name.0.as_str());
        // A scrape replaces all samples. Extremes always come from the latest request only.
        self.samples.retain(|name, _| model != Model::Scrape && !is_extreme(name));
        let mut seen = std::collections::BTreeSet::new();
        for (name, point) in points {
            assert!(seen.insert(name.clone()), "{format} has {name:?} twice");
            match point {
                _ if model == Model::Deltas && name.0.starts_with("wait") => {}
                Point::Value(value) if model == Model::Deltas => {
                    *self.samples.entry(name).or_default() += value;
                }
                Point::Value(value) => _ = self.samples.insert(name, value),
                Point::Ended => {
                    assert!(self.samples.remove(&name).is_some(), "{format} ends {name:?}");
                }
            }
        }
        let comparable = |all: &Samples, has_extremes: bool| {
            let mut all = all.clone();
            all.retain(|name, _| has_extremes || !is_extreme(name));
            // A delta of zero need not be sent.
            all.retain(|_, value| model != Model::Deltas || *value != 0.0);
            all
        };
        let expected = if model == Model::Deltas { total } else { live };
        let received = comparable(&self.samples, model != Model::Deltas);
        assert_eq!(received, comparable(expected, self.has_extremes), "{format}");
    }
}
