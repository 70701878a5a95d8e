//! The `[push]` and `[targets.NAME]` sections, and the keys that each target type accepts.

use super::check::Inputs;
use super::connection::ConnectionKeys;
use super::error::KeyError;
use super::filter::FilterKeys;
use super::schema::{check_type, settings, types};
use super::{Secret, Span, TargetUrl};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use tachometer_support::defaults::{
    DEFAULT_PUSH_FLUSH_LIMIT, DEFAULT_PUSH_INTERVAL, DEFAULT_PUSH_RETRY_FIRST,
    DEFAULT_PUSH_RETRY_LONGEST, DEFAULT_PUSH_SPOOL_BYTES, DEFAULT_PUSH_SPOOL_ENTRIES,
    DEFAULT_PUSH_TIME_LIMIT,
};

/// The target types that send HTTP requests.
const OVER_HTTP: &[&str] = &[
    "http",
    "pushgateway",
    "victoria-metrics",
    "otlp",
    "otlp-json",
    "otlp-grpc",
    "remote-write",
    "influx",
    "influx2",
];
/// The target types that accept the key `gzip`.
const WITH_GZIP: &[&str] = &[
    "http",
    "pushgateway",
    "victoria-metrics",
    "otlp",
    "otlp-json",
    "otlp-grpc",
    "influx",
    "influx2",
];
/// The target types that require the key `url`. The OTLP types are not listed, because their URL
/// can come from the environment.
const NEEDS_URL: &[&str] =
    &["http", "pushgateway", "victoria-metrics", "remote-write", "influx", "influx2"];
const OTLP: &[&str] = &["otlp", "otlp-json", "otlp-grpc"];
/// The target types that can send native histograms.
const NATIVE_HISTOGRAMS: &[&str] = &["otlp", "otlp-json", "otlp-grpc", "remote-write"];

settings! {
    /// The `[push]` section: settings shared by all targets. See `PusherBuilder` (feature `push`).
    pub struct PushConfig {
        /// The timeout for the final flush, across all targets.
        pub flush_within: Span = Span(DEFAULT_PUSH_FLUSH_LIMIT),
    }
}

settings! {
    /// A `[targets.NAME]` section. See `Target` (feature `push`).
    ///
    /// [`EXAMPLE`](super::EXAMPLE) shows which keys apply to each target type.
    pub struct TargetConfig {
        /// The type of the target. Required.
        pub kind as "type": Option<TargetType>,
        /// The URL, for targets that use HTTP. For OTLP, the default comes from the environment.
        pub url: Option<TargetUrl> => required_for(NEEDS_URL).only_for(OVER_HTTP),
        /// The host and port, for targets that do not use HTTP. StatsD and Telegraf also accept a
        /// Unix datagram socket, as `unix:PATH` or `unix://PATH`.
        pub address: Option<String> => required_for(&["graphite", "statsd", "telegraf"]),
        /// How often a snapshot is pushed.
        pub interval: Span = Span(DEFAULT_PUSH_INTERVAL),
        /// The timeout for one attempt.
        pub time_limit: Span = Span(DEFAULT_PUSH_TIME_LIMIT),
        /// The backoff after the first failed attempt. It doubles with each further failure.
        pub retry_first: Span = Span(DEFAULT_PUSH_RETRY_FIRST),
        /// The maximum backoff between attempts.
        pub retry_longest: Span = Span(DEFAULT_PUSH_RETRY_LONGEST),
        /// The maximum number of queued payloads. Beyond that, the oldest is dropped.
        pub spool_entries: usize = DEFAULT_PUSH_SPOOL_ENTRIES,
        /// The maximum size of the queued payloads, in bytes.
        #[serde(deserialize_with = "crate::size::bytes")]
        pub spool_bytes: usize = DEFAULT_PUSH_SPOOL_BYTES,
        /// A file in which queued payloads are also stored, so that they survive a restart.
        pub spool_file: Option<PathBuf>,
        /// Headers to add to each request.
        pub headers: BTreeMap<String, Secret> => only_for(OVER_HTTP),
        /// The user name for basic authentication.
        pub user: Option<String> => only_for(OVER_HTTP),
        /// The password for basic authentication.
        pub password: Option<Secret> => only_for(OVER_HTTP),
        /// The token for `Authorization: Bearer …`.
        pub bearer_token: Option<Secret> => only_for(OVER_HTTP),
        /// The InfluxDB 2 API token.
        pub token: Option<Secret> => only_for(&["influx2"]),
        /// A PEM file with the certificate authorities to trust instead of the system's. Requires
        /// the `tls` feature.
        pub ca_file: Option<PathBuf> => input_file().only_for(OVER_HTTP),
        /// A PEM file with the client certificate, for servers that request one.
        pub client_certificate: Option<PathBuf> => input_file().only_for(OVER_HTTP),
        /// A PEM file with the private key of the client certificate.
        pub client_key: Option<PathBuf> => input_file().only_for(OVER_HTTP),
        /// Whether to compress request bodies with gzip. By default, only those for InfluxDB are
        /// compressed.
        pub gzip: Option<bool> => only_for(WITH_GZIP),
        /// The body format: `text` (Prometheus), `openmetrics`, `protobuf`, `json` (feature
        /// `json`), `csv` or `influx`.
        pub format: Option<TargetFormat> => required_for(&["http"]),
        /// The job name of the Pushgateway group.
        pub job: Option<String> => required_for(&["pushgateway"]),
        /// Additional labels for the Pushgateway group or, for other target types, for every
        /// series. Remote write, VictoriaMetrics and InfluxDB get an `instance` label (host and
        /// process) unless it is set here or in the engine's labels. An empty value omits it.
        pub grouping: BTreeMap<String, String>,
        /// The aggregation temporality of OTLP counters and histograms: `cumulative`, or `delta`
        /// for the increase since the last accepted request.
        pub temporality: Option<TargetTemporality> => only_for(OTLP),
        /// The OTLP resource attributes.
        pub resource: BTreeMap<String, String> => only_for(OTLP),
        /// The remote write protocol version: `1.0` or `2.0`.
        pub version: Option<TargetVersion> => only_for(&["remote-write"]),
        /// Whether remote write and OTLP send explicit buckets instead of native histograms. By
        /// default, remote write does unless the receiver confirms native ones, and OTLP does not.
        pub classic_histograms: Option<bool> => only_for(NATIVE_HISTOGRAMS),
        /// Whether remote write marks all series as stale when the application stops.
        pub end_series: Option<bool> => only_for(&["remote-write"]),
        /// The InfluxDB 1 database.
        pub database: Option<String> => required_for(&["influx"]),
        /// The InfluxDB 2 organisation.
        pub org: Option<String> => required_for(&["influx2"]),
        /// The InfluxDB 2 bucket.
        pub bucket: Option<String> => required_for(&["influx2"]),
        /// Whether to use plain StatsD, which has no tags.
        pub plain: Option<bool> => only_for(&["statsd", "telegraf"]),
        /// The maximum size of a datagram, in bytes. The default is 1432 for UDP. For a Unix
        /// socket, it is 8192 on Linux and 2048 elsewhere. A single longer line is sent whole.
        #[serde(deserialize_with = "crate::size::optional_bytes")]
        pub datagram_bytes: Option<usize> => only_for(&["statsd", "telegraf"]),
        /// The HTTP proxy, which is a secret because it may contain a password. `""` connects
        /// directly. By default, `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY` apply.
        pub proxy: Option<Secret> => only_for(OVER_HTTP),
        /// The series to send, as metric names, prefixes followed by `*`, or PromQL selectors
        /// (feature `promql`). An empty list keeps all series.
        pub keep: Vec<String>,
        /// The series to omit, even if `keep` matches them. The syntax is that of `keep`. Dropping
        /// `NAME_bucket` leaves the count and sum of a histogram.
        pub drop: Vec<String>,
        /// Maps a label to the metrics that lose it, by being combined over it. An entry selects
        /// metrics by name as in `keep`, and `"*"` selects all.
        pub drop_labels: BTreeMap<String, Vec<String>>,
    }
}

types! {
    /// The type of a push target.
    pub enum TargetType {
        /// Any server that accepts metrics in a `POST` request.
        Http = "http",
        /// Prometheus's Pushgateway.
        Pushgateway = "pushgateway",
        /// VictoriaMetrics.
        VictoriaMetrics = "victoria-metrics",
        /// An OTLP receiver, using protobuf over HTTP.
        Otlp = "otlp",
        /// An OTLP receiver, using JSON over HTTP.
        OtlpJson = "otlp-json",
        /// An OTLP receiver, using gRPC. Requires the `grpc` feature.
        OtlpGrpc = "otlp-grpc",
        /// A Prometheus remote write receiver. Requires the `remote-write` feature.
        RemoteWrite = "remote-write",
        /// InfluxDB 1.x, or another server that accepts its line protocol.
        Influx = "influx",
        /// InfluxDB 2.x.
        Influx2 = "influx2",
        /// Graphite's carbon.
        Graphite = "graphite",
        /// StatsD or DogStatsD.
        Statsd = "statsd",
        /// Telegraf's StatsD input.
        Telegraf = "telegraf",
    }
}

/// The body format for a target of type `http`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum TargetFormat {
    /// The Prometheus text format.
    Text,
    /// OpenMetrics.
    Openmetrics,
    /// Prometheus protobuf.
    Protobuf,
    /// JSON. Requires the `json` feature.
    Json,
    /// CSV.
    Csv,
    /// The InfluxDB line protocol.
    Influx,
}

/// The aggregation temporality of an OTLP target's counters and histograms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum TargetTemporality {
    /// Values are totals since the series started.
    Cumulative,
    /// Values are changes since the last accepted request.
    Delta,
}

/// The remote write version that a target tries first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TargetVersion {
    /// Version 1.0, which all receivers support.
    #[serde(rename = "1.0")]
    V1,
    /// Version 2.0, with a fallback to 1.0 if the receiver does not support it.
    #[serde(rename = "2.0")]
    V2,
}

impl TargetConfig {
    pub(super) fn filter(&self) -> FilterKeys {
        let TargetConfig { keep, drop, drop_labels, .. } = self.clone();
        FilterKeys { keep, drop, drop_labels }
    }

    pub(super) fn connection(&self) -> ConnectionKeys {
        let target = self.clone();
        ConnectionKeys {
            headers: target.headers,
            user: target.user,
            password: target.password,
            bearer_token: target.bearer_token,
            token: target.token,
            ca_file: target.ca_file,
            client_certificate: target.client_certificate,
            client_key: target.client_key,
            proxy: target.proxy,
        }
    }

    pub(super) fn check(&self, name: &str, inputs: Inputs) -> Result<(), KeyError> {
        let path = ["targets", name];
        let kind = self.kind.map(TargetType::name);
        check_type(self, &path, kind, TargetType::NAMES, |kind, accepted_by| {
            format!("{kind} targets do not have this key; it is for {accepted_by}")
        })?;
        self.connection().check(&path)?;
        self.filter().check(&path)?;
        #[cfg(feature = "push")]
        {
            let target = self.instantiate(name, inputs)?;
            tachometer_push::check_target(target, name, inputs == Inputs::Read)
                .map_err(|error| self.attribute_error(name, error))?;
        }
        Ok(())
    }
}
