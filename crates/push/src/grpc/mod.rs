//! OTLP over gRPC: one unary call per HTTP/2 connection. Requires the `grpc` feature.
//!
//! `h2` runs on a single-threaded runtime that exists for the duration of the call.
//!
//! The memory for a response is bounded. [`MAX_PUSH_RESPONSE_HEAD_BYTES`] limits the headers.
//! [`MAX_PUSH_RESPONSE_BYTES`] limits the stored part of the message, and is also the size of the
//! flow-control windows of the stream and the connection. If a server sends a flood of frames, `h2`
//! closes the connection.

pub(crate) mod details;
mod status;

use super::protocol::Payload;
use super::transport::{Response, SendResult};
use bytes::Bytes;
use h2::client::{Builder, SendRequest};
use http::{HeaderValue, Uri};
use std::future::{Future, poll_fn};
use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_net::client::{Deadline, Dialer, Failure, Headers, Lookup, Protocol, Socket};
use tachometer_net::delivery::{Outcome, Reason};
use tachometer_net::limits::{MAX_PUSH_RESPONSE_BYTES, MAX_PUSH_RESPONSE_HEAD_BYTES};
use tachometer_net::secret::Redactor;
use tachometer_net::settings::Settings;
use tachometer_net::url::Url;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// The maximum size of a response, which is the default limit of other gRPC clients. A response
/// within this limit is read to the end, but only its first [`MAX_PUSH_RESPONSE_BYTES`] are stored.
const MAX_MESSAGE_BYTES: usize = 4 << 20;

const EXPORT_PATH: &str = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";

/// Returns the URI of the export method on the server at `url`.
pub(super) fn export_uri(url: &Url) -> Result<Uri, String> {
    if url.path != "/" || url.query.is_some() {
        return Err("gRPC uses a fixed path, so write it as http://host:port".to_owned());
    }
    let uri = format!("{}{EXPORT_PATH}", url.origin());
    uri.parse().map_err(|error| format!("it cannot be the URL of an HTTP/2 request: {error}"))
}

/// Returns the reason why a header cannot be sent as metadata, if any. `name` must be lowercase.
pub(super) fn metadata_problem(name: &str, value: &str) -> Option<&'static str> {
    const RESERVED: [&str; 5] = ["te", "content-type", "keep-alive", "upgrade", "proxy-connection"];
    if RESERVED.contains(&name) || name.starts_with("grpc-") {
        Some("gRPC reserves this header")
    } else if !value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        Some("gRPC metadata must be ASCII")
    } else {
        None
    }
}

/// Exports metrics to one server.
pub(super) struct Client {
    pub(super) dialer: Dialer,
    uri: Uri,
    headers: Headers,
}

/// The context needed to interpret the response to one call.
struct CallContext {
    redactor: Redactor,
    /// Whether credentials come from a file. If so, a rejected call may succeed once the file is
    /// updated.
    credentials_can_change: bool,
}

impl Client {
    pub(super) fn new(
        url: &Url,
        settings: &Settings,
        lookup: Option<Arc<Lookup>>,
    ) -> Result<Client, Error> {
        Ok(Client {
            dialer: Dialer::new(url, settings, Protocol::Http2, lookup)?,
            uri: export_uri(url)
                .map_err(|reason| Error::InvalidSetting { setting: "url", reason })?,
            headers: Headers::new(&settings.headers, Redactor::default())?,
        })
    }

    /// Makes one call on a new connection.
    pub(super) fn export(&self, payload: &Arc<Payload>, deadline: Deadline) -> SendResult {
        let socket = self.dialer.connect(deadline)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| io_failure(&error))?;
        let remaining = deadline.remaining().map_err(|error| io_failure(&error))?;
        let call =
            async { tokio::time::timeout(remaining, self.call(&socket, payload, remaining)).await };
        runtime.block_on(call).map_err(|_| io_failure(&ErrorKind::TimedOut.into()))?
    }

    /// Starts TLS on `socket` if the URL requires it, and makes the call.
    async fn call(
        &self,
        socket: &Socket,
        payload: &Arc<Payload>,
        remaining: Duration,
    ) -> SendResult {
        let stream = async_stream(socket).map_err(|error| io_failure(&error))?;
        let mut request = request_head(&self.uri, payload, remaining);
        let redactor = self.headers.apply(request.headers_mut());
        let context =
            CallContext { redactor, credentials_can_change: self.headers.has_secrets_from_files };
        #[cfg(feature = "tls")]
        if let Some(tls) = self.dialer.tls() {
            let (config, server) = tls.config_and_server_name();
            let stream = tokio_rustls::TlsConnector::from(config).connect(server, stream).await;
            let stream = stream
                .map_err(|error| tachometer_net::tls::TlsClient::handshake_failure(&error))?;
            if stream.get_ref().1.alpn_protocol() != Some(b"h2") {
                let message = "the server does not offer HTTP/2, which gRPC requires, in the TLS \
                               handshake (ALPN)";
                return Err(Outcome::failed(Reason::Tls, message));
            }
            return connect_and_call(stream, request, payload.clone(), context).await;
        }
        connect_and_call(stream, request, payload.clone(), context).await
    }
}

fn async_stream(socket: &Socket) -> io::Result<TcpStream> {
    let stream = socket.tcp().ok_or(ErrorKind::Unsupported)?.try_clone()?;
    stream.set_nonblocking(true)?;
    TcpStream::from_std(stream)
}

/// Builds the request head for a call with `remaining` time until its deadline.
fn request_head(uri: &Uri, payload: &Payload, remaining: Duration) -> http::Request<()> {
    let mut request = http::Request::new(());
    *request.method_mut() = http::Method::POST;
    *request.version_mut() = http::Version::HTTP_2;
    *request.uri_mut() = uri.clone();
    let headers = request.headers_mut();
    headers.insert("te", HeaderValue::from_static("trailers"));
    headers.insert("content-type", HeaderValue::from_static("application/grpc"));
    let is_compressed = payload.headers.iter().any(|(name, value)| {
        name.eq_ignore_ascii_case("content-encoding") && value.eq_ignore_ascii_case("gzip")
    });
    if is_compressed {
        headers.insert("grpc-encoding", HeaderValue::from_static("gzip"));
    }
    // The suffix `m` means milliseconds. gRPC allows at most eight digits, and some servers treat
    // zero as no timeout.
    let timeout_ms = remaining.as_millis().clamp(1, 99_999_999);
    if let Ok(timeout) = HeaderValue::try_from(format!("{timeout_ms}m")) {
        headers.insert("grpc-timeout", timeout);
    }
    let agent = HeaderValue::from_static(concat!("tachometer/", env!("CARGO_PKG_VERSION")));
    headers.insert("user-agent", agent);
    request
}

/// Performs the HTTP/2 handshake on `stream`, and drives the connection until the call has ended.
async fn connect_and_call(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: http::Request<()>,
    payload: Arc<Payload>,
    context: CallContext,
) -> SendResult {
    const WINDOW_BYTES: u32 = MAX_PUSH_RESPONSE_BYTES as u32;
    let mut builder = Builder::new();
    builder.enable_push(false).max_header_list_size(MAX_PUSH_RESPONSE_HEAD_BYTES as u32);
    builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
    let (sender, mut connection) = builder.handshake(stream).await.map_err(h2_failure)?;

    let mut exchange = pin!(send_request(sender, request, payload, context));
    let call = poll_fn(|cx| {
        // `exchange` is polled before and after the connection. The first poll queues frames for
        // the connection to send. The second reads whatever the connection has received.
        if let Poll::Ready(result) = exchange.as_mut().poll(cx) {
            return Poll::Ready(result);
        }
        let connection_state = Pin::new(&mut connection).poll(cx);
        match (exchange.as_mut().poll(cx), connection_state) {
            // Prefer the connection's error, because the call's error does not include the cause.
            (Poll::Pending | Poll::Ready(Err(_)), Poll::Ready(Err(error))) => {
                Poll::Ready(Err(error))
            }
            (Poll::Ready(result), connection_state) => {
                if connection_state.is_pending() {
                    // Shut the connection down cleanly if that is possible without waiting.
                    let _ = Pin::new(&mut connection).poll(cx);
                }
                Poll::Ready(result)
            }
            (Poll::Pending, Poll::Pending) => Poll::Pending,
            (Poll::Pending, Poll::Ready(Ok(()))) => {
                let message = "the server closed the connection without a response";
                Poll::Ready(Ok(Err(Outcome::failed(Reason::Closed, message))))
            }
        }
    });
    call.await.map_err(h2_failure)?
}

/// Lets `h2` send a payload without copying it.
struct Body(Arc<Payload>);

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        &self.0.body
    }
}

/// Sends the request and reads the response. The outer error is a failure of HTTP/2 itself.
async fn send_request(
    sender: SendRequest<Bytes>,
    request: http::Request<()>,
    payload: Arc<Payload>,
    context: CallContext,
) -> Result<SendResult, h2::Error> {
    let malformed = |message: String| Ok(Err(Outcome::failed(Reason::Malformed, message)));
    let mut sender = sender.ready().await?;
    let is_compressed = request.headers().contains_key("grpc-encoding");
    let (response, mut stream) = sender.send_request(request, false)?;
    // The length always fits, because the target's queue accepts no payload of 4 GiB or more.
    let len = u32::try_from(payload.body.len()).unwrap_or(u32::MAX);
    stream
        .send_data(Bytes::copy_from_slice(&details::message_prefix(is_compressed, len)), false)?;
    stream.send_data(Bytes::from_owner(Body(payload)), true)?;

    let (head, mut body) = response.await?.into_parts();
    // A "trailers-only" response has the gRPC status in its headers, and no message.
    if let Some(result) = status::call_result(&head.headers, &[], &context) {
        return Ok(result);
    }
    let status = head.status.as_u16();
    if !head.status.is_success() {
        // The response comes from a proxy in front of the gRPC server.
        if context.credentials_can_change && matches!(status, 401 | 403) {
            let message = format!("the server answered {status}; check the target's credentials");
            return Ok(Err(Outcome::failed(Reason::RetryableStatus, message)));
        }
        let headers = head.headers.iter().filter_map(|(name, value)| {
            Some((name.as_str().to_owned(), value.to_str().ok()?.to_owned()))
        });
        let headers = headers.collect();
        return Ok(Ok(Response { status, headers, ..Response::default() }));
    }
    let content_type = head.headers.get("content-type").map_or(&[][..], HeaderValue::as_bytes);
    if status != 200 || !content_type.starts_with(b"application/grpc") {
        return malformed(format!("the response ({status}) is not gRPC"));
    }

    let mut message = Vec::new();
    let mut received_bytes = 0;
    while let Some(chunk) = body.data().await {
        let chunk = chunk?;
        body.flow_control().release_capacity(chunk.len())?;
        received_bytes += chunk.len();
        if received_bytes > MAX_MESSAGE_BYTES {
            return malformed(format!("the response is longer than {MAX_MESSAGE_BYTES} bytes"));
        }
        // Keep reading past the storage limit, because the status is in the trailers.
        let capacity = MAX_PUSH_RESPONSE_BYTES - message.len();
        message.extend_from_slice(&chunk[..chunk.len().min(capacity)]);
    }

    let trailers = body.trailers().await?.unwrap_or_default();
    match status::call_result(&trailers, &message, &context) {
        Some(result) => Ok(result),
        None => malformed("the response ends without a grpc-status".to_owned()),
    }
}

fn io_failure(error: &io::Error) -> Outcome {
    Failure::from_io(error, "before the response was complete").into()
}

fn h2_failure(error: h2::Error) -> Outcome {
    if let Some(error) = error.get_io() {
        return io_failure(error);
    }
    let reason = if error.is_remote() { Reason::Closed } else { Reason::Malformed };
    let message = match (error.is_remote(), error.is_reset()) {
        (true, true) => "the server reset the call",
        (true, false) => "the server ended the connection",
        (false, true) => "the response violates HTTP/2, or its headers are too long",
        (false, false) => {
            "the response is not HTTP/2; check that this is the server's port for gRPC"
        }
    };
    Outcome::failed(reason, format!("{message}: {error}"))
}
