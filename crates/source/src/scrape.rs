//! A source that scrapes a Prometheus endpoint over HTTP.

use super::http::{self, Response};
use super::{PageFormat, PollLimits, Samples, Source, SourceError, format};
use tachometer_engine::Error;
use tachometer_net::client::Client;
use tachometer_net::settings::Settings;

/// A source that scrapes a metrics endpoint over HTTP, in any [`PageFormat`].
///
/// The format is negotiated with the server. Another tachometer engine responds with its JSON
/// format, which preserves histograms exactly. Other servers can choose protobuf with native
/// histograms, OpenMetrics or text. If a JSON response is not a valid snapshot, the source falls
/// back to the other formats, and tries JSON again 20 polls later.
///
/// ```no_run
/// use tachometer::source::{PageSource, PollSettings, Sources};
/// # use tachometer::{Engine, Registry};
/// # let engine = Engine::builder().registry(&Registry::new()).start()?;
/// let peer = PageSource::builder("peer", "https://peer:9464/metrics").bearer_token("…").build()?;
/// let sources = Sources::builder().source(peer, PollSettings::new()).start(&engine)?;
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// The connection is reused between polls. The source does not follow redirects. A
/// gzip response is decompressed only up to the poll's byte limit.
#[derive(Debug)]
pub struct PageSource {
    name: String,
    client: Client,
    formats: Vec<PageFormat>,
    /// The number of polls until JSON is requested again after an invalid JSON response. Zero while
    /// JSON is not suspended.
    polls_until_json: u32,
}

/// A builder for a [`PageSource`].
#[derive(Clone, Debug)]
#[must_use = "the source is not created until `build` is called"]
pub struct PageSourceBuilder {
    name: String,
    url: String,
    http: Settings,
    formats: Vec<PageFormat>,
}

/// The default formats to request, in order of preference.
const DEFAULT_FORMATS: [PageFormat; 4] =
    [PageFormat::Json, PageFormat::Protobuf, PageFormat::OpenMetrics, PageFormat::Text];

/// The number of polls for which JSON is not requested after an invalid JSON response. If the
/// server's JSON is never a tachometer snapshot, each retry costs one extra request.
const JSON_RETRY_POLLS: u32 = 20;

impl PageSource {
    /// Creates a source that scrapes `url` without credentials.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`PageSourceBuilder::build`].
    pub fn new(name: impl Into<String>, url: impl Into<String>) -> Result<PageSource, Error> {
        PageSource::builder(name, url).build()
    }

    /// Returns a builder for a source that scrapes `url`.
    ///
    /// The URL can also name a Unix socket: `unix:/run/node.sock`, or `unix:/run/node.sock:/stats`
    /// to request a path other than `/metrics`.
    pub fn builder(name: impl Into<String>, url: impl Into<String>) -> PageSourceBuilder {
        let formats = DEFAULT_FORMATS.to_vec();
        PageSourceBuilder { name: name.into(), url: url.into(), http: Settings::default(), formats }
    }

    /// Returns the `Accept` header, which weights the formats `q=0.9`, `q=0.8` and so on, down to
    /// `q=0.1`.
    fn accept_header(&self) -> String {
        let skip_json = self.polls_until_json > 0;
        let formats = self.formats.iter().filter(|&&f| !(skip_json && f == PageFormat::Json));
        let weighted = formats.enumerate().map(|(index, format)| {
            format!("{};q=0.{}", format.media_type(), 9_usize.saturating_sub(index).max(1))
        });
        weighted.collect::<Vec<_>>().join(",")
    }
}

/// Requests the metrics of `source` once.
pub fn fetch(source: &PageSource, limits: &PollLimits) -> Result<Response, SourceError> {
    http::get(&source.client, &source.accept_header(), limits)
}

/// Parses `response` in the format that its content type names.
pub fn parse_response(response: &Response, limits: &PollLimits) -> Result<Samples, SourceError> {
    let Some(format) = PageFormat::of_content_type(&response.content_type) else {
        // The server chooses the content type, so limit how much of it the error quotes.
        let kind: String = response.content_type.chars().take(80).collect();
        let reason = format!(
            "the content type {kind:?} is none of the requested formats; check that this is the URL of the metrics"
        );
        return Err(SourceError::malformed(reason));
    };
    format::parse(format, &response.body, Some(limits))
}

tachometer_net::http_settings!(PageSourceBuilder);

impl PageSourceBuilder {
    /// Sets the formats to request, in order of preference. By default, all formats are requested.
    pub fn formats(mut self, formats: impl IntoIterator<Item = PageFormat>) -> Self {
        self.formats = formats.into_iter().collect();
        self
    }

    /// Validates the settings and creates the source. This does not send a request.
    ///
    /// # Errors
    ///
    /// Returns an error if the URL or a header is invalid, the list of formats is empty, the CA
    /// file cannot be used, or the URL uses `https://` without the `tls` feature.
    pub fn build(self) -> Result<PageSource, Error> {
        if self.formats.is_empty() {
            let reason = "the list is empty; name at least one format".to_owned();
            return Err(Error::InvalidSetting { setting: "formats", reason });
        }
        let client = http::client(&self.url, &self.http)?;
        Ok(PageSource { name: self.name, client, formats: self.formats, polls_until_json: 0 })
    }
}

impl Source for PageSource {
    fn name(&self) -> &str {
        &self.name
    }

    fn poll(&mut self, limits: &PollLimits) -> Result<Samples, SourceError> {
        let start = std::time::Instant::now();
        self.polls_until_json = self.polls_until_json.saturating_sub(1);
        let response = fetch(self, limits)?;
        let result = parse_response(&response, limits);
        let is_json = PageFormat::of_content_type(&response.content_type) == Some(PageFormat::Json);
        let has_other_formats = self.formats.iter().any(|format| *format != PageFormat::Json);
        if result.is_ok() || !is_json || !has_other_formats || self.polls_until_json > 0 {
            return result;
        }
        // The JSON is not a tachometer snapshot. Retry, and stop requesting JSON for a while.
        self.polls_until_json = JSON_RETRY_POLLS;
        let remaining = PollLimits { time: limits.time.saturating_sub(start.elapsed()), ..*limits };
        match fetch(self, &remaining) {
            Err(SourceError::TimedOut { .. }) => Err(SourceError::TimedOut { limit: limits.time }),
            response => parse_response(&response?, limits),
        }
    }
}
