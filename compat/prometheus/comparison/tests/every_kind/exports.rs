//! Encodes snapshots in each format, and compares the decoded samples with the model.

use crate::catalogue::Kind;
use crate::expected::{self, compare};
use crate::model::{self, State};
use crate::samples::{Part, Samples};
use crate::{decode, snapshots};
use std::collections::BTreeSet;
use std::sync::Arc;
use tachometer::{
    CsvEncoder, Encoder, GraphiteEncoder, InfluxEncoder, JsonEncoder, OpenMetricsEncoder,
    OtlpEncoder, ProtobufEncoder, RemoteWriteEncoder, RemoteWriteVersion, Snapshot, StatsdEncoder,
    Temporality, TextEncoder,
};

/// Encodes a snapshot and decodes the output. The `bool` tells the encoder whether the output
/// counts as delivered.
type Transport = Box<dyn FnMut(&Arc<Snapshot>, bool) -> Samples>;
/// Selects samples by the kind of their metric and by their part.
type Selector = fn(Kind, Part) -> bool;

/// A simulated backend that receives one export format.
pub struct Receiver {
    format: &'static str,
    transport: Transport,
    /// The samples that the format has.
    has_part: Selector,
    /// The samples that are sent as increases since the last delivery.
    is_increase: Selector,
    /// Whether the format leaves out samples whose value is NaN.
    omits_nan: bool,
    /// Whether the format sends a marker when a series has ended.
    marks_ended_series: bool,
    /// The model's state at the last delivery.
    delivered: State,
}

pub fn receivers() -> Vec<Receiver> {
    let text = |format, transport| Receiver::new(format, transport, text_has_part);
    let lines = |format, transport, has_part| Receiver {
        omits_nan: true,
        ..Receiver::new(format, transport, has_part)
    };
    let stream = |format, transport, has_part| Receiver {
        marks_ended_series: true,
        ..Receiver::new(format, transport, has_part)
    };
    let delta = |format, encoder| Receiver {
        is_increase: |kind, _| kind.is_cumulative(),
        ..Receiver::new(format, otlp(encoder, Temporality::Delta), otlp_has_part)
    };
    let classic = RemoteWriteEncoder::new(RemoteWriteVersion::V1).classic_histograms(true);
    let native = RemoteWriteEncoder::new(RemoteWriteVersion::V2);
    vec![
        text("text", stateless(TextEncoder::new(), decode::text)),
        text("OpenMetrics", stateless(OpenMetricsEncoder::new(), decode::text)),
        Receiver::new(
            "protobuf",
            stateless(ProtobufEncoder::new(), decode::protobuf),
            |kind, part| text_has_part(kind, part) && part != Part::InfiniteBucket,
        ),
        Receiver::new("JSON", stateless(JsonEncoder::new(), decode::json), snapshots::has_part),
        Receiver::new("CSV", stateless(CsvEncoder::new(), decode::csv), snapshots::has_part),
        lines(
            "Influx",
            stateless(InfluxEncoder::new(), decode::influx),
            snapshots::has_part as Selector,
        ),
        lines("Graphite", stateless(GraphiteEncoder::new(), decode::graphite), |kind, part| {
            kind == Kind::Explicit || snapshots::has_part(kind, part)
        }),
        Receiver {
            is_increase: |kind, part| kind.is_cumulative() || part == Part::Count,
            ..lines("StatsD", statsd(), |kind, part| match kind {
                Kind::Hdr => part == Part::Count,
                _ => text_has_part(kind, part),
            })
        },
        stream("remote write 1.0", remote_write(classic), text_has_part as Selector),
        stream("remote write 2.0", remote_write(native), |kind, part| match kind {
            Kind::Hdr => matches!(part, Part::Count | Part::Sum),
            _ => text_has_part(kind, part),
        }),
        stream("OTLP", otlp(OtlpEncoder::protobuf(), Temporality::Cumulative), otlp_has_part),
        stream("OTLP JSON", otlp(OtlpEncoder::json(), Temporality::Cumulative), otlp_has_part),
        delta("OTLP delta", OtlpEncoder::protobuf()),
        delta("OTLP JSON delta", OtlpEncoder::json()),
    ]
}

/// Whether the Prometheus text format has this part.
fn text_has_part(kind: Kind, part: Part) -> bool {
    kind == Kind::Summary || !matches!(part, Part::Min | Part::Max | Part::Quantile(_))
}

/// Whether OTLP has this part.
fn otlp_has_part(kind: Kind, part: Part) -> bool {
    match part {
        Part::Bucket(_) | Part::InfiniteBucket => kind == Kind::Explicit,
        Part::Quantile(_) => kind == Kind::Summary,
        _ => true,
    }
}

impl Receiver {
    fn new(format: &'static str, transport: Transport, has_part: Selector) -> Receiver {
        Receiver {
            format,
            transport,
            has_part,
            is_increase: |_, _| false,
            omits_nan: false,
            marks_ended_series: false,
            delivered: State::new(),
        }
    }

    /// Sends `snapshot`. If it is delivered, compares what arrives with the model's `state`.
    pub fn check(&mut self, snapshot: &Arc<Snapshot>, state: &State, is_delivered: bool) {
        let actual = (self.transport)(snapshot, is_delivered);
        if !is_delivered {
            return;
        }
        let mut expected = expected::for_state(state);
        expected.retain(|((metric, _), part), _| !(self.is_increase)(metric.kind, *part));
        for (series, increase) in model::increases(&self.delivered, state) {
            if (self.is_increase)(series.0.kind, Part::Count) {
                let samples = expected::for_increase(series, &increase).into_iter();
                expected.extend(
                    samples.filter(|((_, part), _)| (self.is_increase)(series.0.kind, *part)),
                );
            }
        }
        for allowed in expected.values_mut().filter(|allowed| allowed.may_be_nan && self.omits_nan)
        {
            allowed.may_be_nan = false;
            allowed.may_be_missing = true;
        }
        compare(self.format, &actual, expected, self.has_part);
        if self.marks_ended_series {
            let ended = self.delivered.keys().filter(|series| !state.contains_key(series));
            let ended: BTreeSet<_> = ended.copied().collect();
            assert_eq!(actual.ended, ended, "the series that {} marks as ended", self.format);
        }
        self.delivered.clone_from(state);
    }
}

/// Returns a transport for a format whose output does not depend on earlier deliveries.
fn stateless(mut encoder: impl Encoder + 'static, decode: fn(&[u8]) -> Samples) -> Transport {
    Box::new(move |snapshot, _| decode(&encoder.to_vec(snapshot)))
}

fn remote_write(mut encoder: RemoteWriteEncoder) -> Transport {
    Box::new(move |snapshot, is_delivered| {
        let (mut samples, version) = (Samples::default(), encoder.version());
        // Do not encode a request that is lost, because the encoder would not resend its markers
        // for ended series.
        if is_delivered {
            encoder.encode_messages(snapshot, |message| {
                decode::remote_write(version, message, &mut samples)
            });
        }
        samples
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

fn statsd() -> Transport {
    let mut encoder = StatsdEncoder::new();
    Box::new(move |snapshot, is_delivered| {
        let lines = encoder.to_vec(snapshot);
        if is_delivered {
            encoder.acknowledge(snapshot);
        }
        decode::statsd(&lines)
    })
}
