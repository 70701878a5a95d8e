//! Every setting is either applied or rejected.

use super::{advance, body, config_file, manual_builder};
use tachometer::config::{Config, Span, TargetUrl};
use tachometer::query::Settings;
use tachometer::rules::RuleFile;
use tachometer::{Counter, History, Monitor, Registry, RegistrySettings, StartError};
use test_support::process::{current_test_command, run_isolated_with};
use test_support::push::fake::FakeServer;
use test_support::run_isolated;

#[test]
fn one_call_serves_metrics_queries_health_and_the_dashboard() {
    static COMMITS: Counter = Counter::new("commits_total", "Log entries committed.");
    run_isolated(|| {
        let monitor = tachometer::start("127.0.0.1:0").unwrap();
        COMMITS.add(3);
        monitor.engine().refresh();
        let metrics = body(&monitor, "/metrics");
        assert!(metrics.contains("\ncommits_total 3\n"), "{metrics}");
        assert!(metrics.contains("\nprocess_cpu_seconds_total "), "{metrics}");
        test_support::push::fake::wait_until("the history has the counter", || {
            body(&monitor, "/api/v1/query?query=commits_total").contains(",\"3\"]")
        });
        body(&monitor, "/health/live");
        assert!(body(&monitor, "/").contains("<html"));
        let second = tachometer::start("127.0.0.1:0").unwrap_err().to_string();
        assert!(second.starts_with("[engine] cannot be applied: "), "{second}");
    });
}

#[test]
fn dropping_the_monitor_flushes_the_history_and_the_targets() {
    let receiver = FakeServer::always_ok("127.0.0.1:0");
    let directory = config_file("flush-history", "").with_file_name("history");
    let text = format!(
        "history.directory = {directory:?}\n\
         [targets.t]\ntype = 'http'\nformat = 'text'\ninterval = '1h'\nurl = '{}'\n\
         [push]\nflush_within = '2m'",
        receiver.url()
    );
    let registry = Registry::new();
    let (builder, clock) = manual_builder(&registry);
    let monitor = builder.config_file(config_file("flush", &text)).start().unwrap();
    let events = registry.counter("events_total", "Events.").unwrap();
    advance(&monitor, &clock, 3);
    events.add(7);
    let series = monitor.history().unwrap().series();
    drop(monitor);
    assert_eq!(receiver.values("events_total").last(), Some(&7));
    assert!(History::builder().directory(directory).open().unwrap().series() >= series);
}

#[test]
fn process_wide_sections_take_effect() {
    run_isolated(|| {
        let text = "listener.address = '127.0.0.1:0'\nqueries.max_samples = 1234\nrecording.family_limit = 1";
        let monitor = tachometer::start_from_file(config_file("shared", text)).unwrap();
        assert_eq!(Settings::default().max_samples, 1234);
        let family = Registry::global().metric("jobs_total", "Jobs.");
        let family: tachometer::FamilyOf<Counter, [String; 1]> =
            family.keys(["kind"]).family_of().unwrap();
        family.at(["first"]).inc();
        family.at(["second"]).inc();
        monitor.engine().refresh();
        let metrics = body(&monitor, "/metrics");
        assert!(metrics.contains("\"first\"") && !metrics.contains("\"second\""), "{metrics}");
    });
}

#[test]
fn default_sections_keep_the_settings_of_the_application() {
    let registry = Registry::new();
    registry.configure(RegistrySettings::new().family_limit(5)).unwrap();
    // A registry with a metric can no longer be configured, so startup succeeds only if it skips
    // the default `[recording]` section.
    registry.histogram("sizes", "Sizes.").unwrap();
    drop(manual_builder(&registry).0.start().unwrap());

    let file = config_file("late", "recording.family_limit = 7");
    let error = manual_builder(&registry).0.config_file(file).start().unwrap_err();
    assert!(matches!(error, StartError::Component { section: "recording", .. }), "{error}");
}

#[test]
fn the_operator_overrides_the_address_and_labels_in_code() {
    // The file takes precedence even if it sets the default value.
    let text = "listener.address = '127.0.0.1:9464'\nengine.labels.zone = 'file'";
    let builder = manual_builder(&Registry::new()).0.label("zone", "code").label("service", "code");
    let builder = builder.config_file(config_file("address", text));
    let mut monitor = builder.start_without_listener().unwrap();
    assert_eq!(monitor.config().listener.address, "127.0.0.1:9464");
    let metrics = test_support::render_text(monitor.engine());
    assert!(metrics.contains("service=\"code\"") && metrics.contains("zone=\"file\""), "{metrics}");

    monitor = manual_builder(&Registry::new()).0.start().unwrap();
    assert!(monitor.listen(|listener| listener).is_err(), "the listener is already running");
}

#[test]
fn the_environment_overrides_the_address_in_code() {
    let mut command = current_test_command();
    command.env("TACHOMETER_LISTENER_ADDRESS", "127.0.0.1:0");
    run_isolated_with(command, || {
        let monitor = tachometer::start("unix:/nonexistent/metrics.sock").unwrap();
        assert_eq!(monitor.config().listener.address, "127.0.0.1:0");
    });
}

#[test]
fn config_check_and_startup_reject_the_same_files() {
    let a_file = config_file("a-file", "");
    // Each case has a file's text, the line that the error names, and a part of the error message.
    let cases = [
        ("[budget]\nmemory = 1", "line 2", "`budget.memory`"),
        ("[budget]\n\nprocessor = nan", "line 3", "`budget.processor`"),
        ("history.enabled = false\n[notify.a]\ntype = 'log'", "line 2", "`notify`"),
        ("history.enabled = false\nrules.interval = '2s'", "line 2", "`rules`"),
        ("history.enabled = false\nalerts.max_block_time = '1s'", "line 2", "`alerts`"),
        (&format!("history.directory = {a_file:?}"), "line 1", "is a file"),
        ("rules.files = ['missing.yml']", "line 1", "missing.yml"),
    ];
    for (text, line, reason) in cases {
        let file = config_file("refused", text);
        let checked = Config::check_file(&file).unwrap_err().to_string();
        assert!(checked.contains(line) && checked.contains(reason), "{checked}");
        let started = manual_builder(&Registry::new()).0.config_file(file).start().unwrap_err();
        assert_eq!(started.to_string(), checked);
    }
}

#[test]
fn rules_in_code_are_rejected_without_a_history() {
    let rules = RuleFile::parse("a.yml", "groups: [{name: a, rules: [{alert: A, expr: up}]}]");
    let builder = Monitor::builder().registry(&Registry::new()).rules(rules.unwrap());
    let file = config_file("no-history", "history.enabled = false\nlistener.enabled = false");
    let error = builder.config_file(file).start().unwrap_err();
    assert!(matches!(error, StartError::Component { section: "history", .. }), "{error}");
}

#[test]
fn config_check_describes_the_process_wide_sections() {
    let text = "budget.memory = '64MiB'\nqueries.max_samples = 1234\nformats.created = true";
    let (_, description) = Config::check_file(config_file("described", text)).unwrap();
    for part in ["budget: at most 67108864 bytes", " 1234 samples", "with `_created`"] {
        assert!(description.contains(part), "{description}");
    }
}

#[test]
fn every_loader_returns_every_section() {
    let text = "enabled = false\nbudget.memory = '64MiB'\nrules.expected_latency = '20ms'\n\
                groups.pinned = ['a']\ncanary.c.urls = ['http://127.0.0.1:1/']";
    let config = Config::parse(text).unwrap();
    assert!(!config.enabled);
    assert_eq!(config.budget.memory, Some(64 << 20));
    assert_eq!(config.rules.expected_latency, Some(Span::from_millis(20)));
    assert_eq!(config.groups.pinned, ["a"]);
    assert_eq!(config.canary["c"].urls, [TargetUrl::new("http://127.0.0.1:1/")]);

    let file = config_file("whole", text);
    assert_eq!(Config::load(Some(&file)).unwrap(), config);
    assert_eq!(Config::check_file(&file).unwrap().0, config);
    assert_eq!(Config::parse_with(text, [("PATH", "/bin")]).unwrap().0, config);
    assert_eq!(toml::from_str::<Config>(&toml::to_string(&config).unwrap()).unwrap(), config);
}

#[test]
fn keys_that_describe_the_cluster_need_no_history() {
    let text = "history.enabled = false\n[rules]\nexpected_latency = '20ms'\n\
                label_roles.zone = 'node'\nexternal_labels.site = 'a'";
    Config::parse(text).unwrap().check_for_startup().unwrap();
}

#[test]
fn the_process_wide_sections_include_the_process_section() {
    run_isolated(|| {
        let config = Config::parse("process.max_shards = 0").unwrap();
        config.apply_process_wide().unwrap();
        assert!(tachometer::prepare_thread().is_err(), "no thread may have a shard");
    });
}
