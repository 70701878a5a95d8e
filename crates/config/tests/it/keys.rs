//! The configuration: every key, its default, and the errors for invalid values.

use std::time::Duration;
use tachometer::config::{Config, ConfigError};

pub fn error_of(text: &str) -> ConfigError {
    Config::parse(text).expect_err(text)
}

#[test]
fn an_unknown_key_reports_its_line_and_the_valid_keys() {
    let error = error_of("[engine]\ninterval = \"1s\"\nintervall = \"2s\"\n");
    assert_eq!(error.place, Some((3, 1)));
    let text = error.to_string();
    assert!(text.contains("line 3, column 1"), "{text}");
    assert!(text.contains("unknown field `intervall`"), "{text}");
    assert!(text.contains("`interval`, `cut_timeout`, `own_metrics`, `labels`"), "{text}");
    let text = error_of("[motor]\n").to_string();
    assert!(
        text.contains("line 1") && text.contains("`motor`") && text.contains("`engine`"),
        "{text}"
    );
}

#[test]
fn a_value_of_the_wrong_type_reports_its_key_and_the_expected_type() {
    let cases = [
        ("interval = 5", "`interval`: 5 has no unit; expected a duration"),
        ("interval = \"soon\"", "`interval`: \"soon\" is invalid; expected a duration"),
        ("interval = true", "`interval`: invalid type: boolean `true`, expected a duration"),
        (
            "own_metrics = \"yes\"",
            "`own_metrics`: invalid type: string \"yes\", expected a boolean",
        ),
        ("labels = 3", "`labels`: invalid type: integer `3`, expected a table"),
        ("labels = { node = 3 }", "expected a string"),
    ];
    for (line, expected) in cases {
        let error = error_of(&format!("[engine]\n\n{line}\n"));
        assert_eq!(error.place.map(|place| place.0), Some(3), "{line}");
        assert!(error.reason.contains(expected), "{line}: {error}");
    }
    let text = error_of("[process]\nbarrier = \"none\"").to_string();
    assert!(text.contains("expected `membarrier` or `fence`"), "{text}");
    let error = error_of("[engine]\ninterval = \n");
    assert_eq!(error.place.map(|place| place.0), Some(2), "{error}");
}

#[test]
fn errors_name_the_configuration_file() {
    let directory = std::env::temp_dir().join(format!("tachometer-config-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    let path = directory.join("engine.toml");
    let error = Config::load(Some(&path)).unwrap_err().to_string();
    assert!(error.contains("engine.toml") && error.contains("cannot be opened"), "{error}");
    std::fs::write(&path, "[engine]\nintervall = 1").unwrap();
    let error = Config::load(Some(&path)).unwrap_err().to_string();
    assert!(error.contains("engine.toml, line 2, column 1: "), "{error}");
    // The file has 2 MiB, which is twice the limit.
    std::fs::write(&path, "# ".repeat(1 << 20)).unwrap();
    let error = Config::load(Some(&path)).unwrap_err().to_string();
    assert!(error.contains("longer than 1048576 bytes"), "{error}");
    std::fs::write(&path, "[engine]\ninterval = \"2s\"").unwrap();
    assert_eq!(Config::load(Some(&path)).unwrap().engine.interval.0, Duration::from_secs(2));
    std::fs::remove_dir_all(&directory).unwrap();
}

#[test]
fn settings_reach_the_engine() {
    let config = Config::parse("[engine]\ninterval = \"7s\"\nown_metrics = false").unwrap();
    let registry = tachometer::Registry::new();
    registry.counter("count_total", "Counted.").unwrap().inc();
    let engine = config.engine.builder().registry(&registry).label("zone", "z").start().unwrap();
    assert_eq!(engine.interval(), Duration::from_secs(7));
    assert_eq!(engine.refresh().len(), 1, "the engine adds no metrics of its own");
    config.process.apply().expect("nothing is set");
}

#[test]
fn an_invalid_value_reports_its_line_and_key() {
    // Each case has the text, the line of the error, and a part of the error message.
    let cases = [
        (
            "[engine]\n\ninterval = \"0s\"",
            3,
            "`engine.interval`: 0s is too short; expected 1ms or more",
        ),
        ("[engine.labels]\nnode = \"n1\"\n9lives = \"x\"", 3, "`engine.labels.9lives`"),
        (
            "[process]\nmax_shards = 99999999",
            2,
            "`process.max_shards`: 99999999 is outside the range 0 to 16384",
        ),
        ("[process]\narena_bytes = 1", 2, "`process.arena_bytes`: 1 is outside the range"),
        ("[recording]\ndefault_precision = 4", 2, "`default_precision`: expected 1, 2 or 3"),
        ("[recording]\ndefault_precision = \"two\"", 2, "expected 1, 2 or 3 significant figures"),
        ("[recording.precision]\n\"raft*x\" = 1", 2, "expected a metric name"),
        ("[recording]\nfamily_limit = 0", 2, "`recording.family_limit`: 0 is not between 1 and"),
        (
            "[recording]\nsample_every = 0",
            2,
            "`sample_every`: invalid value: integer `0`, expected a whole number above 0",
        ),
        ("[recording]\nsample_every = 2000000", 2, "is outside the range 1 to 1048576"),
        ("[history]\n\ntiers = []", 3, "`history.tiers`: expected at least one"),
        ("[history]\ntiers = [{ step = \"1s\" }]", 2, "missing field `span`"),
    ];
    for (text, line, expected) in cases {
        let error = error_of(text);
        assert_eq!(error.place.map(|place| place.0), Some(line), "{text}: {error}");
        assert!(error.reason.contains(expected), "{text}: {error}");
    }
    // A configuration that is built in code gets the same checks.
    let mut config = Config::default();
    config.recording.family_limit = 0;
    let error = config.check().unwrap_err();
    assert!(error.place.is_none() && error.reason.contains("`recording.family_limit`"), "{error}");
}

#[test]
fn alert_thresholds_are_read_and_checked() {
    let text =
        "[alerts]\nconsensus = \"raft\"\nmax_block_time = \"250ms\"\nliveness_timeouts = 3\n";
    let config = Config::parse(text).unwrap();
    assert_eq!(config.alerts.max_block_time.unwrap().0, Duration::from_millis(250));
    assert_eq!(config.alerts.liveness_timeouts, Some(3));
    assert!(config.description().contains("alerts: 2 thresholds, for raft"));
    {
        let file = config.alerts.rules().unwrap();
        let names: Vec<_> = file.groups()[0].rules().iter().map(|rule| rule.name()).collect();
        assert_eq!(names, ["ConsensusBlockTimeHigh", "ConsensusLivenessTimeouts"]);
    }
    assert!(!Config::default().description().contains("alerts"));

    let variables = [("TACHOMETER_ALERTS_CPU", "0.8"), ("TACHOMETER_ALERTS_NETWORK_LATENCY", "1s")];
    let (config, _) = Config::parse_with(text, variables).unwrap();
    assert_eq!(
        (config.alerts.cpu, config.alerts.network_latency.unwrap().0.as_secs()),
        (Some(0.8), 1)
    );

    let cases = [
        ("cpu = 90.0", "`alerts.cpu`: 90 is no threshold for a ratio"),
        (
            "stale_data = \"0s\"",
            "`alerts.stale_data`: 0s is out of range: use whole milliseconds between 1ms and 1d",
        ),
        ("stale_data = 10", "10 has no unit"),
        (
            "consensus = \"raft\"\nsafety_violations = 0",
            "`alerts.safety_violations`: Raft has no metric for this threshold",
        ),
        ("consensus = \"paxos\"", "expected one of `any`, `hotstuff2`, `raft`"),
        ("cpu_usage = 0.9", "unknown field `cpu_usage`"),
        ("safety_violations = -1", "invalid value: integer `-1`"),
    ];
    for (lines, expected) in cases {
        let error = error_of(&format!("[alerts]\n{lines}\n"));
        assert!(error.place.is_some() && error.reason.contains(expected), "{lines}: {error}");
    }
}

#[test]
fn history_keys_are_validated_and_applied() {
    let cases = [
        ("max_bytes = 1", "`history.max_bytes`: 1 is below the minimum of 65536"),
        ("disk_bytes = 1", "`history.disk_bytes`: 1 is below"),
        (
            "tiers = [{ step = \"1s\", span = \"10s\" }, { step = \"6s\", span = \"1h\" }]",
            "too short",
        ),
        (
            "tiers = [{ step = \"0s\", span = \"10s\" }]",
            "`history.tiers`: a step of 0ns is below the minimum of 1ms",
        ),
    ];
    for (line, expected) in cases {
        let error = error_of(&format!("[history]\n{line}"));
        assert!(error.reason.contains(expected), "{line}: {error}");
        assert_eq!(error.place.map(|place| place.0), Some(2), "{line}: {error}");
    }
    let directory =
        std::env::temp_dir().join(format!("tachometer-configured-{}", std::process::id()));
    let text = "[history]\ntiers = [{ step = \"1s\", span = \"10m\" }]";
    let variables = [
        ("TACHOMETER_HISTORY_DIRECTORY", directory.to_str().unwrap()),
        ("TACHOMETER_HISTORY_MAX_BYTES", "1000000"),
    ];
    let (config, _) = Config::parse_with(text, variables).unwrap();
    let description = config.description();
    assert!(
        description.contains("history: every 1s for 10m, 1000000 bytes at most; in "),
        "{description}"
    );
    let registry = tachometer::Registry::new();
    let clock = tachometer::ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = config.engine.builder().registry(&registry).manual(&clock).start().unwrap();
    let history = config.history.start(&engine).unwrap().expect("the history is enabled");
    assert!(history.persistence().is_some() && directory.is_dir());
    drop(history);
    std::fs::remove_dir_all(&directory).unwrap();
    let disabled = Config::parse("[history]\nenabled = false").unwrap();
    assert!(disabled.history.start(&engine).unwrap().is_none());
    assert!(disabled.description().contains("history: none"));
}

#[test]
fn rules_notify_health_and_backend_keys_are_validated_and_described() {
    let cases = [
        ("[rules]\ninterval = \"0s\"", "`rules.interval`: expected more than 0s"),
        ("[rules]\nfile = \"x\"", "unknown field `file`"),
        ("[notify.a]\nurls = [\"http://h\"]", "`notify.a`: has no `type`"),
        ("[notify.a]\ntype = \"alertmanager\"", "has no `urls`"),
        (
            "[notify.a]\ntype = \"webhook\"\nurls = [\"http://a\", \"http://b\"]",
            "a webhook has one",
        ),
        ("[notify.a]\ntype = \"log\"\nuser = \"me\"", "of type \"log\" does not have this key"),
        (
            "[notify.a]\ntype = \"webhook\"\nurls = [\"http://a\"]\nresend_delay = \"1m\"",
            "does not have this key",
        ),
        (
            "[notify.a]\ntype = \"alertmanager\"\nurls = [\"http://a\"]\nuser = \"me\"",
            "expected both `user` and `password`",
        ),
        (
            "[notify.a]\ntype = \"alertmanager\"\nurls = [\"http://a\"]\nbearer_token = \"x\"\nheaders = { Authorization = \"y\" }",
            "expected one of",
        ),
        ("[notify.a]\ntype = \"pager\"", "expected one of `alertmanager`, `webhook`, `log`"),
        ("[health]\nunhealthy_from = \"bad\"", "expected one of `warning`, `critical`, `failing`"),
        ("[history]\nbackend_token = \"hunter2\"", "this key requires `backend`"),
    ];
    for (text, expected) in cases {
        let error = error_of(text);
        assert!(error.place.is_some() && error.reason.contains(expected), "{text}: {error}");
        assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
    }
    let text = "[notify.a]\ntype = \"webhook\"\nurls = [\"https://chat/hunter2?x=hunter2\"]\n\
                [history]\nbackend = \"http://h:9090\"\nbackend_token = \"hunter2\"\n\
                [rules]\nfiles = [\"a.yml\"]\nstate_file = \"s.json\"\n";
    let config = Config::parse(text).unwrap();
    let description = config.description();
    for expected in [
        "alerts are sent to a: webhook at https://chat",
        "queries are answered by http://h:9090",
        "rules: a.yml, every 1s; alert state is saved in s.json",
    ] {
        assert!(description.contains(expected), "{description}");
    }
    assert!(!description.contains("hunter2"), "{description}");
}

#[test]
fn listed_rule_files_are_read_and_checked() {
    let directory = std::env::temp_dir().join(format!("tachometer-rules-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    let (file, rules) = (directory.join("engine.toml"), directory.join("rules.yml"));
    let address = test_support::loopback::refusing_address();
    let text = format!(
        "[rules]\nfiles = [{rules:?}]\n[notify.a]\ntype = \"alertmanager\"\nurls = [\"http://{address}\"]\n"
    );
    std::fs::write(&file, &text).unwrap();
    let error = Config::check_file(&file).unwrap_err();
    assert!(
        error.to_string().contains("line 2") && error.reason.contains("cannot be read"),
        "{error}"
    );
    std::fs::write(&rules, "groups:\n- name: g\n  rules:\n  - alert: A\n").unwrap();
    let error = Config::check_file(&file).unwrap_err();
    assert!(error.reason.contains("rules.yml") && error.reason.contains("expr"), "{error}");
    std::fs::write(&rules, "groups:\n- name: g\n  rules:\n  - {alert: A, expr: vector(1)}\n")
        .unwrap();
    let (config, _) = Config::check_file(&file).unwrap();

    let registry = tachometer::Registry::new();
    let clock = tachometer::ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = config.engine.builder().registry(&registry).manual(&clock).start().unwrap();
    let history = config.history.start(&engine).unwrap().unwrap();
    let notifier = std::sync::Arc::new(config.notifier(&engine).unwrap().unwrap().start().unwrap());
    let rules = config.rule_manager().unwrap().unwrap().observer(notifier.clone());
    let rules = rules.start(&engine, &history).unwrap();
    engine.refresh();
    assert_eq!(rules.read(|rules| rules.count(tachometer::rules::AlertState::Firing)), 1);
    assert_eq!(notifier.status()[0].handler, "a");
    drop(rules);
    notifier.shutdown(Duration::ZERO);
    std::fs::remove_dir_all(&directory).unwrap();
    assert!(Config::default().rule_manager().unwrap().is_none());
}
