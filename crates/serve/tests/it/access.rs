//! Access control and addressing against a real listener: credentials, allow lists, Unix sockets,
//! prefixes and limits. Some tests use curl to check interoperability.
#![cfg(unix)]

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::time::Duration;
use tachometer::limits::HTTP_IDLE_TIMEOUT;
use tachometer::serve::{Address, Network};
use tachometer::{Engine, Error, Listener, ListenerBuilder, ManualClock, Registry};
use test_support::http::client::{Client, Response, get};
use test_support::http::tools;
use test_support::loopback::wait_until;

fn engine() -> Engine {
    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap().add(7);
    let clock = ManualClock::at(Duration::ZERO);
    Engine::builder().registry(&registry).manual(&clock).own_metrics(true).start().unwrap()
}

fn bind(engine: &Engine, builder: ListenerBuilder) -> (Listener, SocketAddr) {
    let listener = builder.bind(engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    (listener, address)
}

/// Sends a GET request with an additional `header` line, which must end with CRLF.
fn get_with(address: SocketAddr, path: &str, header: &str) -> Response {
    let mut client = Client::connect(address);
    client.send(format!("GET {path} HTTP/1.1\r\nHost: test\r\n{header}\r\n"));
    client.read_response()
}

#[test]
fn credentials_are_required_except_for_health() {
    let engine = engine();
    let builder = Listener::builder().basic_auth("ann", "p:w é").bearer_token("t0ken");
    assert!(!format!("{builder:?}").contains("t0ken"), "{builder:?}");
    let (_listener, address) = bind(&engine, builder.clone());
    for path in ["/", "/metrics", "/stats", "/nothing", "/metrics?name=wrong"] {
        let response = get(address, path);
        assert_eq!(response.status, 401, "{path}");
        let head = response.head.to_ascii_lowercase();
        assert!(head.contains("www-authenticate: basic realm=\"tachometer\""), "{head}");
        assert!(head.contains("www-authenticate: bearer realm=\"tachometer\""), "{head}");
    }
    for invalid in [
        "Bearer t0ke",
        "Bearer t0kem",
        "Bearer t0kent0ken",
        "Basic t0ken",
        "Bearer",
        "Bearer ",
        "t0ken",
        "",
        "Digest t0ken",
        "Basic YW5uOng=",
        "Bearer YW5uOnA6dyDDqQ==",
    ] {
        let response = get_with(address, "/metrics", &format!("Authorization: {invalid}\r\n"));
        assert_eq!(response.status, 401, "{invalid}");
    }
    // The Basic credentials are `ann:p:w é` in base64.
    for valid in
        ["Bearer t0ken", "bearer  t0ken ", "Basic YW5uOnA6dyDDqQ==", "BASIC YW5uOnA6dyDDqQ=="]
    {
        let response = get_with(address, "/metrics", &format!("Authorization: {valid}\r\n"));
        assert_eq!(response.value("events_total"), Some("7"), "{valid}");
    }
    let refused = "tachometer_http_requests_total{code=\"401\",path=\"/metrics\"}";
    let scrape = get_with(address, "/metrics", "Authorization: Bearer t0ken\r\n");
    // `/metrics` was requested twice without credentials, and 11 times with invalid ones.
    assert_eq!(scrape.value(refused), Some("13"));
    for path in ["/health", "/health/live", "/health/ready"] {
        assert_eq!(get(address, path).status, 200, "{path}");
    }
    // `/stats` must not reveal credentials.
    let stats = get_with(address, "/stats", "Authorization: Bearer t0ken\r\n").body;
    assert!(stats.contains("\"authentication\":true"), "{stats}");
    assert!(["t0ken", "ann", "p:w", "YW5u"].iter().all(|secret| !stats.contains(secret)));

    let (_protected, address) = bind(&engine, builder.protect_health(true));
    assert_eq!(get(address, "/health/live").status, 401);
}

#[test]
#[ignore = "needs curl"]
fn curl_authenticates_with_basic_auth() {
    let engine = engine();
    let (_listener, address) = bind(&engine, Listener::builder().basic_auth("ann", "pässword"));
    let url = format!("http://{address}/metrics");
    let scrape = tools::curl_text(&["--fail", "--compressed", "--user", "ann:pässword", &url]);
    assert!(scrape.contains("\nevents_total 7\n"), "{scrape}");
    let http_1_0_scrape =
        tools::curl_text(&["--fail", "--http1.0", "--user", "ann:pässword", &url]);
    assert!(http_1_0_scrape.contains("\nevents_total 7\n"), "{http_1_0_scrape}");
    assert!(!tools::curl(&["--fail", "--user", "ann:password", &url]).status.success());
}

#[test]
fn allow_list_rejects_other_networks() {
    let engine = engine();
    let allow = |network: &str| Listener::builder().allow(network.parse().unwrap());
    let (_allowing, allowing) =
        bind(&engine, allow("10.0.0.0/8").allow("127.0.0.1".parse().unwrap()));
    assert_eq!(get(allowing, "/metrics").status, 200);
    let (_rejecting, rejecting) = bind(&engine, allow("10.0.0.0/8").allow("::/0".parse().unwrap()));
    for _ in 0..3 {
        let mut client = Client::connect(rejecting);
        client.send("GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n");
        assert!(client.is_closed(), "expected a close without a response");
    }
    let closed = "tachometer_http_connections_closed_total{limit=\"network\"}";
    // The other listener's thread counts a connection after it has closed it.
    wait_until("three rejections", || get(allowing, "/metrics").value(closed) == Some("3"));
}

#[test]
#[ignore = "needs IPv6 on the loopback interface"]
fn serves_over_ipv6() {
    let engine = engine();
    let builder = Listener::builder().allow("::1".parse().unwrap());
    let listener = builder.bind(&engine, "[::1]:0").unwrap();
    assert!(listener.local_addr().is_ipv6());
    assert_eq!(get(listener.local_addr(), "/metrics").status, 200);
}

#[test]
fn prefix_applies_to_all_paths() {
    let engine = engine();
    let (_listener, address) = bind(&engine, Listener::builder().prefix("/a/tacho.meter/"));
    assert_eq!(get(address, "/a/tacho.meter/metrics").value("events_total"), Some("7"));
    assert_eq!(get(address, "/a/tacho.meter/health/live").status, 200);
    assert!(get(address, "/a/tacho.meter").body.contains("href=\"/a/tacho.meter/metrics\""));
    for path in ["/metrics", "/", "/a", "/a/tacho.metermetrics", "/a/tacho.meter//metrics"] {
        let missing = get(address, path);
        assert_eq!(missing.status, 404, "{path}");
        assert!(missing.body.contains("/a/tacho.meter/metrics"), "{}", missing.body);
    }
    for invalid in ["a", "/a//b", "/a b", "/a?b", "/ü", "/%20"] {
        let error = Listener::builder().prefix(invalid).bind(&engine, "127.0.0.1:0").unwrap_err();
        assert!(error.to_string().contains("setting prefix"), "{error}");
    }
}

#[test]
#[ignore = "needs curl"]
fn unix_socket_is_served_and_removed_on_stop() {
    let engine = engine();
    let path = tools::folder("unix").join("metrics.socket");
    let builder = || Listener::builder().socket_mode(0o640);
    let listener = builder().bind_unix(&engine, &path).unwrap();
    assert_eq!(*listener.address(), Address::Unix(path.clone()));
    assert_eq!(listener.local_addr().port(), 0);
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o640);
    let socket_path = path.to_str().unwrap();
    let fetch = || {
        let url = "http://any/metrics";
        let arguments = ["--fail", "--compressed", "--unix-socket", socket_path, url];
        assert!(tools::curl_text(&arguments).contains("\nevents_total 7\n"));
    };
    fetch();
    // A socket that is in use is not replaced.
    let error = builder().bind_unix(&engine, &path).unwrap_err();
    assert!(error.to_string().contains("another process is already listening there"), "{error}");
    fetch();
    listener.stop();
    assert!(!path.exists());

    // A stale socket, as left by a killed process, is replaced.
    drop(UnixListener::bind(&path).unwrap());
    // A process that another test is starting holds the socket until its `exec`.
    wait_until("a stale socket", || UnixStream::connect(&path).is_err());
    assert!(path.exists());
    let listener = builder().bind_unix(&engine, &path).unwrap();
    fetch();
    // A file that replaced the socket is neither removed nor overwritten.
    std::fs::remove_file(&path).unwrap();
    std::fs::write(&path, "mine").unwrap();
    drop(listener);
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "mine");
    let error = builder().bind_unix(&engine, &path).unwrap_err();
    assert!(error.to_string().contains("exists and is not a socket"), "{error}");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "mine");
    let error = builder().bind_unix(&engine, path.join("no/where")).unwrap_err();
    assert!(matches!(error, Error::Io { .. }), "{error}");
}

#[test]
fn configured_limits_are_enforced() {
    let engine = engine();
    let builder = Listener::builder().connections(3).header_bytes(300).concurrent_renders(1);
    let (_listener, address) = bind(&engine, builder.clone().request_time(Duration::from_secs(1)));
    let mut slow = Client::connect(address);
    slow.send("GET /metr");
    assert_eq!(slow.read_response().status, 408);
    drop(slow);
    let mut long = Client::connect(address);
    long.send(format!("GET / HTTP/1.0\r\nX: {}\r\n\r\n", "x".repeat(300)));
    assert_eq!(long.read_response().status, 431);
    // With `concurrent_renders(1)`, scrapes wait for each other, but all of them are served.
    let (_listener, address) = bind(&engine, builder);
    let mut clients: Vec<_> = (0..3).map(|_| Client::connect(address)).collect();
    for (index, client) in clients.iter_mut().enumerate() {
        let path = format!("/metrics?name[]=events_total&label[none]={index}");
        client.send(format!("GET {path} HTTP/1.1\r\nHost: t\r\n\r\n").repeat(2));
    }
    for client in &mut clients {
        assert_eq!((client.read_response().status, client.read_response().status), (200, 200));
    }

    for (invalid, setting) in [
        (Listener::builder().connections(0), "connections"),
        (Listener::builder().header_bytes(10), "header_bytes"),
        (Listener::builder().request_time(Duration::ZERO), "request_time"),
        (Listener::builder().concurrent_renders(1_000), "concurrent_renders"),
        (Listener::builder().basic_auth("a:b", "c"), "basic_auth"),
        (Listener::builder().bearer_token(""), "bearer_token"),
        (
            Listener::builder().format("json", || unreachable!("the media type is invalid")),
            "format",
        ),
    ] {
        let error = invalid.bind(&engine, "127.0.0.1:0").unwrap_err();
        assert!(error.to_string().starts_with(&format!("setting {setting}: ")), "{error}");
    }
}

#[test]
fn network_contains_only_its_addresses() {
    let contains = |network: &str, address: &str| {
        network.parse::<Network>().unwrap().contains(address.parse().unwrap())
    };
    assert!(contains("0.0.0.0/0", "255.1.2.3") && !contains("0.0.0.0/0", "::1"));
    assert!(contains("10.0.0.0/8", "10.255.0.1") && !contains("10.0.0.0/8", "11.0.0.0"));
    assert!(contains("192.0.2.4", "192.0.2.4") && !contains("192.0.2.4", "192.0.2.5"));
    assert!(contains("192.0.2.4/31", "192.0.2.5") && !contains("192.0.2.4/31", "192.0.2.6"));
    assert!(
        contains("::/0", "fe80::1")
            && contains("fd00::/8", "fdff::1")
            && !contains("fd00::/8", "fe00::1")
    );
    assert!(contains("::1", "::1") && !contains("::1/128", "::2"));
    // A listener on `[::]` sees IPv4 clients as IPv4-mapped addresses.
    assert!(contains("127.0.0.0/8", "::ffff:127.0.0.1") && !contains("::/0", "::ffff:127.0.0.1"));
    assert!(contains("::ffff:10.0.0.0/104", "10.1.1.1") && contains("::ffff:10.0.0.1", "10.0.0.1"));
}

#[test]
fn invalid_network_error_suggests_a_fix() {
    for (text, expected) in [
        ("", "\"\" is not a network"),
        ("10.0.0", "is not a network"),
        ("localhost", "is not a network"),
        ("10.0.0.0/33", "prefix 0 to 32"),
        ("::/129", "prefix 0 to 128"),
        ("10.0.0.0/", "prefix 0 to 32"),
        ("10.0.0.0/+8", "prefix 0 to 32"),
        ("10.0.0.0/255.0.0.0", "prefix 0 to 32"),
        ("10.1.2.3/8", "write 10.0.0.0/8"),
        ("fd00::1/8", "write fd00::/8"),
    ] {
        let error = text.parse::<Network>().unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
    let network = "10.0.0.0/8".parse::<Network>().unwrap();
    assert_eq!(network.to_string().parse(), Ok(network));
}

#[test]
fn the_request_timeout_ends_connections_beyond_the_limit_and_can_be_raised() {
    // The two scenarios share a test, so that they wait for the default timeout together.
    let engine = engine();
    // Fill a listener with idle connections, and open one extra connection that sends nothing.
    let (_full, full) = bind(&engine, Listener::builder().connections(3));
    let mut idle: Vec<_> = (0..3).map(|_| Client::connect(full)).collect();
    for client in &mut idle {
        assert_eq!(client.get("/metrics").status, 200);
    }
    let mut extra = Client::connect(full);

    // Send part of a request to a listener with a long timeout, and to one with the default.
    let (_long_timeout, long_timeout) =
        bind(&engine, Listener::builder().request_time(HTTP_IDLE_TIMEOUT));
    let (_default_timeout, default_timeout) = bind(&engine, Listener::builder());
    let [mut in_time, mut timed_out] = [long_timeout, default_timeout].map(|address| {
        let mut client = Client::connect(address);
        client.send("GET /metr");
        client
    });
    assert_eq!(timed_out.read_response().status, 408);
    in_time.send("ics HTTP/1.1\r\nHost: test\r\n\r\n");
    assert_eq!(in_time.read_response().status, 200);
    // An extra connection can replace an idle one only by sending a request. This connection sent
    // none, so it is rejected at the timeout.
    assert_eq!(extra.read_response().status, 503);
}

#[test]
fn invalid_network_exposes_the_address_error_as_its_source() {
    use std::error::Error as _;
    let error = |text: &str| text.parse::<tachometer::serve::Network>().unwrap_err();
    assert!(error("10.0.0/8").source().is_some_and(|cause| cause.is::<std::net::AddrParseError>()));
    assert!(error("10.0.0.0/33").source().is_none());
    assert!(error("10.0.0.1/8").source().is_none());
}

#[test]
fn a_401_response_asks_only_for_credentials_that_are_accepted() {
    let engine = engine();
    let with_password = || Listener::builder().basic_auth("ann", "secret");
    for (builder, expected) in [
        (Listener::builder().bearer_token("t0ken"), "a bearer token"),
        (with_password(), "a user name and password"),
        (with_password().bearer_token("t0ken"), "a user name and password, or a bearer token"),
    ] {
        let (_listener, address) = bind(&engine, builder);
        let expected = format!("401 Unauthorized: authentication required: send {expected}\n");
        assert_eq!(get(address, "/metrics").body, expected);
    }
}
