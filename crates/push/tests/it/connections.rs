//! Tests of connections with rotated credentials, moved hosts and proxies.
//!
//! `node.step(&pusher)` increments the counter `n_total` and queues a snapshot for each target.

use crate::node::{Node, OK, SHORT_DELAY, start, text_target, with_short_delays};
use std::collections::HashSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tachometer::{Engine, Listener, Pusher, Registry, Target, TextEncoder};
use test_support::http::tools;
use test_support::loopback::NEVER;
use test_support::process::{current_test_command, run_isolated_with};
use test_support::push::authority::{self, Authority, CURRENTLY_VALID, Identity};
use test_support::push::fake::{FakeServer, send_text, wait_until};

/// An HTTPS server whose certificate and accepted token can be replaced.
struct RotatingServer {
    address: SocketAddr,
    /// The current TLS configuration, and the bearer token that the server accepts.
    state: Arc<Mutex<(Arc<rustls::ServerConfig>, &'static str)>>,
    /// The value of `n_total` in each accepted request.
    accepted: Arc<Mutex<Vec<u64>>>,
}

fn server_config(identity: &Identity) -> Arc<rustls::ServerConfig> {
    authority::server_config(identity, &[b"http/1.1"], &[&rustls::version::TLS13])
}

impl RotatingServer {
    fn start(identity: &Identity, token: &'static str) -> RotatingServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = RotatingServer {
            address: listener.local_addr().unwrap(),
            state: Arc::new(Mutex::new((server_config(identity), token))),
            accepted: Arc::default(),
        };
        let (state, accepted) = (server.state.clone(), server.accepted.clone());
        let serve = move |socket: TcpStream| {
            let (config, token) = state.lock().unwrap().clone();
            let session = rustls::ServerConnection::new(config).unwrap();
            let mut stream = BufReader::new(rustls::StreamOwned::new(session, socket));
            let head: Vec<_> = (&mut stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: "))?;
            let mut body = vec![0; length.parse().ok()?];
            std::io::Read::read_exact(&mut stream, &mut body).ok()?;
            let mut response = "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n";
            if head.contains(&format!("authorization: Bearer {token}")) {
                let body = String::from_utf8(body).unwrap();
                let value = body.lines().find_map(|line| line.strip_prefix("n_total "))?;
                accepted.lock().unwrap().push(value.parse().unwrap());
                response = OK;
            }
            stream.get_mut().write_all(response.as_bytes()).ok()
        };
        std::thread::spawn(move || listener.incoming().flatten().map(serve).count());
        server
    }
}

fn wait_for_error(pusher: &Pusher, text: &str) {
    wait_until(text, || {
        pusher.status()[0].last_error.as_ref().is_some_and(|error| error.contains(text))
    });
}

#[test]
fn a_header_follows_its_file() {
    let key = tools::folder("push-header-file").join("key");
    std::fs::write(&key, "first\n").unwrap();
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let pusher = start(&node, text_target(server.url()).header_file("X-Key", &key));
    node.step(&pusher);
    server.wait_for(1);
    std::fs::write(&key, "the second\n").unwrap();
    node.step(&pusher);
    server.wait_for(2);
    let requests = server.requests();
    let keys = Vec::from_iter(requests.iter().map(|request| request.header("X-Key")));
    assert_eq!(keys, [Some("first"), Some("the second")]);
}

#[test]
#[ignore = "needs openssl"]
fn nothing_is_lost_while_a_token_and_a_certificate_rotate() {
    let folder = tools::folder("push-rotation");
    let (old, new) = (Authority::new(&folder, "old"), Authority::new(&folder, "new"));
    let server =
        RotatingServer::start(&old.issue("first", "IP:127.0.0.1", CURRENTLY_VALID), "token-one");
    let (token, ca) = (folder.join("token"), folder.join("ca.pem"));
    std::fs::write(&token, "token-one\n").unwrap();
    std::fs::copy(&old.certificate, &ca).unwrap();
    let node = Node::new();
    let target = text_target(format!("https://{}/", server.address));
    let pusher = start(&node, target.bearer_token_file(&token).ca_file(&ca));
    let push_three = || {
        for _ in 0..3 {
            node.step(&pusher);
        }
    };
    let wait_for_delivery = |sent| wait_until("delivery", || pusher.status()[0].sent == sent);
    push_three();
    wait_for_delivery(3);

    server.state.lock().unwrap().1 = "token-two";
    push_three();
    wait_for_error(&pusher, "401");
    std::fs::write(&token, "token-two\n").unwrap();
    wait_for_delivery(6);

    server.state.lock().unwrap().0 =
        server_config(&new.issue("second", "IP:127.0.0.1", CURRENTLY_VALID));
    push_three();
    wait_for_error(&pusher, "ca_file");
    std::fs::copy(&new.certificate, &ca).unwrap();
    wait_for_delivery(9);

    // Make the files unusable, as they can be halfway through a rotation. The pusher keeps using
    // the previous token and CA certificate.
    std::fs::remove_file(&token).unwrap();
    std::fs::write(&ca, "").unwrap();
    push_three();
    wait_for_delivery(12);
    assert_eq!(*server.accepted.lock().unwrap(), (1..=12).collect::<Vec<_>>());
    assert_eq!(pusher.status()[0].dropped, 0);
}

/// Copies the certificate and key of `identity` to the given paths.
fn install(identity: &Identity, certificate: &Path, key: &Path) {
    std::fs::copy(&identity.certificate, certificate).unwrap();
    std::fs::copy(&identity.key, key).unwrap();
}

#[test]
#[ignore = "needs openssl and curl"]
fn listener_reloads_its_certificate_and_secrets() {
    let folder = tools::folder("listener-rotation");
    let [certificate, key, token, password] =
        ["crt", "key", "token", "password"].map(|name| folder.join(name));
    let (old, new) = (Authority::new(&folder, "old"), Authority::new(&folder, "new"));
    let rotate = |authority: &Authority, secret: &str| {
        install(&authority.issue(secret, "IP:127.0.0.1", CURRENTLY_VALID), &certificate, &key);
        for file in [&token, &password] {
            std::fs::write(file, secret).unwrap();
        }
    };
    rotate(&old, "one");
    let node = Node::new();
    node.engine.refresh();
    let builder = Listener::builder().tls_pem_files(&certificate, &key);
    let builder = builder.bearer_token_file(&token).basic_auth_file("u", &password);
    let listener = builder.bind(&node.engine, "127.0.0.1:0").unwrap();
    let url = format!("https://{}/metrics", listener.local_addr());
    // Returns whether a client that trusts `authority` is accepted with `secret` as its token, and
    // with `secret` as its password.
    let accepts = |authority: &Authority, secret: &str| {
        let ca = authority.certificate.to_str().unwrap();
        [["--oauth2-bearer", secret], ["--user", &format!("u:{secret}")]].map(|[flag, value]| {
            tools::curl(&["--fail", "--cacert", ca, flag, value, &url]).status.success()
        })
    };
    assert_eq!((accepts(&old, "one"), accepts(&new, "one")), ([true; 2], [false; 2]));
    rotate(&new, "two");
    assert_eq!((accepts(&new, "two"), accepts(&new, "one")), ([true; 2], [false; 2]));
}

/// Creates a certificate as `openssl req -x509` does by default, which marks it as a certificate
/// authority.
fn self_signed(folder: &Path, name: &str, subject: &str) -> Identity {
    let [certificate, key] =
        ["crt", "key"].map(|extension| folder.join(format!("{name}.{extension}")));
    let mut command = std::process::Command::new("openssl");
    command.args([
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
    ]);
    command.args([
        "-subj",
        &format!("/CN={name}"),
        "-addext",
        &format!("subjectAltName={subject}"),
    ]);
    assert!(
        command
            .arg("-keyout")
            .arg(&key)
            .arg("-out")
            .arg(&certificate)
            .output()
            .unwrap()
            .status
            .success()
    );
    Identity { certificate, key }
}

#[test]
#[ignore = "needs openssl"]
fn a_self_signed_certificate_is_trusted_only_if_it_is_listed_and_valid() {
    let folder = tools::folder("push-self-signed");
    let good = self_signed(&folder, "good", "IP:127.0.0.1");
    let unlisted = self_signed(&folder, "unlisted", "IP:127.0.0.1");
    let misnamed = self_signed(&folder, "misnamed", "DNS:elsewhere");
    let expired = self_signed(&folder, "expired", "IP:127.0.0.1");
    // A validity of -1 days ends before it begins.
    let mut command = std::process::Command::new("openssl");
    command
        .args(["x509", "-days", "-1", "-in"])
        .arg(&expired.certificate)
        .arg("-signkey")
        .arg(&expired.key);
    assert!(command.arg("-out").arg(&expired.certificate).output().unwrap().status.success());
    for (presented, listed, error) in [
        (&good, &good, None),
        (&unlisted, &good, Some("add it to `ca_file`")),
        (&misnamed, &misnamed, Some("subject alternative name")),
        (&expired, &expired, Some("needs a new certificate")),
    ] {
        let (node, server) = (Node::new(), RotatingServer::start(presented, "t"));
        let target = text_target(format!("https://{}/", server.address)).bearer_token("t");
        let builder =
            Pusher::builder(&node.engine).target("t", target.ca_file(&listed.certificate));
        let pusher = builder.flush_within(SHORT_DELAY).start().unwrap();
        node.step(&pusher);
        match error {
            None => wait_until("delivery", || pusher.status()[0].sent == 1),
            Some(error) => wait_for_error(&pusher, error),
        }
    }
}

#[test]
fn a_name_is_resolved_again_after_an_error_status() {
    let node = Node::new();
    let old = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 503 Gone\r\n\r\n")
    });
    let new = FakeServer::always_ok("127.0.0.1:0");
    let (addresses, lookups) = ([old.address, new.address], AtomicUsize::new(0));
    let builder = Pusher::builder(&node.engine).target("t", text_target("http://store.example/"));
    let resolve =
        move |_: &str, _| Ok(vec![addresses[lookups.fetch_add(1, Ordering::SeqCst).min(1)]]);
    let pusher = builder.resolver(resolve).start().unwrap();
    node.step(&pusher);
    new.wait_for(1);
    assert_eq!((old.values("n_total"), new.values("n_total")), (vec![1], vec![1]));
}

#[test]
fn a_plain_request_goes_to_the_proxy_with_an_absolute_url() {
    let (node, proxy) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let target = text_target("http://store.invalid:8428/write?db=x")
        .proxy(format!("http://u:p@{}", proxy.address));
    let pusher = start(&node, target);
    node.step(&pusher);
    proxy.wait_for(1);
    let request = &proxy.requests()[0];
    assert!(
        request.head.starts_with("POST http://store.invalid:8428/write?db=x HTTP/1.1"),
        "{}",
        request.head
    );
    // `u:p` in Base64.
    assert_eq!(request.header("proxy-authorization"), Some("Basic dTpw"));
    assert_eq!(request.value("n_total"), Some(1));
}

#[test]
#[ignore = "needs openssl"]
fn an_encrypted_request_goes_through_a_tunnel() {
    let folder = tools::folder("push-tunnel");
    let authority = Authority::new(&folder, "ca");
    let server =
        RotatingServer::start(&authority.issue("store", "DNS:store.invalid", CURRENTLY_VALID), "t");
    let address = server.address;
    // Acts as the proxy. It returns `false` so that `FakeServer` does not read a request itself.
    let tunnel = move |_, client: &mut TcpStream| {
        let head: Vec<_> = BufReader::new(&*client)
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty())
            .collect();
        assert_eq!(head[0], "CONNECT store.invalid:443 HTTP/1.1");
        send_text(client, "HTTP/1.1 200 Connection established\r\n\r\n");
        let (client, upstream) = (&*client, &TcpStream::connect(address).unwrap());
        std::thread::scope(|scope| {
            scope.spawn(move || std::io::copy(&mut &*client, &mut &*upstream));
            let _ = std::io::copy(&mut &*upstream, &mut &*client);
        });
        false
    };
    let (node, proxy) = (Node::new(), FakeServer::start("127.0.0.1:0", tunnel, |_, _| {}));
    let target =
        text_target("https://store.invalid/").bearer_token("t").ca_file(&authority.certificate);
    let pusher = start(&node, target.proxy(proxy.address.to_string()));
    node.step(&pusher);
    wait_until("delivery", || pusher.status()[0].sent == 1);
    assert_eq!(*server.accepted.lock().unwrap(), [1]);
}

#[test]
fn otlp_targets_and_proxies_follow_the_environment() {
    // This test reruns itself in a child process that has the variables below. The parent chooses
    // the proxy's address, and the child reads it from `HTTP_PROXY`.
    let address =
        std::env::var("HTTP_PROXY").ok().filter(|_| std::env::var("OTEL_SERVICE_NAME").is_ok());
    let address = address.unwrap_or_else(|| test_support::push::fake::free_address().to_string());
    let mut child = current_test_command();
    child.env_remove("http_proxy").env_remove("no_proxy").envs([
        ("HTTP_PROXY", address.as_str()),
        ("NO_PROXY", "other.invalid"),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector.invalid:4318/base"),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/json"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-key=general"),
        ("OTEL_EXPORTER_OTLP_METRICS_HEADERS", "x-key=a%20b, x-team=env"),
        ("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE", "Delta"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "soon"),
        ("OTEL_RESOURCE_ATTRIBUTES", "service.name=ignored,zone=b"),
        ("OTEL_SERVICE_NAME", "orders"),
    ]);
    let log = run_isolated_with(child, || {
        let (node, proxy) = (Node::new(), FakeServer::always_ok(&address));
        let pusher =
            start(&node, with_short_delays(Target::otlp_from_env()).header("x-team", "code"));
        node.step(&pusher);
        proxy.wait_for(1);
        let request = &proxy.requests()[0];
        assert!(request.head.starts_with("POST http://collector.invalid:4318/base/v1/metrics "));
        assert_eq!(
            ["x-key", "x-team"].map(|name| request.header(name)),
            [Some("a b"), Some("code")]
        );
        for part in [
            r#""service.name","value":{"stringValue":"orders"}"#,
            r#""zone","value":{"stringValue":"b"}"#,
            // 1 means delta temporality.
            r#""aggregationTemporality":1"#,
        ] {
            assert!(request.body.contains(part), "{part}: {}", request.body);
        }
    });
    assert!(log.is_none_or(|log| log.contains("OTEL_EXPORTER_OTLP_TIMEOUT has an invalid value")));
}

#[test]
fn targets_of_one_server_do_not_wait_for_each_other() {
    let registry = Registry::new();
    registry.counter("n_total", "N.").unwrap().inc();
    let engine = Engine::builder().registry(&registry).own_metrics(false).start().unwrap();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let paths: Vec<_> = (0..32).map(|number| format!("/{number}")).collect();
    let mut builder = Pusher::builder(&engine).flush_within(NEVER);
    for path in &paths {
        let url = format!("http://{}{path}", server.local_addr().unwrap());
        builder = builder
            .target(path, Target::http(url, TextEncoder::new()).every(NEVER).time_limit(NEVER));
    }
    let pusher = builder.start().unwrap();
    let flush = std::thread::spawn(move || pusher.stop());

    // No request is answered until all have arrived.
    let mut connections: Vec<_> =
        paths.iter().map(|_| BufReader::new(server.accept().unwrap().0)).collect();
    let mut expected =
        HashSet::<_>::from_iter(paths.iter().map(|path| format!("POST {path} HTTP/1.1\r\n")));
    for connection in &mut connections {
        let mut line = String::new();
        connection.read_line(&mut line).unwrap();
        assert!(expected.remove(&line), "{line}");
        connection.get_mut().write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
    }
    assert!(flush.join().unwrap().is_complete());
}
