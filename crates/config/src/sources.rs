//! The `[sources.NAME]` sections, which configure external sources to poll.

use super::check::Inputs;
use super::connection::ConnectionKeys;
use super::error::KeyError;
use super::schema::{check_type, set_if_some, settings, types};
use super::{Config, Secret, Span, TargetUrl};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use tachometer_engine::Error;
use tachometer_net::secret::shown_program;
#[cfg(feature = "source")]
use tachometer_source::{
    CommandSource, HostSource, JsonSource, Mapping, MetricMapping, PageFormat, PageSource,
    PollSettings, SampleKind, Source, Sources, SourcesBuilder,
};

/// The source types that send HTTP requests.
const OVER_HTTP: &[&str] = &["page", "json"];

settings! {
    /// A `[sources.NAME]` section. See `source::Sources` (feature `source`).
    pub struct SourceConfig {
        /// The type of the source.
        pub kind as "type": Option<SourceType>,
        /// The URL to poll.
        pub url: Option<TargetUrl> => required_for(OVER_HTTP),
        /// The absolute path of a program, and its arguments. It does not run in a shell.
        pub command: Vec<String> => required_for(&["command"]),
        /// The mount point of procfs.
        pub root: Option<PathBuf> => only_for(&["host"]),
        /// A path on the file system whose usage is reported.
        pub disk: Option<PathBuf> => only_for(&["host"]),
        /// The `node_id` label of the series.
        pub node_id: Option<String> => only_for(&["host"]),
        /// The interval between polls.
        pub interval: Option<Span>,
        /// The timeout for a poll.
        pub time_limit: Option<Span>,
        /// How long after the last successful poll the source's series expire. By default they
        /// end at the first failed poll.
        pub stale_after: Option<Span>,
        /// The maximum number of bytes that a poll reads.
        #[serde(deserialize_with = "crate::size::optional_bytes")]
        pub max_bytes: Option<usize>,
        /// The maximum number of series. Each bucket counts as one.
        pub max_series: Option<usize>,
        /// Labels to add to every series.
        pub labels: BTreeMap<String, String>,
        /// Whether to add the label `source` to every series. The default is true, except for a
        /// host with a `node_id`.
        pub source_label: Option<bool>,
        /// Headers to add to each request.
        pub headers: BTreeMap<String, Secret> => only_for(OVER_HTTP),
        /// The user name for basic authentication.
        pub user: Option<String> => only_for(OVER_HTTP),
        /// The password for basic authentication.
        pub password: Option<Secret> => only_for(OVER_HTTP),
        /// The token for bearer authentication.
        pub bearer_token: Option<Secret> => only_for(OVER_HTTP),
        /// A PEM file with the certificate authorities to trust instead of the system's.
        pub ca_file: Option<PathBuf> => input_file().only_for(OVER_HTTP),
        /// The mapping from JSON fields to metrics, by metric name.
        pub metrics: BTreeMap<String, SourceMetric>
            => required_for(&["json"]).only_for(&["json", "command"]),
        /// A PEM file with the client certificate.
        pub client_certificate: Option<PathBuf> => input_file().only_for(OVER_HTTP),
        /// A PEM file with its private key.
        pub client_key: Option<PathBuf> => input_file().only_for(OVER_HTTP),
        /// The HTTP proxy, as for a push target.
        pub proxy: Option<Secret> => only_for(OVER_HTTP),
    }
}

types! {
    /// The type of a source.
    pub enum SourceType {
        /// The local machine, read from `/proc`.
        Host = "host",
        /// A Prometheus endpoint, in any exposition format.
        Page = "page",
        /// A JSON endpoint.
        Json = "json",
        /// The output of a command.
        Command = "command",
    }
}

settings! {
    /// A metric that is read from a JSON field. See `source::MetricMapping`.
    pub struct SourceMetric {
        /// The metric type: `counter`, `gauge` (the default), `histogram` or `summary`.
        pub kind as "type": SourceMetricType,
        /// The path from the root of the JSON document: `.name`, `["odd.name"]`, `[2]`, or `[*]`
        /// for every element or member.
        pub path: String,
        /// The help text.
        pub help: String,
        /// The unit, after scaling.
        pub unit: String,
        /// A factor by which the values are multiplied.
        pub scale: Option<f64>,
        /// Whether the field may be missing.
        pub optional: bool,
        /// Constant labels.
        pub labels: BTreeMap<String, String>,
        /// Labels whose values are read from JSON fields, with the path of each.
        pub label_paths: BTreeMap<String, String>,
    }
}

/// The type of a metric that is read from JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum SourceMetricType {
    /// A count that only increases.
    Counter,
    /// A value that can increase and decrease.
    #[default]
    Gauge,
    /// A distribution, with buckets.
    Histogram,
    /// A distribution, as quantiles.
    Summary,
}

impl SourceConfig {
    fn connection(&self) -> ConnectionKeys {
        let keys = self.clone();
        ConnectionKeys {
            headers: keys.headers,
            user: keys.user,
            password: keys.password,
            bearer_token: keys.bearer_token,
            token: None,
            ca_file: keys.ca_file,
            client_certificate: keys.client_certificate,
            client_key: keys.client_key,
            proxy: keys.proxy,
        }
    }

    pub(super) fn check(&self, name: &str, inputs: Inputs) -> Result<(), KeyError> {
        let path = ["sources", name];
        check_type(self, &path, self.kind.map(SourceType::name), SourceType::NAMES, |kind, _| {
            format!("a source of type {kind:?} does not have this key")
        })?;
        self.connection().check(&path)?;
        #[cfg(feature = "source")]
        {
            self.instantiate(name, inputs)?;
            tachometer_source::check_settings(&self.settings(), name)
                .map_err(|error| attribute_error(name, error))?;
        }
        Ok(())
    }

    pub(super) fn summary(&self, name: &str) -> String {
        let kind = self.kind.map_or("none", SourceType::name);
        let location = match (&self.url, self.command.first()) {
            (Some(url), _) => format!(" at {}", url.origin()),
            (None, Some(program)) => format!(" {}", shown_program(program.as_ref())),
            (None, None) => String::new(),
        };
        let interval =
            self.interval.unwrap_or(Span(tachometer_support::defaults::DEFAULT_SOURCE_INTERVAL));
        format!("source {name}: {kind}{location}, every {interval}")
    }
}

/// Attributes an error of the source `name` to the key that caused it.
fn attribute_error(name: &str, error: Error) -> KeyError {
    let key_aliases = [("mapping", "metrics"), ("header", "headers")];
    KeyError::for_setting(&["sources", name], error, &key_aliases)
}

/// Requires the `source` feature.
#[cfg(feature = "source")]
impl SourceConfig {
    /// Creates the source and its poll settings, and resolves its secrets. Use this if the
    /// application manages its own [`Sources`].
    ///
    /// ```
    /// use tachometer::config::Config;
    /// use tachometer::source::Source;
    /// let config = Config::parse("[sources.host]\ntype = \"host\"\nnode_id = \"n1\"")?;
    /// let (source, _settings) = config.sources["host"].source("host")?;
    /// assert_eq!(source.name(), "host");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if a secret cannot be resolved or a setting is invalid.
    pub fn source(&self, name: &str) -> Result<(Box<dyn Source>, PollSettings), Error> {
        let invalid = |error: KeyError| error.into_setting_error("sources");
        self.check(name, Inputs::Skip).map_err(invalid)?;
        Ok((self.instantiate(name, Inputs::Read).map_err(invalid)?, self.settings()))
    }

    /// Returns a client for the query API beside the `/metrics` of a `page` source, with the same
    /// credentials. Returns `None` for any other source or path. This method is not part of the
    /// public API.
    #[doc(hidden)]
    #[cfg(feature = "backend")]
    pub fn query_api(
        &self,
        name: &str,
    ) -> Result<Option<tachometer_serve::backend::BackendBuilder>, Error> {
        let url = self.url.as_ref().filter(|_| self.kind == Some(SourceType::Page));
        let base = url.and_then(|url| match url.text.strip_prefix("unix:") {
            Some(socket) if !socket.contains(':') => Some(&*url.text),
            Some(_) => url.text.strip_suffix(":/metrics"),
            None => url.text.split('?').next()?.strip_suffix("/metrics"),
        });
        let connect = |base| {
            let builder = tachometer_serve::backend::Backend::builder(base);
            let builder = self.connection().apply(builder, Inputs::Read, &["sources", name]);
            builder.map_err(|error| error.into_setting_error("sources"))
        };
        base.map(connect).transpose()
    }

    fn settings(&self) -> PollSettings {
        let mut settings = PollSettings::new();
        set_if_some!(settings:
            interval(self.interval.map(|span| span.0)),
            time_limit(self.time_limit.map(|span| span.0)),
            stale_after(self.stale_after.map(|span| span.0)),
            max_bytes(self.max_bytes),
            max_series(self.max_series),
            source_label(self.source_label),
        );
        self.labels.iter().fold(settings, |settings, (name, value)| settings.label(name, value))
    }

    /// Creates the source. With [`Inputs::Skip`], this reads no secrets or certificate files.
    fn instantiate(&self, name: &str, inputs: Inputs) -> Result<Box<dyn Source>, KeyError> {
        let invalid = |error| attribute_error(name, error);
        let path = ["sources", name];
        let connection = self.connection().without_files_if_skipped(inputs);
        let url = self.url.as_ref().map_or("", |url| &url.text);
        Ok(match (self.kind, self.command.split_first()) {
            (Some(SourceType::Host), _) => {
                let mut host = HostSource::new(name);
                set_if_some!(host: root(&self.root), disk(&self.disk), node_id(&self.node_id));
                Box::new(host)
            }
            (Some(SourceType::Page), _) => {
                let builder = PageSource::builder(name, url);
                Box::new(connection.apply(builder, inputs, &path)?.build().map_err(invalid)?)
            }
            (Some(SourceType::Json), _) => {
                let builder = JsonSource::builder(name, url, self.mapping().map_err(invalid)?);
                Box::new(connection.apply(builder, inputs, &path)?.build().map_err(invalid)?)
            }
            (Some(SourceType::Command), Some((program, arguments))) => {
                let command = CommandSource::new(name, program, arguments).map_err(invalid)?;
                if self.metrics.is_empty() {
                    Box::new(command.format(PageFormat::Text))
                } else {
                    Box::new(command.mapping(self.mapping().map_err(invalid)?))
                }
            }
            // The type or the command is missing. `check` reports both cases with a better message.
            _ => return Err(KeyError::at(&path, "has no `type` or `command`")),
        })
    }

    fn mapping(&self) -> Result<Mapping, Error> {
        Mapping::new(self.metrics.iter().map(|(name, metric)| {
            let kind = match metric.kind {
                SourceMetricType::Counter => SampleKind::Counter,
                SourceMetricType::Gauge => SampleKind::Gauge,
                SourceMetricType::Histogram => SampleKind::Histogram,
                SourceMetricType::Summary => SampleKind::Summary,
            };
            let mut mapping = MetricMapping::new(name, kind, &metric.path)
                .help(&metric.help)
                .unit(&metric.unit)
                .scale(metric.scale.unwrap_or(1.0))
                .optional(metric.optional);
            for (name, text) in &metric.labels {
                mapping = mapping.label(name, text);
            }
            for (name, path) in &metric.label_paths {
                mapping = mapping.label_path(name, path);
            }
            mapping
        }))
    }
}

/// Requires the `source` feature.
#[cfg(feature = "source")]
impl Config {
    /// Returns a builder with all sources in `[sources]`, and resolves their secrets. Returns
    /// `None` if there are no sources.
    ///
    /// ```
    /// use tachometer::{Engine, Registry, config::Config};
    /// let config = Config::parse("[sources.host]\ntype = \"host\"\nnode_id = \"n1\"")?;
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let sources = config.sources()?.expect("there is a source").start(&engine)?;
    /// assert_eq!(sources.names(), ["host"]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if a secret cannot be resolved or a setting is invalid.
    pub fn sources(&self) -> Result<Option<SourcesBuilder>, Error> {
        if self.sources.is_empty() {
            return Ok(None);
        }
        let mut builder = Sources::builder();
        for (name, section) in &self.sources {
            let (source, settings) = section.source(name)?;
            builder = builder.source(source, settings);
        }
        Ok(Some(builder))
    }
}
