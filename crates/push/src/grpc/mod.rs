//! OTLP over gRPC: one unary call on a connection of HTTP/2. Feature `grpc`.
//!
//! `h2` speaks HTTP/2, on a single-threaded runtime that exists for the duration of the call.
//!
//! What a server sends is bounded before it is kept: headers by [`MAX_PUSH_RESPONSE_HEAD_BYTES`], of its message
//! [`MAX_PUSH_RESPONSE_BYTES`] are kept, both windows are as large; `h2` itself ends connections that flood it with frames.

mod answer;
pub(crate) mod details;

use super::outcome::{Outcome, Response};
use super::own::Failure;
use super::protocol::Payload;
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
use tachometer_limits::{MAX_PUSH_RESPONSE_BYTES, MAX_PUSH_RESPONSE_HEAD_BYTES};
use tachometer_net::client::{self, Deadline, Dialer, Headers, Lookup, Protocol, Socket};
use tachometer_net::secret::Redactor;
use tachometer_net::settings::Settings;
use tachometer_net::url::Url;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// What clients of gRPC take by default. Of a message as long, the beginning is kept.
const MAX_MESSAGE_BYTES: usize = 4 << 20;

const METHOD: &str = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";

/// Where the method is on the server at `url`.
///
/// # Errors
/// What is wrong with the URL.
pub(super) fn uri(url: &Url) -> Result<Uri, String> {
    if url.path != "/" || url.query.is_some() {
        return Err("gRPC uses a fixed path, so write it as http://host:port".to_owned());
    }
    let uri = format!("{}{METHOD}", url.origin());
    uri.parse().map_err(|error| format!("it cannot be the URL of an HTTP/2 request: {error}"))
}

/// Why a header cannot be sent as metadata, if it cannot. `name` is in lower case.
pub(super) fn refuses(name: &str, value: &str) -> Option<&'static str> {
    const FIXED: [&str; 5] = ["te", "content-type", "keep-alive", "upgrade", "proxy-connection"];
    if FIXED.contains(&name) || name.starts_with("grpc-") {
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

/// What is needed to interpret the response to one call.
struct Call {
    redactor: Redactor,
    /// Whether credentials come from a file, so that a rejected call may succeed later.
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
            uri: uri(url).map_err(|reason| Error::InvalidSetting { setting: "url", reason })?,
            headers: Headers::new(&settings.headers, Redactor::default())?,
        })
    }

    /// Makes one call on a new connection.
    pub(super) fn export(
        &self,
        payload: &Arc<Payload>,
        deadline: Deadline,
    ) -> Result<Outcome, client::Failure> {
        let socket = self.dialer.connect(deadline)?;
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let left = deadline.left()?;
            let call =
                async { tokio::time::timeout(left, self.call(&socket, payload, left)).await };
            runtime.block_on(call).map_err(|_| ErrorKind::TimedOut)?
        };
        run().map_err(|error: io::Error| client::Failure::of_io(&error, DURING))
    }

    async fn call(
        &self,
        socket: &Socket,
        payload: &Arc<Payload>,
        left: Duration,
    ) -> io::Result<Outcome> {
        let stream = socket.tcp().ok_or(ErrorKind::Unsupported)?.try_clone()?;
        stream.set_nonblocking(true)?;
        let stream = TcpStream::from_std(stream)?;
        let mut request = request(&self.uri, payload, left);
        let redactor = self.headers.apply(request.headers_mut());
        let call = Call { redactor, credentials_can_change: self.headers.can_change() };
        #[cfg(feature = "tls")]
        if let Some(tls) = self.dialer.tls() {
            let (config, server) = tls.current();
            let stream =
                match tokio_rustls::TlsConnector::from(config).connect(server, stream).await {
                    Ok(stream) => stream,
                    Err(error) => {
                        return Ok(tachometer_net::tls::TlsClient::handshake_failure(&error).into());
                    }
                };
            if stream.get_ref().1.alpn_protocol() != Some(b"h2") {
                let why = "the server does not offer HTTP/2, which gRPC requires, in the TLS handshake (ALPN)";
                return Ok(Outcome::Failed(Failure::Tls, why.to_owned()));
            }
            let outcome = connect_and_ask(stream, request, payload.clone(), call).await;
            return Ok(outcome.unwrap_or_else(|error| failed(&error)));
        }
        let outcome = connect_and_ask(stream, request, payload.clone(), call).await;
        Ok(outcome.unwrap_or_else(|error| failed(&error)))
    }
}

const DURING: &str = "before the response was complete";

/// The head of a call that has `left` until its deadline.
fn request(uri: &Uri, payload: &Payload, left: Duration) -> http::Request<()> {
    let mut request = http::Request::new(());
    *request.method_mut() = http::Method::POST;
    *request.version_mut() = http::Version::HTTP_2;
    *request.uri_mut() = uri.clone();
    let headers = request.headers_mut();
    headers.insert("te", HeaderValue::from_static("trailers"));
    headers.insert("content-type", HeaderValue::from_static("application/grpc"));
    let compressed = payload.headers.iter().any(|(name, value)| {
        name.eq_ignore_ascii_case("content-encoding") && value.eq_ignore_ascii_case("gzip")
    });
    if compressed {
        headers.insert("grpc-encoding", HeaderValue::from_static("gzip"));
    }
    // At most eight digits. Some servers read zero as no limit.
    if let Ok(timeout) =
        HeaderValue::try_from(format!("{}m", left.as_millis().clamp(1, 99_999_999)))
    {
        headers.insert("grpc-timeout", timeout);
    }
    let agent = HeaderValue::from_static(concat!("tachometer/", env!("CARGO_PKG_VERSION")));
    headers.insert("user-agent", agent);
    request
}

async fn connect_and_ask(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: http::Request<()>,
    payload: Arc<Payload>,
    call: Call,
) -> Result<Outcome, h2::Error> {
    const WINDOW: u32 = MAX_PUSH_RESPONSE_BYTES as u32;
    let mut builder = Builder::new();
    builder.enable_push(false).max_header_list_size(MAX_PUSH_RESPONSE_HEAD_BYTES as u32);
    builder.initial_window_size(WINDOW).initial_connection_window_size(WINDOW);
    let (sender, mut connection) = builder.handshake(stream).await?;
    let mut asking = pin!(ask(sender, request, payload, call));
    poll_fn(|cx| {
        // Before, to have something to send; and after, to see what came.
        if let Poll::Ready(answered) = asking.as_mut().poll(cx) {
            return Poll::Ready(answered);
        }
        let connected = Pin::new(&mut connection).poll(cx);
        match (asking.as_mut().poll(cx), connected) {
            // The call knows only that it was broken off; the connection knows why.
            (Poll::Pending | Poll::Ready(Err(_)), Poll::Ready(Err(why))) => Poll::Ready(Err(why)),
            (Poll::Ready(answered), connected) => {
                if connected.is_pending() {
                    // To say good-bye, if that goes at once.
                    let _ = Pin::new(&mut connection).poll(cx);
                }
                Poll::Ready(answered)
            }
            (Poll::Pending, Poll::Pending) => Poll::Pending,
            (Poll::Pending, Poll::Ready(Ok(()))) => {
                let why = "the server closed the connection without a response".to_owned();
                Poll::Ready(Ok(Outcome::Failed(Failure::Closed, why)))
            }
        }
    })
    .await
}

/// A payload, as what `h2` sends: without copying it.
struct Body(Arc<Payload>);

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        &self.0.body
    }
}

async fn ask(
    sender: SendRequest<Bytes>,
    request: http::Request<()>,
    payload: Arc<Payload>,
    call: Call,
) -> Result<Outcome, h2::Error> {
    let malformed = |why: String| Ok(Outcome::Failed(Failure::Malformed, why));
    let mut sender = sender.ready().await?;
    let compressed = request.headers().contains_key("grpc-encoding");
    let (answer, mut stream) = sender.send_request(request, false)?;
    // A spool holds no payload of 4 GiB.
    let len = u32::try_from(payload.body.len()).unwrap_or(u32::MAX);
    stream.send_data(Bytes::copy_from_slice(&details::prefix(compressed, len)), false)?;
    stream.send_data(Bytes::from_owner(Body(payload)), true)?;

    let (head, mut body) = answer.await?.into_parts();
    if let Some(outcome) = answer::outcome(&head.headers, &[], &call) {
        return Ok(outcome);
    }
    let status = head.status.as_u16();
    if !head.status.is_success() {
        // The response comes from a proxy in front of the gRPC server.
        if call.credentials_can_change && matches!(status, 401 | 403) {
            let why = format!("the server answered {status}; check the target's credentials");
            return Ok(Outcome::Later(why, None));
        }
        let headers = head.headers.iter().filter_map(|(name, value)| {
            Some((name.as_str().to_owned(), value.to_str().ok()?.to_owned()))
        });
        let headers = headers.collect();
        return Ok(Outcome::Answered(Response { status, headers, ..Response::default() }));
    }
    let kind = head.headers.get("content-type").map_or(&[][..], HeaderValue::as_bytes);
    if status != 200 || !kind.starts_with(b"application/grpc") {
        return malformed(format!("the response ({status}) is not gRPC"));
    }
    let (mut message, mut heard) = (Vec::new(), 0);
    while let Some(piece) = body.data().await {
        let piece = piece?;
        body.flow_control().release_capacity(piece.len())?;
        heard += piece.len();
        if heard > MAX_MESSAGE_BYTES {
            return malformed(format!("the response is longer than {MAX_MESSAGE_BYTES} bytes"));
        }
        // The status behind it decides, whatever is kept.
        let room = MAX_PUSH_RESPONSE_BYTES - message.len();
        message.extend_from_slice(&piece[..piece.len().min(room)]);
    }
    let trailers = body.trailers().await?.unwrap_or_default();
    match answer::outcome(&trailers, &message, &call) {
        Some(outcome) => Ok(outcome),
        None => malformed("the response ends without a grpc-status".to_owned()),
    }
}

fn failed(error: &h2::Error) -> Outcome {
    if let Some(error) = error.get_io() {
        return client::Failure::of_io(error, DURING).into();
    }
    let (failure, why) = match (error.is_remote(), error.is_reset()) {
        (true, true) => (Failure::Closed, "the server reset the call"),
        (true, false) => (Failure::Closed, "the server ended the connection"),
        (false, true) => {
            let why = "the response violates HTTP/2, or its headers are too long";
            (Failure::Malformed, why)
        }
        _ => (
            Failure::Malformed,
            "the response is not HTTP/2; check that this is the server's port for gRPC",
        ),
    };
    Outcome::Failed(failure, format!("{why}: {error}"))
}
