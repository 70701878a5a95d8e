//! The HTTP layer around a real tonic server, called by a tonic client over loopback.

use bytes::{Buf as _, BufMut as _};
use http::uri::PathAndQuery;
use std::convert::Infallible;
use tachometer::Registry;
use tachometer::facade::tower::HttpLayer;
use test_support::manual_engine;
use tokio_stream::StreamExt as _;
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Endpoint, Server};
use tonic::{Code, Request, Response, Status};
use tower::service_fn;

/// A codec for messages of one byte, so that no generated code is needed.
#[derive(Clone, Copy)]
pub(crate) struct ByteCodec;

impl Codec for ByteCodec {
    type Encode = u8;
    type Decode = u8;
    type Encoder = ByteCodec;
    type Decoder = ByteCodec;

    fn encoder(&mut self) -> ByteCodec {
        ByteCodec
    }

    fn decoder(&mut self) -> ByteCodec {
        ByteCodec
    }
}

impl Encoder for ByteCodec {
    type Item = u8;
    type Error = Status;

    fn encode(&mut self, item: u8, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_u8(item);
        Ok(())
    }
}

impl Decoder for ByteCodec {
    type Item = u8;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<u8>, Status> {
        Ok(Some(buffer.get_u8()))
    }
}

/// Fails with the gRPC status code in the request's message. Succeeds if that code is 0 (`OK`).
fn echo_status(request: &Request<u8>) -> Result<u8, Status> {
    match *request.get_ref() {
        0 => Ok(0),
        code => Err(Status::new(Code::from_i32(code.into()), "on purpose")),
    }
}

/// Serves two methods. A failure of `Unary` is reported in the headers. `Stream` first sends a
/// message, so its status is reported in the trailers.
async fn serve(call: http::Request<Body>) -> Result<http::Response<Body>, Infallible> {
    let mut grpc = tonic::server::Grpc::new(ByteCodec);
    let unary = service_fn(async |request| echo_status(&request).map(Response::new));
    let stream = service_fn(async |request| {
        Ok(Response::new(tokio_stream::iter([Ok(1), echo_status(&request)])))
    });
    Ok(match call.uri().path() {
        "/test.Echo/Unary" => grpc.unary(unary, call).await,
        "/test.Echo/Stream" => grpc.server_streaming(stream, call).await,
        _ => Status::unimplemented("no such method").into_http(),
    })
}

#[tokio::test]
async fn calls_are_counted_by_the_status_in_headers_and_trailers() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let layer = HttpLayer::new(&registry).unwrap().grpc_methods(true);
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = format!("http://{}", incoming.local_addr().unwrap());
    let (server, service) = (Server::builder(), service_fn(serve));
    let server = tokio::spawn(server.layer(layer).serve_with_incoming(service, incoming));
    let channel = Endpoint::new(address).unwrap().connect().await.unwrap();
    let mut client = tonic::client::Grpc::new(channel);
    let mut call = async |path, code: u8| {
        client.ready().await.unwrap();
        let path = PathAndQuery::from_static(path);
        let stream = client.server_streaming(Request::new(code), path, ByteCodec).await?;
        stream.into_inner().collect::<Result<Vec<u8>, Status>>().await
    };
    assert_eq!(call("/test.Echo/Unary", 0).await.unwrap(), [0]);
    assert_eq!(call("/test.Echo/Unary", 14).await.unwrap_err().code(), Code::Unavailable);
    assert_eq!(call("/test.Echo/Stream", 0).await.unwrap(), [1, 0]);
    assert_eq!(call("/test.Echo/Stream", 15).await.unwrap_err().code(), Code::DataLoss);
    assert_eq!(call("/secret", 0).await.unwrap_err().code(), Code::Unimplemented);
    let snapshot = engine.refresh();
    for (route, status, code) in [
        ("/test.Echo/Unary", "200", "OK"),
        ("/test.Echo/Unary", "503", "UNAVAILABLE"),
        ("/test.Echo/Stream", "200", "OK"),
        ("/test.Echo/Stream", "500", "DATA_LOSS"),
        ("unmatched", "501", "UNIMPLEMENTED"),
    ] {
        let count = |name, label| snapshot.counter_with(name, &[("route", route), label]);
        assert_eq!(count("http_requests_total", ("status", status)), Ok(1), "{route} {code}");
        assert_eq!(count("http_grpc_responses_total", ("code", code)), Ok(1));
    }
    assert_eq!(snapshot.counter("http_requests_total"), Ok(5));
    assert_eq!(snapshot.up_down_counter("http_requests_in_flight"), Ok(0));
    server.abort();
}
