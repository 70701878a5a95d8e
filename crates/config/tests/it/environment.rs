//! Environment variables that override keys.

use std::time::Duration;
use tachometer::config::Config;

const NO_VARIABLES: [(&str, &str); 0] = [];

#[test]
fn the_environment_overrides_single_keys() {
    let environment = [
        ("TACHOMETER_ENGINE_INTERVAL", "250ms"),
        ("TACHOMETER_ENGINE_OWN_METRICS", "false"),
        ("TACHOMETER_ENGINE_LABELS", "{ node = \"n2\" }"),
        ("TACHOMETER_LISTENER_ADDRESS", "[::1]:0"),
        ("TACHOMETER_PROCESS_MAX_SHARDS", "7"),
        ("HOME", "/root"),
    ];
    let text = "[engine]\ninterval = \"3s\"\ncut_timeout = \"5ms\"\n";
    let (config, names) = Config::parse_with(text, environment).unwrap();
    assert_eq!(config.engine.interval.0, Duration::from_millis(250));
    assert_eq!(config.engine.cut_timeout.0, Duration::from_millis(5), "the file's value is kept");
    assert!(!config.engine.own_metrics);
    assert_eq!(config.engine.labels["node"], "n2");
    assert_eq!(config.listener.address, "[::1]:0");
    assert_eq!(config.process.max_shards, Some(7));
    assert_eq!(names.len(), 5, "every variable except HOME");
    assert_eq!(Config::parse_with(text, NO_VARIABLES).unwrap().0, Config::parse(text).unwrap());
}

#[test]
fn an_invalid_variable_is_named_in_the_error() {
    let cases = [
        ("TACHOMETER_ENGINE_INTERVALL", "1s", "unknown field `intervall`"),
        ("TACHOMETER_ENGINE_INTERVAL", "5", "5 has no unit"),
        ("TACHOMETER_ENGINE_OWN_METRICS", "perhaps", "expected a boolean"),
        ("TACHOMETER_PROCESS_MAX_SHARDS", "1e999", "\"1e999\", expected a whole number"),
        ("TACHOMETER_PROCESS_MAX_SHARDS", "99999999999999999999", "9\", expected a whole number"),
        ("TACHOMETER_MOTOR_SPEED", "1", "unknown field `motor`"),
        ("TACHOMETER_SPEED", "1", "does not name a configuration key"),
    ];
    for (name, value, expected) in cases {
        let error = Config::parse_with("", [(name, value)]).unwrap_err().to_string();
        assert!(error.contains(name) && error.contains(expected), "{error}");
    }
}

#[test]
fn nested_keys_can_be_overridden() {
    let text =
        "[engine.labels]\ndata_center = \"a\"\n[targets.my-store]\ntype = \"victoria-metrics\"\n";
    let environment = [
        ("TACHOMETER_ENGINE_LABELS_DATA_CENTER", "b"),
        ("TACHOMETER_ENGINE_LABELS_NODE", "n7"),
        ("TACHOMETER_RECORDING_PRECISION", "{ \"raft_*\" = 1 }"),
        ("TACHOMETER_RECORDING_DEFAULT_PRECISION", "3"),
        ("TACHOMETER_RECORDING_SAMPLE_EVERY", "64"),
        ("TACHOMETER_LISTENER_ALLOW", "[\"10.0.0.0/8\"]"),
        ("TACHOMETER_LISTENER_REQUEST_TIME", "2s"),
        ("TACHOMETER_LISTENER_USERS_ANN", "12345"),
        ("TACHOMETER_PUSH_FLUSH_WITHIN", "3s"),
        ("TACHOMETER_TARGETS_MY_STORE_URL", "http://store:8428"),
        ("TACHOMETER_TARGETS_MY_STORE_SPOOL_BYTES", "4096"),
        ("TACHOMETER_TARGETS_EDGE_GATEWAY_TYPE", "pushgateway"),
        ("TACHOMETER_TARGETS_EDGE_GATEWAY_URL", "http://gateway:9091"),
        ("TACHOMETER_TARGETS_EDGE_GATEWAY_JOB", "nightly"),
        ("TACHOMETER_TARGETS_EDGE_GATEWAY_GROUPING_INSTANCE", "i-1"),
    ];
    let (config, names) = Config::parse_with(text, environment).unwrap();
    assert_eq!(names.len(), environment.len());
    assert_eq!(config.engine.labels["data_center"], "b");
    assert_eq!(config.engine.labels["node"], "n7");
    assert_eq!(config.recording.precision["raft_*"].0, tachometer::Precision::One);
    assert_eq!(config.recording.default_precision.0, tachometer::Precision::Three);
    assert_eq!(config.recording.sample_every.get(), 64);
    assert_eq!(config.listener.allow, ["10.0.0.0/8"]);
    assert_eq!(config.listener.request_time.0, Duration::from_secs(2));
    assert_eq!(
        config.listener.users["ann"].reveal().unwrap(),
        "12345",
        "a numeric password is a string"
    );
    assert_eq!(config.push.flush_within.0, Duration::from_secs(3));
    assert_eq!(config.targets.len(), 2);
    assert_eq!(config.targets["my-store"].url.as_ref().unwrap().to_string(), "http://store:8428");
    assert_eq!(config.targets["my-store"].spool_bytes, 4096);
    assert_eq!(config.targets["edge_gateway"].job.as_deref(), Some("nightly"));
    assert_eq!(config.targets["edge_gateway"].grouping["instance"], "i-1");
}

#[test]
fn errors_name_the_responsible_variable_or_line() {
    let text = "[targets.store]\ntype = \"victoria-metrics\"\njob = \"j\"\nurl = \"http://h\"\n";
    let error = Config::parse_with(text, NO_VARIABLES).unwrap_err();
    assert_eq!(error.place, Some((3, 1)), "{error}");
    // The variable sets the invalid key itself.
    let text = text.replace("job = \"j\"\n", "");
    let error =
        Config::parse_with(&text, [("TACHOMETER_TARGETS_STORE_INTERVAL", "1ms")]).unwrap_err();
    assert!(
        error.reason.contains("TACHOMETER_TARGETS_STORE_INTERVAL") && error.place.is_none(),
        "{error}"
    );
    assert!(error.reason.contains("`targets.store.interval`: 1ms is below 10ms"), "{error}");
    // The variables create a target that lacks a required key.
    let error = Config::parse_with("", [("TACHOMETER_TARGETS_EDGE_URL", "http://h")]).unwrap_err();
    assert!(error.reason.contains("TACHOMETER_TARGETS_EDGE_URL"), "{error}");
    assert!(error.reason.contains("has no `type`; expected one of \"http\""), "{error}");
}

#[test]
fn a_single_value_is_a_list_of_one() {
    let parse = |name, value| Config::parse_with("", [(name, value)]).map(|(config, _)| config);
    for (value, path) in [
        ("rules.yml", "rules.yml"),
        ("/etc/my rules/*.yml", "/etc/my rules/*.yml"),
        ("\"rules.yml\"", "rules.yml"),
        ("[\"rules.yml\"]", "rules.yml"),
        ("2027", "2027"),
    ] {
        let files = parse("TACHOMETER_RULES_FILES", value).unwrap().rules.files;
        assert_eq!(files, [std::path::Path::new(path)], "{value}");
    }
    let allowed = parse("TACHOMETER_LISTENER_ALLOW", "10.0.0.0/8").unwrap().listener.allow;
    assert_eq!(allowed, ["10.0.0.0/8"]);

    let error = parse("TACHOMETER_RULES_FILES", "[rules.yml]").unwrap_err();
    assert!(error.reason.contains("TACHOMETER_RULES_FILES"), "{error}");
    assert!(error.reason.contains("expected a list"), "{error}");
    // A single value can stand for a list, but not for a section.
    parse("TACHOMETER_ENGINE", "5s").unwrap_err();
}

#[test]
fn a_new_target_can_have_a_bearer_token() {
    let environment = [
        ("TACHOMETER_TARGETS_STORE_BEARER_TOKEN", "hunter2"),
        ("TACHOMETER_TARGETS_STORE_TYPE", "victoria-metrics"),
        ("TACHOMETER_TARGETS_STORE_URL", "http://store:8428"),
    ];
    let (config, _) = Config::parse_with("", environment).unwrap();
    assert_eq!(config.targets.len(), 1);
    assert!(config.targets["store"].bearer_token.is_some());
}

#[test]
fn a_variable_whose_name_is_only_the_prefix_is_ignored() {
    let (config, names) = Config::parse_with("", [("TACHOMETER_", "1")]).unwrap();
    assert_eq!((config, names), (Config::default(), Vec::new()));
}

#[test]
fn a_value_that_looks_like_a_date_is_a_string() {
    for date in ["2027-01-02", "1979-05-27 07:32:00", "1979-05-27t07:32:00.500z"] {
        let environment = [
            ("TACHOMETER_ENGINE_LABELS", format!("{{ built = {date} }}")),
            ("TACHOMETER_RULES_FILES", format!("[{date} , 'b']")),
        ];
        let (config, _) = Config::parse_with("", environment).unwrap();
        assert_eq!(config.engine.labels["built"], date);
        assert_eq!(config.rules.files[0].to_str(), Some(date));
    }
}

#[test]
fn text_arrives_unchanged() {
    let dates = ["1979-05-27 07:32:00", "07:32", "07:32:00.10", " 2027-01-02", "2027-01-02 #3"];
    let numbers = ["1.10", "+1", "007", "0x1F", "1_000", "1e999", "nan", "99999999999999999999"];
    let others = ["true", "1 # one", "'a'#b", "'a'\nb = 1", "'a' or 'b'", "a\\n", " a "];
    for text in [&dates[..], &numbers, &others].concat() {
        let keys = ["ENGINE_LABELS_NOTE", "LISTENER_USERS_ANN", "RULES_FILES"];
        let environment = keys.map(|key| (format!("TACHOMETER_{key}"), text));
        let (config, _) = Config::parse_with("", environment).unwrap();
        assert_eq!(config.engine.labels["note"], text);
        assert_eq!(config.listener.users["ann"].reveal().unwrap(), text);
        assert_eq!(config.rules.files[0].to_str(), Some(text));
    }
}

#[test]
fn only_a_quoted_string_is_read_as_toml_for_a_text() {
    for (value, text) in
        [("'a'", "a"), ("\"a\" # note", "a"), ("[1,  2]", "[1,  2]"), ("{a=1}", "{a=1}")]
    {
        let (config, _) =
            Config::parse_with("", [("TACHOMETER_ENGINE_LABELS_NOTE", value)]).unwrap();
        assert_eq!(config.engine.labels["note"], text);
    }
}
