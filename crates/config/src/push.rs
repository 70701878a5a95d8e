//! Builds push targets from the `[targets.NAME]` sections. Requires the `push` feature.

use super::check::Inputs;
use super::error::KeyError;
use super::schema::set_if_some;
use super::{Config, Span, TargetConfig, TargetFormat, TargetTemporality, TargetType};
use std::path::PathBuf;
use tachometer_engine::{Engine, Error};
use tachometer_export::{
    CsvEncoder, InfluxEncoder, OpenMetricsEncoder, ProtobufEncoder, Temporality, TextEncoder,
};
use tachometer_push::{Pusher, PusherBuilder, Target};
use tachometer_support::defaults::{DEFAULT_PUSH_INTERVAL, DEFAULT_PUSH_TIME_LIMIT};
#[cfg(feature = "remote-write")]
use {super::TargetVersion, tachometer_export::RemoteWriteVersion};

/// Requires the `push` feature.
impl Config {
    /// Returns a builder for a pusher that sends the snapshots of `engine` to all targets, and
    /// resolves their secrets. Returns `None` if there are no targets.
    ///
    /// ```no_run
    /// use tachometer::config::Config;
    /// use tachometer::{Engine, Registry};
    /// let config = Config::parse(
    ///     r#"
    ///     [targets.gateway]
    ///     type = "pushgateway"
    ///     url = "http://127.0.0.1:9091"
    ///     job = "nightly"
    ///     "#,
    /// )?;
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let pusher = config.pusher(&engine)?.expect("there is a target").start()?;
    /// assert_eq!(pusher.status()[0].name, "gateway");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if a secret cannot be resolved or a target's setting is invalid.
    pub fn pusher(&self, engine: &Engine) -> Result<Option<PusherBuilder>, Error> {
        if self.targets.is_empty() {
            return Ok(None);
        }
        let mut builder = Pusher::builder(engine).flush_within(self.push.flush_within.0);
        for (name, target) in &self.targets {
            builder = builder.target(name, target.target(name)?);
        }
        Ok(Some(builder))
    }
}

/// Requires the `push` feature.
impl TargetConfig {
    /// Creates the target and resolves its secrets. `name` identifies it in error messages.
    ///
    /// # Errors
    /// Returns an error if a required key is missing, a value is invalid, or a secret cannot be
    /// resolved.
    pub fn target(&self, name: &str) -> Result<Target, Error> {
        let invalid = |error: KeyError| error.into_setting_error("targets");
        self.check(name, Inputs::Skip).map_err(invalid)?;
        self.instantiate(name, Inputs::Read).map_err(invalid)
    }

    /// Creates the target. With [`Inputs::Skip`], a placeholder stands in for each secret.
    pub(super) fn instantiate(&self, name: &str, inputs: Inputs) -> Result<Target, KeyError> {
        let target =
            self.connection().apply(self.base_target(name)?, inputs, &["targets", name])?;
        let mut target = target
            .retry(self.retry_first.0, self.retry_longest.0)
            .spool(self.spool_entries, self.spool_bytes);

        // Set the interval and the timeout only if they differ from their defaults, because setting
        // them overrides the `OTEL_*` environment variables.
        let non_default = |span: Span, default| (span.0 != default).then_some(span.0);
        set_if_some!(target:
            spool_file(&self.spool_file),
            every(non_default(self.interval, DEFAULT_PUSH_INTERVAL)),
            time_limit(non_default(self.time_limit, DEFAULT_PUSH_TIME_LIMIT)),
            classic_histograms(self.classic_histograms),
            gzip(self.gzip),
            datagram_bytes(self.datagram_bytes),
            temporality(self.temporality.map(|temporality| match temporality {
                TargetTemporality::Cumulative => Temporality::Cumulative,
                TargetTemporality::Delta => Temporality::Delta,
            })),
        );
        #[cfg(feature = "remote-write")]
        set_if_some!(target:
            version(self.version.map(|version| match version {
                TargetVersion::V1 => RemoteWriteVersion::V1,
                TargetVersion::V2 => RemoteWriteVersion::V2,
            })),
            end_series(self.end_series),
        );
        if self.plain == Some(true) {
            target = target.plain();
        }

        for (key, value) in &self.resource {
            target = target.resource(key, value);
        }
        for (name, value) in &self.grouping {
            target = target.grouping(name, value);
        }
        for (label, metrics) in &self.drop_labels {
            target = target.drop_label(label, metrics);
        }
        Ok(target.keep_series(&self.keep).drop_series(&self.drop))
    }

    /// Creates the target from its type and the keys that the type requires, such as `url`. Assumes
    /// that `check` has verified that those keys are set.
    fn base_target(&self, name: &str) -> Result<Target, KeyError> {
        let or_empty = |value: &Option<String>| value.clone().unwrap_or_default();
        let url = self.url.as_ref().map_or("", |url| &url.text);
        let address = or_empty(&self.address);
        let Some(kind) = self.kind else {
            return Err(KeyError::at(&["targets", name], "has no `type`"));
        };
        Ok(match kind {
            TargetType::Http => self.http_target(name, url)?,
            TargetType::Pushgateway => Target::pushgateway(url, or_empty(&self.job)),
            TargetType::VictoriaMetrics => Target::victoria_metrics(url),
            TargetType::Otlp if self.url.is_none() => Target::otlp_from_env(),
            TargetType::Otlp => Target::otlp(url),
            TargetType::OtlpJson => Target::otlp(url).json(true),
            #[cfg(feature = "grpc")]
            TargetType::OtlpGrpc => Target::otlp_grpc(url),
            #[cfg(not(feature = "grpc"))]
            TargetType::OtlpGrpc => return Err(missing_feature(name, "type", "grpc")),
            #[cfg(feature = "remote-write")]
            TargetType::RemoteWrite => Target::remote_write(url),
            #[cfg(not(feature = "remote-write"))]
            TargetType::RemoteWrite => return Err(missing_feature(name, "type", "remote-write")),
            TargetType::Influx => Target::influx(url, &or_empty(&self.database)),
            TargetType::Influx2 => {
                Target::influx_v2(url, &or_empty(&self.org), &or_empty(&self.bucket))
            }
            TargetType::Graphite => Target::graphite(address),
            TargetType::Statsd => Target::statsd(address),
            TargetType::Telegraf => Target::telegraf(address),
        })
    }

    fn http_target(&self, name: &str, url: &str) -> Result<Target, KeyError> {
        Ok(match self.format {
            None => return Err(KeyError::at(&["targets", name], "has no `format`")),
            Some(TargetFormat::Text) => Target::http(url, TextEncoder::new()),
            Some(TargetFormat::Openmetrics) => Target::http(url, OpenMetricsEncoder::new()),
            Some(TargetFormat::Protobuf) => Target::http(url, ProtobufEncoder::new()),
            Some(TargetFormat::Csv) => Target::http(url, CsvEncoder::new()),
            Some(TargetFormat::Influx) => Target::http(url, InfluxEncoder::new()),
            #[cfg(feature = "json")]
            Some(TargetFormat::Json) => Target::http(url, tachometer_export::JsonEncoder::new()),
            #[cfg(not(feature = "json"))]
            Some(TargetFormat::Json) => return Err(missing_feature(name, "format", "json")),
        })
    }

    /// Returns the configuration key that names the TLS file mentioned in the error message `text`,
    /// or `url` if the message mentions no such file.
    fn key_of_mentioned_file(&self, text: &str) -> &'static str {
        let files = [
            ("client_key", &self.client_key),
            ("client_certificate", &self.client_certificate),
            ("ca_file", &self.ca_file),
        ];
        let is_mentioned = |file: &Option<PathBuf>| {
            file.as_ref().is_some_and(|file| text.contains(&*file.to_string_lossy()))
        };
        files.iter().find(|(_, file)| is_mentioned(file)).map_or("url", |(key, _)| key)
    }

    /// Attributes a pusher's error to the key that caused it.
    pub(super) fn attribute_error(&self, name: &str, error: Error) -> KeyError {
        let Error::InvalidSetting { setting, reason } = error else {
            let text = error.to_string();
            return KeyError::at(&["targets", name, self.key_of_mentioned_file(&text)], text);
        };
        let key = match setting {
            "every" => "interval",
            "retry" => "retry_first",
            "spool" => "spool_entries",
            "header" => "headers",
            "tls" => self.key_of_mentioned_file(&reason),
            other => other,
        };

        let prefix = format!("push target {name:?}: ");
        let reason = reason.strip_prefix(&prefix).unwrap_or(&reason);
        let path = ["targets", name, key];
        // The setting "environment" stands for an invalid `OTEL_*` variable. No key corresponds to
        // such a variable, so attribute the error to the target's table.
        KeyError::at(if key == "environment" { &path[..2] } else { &path }, reason)
    }
}

/// Returns the error for a value that needs a disabled feature.
#[cfg(not(all(feature = "grpc", feature = "json", feature = "remote-write")))]
fn missing_feature(name: &str, key: &str, feature: &str) -> KeyError {
    let reason = format!(
        "this program was built without support for this value; enable the feature `{feature}` of \
         tachometer"
    );
    KeyError::at(&["targets", name, key], reason)
}
