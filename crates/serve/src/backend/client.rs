//! Calls: a question over HTTP, and an answer that is one of Prometheus's API, or an error.

use super::{Backend, BackendError, read};
use std::time::{Duration, Instant};
use tachometer_engine::diagnostics::escape;
use tachometer_net::client::{Client, Failure, Method, Why};
use tachometer_net::url::form;

/// Characters of what a backend says that an error shows.
const SHOWN: usize = 200;

/// A server with Prometheus's API.
pub(super) struct Server {
    pub(super) client: Client,
    /// What messages call it.
    pub(super) address: String,
    /// Those of each call.
    pub(super) parameters: Vec<(String, String)>,
    pub(super) time_limit: Duration,
    pub(super) max_bytes: usize,
}

/// An error of the API, as the backend has written it.
pub(crate) struct Said {
    pub(crate) error: BackendError,
    /// Its JSON, where it is of the API's shape.
    pub(crate) text: Option<String>,
}

impl From<BackendError> for Said {
    fn from(error: BackendError) -> Said {
        Said { error, text: None }
    }
}

impl Server {
    /// Status and body of the answer to a GET, or to a POST of the form.
    pub(super) fn ask(
        &self,
        path: &str,
        pairs: &[(&str, &str)],
        is_post: bool,
        limit: Duration,
    ) -> Result<(u16, Vec<u8>), BackendError> {
        let failed = |Failure { why, said: reason }| {
            let address = self.address.clone();
            match why {
                Why::Timeout => BackendError::TimedOut { address, limit },
                Why::TooLarge => BackendError::TooLarge { limit: self.max_bytes },
                Why::Malformed => BackendError::Malformed { address, reason },
                _ => BackendError::Unreachable { address, reason },
            }
        };
        let own = self.parameters.iter().map(|(name, value)| (&**name, &**value));
        let form = form(own.chain(pairs.iter().copied()));
        let accept = ("accept", "application/json");
        let answer = if is_post {
            let kind = ("content-type", "application/x-www-form-urlencoded");
            self.client.send(Method::POST, path, &[accept, kind], form.as_bytes(), limit)
        } else {
            let question = if form.is_empty() { "" } else { "?" };
            self.client.send(Method::GET, &format!("{path}{question}{form}"), &[accept], &[], limit)
        };
        let mut answer = answer.map_err(failed)?;
        let (status, mut body) = (answer.status(), answer.body(self.max_bytes).map_err(failed)?);
        if status != 200 {
            body = answer.redactor().redact(&String::from_utf8_lossy(&body)).into_bytes();
        }
        // A body may be forwarded, and JSON has no byte order mark there.
        Ok((status, body.strip_prefix("\u{feff}".as_bytes()).map(<[u8]>::to_vec).unwrap_or(body)))
    }

    pub(super) fn malformed(&self, reason: impl Into<String>) -> BackendError {
        BackendError::Malformed { address: self.address.clone(), reason: reason.into() }
    }

    /// The text of a success, which is not yet known to be JSON.
    fn judge(&self, status: u16, body: Vec<u8>) -> Result<String, Said> {
        let text = String::from_utf8(body);
        if status == 200 {
            return text.map_err(|_| self.malformed("the response is not UTF-8").into());
        }
        let text = text.unwrap_or_default();
        let address = &self.address;
        let denied = |advice| BackendError::Denied { address: address.clone(), status, advice };
        let error = match (status, read::error(&text)) {
            // Not the client's credentials, but ours.
            (401 | 403, _) => denied("check the backend's credentials"),
            (300..=399, _) => denied("redirects are not followed; configure the final URL"),
            (_, Some((kind, reason))) => {
                let error = BackendError::Answered { status, kind, reason };
                return Err(Said { error, text: Some(text) });
            }
            (404 | 405, None) => {
                denied("there is no such endpoint; check the URL's path, which precedes /api/v1")
            }
            (429, None) => denied("the backend is limiting the rate of requests"),
            (502..=504, None) => denied("the backend is starting, or a proxy cannot reach it"),
            (_, None) => self.malformed(format!("status {status}, {}", beginning(&text))),
        };
        Err(error.into())
    }
}

impl Backend {
    /// The alerts that are pending or fire there, as a list in JSON.
    pub(crate) fn alerts(&self, limit: Duration) -> Option<String> {
        let mut alerts = None;
        let read = |text: &str| read::alerts(text).map(|found| alerts = Some(found));
        self.call("/api/v1/alerts", &[], false, limit, read).ok()?;
        alerts
    }

    /// Asks, by GET or with a form; `check` looks at the text of a success. Counts how it went.
    pub(crate) fn call(
        &self,
        path: &str,
        form: &[(&str, &str)],
        is_post: bool,
        limit: Duration,
        check: impl FnOnce(&str) -> Result<(), String>,
    ) -> Result<String, Said> {
        let began = Instant::now();
        let limit = limit.min(self.server.time_limit);
        let asked = self.server.ask(path, form, is_post, limit);
        let answer = asked.map_err(Said::from).and_then(|(status, body)| {
            let body = self.server.judge(status, body)?;
            match check(&body) {
                Ok(()) => Ok(body),
                Err(why) => {
                    Err(self.server.malformed(format!("{why}: {}", beginning(&body))).into())
                }
            }
        });
        if let Some(own) = &self.own {
            own.called(answer.as_ref().err().map(|said| &said.error), began.elapsed());
        }
        answer
    }
}

/// Somebody else's words, short enough and on one line.
fn shown(text: &str) -> String {
    let text: String = text.chars().take(4 * SHOWN).collect();
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    escape(&words.chars().take(SHOWN).collect::<String>()).into_owned()
}

fn beginning(text: &str) -> String {
    match text.trim() {
        "" => "with an empty body".to_owned(),
        text if text.starts_with('<') => format!("an HTML page: {}", shown(&title(text))),
        text => format!("which begins: {}", shown(text)),
    }
}

/// What a page of HTML is called, or else its beginning.
fn title(page: &str) -> String {
    let of = page.split_once("<title>").and_then(|(_, rest)| rest.split_once("</title>"));
    of.map_or(page, |(title, _)| title).chars().take(SHOWN).collect()
}

/// Milliseconds as the API has times.
pub(super) fn seconds(ms: i64) -> String {
    let sign = if ms < 0 { "-" } else { "" };
    format!("{sign}{}.{:03}", ms.unsigned_abs() / 1000, ms.unsigned_abs() % 1000)
}
