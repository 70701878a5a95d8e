//! Sends a request to whichever server of a replicated service will serve it, as the service's clients do.

use super::{Client, ClientResponse, Method, Options};
use crate::settings::Settings;
use crate::url::Url;
use std::collections::VecDeque;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_support::own_requests::CANARY_AGENT;

/// The largest response that is read. A larger one is a failure.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// A client for several URLs. Each request opens a connection, because an established one keeps working
/// after its listener has died.
#[derive(Debug)]
pub struct Failover {
    clients: Vec<Client>,
    /// The index of the client that was served last.
    preferred: usize,
    /// Text that the body of a response must contain.
    expected_text: Option<String>,
}

/// Why one server did not serve a request.
struct Refusal {
    reason: String,
    /// The origin to which it redirects.
    leader: Option<String>,
}

impl Failover {
    /// Creates a client that begins with the first of `urls`.
    ///
    /// # Errors
    /// Returns an error if a setting or a file is invalid.
    pub fn new(
        urls: &[Url],
        settings: &Settings,
        expected_text: Option<String>,
    ) -> Result<Failover, Error> {
        let clients =
            urls.iter().map(|url| Client::new(url, settings, Options::redacting_query(url)));
        Ok(Failover { clients: clients.collect::<Result<_, _>>()?, preferred: 0, expected_text })
    }

    /// Tries each URL at most once, for up to `timeout`, until one responds with a status of 2xx, the
    /// expected text and no failing `grpc-status`. A redirect only chooses the next of those URLs, so no
    /// other server gets the credentials.
    ///
    /// # Errors
    /// Returns why each URL failed.
    pub fn send(&mut self, method: &Method, body: &[u8], timeout: Duration) -> Result<(), String> {
        let mut untried: VecDeque<usize> = (0..self.clients.len()).collect();
        untried.rotate_left(self.preferred);
        let mut reasons = Vec::new();
        while let Some(index) = untried.pop_front() {
            let client = &self.clients[index];
            let answer = ask(client, method, body, timeout, self.expected_text.as_deref());
            let Err(Refusal { reason, leader }) = answer else {
                self.preferred = index;
                return Ok(());
            };
            reasons.push(format!("{}: {reason}", client.origin()));
            if let Some(leader) = leader {
                let is_leader =
                    |other: &usize| self.clients[*other].origin().eq_ignore_ascii_case(&leader);
                untried.rotate_left(untried.iter().position(is_leader).unwrap_or(0));
            }
        }
        Err(reasons.join("; "))
    }
}

fn ask(
    client: &Client,
    method: &Method,
    body: &[u8],
    timeout: Duration,
    expected_text: Option<&str>,
) -> Result<(), Refusal> {
    let refusal = |reason| Refusal { reason, leader: None };
    let response = client.send(method.clone(), "", &[("user-agent", CANARY_AGENT)], body, timeout);
    let mut response = response.map_err(|failure| refusal(failure.message))?;
    match response.status() {
        200..300 => check_success(&mut response, expected_text).map_err(|reason| {
            // The client has counted this request as a success.
            if let Some(dialer) = client.dialer() {
                dialer.record_failure(true);
            }
            refusal(reason)
        }),
        status @ 300..400 => {
            let location = response.header("location").and_then(|text| Url::parse(text).ok());
            Err(Refusal {
                reason: format!(
                    "status {status}, which is followed only to another configured URL"
                ),
                leader: location.as_ref().map(Url::origin),
            })
        }
        status => Err(refusal(format!("status {status} \"{}\"", response.body_excerpt()))),
    }
}

/// Checks a response with a status of 2xx. An error does not quote it, because it may hold the service's data.
fn check_success(response: &mut ClientResponse, expected_text: Option<&str>) -> Result<(), String> {
    let status = response.status();
    for (_, code) in response.headers().filter(|(name, _)| *name == "grpc-status") {
        match code.parse::<u32>() {
            Ok(0) => {}
            Ok(code) => return Err(format!("status {status}, but grpc-status {code}")),
            Err(_) => return Err(format!("status {status}, but grpc-status is not a number")),
        }
    }
    let body = response.body(MAX_RESPONSE_BYTES).map_err(|failure| failure.message)?;
    if let Some(text) = expected_text
        && !body.utf8_chunks().any(|chunk| chunk.valid().contains(text))
    {
        let bytes = body.len();
        return Err(format!(
            "status {status}, but the body of {bytes} bytes lacks `expected_text`"
        ));
    }
    Ok(())
}
