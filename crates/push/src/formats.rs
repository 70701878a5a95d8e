//! Constructors and options for each push format.

use super::otlp::OtlpProtocol;
use super::protocol::{Page, Protocol};
#[cfg(feature = "remote-write")]
use super::remote_write::RemoteWrite;
use super::target::{Address, Target, UrlKind, invalid};
use tachometer_engine::Error;
#[cfg(feature = "remote-write")]
use tachometer_export::RemoteWriteVersion;
use tachometer_export::{
    Encoder, GraphiteEncoder, InfluxEncoder, OtlpEncoder, StatsdEncoder, Temporality,
};
use tachometer_net::identity::instance;
use tachometer_net::secret::Credential;
use tachometer_net::settings::Scheme;
use tachometer_net::url::{Url, encode_form};

const INFLUX_V2_PATH: &str = "/api/v2/write";

/// A target's format. It becomes a [`Protocol`] once all settings are known.
#[derive(Debug)]
pub(super) enum Format {
    /// A protocol that needs no further configuration.
    Custom(Box<dyn Protocol>),
    Otlp(OtlpOptions),
    Statsd(StatsdOptions),
    #[cfg(feature = "remote-write")]
    RemoteWrite(RemoteWriteOptions),
}

/// Settings of an [`OtlpEncoder`].
#[derive(Debug, Default)]
pub(super) struct OtlpOptions {
    json: bool,
    temporality: Temporality,
    resource: Vec<(String, String)>,
    explicit_buckets: bool,
}

/// Settings of a [`StatsdEncoder`].
#[derive(Debug, Default)]
pub(super) struct StatsdOptions {
    /// Whether to send plain StatsD instead of DogStatsD, which has tags.
    plain: bool,
    /// Whether to send counters as whole numbers.
    whole_counters: bool,
}

/// Settings of [`RemoteWrite`].
#[cfg(feature = "remote-write")]
#[derive(Debug)]
pub(super) struct RemoteWriteOptions {
    version: RemoteWriteVersion,
    /// Whether to send classic histograms instead of native histograms, if the user has chosen.
    classic: Option<bool>,
    /// Whether to mark all series as stale when the pusher stops.
    end_series: bool,
}

impl Format {
    /// Returns the format that sends the output of `encoder`.
    pub(super) fn from_encoder(encoder: impl Encoder + 'static) -> Format {
        Format::Custom(Box::new(Page::new(encoder)))
    }

    /// Creates the protocol. Fails if an option is invalid, or conflicts with the target's `gzip`
    /// setting or `address`.
    pub(super) fn into_protocol(
        self,
        #[cfg_attr(not(feature = "remote-write"), expect(unused_variables))] gzip: bool,
        address: &Address,
    ) -> Result<Box<dyn Protocol>, Error> {
        Ok(match self {
            Format::Custom(protocol) => protocol,
            Format::Statsd(StatsdOptions { plain, whole_counters }) => {
                let encoder = if plain { StatsdEncoder::plain() } else { StatsdEncoder::new() };
                let mut encoder = if whole_counters { encoder.whole_counters() } else { encoder };
                if let Address::Datagrams { max_bytes, .. } = address {
                    let result = encoder.datagram_bytes(*max_bytes);
                    encoder = result.map_err(|error| invalid("datagram_bytes", error))?;
                }
                Box::new(Page::new(encoder))
            }
            #[cfg(feature = "remote-write")]
            Format::RemoteWrite(_) if gzip => {
                return Err(invalid("gzip", "remote write is always compressed with Snappy"));
            }
            #[cfg(feature = "remote-write")]
            Format::RemoteWrite(RemoteWriteOptions { version, classic, end_series }) => {
                Box::new(RemoteWrite::new(version, classic, end_series))
            }
            #[cfg(feature = "grpc")]
            Format::Otlp(OtlpOptions { json: true, .. })
                if matches!(address, Address::Url(_, UrlKind::Grpc)) =>
            {
                return Err(invalid("json", "OTLP over gRPC supports only protobuf"));
            }
            Format::Otlp(options) => {
                Box::new(options.into_protocol().map_err(|error| invalid("resource", error))?)
            }
        })
    }
}

impl OtlpOptions {
    fn into_protocol(self) -> Result<OtlpProtocol, Error> {
        let encoder = if self.json { OtlpEncoder::json() } else { OtlpEncoder::protobuf() };
        let mut encoder = encoder.temporality(self.temporality);
        let instance = instance();
        if !instance.is_empty() {
            encoder = encoder.resource("service.instance.id", &instance)?;
        }
        for (key, value) in self.resource {
            encoder = encoder.resource(&key, &value)?;
        }

        let mut protocol = OtlpProtocol::new(encoder);
        if self.explicit_buckets {
            protocol.use_explicit_buckets();
        }
        Ok(protocol)
    }
}

/// The path and query of a format's endpoint, relative to the server's URL.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    path: &'static str,
    query: String,
}

impl Endpoint {
    pub(super) fn new(path: &'static str, parameters: &[(&str, &str)]) -> Endpoint {
        Endpoint { path, query: encode_form(parameters.iter().copied()) }
    }

    /// Appends the endpoint to `base`, which may have a path prefix.
    ///
    /// # Errors
    ///
    /// Returns an error if `base` already ends with the endpoint's path.
    pub(super) fn append_to(&self, mut base: Url) -> Result<Url, Error> {
        base.path.truncate(base.path.trim_end_matches('/').len());
        if base.path.ends_with(self.path) {
            let path = self.path;
            let reason =
                format!("give the server's URL without {path}, which is appended automatically");
            return Err(invalid("url", reason));
        }
        base.path.push_str(self.path);
        if !self.query.is_empty() {
            base.query = match base.query.as_deref() {
                None | Some("") => Some(self.query.clone()),
                Some(query) => Some(format!("{query}&{}", self.query)),
            };
        }
        Ok(base)
    }
}

impl Target {
    /// Creates a target that pushes OTLP over HTTP to the receiver at `url`, such as
    /// `http://host:4318`. The path `/v1/metrics` is appended.
    ///
    /// The defaults are protobuf encoding and cumulative temporality; change them with
    /// [`json`](Target::json) and [`temporality`](Target::temporality). Set the service name with
    /// [`resource`](Target::resource). The `service.instance.id` attribute defaults to the hostname
    /// and process ID.
    ///
    /// The standard [`OTEL_*` variables](Target::otlp_from_env) change these defaults.
    ///
    /// Histograms are sent as exponential histograms. If the receiver responds that it does not
    /// accept them, as Prometheus up to 3.7 does without `--enable-feature=native-histograms`, the
    /// target switches to [explicit buckets](Target::classic_histograms) and converts the queued
    /// payloads.
    ///
    /// If the receiver accepts a request but rejects some points, those points are counted in
    /// `tachometer_push_rejected_points_total`, and [`TargetStatus`](super::TargetStatus) holds the
    /// receiver's message.
    ///
    /// With delta temporality, a request is prepared only after the previous one was acknowledged
    /// or dropped, so no data is lost however long the receiver is unavailable. If a response is
    /// lost, the same request is sent again, and a receiver that ignores start times counts it
    /// twice.
    ///
    /// ```
    /// use tachometer::{Target, Temporality};
    /// let target = Target::otlp("http://127.0.0.1:4318")
    ///     .resource("service.name", "orders")
    ///     .temporality(Temporality::Delta)
    ///     .gzip(true);
    /// ```
    pub fn otlp(url: impl Into<String>) -> Target {
        let url_kind = UrlKind::Endpoint(Endpoint::new("/v1/metrics", &[]));
        Self::otlp_at(url, url_kind)
    }

    pub(super) fn otlp_at(url: impl Into<String>, url_kind: UrlKind) -> Target {
        Self::from_url(url, url_kind, Format::Otlp(OtlpOptions::default())).with_otel_defaults()
    }

    /// Creates a target that pushes to `url` with Prometheus remote write. Requires the
    /// `remote-write` feature.
    ///
    /// `url` must be the full URL: `http://host:9090/api/v1/write` for Prometheus (started with
    /// `--web.enable-remote-write-receiver`) and VictoriaMetrics. The default protocol version is
    /// 1.0, which every receiver accepts; change it with [`version`](Target::version).
    ///
    /// Histograms are sent as classic histograms, which every receiver stores. They are native
    /// with version 2.0 if the receiver reports that it writes them, or if you turn
    /// [`classic_histograms`](Target::classic_histograms) off. If the receiver responds that native
    /// histograms are disabled, as Prometheus up to 3.7 does by default, the target switches to
    /// classic ones and converts the queued payloads.
    ///
    /// When a series disappears, the target sends a staleness marker to end it. When the pusher
    /// stops, all series are ended this way (see [`end_series`](Target::end_series)). If a request
    /// is dropped, its staleness markers and metadata are sent again with the next snapshot, but
    /// not if that one is refused too.
    ///
    /// A snapshot with more than 2,000 series is split into several requests. Each counts as one
    /// payload in the target's queue, the [spool](Target::spool).
    ///
    /// ```
    /// use tachometer::{RemoteWriteVersion, Target};
    /// let target = Target::remote_write("http://127.0.0.1:9090/api/v1/write")
    ///     .version(RemoteWriteVersion::V2)
    ///     .header("X-Scope-OrgID", "team-a");
    /// ```
    #[cfg(feature = "remote-write")]
    pub fn remote_write(url: impl Into<String>) -> Target {
        let options =
            RemoteWriteOptions { version: RemoteWriteVersion::V1, classic: None, end_series: true };
        Self::from_url(url, UrlKind::Exact, Format::RemoteWrite(options)).with_instance_label()
    }

    /// Creates a target that pushes OTLP over gRPC to the receiver at `url`. Requires the `grpc`
    /// feature.
    ///
    /// `url` has no path: `http://host:4317`, or the same with `https://`. The target behaves like
    /// [`Target::otlp`], except that it does not support [JSON](Target::json).
    ///
    /// Each request is one call on a new connection, with the attempt's
    /// [timeout](Target::time_limit) as its deadline. The response's status determines the outcome:
    ///
    /// - `OK`: the request is delivered.
    /// - `CANCELLED`, `DEADLINE_EXCEEDED`, `ABORTED`, `OUT_OF_RANGE`, `UNAVAILABLE` or `DATA_LOSS`:
    ///   the request is retried, no sooner than the receiver specifies.
    /// - `RESOURCE_EXHAUSTED`: the request is retried only if the receiver specifies a delay in
    ///   `RetryInfo`.
    /// - `UNAUTHENTICATED` or `PERMISSION_DENIED`: the request is retried only if credentials
    ///   come from a file.
    /// - Any other status: the request is dropped.
    ///
    /// [Headers](Target::header) are sent as metadata, and [`gzip`](Target::gzip) enables message
    /// compression.
    ///
    /// ```no_run
    /// use tachometer::{Engine, Pusher, Registry, Target, Temporality};
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let target = Target::otlp_grpc("http://127.0.0.1:4317")
    ///     .resource("service.name", "orders")
    ///     .temporality(Temporality::Delta)
    ///     .header("X-Scope-OrgID", "team-a");
    /// let pusher = Pusher::builder(&engine).target("collector", target).start()?;
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    #[cfg(feature = "grpc")]
    pub fn otlp_grpc(url: impl Into<String>) -> Target {
        Self::otlp_at(url, UrlKind::Grpc)
    }

    /// Creates a target that pushes the InfluxDB line protocol to `database` on an InfluxDB 1.x or
    /// compatible server at `url`, such as `http://host:8086`.
    ///
    /// Requests go to `/write` and are compressed with gzip unless you [disable it](Target::gzip).
    /// To send other quantiles, or buckets, configure an [`InfluxEncoder`] and pass it to
    /// [`Target::http`].
    pub fn influx(url: impl Into<String>, database: &str) -> Target {
        let endpoint = Endpoint::new("/write", &[("db", database), ("precision", "ns")]);
        Self::influx_at(url, endpoint)
    }

    /// Like [`Target::influx`], but for InfluxDB 2.x. Writes to `bucket` in `org` through
    /// `/api/v2/write`. Authenticate with [`token`](Target::token).
    pub fn influx_v2(url: impl Into<String>, org: &str, bucket: &str) -> Target {
        let parameters = [("org", org), ("bucket", bucket), ("precision", "ns")];
        Self::influx_at(url, Endpoint::new(INFLUX_V2_PATH, &parameters))
    }

    fn influx_at(url: impl Into<String>, endpoint: Endpoint) -> Target {
        let format = Format::from_encoder(InfluxEncoder::new());
        Self::from_url(url, UrlKind::Endpoint(endpoint), format).gzip(true).with_instance_label()
    }

    /// Creates a target that sends Graphite's tagged plaintext format to the Carbon server at
    /// `address`, such as `host:2003`.
    ///
    /// Delivery works as in [`Target::lines`]. Counters are sent as cumulative totals, so a
    /// duplicated or missing line does not cause counts to be doubled or lost.
    pub fn graphite(address: impl Into<String>) -> Target {
        Self::lines(address, GraphiteEncoder::new())
    }

    /// Creates a target that sends DogStatsD or [plain](Target::plain) StatsD datagrams to
    /// `address`, such as `host:8125` or `udp://host:8125`. Counters and histograms are sent as
    /// deltas.
    ///
    /// StatsD has no acknowledgments, so a datagram counts as sent once the operating system
    /// accepts it. If sending fails, because the hostname does not resolve or the network is down,
    /// the data is included in later datagrams. Nothing is counted twice. Data is lost if the
    /// network drops a datagram or no server is listening.
    ///
    /// `unix:PATH` or `unix://PATH` is a Unix datagram socket, such as
    /// `unix:///var/run/datadog/dsd.socket`. While the socket is missing, or stays full for a
    /// second, attempts fail and are retried. When the pusher stops, the first such failure drops
    /// the unsent data.
    pub fn statsd(address: impl Into<String>) -> Target {
        Self::from_datagram_address(address, Format::Statsd(StatsdOptions::default()))
    }

    /// Like [`Target::statsd`], but for Telegraf's `statsd` input.
    ///
    /// Set `datadog_extensions = true` in Telegraf unless the target is [plain](Target::plain).
    /// Counters are sent as [whole numbers](StatsdEncoder::whole_counters), because Telegraf
    /// truncates fractions.
    pub fn telegraf(address: impl Into<String>) -> Target {
        Self::from_datagram_address(
            address,
            Format::Statsd(StatsdOptions { plain: false, whole_counters: true }),
        )
    }

    /// Sets whether [OTLP](Target::otlp) is encoded as JSON instead of protobuf.
    pub fn json(self, json: bool) -> Target {
        self.set_otlp_option("json", |otlp| otlp.json = json)
    }

    /// Sets whether [OTLP](Target::otlp) counters and histograms are cumulative or deltas.
    pub fn temporality(self, temporality: Temporality) -> Target {
        self.set_otlp_option("temporality", |otlp| otlp.temporality = temporality)
    }

    /// Sets an attribute of the [OTLP](Target::otlp) resource, which describes the monitored
    /// process. Examples are `service.name` and `service.instance.id`.
    pub fn resource(self, key: impl Into<String>, value: impl Into<String>) -> Target {
        self.set_otlp_option("resource", |otlp| otlp.resource.push((key.into(), value.into())))
    }

    fn set_otlp_option(mut self, name: &'static str, set: impl FnOnce(&mut OtlpOptions)) -> Target {
        let Format::Otlp(options) = &mut self.format else {
            return self.mark_unsupported(name, "only OTLP targets have this setting");
        };
        set(options);
        self
    }

    /// Sets the [remote write](Target::remote_write) version to try first.
    ///
    /// If the receiver does not support 2.0 (it responds with 400 or 415, or does not report
    /// how much it wrote), the target resends the data as 1.0 and uses 1.0 from then on.
    #[cfg(feature = "remote-write")]
    pub fn version(mut self, version: RemoteWriteVersion) -> Target {
        let Format::RemoteWrite(options) = &mut self.format else {
            return self.mark_unsupported("version", "only remote write targets have this setting");
        };
        options.version = version;
        self
    }

    /// Sets whether [remote write](Target::remote_write) marks all series as stale when the
    /// pusher stops. The default is `true`, as the specification requires.
    ///
    /// Instant queries stop returning a series once it is stale. Set this to `false` for a
    /// short-lived job whose final values should stay visible for the receiver's five-minute
    /// lookback period.
    #[cfg(feature = "remote-write")]
    pub fn end_series(mut self, end: bool) -> Target {
        let Format::RemoteWrite(options) = &mut self.format else {
            let reason = "only remote write targets have this setting";
            return self.mark_unsupported("end_series", reason);
        };
        options.end_series = end;
        self
    }

    /// Sets whether remote write and [OTLP](Target::otlp) send histograms with the explicit bounds
    /// of their [`Buckets`](tachometer_engine::Buckets), for receivers that do not support native
    /// or exponential histograms.
    ///
    /// The default is `false` for OTLP. Remote write sends native histograms by default only to a
    /// receiver that confirms them, which takes version 2.0.
    pub fn classic_histograms(mut self, classic: bool) -> Target {
        match &mut self.format {
            Format::Otlp(otlp) => otlp.explicit_buckets = classic,
            #[cfg(feature = "remote-write")]
            Format::RemoteWrite(options) => options.classic = Some(classic),
            _ => {
                let reason = "only remote write and OTLP targets have this setting";
                return self.mark_unsupported("classic_histograms", reason);
            }
        }
        self
    }

    /// Sends plain [StatsD](Target::statsd), which has no tags. Labels are appended to the metric
    /// name.
    pub fn plain(mut self) -> Target {
        let Format::Statsd(options) = &mut self.format else {
            return self.mark_unsupported("plain", "only StatsD targets have this setting");
        };
        options.plain = true;
        self
    }

    /// Sets the [InfluxDB 2](Target::influx_v2) API token, which is sent in the `Authorization`
    /// header. The token never appears in log or error messages.
    pub fn token(mut self, token: &str) -> Target {
        if let Address::Url(_, UrlKind::Endpoint(endpoint)) = &self.address
            && endpoint.path == INFLUX_V2_PATH
        {
            self.http.authorize(Scheme::Token("Token"), Credential::text(token));
            return self;
        }
        let reason = "only InfluxDB 2 targets have this setting; use `bearer_token` or `header`";
        self.mark_unsupported("token", reason)
    }

    /// Sets whether request bodies are compressed with gzip. Applies to HTTP targets only.
    ///
    /// Compression is off by default, except for [InfluxDB](Target::influx). It takes a few
    /// milliseconds per megabyte, and reduces payloads to about a tenth of their size on the wire
    /// and in the spool.
    pub fn gzip(mut self, gzip: bool) -> Target {
        if !matches!(self.address, Address::Url(..)) {
            return self.mark_unsupported("gzip", "only HTTP targets have this setting");
        }
        self.settings.gzip = gzip;
        self
    }
}
