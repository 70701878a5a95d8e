//! Tests of `[listener]`: every setting takes effect, invalid ones are reported by key and line,
//! and no output contains a secret. One test scrapes with a real Prometheus.
#![cfg(unix)]

use std::io::Write as _;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;
use tachometer::config::Config;
use tachometer::{Engine, Listener, ManualClock, Registry};
use test_support::http::client::{Client, Response, get};
use test_support::http::tools;
use test_support::prometheus::server;

fn engine() -> Engine {
    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap().add(7);
    let clock = ManualClock::at(Duration::ZERO);
    Engine::builder().registry(&registry).manual(&clock).start().unwrap()
}

/// Starts a listener on a free port. `settings` are further lines of the `[listener]` section.
fn listen(engine: &Engine, settings: &str) -> (Listener, SocketAddr) {
    let text = format!("[listener]\naddress = \"127.0.0.1:0\"\n{settings}");
    let listener = Config::parse(&text).unwrap().listener.bind(engine).unwrap().expect("enabled");
    let address = listener.local_addr();
    (listener, address)
}

fn get_with(address: SocketAddr, path: &str, header: &str) -> Response {
    let mut client = Client::connect(address);
    client.send(format!("GET {path} HTTP/1.1\r\nHost: test\r\n{header}\r\n"));
    client.read_response()
}

#[test]
fn every_setting_takes_effect() {
    let folder = tools::folder("config-listener");
    let file = folder.join("token");
    std::fs::write(&file, "hunter2-file\n").unwrap();
    let engine = engine();
    let settings = format!(
        "prefix = \"/internal\"\nallow = [\"127.0.0.0/8\"]\nconnections = 7\nheader_bytes = 1024\n\
         request_time = \"2s\"\nconcurrent_renders = 3\nprotect_health = true\n\
         bearer_tokens = [\"hunter2-text\", {{ file = {file:?} }}]\nusers = {{ ann = \"hunter2-ann\" }}\n"
    );
    let (listener, address) = listen(&engine, &settings);
    assert_eq!(get(address, "/internal/metrics").status, 401);
    assert_eq!(get(address, "/internal/health").status, 401);
    // The `Basic` value is `ann:hunter2-ann` in base 64.
    for credentials in ["Bearer hunter2-text", "Bearer hunter2-file", "Basic YW5uOmh1bnRlcjItYW5u"]
    {
        let header = format!("Authorization: {credentials}\r\n");
        let response = get_with(address, "/internal/metrics", &header);
        assert_eq!(response.value("events_total"), Some("7"), "{credentials}");
        assert_eq!(get_with(address, "/metrics", &header).status, 404);
    }
    let stats = get_with(address, "/internal/stats", "Authorization: Bearer hunter2-text\r\n").body;
    for limit in
        ["\"connections\":7", "\"header_bytes\":1024", "\"request_seconds\":2", "\"renders\":3"]
    {
        let compact_stats: String = stats.chars().filter(|c| !c.is_whitespace()).collect();
        assert!(compact_stats.contains(limit), "{limit} in {stats}");
    }
    assert!(stats.contains("\"authentication\""), "{stats}");
    for output in [stats, format!("{listener:?}"), scrape_text(&engine)] {
        assert!(!output.contains("hunter2") && !output.contains("YW5uOm"), "{output}");
    }
    let long = format!("X-Long: {}\r\n", "x".repeat(1024));
    assert_eq!(get_with(address, "/internal/metrics", &long).status, 431);
    // This network excludes local clients, so the connection is closed without a response.
    let (_restricted, address) = listen(&engine, "allow = [\"192.0.2.0/24\"]\n");
    let mut client = Client::connect(address);
    client.send("GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n");
    assert!(client.read_to_end().is_empty());
}

/// Returns the engine's scrape response, which includes the listener's own metrics.
fn scrape_text(engine: &Engine) -> String {
    let mut body = Vec::new();
    tachometer::TextEncoder::new().encode(&engine.refresh(), &mut body);
    String::from_utf8(body).unwrap()
}

#[test]
fn the_listener_can_be_disabled_or_use_a_unix_socket() {
    let engine = engine();
    let disabled = Config::parse("[listener]\nenabled = false").unwrap();
    assert!(disabled.listener.bind(&engine).unwrap().is_none());
    let path = tools::folder("config-socket").join("metrics.sock");
    let text = format!("[listener]\naddress = \"unix:{}\"\nsocket_mode = 0o640", path.display());
    let listener = Config::parse(&text).unwrap().listener.bind(&engine).unwrap();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o640);
    let mut stream = std::os::unix::net::UnixStream::connect(&path).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    assert!(std::io::read_to_string(stream).unwrap().contains("events_total 7"));
    drop(listener);
    assert!(!path.exists());
}

#[test]
#[ignore = "needs IPv6 on the loopback interface"]
fn the_listener_binds_an_ipv6_address() {
    let config = Config::parse("[listener]\naddress = \"[::1]:0\"").unwrap();
    let address = config.listener.bind(&engine()).unwrap().expect("enabled").local_addr();
    assert!(address.is_ipv6() && address.port() != 0, "{address}");
}

#[test]
fn an_invalid_setting_reports_its_line_and_the_expected_value() {
    // Each case has a line of the section, the key that the error names, and a part of its message.
    let invalid = [
        ("address = \"9464\"", "address", "expected an address and a port"),
        ("address = \"::1:9464\"", "address", "\"[::1]:9464\""),
        ("address = \"localhost:99999\"", "address", "expected an address and a port"),
        ("address = \"unix:\"", "address", "\"unix:/run/tachometer.sock\""),
        ("socket_mode = 0o1777", "socket_mode", "from 0o000 to 0o777"),
        ("socket_mode = \"rw\"", "socket_mode", "expected a whole number"),
        ("prefix = \"no slash\"", "prefix", "begins with a slash"),
        ("allow = [\"10.0.0.0/8\", \"10.1.2.3/8\"]", "allow", "write 10.0.0.0/8"),
        ("allow = \"everybody\"", "allow", "expected a list; put the values in square brackets"),
        ("users = { \"a:b\" = \"x\" }", "users", "must not contain a colon"),
        ("connections = 0", "connections", "0 is not between 1 and 65536"),
        ("connections = -1", "connections", "expected a whole number that is not negative"),
        ("header_bytes = 1", "header_bytes", "1 is not between 256 and 1048576"),
        ("request_time = \"1h\"", "request_time", "is not between 10ms and 90s"),
        ("request_time = 5", "request_time", "5 has no unit"),
        ("concurrent_renders = 9", "concurrent_renders", "9 is not between 1 and 8"),
        ("protect_health = 1", "protect_health", "expected a boolean"),
        ("tls = { certificate = \"/c\" }", "tls", "both `certificate` and `key`"),
        ("tls = { certificat = \"/c\" }", "certificat", "expected `certificate` or `key`"),
        (
            "adress = \"127.0.0.1:1\"",
            "adress",
            "unknown field `adress`, expected one of `enabled`, `address`",
        ),
    ];
    for (line, key, expected) in invalid {
        let error = Config::parse(&format!("[listener]\n\n{line}\n")).unwrap_err();
        assert_eq!(error.place.map(|place| place.0), Some(3), "{line}: {error}");
        assert!(error.reason.contains(key) && error.reason.contains(expected), "{line}: {error}");
    }
    // These errors only appear when secrets are resolved.
    let engine = engine();
    let bind = |line: &str| {
        let config =
            Config::parse(&format!("[listener]\naddress = \"127.0.0.1:0\"\n{line}")).unwrap();
        config.listener.bind(&engine).unwrap_err().to_string()
    };
    let error = bind("users = { ann = { env = \"TACHOMETER_NO_SUCH_VARIABLE\" } }");
    assert!(
        error.contains("`listener.users.ann`") && error.contains("TACHOMETER_NO_SUCH_VARIABLE"),
        "{error}"
    );
    let error = bind("bearer_tokens = [{ file = \"/no/such/file\" }]");
    assert!(
        error.contains("`listener.bearer_tokens`") && error.contains("/no/such/file"),
        "{error}"
    );
    let error = bind("bearer_tokens = [\"hunter\u{e9}2\"]");
    let expected =
        "`listener.bearer_tokens`: a token must consist of one or more visible ASCII characters";
    assert_eq!(error, format!("setting listener: {expected}"));
    let config = Config::parse("listener.bearer_tokens = ['hunter\u{e9}2']").unwrap();
    assert_eq!(config.check_for_startup().unwrap_err().reason, expected);
}

/// A real Prometheus can scrape with the right password, and cannot with a wrong one.
#[test]
#[ignore = "needs Prometheus and openssl"]
fn prometheus_scrapes_a_listener_with_tls_and_authentication() {
    let folder = tools::folder("config-tls");
    let (certificate, key) = tools::certificate(&folder, "server");
    let password = folder.join("password");
    std::fs::write(&password, "hunter2\n").unwrap();
    let file = folder.join("tachometer.toml");
    let text = format!(
        "[engine]\ninterval = \"100ms\"\nlabels = {{ node = \"n1\" }}\n\
         [listener]\naddress = \"127.0.0.1:0\"\nprefix = \"/internal\"\n\
         [listener.users]\nprometheus = {{ file = {password:?} }}\n\
         [listener.tls]\ncertificate = {certificate:?}\nkey = {key:?}\n"
    );
    std::fs::write(&file, &text).unwrap();
    let (config, description) = Config::check_file(&file).unwrap();
    assert!(
        description.contains("listener: https://127.0.0.1:0/internal/metrics"),
        "{description}"
    );
    assert!(description.contains(password.to_str().unwrap()), "{description}");
    assert!(!description.contains("hunter2"), "{description}");

    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap().add(7);
    let engine = config.engine.builder().registry(&registry).start().unwrap();
    let listener = config.listener.bind(&engine).unwrap().expect("enabled");
    let settings = |password: &str| {
        let certificate = certificate.display();
        format!(
            ", scheme: https, metrics_path: /internal/metrics, tls_config: {{ca_file: '{certificate}'}}, \
             basic_auth: {{username: prometheus, password: {password}}}"
        )
    };
    let authorized = server::Prometheus::scraping_with(listener.local_addr(), &settings("hunter2"));
    authorized.wait_for("events_total{node=\"n1\"}", 7.0);
    drop(authorized);
    let unauthorized =
        server::Prometheus::scraping_with(listener.local_addr(), &settings("hunter3"));
    unauthorized.wait_for("up", 0.0);
    assert!(unauthorized.query("events_total").is_none());
    drop(unauthorized);

    // Missing and invalid files are reported with the configuration's file name, line and key.
    std::fs::remove_file(&password).unwrap();
    let error = Config::check_file(&file).unwrap_err().to_string();
    assert!(
        error.contains("tachometer.toml, line 8, column 1: `listener.users.prometheus`"),
        "{error}"
    );
    std::fs::write(&password, "hunter2").unwrap();
    std::fs::write(&key, "hunter2").unwrap();
    let error = Config::check_file(&file).unwrap_err().to_string();
    assert!(error.contains("line 9") && error.contains("`listener.tls`"), "{error}");
    assert!(error.contains("BEGIN PRIVATE KEY") && !error.contains("hunter2"), "{error}");
    assert!(config.listener.bind(&engine).is_err());
}

/// Covers files that were joined with `cat` or saved on Windows.
#[test]
#[ignore = "needs openssl"]
fn every_certificate_of_a_file_is_read_or_the_file_is_refused() {
    let folder = tools::folder("certificates");
    let [(one, one_key), (two, _)] = ["one", "two"].map(|name| tools::certificate(&folder, name));
    let [one, two, one_key] =
        [one, two, one_key].map(|path| std::fs::read_to_string(path).unwrap());
    let file = folder.join("joined.pem");
    let read = |text: &[u8]| {
        std::fs::write(&file, text).unwrap();
        tachometer_net::tls::read_certificates(&file)
            .map(|all| all.len())
            .map_err(|error| error.to_string())
    };
    // The second certificate starts on the last line of the first.
    let joined = format!("{}{two}", one.trim_end());
    let utf16 = joined.encode_utf16().flat_map(u16::to_le_bytes);
    for contents in [
        joined.clone().into_bytes(),
        format!("\u{feff}{joined}").into_bytes(),
        format!("\u{feff}{one}\u{feff}{two}").into_bytes(),
        joined.replace('\n', "\r\n").into_bytes(),
        joined.replace('\n', "\r").into_bytes(),
        [0xFF, 0xFE].into_iter().chain(utf16).collect(),
        format!("subject=one\n{one}\nissuer=two\n\n{}", two.trim_end()).into_bytes(),
    ] {
        assert_eq!(read(&contents), Ok(2), "{}", String::from_utf8_lossy(&contents));
    }
    let error = read(one.replace("-----END", "END").as_bytes()).unwrap_err();
    assert!(error.contains("joined.pem"), "{error}");
    let unterminated = format!("{one}{}", two.replace("-----END CERTIFICATE-----", ""));
    let error = read(unterminated.as_bytes()).unwrap_err();
    assert!(error.contains("joined.pem") && !error.contains("MII"), "{error}");
    // A key file may also start with a byte order mark and lack the final newline.
    std::fs::write(&file, format!("\u{feff}{}", one_key.trim_end())).unwrap();
    tachometer_net::tls::read_key(&file).unwrap();
}
