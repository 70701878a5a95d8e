//! Who may read, and where: addresses, Unix sockets, credentials, networks, a prefix, limits. Against the real listener,
//! with curl where it can say what a raw socket would not.
#![cfg(unix)]

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::time::Duration;
use tachometer::limits::HTTP_IDLE_TIMEOUT;
use tachometer::serve::{Address, Network};
use tachometer::{Engine, Error, Listener, ListenerBuilder, ManualClock, Registry};
use test_support::http::client::{Answer, Client, get};
use test_support::http::tools;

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

fn get_with(address: SocketAddr, path: &str, header: &str) -> Answer {
    let mut client = Client::connect(address);
    client.send(format!("GET {path} HTTP/1.1\r\nHost: test\r\n{header}\r\n"));
    client.answer()
}

#[test]
fn only_who_knows_a_secret_may_read_but_everybody_may_ask_after_the_health() {
    let engine = engine();
    let builder = Listener::builder().basic_auth("ann", "p:w é").bearer_token("t0ken");
    assert!(!format!("{builder:?}").contains("t0ken"), "{builder:?}");
    let (_listener, address) = bind(&engine, builder.clone());
    for path in ["/", "/metrics", "/stats", "/nothing", "/metrics?name=wrong"] {
        let answer = get(address, path);
        assert_eq!(answer.status, 401, "{path}");
        let head = answer.head.to_ascii_lowercase();
        assert!(head.contains("www-authenticate: basic realm=\"tachometer\""), "{head}");
        assert!(head.contains("www-authenticate: bearer realm=\"tachometer\""), "{head}");
    }
    for wrong in [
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
        let answer = get_with(address, "/metrics", &format!("Authorization: {wrong}\r\n"));
        assert_eq!(answer.status, 401, "{wrong}");
    }
    // ann:p:w é
    for good in
        ["Bearer t0ken", "bearer  t0ken ", "Basic YW5uOnA6dyDDqQ==", "BASIC YW5uOnA6dyDDqQ=="]
    {
        let answer = get_with(address, "/metrics", &format!("Authorization: {good}\r\n"));
        assert_eq!(answer.value("events_total"), Some("7"), "{good}");
    }
    let refused = "tachometer_http_requests_total{code=\"401\",path=\"/metrics\"}";
    let page = get_with(address, "/metrics", "Authorization: Bearer t0ken\r\n");
    assert_eq!(page.value(refused), Some("13"));
    for path in ["/health", "/health/live", "/health/ready"] {
        assert_eq!(get(address, path).status, 200, "{path}");
    }
    // Nothing that is told has a secret in it.
    let stats = get_with(address, "/stats", "Authorization: Bearer t0ken\r\n").body;
    assert!(stats.contains("\"authentication\":true"), "{stats}");
    assert!(["t0ken", "ann", "p:w", "YW5u"].iter().all(|secret| !stats.contains(secret)));

    let (_closed, address) = bind(&engine, builder.protect_health(true));
    assert_eq!(get(address, "/health/live").status, 401);
}

#[test]
#[ignore = "needs curl"]
fn curl_brings_user_and_password() {
    let engine = engine();
    let (_listener, address) = bind(&engine, Listener::builder().basic_auth("ann", "pässword"));
    let url = format!("http://{address}/metrics");
    let page = tools::curl_text(&["--fail", "--compressed", "--user", "ann:pässword", &url]);
    assert!(page.contains("\nevents_total 7\n"), "{page}");
    let old = tools::curl_text(&["--fail", "--http1.0", "--user", "ann:pässword", &url]);
    assert!(old.contains("\nevents_total 7\n"), "{old}");
    assert!(!tools::curl(&["--fail", "--user", "ann:password", &url]).status.success());
}

#[test]
fn only_clients_of_allowed_networks_are_let_in() {
    let engine = engine();
    let allow = |network: &str| Listener::builder().allow(network.parse().unwrap());
    let (_own, own) = bind(&engine, allow("10.0.0.0/8").allow("127.0.0.1".parse().unwrap()));
    assert_eq!(get(own, "/metrics").status, 200);
    let (_others, others) = bind(&engine, allow("10.0.0.0/8").allow("::/0".parse().unwrap()));
    for _ in 0..3 {
        let mut client = Client::connect(others);
        client.send("GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n");
        assert!(client.has_ended(), "without a word");
    }
    let closed = "tachometer_http_connections_closed_total{limit=\"network\"}";
    assert_eq!(get(own, "/metrics").value(closed), Some("3"));
}

#[test]
#[ignore = "needs IPv6 on the loopback interface"]
fn ipv6_is_spoken() {
    let engine = engine();
    let builder = Listener::builder().allow("::1".parse().unwrap());
    let listener = builder.bind(&engine, "[::1]:0").unwrap();
    assert!(listener.local_addr().is_ipv6());
    assert_eq!(get(listener.local_addr(), "/metrics").status, 200);
}

#[test]
fn paths_stand_behind_the_prefix() {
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
    for wrong in ["a", "/a//b", "/a b", "/a?b", "/ü", "/%20"] {
        let error = Listener::builder().prefix(wrong).bind(&engine, "127.0.0.1:0").unwrap_err();
        assert!(error.to_string().contains("setting prefix"), "{error}");
    }
}

#[test]
#[ignore = "needs curl"]
fn a_unix_socket_serves_and_goes_with_the_listener() {
    let engine = engine();
    let path = tools::folder("unix").join("metrics.socket");
    let builder = || Listener::builder().socket_mode(0o640);
    let listener = builder().bind_unix(&engine, &path).unwrap();
    assert_eq!(*listener.address(), Address::Unix(path.clone()));
    assert_eq!(listener.local_addr().port(), 0);
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o640);
    let shown = path.to_str().unwrap();
    let fetch = || {
        let url = "http://any/metrics";
        let arguments = ["--fail", "--compressed", "--unix-socket", shown, url];
        assert!(tools::curl_text(&arguments).contains("\nevents_total 7\n"));
    };
    fetch();
    // It is taken while somebody listens, and nobody's other file is touched.
    let error = builder().bind_unix(&engine, &path).unwrap_err();
    assert!(error.to_string().contains("another process is already listening there"), "{error}");
    fetch();
    listener.stop();
    assert!(!path.exists());

    // What a process that was killed left behind.
    drop(UnixListener::bind(&path).unwrap());
    assert!(path.exists());
    let listener = builder().bind_unix(&engine, &path).unwrap();
    fetch();
    // Whoever took the place meanwhile keeps it.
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
fn limits_are_those_that_were_set() {
    let engine = engine();
    let builder = Listener::builder().connections(3).header_bytes(300).concurrent_renders(1);
    let (_listener, address) = bind(&engine, builder.clone().request_time(Duration::from_secs(1)));
    let mut slow = Client::connect(address);
    slow.send("GET /metr");
    assert_eq!(slow.answer().status, 408);
    drop(slow);
    let mut long = Client::connect(address);
    long.send(format!("GET / HTTP/1.0\r\nX: {}\r\n\r\n", "x".repeat(300)));
    assert_eq!(long.answer().status, 431);
    // One page a turn: the others wait theirs, and all are served.
    let (_listener, address) = bind(&engine, builder);
    let mut clients: Vec<_> = (0..3).map(|_| Client::connect(address)).collect();
    for (index, client) in clients.iter_mut().enumerate() {
        let path = format!("/metrics?name[]=events_total&label[none]={index}");
        client.send(format!("GET {path} HTTP/1.1\r\nHost: t\r\n\r\n").repeat(2));
    }
    for client in &mut clients {
        assert_eq!((client.answer().status, client.answer().status), (200, 200));
    }
    // It sends no request, so it replaces no idle connection, and is rejected at its timeout.
    let mut fourth = Client::connect(address);
    assert_eq!(fourth.answer().status, 503);

    for (wrong, setting) in [
        (Listener::builder().connections(0), "connections"),
        (Listener::builder().header_bytes(10), "header_bytes"),
        (Listener::builder().request_time(Duration::ZERO), "request_time"),
        (Listener::builder().concurrent_renders(1_000), "concurrent_renders"),
        (Listener::builder().basic_auth("a:b", "c"), "basic_auth"),
        (Listener::builder().bearer_token(""), "bearer_token"),
        (Listener::builder().format("json", || unreachable!("it is no media type")), "format"),
    ] {
        let error = wrong.bind(&engine, "127.0.0.1:0").unwrap_err();
        assert!(error.to_string().starts_with(&format!("setting {setting}: ")), "{error}");
    }
}

#[test]
fn addresses_are_in_networks_or_not() {
    let is = |network: &str, address: &str| {
        network.parse::<Network>().unwrap().contains(address.parse().unwrap())
    };
    assert!(is("0.0.0.0/0", "255.1.2.3") && !is("0.0.0.0/0", "::1"));
    assert!(is("10.0.0.0/8", "10.255.0.1") && !is("10.0.0.0/8", "11.0.0.0"));
    assert!(is("192.0.2.4", "192.0.2.4") && !is("192.0.2.4", "192.0.2.5"));
    assert!(is("192.0.2.4/31", "192.0.2.5") && !is("192.0.2.4/31", "192.0.2.6"));
    assert!(is("::/0", "fe80::1") && is("fd00::/8", "fdff::1") && !is("fd00::/8", "fe00::1"));
    assert!(is("::1", "::1") && !is("::1/128", "::2"));
    // A listener on `[::]` sees IPv4 clients like this.
    assert!(is("127.0.0.0/8", "::ffff:127.0.0.1") && !is("::/0", "::ffff:127.0.0.1"));
    assert!(is("::ffff:10.0.0.0/104", "10.1.1.1") && is("::ffff:10.0.0.1", "10.0.0.1"));
}

#[test]
fn what_is_no_network_is_told_what_would_be() {
    for (text, wanted) in [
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
        assert!(error.contains(wanted), "{text}: {error}");
    }
    let shown = "10.0.0.0/8".parse::<Network>().unwrap();
    assert_eq!(shown.to_string().parse(), Ok(shown));
}

#[test]
fn the_request_timeout_can_be_longer_than_the_default() {
    let engine = engine();
    let (_patient, patient) = bind(&engine, Listener::builder().request_time(HTTP_IDLE_TIMEOUT));
    let (_usual, usual) = bind(&engine, Listener::builder());
    let [mut first, mut second] = [patient, usual].map(|address| {
        let mut client = Client::connect(address);
        client.send("GET /metr");
        client
    });
    assert_eq!(second.answer().status, 408);
    first.send("ics HTTP/1.1\r\nHost: test\r\n\r\n");
    assert_eq!(first.answer().status, 200);
}

#[test]
fn an_invalid_address_is_the_source_of_an_invalid_network() {
    use std::error::Error as _;
    let error = |text: &str| text.parse::<tachometer::serve::Network>().unwrap_err();
    assert!(error("10.0.0/8").source().is_some_and(|cause| cause.is::<std::net::AddrParseError>()));
    assert!(error("10.0.0.0/33").source().is_none());
    assert!(error("10.0.0.1/8").source().is_none());
}

#[test]
fn a_401_response_asks_only_for_credentials_that_are_accepted() {
    let engine = engine();
    let password = || Listener::builder().basic_auth("ann", "secret");
    for (builder, wanted) in [
        (Listener::builder().bearer_token("t0ken"), "a bearer token"),
        (password(), "a user name and password"),
        (password().bearer_token("t0ken"), "a user name and password, or a bearer token"),
    ] {
        let (_listener, address) = bind(&engine, builder);
        let expected = format!("401 Unauthorized: authentication required: send {wanted}\n");
        assert_eq!(get(address, "/metrics").body, expected);
    }
}
