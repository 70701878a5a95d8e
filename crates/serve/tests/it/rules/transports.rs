//! The event stream over TLS, a Unix socket and an axum router.

use crate::rules::events::{Event, Events, Fixture, RULES};
use std::io::{Read, Write as _};

/// Raises the fixture's gauge above the alert's threshold, and asserts that the client receives the
/// alert's state changes. A `generation` event announces each snapshot.
fn assert_receives_alert(fixture: &Fixture, mut events: Events<impl Read>) {
    fixture.step(1.0);
    assert_eq!(events.next().kind, "generation");
    fixture.step(6.0);
    let new_state = |event: Event| event.data["to"].as_str().map(str::to_owned);
    assert_eq!(
        [new_state(events.next()), new_state(events.next())].map(Option::unwrap),
        ["pending", "firing"]
    );
    assert_eq!(events.next().kind, "generation");
}

#[test]
#[cfg(unix)]
fn streams_events_over_a_unix_socket() {
    let fixture = Fixture::new(RULES);
    let path = test_support::http::tools::folder("events-socket").join("events.sock");
    let _listener = fixture.builder().bind_unix(&fixture.engine, &path).unwrap();
    let mut client = std::os::unix::net::UnixStream::connect(&path).unwrap();
    client.set_read_timeout(Some(std::time::Duration::from_secs(60))).unwrap();
    client.write_all(b"GET /api/v1/events HTTP/1.1\r\nHost: test\r\n\r\n").unwrap();
    assert_receives_alert(&fixture, Events::new(client));
}

#[test]
#[ignore = "needs openssl and curl"]
fn streams_events_over_tls() {
    use std::process::{Command, Stdio};
    let fixture = Fixture::new(RULES);
    let (certificate, key) = test_support::http::tools::certificate(
        &test_support::http::tools::folder("events-tls"),
        "server",
    );
    let builder = fixture.builder().tls_pem_files(&certificate, &key);
    let listener = builder.bind(&fixture.engine, "127.0.0.1:0").unwrap();
    let mut curl = Command::new("curl")
        .args(["--silent", "--no-buffer", "--include", "--max-time", "120", "--noproxy", "*"])
        .arg("--cacert")
        .arg(&certificate)
        .arg(format!("https://{}/api/v1/events", listener.local_addr()))
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    assert_receives_alert(&fixture, Events::new(curl.stdout.take().unwrap()));
    // The stream ends when the listener stops.
    drop(listener);
    assert!(curl.wait().is_ok());
}

#[test]
fn router_streams_events() {
    use std::net::TcpStream;
    let fixture = Fixture::new(RULES);
    let router = fixture.builder().prefix("/in").router(&fixture.engine).unwrap();
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.worker_threads(2).enable_io().build().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    let service = router.into_make_service_with_connect_info::<std::net::SocketAddr>();
    runtime.spawn(async move { axum::serve(listener, service).await });
    let open = |headers: &str| {
        let mut client = TcpStream::connect(address).unwrap();
        client.set_read_timeout(Some(std::time::Duration::from_secs(60))).unwrap();
        let request = format!("GET /in/api/v1/events HTTP/1.1\r\nHost: test\r\n{headers}\r\n");
        client.write_all(request.as_bytes()).unwrap();
        Events::new(client)
    };
    assert_receives_alert(&fixture, open(""));
    let mut reconnected = open("Last-Event-ID: x\r\n");
    assert_eq!(reconnected.next().kind, "missed");
    assert_eq!(reconnected.next().data["to"], "pending");
    let post =
        test_support::servers::http_request(address, "POST", "/in/api/v1/events", "", b"").unwrap();
    assert_eq!(post.0, 405);
    let rules =
        test_support::servers::http_request(address, "GET", "/in/api/v1/rules", "", b"").unwrap();
    assert!(rules.0 == 200 && rules.1.contains("\"name\":\"High\""), "{}", rules.1);
}
