//! Defaults for OTLP targets from the standard OpenTelemetry environment variables
//! (<https://opentelemetry.io/docs/specs/otel/protocol/exporter/>).

use crate::limits::MIN_PUSH_INTERVAL;
use crate::route::check_headers;
use crate::target::{Address, Target, UrlKind};
use percent_encoding::percent_decode_str;
use std::path::PathBuf;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_export::Temporality;

/// The settings of a target that came from environment variables.
#[derive(Clone, Debug, Default)]
pub(crate) struct Environment {
    /// The variable and value that turn the target off, such as `OTEL_SDK_DISABLED=true`.
    pub(crate) disabled_by: Option<&'static str>,
    /// The name of the variable that the URL comes from.
    endpoint_variable: Option<String>,
    /// The name and value of each variable that gives the path of a TLS file.
    files: Vec<(String, PathBuf)>,
}

impl Environment {
    /// If `error` is about a URL or file that came from a variable, adds the name of that variable.
    pub(crate) fn add_variable_name(&self, error: Error) -> Error {
        let (is_url, reason) = match &error {
            Error::InvalidSetting { setting, reason } => (*setting == "url", reason.clone()),
            other => (false, other.to_string()),
        };
        let mut files = self.files.iter();
        let file = files.find(|(_, path)| reason.contains(&*path.to_string_lossy()));
        let endpoint = if is_url { self.endpoint_variable.as_ref() } else { None };
        match endpoint.or(file.map(|(name, _)| name)) {
            Some(name) => {
                let reason = format!("the variable {name}: {reason}");
                Error::InvalidSetting { setting: "environment", reason }
            }
            None => error,
        }
    }
}

impl Target {
    /// Creates an OTLP target from the standard OpenTelemetry environment variables.
    ///
    /// `OTEL_EXPORTER_OTLP_PROTOCOL` selects `http/protobuf` (the default), `http/json` or `grpc`.
    /// `OTEL_EXPORTER_OTLP_ENDPOINT` is the receiver's URL. The default is port 4318 on
    /// `localhost`, or port 4317 for gRPC. An empty `url` in [`Target::otlp`] or
    /// `Target::otlp_grpc` selects the same endpoint. A gRPC endpoint may be a plain `host:port`,
    /// which uses TLS unless `OTEL_EXPORTER_OTLP_INSECURE` is `true`.
    ///
    /// `OTEL_SDK_DISABLED=true` and `OTEL_METRICS_EXPORTER=none` turn off a target that takes its
    /// endpoint from the environment. The pusher then logs a message and omits the target.
    ///
    /// All OTLP targets take their defaults from the following variables, which the methods of
    /// `Target` can override:
    ///
    /// - `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES`;
    /// - `OTEL_METRIC_EXPORT_INTERVAL` and `OTEL_METRIC_EXPORT_TIMEOUT`;
    /// - `OTEL_EXPORTER_OTLP_` followed by `HEADERS`, `TIMEOUT`, `COMPRESSION`, `CERTIFICATE`,
    ///   `CLIENT_CERTIFICATE` or `CLIENT_KEY`;
    /// - `OTEL_EXPORTER_OTLP_METRICS_` followed by `TEMPORALITY_PREFERENCE` or
    ///   `DEFAULT_HISTOGRAM_AGGREGATION`.
    ///
    /// A variable that starts with `OTEL_EXPORTER_OTLP_METRICS_` takes precedence over the same
    /// variable without `METRICS_`. As the specification requires, enum values are
    /// case-insensitive, and an invalid value is ignored with a warning. An unusable endpoint or
    /// TLS file is an error that names its variable.
    pub fn otlp_from_env() -> Target {
        match enum_variable(&exporter_variable("PROTOCOL"), &["grpc", "http/json", "http/protobuf"])
        {
            #[cfg(feature = "grpc")]
            Some("grpc") => Target::otlp_grpc(""),
            #[cfg(not(feature = "grpc"))]
            Some("grpc") => {
                let reason = "grpc requires the `grpc` feature of tachometer";
                Target::otlp("").mark_unsupported("OTEL_EXPORTER_OTLP_PROTOCOL", reason)
            }
            protocol => Target::otlp("").json(protocol == Some("http/json")),
        }
    }

    /// Applies the `OTEL_*` variables to a new OTLP target. The endpoint variables apply only if
    /// the target's URL is empty.
    pub(crate) fn with_otel_defaults(mut self) -> Target {
        let Address::Url(url, url_kind) = &mut self.address else { return self };
        if url.reveal().is_empty() {
            let (variable_name, endpoint) = endpoint(url_kind);
            *url = tachometer_net::secret::Secret::new(endpoint);
            self.environment.endpoint_variable = variable_name;
            self.environment.disabled_by = disabled_by();
        }
        if url.reveal().to_ascii_lowercase().starts_with("https://") {
            let mut path = |key| {
                let name = exporter_variable(key);
                let path = PathBuf::from(variable(&name)?);
                self.environment.files.push((name, path.clone()));
                Some(path)
            };
            self.http.ca_file = path("CERTIFICATE");
            self.http.identity = path("CLIENT_CERTIFICATE").zip(path("CLIENT_KEY"));
        }

        let headers_variable = exporter_variable("HEADERS");
        for (name, value) in parse_variable(&headers_variable, parse_pairs).unwrap_or_default() {
            self = self.header(name, value);
        }
        if let Address::Url(_, url_kind) = &self.address
            && check_headers(&self.http.headers, url_kind).is_err()
        {
            warn_invalid(&headers_variable);
            self.http.headers.clear();
        }

        let attributes = parse_variable("OTEL_RESOURCE_ATTRIBUTES", parse_pairs);
        for (key, value) in attributes.unwrap_or_default() {
            self = self.resource(key, value);
        }
        if let Some(name) = variable("OTEL_SERVICE_NAME") {
            self = self.resource("service.name", name);
        }

        let settings = &mut self.settings;
        settings.interval =
            duration_variable("OTEL_METRIC_EXPORT_INTERVAL").unwrap_or(settings.interval);
        let timeouts =
            [&exporter_variable("TIMEOUT"), "OTEL_METRIC_EXPORT_TIMEOUT"].map(duration_variable);
        settings.timeout = timeouts.into_iter().flatten().min().unwrap_or(settings.timeout);

        let preference = exporter_variable("TEMPORALITY_PREFERENCE");
        let temporality = match enum_variable(&preference, &["cumulative", "delta", "lowmemory"]) {
            Some("delta" | "lowmemory") => Temporality::Delta,
            _ => Temporality::Cumulative,
        };
        let uses_explicit_buckets = is_enabled(
            &exporter_variable("DEFAULT_HISTOGRAM_AGGREGATION"),
            "base2_exponential_bucket_histogram",
            "explicit_bucket_histogram",
        );
        let gzip = is_enabled(&exporter_variable("COMPRESSION"), "none", "gzip");
        self.gzip(gzip).temporality(temporality).classic_histograms(uses_explicit_buckets)
    }
}

/// Returns the name of the variable that sets the receiver's URL, if any, and the URL.
///
/// An HTTP URL from `OTEL_EXPORTER_OTLP_METRICS_ENDPOINT` already includes the path. In that case,
/// `url_kind` is changed so that no path is appended.
fn endpoint(url_kind: &mut UrlKind) -> (Option<String>, String) {
    let is_http = matches!(url_kind, UrlKind::Endpoint(_));
    let name = exporter_variable("ENDPOINT");
    let Some(mut url) = variable(&name) else {
        let default = if is_http { "http://localhost:4318" } else { "http://localhost:4317" };
        return (None, default.to_owned());
    };
    if is_http && name == "OTEL_EXPORTER_OTLP_METRICS_ENDPOINT" {
        *url_kind = UrlKind::Exact;
    }
    if !is_http && !url.contains("://") {
        let is_insecure = is_enabled(&exporter_variable("INSECURE"), "false", "true");
        url.insert_str(0, if is_insecure { "http://" } else { "https://" });
    }
    (Some(name), url)
}

/// Returns the setting that turns the export of metrics off, if there is one.
fn disabled_by() -> Option<&'static str> {
    if is_enabled("OTEL_SDK_DISABLED", "false", "true") {
        return Some("OTEL_SDK_DISABLED=true");
    }
    let exporters = variable("OTEL_METRICS_EXPORTER")?;
    exporters.eq_ignore_ascii_case("none").then_some("OTEL_METRICS_EXPORTER=none")
}

/// Returns the trimmed value of an environment variable, or `None` if it is unset or empty.
fn variable(name: &str) -> Option<String> {
    let value = std::env::var(name).ok()?.trim().to_owned();
    (!value.is_empty()).then_some(value)
}

/// Returns the name `OTEL_EXPORTER_OTLP_METRICS_{key}` if that variable is set, and otherwise
/// `OTEL_EXPORTER_OTLP_{key}`.
fn exporter_variable(key: &str) -> String {
    let specific = format!("OTEL_EXPORTER_OTLP_METRICS_{key}");
    if variable(&specific).is_some() { specific } else { format!("OTEL_EXPORTER_OTLP_{key}") }
}

/// Logs that a variable is invalid. The warning omits the value, which may be secret.
fn warn_invalid(name: &str) {
    log_message(Level::Warn, format_args!("{name} has an invalid value and is ignored"));
}

/// Reads and parses a variable. Logs a warning and returns `None` if its value is invalid.
fn parse_variable<T>(name: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<T> {
    let value = parse(&variable(name)?);
    if value.is_none() {
        warn_invalid(name);
    }
    value
}

/// Reads a variable whose value is a number of milliseconds. A duration below `MIN_PUSH_INTERVAL`
/// is invalid.
fn duration_variable(name: &str) -> Option<Duration> {
    let parse = |text: &str| text.parse().ok().map(Duration::from_millis);
    parse_variable(name, |text| parse(text).filter(|duration| *duration >= MIN_PUSH_INTERVAL))
}

/// Reads a variable whose value is one of `values`. Case is ignored.
fn enum_variable(name: &str, values: &[&'static str]) -> Option<&'static str> {
    parse_variable(name, |text| {
        values.iter().find(|value| value.eq_ignore_ascii_case(text)).copied()
    })
}

/// Reads a variable that has two valid values, given as `off` and `on`. Returns `true` only if the
/// variable has the value `on`.
fn is_enabled(name: &str, off: &'static str, on: &'static str) -> bool {
    enum_variable(name, &[off, on]) == Some(on)
}

/// Parses `key=value,key=value`, whose parts are percent-encoded.
fn parse_pairs(text: &str) -> Option<Vec<(String, String)>> {
    let decode =
        |part: &str| Some(percent_decode_str(part.trim()).decode_utf8().ok()?.into_owned());
    let parse_pair = |pair: &str| {
        let (key, value) = pair.split_once('=')?;
        Some((decode(key).filter(|key| !key.is_empty())?, decode(value)?))
    };
    text.split(',').filter(|pair| !pair.trim().is_empty()).map(parse_pair).collect()
}
