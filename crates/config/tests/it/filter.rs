//! The keys `keep`, `drop` and `drop_labels` of `[scrape]` and of targets.

use tachometer::config::{Config, TargetUrl};
use tachometer::{Listener, Monitor, Registry};
use test_support::http::{client::get, tools};
use test_support::loopback::uninterrupted;
use test_support::push::fake::{FakeServer, send_text};
use test_support::{manual_engine, run_isolated};

fn registry() -> Registry {
    let registry = Registry::new();
    for (peer, value) in [("a", 1), ("b", 20), ("c", 300)] {
        let scope = registry.scope([("peer", peer)]).unwrap();
        scope.counter("sent_total", "Sent.").unwrap().add(value);
        scope.counter("other_total", "Other.").unwrap().add(value);
    }
    registry
}

const KEYS: &str =
    "keep = ['sent_*']\ndrop = ['{peer=\"c\"}']\ndrop_labels = { peer = ['sent_total'] }\n";

#[test]
fn scrapes_are_filtered_and_queries_are_not() {
    run_isolated(|| {
        let path = tools::folder("config-filter-scrape").join("settings.toml");
        std::fs::write(&path, format!("[engine]\ninterval = '20ms'\n[scrape]\n{KEYS}")).unwrap();
        let monitor = Monitor::builder().config_file(&path).registry(&registry());
        let monitor = monitor.listen("127.0.0.1:0").start().unwrap();
        let address = monitor.listener().unwrap().local_addr();
        let expected = "# HELP sent_total Sent.\n# TYPE sent_total counter\nsent_total 21\n";
        assert_eq!(get(address, "/metrics").body, expected);
        test_support::loopback::wait_until("the dropped series in the history", || {
            get(address, "/api/v1/query?query=other_total").body.contains("\"300\"")
        });
        let (_, description) = Config::check_file(&path).unwrap();
        assert!(description.contains("scrape: only sent_*\n"), "{description}");

        // The operator's `keep` replaces that of the application.
        let engine = manual_engine(&registry());
        let responder = Listener::builder().keep_series(["other_total"]).responder(&engine);
        assert_eq!(responder.unwrap().respond("GET", "/metrics", []).body(), expected.as_bytes());
    });
}

#[test]
#[cfg(unix)]
fn a_target_at_a_unix_socket_is_filtered_by_the_file_or_the_environment() {
    let path = std::env::temp_dir().join(format!("config-statsd-{}", std::process::id()));
    let socket = std::os::unix::net::UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(test_support::loopback::WAIT_TIMEOUT)).unwrap();
    let target =
        format!("[targets.agent]\ntype = 'statsd'\naddress = 'unix://{}'\n", path.display());
    let from_file = Config::parse(&format!("{target}{KEYS}")).unwrap();
    let variables = [
        ("TACHOMETER_TARGETS_AGENT_KEEP", "sent_*"),
        ("TACHOMETER_TARGETS_AGENT_DROP", "{peer=\"c\"}"),
        ("TACHOMETER_TARGETS_AGENT_DROP_LABELS_PEER", "sent_total"),
    ];
    assert_eq!(Config::parse_with(&target, variables).unwrap().0, from_file);
    assert_eq!(Config::parse(&toml::to_string(&from_file).unwrap()).unwrap(), from_file);
    let description = from_file.description();
    let expected = format!("statsd at unix://{}, every 10s; only sent_*; without", path.display());
    assert!(description.contains(&expected), "{description}");

    let engine = manual_engine(&registry());
    let pusher = from_file.pusher(&engine).unwrap().unwrap();
    let pusher = pusher.flush_within(test_support::loopback::WAIT_TIMEOUT).start().unwrap();
    assert!(pusher.stop().is_complete());
    let mut datagram = [0; 100];
    let len = uninterrupted(|| socket.recv(&mut datagram)).unwrap();
    assert_eq!(&datagram[..len], b"sent_total:21|c\n");
    std::fs::remove_file(path).unwrap();
}

#[test]
fn a_filter_does_not_stand_in_for_a_url() {
    let error = Config::parse(&format!("[targets.a]\ntype = 'victoria-metrics'\n{KEYS}"));
    assert!(error.unwrap_err().to_string().contains("has no `url`"));
    // This target takes its URL from the environment.
    Config::parse(&format!("[targets.a]\ntype = 'otlp'\n{KEYS}")).unwrap();
}

#[test]
fn an_invalid_selector_is_refused_with_its_file_and_line() {
    let path = tools::folder("config-filter-invalid").join("settings.toml");
    let target = "[targets.a]\ntype = 'otlp'\n";
    for section in ["\n[scrape]\n", target] {
        for (keys, line, expected) in [
            ("keep = [\n'up',\n'up{',\n]", 5, "keep[1]`: `up{` is not"),
            ("keep = ['up']\ndrop = ['sum(up)']", 4, "drop[0]`: `sum(up)` is not"),
            ("drop_labels.peer = ['*']\ndrop_labels.le = ['*']", 4, "has no meaning"),
            ("drop_labels.peer = []", 3, "no metrics are given"),
        ] {
            std::fs::write(&path, format!("{section}{keys}\n")).unwrap();
            let error = Config::load(Some(&path)).unwrap_err().to_string();
            assert!(error.contains(&format!("settings.toml, line {line},")), "{error}");
            assert!(error.contains(expected), "{error}");
        }
    }
    let error = Config::parse_with("", [("TACHOMETER_SCRAPE_DROP", "up{")]).unwrap_err();
    assert!(error.to_string().contains("the variable TACHOMETER_SCRAPE_DROP"), "{error}");
}

#[test]
fn a_target_keeps_its_filter_and_proxy_with_a_new_url() {
    let proxy = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 204 No Content\r\n\r\n");
    });
    let table = "[targets.a]\ntype = 'http'\nformat = 'text'\nurl = 'http://old.invalid/'";
    let mut config =
        Config::parse(&format!("{table}\nproxy = '{}'\n{KEYS}", proxy.address)).unwrap();
    config.targets.get_mut("a").unwrap().url = Some(TargetUrl::new("http://new.invalid/"));

    let engine = manual_engine(&registry());
    let pusher = config.pusher(&engine).unwrap().unwrap();
    let pusher = pusher.flush_within(test_support::loopback::WAIT_TIMEOUT).start().unwrap();
    assert!(pusher.stop().is_complete());
    let request = &proxy.requests()[0];
    assert!(request.head.starts_with("POST http://new.invalid/ "), "{}", request.head);
    let samples: Vec<_> = request.body.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(samples, ["sent_total 21"]);
}
