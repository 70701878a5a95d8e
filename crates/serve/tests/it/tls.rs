//! The listener with TLS: curl, misbehaving clients and configuration errors.

use crate::http::fixture::register_long_text;
use rustls::pki_types::{CertificateDer, ServerName, pem::PemObject as _};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tachometer::{Engine, Listener, ManualClock, Registry};
use test_support::http::client::Client;
use test_support::http::tools;
use test_support::loopback::uninterrupted;
use test_support::render_text;

fn engine() -> Engine {
    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap().add(7);
    // A 1 MB scrape exceeds the buffers of both the TLS session and the socket.
    let text = "x".repeat(4_000);
    for index in 0..256 {
        registry.metric("large", "L.").label("text", format!("{text}{index}")).gauge().unwrap();
    }
    let clock = ManualClock::at(Duration::ZERO);
    Engine::builder().registry(&registry).manual(&clock).start().unwrap()
}

struct Fixture {
    engine: Engine,
    address: SocketAddr,
    certificate: PathBuf,
    key: PathBuf,
    _listener: Listener,
}

/// Starts a TLS listener with a new certificate, which is stored in a folder called `name`.
fn fixture(name: &str) -> Fixture {
    let (certificate, key) = tools::certificate(&tools::folder(name), "server");
    let engine = engine();
    let builder = Listener::builder().tls_pem_files(&certificate, &key);
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    Fixture { engine, address: listener.local_addr(), certificate, key, _listener: listener }
}

type TlsClient = rustls::StreamOwned<rustls::ClientConnection, TcpStream>;

/// Connects with a TLS client that trusts the fixture's certificate.
fn connect(fixture: &Fixture) -> TlsClient {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(&fixture.certificate).unwrap()).unwrap();
    #[allow(deprecated, reason = "from rustls 0.23.48 on; the library uses this provider too")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let name = ServerName::IpAddress(std::net::IpAddr::from([127, 0, 0, 1]).into());
    let session = rustls::ClientConnection::new(Arc::new(config), name).unwrap();
    let stream = TcpStream::connect(fixture.address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    rustls::StreamOwned::new(session, stream)
}

#[test]
#[ignore = "needs openssl and curl"]
fn curl_scrapes_over_tls() {
    let fixture = fixture("tls-curl");
    let url = format!("https://{}/metrics", fixture.address);
    let trusted = fixture.certificate.to_str().unwrap();
    for version in ["--tlsv1.3", "--tls-max"] {
        let mut arguments = vec!["--fail", "--cacert", trusted, version];
        if version == "--tls-max" {
            arguments.push("1.2");
        }
        let scrape = tools::curl_text(&[&arguments[..], &[&url]].concat());
        assert!(
            scrape.len() > 1_000_000 && scrape.contains("\nevents_total 7\n"),
            "{}",
            scrape.len()
        );
        let compressed = tools::curl_text(&[&arguments[..], &["--compressed", &url]].concat());
        assert_eq!(compressed, scrape);
    }
    assert!(
        !tools::curl(&[&url]).status.success(),
        "the certificate must not be trusted by default"
    );
    // Several requests share one connection.
    let many = [&["--fail", "--cacert", trusted][..], &[&*url; 5]].concat();
    assert_eq!(tools::curl_text(&many).matches("\nevents_total 7\n").count(), 5);
}

#[test]
#[ignore = "needs openssl and curl"]
fn curl_reads_a_streamed_scrape_over_tls() {
    let fixture = fixture("tls-stream");
    register_long_text(fixture.engine.registry(), 5);
    let expected = render_text(&fixture.engine);
    let url = format!("https://{}/metrics", fixture.address);
    let trusted = fixture.certificate.to_str().unwrap();
    for option in ["--http1.1", "--http1.0", "--compressed"] {
        let scrape = tools::curl_text(&["--fail", "--no-alpn", "--cacert", trusted, option, &url]);
        assert!(scrape == expected, "{option}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn slow_client_receives_all_pipelined_responses() {
    let fixture = fixture("tls-slow");
    let mut client = connect(&fixture);
    let request = "GET /metrics HTTP/1.1\r\nHost: t\r\n\r\n";
    let last = "GET /metrics HTTP/1.1\r\nHost: t\r\nConnection: close\r\n\r\n";
    client.write_all([request, request, last].concat().as_bytes()).unwrap();
    std::thread::sleep(Duration::from_millis(300));
    let mut received = Vec::new();
    let mut chunk = [0; 100_000];
    loop {
        match uninterrupted(|| client.read(&mut chunk)).unwrap() {
            0 => break,
            len => received.extend_from_slice(&chunk[..len]),
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    // The server sent `close_notify`, because `read` would have failed otherwise.
    let received = String::from_utf8(received).unwrap();
    assert_eq!(received.matches("HTTP/1.1 200 OK\r\n").count(), 3);
    assert_eq!(received.matches("\nevents_total 7\n").count(), 3);
}

#[test]
#[ignore = "needs openssl"]
fn non_tls_clients_do_not_affect_others() {
    let fixture = fixture("tls-abuse");
    let mut scraper = connect(&fixture);
    let send_request = |client: &mut TlsClient| {
        client.write_all(b"GET /health/live HTTP/1.1\r\nHost: t\r\n\r\n").unwrap();
        let mut response = [0; 4096];
        let len = uninterrupted(|| client.read(&mut response)).unwrap();
        assert!(response[..len].starts_with(b"HTTP/1.1 200 OK"));
    };
    send_request(&mut scraper);
    let mut open_clients = Vec::new();
    let partial_client_hello = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03";
    let garbage = vec![0xA5; 100_000];
    let payloads: [&[u8]; 5] =
        [b"GET /metrics HTTP/1.1\r\nHost: t\r\n\r\n", partial_client_hello, &garbage, b"", b"\x16"];
    for bytes in payloads.repeat(10) {
        let mut client = Client::connect(fixture.address);
        client.send(bytes);
        open_clients.push(client);
        send_request(&mut scraper);
    }
    // The first client sent plain HTTP. It receives at most a TLS alert, and is disconnected.
    assert!(open_clients[0].read_to_end().len() < 64);
    // A client disconnects in the middle of a response.
    let mut disconnecting = connect(&fixture);
    disconnecting.write_all(b"GET /metrics HTTP/1.1\r\nHost: t\r\n\r\n").unwrap();
    disconnecting.read_exact(&mut [0; 1000]).unwrap();
    drop(disconnecting);
    send_request(&mut scraper);
}

#[test]
#[ignore = "needs openssl"]
fn unusable_file_errors_name_the_file_and_the_reason() {
    let fixture = fixture("tls-errors");
    let folder = fixture.certificate.parent().unwrap();
    let (_, other_key) = tools::certificate(folder, "other");
    let text = folder.join("text");
    std::fs::write(&text, "nothing of the kind").unwrap();
    let broken = folder.join("broken");
    std::fs::write(&broken, "-----BEGIN PRIVATE KEY-----\nsecret!!\n-----END PRIVATE KEY-----\n")
        .unwrap();
    let missing = folder.join("missing.pem");
    let error = |certificate: &Path, key: &Path| {
        let builder = Listener::builder().tls_pem_files(certificate, key);
        builder.bind(&fixture.engine, "127.0.0.1:0").unwrap_err().to_string()
    };
    let (certificate, key) = (&*fixture.certificate, &*fixture.key);
    for (text, parts) in [
        (error(&missing, key), ["read the TLS certificate", "missing.pem", "PEM file"]),
        (error(certificate, &missing), ["read the TLS key", "missing.pem", "PEM file"]),
        (error(&text, key), ["text has no certificate", "PEM file", "BEGIN CERTIFICATE"]),
        (error(certificate, certificate), ["server.crt has no key", "PEM", "BEGIN PRIVATE KEY"]),
        (error(certificate, &broken), ["broken", "not a valid PEM file", "key"]),
        (
            error(certificate, &other_key),
            ["server.crt", "other.key", "does not match the certificate"],
        ),
    ] {
        assert!(parts.iter().all(|part| text.contains(part)), "{parts:?}: {text}");
        assert!(!text.contains("secret!!"), "{text}");
    }
}
