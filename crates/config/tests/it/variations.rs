//! Input variations, such as units, Windows encodings and Kubernetes variables. Each is either
//! equivalent to the canonical form or rejected with advice.

use std::fs;
use std::time::Duration;
use tachometer::config::{Config, Secret, parse_size};

#[test]
fn sizes_and_durations_accept_units_unless_they_are_ambiguous() {
    let text = "[history]\nmax_bytes = \"256MiB\"\ndisk_bytes = \"1.5 GB\"\n[engine]\ninterval = \"1m30s\"\n\
                [sources.a]\ntype = \"page\"\nurl = \"http://127.0.0.1:1/\"\nmax_bytes = \"64 kb\"\n";
    let config = Config::parse(text).unwrap();
    assert_eq!((config.history.max_bytes, config.history.disk_bytes), (256 << 20, 1_500_000_000));
    assert_eq!(config.engine.interval.0, Duration::from_secs(90));
    assert_eq!(config.sources["a"].max_bytes, Some(64_000));
    for (text, expected) in [
        ("256M", "256MiB or 256MB"),
        ("", "a number of bytes"),
        ("-1", "a number of bytes"),
        ("MiB", "a number of bytes"),
        ("99999999999GiB", "a number of bytes"),
    ] {
        let error = parse_size(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
    let error = Config::parse("[engine]\ninterval = \"5M\"\n").unwrap_err().to_string();
    assert!(error.contains("line 2") && error.contains("minutes or months"), "{error}");
}

/// `[history]` can hold a secret, so its values are not shown.
#[test]
fn an_error_names_the_cause_of_a_hidden_value() {
    for (line, expected) in [
        ("max_bytes = '64 MiBs'", "an invalid size (not shown), expected a number of bytes, or"),
        ("tiers = '64 MiBs'", "a value of the wrong type (not shown), expected a list"),
        ("[listener]\nconnections = -64", "an invalid value (not shown), expected a whole"),
    ] {
        let error = Config::parse(&format!("[history]\n{line}")).unwrap_err().reason;
        assert!(error.contains(expected) && !error.contains("64"), "{error}");
    }
}

/// Kubernetes sets these variables for a service named `tachometer`.
#[test]
fn kubernetes_service_variables_and_empty_variables_are_ignored() {
    let variables = [
        ("TACHOMETER_PORT", "tcp://10.0.0.11:9464"),
        ("TACHOMETER_SERVICE_HOST", "10.0.0.11"),
        ("TACHOMETER_SERVICE_PORT", "9464"),
        ("TACHOMETER_SERVICE_PORT_METRICS", "9464"),
        ("TACHOMETER_PORT_9464_TCP", "tcp://10.0.0.11:9464"),
        ("TACHOMETER_PORT_9464_TCP_PROTO", "tcp"),
        ("TACHOMETER_PORT_9464_TCP_PORT", "9464"),
        ("TACHOMETER_PORT_9464_TCP_ADDR", "10.0.0.11"),
        ("TACHOMETER_ENGINE_INTERVAL", ""),
        ("TACHOMETER_HISTORY_MAX_BYTES", "64MiB"),
    ];
    let (config, names) = Config::parse_with("", variables).unwrap();
    assert_eq!(names, ["TACHOMETER_HISTORY_MAX_BYTES"]);
    assert_eq!(config.history.max_bytes, 64 << 20);
    assert_eq!(config.engine, Config::default().engine);
    // With a value that is not a URL, `TACHOMETER_PORT` is not from Kubernetes, and names no key.
    assert!(Config::parse_with("", [("TACHOMETER_PORT", "9464")]).is_err());
}

/// Covers the encodings of Windows Notepad, and relative paths to files next to the configuration.
#[test]
fn files_are_read_in_any_supported_encoding() {
    let directory = std::env::temp_dir().join(format!("tachometer-written-{}", std::process::id()));
    fs::create_dir_all(directory.join("rules")).unwrap();
    let rule = "groups:\r\n- name: g\r\n  rules:\r\n  - {record: \"a:b\", expr: up}\r\n";
    let utf16 = |text: &str| {
        let units = text.encode_utf16().flat_map(u16::to_le_bytes);
        [0xFF, 0xFE].into_iter().chain(units).collect::<Vec<u8>>()
    };
    fs::write(directory.join("rules/2.yml"), utf16(rule)).unwrap();
    fs::write(directory.join("rules/notes.txt"), "no rules").unwrap();
    let text = "[rules]\r\nfiles = [\"rules/*.yml\"]\r\n[engine]\r\nlabels = { city = \"Zürich\" }\r\n\
                [listener]\r\nbearer_tokens = [{ file = \"token\" }]\r\n";
    let file = directory.join("settings.toml");
    let encodings: [fn(&str) -> Vec<u8>; 5] = [
        |text| text.replace("\r\n", "\n").into(),
        |text| text.trim_end().into(),
        |text| ["\u{feff}", text].concat().into(),
        utf16,
        |text| ["\u{feff}", text].concat().encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    for encode in encodings {
        fs::write(directory.join("rules/1.yml"), encode(rule)).unwrap();
        fs::write(directory.join("token"), encode("hunter2\r\n")).unwrap();
        fs::write(&file, encode(text)).unwrap();
        let (config, description) = Config::check_file(&file).unwrap();
        assert_eq!(config.engine.labels["city"], "Zürich");
        assert_eq!(config.rules.load().unwrap().len(), 2, "{description}");
        assert_eq!(config.listener.bearer_tokens[0].reveal().as_deref(), Ok("hunter2"));
    }
    // The file is in Latin-1, which is not supported.
    fs::write(&file, b"[engine]\nlabels = { city = \"Z\xfcrich\" }\n").unwrap();
    let error = Config::load(Some(&file)).unwrap_err().to_string();
    assert!(error.contains("line 2") && error.contains("save the file as UTF-8"), "{error}");
    fs::write(&file, text.replace("\r\n", "\r")).unwrap();
    let error = Config::load(Some(&file)).unwrap_err().to_string();
    assert!(error.contains("carriage return"), "{error}");
    // Word processors substitute typographic quotes and spaces.
    let error = Config::parse("[engine]\ninterval = \u{201c}1s\u{201d}\n").unwrap_err().to_string();
    assert!(error.contains("line 2, column 12") && error.contains("valid TOML"), "{error}");
    fs::write(directory.join("rules/1.yml"), "groups:\n- name:\u{a0}g\n  rules: []\n").unwrap();
    fs::write(&file, text).unwrap();
    let error = Config::check_file(&file).unwrap_err().to_string();
    assert!(error.contains("1.yml:3:") && error.contains("invalid YAML"), "{error}");
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn relative_paths_resolve_against_the_configuration_directory_first() {
    let directory = std::env::temp_dir().join(format!("tachometer-beside-{}", std::process::id()));
    for (path, group) in [
        ("conf/one.yml", "one"),
        ("conf/rules/a/2.yaml", "two"),
        ("conf/rules/b/3.yml", "three"),
        ("conf/rules/b/3.yml.old", "old"),
        ("one.yml", "elsewhere"),
    ] {
        let path = directory.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, format!("groups: [{{name: {group}}}]")).unwrap();
    }
    let groups = |files: &str| {
        let file = directory.join("conf/settings.toml");
        fs::write(&file, format!("[rules]\nfiles = [{files}]\n")).unwrap();
        let files = Config::load(Some(&file)).unwrap().rules.load();
        files.map(|all| all.iter().map(|one| one.groups()[0].name().to_owned()).collect::<Vec<_>>())
    };
    assert_eq!(groups("\"one.yml\"").unwrap(), ["one"]);
    assert_eq!(groups("\"../one.yml\"").unwrap(), ["elsewhere"]);
    assert_eq!(groups("\"rules/*/*.y*ml\", \"o?e.yml\"").unwrap(), ["two", "three", "one"]);
    let absolute_pattern = format!("{:?}", directory.join("o*.yml"));
    assert_eq!(groups(&absolute_pattern).unwrap(), ["elsewhere"]);
    // A missing file is an error, but a pattern may match nothing.
    assert!(groups("\"two.yml\"").unwrap_err().to_string().contains("two.yml cannot be read"));
    assert!(groups("\"x/*.yml\"").unwrap().is_empty());
    assert!(groups("\"x/a.yml\"").unwrap_err().to_string().contains("x/a.yml cannot be read"));
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn names_that_the_operator_chooses_do_not_affect_path_resolution() {
    let directory = test_support::http::tools::folder("config-chosen-names");
    fs::write(directory.join("token"), "from the file").unwrap();
    // The user names `key` and `labels` are also keys of other tables. Only `file` is a path here.
    let text = "[listener.users]\nkey = 'token'\nlabels = { file = 'token' }\n";
    let file = directory.join("settings.toml");
    fs::write(&file, text).unwrap();
    let users = Config::load(Some(&file)).unwrap().listener.users;
    assert_eq!(users["key"].reveal().as_deref(), Ok("token"));
    assert_eq!(users["labels"].reveal().as_deref(), Ok("from the file"));
}

#[test]
fn trailing_newlines_are_trimmed_from_secrets() {
    assert_eq!(Secret::text("hunter2\r\n").reveal().as_deref(), Ok("hunter2"));
    assert_eq!(Secret::text(" hunter2 ").reveal().as_deref(), Ok(" hunter2 "));
}

#[test]
fn a_prefix_may_end_in_a_slash() {
    let config = Config::parse("[listener]\nprefix = \"/internal/\"\n").unwrap();
    assert!(config.description().contains("127.0.0.1:9464/internal/metrics;"));
}

#[test]
fn more_labels_than_an_engine_accepts_are_refused() {
    for count in [32, 33] {
        let labels = String::from_iter((0..count).map(|number| format!("l{number} = 'x'\n")));
        let result = tachometer::config::Config::parse(&format!("[engine.labels]\n{labels}"));
        let names_the_key = result.err().map(|error| error.reason.contains("`engine.labels`"));
        assert_eq!(names_the_key, (count > 32).then_some(true));
    }
}

#[test]
fn a_syntax_error_names_the_expected_format() {
    for (text, is_syntax_error) in [
        ("groups:\n- name: raft\n", true),
        ("# Settings\n---\nengine:\n  interval: 1s\n", true),
        ("enabled: false\n", true),
        ("[engine]\ninterval 1s\n", true),
        ("[engine]\ninterval = 1\n", false),
    ] {
        let error = tachometer::config::Config::parse(text).unwrap_err();
        assert_eq!(error.reason.contains("must be valid TOML"), is_syntax_error, "{error}");
    }
}
