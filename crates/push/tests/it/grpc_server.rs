//! A scripted gRPC server that records its calls.

use h2::Reason;
use h2::server::SendResponse;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Runtime;

/// A call that the server has received.
#[derive(Clone, Debug)]
pub struct Call {
    pub head: Request<()>,
    /// The raw body, including the 5-byte header that [`framed`] describes.
    pub body: Vec<u8>,
    /// When the call was fully received.
    pub received_at: Instant,
}

impl Call {
    pub fn header(&self, name: &str) -> &str {
        let value = self.head.headers().get(name);
        value.unwrap_or_else(|| panic!("no {name} in {:?}", self.head)).to_str().unwrap()
    }

    /// Returns the message, which must be uncompressed.
    pub fn message(&self) -> &[u8] {
        let (prefix, message) = self.body.split_at(5);
        assert_eq!(prefix[0], 0);
        assert_eq!(prefix[1..], u32::try_from(message.len()).unwrap().to_be_bytes());
        message
    }
}

/// The names and values of headers or trailers.
pub type Fields = Vec<(&'static str, String)>;

/// The response to a call.
#[derive(Clone, Debug)]
pub enum Reply {
    /// A message, followed by the status OK.
    Accepted(Vec<u8>),
    /// The response headers and then the given trailers, without a message.
    Trailers(Fields),
    /// A trailers-only response, sent before the request is read.
    TrailersOnly(Fields),
    /// An HTTP status and headers.
    Http(u16, Fields),
    /// A message without trailers.
    NoTrailers,
    /// An endless stream of zeros.
    Endless,
    /// Resets the stream.
    Reset(Reason),
    /// Shuts down the connection with a GOAWAY frame.
    GoAway(Reason),
    /// Never responds.
    Silence,
}

/// Returns trailers with the gRPC status `code`.
pub fn status(code: u32) -> Fields {
    vec![("grpc-status", code.to_string()), ("grpc-message", "test%20message".to_owned())]
}

type Script = dyn Fn(usize) -> Reply + Send + Sync;

/// A gRPC server that stops when it is dropped.
pub struct Server {
    pub address: SocketAddr,
    calls: Arc<Mutex<Vec<Call>>>,
    _runtime: Runtime,
}

impl Server {
    /// Starts a server that answers call number `n`, counted from zero, with `script(n)`. It uses
    /// TLS if `tls` is given.
    pub fn start(
        tls: Option<Arc<rustls::ServerConfig>>,
        script: impl Fn(usize) -> Reply + Send + Sync + 'static,
    ) -> Server {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let calls = Arc::<Mutex<Vec<Call>>>::default();
        let (shared_calls, script): (_, Arc<Script>) = (calls.clone(), Arc::new(script));
        runtime.spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let shared_calls = shared_calls.clone();
                let script = script.clone();
                let tls = tls.clone();
                tokio::spawn(async move {
                    match tls {
                        None => serve(stream, shared_calls, script).await,
                        Some(config) => {
                            let acceptor = tokio_rustls::TlsAcceptor::from(config);
                            if let Ok(stream) = acceptor.accept(stream).await {
                                serve(stream, shared_calls, script).await;
                            }
                        }
                    }
                });
            }
        });
        Server { address, calls, _runtime: runtime }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn calls(&self) -> Vec<Call> {
        self.calls.lock().unwrap().clone()
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    calls: Arc<Mutex<Vec<Call>>>,
    script: Arc<Script>,
) {
    let Ok(mut connection) = h2::server::handshake(stream).await else { return };
    while let Some(Ok((request, respond))) = connection.accept().await {
        let (head, body) = request.into_parts();
        let number = {
            let mut calls = calls.lock().unwrap();
            let head = Request::from_parts(head, ());
            calls.push(Call { head, body: Vec::new(), received_at: Instant::now() });
            calls.len() - 1
        };
        let reply = script(number);
        if let Reply::GoAway(reason) = reply {
            connection.abrupt_shutdown(reason);
            continue;
        }
        tokio::spawn(send_reply(calls.clone(), number, body, respond, reply));
    }
}

/// Reads the request's body into `calls[number]`, and sends `reply`.
///
/// The `bool` argument of `send_response` and `send_data` is whether the frame ends the stream.
async fn send_reply(
    calls: Arc<Mutex<Vec<Call>>>,
    number: usize,
    mut body: h2::RecvStream,
    mut respond: SendResponse<bytes::Bytes>,
    reply: Reply,
) {
    if let Reply::TrailersOnly(fields) = reply {
        let mut head = grpc_head();
        head.headers_mut().extend(header_map(fields));
        let _ = respond.send_response(head, true);
        return;
    }
    while let Some(Ok(chunk)) = body.data().await {
        let _ = body.flow_control().release_capacity(chunk.len());
        calls.lock().unwrap()[number].body.extend_from_slice(&chunk);
    }
    calls.lock().unwrap()[number].received_at = Instant::now();
    if let Reply::Reset(reason) = reply {
        return respond.send_reset(reason);
    }
    let mut head = grpc_head();
    if let Reply::Http(status, fields) = &reply {
        head = Response::new(());
        *head.status_mut() = (*status).try_into().unwrap();
        head.headers_mut().extend(header_map(fields.clone()));
    }
    if let Reply::Silence = reply {
        return std::future::pending().await;
    }
    // This fails if the client has disconnected.
    let Ok(mut stream) = respond.send_response(head, false) else { return };
    match reply {
        Reply::Accepted(message) => {
            let _ = stream.send_data(framed(&message).into(), false);
            let _ = stream.send_trailers(header_map(vec![("grpc-status", "0".to_owned())]));
        }
        Reply::Trailers(fields) => {
            let _ = stream.send_trailers(header_map(fields));
        }
        Reply::Http(..) => {
            let _ = stream.send_data(b"<html>".to_vec().into(), true);
        }
        Reply::NoTrailers => {
            let _ = stream.send_data(framed(b"").into(), true);
        }
        Reply::Endless => loop {
            stream.reserve_capacity(1 << 14);
            let capacity = std::future::poll_fn(|cx| stream.poll_capacity(cx)).await;
            let Some(Ok(capacity)) = capacity else { return };
            if stream.send_data(vec![0; capacity].into(), false).is_err() {
                return;
            }
        },
        Reply::TrailersOnly(_) | Reply::GoAway(_) | Reply::Reset(_) | Reply::Silence => {
            unreachable!("handled above")
        }
    }
}

fn grpc_head() -> Response<()> {
    Response::builder().header("content-type", "application/grpc").body(()).unwrap()
}

/// Prepends the gRPC message header: an "uncompressed" flag and the length.
pub fn framed(message: &[u8]) -> Vec<u8> {
    let len = u32::try_from(message.len()).unwrap().to_be_bytes();
    [&[0][..], &len, message].concat()
}

fn header_map(fields: Fields) -> HeaderMap {
    let field = |(name, value): (&'static str, String)| {
        (HeaderName::from_static(name), HeaderValue::from_str(&value).unwrap())
    };
    fields.into_iter().map(field).collect()
}

/// Starts a proxy that terminates TLS and forwards the plaintext to `upstream`. The proxy runs
/// until the returned runtime is dropped.
pub fn proxy(config: Arc<rustls::ServerConfig>, upstream: SocketAddr) -> (Runtime, SocketAddr) {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.worker_threads(1).enable_all().build().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    let acceptor = tokio_rustls::TlsAcceptor::from(config);
    runtime.spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                let Ok(mut client) = acceptor.accept(stream).await else { return };
                let mut server = tokio::net::TcpStream::connect(upstream).await.unwrap();
                // This fails if either side closes abruptly.
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
            });
        }
    });
    (runtime, address)
}
