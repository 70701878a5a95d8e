//! Tests of `[targets]`: every setting takes effect, invalid ones are reported by key and line, and
//! no output contains a secret. The tests push to a fake server, which records each request, and to
//! a real Pushgateway.

use std::time::Duration;
use tachometer::config::{Config, TargetUrl};
use tachometer::{Engine, Pusher, Registry};
use test_support::http::tools;
use test_support::loopback::uninterrupted;
use test_support::push::fake::{FakeServer, free_address, wait_until};
use test_support::push::real;

fn engine(config: &Config) -> Engine {
    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap().add(7);
    config.engine.builder().registry(&registry).start().unwrap()
}

fn start_pusher(config: &Config, engine: &Engine) -> Pusher {
    config.pusher(engine).unwrap().expect("targets").start().unwrap()
}

#[test]
fn without_targets_there_is_no_pusher() {
    let config = Config::parse("").unwrap();
    assert!(config.pusher(&engine(&config)).unwrap().is_none());
}

#[test]
fn every_request_setting_takes_effect() {
    let server = FakeServer::always_ok("127.0.0.1:0");
    let token = tools::folder("config-target").join("token");
    std::fs::write(&token, "hunter2-token\n").unwrap();
    let url = server.url();
    let text = format!(
        "[engine]\ninterval = \"20ms\"\n\
         [targets.page]\ntype = \"http\"\nurl = \"{url}\"\nformat = \"openmetrics\"\ninterval = \"20ms\"\n\
         bearer_token = {{ file = {token:?} }}\n\
         [targets.page.headers]\nX-Tenant = \"hunter2-tenant\"\n\
         [targets.store]\ntype = \"victoria-metrics\"\nurl = \"{url}\"\ninterval = \"20ms\"\n\
         grouping = {{ instance = \"\" }}\nuser = \"ann\"\npassword = \"hunter2-ann\"\n"
    );
    let config = Config::parse(&text).unwrap();
    let engine = engine(&config);
    let pusher = start_pusher(&config, &engine);
    wait_until("a push to each target", || pusher.status().iter().all(|status| status.sent > 0));
    let requests = server.requests();
    let request_with = |header: &str, value: &str| {
        requests
            .iter()
            .find(|request| request.header(header) == Some(value))
            .unwrap_or_else(|| panic!("{value}"))
    };
    let request = request_with("authorization", "Bearer hunter2-token");
    assert_eq!(request.header("x-tenant"), Some("hunter2-tenant"));
    assert!(
        request
            .header("content-type")
            .is_some_and(|kind| kind.starts_with("application/openmetrics-text"))
    );
    // This is `ann:hunter2-ann` in base 64.
    let stored = request_with("authorization", "Basic YW5uOmh1bnRlcjItYW5u");
    assert_eq!(stored.value("events_total"), Some(7));
    let outputs = [format!("{pusher:?}"), format!("{:?}", pusher.status()), config.description()];
    for output in outputs {
        assert!(!output.contains("hunter2") && !output.contains("YW5uOm"), "{output}");
    }
    let builder = format!("{:?}", config.pusher(&engine).unwrap());
    assert!(!builder.contains("hunter2") && !builder.contains("YW5uOm"), "{builder}");
}

#[test]
fn an_invalid_setting_reports_its_line_and_the_expected_value() {
    let gateway = "type = \"pushgateway\"\nurl = \"http://h:1\"\njob = \"j\"";
    // Each case has the first lines of `[targets.t]`, its last line, the line number of the error,
    // and a part of the error message. Line 1 is the table's header.
    let cases = [
        (
            gateway,
            "database = \"d\"",
            5,
            "pushgateway targets do not have this key; it is for \"influx\"",
        ),
        (
            gateway,
            "address = \"h:1\"",
            5,
            "pushgateway targets do not have this key; it is for \"graphite\", \"statsd\", \"telegraf\"",
        ),
        (
            gateway,
            "format = \"text\"",
            5,
            "pushgateway targets do not have this key; it is for \"http\"",
        ),
        (gateway, "interval = \"1ms\"", 5, "`targets.t.interval`: 1ms is below 10ms"),
        (gateway, "interval = 3", 5, "3 has no unit"),
        (gateway, "time_limit = \"0s\"", 5, "`targets.t.time_limit`"),
        (gateway, "retry_first = \"1h\"", 5, "or longer than the longest"),
        (gateway, "spool_entries = 0", 5, "there must be room for one payload"),
        (gateway, "spool_bytes = \"much\"", 5, "expected a number of bytes"),
        (
            gateway,
            "headers = { \"X Y\" = \"z\" }",
            5,
            "`targets.t.headers`: \"X Y\": a name must consist of letters",
        ),
        (gateway, "headers = { Host = \"z\" }", 5, "the pusher sets this header itself"),
        (gateway, "user = \"ann\"", 5, "both `user` and `password`"),
        (
            gateway,
            "grouping = { \"a-b\" = \"x\" }",
            5,
            "`targets.t.grouping`: \"a-b\" is not a valid label name",
        ),
        ("type = \"pushgateway\"", "url = \"http://h\"", 1, "has no `job`"),
        (
            "type = \"graphite\"",
            "job = \"j\"",
            3,
            "graphite targets do not have this key; it is for \"pushgateway\"",
        ),
        ("type = \"graphite\"", "address = \"nowhere\"", 3, "`targets.t.address`: bad address"),
        ("type = \"http\"", "url = \"http://h\"", 1, "has no `format`"),
        (
            "type = \"http\"\nurl = \"http://h\"",
            "format = \"xml\"",
            4,
            "unknown variant `xml`, expected one of `text`",
        ),
        (
            "type = \"http\"\nformat = \"csv\"",
            "url = \"ftp://h\"",
            4,
            "`targets.t.url`: bad URL: its scheme is neither http nor https",
        ),
        (
            "",
            "type = \"carbon\"",
            3,
            "unknown variant `carbon`, expected one of `http`, `pushgateway`",
        ),
        ("", "url = \"http://h\"", 1, "has no `type`; expected one of \"http\""),
    ];
    let type_specific_cases = [
        (
            "type = \"influx\"\nurl = \"http://h\"",
            "bucket = \"b\"",
            4,
            "influx targets do not have this key; it is for \"influx2\"",
        ),
        ("type = \"influx\"", "url = \"http://h\"", 1, "has no `database`"),
        ("type = \"influx2\"\nurl = \"http://h\"", "org = \"o\"", 1, "has no `bucket`"),
        (
            "type = \"otlp\"\nurl = \"http://h\"",
            "temporality = \"deltas\"",
            4,
            "expected `cumulative` or `delta`",
        ),
        (
            "type = \"otlp\"\nurl = \"http://h\"",
            "resource = { \"\" = \"x\" }",
            4,
            "`targets.t.resource`",
        ),
        (
            "type = \"statsd\"\naddress = \"h:1\"",
            "datagram_bytes = 9",
            4,
            "`targets.t.datagram_bytes`",
        ),
        (
            "type = \"statsd\"\naddress = \"h:1\"",
            "version = \"1.0\"",
            4,
            "it is for \"remote-write\"",
        ),
        (
            "type = \"graphite\"\naddress = \"h:1\"",
            "ca_file = \"/c\"",
            4,
            "graphite targets do not have this key",
        ),
        (
            gateway,
            "ca_file = \"/c\"",
            5,
            "`targets.t.ca_file`: this setting requires an https:// URL",
        ),
        (gateway, "client_key = \"/c\"", 1, "both `client_certificate` and `client_key`"),
        (gateway, "gzip = \"yes\"", 5, "expected a boolean"),
    ];
    let version = "version = \"3.0\"";
    let remote_write_cases = [
        (
            "type = \"remote-write\"\nurl = \"http://h/w\"",
            version,
            4,
            "unknown variant `3.0`, expected `1.0` or `2.0`",
        ),
        (
            "type = \"remote-write\"\nurl = \"http://h/w\"",
            "gzip = true",
            4,
            "remote-write targets do not have this key",
        ),
    ];
    for (first_lines, line, line_number, expected) in
        cases.into_iter().chain(type_specific_cases).chain(remote_write_cases)
    {
        let text = format!("[targets.t]\n{first_lines}\n{line}\n");
        let error = Config::parse(&text).unwrap_err();
        assert!(error.reason.contains(expected), "{line}: {error}");
        assert_eq!(error.place.map(|place| place.0), Some(line_number), "{line}: {error}");
    }
    let many: String = (0..33).map(|n| format!("[targets.t{n}]\n{gateway}\n")).collect();
    let error = Config::parse(&many).unwrap_err().to_string();
    assert!(
        error.contains("`targets`: there are 33 of these sections, but the limit is 32"),
        "{error}"
    );
    // This error only appears when secrets are resolved.
    let text = format!(
        "[targets.t]\n{gateway}\nbearer_token = {{ env = \"TACHOMETER_NO_SUCH_VARIABLE\" }}"
    );
    let config = Config::parse(&text).unwrap();
    let error = config.pusher(&engine(&config)).unwrap_err().to_string();
    assert!(
        error.contains("`targets.t.bearer_token`") && error.contains("TACHOMETER_NO_SUCH_VARIABLE"),
        "{error}"
    );
}

/// Each type of target pushes to a server that accepts and records every request.
#[test]
fn every_http_target_uses_its_path_and_content_type() {
    let server = FakeServer::always_ok("127.0.0.1:0");
    let url = server.url();
    // Each case has the target's type, its other keys, the text that follows the URL's own path
    // (`/push`) in the request line, and the start of the content type. A space ends the path.
    let kinds = [
        (
            "otlp",
            "gzip = true\nresource = { \"service.name\" = \"s\" }",
            "/v1/metrics ",
            "application/x-protobuf",
        ),
        ("otlp-json", "temporality = \"delta\"", "/v1/metrics ", "application/json"),
        ("influx", "database = \"d b\"\ngzip = false", "/write?db=d%20b&", "text/plain"),
        (
            "influx2",
            "org = \"o\"\nbucket = \"b\"\ntoken = \"hunter2\"",
            "/api/v2/write?org=o&bucket=b&",
            "text/plain",
        ),
        ("pushgateway", "job = \"j\"", "/metrics/job/j ", "text/plain"),
        ("victoria-metrics", "", "/api/v1/import/prometheus?", "text/plain"),
        (
            "remote-write",
            "version = \"2.0\"\nend_series = false",
            " ",
            "application/x-protobuf;proto=io",
        ),
        ("http", "format = \"json\"", " ", "application/json"),
        ("http", "format = \"csv\"", " ", "text/csv"),
        ("http", "format = \"protobuf\"", " ", "application/vnd.google.protobuf"),
    ];
    for (kind, extra_keys, path, content) in kinds {
        let text = format!(
            "[engine]\ninterval = \"20ms\"\n[targets.t]\ntype = \"{kind}\"\nurl = \"{url}\"\ninterval = \"20ms\"\n{extra_keys}"
        );
        let config = Config::parse(&text).unwrap();
        let engine = engine(&config);
        let earlier_requests = server.requests().len();
        let pusher = start_pusher(&config, &engine);
        wait_until(kind, || server.requests().len() > earlier_requests);
        let requests = server.requests();
        let request = &requests[earlier_requests];
        let prefixes = ["POST ", "PUT "].map(|method| format!("{method}/push{path}"));
        assert!(
            prefixes.iter().any(|prefix| request.head.starts_with(prefix)),
            "{kind}: {}",
            request.head
        );
        let content_type = request.header("content-type").unwrap_or_default();
        assert!(content_type.starts_with(content), "{kind}: {content_type}");
        if kind == "influx2" {
            assert_eq!(request.header("authorization"), Some("Token hunter2"));
        }
        let is_compressed = ["influx2", "otlp"].contains(&kind);
        assert_eq!(request.header("content-encoding") == Some("gzip"), is_compressed, "{kind}");
        assert!(!format!("{pusher:?}{config:?}{}", config.description()).contains("hunter2"));
        drop(pusher);
    }
}

#[test]
fn statsd_and_graphite_get_their_lines() {
    let statsd = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    statsd.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let carbon = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let text = format!(
        "[engine]\ninterval = \"20ms\"\nown_metrics = false\n\
         [targets.statsd]\ntype = \"statsd\"\naddress = \"{}\"\ninterval = \"20ms\"\nplain = true\ndatagram_bytes = 600\n\
         [targets.carbon]\ntype = \"graphite\"\naddress = \"{}\"\ninterval = \"20ms\"\n",
        statsd.local_addr().unwrap(),
        carbon.local_addr().unwrap()
    );
    let config = Config::parse(&text).unwrap();
    let engine = engine(&config);
    let _pusher = start_pusher(&config, &engine);
    let mut datagram = [0; 2048];
    let length = uninterrupted(|| statsd.recv(&mut datagram)).unwrap();
    let lines = String::from_utf8_lossy(&datagram[..length]).into_owned();
    assert!(lines.contains(":7|c") && !lines.contains('#'), "{lines}");
    let (mut stream, _) = carbon.accept().unwrap();
    let mut lines = String::new();
    std::io::Read::read_to_string(&mut stream, &mut lines).unwrap();
    assert!(lines.starts_with("events_total") && lines.contains(" 7 "), "{lines}");
}

#[test]
fn certificate_files_are_read_at_startup_and_errors_name_the_key() {
    let text = "[targets.t]\ntype = \"victoria-metrics\"\nurl = \"https://h\"\nca_file = \"/no/such/ca.pem\"\n";
    let folder = tools::folder("config-ca");
    let file = folder.join("tachometer.toml");
    std::fs::write(&file, text).unwrap();
    if cfg!(feature = "tls") {
        let config = Config::load(Some(&file)).expect("loading does not read the certificate");
        let error = Config::check_file(&file).unwrap_err().to_string();
        assert!(
            error.contains("tachometer.toml, line 4, column 1: `targets.t.ca_file`"),
            "{error}"
        );
        assert!(error.contains("/no/such/ca.pem"), "{error}");
        let pusher = config.pusher(&engine(&config)).unwrap().expect("a target");
        assert!(pusher.start().unwrap_err().to_string().contains("/no/such/ca.pem"));
    } else {
        let error = Config::load(Some(&file)).unwrap_err().to_string();
        assert!(error.contains("line 3") && error.contains("feature `tls`"), "{error}");
    }
}

#[test]
#[ignore = "needs Pushgateway"]
fn a_configured_target_pushes_to_a_real_pushgateway() {
    let address = free_address();
    let listen = format!("--web.listen-address={address}");
    // Disable persistence, because Debian's default file would be shared between tests.
    let arguments = [&*listen, "--persistence.file="];
    let _gateway =
        real::RealServer::start("prometheus-pushgateway", &arguments, address, "/-/ready");
    let folder = tools::folder("config-gateway");
    let file = folder.join("tachometer.toml");
    let text = format!(
        "[engine]\ninterval = \"50ms\"\n[push]\nflush_within = \"30s\"\n\
         [targets.gateway]\ntype = \"pushgateway\"\nurl = \"http://{address}\"\njob = \"nightly\"\ninterval = \"50ms\"\n\
         spool_file = {:?}\ngrouping = {{ instance = \"n 1/a\" }}\n",
        folder.join("spool")
    );
    std::fs::write(&file, text).unwrap();
    let config = Config::load(Some(&file)).unwrap();
    let engine = engine(&config);
    let pusher = start_pusher(&config, &engine);
    wait_until("a push", || pusher.status()[0].sent > 0);
    assert!(pusher.stop().is_complete());
    let exposition = real::get(address, "/metrics");
    let series = "events_total{instance=\"n 1/a\",job=\"nightly\"} 7";
    assert!(exposition.contains(series), "{exposition}");
    assert!(folder.join("spool").exists());
    std::fs::remove_file(folder.join("spool")).unwrap();
    assert_eq!(config.targets["gateway"].interval.0, Duration::from_millis(50));
}

#[test]
fn a_url_is_displayed_without_credentials_or_query() {
    for (url, shown) in [
        ("http://h:1/p", "http://h:1/p"),
        ("http://h:1/p?token=hunter2", "http://h:1/p?********"),
        ("http://me:hunter2@h/p", "http://h/p"),
        ("http://me:hunt@er2@h", "http://h"),
        ("http://h/p@q", "http://h/p@q"),
        ("http://[::1]:1/p@q", "http://[::1]:1/p@q"),
        ("http://h:1/p?me@hunter2", "http://h:1/p?********"),
        ("http://h:x/p?me@hunter2", "http://********"),
        ("http://me:hunt/er2@h/p", "http://********"),
        ("http://me:hunt?er2@h/p", "http://********"),
        ("http://me:hunt#er2@h/p", "http://********"),
        ("http://me:/hunter2@h/p", "http://********"),
        ("http://me:a@hunt/er2@h/p", "http://********"),
        ("hunter2", "********"),
        ("hunter2@h/x://y", "********"),
    ] {
        let url = TargetUrl::new(url);
        assert_eq!(url.to_string(), shown);
        assert_eq!(TargetUrl::new(shown).to_string(), shown, "redaction is idempotent");
        assert!(!format!("{url:?}").contains("hunt"));
    }
}
