//! Tests of pushing over TLS: real servers, valid and invalid certificates, and peers that do not
//! speak TLS.

use crate::node::{Node, SHORT_DELAY, text_target, with_short_delays};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tachometer::push::{Payload, Protocol};
use tachometer::{Engine, Listener, Pusher, Registry, Snapshot, Target, TextEncoder};
use test_support::http::tools;
use test_support::push::authority;
use test_support::push::authority::{Authority, CURRENTLY_VALID, EXPIRED, Identity};
use test_support::push::fake;
use test_support::push::fake::{FakeServer, free_address, wait_until};
use test_support::push::fixture::queued_or_sent;
use test_support::push::real::RealServer;

/// Returns the error of the first attempt, and asserts that it was counted under `reason`.
fn error_of(node: &Node, target: Target, reason: &str) -> String {
    let builder = Pusher::builder(&node.engine)
        .target("t", with_short_delays(target))
        .flush_within(SHORT_DELAY);
    let pusher = builder.start().unwrap();
    let earlier_failures = node.failures("t", reason);
    node.count.inc();
    node.engine.refresh();
    wait_until(&format!("a failure: {reason}"), || pusher.status()[0].last_error.is_some());
    let error = pusher.status()[0].last_error.clone().unwrap();
    pusher.stop();
    assert!(node.failures("t", reason) > earlier_failures, "not {reason}: {error}");
    error
}

#[test]
#[ignore = "needs openssl, curl and VictoriaMetrics"]
fn victoria_metrics_accepts_pushes_over_tls() {
    let folder = tools::folder("push-tls-victoria");
    let authority = Authority::new(&folder, "ca");
    let identity = authority.issue("server", "IP:127.0.0.1", CURRENTLY_VALID);
    let address = free_address();
    let arguments = [
        "-tls".to_owned(),
        format!("-tlsCertFile={}", identity.certificate.display()),
        format!("-tlsKeyFile={}", identity.key.display()),
        format!("-httpListenAddr={address}"),
        format!("-storageDataPath={}", folder.join("data").display()),
        "-search.latencyOffset=0s".to_owned(),
        "-loggerLevel=ERROR".to_owned(),
    ];
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let start = || RealServer::start("victoria-metrics", &arguments, address, "");
    let server = start();

    let registry = Registry::new();
    let count = registry.counter("n_total", "Counted.").unwrap();
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    let clock = tachometer::ManualClock::at(now - Duration::from_secs(3600));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let target = Target::victoria_metrics(format!("https://{address}"));
    let target = target
        .ca_file(&authority.certificate)
        .every(SHORT_DELAY)
        .retry(SHORT_DELAY, SHORT_DELAY * 10);
    let pusher = Pusher::builder(&engine).target("store", target).start().unwrap();
    let simulate_one_second = || {
        count.inc();
        clock.advance(Duration::from_secs(1));
    };
    let push = |payloads: u64| {
        for _ in 0..payloads {
            let before = queued_or_sent(&pusher);
            simulate_one_second();
            engine.refresh();
            wait_until("a payload", || queued_or_sent(&pusher) > before);
        }
    };
    push(10);
    wait_until("delivery", || pusher.status()[0].sent == 10);
    drop(server);
    push(5);
    assert_eq!(pusher.status()[0].waiting, 5);
    let _server = start();
    // `stop` takes the final snapshot.
    simulate_one_second();
    assert!(pusher.stop().is_complete());

    let trusted = authority.certificate.to_str().unwrap();
    let get = |path: &str| {
        let url = format!("https://{address}{path}");
        tools::curl_text(&["--fail", "--globoff", "--cacert", trusted, &url])
    };
    let stored = || get("/api/v1/export?match[]=n_total&start=0&reduce_mem_usage=1");
    let expected: Vec<String> = (1..=16).map(|value| value.to_string()).collect();
    let expected = format!("\"values\":[{}]", expected.join(","));
    wait_until("the samples", || {
        get("/internal/force_flush");
        // The export has one `values` array for each start of the server. Put the contents of each
        // array on a line of its own, and join those lines.
        let values = stored().replace("],\"timestamps", "\n").replace("\"values\":[", "\n");
        let values: Vec<&str> =
            values.lines().filter(|line| line.starts_with(|c: char| c.is_ascii_digit())).collect();
        format!("\"values\":[{}]", values.join(",")) == expected
    });
    let _ = std::fs::remove_dir_all(folder);
}

#[test]
#[ignore = "needs openssl, curl and Pushgateway"]
fn client_certificate_is_presented_to_a_pushgateway() {
    let folder = tools::folder("push-tls-gateway");
    let authority = Authority::new(&folder, "ca");
    let server = authority.issue("server", "IP:127.0.0.1", CURRENTLY_VALID);
    let client = authority.issue("ours", "DNS:app", CURRENTLY_VALID);
    let untrusted = Authority::new(&folder, "strange").issue("theirs", "DNS:app", CURRENTLY_VALID);
    let config = folder.join("web.yml");
    let text = format!(
        "tls_server_config:\n  cert_file: {}\n  key_file: {}\n  client_ca_file: {}\n  \
         client_auth_type: RequireAndVerifyClientCert\n",
        server.certificate.display(),
        server.key.display(),
        authority.certificate.display()
    );
    std::fs::write(&config, text).unwrap();
    let address = free_address();
    let arguments = [
        format!("--web.listen-address={address}"),
        format!("--web.config.file={}", config.display()),
        format!("--persistence.file={}", folder.join("data").display()),
    ];
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let _gateway = RealServer::start("prometheus-pushgateway", &arguments, address, "");

    let node = Node::new();
    let url = format!("https://{address}");
    let target = || Target::pushgateway(&url, "batch").ca_file(&authority.certificate);
    let with_identity =
        |identity: &Identity| target().client_certificate(&identity.certificate, &identity.key);
    let error = error_of(&node, target(), "tls");
    assert!(error.contains("client_certificate"), "{error}");
    let error = error_of(&node, with_identity(&untrusted), "tls");
    assert!(error.contains("rejected the client certificate"), "{error}");

    let pusher =
        Pusher::builder(&node.engine).target("gateway", with_identity(&client)).start().unwrap();
    node.count.add(100);
    assert!(pusher.stop().is_complete(), "{:?}", pusher.status());
    let value = node.engine.snapshot().counter("n_total").unwrap();
    let [ca, cert, key] = [&authority.certificate, &client.certificate, &client.key];
    let body = tools::curl_text(&[
        "--fail",
        "--cacert",
        ca.to_str().unwrap(),
        "--cert",
        cert.to_str().unwrap(),
        "--key",
        key.to_str().unwrap(),
        &format!("{url}/metrics"),
    ]);
    let series = format!("n_total{{instance=\"\",job=\"batch\"}} {value}\n");
    assert!(body.contains(&series), "{series}: {body}");
    let _ = std::fs::remove_dir_all(folder);
}

/// Starts a tachometer listener, which completes the TLS handshake and rejects pushes with 405.
fn listener(node: &Node, identity: &Identity) -> (Listener, SocketAddr) {
    let builder = Listener::builder().tls_pem_files(&identity.certificate, &identity.key);
    let listener = builder.bind(&node.engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    (listener, address)
}

#[test]
#[ignore = "needs openssl"]
fn certificate_errors_describe_the_problem() {
    let folder = tools::folder("push-tls-wrong");
    let authority = Authority::new(&folder, "ca");
    let other = Authority::new(&folder, "other");
    let ca_identity = Identity {
        certificate: authority.certificate.clone(),
        key: authority.certificate.with_extension("key"),
    };
    let node = Node::new();
    let error_with = |identity: &Identity, host: &str, ca: &Authority, reason: &str| {
        let (_listener, address) = listener(&node, identity);
        let target = text_target(format!("https://{host}:{}/", address.port()));
        error_of(&node, target.ca_file(&ca.certificate), reason)
    };
    let loopback = "127.0.0.1";
    let good = authority.issue("good", "IP:127.0.0.1,DNS:localhost", CURRENTLY_VALID);
    // The handshake succeeds, so the error is the HTTP status 405, with the reason `refused`.
    for host in [loopback, "localhost"] {
        let error = error_with(&good, host, &authority, "refused");
        assert!(error.contains("405"), "{error}");
    }
    // A self-signed certificate is trusted if it is the CA file.
    let (certificate, key) = tools::certificate(&folder, "own");
    let self_signed = Identity { certificate, key };
    let (_listener, address) = listener(&node, &self_signed);
    let target = text_target(format!("https://{address}/")).ca_file(&self_signed.certificate);
    assert!(error_of(&node, target, "refused").contains("405"));
    let named = authority.issue("named", "DNS:store.example.com", CURRENTLY_VALID);
    let old = authority.issue("old", "IP:127.0.0.1", EXPIRED);
    for (identity, ca, expected) in [
        (&good, &other, ["UnknownIssuer", "ca_file"]),
        (&named, &authority, ["store.example.com", "name"]),
        (&old, &authority, ["expired", "new certificate"]),
        (&ca_identity, &authority, ["certificate", "name"]),
    ] {
        let error = error_with(identity, loopback, ca, "tls");
        assert!(expected.iter().all(|word| error.contains(word)), "{expected:?}: {error}");
    }
    let _ = std::fs::remove_dir_all(folder);
}

#[test]
#[ignore = "needs openssl"]
fn system_roots_are_trusted_unless_a_ca_file_is_set() {
    const FOLDER: &str = "TACHOMETER_TEST_AUTHORITIES";
    if let Some(folder) = std::env::var_os(FOLDER) {
        // This is the child process, whose system roots are the test's CA.
        let path_of = |name: &str| std::path::Path::new(&folder).join(name);
        let node = Node::new();
        let identity = Identity { certificate: path_of("server.crt"), key: path_of("server.key") };
        let (_listener, address) = listener(&node, &identity);
        let url = format!("https://{address}/");
        let error = error_of(&node, text_target(&url), "refused");
        assert!(error.contains("405"), "{error}");
        let error = error_of(&node, text_target(&url).ca_file(path_of("other.crt")), "tls");
        assert!(error.contains("UnknownIssuer"), "{error}");
        return;
    }
    let folder = tools::folder("push-tls-system");
    let authority = Authority::new(&folder, "ca");
    authority.issue("server", "IP:127.0.0.1", CURRENTLY_VALID);
    Authority::new(&folder, "other");
    let run = |authorities: &std::path::Path| {
        let mut test = test_support::process::current_test_command();
        test.env(FOLDER, &folder);
        test.env("SSL_CERT_FILE", authorities).env_remove("SSL_CERT_DIR").output().unwrap()
    };
    let output = run(&authority.certificate);
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("1 passed"), "{text}{errors}");
    // Without system roots, the error explains what to install.
    std::fs::write(folder.join("empty"), "").unwrap();
    let output = run(&folder.join("empty"));
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && errors.contains("ca-certificates"), "{errors}");
    let _ = std::fs::remove_dir_all(folder);
}

#[test]
#[ignore = "needs openssl"]
fn peers_without_tls_do_not_delay_other_targets() {
    let folder = tools::folder("push-tls-abuse");
    let authority = Authority::new(&folder, "ca");
    let identity = authority.issue("server", "IP:127.0.0.1", CURRENTLY_VALID);
    let reads_slowly = false;
    let (good, received, resumed) = tls_server(&identity, &rustls::version::TLS13, reads_slowly);
    // The operating system accepts connections for this listener, but nothing ever responds.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    // This server closes each connection without reading from it.
    let plain = FakeServer::start("127.0.0.1:0", |_, _| false, |_, _| {});
    // Starts a server that sends `reply` on each connection. If `drains_request` is set, it then
    // reads until the client closes. Otherwise it closes after one read.
    let server_sending = |reply: &'static [u8], drains_request: bool| {
        let on_connect = move |_: usize, stream: &mut std::net::TcpStream| {
            let _ = stream.write_all(reply);
            // Drain the request. Closing with unread data would reset the connection and lose the
            // reply.
            while stream.read(&mut [0; 4096]).is_ok_and(|len| len > 0) && drains_request {}
            false
        };
        FakeServer::start("127.0.0.1:0", on_connect, |_, _| {})
    };
    let http = server_sending(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n", true);
    // The first bytes of a TLS `ServerHello`.
    let cut_off = server_sending(b"\x16\x03\x03\x00\x7a\x02\x00\x00\x76\x03\x03", false);
    let garbage = server_sending(&[0xA5; 100_000], true);
    let node = Node::new();
    let mut builder = Pusher::builder(&node.engine).flush_within(Duration::from_millis(200));
    for (name, address) in [
        ("good", good),
        ("silent", silent.local_addr().unwrap()),
        ("plain", plain.address),
        ("http", http.address),
        ("cut off", cut_off.address),
        ("garbage", garbage.address),
    ] {
        let target = text_target(format!("https://{address}/"));
        let limit = Duration::from_millis(if name == "silent" { 300 } else { 30_000 });
        let target = target.time_limit(limit).ca_file(&authority.certificate);
        builder = builder.target(name, target);
    }
    let pusher = builder.start().unwrap();
    for _ in 0..20 {
        let sent = pusher.status()[0].sent;
        node.count.inc();
        node.engine.refresh();
        wait_until("the healthy target", || pusher.status()[0].sent > sent);
    }
    // Wait for each error, because on a busy machine some attempts fail at a different stage.
    // Target 0 is `good`, and target 1 is `silent`.
    for index in 1..pusher.status().len() {
        let expected =
            if index == 1 { "the timeout expired during the TLS handshake" } else { "TLS" };
        let last_error = || pusher.status()[index].last_error.clone();
        wait_until(expected, || last_error().is_some_and(|error| error.contains(expected)));
    }
    assert_eq!(pusher.status()[0].last_error, None);
    pusher.stop();
    assert!(node.failures("silent", "timeout") > 0);
    for name in ["plain", "http", "cut off", "garbage"] {
        assert!(node.failures(name, "tls") > 0, "{name}");
    }
    assert!(received.lock().unwrap().len() >= 20);
    // Every connection but the first resumes a session.
    assert!(resumed.load(Ordering::SeqCst) >= 19);
    let _ = std::fs::remove_dir_all(folder);
}

type Bodies = Arc<std::sync::Mutex<Vec<Vec<u8>>>>;

/// Starts a server that responds with 200. Returns its address, the request bodies that it has
/// received, and its count of resumed TLS sessions.
///
/// If `reads_slowly` is set, the server pauses after about one read in seven, so that the socket
/// buffer fills.
fn tls_server(
    identity: &Identity,
    version: &'static rustls::SupportedProtocolVersion,
    reads_slowly: bool,
) -> (SocketAddr, Bodies, Arc<AtomicUsize>) {
    let config = authority::server_config(identity, &[b"h2", b"http/1.1"], &[version]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let bodies = Bodies::default();
    let received = bodies.clone();
    let resumptions = Arc::<AtomicUsize>::default();
    let resumed = resumptions.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let session = rustls::ServerConnection::new(config.clone()).unwrap();
            let mut stream = rustls::StreamOwned::new(session, stream.unwrap());
            let (received, resumed) = (received.clone(), resumed.clone());
            std::thread::spawn(move || {
                let mut bytes = Vec::new();
                let mut piece = vec![0; 64 << 10];
                loop {
                    let Ok(len @ 1..) = stream.read(&mut piece) else { return };
                    if reads_slowly && bytes.len() % 7 == 0 {
                        std::thread::sleep(Duration::from_millis(1));
                    }
                    bytes.extend_from_slice(&piece[..len]);
                    let Some(end) = bytes.windows(4).position(|four| four == b"\r\n\r\n") else {
                        continue;
                    };
                    let head = String::from_utf8(bytes[..end].to_vec()).unwrap();
                    let length =
                        head.lines().find_map(|line| line.strip_prefix("content-length: "));
                    let length: usize = length.unwrap().parse().unwrap();
                    if bytes.len() == end + 4 + length {
                        assert_eq!(stream.conn.alpn_protocol(), Some(&b"http/1.1"[..]));
                        let handshake = stream.conn.handshake_kind();
                        if handshake == Some(rustls::HandshakeKind::Resumed) {
                            resumed.fetch_add(1, Ordering::SeqCst);
                        }
                        received.lock().unwrap().push(bytes.split_off(end + 4));
                        break;
                    }
                }
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
            });
        }
    });
    (address, bodies, resumptions)
}

/// A protocol that sends one large payload with no repeating pattern, so any lost or reordered part
/// is noticed.
#[derive(Debug)]
struct LargeProtocol;

fn large_body() -> Vec<u8> {
    (0..1_500_000u32).flat_map(u32::to_le_bytes).collect()
}

impl Protocol for LargeProtocol {
    fn prepare(&mut self, _: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        payloads.push(Payload::new(large_body(), "application/octet-stream"));
    }
}

#[test]
#[ignore = "needs openssl"]
fn large_payload_arrives_whole_with_tls_1_2_and_1_3() {
    let folder = tools::folder("push-tls-large");
    let authority = Authority::new(&folder, "ca");
    let identity = authority.issue("server", "IP:127.0.0.1", CURRENTLY_VALID);
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        let reads_slowly = true;
        let (address, received, _) = tls_server(&identity, version, reads_slowly);
        let node = Node::new();
        let target = Target::http_with(format!("https://{address}/"), LargeProtocol);
        let target = target.time_limit(fake::WAIT_TIMEOUT).ca_file(&authority.certificate);
        let builder = Pusher::builder(&node.engine).target("t", target);
        let pusher = builder.flush_within(fake::WAIT_TIMEOUT).start().unwrap();
        node.count.inc();
        node.engine.refresh();
        let flush = pusher.stop();
        assert!(flush.is_complete(), "{flush:?}");
        assert!(*received.lock().unwrap() == [large_body()], "the payload arrived once, unchanged");
    }
    let _ = std::fs::remove_dir_all(folder);
}

#[test]
#[ignore = "needs openssl"]
fn invalid_tls_settings_have_descriptive_errors() {
    let folder = tools::folder("push-tls-settings");
    let authority = Authority::new(&folder, "ca");
    let one = authority.issue("one", "DNS:app", CURRENTLY_VALID);
    let other = authority.issue("two", "DNS:app", CURRENTLY_VALID);
    let missing = folder.join("missing.pem");
    let node = Node::new();
    let https = || text_target("https://store.example.com/").ca_file(&authority.certificate);
    for (target, parts) in [
        (https().ca_file(&missing), ["certificate", "missing.pem"]),
        (https().ca_file(&one.key), ["one.key", "has no certificate"]),
        (https().client_certificate(&missing, &one.key), ["certificate", "missing.pem"]),
        (https().client_certificate(&one.certificate, &missing), ["key", "missing.pem"]),
        (
            https().client_certificate(&one.certificate, &other.key),
            ["two.key", "does not match the certificate"],
        ),
        (text_target("http://h/").ca_file(&authority.certificate), ["ca_file", "https://"]),
        (text_target("http://h/").client_certificate("a", "b"), ["client_certificate", "https://"]),
        (Target::lines("h:1", TextEncoder::new()).ca_file("a"), ["ca_file", "only HTTP"]),
        (text_target("https://a~b/").ca_file(&authority.certificate), ["a~b", "certificate"]),
    ] {
        let error = Pusher::builder(&node.engine).target("odd", target).start().unwrap_err();
        let text = error.to_string();
        assert!(text.contains("\"odd\""), "{text}");
        assert!(parts.iter().all(|part| text.contains(part)), "{parts:?}: {text}");
    }
    let _ = std::fs::remove_dir_all(folder);
}
