//! Checks that the example configuration has every key and its default.

use super::keys::{KEYS, Keys, SECRET_KEYS, uncommented_example};
use super::{
    BudgetConfig, Config, ConfigFile, EXAMPLE, FormatsConfig, QueriesConfig, ScrapeConfig, Secret,
};
use serde_json::Value;

/// Asserts that `keys` has exactly the keys of the serialized `value`, and that `SECRET_KEYS` lists
/// every key that holds a secret.
fn assert_keys_match(keys: &Keys, value: &Value, path: &[&str]) {
    let is_redacted = |value: &Value| value.as_str() == Some("********");
    let is_reference = value.get("file").or(value.get("env")).is_some();
    if is_reference
        || is_redacted(value)
        || value.as_array().is_some_and(|all| all.iter().any(is_redacted))
    {
        let is_known = |key: &&str| SECRET_KEYS.contains(key);
        return assert!(is_known(&path[0]) && path[1..].iter().any(is_known), "{path:?}");
    }
    let Value::Object(table) = value else { return };
    for (key, value) in table {
        let path = [path, &[key]].concat();
        let inner = keys.0.get("*").or(keys.0.get(key));
        assert_keys_match(
            inner.unwrap_or_else(|| panic!("{path:?} is not in the example")),
            value,
            &path,
        );
    }
    assert!(keys.0.keys().all(|key| key == "*" || table.contains_key(key)), "{path:?}");
}

#[test]
fn the_example_has_every_key_and_no_other() {
    let text = uncommented_example();
    let mut config = ConfigFile::parse(&text).unwrap().split().0;
    config.listener.bearer_tokens.push(Secret::text("hunter2"));
    let mut all = serde_json::to_value(&config).unwrap();
    all["queries"] = serde_json::to_value(QueriesConfig::default()).unwrap();
    all["budget"] = serde_json::to_value(BudgetConfig::default()).unwrap();
    all["formats"] = serde_json::to_value(FormatsConfig::default()).unwrap();
    all["scrape"] = serde_json::to_value(ScrapeConfig::default()).unwrap();
    all["worst"] = serde_json::to_value(super::WorstConfig::default()).unwrap();
    all["peaks"] = serde_json::to_value(super::PeaksConfig::default()).unwrap();
    all["rules"]["external_labels"] = serde_json::json!({});
    assert_keys_match(&KEYS, &all, &[]);
    #[cfg(any(
        not(feature = "push"),
        all(feature = "grpc", feature = "remote-write", feature = "tls")
    ))]
    // The example shows both kinds of credentials for the backend, but a file may set only one
    // kind. Remove each kind in turn.
    for unset in [&["backend_token"][..], &["backend_user", "backend_password"]] {
        let lines = text.lines().filter(|line| !unset.iter().any(|key| line.starts_with(key)));
        Config::parse_all(&lines.collect::<Vec<_>>().join("\n")).unwrap();
    }
}

#[test]
fn the_example_has_every_default() {
    assert_eq!(Config::parse_all(EXAMPLE).unwrap().0, Config::default());
    assert_eq!(Config::parse_all("").unwrap().0, Config::default());
    // Where a key has a default, the example uses it, even in commented-out lines.
    let text = uncommented_example();
    let example = ConfigFile::parse(&text).unwrap().split().0;
    let to_table = |config: &Config| toml::Table::try_from(config).unwrap();
    let (mut example_recording, recording) =
        (example.recording.clone(), Config::default().recording);
    example_recording.precision.clear();
    assert_eq!(example_recording, recording);
    assert_eq!(example.process.max_shards, Some(tachometer_engine::limits::MAX_SHARDS));
    assert_eq!(example.process.arena_bytes, Some(tachometer_engine::limits::ARENA_BYTES));
    let default_target = toml::Table::try_from(super::TargetConfig::default()).unwrap();
    for (name, example_target) in to_table(&example)["targets"].as_table().unwrap() {
        for key in [
            "interval",
            "time_limit",
            "retry_first",
            "retry_longest",
            "spool_entries",
            "spool_bytes",
        ] {
            assert_eq!(example_target[key], default_target[key], "{key} of {name}");
        }
    }
}
