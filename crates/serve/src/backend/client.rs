//! Sends HTTP requests to a backend and classifies its responses.

use super::{Backend, BackendError, parse};
use crate::dispatch::Endpoint;
use std::time::{Duration, Instant, UNIX_EPOCH};
use tachometer_engine::diagnostics::escape;
use tachometer_net::client::{Client, Failure, FailureKind, Method};
use tachometer_net::delivery::parse_retry_after;
use tachometer_net::url::encode_form;
use tachometer_support::input::text::first_chars;
use tachometer_support::sync::Mutex;

/// The maximum number of characters of a response that an error message quotes.
const EXCERPT_CHARS: usize = 200;

/// The bounds of the wait that `Retry-After` can ask for.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(300);

/// A server that implements the Prometheus API.
pub(super) struct Server {
    pub(super) client: Client,
    /// The address for use in messages.
    pub(super) address: String,
    /// Parameters that are added to every request.
    pub(super) parameters: Vec<(String, String)>,
    pub(super) timeout: Duration,
    /// The maximum size of a response.
    pub(super) max_bytes: usize,
    /// The end of the URL's path, if it may be a page of the server instead of a prefix. It is dropped
    /// once a query has succeeded only without it.
    pub(super) page: Mutex<&'static str>,
    /// Until when the server wants no requests to its API, and the status with which it said so.
    pub(super) pause: Mutex<Option<(Instant, u16)>>,
}

/// A failed request to the backend.
pub(crate) struct FetchError {
    pub(crate) error: BackendError,
    /// The response body, if it is a Prometheus API error.
    pub(crate) body: Option<String>,
}

impl From<BackendError> for FetchError {
    fn from(error: BackendError) -> FetchError {
        FetchError { error, body: None }
    }
}

impl Server {
    /// Sends the parameters `pairs` in the query string of a GET, or as the form of a POST. Returns
    /// the response's status and body.
    pub(super) fn send(
        &self,
        method: Method,
        path: &str,
        pairs: &[(&str, &str)],
        timeout: Duration,
    ) -> Result<(u16, Vec<u8>), BackendError> {
        let (started, is_api) = (Instant::now(), path.starts_with("/api/"));
        let mut page = *self.page.lock();
        loop {
            let pause = self.pause.lock().filter(|(end, _)| is_api && *end > Instant::now());
            if let Some((end, status)) = pause {
                if end - started >= timeout {
                    let advice = "it is limiting the rate of requests, and its Retry-After exceeds the timeout";
                    return Err(BackendError::Denied {
                        address: self.address.clone(),
                        status,
                        advice,
                    });
                }
                std::thread::sleep(end.saturating_duration_since(Instant::now()));
            }
            let (status, body, wait) =
                self.send_once(method.clone(), &format!("{page}{path}"), pairs, started, timeout)?;
            match (status, wait) {
                (404, _) if !page.is_empty() => page = "",
                // VictoriaMetrics answers so. A bad query gets JSON.
                (400, _) if !page.is_empty() && !body.starts_with(b"{") => page = "",
                (429 | 503, Some(wait)) if is_api => {
                    let end = Instant::now() + wait.clamp(MIN_PAUSE, MAX_PAUSE);
                    *self.pause.lock() = Some((end, status));
                    if end - started >= timeout {
                        return Ok((status, body));
                    }
                }
                _ => {
                    if status == 200 && path == "/api/v1/query" {
                        *self.page.lock() = page;
                    }
                    return Ok((status, body));
                }
            }
        }
    }

    /// Also returns the response's `Retry-After`. `timeout` counts from `started`.
    fn send_once(
        &self,
        method: Method,
        path: &str,
        pairs: &[(&str, &str)],
        started: Instant,
        timeout: Duration,
    ) -> Result<(u16, Vec<u8>, Option<Duration>), BackendError> {
        let to_backend_error = |Failure { kind, message: reason }| {
            let address = self.address.clone();
            match kind {
                FailureKind::Timeout => BackendError::TimedOut { address, limit: timeout },
                FailureKind::TooLarge => BackendError::TooLarge { limit: self.max_bytes },
                FailureKind::Malformed => BackendError::Malformed { address, reason },
                _ => BackendError::Unreachable { address, reason },
            }
        };

        let fixed_pairs = self.parameters.iter().map(|(name, value)| (&**name, &**value));
        let form = encode_form(fixed_pairs.chain(pairs.iter().copied()));
        let timeout = timeout.saturating_sub(started.elapsed());
        let accept = ("accept", "application/json");
        let response = if method == Method::POST {
            let content_type = ("content-type", "application/x-www-form-urlencoded");
            self.client.send(Method::POST, path, &[accept, content_type], form.as_bytes(), timeout)
        } else {
            let separator = if form.is_empty() { "" } else { "?" };
            let target = format!("{path}{separator}{form}");
            self.client.send(Method::GET, &target, &[accept], &[], timeout)
        };

        let mut response = response.map_err(to_backend_error)?;
        let status = response.status();
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        let wait = response.header("retry-after").and_then(|value| parse_retry_after(value, now));
        let mut body = response.body(self.max_bytes).map_err(to_backend_error)?;
        // An error response may repeat the credentials of the request, so remove them.
        if status != 200 {
            body = response.redactor().redact(&String::from_utf8_lossy(&body)).into_bytes();
        }
        Ok((status, body, wait))
    }

    pub(super) fn malformed(&self, reason: impl Into<String>) -> BackendError {
        BackendError::Malformed { address: self.address.clone(), reason: reason.into() }
    }

    /// Returns the body if the status is 200, without checking that it is JSON. Converts any other
    /// status to an error.
    fn classify(&self, status: u16, body: Vec<u8>) -> Result<String, FetchError> {
        let text = String::from_utf8(body);
        if status == 200 {
            return text.map_err(|_| self.malformed("the response is not UTF-8").into());
        }

        let text = text.unwrap_or_default();
        let address = &self.address;
        let denied = |advice| BackendError::Denied { address: address.clone(), status, advice };
        let error = match (status, parse::error(&text)) {
            // Do not pass these statuses on to the listener's client: the backend rejected this
            // process's credentials, not the client's.
            (401 | 403, _) => denied("check the backend's credentials"),
            (300..=399, _) => denied("redirects are not followed; configure the final URL"),
            (_, Some((kind, reason))) => {
                let error = BackendError::Answered { status, kind, reason };
                return Err(FetchError { error, body: Some(text) });
            }
            (404 | 405, None) => {
                denied("there is no such endpoint; check the part of the URL before /api/v1")
            }
            (429, None) => denied("the backend is limiting the rate of requests"),
            (502..=504, None) => denied("the backend is starting, or a proxy cannot reach it"),
            (_, None) => self.malformed(format!("status {status}, {}", describe_body(&text))),
        };
        Err(error.into())
    }
}

impl Backend {
    /// Sends a request to the API endpoint at `path`, as a POST if the endpoint accepts one, and
    /// converts the body with `parse`. If `parse` fails, the response counts as malformed.
    ///
    /// The outcome is recorded in the metrics. `timeout` is capped at the configured timeout.
    pub(crate) fn fetch<T>(
        &self,
        path: &str,
        form: &[(&str, &str)],
        timeout: Duration,
        parse: impl FnOnce(String) -> Result<T, String>,
    ) -> Result<T, FetchError> {
        let started = Instant::now();
        let timeout = timeout.min(self.server.timeout);
        let accepts_post = Endpoint::from_path(path).is_some_and(Endpoint::accepts_post);
        let method = if accepts_post { Method::POST } else { Method::GET };
        let response = self.server.send(method, path, form, timeout);
        let response = response.map_err(FetchError::from).and_then(|(status, body)| {
            let body = self.server.classify(status, body)?;
            parse(body).map_err(|reason| FetchError::from(self.server.malformed(reason)))
        });
        if let Some(metrics) = &self.metrics {
            let error = response.as_ref().err().map(|failure| &failure.error);
            metrics.record(error, started.elapsed());
        }
        response
    }
}

/// Truncates untrusted text and makes it a single line.
fn one_line(text: &str) -> String {
    // Start with more characters than are needed, because collapsing whitespace shortens the text.
    let words = Vec::from_iter(first_chars(text, 4 * EXCERPT_CHARS).split_whitespace()).join(" ");
    escape(first_chars(&words, EXCERPT_CHARS)).into_owned()
}

/// Describes an unexpected response body, as the end of an error message.
pub(crate) fn describe_body(text: &str) -> String {
    match text.trim() {
        "" => "with an empty body".to_owned(),
        text if text.starts_with('<') => format!("an HTML page: {}", one_line(&title(text))),
        text => format!("which begins: {}", one_line(text)),
    }
}

/// Returns the title of an HTML page, or its start if it has no title.
fn title(html: &str) -> String {
    let title = html.split_once("<title>").and_then(|(_, rest)| rest.split_once("</title>"));
    first_chars(title.map_or(html, |(title, _)| title), EXCERPT_CHARS).to_owned()
}

/// Formats milliseconds as seconds for the API.
pub(super) fn seconds(ms: i64) -> String {
    let sign = if ms < 0 { "-" } else { "" };
    format!("{sign}{}.{:03}", ms.unsigned_abs() / 1000, ms.unsigned_abs() % 1000)
}
