//! Adapts each encoder to a common interface for reporting delivery and printing output as text.

use super::wire;
use base64::Engine as _;
use hdrhistogram::serialization::Deserializer;
use std::sync::Arc;
use std::time::Duration;
use tachometer::{
    CsvEncoder, Encoder, GraphiteEncoder, InfluxEncoder, JsonEncoder, OpenMetricsEncoder,
    OtlpEncoder, ProtobufEncoder, RemoteWriteEncoder, RemoteWriteRequests, RemoteWriteVersion,
    Snapshot, StatsdEncoder, Temporality, TextEncoder,
};

pub(super) trait Format {
    /// Encodes `snapshot`, reports to the encoder whether it was delivered, and returns the output
    /// as text.
    fn send(&mut self, snapshot: &Arc<Snapshot>, is_delivered: bool) -> String;

    /// Returns the final message of a sender that stops at `time`, if the format has one.
    fn stop(&mut self, _time: Duration) -> Option<String> {
        None
    }
}

/// The name of a golden file, and the format of its contents.
pub(super) type NamedFormat = (&'static str, Box<dyn Format>);

/// The formats whose output depends on one snapshot alone.
pub(super) fn stateless() -> Vec<NamedFormat> {
    vec![
        ("text", boxed(TextEncoder::new())),
        ("openmetrics", boxed(OpenMetricsEncoder::new().created(true))),
        ("protobuf", Box::new(ProtobufEncoder::new())),
        ("graphite", boxed(GraphiteEncoder::new())),
        ("influx", boxed(InfluxEncoder::new().with_buckets(true))),
        ("csv", boxed(CsvEncoder::new().with_hdr(true))),
        ("json", boxed(JsonEncoder::new())),
    ]
}

/// The formats whose output also depends on earlier sends.
pub(super) fn stateful() -> Vec<NamedFormat> {
    use RemoteWriteVersion::{V1, V2};
    let otlp = |encoder: OtlpEncoder, temporality| -> Box<dyn Format> {
        Box::new(encoder.resource("service.name", "golden").unwrap().temporality(temporality))
    };
    vec![
        ("remote-write-1", Box::new(RemoteWriteEncoder::new(V1).classic_histograms(false))),
        ("remote-write-1-classic", Box::new(RemoteWriteEncoder::new(V1).classic_histograms(true))),
        ("remote-write-2", Box::new(RemoteWriteEncoder::new(V2))),
        ("otlp-cumulative", otlp(OtlpEncoder::protobuf(), Temporality::Cumulative)),
        ("otlp-delta", otlp(OtlpEncoder::protobuf(), Temporality::Delta)),
        ("otlp-delta-json", otlp(OtlpEncoder::json(), Temporality::Delta)),
        ("statsd", Box::new(StatsdEncoder::new())),
        ("statsd-plain", Box::new(StatsdEncoder::plain())),
        ("statsd-whole", Box::new(StatsdEncoder::new().distributions().whole_counters())),
        ("graphite-push", boxed_for_push(GraphiteEncoder::new())),
        ("influx-push", boxed_for_push(InfluxEncoder::new())),
    ]
}

/// An encoder that needs no delivery reports.
struct PlainEncoder<E>(E);

fn boxed(encoder: impl Encoder + 'static) -> Box<dyn Format> {
    Box::new(PlainEncoder(encoder))
}

fn boxed_for_push(mut encoder: impl Encoder + 'static) -> Box<dyn Format> {
    encoder.prepare_for_push();
    boxed(encoder)
}

impl<E: Encoder> Format for PlainEncoder<E> {
    fn send(&mut self, snapshot: &Arc<Snapshot>, _: bool) -> String {
        decode_hdr(&text(self.0.to_vec(snapshot)))
    }
}

impl Format for ProtobufEncoder {
    fn send(&mut self, snapshot: &Arc<Snapshot>, _: bool) -> String {
        wire::metric_families(&self.to_vec(snapshot))
    }
}

impl Format for StatsdEncoder {
    fn send(&mut self, snapshot: &Arc<Snapshot>, is_delivered: bool) -> String {
        let lines = text(self.to_vec(snapshot));
        if is_delivered {
            self.acknowledge(snapshot);
        }
        lines
    }
}

impl Format for OtlpEncoder {
    fn send(&mut self, snapshot: &Arc<Snapshot>, is_delivered: bool) -> String {
        let body = self.to_vec(snapshot);
        if is_delivered {
            self.commit();
        } else {
            self.rollback();
        }
        let request = if self.content_type() == OtlpEncoder::JSON {
            // Start a new line for each metric.
            text(body).replace("{\"name\":", "\n{\"name\":")
        } else {
            wire::otlp(&body)
        };
        // Hide the crate's version, so that a release does not change the golden files.
        request.replace(concat!('"', env!("CARGO_PKG_VERSION"), '"'), "VERSION")
    }
}

impl Format for RemoteWriteEncoder {
    fn send(&mut self, snapshot: &Arc<Snapshot>, is_delivered: bool) -> String {
        let requests = requests(self.version(), self.encode(snapshot));
        if !is_delivered {
            self.lost(snapshot.generation());
        }
        requests
    }

    fn stop(&mut self, time: Duration) -> Option<String> {
        Some(requests(self.version(), self.end(time)))
    }
}

/// Decompresses remote write bodies, and prints them as text.
fn requests(version: RemoteWriteVersion, bodies: RemoteWriteRequests<'_>) -> String {
    let decode = |body| {
        let message = snap::raw::Decoder::new().decompress_vec(body).unwrap();
        if version == RemoteWriteVersion::V1 {
            wire::remote_write_1(&message)
        } else {
            wire::remote_write_2(&message)
        }
    };
    bodies.map(decode).collect::<Vec<_>>().join("--- next request\n")
}

/// Returns `bytes` as lines that each end with a line feed.
fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap().lines().map(|line| format!("{line}\n")).collect()
}

/// Replaces each compressed HdrHistogram, whose Base64 starts with `HISTF`, with the range and the
/// count of each of its buckets.
fn decode_hdr(mut text: &str) -> String {
    let mut decoded = String::new();
    while let Some(start) = text.find("HISTF") {
        let is_base64 = |c: &u8| c.is_ascii_alphanumeric() || b"+/=".contains(c);
        let end = start + text[start..].bytes().take_while(is_base64).count();
        let bytes = base64::engine::general_purpose::STANDARD.decode(&text[start..end]).unwrap();
        let histogram: hdrhistogram::Histogram<u64> =
            Deserializer::new().deserialize(&mut &bytes[..]).unwrap();
        decoded += &format!("{}<{} digits", &text[..start], histogram.sigfig());
        for bucket in histogram.iter_recorded() {
            let (high, count) = (bucket.value_iterated_to(), bucket.count_at_value());
            decoded += &format!(" {}..={high}:{count}", histogram.lowest_equivalent(high));
        }
        decoded.push('>');
        text = &text[end..];
    }
    decoded + text
}
