//! A target's address, interval, timeout and retry settings. Formats and their options are in
//! `formats`.

use super::formats::{Endpoint, Format};
use super::otlp::environment::Environment;
use super::protocol::{Page, Protocol};
use super::pushgateway::GroupingKey;
use super::spool::Capacity;
use super::unix_datagrams;
use super::validated::ValidatedTarget;
use crate::limits::{
    DEFAULT_PUSH_DATAGRAM_BYTES, DEFAULT_PUSH_INTERVAL, DEFAULT_PUSH_RETRY_FIRST,
    DEFAULT_PUSH_RETRY_LONGEST, DEFAULT_PUSH_SPOOL_BYTES, DEFAULT_PUSH_SPOOL_ENTRIES,
    DEFAULT_PUSH_TIME_LIMIT, MAX_PUSH_SPOOL_BYTES, MIN_PUSH_INTERVAL,
};
use std::path::PathBuf;
use std::time::Duration;
use tachometer_engine::columns::Filter;
use tachometer_engine::naming::checked_labels;
use tachometer_engine::{Error, Kind};
use tachometer_export::{Encoder, TextEncoder};
use tachometer_net::secret::Secret;
use tachometer_net::settings::{self, with_endpoint_name};

/// The request method of an HTTP target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// `POST`, which most servers expect.
    Post,
    /// `PUT`. On a Pushgateway, this replaces all metrics in the group.
    Put,
}

/// A push destination, with its format, interval, timeout and retry settings.
///
/// Each snapshot is encoded as one or more messages, called *payloads*. Payloads wait in a queue,
/// called the [*spool*](Target::spool), until they are delivered or dropped.
///
/// # Delivery guarantees
///
/// | Target | Delivered when | Guarantee | Effect of a duplicate |
/// |---|---|---|---|
/// | [`otlp`](Target::otlp), [`otlp_grpc`](Target::otlp_grpc), cumulative | The response is 2xx, or `OK` for gRPC | At least once: a request is retried if its response is lost | Same point |
/// | OTLP, delta | The response is 2xx, or `OK` for gRPC | At least once; data from a dropped request is included in the next | Counted twice, unless the receiver checks timestamps |
/// | `remote_write` | The response is 2xx; with 2.0, it must also report how much was written | At least once, in order; staleness markers are resent if their request is dropped | Same sample |
/// | [`influx`](Target::influx), [`influx_v2`](Target::influx_v2), [`victoria_metrics`](Target::victoria_metrics) | The response is 2xx | At least once | Same sample |
/// | [`pushgateway`](Target::pushgateway) | The response is 2xx | At least once for the latest snapshot | Same metrics |
/// | [`http`](Target::http) | The response is 2xx | At least once | Same bytes |
/// | [`graphite`](Target::graphite), [`lines`](Target::lines) | The peer closes its side after reading all lines | At least once | Same sample |
/// | [`statsd`](Target::statsd), [`telegraf`](Target::telegraf) | The operating system accepts the datagrams | At most once; unsent data is included in later datagrams | No duplicates |
/// | [`datagrams`](Target::datagrams) | The operating system accepts the datagrams | At most once | No duplicates |
///
/// A payload that counts as delivered is never sent again. A duplicate has exactly the same bytes
/// and timestamp as the original. If a payload spans several datagrams and the operating system
/// accepts only some, the rest are sent later.
///
/// A 3xx response, or a 4xx response other than 429, is permanent: the payload is dropped and
/// counted. However, 401 and 403 are retried if credentials come from a file, so that no data is
/// lost while the credentials are rotated. OTLP also treats 5xx responses other than 502, 503 and
/// 504 as permanent. Other failures are retried with exponential backoff, or after the delay in the
/// `Retry-After` header.
///
/// A 429 is permanent only if it reports Mimir's limit on active series, and the payload is no delta.
///
/// After ten attempts have got a 5xx other than 502, 503 and 504, the next eight payloads are tried
/// in turn, and earlier ones are dropped only if one is accepted. A delta is then sent once more
/// before it is dropped. A delta that is rejected as invalid or too large twice in a row is left out
/// of the next one.
///
/// If a dropped payload had the final value of a removed counter, histogram or summary, a later
/// payload has it again, unless a new series has taken its labels.
///
/// # Examples
///
/// ```no_run
/// use std::time::Duration;
/// use tachometer::{Engine, Pusher, Registry, Target};
/// let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let pusher = Pusher::builder(&engine)
///     .target(
///         "gateway",
///         Target::pushgateway("http://127.0.0.1:9091", "nightly").grouping("instance", "db/1"),
///     )
///     .target(
///         "store",
///         Target::victoria_metrics("http://127.0.0.1:8428")
///             .header("Authorization", "Bearer secret")
///             .every(Duration::from_secs(15))
///             .time_limit(Duration::from_secs(3))
///             .retry(Duration::from_secs(1), Duration::from_secs(60))
///             .spool(1_000, 64 << 20),
///     )
///     .target(
///         "collector",
///         Target::otlp("http://127.0.0.1:4318").resource("service.name", "orders").gzip(true),
///     )
///     .target("influx", Target::influx("http://127.0.0.1:8086", "db").basic_auth("u", "secret"))
///     .target("carbon", Target::graphite("127.0.0.1:2003"))
///     .target("agent", Target::statsd("127.0.0.1:8125"))
///     .start()?;
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// An invalid target is reported at startup:
///
/// ```
/// # use tachometer::{Engine, Pusher, Registry, Target, TextEncoder};
/// # let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let bad = Target::http("http://user:secret@store:8428/write", TextEncoder::new());
/// let error = Pusher::builder(&engine).target("bad", bad).start().unwrap_err();
/// assert!(error.to_string().contains("basic_auth"));
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// With the `tls` feature, URLs can use `https://`; see [`ca_file`](Target::ca_file). TCP lines and
/// UDP datagrams are not encrypted. To cross an untrusted network, send them to a local agent that
/// forwards them.
#[derive(Debug)]
pub struct Target {
    pub(super) address: Address,
    pub(super) format: Format,
    pub(super) http: settings::Settings,
    pub(super) settings: Settings,
    /// The first invalid setting, which validation reports.
    first_error: Option<Error>,
    /// The settings that came from `OTEL_*` environment variables.
    pub(super) environment: Environment,
}

tachometer_net::http_settings!(Target);

/// The settings common to all kinds of targets.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) interval: Duration,
    pub(super) timeout: Duration,
    pub(super) min_backoff: Duration,
    pub(super) max_backoff: Duration,
    pub(super) spool: Capacity,
    pub(super) spool_file: Option<PathBuf>,
    /// Whether only the latest payload is queued, because it makes all earlier ones redundant.
    pub(super) keeps_only_latest: bool,
    /// The labels to add to every series.
    pub(super) labels: Vec<(String, String)>,
    /// Whether to add a default `instance` label.
    pub(super) adds_instance: bool,
    pub(super) filter: Filter,
    pub(super) gzip: bool,
    /// The method of an HTTP target.
    pub(super) method: Method,
}

/// A target's address as it was configured, before it is parsed.
#[derive(Debug)]
pub(super) enum Address {
    /// A URL, which may contain a token.
    Url(Secret, UrlKind),
    /// The `host:port` of a TCP server.
    Lines(String),
    /// The `host:port` of a UDP server or the `unix:PATH` of a socket, and the maximum datagram size.
    Datagrams { address: String, max_bytes: usize },
}

/// How the request URL is derived from the configured one.
#[derive(Debug)]
pub(super) enum UrlKind {
    /// The URL is used as given.
    Exact,
    /// The path of an API, such as `/v1/metrics`, is appended.
    Endpoint(Endpoint),
    /// A Pushgateway group's path is appended.
    GroupingKey(GroupingKey),
    /// The path of the gRPC export method is appended.
    #[cfg(feature = "grpc")]
    Grpc,
}

impl Target {
    pub(super) fn new(address: Address, format: Format) -> Target {
        let settings = Settings {
            interval: DEFAULT_PUSH_INTERVAL,
            timeout: DEFAULT_PUSH_TIME_LIMIT,
            min_backoff: DEFAULT_PUSH_RETRY_FIRST,
            max_backoff: DEFAULT_PUSH_RETRY_LONGEST,
            spool: Capacity {
                entries: DEFAULT_PUSH_SPOOL_ENTRIES,
                bytes: DEFAULT_PUSH_SPOOL_BYTES,
            },
            spool_file: None,
            keeps_only_latest: false,
            labels: Vec::new(),
            adds_instance: false,
            filter: Filter::new(),
            gzip: false,
            method: Method::Post,
        };
        Target {
            address,
            format,
            http: settings::Settings::default(),
            settings,
            first_error: None,
            environment: Environment::default(),
        }
    }

    pub(super) fn from_url(url: impl Into<String>, url_kind: UrlKind, format: Format) -> Target {
        Self::new(Address::Url(Secret::new(url), url_kind), format)
    }

    /// Creates a target that `POST`s `encoder`'s output to `url`, which has the form
    /// `http://host:port/path` or uses `https://`.
    pub fn http(url: impl Into<String>, encoder: impl Encoder + 'static) -> Target {
        Self::http_with(url, Page::new(encoder))
    }

    /// Creates a target that `POST`s the payloads of `protocol` to `url`.
    pub fn http_with(url: impl Into<String>, protocol: impl Protocol + 'static) -> Target {
        Self::from_url(url, UrlKind::Exact, Format::Custom(Box::new(protocol)))
    }

    /// Creates a target that `POST`s the Prometheus text format to VictoriaMetrics at `url`, such
    /// as `http://host:8428`.
    ///
    /// Samples are stored with the snapshot's timestamp, even if delivery is delayed.
    pub fn victoria_metrics(url: impl Into<String>) -> Target {
        let url_kind = UrlKind::Endpoint(Endpoint::new("/api/v1/import/prometheus", &[]));
        let protocol = Page::new(TextEncoder::new()).time_in_query("timestamp").split_at_lines();
        Self::from_url(url, url_kind, Format::Custom(Box::new(protocol))).with_instance_label()
    }

    /// Creates a target that pushes the Prometheus text format to the Pushgateway at `url`, such as
    /// `http://host:9091`. Each push uses `PUT` to replace the metrics in the group for `job`.
    ///
    /// Processes that share a job overwrite each other unless each has its own
    /// [`grouping`](Target::grouping). The engine's labels are not part of the grouping key.
    ///
    /// While the gateway is unavailable, only the latest payload is kept, regardless of the
    /// [spool](Target::spool) size, because it supersedes all earlier ones.
    pub fn pushgateway(url: impl Into<String>, job: impl Into<String>) -> Target {
        let format = Format::from_encoder(TextEncoder::new());
        let key = GroupingKey(vec![("job".to_owned(), job.into())]);
        let mut target = Self::from_url(url, UrlKind::GroupingKey(key), format);
        target.settings.method = Method::Put;
        target.settings.keeps_only_latest = true;
        target
    }

    /// Creates a target that sends `encoder`'s output over a TCP connection to `address`
    /// (`host:port`) and then closes the connection, as in Graphite's plaintext protocol.
    ///
    /// The peer confirms delivery by closing its side after reading everything, as Carbon does. A
    /// peer that keeps its side open receives the same payload repeatedly.
    pub fn lines(address: impl Into<String>, encoder: impl Encoder + 'static) -> Target {
        Self::lines_with(address, Page::new(encoder))
    }

    /// Like [`Target::lines`], but sends the payloads of `protocol`.
    pub fn lines_with(address: impl Into<String>, protocol: impl Protocol + 'static) -> Target {
        Self::new(Address::Lines(address.into()), Format::Custom(Box::new(protocol)))
    }

    /// Creates a target that sends `encoder`'s output to `address` in datagrams of whole lines, as
    /// in StatsD. The address is `host:port` for UDP, or a [Unix socket](Target::statsd).
    pub fn datagrams(address: impl Into<String>, encoder: impl Encoder + 'static) -> Target {
        Self::datagrams_with(address, Page::new(encoder))
    }

    /// Like [`Target::datagrams`], but sends the payloads of `protocol`.
    pub fn datagrams_with(address: impl Into<String>, protocol: impl Protocol + 'static) -> Target {
        Self::from_datagram_address(address, Format::Custom(Box::new(protocol)))
    }

    pub(super) fn from_datagram_address(address: impl Into<String>, format: Format) -> Target {
        let address = address.into();
        let max_bytes = match unix_datagrams::path_in(&address) {
            Some(_) => unix_datagrams::DEFAULT_BYTES,
            None => DEFAULT_PUSH_DATAGRAM_BYTES,
        };
        Self::new(Address::Datagrams { address, max_bytes }, format)
    }

    /// Adds a label to the grouping key of a [Pushgateway](Target::pushgateway) target. For other
    /// targets, adds the label to every series that does not already have a label of that name.
    ///
    /// If several processes push series with identical labels, the store merges them, and functions
    /// such as `increase` return meaningless results. Remote write, VictoriaMetrics and InfluxDB
    /// targets therefore add an `instance` label with the hostname and process ID, such as
    /// `db-1:4711`, unless the engine has a [label](tachometer_engine::EngineBuilder::label) of
    /// that name. Use this method to set a different `instance`, or an empty value to omit the
    /// label.
    ///
    /// Graphite and StatsD targets add no label by default: Graphite creates a file per series, and
    /// StatsD sums the counts of all processes.
    pub fn grouping(mut self, name: impl Into<String>, value: impl Into<String>) -> Target {
        let labels = match &mut self.address {
            Address::Url(_, UrlKind::GroupingKey(GroupingKey(labels))) => labels,
            _ => &mut self.settings.labels,
        };
        labels.push((name.into(), value.into()));
        self
    }

    pub(super) fn with_instance_label(mut self) -> Target {
        self.settings.adds_instance = true;
        self
    }

    /// Sets the HTTP method. With `POST`, a Pushgateway keeps the group's metrics whose names are
    /// not in the push.
    pub fn method(mut self, method: Method) -> Target {
        if !matches!(
            self.address,
            Address::Url(_, UrlKind::Exact | UrlKind::Endpoint(_) | UrlKind::GroupingKey(_))
        ) {
            return self.mark_unsupported("method", "only HTTP targets have this setting");
        }
        self.settings.method = method;
        self
    }

    /// Makes the target fail validation, because its kind does not have `setting`.
    pub(super) fn mark_unsupported(self, setting: &'static str, reason: &'static str) -> Target {
        self.keep_first_error(Err(invalid(setting, reason)))
    }

    /// Makes the target fail validation with the error in `result`, unless it has an earlier one.
    pub(super) fn keep_first_error(mut self, result: Result<(), Error>) -> Target {
        self.first_error = self.first_error.or(result.err());
        self
    }

    tachometer_engine::setters! {
        /// Sets the push interval. The default is 10 s.
        ///
        /// Each push sends the engine's latest snapshot. If this interval is shorter than the
        /// engine's, each snapshot is still pushed only once.
        every(interval: Duration) => settings.interval;
        /// Sets the timeout for one attempt, from hostname resolution to the end of the response.
        /// The default is 10 s.
        time_limit(timeout: Duration) => settings.timeout;
    }

    /// Sets the initial and maximum retry backoff. The defaults are 500 ms and 30 s.
    ///
    /// Random jitter shortens each delay by up to half.
    pub fn retry(mut self, first: Duration, longest: Duration) -> Target {
        self.settings.min_backoff = first;
        self.settings.max_backoff = longest;
        self
    }

    /// Sets the spool's capacity in payloads and in bytes, not counting the payload being sent. The
    /// defaults are 360 payloads and 16 MiB.
    ///
    /// When the spool is full, the oldest payload is dropped.
    pub fn spool(mut self, entries: usize, bytes: usize) -> Target {
        self.settings.spool = Capacity { entries, bytes };
        self
    }

    /// Also stores queued payloads in a file, so that they survive a restart.
    ///
    /// The file is readable only by its owner. It grows to at most about twice the spool's byte
    /// limit plus 1 MiB. Headers set with [`Target::header`] are not stored in it.
    ///
    /// Data written to the file survives any kind of process exit. The file is synced to disk only
    /// when the pusher stops, so a power failure can lose the latest payloads or cause some to be
    /// resent. A payload whose acknowledgment was written to the file is never resent. Records have
    /// checksums: reading stops at the first corrupt record, the rest of the file is discarded, and
    /// the loss is counted.
    ///
    /// Only one process at a time can write the file. Its process ID is in a lock file, whose name
    /// is `path` followed by `.lock`.
    ///
    /// If another process holds the lock, or the disk is full, read-only or unavailable, payloads
    /// are queued in memory only. This is reported on standard error, in `/stats` and in
    /// [`TargetStatus::spool_error`](crate::TargetStatus::spool_error), and counted in
    /// `tachometer_push_failures_total{reason="spool"}`. The pusher tries the file again with each
    /// new payload.
    ///
    /// A slow file system blocks the pusher's thread, and therefore all targets, so use a local
    /// disk.
    pub fn spool_file(mut self, path: impl Into<PathBuf>) -> Target {
        self.settings.spool_file = Some(path.into());
        self
    }

    /// Sets the maximum datagram size in bytes. The default is 1,432, which fits in an Ethernet
    /// frame. For a Unix socket, it is 8,192 on Linux and 2,048 elsewhere.
    ///
    /// A single line that is longer than the limit is sent in a larger datagram.
    pub fn datagram_bytes(mut self, max_bytes: usize) -> Target {
        match &mut self.address {
            Address::Datagrams { max_bytes: limit, .. } => *limit = max_bytes,
            _ => return self.mark_unsupported("datagram_bytes", "this target has no datagrams"),
        }
        self
    }

    /// Returns `true` if the series identify their process by `instance`, but the Pushgateway group
    /// has only a job.
    ///
    /// The label cannot simply be added to the key. The gateway keeps the group of an earlier run,
    /// and refuses the same series in another group.
    pub(super) fn group_lacks_instance(&self, engine_labels: &[(String, String)]) -> bool {
        let Address::Url(_, UrlKind::GroupingKey(GroupingKey(key))) = &self.address else {
            return false;
        };
        engine_labels.iter().any(|(name, value)| name == "instance" && !value.is_empty())
            && key.iter().all(|(name, _)| name == "job")
    }

    /// Validates the settings of the target called `name`, without reading any file.
    pub(super) fn validate(mut self, name: &str) -> Result<ValidatedTarget, Error> {
        let add_name = |error| with_endpoint_name(error, "push target", name);
        if let Some(error) = self.first_error {
            return Err(add_name(error));
        }
        self.settings.check().map_err(add_name)?;
        if self.settings.keeps_only_latest {
            self.settings.spool.entries = 1;
        }

        let Target { address, format, http, settings, environment, .. } = self;
        let route =
            address.route(&http).map_err(|error| add_name(environment.add_variable_name(error)))?;
        let protocol = format.into_protocol(settings.gzip, &address).map_err(add_name)?;
        Ok(ValidatedTarget { name: name.to_owned(), route, http, environment, protocol, settings })
    }
}

/// Returns the error for an invalid `setting`.
pub(super) fn invalid(setting: &'static str, reason: impl ToString) -> Error {
    Error::InvalidSetting { setting, reason: reason.to_string() }
}

impl Settings {
    fn check(&self) -> Result<(), Error> {
        for (setting, duration) in [("every", self.interval), ("time_limit", self.timeout)] {
            if duration < MIN_PUSH_INTERVAL {
                let reason = format!("{duration:?} is below {MIN_PUSH_INTERVAL:?}");
                return Err(invalid(setting, reason));
            }
        }
        if self.min_backoff.is_zero() || self.min_backoff > self.max_backoff {
            let reason = format!(
                "the first delay ({:?}) must not be zero or longer than the longest ({:?})",
                self.min_backoff, self.max_backoff
            );
            return Err(invalid("retry", reason));
        }
        let Capacity { entries, bytes } = self.spool;
        if entries == 0 || bytes == 0 || bytes > MAX_PUSH_SPOOL_BYTES {
            let reason = format!(
                "{entries} payloads and {bytes} bytes; there must be room for one payload, and at \
                 most {MAX_PUSH_SPOOL_BYTES} bytes"
            );
            return Err(invalid("spool", reason));
        }
        self.check_dropped_labels()?;
        // Use the rules for histograms, which reserve `le`, because the labels go on every series.
        let labels = checked_labels(self.labels.clone(), Kind::Histogram);
        labels.map(drop).map_err(|error| invalid("grouping", error))
    }
}
