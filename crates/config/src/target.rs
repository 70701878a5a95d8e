//! The `[push]` and `[targets.NAME]` sections, and the keys that each target type accepts.

use super::error::KeyError;
use super::http::{ConnectionKeys, TableKind};
use super::tables::{check_type, settings, types};
use super::url::ConnectionSettings;
use super::{Secret, Span, TargetUrl};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use tachometer_support::limits::{
    DEFAULT_PUSH_FLUSH_LIMIT, DEFAULT_PUSH_INTERVAL, DEFAULT_PUSH_RETRY_FIRST,
    DEFAULT_PUSH_RETRY_LONGEST, DEFAULT_PUSH_SPOOL_BYTES, DEFAULT_PUSH_SPOOL_ENTRIES,
    DEFAULT_PUSH_TIME_LIMIT,
};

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
    #[serde(try_from = "AllTargetKeys", into = "AllTargetKeys")]
    pub struct TargetConfig {
        /// The type of the target. Required.
        #[serde(rename = "type")]
        pub kind: Option<TargetType>,
        /// The URL, for targets that use HTTP. For OTLP, the default comes from the environment.
        pub url: Option<TargetUrl>,
        /// The host and port, for targets that do not use HTTP.
        pub address: Option<String>,
        /// How often a snapshot is pushed.
        pub interval: Span = Span(DEFAULT_PUSH_INTERVAL),
        /// The timeout for one attempt.
        pub time_limit: Span = Span(DEFAULT_PUSH_TIME_LIMIT),
        /// The backoff after the first failed attempt.
        pub retry_first: Span = Span(DEFAULT_PUSH_RETRY_FIRST),
        /// The maximum backoff between attempts.
        pub retry_longest: Span = Span(DEFAULT_PUSH_RETRY_LONGEST),
        /// The maximum number of queued payloads.
        pub spool_entries: usize = DEFAULT_PUSH_SPOOL_ENTRIES,
        /// The maximum size of the queued payloads, in bytes.
        #[serde(deserialize_with = "crate::size::bytes")]
        pub spool_bytes: usize = DEFAULT_PUSH_SPOOL_BYTES,
        /// A file in which queued payloads are also stored, so that they survive a restart.
        pub spool_file: Option<PathBuf>,
        /// Headers to add to each request.
        pub headers: BTreeMap<String, Secret>,
        /// The user name for basic authentication.
        pub user: Option<String>,
        /// The password for basic authentication.
        pub password: Option<Secret>,
        /// The token for `Authorization: Bearer …`.
        pub bearer_token: Option<Secret>,
        /// The InfluxDB 2 API token.
        pub token: Option<Secret>,
        /// A PEM file with the certificate authorities to trust instead of the system's. Requires
        /// the `tls` feature.
        pub ca_file: Option<PathBuf>,
        /// A PEM file with the client certificate, for servers that request one.
        pub client_certificate: Option<PathBuf>,
        /// A PEM file with the private key of the client certificate.
        pub client_key: Option<PathBuf>,
        /// Whether to compress request bodies with gzip.
        pub gzip: Option<bool>,
        /// The body format, for an `http` target.
        pub format: Option<TargetFormat>,
        /// The job name of the Pushgateway group.
        pub job: Option<String>,
        /// Additional labels for the Pushgateway group or, for other target types, for every
        /// series.
        pub grouping: BTreeMap<String, String>,
        /// The aggregation temporality of OTLP counters and histograms.
        pub temporality: Option<TargetTemporality>,
        /// The OTLP resource attributes.
        pub resource: BTreeMap<String, String>,
        /// The remote write protocol version.
        pub version: Option<TargetVersion>,
        /// Whether remote write and OTLP send explicit buckets instead of native histograms.
        pub classic_histograms: Option<bool>,
        /// Whether remote write marks all series as stale when the application stops.
        pub end_series: Option<bool>,
        /// The InfluxDB 1 database.
        pub database: Option<String>,
        /// The InfluxDB 2 organisation.
        pub org: Option<String>,
        /// The InfluxDB 2 bucket.
        pub bucket: Option<String>,
        /// Whether to use plain StatsD, which has no tags.
        pub plain: Option<bool>,
        /// The maximum size of a datagram, in bytes.
        #[serde(deserialize_with = "crate::size::optional_bytes")]
        pub datagram_bytes: Option<usize>,
    }
    AllTargetKeys adds to url {
        proxy: Option<Secret>,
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

use TargetType::{
    Graphite, Http, Influx, Influx2, Otlp, OtlpGrpc, OtlpJson, Pushgateway, RemoteWrite, Statsd,
    Telegraf, VictoriaMetrics,
};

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
pub enum TargetTemporality {
    /// Values are totals since the series started.
    Cumulative,
    /// Values are changes since the last accepted request.
    Delta,
}

/// The remote write version that a target tries first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TargetVersion {
    /// Version 1.0, which all receivers support.
    #[serde(rename = "1.0")]
    V1,
    /// Version 2.0, with a fallback to 1.0 if the receiver does not support it.
    #[serde(rename = "2.0")]
    V2,
}

const OVER_HTTP: &[TargetType] =
    &[Http, Pushgateway, VictoriaMetrics, Otlp, OtlpJson, OtlpGrpc, RemoteWrite, Influx, Influx2];
const SUPPORTS_GZIP: &[TargetType] =
    &[Http, Pushgateway, VictoriaMetrics, Otlp, OtlpJson, OtlpGrpc, Influx, Influx2];

/// The type-specific keys, with the target types that accept them.
const KEYS: &[(&[TargetType], &[&str])] = &[
    (OVER_HTTP, &["url", "headers", "user", "password", "bearer_token"]),
    (OVER_HTTP, &["ca_file", "client_certificate", "client_key"]),
    (SUPPORTS_GZIP, &["gzip"]),
    (&[Graphite, Statsd, Telegraf], &["address"]),
    (&[Http], &["format"]),
    (&[Pushgateway], &["job"]),
    (&[Otlp, OtlpJson, OtlpGrpc], &["temporality", "resource"]),
    (&[RemoteWrite], &["version", "end_series"]),
    (&[RemoteWrite, Otlp, OtlpJson, OtlpGrpc], &["classic_histograms"]),
    (&[Influx], &["database"]),
    (&[Influx2], &["org", "bucket", "token"]),
    (&[Statsd, Telegraf], &["plain", "datagram_bytes"]),
];

/// The keys that are required for every target type that accepts them.
const REQUIRED_KEYS: &[&str] = &["url", "address", "format", "job", "database", "org", "bucket"];

impl TargetConfig {
    pub(super) fn connection_keys(&self) -> ConnectionKeys<'_> {
        let TargetConfig { headers, user, password, bearer_token, .. } = self;
        let connection = ConnectionSettings {
            ca_file: self.ca_file.clone(),
            client_certificate: self.client_certificate.clone(),
            client_key: self.client_key.clone(),
            ..ConnectionSettings::from_urls(&self.url)
        };
        ConnectionKeys { prefix: "", headers, user, password, bearer_token, connection }
    }

    pub(super) fn check(&self, name: &str) -> Result<(), KeyError> {
        let misplaced = |kind: &str, others: &str| {
            format!("{kind} targets do not have this key; it is for {others}")
        };
        // The URL of an OTLP receiver can come from the environment.
        let required =
            if matches!(self.kind, Some(Otlp | OtlpJson | OtlpGrpc)) { &[] } else { REQUIRED_KEYS };
        check_type(&["targets", name], self, self.kind, KEYS, required, misplaced)?;
        self.connection_keys()
            .check(TableKind::Target { has_token: self.token.is_some() }, &["targets", name])?;
        #[cfg(feature = "push")]
        self.validate_with_pusher(name)?;
        Ok(())
    }
}
