//! Encodes snapshots in each format, and compares the decoded samples with the model.

use crate::catalogue::Kind;
use crate::expected::{self, compare};
use crate::model::{self, State};
use crate::samples::{Part, Samples};
use crate::{received, snapshots};
use std::collections::BTreeSet;
use std::sync::Arc;
use tachometer::{
    CsvEncoder, GraphiteEncoder, InfluxEncoder, JsonEncoder, OpenMetricsEncoder, OtlpEncoder,
    ProtobufEncoder, RemoteWriteEncoder, RemoteWriteVersion, Snapshot, StatsdEncoder, Temporality,
    TextEncoder,
};
use test_support::decode::transport::{Transport, otlp, remote_write, stateless, statsd};
use test_support::decode::{self, Point};

/// Converts the points of a format to samples.
type Convert = fn(&[Point]) -> Samples;
/// Selects samples by the kind of their metric and by their part.
type Selector = fn(Kind, Part) -> bool;

/// A simulated backend that receives one export format.
pub struct Receiver {
    format: &'static str,
    transport: Transport,
    convert: Convert,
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
    let new = Receiver::new;
    let lines = |receiver| Receiver { omits_nan: true, ..receiver };
    let stream = |receiver| Receiver { marks_ended_series: true, ..receiver };
    let exported = |format, encoder, temporality| {
        new(format, otlp(encoder, temporality), received::otlp, otlp_has_part)
    };
    let delta = |format, encoder| Receiver {
        is_increase: |kind, _| kind.is_cumulative(),
        ..exported(format, encoder, Temporality::Delta)
    };
    let openmetrics = stateless(OpenMetricsEncoder::new(), decode::openmetrics);
    let protobuf = stateless(ProtobufEncoder::new(), decode::protobuf);
    let json = stateless(JsonEncoder::new(), decode::json);
    let csv = stateless(CsvEncoder::new(), decode::csv);
    let influx = stateless(InfluxEncoder::new(), decode::influx);
    let graphite = stateless(GraphiteEncoder::new(), decode::graphite);
    let statsd = statsd(StatsdEncoder::new());
    let v1 = remote_write(RemoteWriteEncoder::new(RemoteWriteVersion::V1).classic_histograms(true));
    let v2 = remote_write(RemoteWriteEncoder::new(RemoteWriteVersion::V2));
    vec![
        new("text", stateless(TextEncoder::new(), decode::text), received::text, text_has_part),
        new("OpenMetrics", openmetrics, received::openmetrics, text_has_part),
        new("protobuf", protobuf, received::protobuf, |kind, part| {
            text_has_part(kind, part) && part != Part::InfiniteBucket
        }),
        new("JSON", json, received::json, snapshots::has_part),
        new("CSV", csv, received::untyped, snapshots::has_part),
        lines(new("Influx", influx, received::influx, snapshots::has_part)),
        lines(new("Graphite", graphite, received::untyped, |kind, part| {
            kind == Kind::Explicit || snapshots::has_part(kind, part)
        })),
        Receiver {
            is_increase: |kind, part| kind.is_cumulative() || part == Part::Count,
            ..lines(new("StatsD", statsd, received::statsd, |kind, part| match kind {
                Kind::Hdr => part == Part::Count,
                _ => text_has_part(kind, part),
            }))
        },
        stream(new("remote write 1.0", v1, received::remote_write, text_has_part)),
        stream(new("remote write 2.0", v2, received::remote_write, |kind, part| match kind {
            Kind::Hdr => matches!(part, Part::Count | Part::Sum),
            _ => text_has_part(kind, part),
        })),
        stream(exported("OTLP", OtlpEncoder::protobuf(), Temporality::Cumulative)),
        stream(exported("OTLP JSON", OtlpEncoder::json(), Temporality::Cumulative)),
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
    fn new(
        format: &'static str,
        transport: Transport,
        convert: Convert,
        has_part: Selector,
    ) -> Receiver {
        Receiver {
            format,
            transport,
            convert,
            has_part,
            is_increase: |_, _| false,
            omits_nan: false,
            marks_ended_series: false,
            delivered: State::new(),
        }
    }

    /// Sends `snapshot`. If it is delivered, compares what arrives with the model's `state`.
    pub fn check(&mut self, snapshot: &Arc<Snapshot>, state: &State, is_delivered: bool) {
        let actual = (self.convert)(&(self.transport)(snapshot, is_delivered));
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
