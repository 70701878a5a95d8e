//! Sends one payload over the transport protocol of its target.

#[cfg(feature = "grpc")]
use super::grpc;
use super::protocol::{Answer, Payload};
use super::target::Method;
use super::{datagrams, lines, unix_datagrams};
use std::sync::Arc;
use std::time::Duration;
use tachometer_net::client::{self, Client, Deadline, Dialer};
use tachometer_net::delivery::{Outcome, Reason};
use tachometer_net::secret::Redactor;

/// The result of sending a payload. `Ok` is a response that the target's
/// [`Protocol`](super::Protocol) must still interpret. `Err` is a failure that the transport has
/// already classified.
pub(super) type SendResult = Result<Response, Outcome>;

#[derive(Debug, Default)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) headers: Vec<(String, String)>,
    /// The start of the body.
    pub(super) body: Vec<u8>,
    /// Removes the request's secrets from the body before it is logged.
    pub(super) redactor: Redactor,
}

impl Response {
    /// Returns an empty 200 response. Transports without HTTP statuses use it to report success.
    pub(super) fn ok() -> Response {
        Response { status: 200, ..Response::default() }
    }

    /// Returns the view of this response that a [`Protocol`](super::Protocol) receives.
    pub(super) fn as_answer(&self) -> Answer<'_> {
        Answer { status: self.status, headers: &self.headers, body: &self.body }
    }
}

/// A target's client.
pub(super) enum Transport {
    Http {
        client: Client,
        method: Method,
        /// The character that joins a payload's query to the URL: `&` if the URL already has a
        /// query, and `?` otherwise.
        separator: char,
    },
    #[cfg(feature = "grpc")]
    Grpc(grpc::Client),
    /// Lines of text over TCP.
    Lines(Dialer),
    /// Lines of text over UDP.
    Datagrams {
        dialer: Dialer,
        max_bytes: usize,
    },
    UnixDatagrams(unix_datagrams::Client),
}

impl Transport {
    /// Returns the dialer, unless the target is at a Unix socket.
    fn dialer(&self) -> Option<&Dialer> {
        match self {
            Transport::Http { client, .. } => client.dialer(),
            #[cfg(feature = "grpc")]
            Transport::Grpc(client) => Some(&client.dialer),
            Transport::Lines(dialer) | Transport::Datagrams { dialer, .. } => Some(dialer),
            Transport::UnixDatagrams(_) => None,
        }
    }

    /// Makes the attempt in progress, and all later ones, fail.
    pub(super) fn abort(&self) {
        if let Transport::UnixDatagrams(client) = self {
            client.abort();
        } else if let Some(dialer) = self.dialer() {
            dialer.abort();
        }
    }

    /// Makes one attempt. Adds the bytes that were sent as datagrams to `datagram_bytes_sent`.
    pub(super) fn send(
        &self,
        payload: &Arc<Payload>,
        timeout: Duration,
        datagram_bytes_sent: &mut usize,
    ) -> SendResult {
        let deadline = Deadline::after(timeout);
        let result = match self {
            Transport::Http { client, method, separator } => {
                // The HTTP client reports failures to the dialer itself.
                return send_http(client, *method, *separator, payload, timeout);
            }
            #[cfg(feature = "grpc")]
            Transport::Grpc(client) => client.export(payload, deadline),
            Transport::Lines(dialer) => lines::send(dialer, &payload.body, deadline),
            Transport::Datagrams { dialer, max_bytes } => {
                datagrams::send(dialer, &payload.body, *max_bytes, deadline, datagram_bytes_sent)
            }
            Transport::UnixDatagrams(client) => {
                client.send(&payload.body, deadline, datagram_bytes_sent)
            }
        };

        if !result.as_ref().is_ok_and(|response| response.as_answer().is_success())
            && let Some(dialer) = self.dialer()
        {
            let has_failed = matches!(result, Err(Outcome::Failed { .. }));
            // After a failure, the dialer switches to another address. Prevent that if some
            // datagrams were sent, so that the rest of the payload goes to the same address.
            dialer.record_failure(has_failed && *datagram_bytes_sent == 0);
        }
        result
    }
}

fn send_http(
    client: &Client,
    method: Method,
    separator: char,
    payload: &Payload,
    timeout: Duration,
) -> SendResult {
    let method = match method {
        Method::Post => client::Method::POST,
        Method::Put => client::Method::PUT,
    };
    let query = match payload.query.as_str() {
        "" => String::new(),
        query => format!("{separator}{query}"),
    };
    let headers: Vec<_> = payload.headers.iter().map(|(name, value)| (&**name, &**value)).collect();
    let mut response = client.send(method, &query, &headers, &payload.body, timeout)?;

    let status = response.status();
    if response.is_retryable_auth_failure() {
        // The server rejected credentials that come from a file, which may be updated soon.
        let details = response.body_excerpt();
        let message =
            format!("the server answered {status}: {details}; check the target's credentials");
        return Err(Outcome::failed(Reason::RetryableStatus, message));
    }
    if !(200..600).contains(&status) {
        let message = format!("the server responded with the unexpected status {status}");
        return Err(Outcome::failed(Reason::Malformed, message));
    }

    // The status determines the outcome, even if the rest of the response cannot be read.
    let body = response.partial_body();
    let headers = response.headers().map(|(name, value)| (name.to_owned(), value.to_owned()));
    Ok(Response { status, headers: headers.collect(), body, redactor: response.redactor().clone() })
}
