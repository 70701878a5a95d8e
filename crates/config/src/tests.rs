//! Checks the schema, and that the example configuration has every key and its default.

use super::error::may_hold_secret;
use super::schema::{Setting as _, Shape};
use super::{
    Config, EXAMPLE, NotifyConfig, NotifyType, Secret, SourceConfig, SourceType, TargetConfig,
    TargetType,
};
use serde_json::Value;
use std::collections::BTreeSet;

/// Returns the example with its commented-out keys and table headers enabled.
fn uncommented_example() -> String {
    let is_key = |key: &str| !key.is_empty() && !key.contains(' ');
    let uncomment = |line: &'static str| match line.strip_prefix("# ") {
        Some(bare) if bare.split_once(" = ").is_some_and(|(key, _)| is_key(key)) => bare,
        Some(bare) if bare.starts_with('[') && bare.ends_with(']') => bare,
        _ => line,
    };
    EXAMPLE.lines().flat_map(|text| [uncomment(text), "\n"]).collect()
}

/// Adds the paths of the keys in `value` to `paths`, with `*` for each name that the operator
/// chooses. Asserts that `shape` declares these keys, and that errors would redact each secret.
fn collect_keys(shape: Shape, value: &Value, path: &[&str], paths: &mut BTreeSet<String>) {
    paths.insert(path.join("."));
    let is_redacted = |value: &Value| value.as_str() == Some("********");
    let is_reference = value.get("file").or(value.get("env")).is_some();
    if is_reference
        || is_redacted(value)
        || value.as_array().is_some_and(|all| all.iter().any(is_redacted))
    {
        let is_recognized =
            may_hold_secret(path[0]) && path[1..].iter().any(|key| may_hold_secret(key));
        assert!(is_recognized && matches!(shape, Shape::Secret), "{path:?}");
    }

    let (Value::Object(table), Shape::Table(_) | Shape::Map(_)) = (value, shape) else { return };
    // `[alerts]` and `[listener.tls]` have fixed keys, although their shape is `Shape::Map`.
    let has_fixed_keys =
        matches!(shape, Shape::Table(_)) || matches!(path, ["alerts"] | [_, "tls"]);
    for (key, value) in table {
        let inner = shape.get(key).unwrap_or_else(|| panic!("{path:?} has no key {key}"));
        let key = if has_fixed_keys { key.as_str() } else { "*" };
        collect_keys(inner, value, &[path, &[key]].concat(), paths);
    }
}

#[test]
fn keys_are_restricted_to_types_that_exist() {
    for (shape, names) in [
        (NotifyConfig::SHAPE, NotifyType::NAMES),
        (SourceConfig::SHAPE, SourceType::NAMES),
        (TargetConfig::SHAPE, TargetType::NAMES),
    ] {
        for key in shape.keys() {
            let accepted_by = key.accepted_by.unwrap_or(names);
            assert!(accepted_by.iter().all(|name| names.contains(name)), "{key:?}");
            assert!(key.required_by.iter().all(|name| accepted_by.contains(name)), "{key:?}");
        }
    }
}

#[test]
fn the_example_has_every_key_and_no_other() {
    let text = uncommented_example();
    let mut example_keys = BTreeSet::new();
    collect_keys(Config::SHAPE, &toml::from_str(&text).unwrap(), &[], &mut example_keys);
    // Find all keys by serializing to JSON, which, unlike TOML, includes the keys that are not set.
    let mut config: Config = toml::from_str(&text).unwrap();
    config.listener.bearer_tokens.push(Secret::text("hunter2"));
    let mut all_keys = BTreeSet::new();
    collect_keys(Config::SHAPE, &serde_json::to_value(&config).unwrap(), &[], &mut all_keys);
    assert_eq!(example_keys, all_keys);
    #[cfg(any(
        not(feature = "push"),
        all(feature = "grpc", feature = "remote-write", feature = "tls")
    ))]
    // The example shows both kinds of credentials for the backend, but a file may set only one
    // kind. Remove each kind in turn.
    for unset in [&["backend_token"][..], &["backend_user", "backend_password"]] {
        let lines = text.lines().filter(|line| !unset.iter().any(|key| line.starts_with(key)));
        Config::parse(&lines.collect::<Vec<_>>().join("\n")).unwrap();
    }
}

#[test]
fn the_example_has_every_default() {
    assert_eq!(Config::parse(EXAMPLE).unwrap(), Config::default());
    assert_eq!(Config::parse("").unwrap(), Config::default());
    // Where a key has a default, the example uses it, even in commented-out lines.
    let text = uncommented_example();
    let example = toml::from_str::<Config>(&text).unwrap();
    let to_table = |config: &Config| toml::Table::try_from(config).unwrap();
    let mut example_recording = example.recording.clone();
    // The entries of `precision` are illustrations, and not defaults.
    example_recording.precision.clear();
    assert_eq!(example_recording, Config::default().recording);
    assert_eq!(example.process.max_shards, Some(tachometer_engine::limits::MAX_SHARDS));
    assert_eq!(example.process.arena_bytes, Some(tachometer_engine::limits::ARENA_BYTES));
    let default_target = toml::Table::try_from(TargetConfig::default()).unwrap();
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
