//! Overrides single keys from environment variables.
//!
//! A variable's name separates keys with `_`, which also occurs inside keys. So every possible
//! split into valid keys is considered, and the most specific one is used.

use super::error::{KeyError, redact_value};
use super::files::resolve_relative;
use super::keys::{KEYS, Keys};
use super::{ConfigError, ConfigFile, LoadedConfig};
use serde::Deserialize as _;
use std::ffi::OsString;
use std::path::Path;
use toml::{Table, Value};

const PREFIX: &str = "TACHOMETER_";

/// Variables that start with [`PREFIX`] but are not configuration overrides.
const IGNORED_VARIABLES: [&str; 3] =
    ["TACHOMETER_INSTANCE", "TACHOMETER_STRESS_SECONDS", "TACHOMETER_NO_SKIP"];

/// An environment variable that was applied, and the path of the key that it set.
#[derive(Debug)]
struct Override {
    name: String,
    path: Vec<String>,
}

/// Parses `text` and applies the overrides in `environment`. A relative file path in `text` is
/// resolved against `directory` if the file exists there. `address` replaces the listener's default
/// address.
pub(super) fn apply(
    text: &str,
    directory: Option<&Path>,
    address: Option<&str>,
    environment: impl Iterator<Item = (OsString, OsString)>,
) -> Result<LoadedConfig, ConfigError> {
    // Parse the text alone first, so that its errors have line numbers.
    ConfigFile::parse(text)?;
    let mut table: Table =
        toml::from_str(text).map_err(|error| ConfigError::from_toml_error(text, &error))?;
    if let Some(directory) = directory {
        for (key, value) in table.iter_mut() {
            resolve_paths(directory, key, value);
        }
    }
    let mut overrides = Vec::new();
    for (name, value) in override_variables(environment)? {
        let path = apply_variable(&mut table, &name, &value)?;
        overrides.push(Override { name, path });
    }
    let has_address = table.get("listener").is_some_and(|section| section.get("address").is_some());
    let file = ConfigFile::deserialize(table)
        .map_err(|error| ConfigError::from_toml_error(text, &error))?;
    let (mut config, shared) = file.split();
    if let Some(address) = address.filter(|_| !has_address) {
        address.clone_into(&mut config.listener.address);
    }
    config.check_all().map_err(|key_error| attribute_error(&key_error, &overrides, text))?;
    Ok((config, shared, overrides.into_iter().map(|o| o.name).collect()))
}

/// Returns the names of this process's environment variables that look like settings but are set by
/// Kubernetes for a service named `tachometer`.
///
/// <https://kubernetes.io/docs/concepts/services-networking/service/#environment-variables>
pub fn service_variables() -> Vec<String> {
    let text = |text: OsString| text.into_string().unwrap_or_default();
    let all = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
    let found =
        all.filter(|(name, value)| name.starts_with(PREFIX) && is_service_variable(name, value));
    let mut found: Vec<String> = found.map(|(name, _)| name).collect();
    found.sort();
    found
}

fn is_service_variable(name: &str, value: &str) -> bool {
    // Examples: TACHOMETER_PORT=tcp://10.0.0.11:9464 and TACHOMETER_PORT_9464_TCP_ADDR=10.0.0.11.
    let is_url = ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    let mut ports = name.split("_PORT_").skip(1);
    name.ends_with("_PORT") && is_url
        || name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || ports.any(|port| port.starts_with(|c: char| c.is_ascii_digit()))
}

/// The keys whose values are paths of input files.
const FILE_KEYS: [&str; 10] = [
    "backend_ca_file",
    "backend_client_certificate",
    "backend_client_key",
    "ca_file",
    "certificate",
    "client_certificate",
    "client_key",
    "file",
    "files",
    "key",
];
/// Tables of free-form labels, in which a key such as `file` is not a path.
const LABEL_TABLES: [&str; 5] =
    ["external_labels", "grouping", "label_paths", "labels", "resource"];

/// Rewrites each relative path in `value` that exists under `directory`.
fn resolve_paths(directory: &Path, key: &str, value: &mut Value) {
    match value {
        Value::Table(table) if !LABEL_TABLES.contains(&key) => {
            for (key, value) in table.iter_mut() {
                resolve_paths(directory, key, value);
            }
        }
        Value::Array(items) => {
            for item in items {
                resolve_paths(directory, key, item);
            }
        }
        Value::String(text) if FILE_KEYS.contains(&key) => {
            if let Some(found) = resolve_relative(directory, text) {
                *text = found;
            }
        }
        _ => {}
    }
}

/// Returns the overriding variables, sorted by name so that a section is set before the keys in it.
fn override_variables(
    environment: impl Iterator<Item = (OsString, OsString)>,
) -> Result<Vec<(String, String)>, ConfigError> {
    let mut override_variables = Vec::new();
    for (name, value) in environment {
        let Ok(name) = name.into_string() else { continue };
        if !name.starts_with(PREFIX) || IGNORED_VARIABLES.contains(&name.as_str()) {
            continue;
        }
        let value = value
            .into_string()
            .map_err(|_| ConfigError::new(format!("the variable {name} is not valid UTF-8")))?;
        if !value.is_empty() && !is_service_variable(&name, &value) {
            override_variables.push((name, value));
        }
    }
    override_variables.sort();
    Ok(override_variables)
}

/// Attributes an error to the variable that set its key, or else to a line of `text`.
fn attribute_error(key_error: &KeyError, overrides: &[Override], text: &str) -> ConfigError {
    // A variable is related to the error if one key path is a prefix of the other.
    let is_related = |o: &&Override| o.path.iter().zip(&key_error.path).all(|(a, b)| a == b);
    let in_text = key_error.in_text(text);
    // Blame the variable that set the invalid key. If there is none, and the text has no line for
    // the key, blame a variable that set another key in the invalid section.
    let exact = overrides.iter().find(|o| key_error.path.starts_with(&o.path));
    let related = overrides.iter().find(is_related).filter(|_| in_text.place.is_none());
    match exact.or(related) {
        Some(found) => ConfigError::new(format!("the variable {}: {}", found.name, in_text.reason)),
        None => in_text,
    }
}

/// Sets the key that the variable `name` refers to, and returns the key's path. The value's type is
/// checked immediately, so that an error can name the variable.
fn apply_variable(table: &mut Table, name: &str, value: &str) -> Result<Vec<String>, ConfigError> {
    let rest = name[PREFIX.len()..].to_lowercase();
    let Some(path) = key_path(&rest, table) else {
        return Err(ConfigError::new(format!(
            "the variable {name} does not name a configuration key; use {PREFIX}SECTION_KEY, as in \
             {PREFIX}ENGINE_INTERVAL"
        )));
    };
    let literal = toml::from_str::<Table>(&format!("value = {value}"));
    let literal = literal.ok().and_then(|mut table| table.remove("value"));
    let text = Value::String(value.to_owned());
    // Try the value as a TOML literal first, and then as a plain string.
    let mut first_error = None;
    for candidate in literal.into_iter().chain([text]) {
        let mut result = with_value(table, &path, candidate.clone());
        // A single string is accepted where a list is expected, unless it looks like mistyped TOML.
        // Otherwise `{ env = "TOKEN" }` would become a literal token.
        let may_be_list_item = candidate.is_str() && !value.trim_start().starts_with(['[', '{']);
        if may_be_list_item
            && result.as_ref().is_err_and(|it| it.message().contains("expected a sequence"))
        {
            result = with_value(table, &path, Value::Array(vec![candidate]));
        }
        match result {
            Ok(changed) => {
                *table = changed;
                return Ok(path);
            }
            Err(error) => first_error.get_or_insert(error),
        };
    }
    let error = first_error.map(|error| redact_value(&path, error.message())).unwrap_or_default();
    let (section, key) = match path.split_last() {
        Some((key, section)) => (section.join("."), key.as_str()),
        None => (String::new(), ""),
    };
    Err(ConfigError::new(format!("the variable {name} (`{key}` in [{section}]): {error}")))
}

/// Returns a copy of `table` with `value` at `path`, or an error if it has the wrong type.
fn with_value(table: &Table, path: &[String], value: Value) -> Result<Table, toml::de::Error> {
    let mut changed = table.clone();
    insert(&mut changed, path, value);
    ConfigFile::deserialize(changed.clone()).map(|_| changed)
}

fn insert(table: &mut Table, path: &[String], value: Value) {
    match path {
        [] => {}
        [key] => {
            table.insert(key.clone(), value);
        }
        [key, rest @ ..] => {
            let inner = table.entry(key.clone()).or_insert_with(|| Value::Table(Table::new()));
            if let Value::Table(inner) = inner {
                insert(inner, rest, value);
            }
        }
    }
}

/// Returns the key path that `name` refers to. `name` is a variable's name in lowercase, without
/// the prefix. If it matches no key, it is split at the first `_`, so that deserializing the
/// configuration fails with an error that lists the valid keys.
fn key_path(name: &str, table: &Table) -> Option<Vec<String>> {
    let mut splits = Vec::new();
    collect_splits(&KEYS, name, Some(table), &mut Vec::new(), 0, &mut splits);
    // Some keys are names that the operator chooses, such as those of targets. Prefer the path with
    // the most such names that the file already has, and then the longest path.
    let best =
        splits.into_iter().max_by_key(|(path, existing_names)| (*existing_names, path.len()));
    let section = || {
        let (section, key) = name.split_once('_')?;
        Some(vec![section.to_owned(), key.to_owned()])
    };
    best.map(|(path, _)| path).or_else(section)
}

/// Adds to `splits` every way to split `rest`, the end of a variable's name, into keys. Each split
/// is paired with the number of its operator-chosen names that the configuration already has.
/// `path` holds the keys matched so far. `keys` are the valid keys below `path`, and `table` is
/// what the configuration has there.
fn collect_splits(
    keys: &Keys,
    rest: &str,
    table: Option<&Table>,
    path: &mut Vec<String>,
    existing_names: usize,
    splits: &mut Vec<(Vec<String>, usize)>,
) {
    if rest.is_empty() {
        return splits.push((path.clone(), existing_names));
    }
    let mut follow = |key: &str, inner: &Keys, rest: &str, existing_names: usize| {
        path.push(key.to_owned());
        let table = table.and_then(|table| table.get(key)?.as_table());
        collect_splits(inner, rest, table, path, existing_names, splits);
        path.pop();
    };
    let Some(inner) = keys.0.get("*") else {
        for (key, inner) in &keys.0 {
            if let Some(rest) = strip_key(rest, key) {
                follow(key, inner, rest, existing_names);
            }
        }
        return;
    };
    // The operator chooses the names in this table. Try the existing names first, then new ones.
    for key in table.into_iter().flat_map(Table::keys) {
        // Spell the key as it would appear in a variable's name.
        let spelling = key.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        if let Some(rest) = strip_key(rest, &spelling) {
            follow(key, inner, rest, existing_names + 1);
        }
    }
    if !inner.0.is_empty() {
        let ends = rest.match_indices('_').map(|(at, _)| at).filter(|at| *at > 0);
        for end in ends {
            follow(&rest[..end], inner, &rest[end + 1..], existing_names);
        }
    }
    follow(rest, inner, "", existing_names);
}

/// Strips `key` and the following `_` from the start of `name`.
fn strip_key<'a>(name: &'a str, key: &str) -> Option<&'a str> {
    let rest = name.strip_prefix(key)?;
    if rest.is_empty() {
        Some(rest)
    } else {
        rest.strip_prefix('_').filter(|rest| !rest.is_empty())
    }
}
