//! A source that fetches arbitrary JSON over HTTP.

use super::http;
use super::{Mapping, PollLimits, Samples, Source, SourceError};
use tachometer_engine::Error;
use tachometer_net::client::Client;
use tachometer_net::settings::Settings;

/// A source that fetches JSON over HTTP and converts it to metrics with a [`Mapping`].
///
/// Use it for a service that has a JSON API but no metrics endpoint.
///
/// ```no_run
/// use tachometer::source::{JsonSource, Mapping, MetricMapping, PollSettings, SampleKind, Sources};
/// # use tachometer::{Engine, Registry};
/// # let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let mapping = Mapping::new([
///     MetricMapping::new("betanet_packets_processed_total", SampleKind::Counter, "packets.processed"),
///     MetricMapping::new("betanet_connections", SampleKind::Gauge, "connections"),
/// ])?;
/// let mixnet = JsonSource::builder("mixnet", "http://127.0.0.1:9999/status", mapping).build()?;
/// let sources = Sources::builder().source(mixnet, PollSettings::new()).start(&engine)?;
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct JsonSource {
    name: String,
    client: Client,
    mapping: Mapping,
}

/// A builder for a [`JsonSource`].
#[derive(Clone, Debug)]
#[must_use = "the source is not created until `build` is called"]
pub struct JsonSourceBuilder {
    name: String,
    url: String,
    http: Settings,
    mapping: Mapping,
}

impl JsonSource {
    /// Returns a builder for a source that fetches `url` and applies `mapping`.
    pub fn builder(
        name: impl Into<String>,
        url: impl Into<String>,
        mapping: Mapping,
    ) -> JsonSourceBuilder {
        JsonSourceBuilder { name: name.into(), url: url.into(), http: Settings::default(), mapping }
    }
}

tachometer_net::http_settings!(JsonSourceBuilder);

impl JsonSourceBuilder {
    /// Validates the settings and creates the source. This does not send a request.
    ///
    /// # Errors
    ///
    /// Returns an error if the URL or a header is invalid, the CA file cannot be used, or the URL
    /// uses `https://` without the `tls` feature.
    pub fn build(self) -> Result<JsonSource, Error> {
        let client = http::client(&self.url, &self.http)?;
        Ok(JsonSource { name: self.name, client, mapping: self.mapping })
    }
}

impl Source for JsonSource {
    fn name(&self) -> &str {
        &self.name
    }

    /// Parses the response as JSON regardless of its `Content-Type`, which many servers set
    /// incorrectly.
    fn poll(&mut self, limits: &PollLimits) -> Result<Samples, SourceError> {
        let response = http::get(&self.client, "application/json", limits)?;
        self.mapping.read_with_limits(&response.body, Some(limits))
    }
}
