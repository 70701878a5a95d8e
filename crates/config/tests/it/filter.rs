//! The keys `keep`, `drop` and `drop_labels` of `[scrape]` and of targets.

use tachometer::config::{Config, TargetConfig, TargetUrl};
use tachometer::{Listener, Monitor, Registry};
use test_support::http::{client::get, tools};
use test_support::process::isolated_stderr;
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

/// Applies `shared`, and returns what the target `agent` of `config` sends to a Unix socket.
#[cfg(unix)]
fn sent_to_socket(mut config: Config, shared: &tachometer::config::SharedConfig) -> String {
    let path = std::env::temp_dir().join(format!("config-statsd-{}", std::process::id()));
    let socket = std::os::unix::net::UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(test_support::loopback::WAIT_TIMEOUT)).unwrap();
    config.targets.get_mut("agent").unwrap().address = Some(format!("unix://{}", path.display()));
    shared.apply().unwrap();
    let engine = manual_engine(&registry());
    let pusher = config.pusher(&engine).unwrap().unwrap();
    let pusher = pusher.flush_within(test_support::loopback::WAIT_TIMEOUT).start().unwrap();
    assert!(pusher.stop().is_complete());
    let mut datagram = [0; 1_000];
    let len = socket.recv(&mut datagram).unwrap();
    std::fs::remove_file(path).unwrap();
    String::from_utf8_lossy(&datagram[..len]).into_owned()
}

#[cfg(unix)]
const AGENT: &str = "[targets.agent]\ntype = 'statsd'\naddress = '127.0.0.1:1'\n";

#[test]
#[cfg(unix)]
fn a_target_at_a_unix_socket_is_filtered_by_the_environment() {
    let mut command = test_support::process::current_test_command();
    command.envs([
        ("TACHOMETER_TARGETS_AGENT_KEEP", "sent_*"),
        ("TACHOMETER_TARGETS_AGENT_DROP", "{peer=\"c\"}"),
        ("TACHOMETER_TARGETS_AGENT_DROP_LABELS_PEER", "sent_total"),
    ]);
    test_support::process::run_isolated_with(command, || {
        let path = tools::folder("config-filter-target").join("settings.toml");
        std::fs::write(&path, AGENT).unwrap();
        let (config, shared) = Config::load_all(Some(&path)).unwrap();
        assert_eq!(Config::parse_all(&format!("{AGENT}{KEYS}")).unwrap().1, shared);
        let (_, description) = Config::check_file(&path).unwrap();
        assert!(description.contains(", every 10s; only sent_*; without"), "{description}");
        assert_eq!(sent_to_socket(config, &shared), "sent_total:21|c\n");
    });
}

#[test]
#[cfg(unix)]
fn a_target_keeps_its_filter_when_all_its_fields_are_replaced() {
    run_isolated(|| {
        let text = format!("[targets.agent]\ntype = 'otlp'\nurl = 'http://127.0.0.1:1'\n{KEYS}");
        let (mut config, shared) = Config::parse_all(&text).unwrap();
        let kind = Some(tachometer::config::TargetType::Statsd);
        config.targets.insert("agent".to_owned(), TargetConfig { kind, ..Default::default() });
        assert_eq!(sent_to_socket(config, &shared), "sent_total:21|c\n");

        // The filter does not outlive its configuration.
        let (config, shared) = Config::parse_all(AGENT).unwrap();
        assert_eq!(sent_to_socket(config, &shared).lines().count(), 6);
    });
}

#[test]
fn a_filter_or_proxy_that_code_has_lost_is_logged() {
    let Some(log) = isolated_stderr(|| {
        let engine = manual_engine(&registry());
        let load = |name: &str, keys: &str| {
            let table = "type = 'otlp'\nurl = 'http://127.0.0.1:1'";
            Config::parse_all(&format!("[targets.{name}]\n{table}\n{keys}")).unwrap()
        };
        // No pusher is started, so nothing is sent.
        let build = |config: &Config| drop(config.pusher(&engine).unwrap());
        build(&load("unapplied", KEYS).0);

        let (mut config, shared) = load("renamed", KEYS);
        shared.apply().unwrap();
        let target = config.targets.remove("renamed").unwrap();
        config.targets.insert("other".to_owned(), target);
        build(&config);

        let proxy = "proxy = 'http://127.0.0.1:2'\n";
        let (mut config, shared) = load("moved", proxy);
        shared.apply().unwrap();
        config.targets.get_mut("moved").unwrap().url = Some(TargetUrl::new("http://127.0.0.1:3"));
        build(&config);

        let (config, shared) = load("intact", &format!("{proxy}{KEYS}"));
        shared.apply().unwrap();
        build(&config);
    }) else {
        return;
    };
    let sections = ["unapplied", "renamed", "moved", "intact"];
    let counts = sections.map(|name| log.matches(&format!("`targets.{name}`")).count());
    assert_eq!(counts, [1, 1, 1, 0], "{log}");
}

#[test]
fn a_target_that_is_deserialized_alone_refuses_a_filter() {
    let error = toml::from_str::<TargetConfig>(&format!("type = 'otlp'\n{KEYS}")).unwrap_err();
    assert!(error.to_string().contains("unknown field"), "{error}");
}

#[test]
fn a_filter_does_not_stand_in_for_a_url() {
    let error = Config::parse_all(&format!("[targets.a]\ntype = 'victoria-metrics'\n{KEYS}"));
    assert!(error.unwrap_err().to_string().contains("has no `url`"));
    // This target takes its URL from the environment.
    Config::parse_all(&format!("[targets.a]\ntype = 'otlp'\n{KEYS}")).unwrap();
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
            let error = Config::load_all(Some(&path)).unwrap_err().to_string();
            assert!(error.contains(&format!("settings.toml, line {line},")), "{error}");
            assert!(error.contains(expected), "{error}");
        }
    }
    let error = Config::parse_with("", [("TACHOMETER_SCRAPE_DROP", "up{")]).unwrap_err();
    assert!(error.to_string().contains("the variable TACHOMETER_SCRAPE_DROP"), "{error}");
}
