//! Limits of the encoders and of the JSON parser.

/// The maximum number of quantiles that an encoder exports per histogram.
pub const MAX_QUANTILES: usize = 32;
/// The maximum size of an encoder's cache of encoded histograms.
///
/// The Prometheus protobuf, OTLP protobuf and remote write encoders each have such a cache, so that
/// they do not re-encode unchanged histograms.
///
/// A native histogram with a few hundred buckets takes about 1 KiB.
pub const MAX_KEPT_BYTES: usize = 16 << 20;
/// The maximum number of attributes of an OTLP resource or scope. This is OpenTelemetry's default.
pub const MAX_OTLP_ATTRIBUTES: usize = 128;
/// The default maximum number of buckets in an OTLP exponential histogram point, including empty
/// buckets between occupied ones.
///
/// OpenTelemetry's own aggregation uses this value, so receivers expect it.
pub const DEFAULT_OTLP_BUCKETS: usize = 160;
/// The lowest allowed bucket limit for OTLP exponential histograms. Even the coarsest scale has a
/// bucket boundary at 1, so values on both sides of 1 need two buckets.
pub const MIN_OTLP_BUCKETS: usize = 2;
/// The default maximum number of buckets of a native histogram sent by remote write. The Prometheus
/// client libraries recommend this value.
pub const DEFAULT_REMOTE_WRITE_BUCKETS: usize = 160;
/// The default maximum number of series in a remote write request.
pub const DEFAULT_REMOTE_WRITE_SERIES: usize = 2_000;
/// The default maximum size of a remote write request before compression.
pub const DEFAULT_REMOTE_WRITE_BYTES: usize = 1 << 20;
/// The highest allowed size limit for a remote write request. Receivers do not decode larger
/// requests.
pub const MAX_REMOTE_WRITE_BYTES: usize = 32 << 20;
/// The maximum number of staleness markers that are kept to be sent again after their remote write
/// requests were abandoned. A staleness marker tells the receiver that a series has ended.
pub const MAX_REMOTE_WRITE_MARKERS: usize = 10_000;
/// The maximum size of a measurement and its tags in the InfluxDB line protocol. InfluxDB accepts
/// 65,535 bytes.
pub const MAX_INFLUX_KEY_BYTES: usize = 65_000;
/// The maximum size of a Graphite name and its tags. Carbon closes the connection if a line exceeds
/// 16,384 bytes.
pub const MAX_GRAPHITE_PATH_BYTES: usize = 16_000;
/// The default maximum size of a StatsD datagram. It fits in a 1,500-byte Ethernet frame, with room
/// for tunnel headers.
pub const STATSD_DATAGRAM_BYTES: usize = 1_432;
/// The lowest allowed size limit for a StatsD datagram. A datagram of this size can hold the
/// longest name, the hash that replaces overlong labels, a value and a sample rate.
pub const MIN_STATSD_DATAGRAM_BYTES: usize = 512;
/// The maximum number of StatsD lines that represent the new values of one histogram.
pub const MAX_STATSD_LINES: usize = 128;
/// The maximum size of a JSON document that is parsed.
pub const MAX_JSON_BYTES: usize = 64 << 20;
/// The maximum number of members of a JSON object that is parsed as a map, such as the labels of a
/// series, or the facts that describe a saved test or benchmark run.
pub const MAX_JSON_MEMBERS: usize = 1 << 16;

const _: () = assert!(DEFAULT_REMOTE_WRITE_BYTES <= MAX_REMOTE_WRITE_BYTES);
const _: () = assert!(MAX_STATSD_LINES >= 64, "each power-of-two range needs a line");
