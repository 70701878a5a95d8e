//! Environment variables in the place of single keys.
//!
//! A variable's name has nothing between keys but the `_` that keys have inside too, so it is read in every way in which
//! the structures have such keys, and the way that is most to the point is taken.

use super::error::{Problem, hidden};
use super::files::beside;
use super::keys::{KEYS, Keys};
use super::{ConfigError, Loaded, Written};
use serde::Deserialize as _;
use std::ffi::OsString;
use std::path::Path;
use toml::{Table, Value};

const PREFIX: &str = "TACHOMETER_";

/// Variables with the prefix that do not override a key.
const OTHERS: [&str; 3] =
    ["TACHOMETER_INSTANCE", "TACHOMETER_STRESS_SECONDS", "TACHOMETER_NO_SKIP"];

#[derive(Debug)]
struct Override {
    name: String,
    path: Vec<String>,
}

/// The configuration in `text` with what `environment` overrides. Files that it names are looked for in `folder` first.
/// `address` replaces the listener's default address.
pub(super) fn apply(
    text: &str,
    folder: Option<&Path>,
    address: Option<&str>,
    environment: impl Iterator<Item = (OsString, OsString)>,
) -> Result<Loaded, ConfigError> {
    let mut table: Table = toml::from_str(text).map_err(|error| ConfigError::at(text, &error))?;
    if let Some(folder) = folder {
        table.iter_mut().for_each(|(key, value)| find_files(folder, key, value));
    }
    let mut overrides = Vec::new();
    for (name, value) in variables(environment)? {
        let path = set(&mut table, &name, &value)?;
        overrides.push(Override { name, path });
    }
    let has_address = table.get("listener").is_some_and(|section| section.get("address").is_some());
    let all = Written::deserialize(table).map_err(|error| ConfigError::at(text, &error))?;
    let (mut config, shared) = all.split();
    if let Some(address) = address.filter(|_| !has_address) {
        address.clone_into(&mut config.listener.address);
    }
    config.check_all().map_err(|problem| blamed(&problem, &overrides, text))?;
    Ok((config, shared, overrides.into_iter().map(|o| o.name).collect()))
}

/// Returns the names of this process's environment variables that look like settings but are set by
/// Kubernetes for a service named `tachometer`.
///
/// <https://kubernetes.io/docs/concepts/services-networking/service/#environment-variables>
pub fn service_variables() -> Vec<String> {
    let text = |text: OsString| text.into_string().unwrap_or_default();
    let all = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
    let found = all.filter(|(name, value)| name.starts_with(PREFIX) && is_of_service(name, value));
    let mut found: Vec<String> = found.map(|(name, _)| name).collect();
    found.sort();
    found
}

fn is_of_service(name: &str, value: &str) -> bool {
    // As in TACHOMETER_PORT=tcp://10.0.0.11:9464 and TACHOMETER_PORT_9464_TCP_ADDR=10.0.0.11.
    let is_url = ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    let mut ports = name.split("_PORT_").skip(1);
    name.ends_with("_PORT") && is_url
        || name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || ports.any(|port| port.starts_with(|c: char| c.is_ascii_digit()))
}

/// Keys whose values are files that are read.
const FILES: [&str; 10] = [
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
/// Tables whose keys and values are the operator's own words.
const WORDS: [&str; 5] = ["external_labels", "grouping", "label_paths", "labels", "resource"];

/// Has files that stand in `folder` found there.
fn find_files(folder: &Path, key: &str, value: &mut Value) {
    match value {
        Value::Table(table) if !WORDS.contains(&key) => {
            table.iter_mut().for_each(|(key, value)| find_files(folder, key, value));
        }
        Value::Array(all) => all.iter_mut().for_each(|value| find_files(folder, key, value)),
        Value::String(text) if FILES.contains(&key) => {
            if let Some(found) = beside(folder, text) {
                *text = found;
            }
        }
        _ => {}
    }
}

/// Sorted by name, so that a whole section is set before a key in it.
fn variables(
    environment: impl Iterator<Item = (OsString, OsString)>,
) -> Result<Vec<(String, String)>, ConfigError> {
    let mut variables = Vec::new();
    for (name, value) in environment {
        let Ok(name) = name.into_string() else { continue };
        if !name.starts_with(PREFIX) || OTHERS.contains(&name.as_str()) {
            continue;
        }
        let value = value
            .into_string()
            .map_err(|_| ConfigError::new(format!("the variable {name} is not valid UTF-8")))?;
        if !value.is_empty() && !is_of_service(&name, &value) {
            variables.push((name, value));
        }
    }
    variables.sort();
    Ok(variables)
}

/// The error, attributed to the variable that set the key or to a line of the text.
fn blamed(problem: &Problem, overrides: &[Override], text: &str) -> ConfigError {
    // One is within the other.
    let to_blame = |o: &&Override| o.path.iter().zip(&problem.path).all(|(a, b)| a == b);
    let in_text = problem.in_text(text);
    // What the variable set exactly is its fault alone; a section may be the text's too, and then has a line.
    let exact = overrides.iter().find(|o| problem.path.starts_with(&o.path));
    let related = overrides.iter().find(to_blame).filter(|_| in_text.place.is_none());
    match exact.or(related) {
        Some(found) => ConfigError::new(format!("the variable {}: {}", found.name, in_text.reason)),
        None => in_text,
    }
}

/// Sets one key and checks the types at once, so that an error is this variable's.
fn set(table: &mut Table, name: &str, value: &str) -> Result<Vec<String>, ConfigError> {
    let rest = name[PREFIX.len()..].to_lowercase();
    let Some(path) = path_of(&rest, table) else {
        return Err(ConfigError::new(format!(
            "the variable {name} does not name a configuration key; use {PREFIX}SECTION_KEY, as in \
             {PREFIX}ENGINE_INTERVAL"
        )));
    };
    let literal = toml::from_str::<Table>(&format!("value = {value}"));
    let literal = literal.ok().and_then(|mut table| table.remove("value"));
    let text = Value::String(value.to_owned());
    let tried = literal.into_iter().chain([text]);
    let mut first_error = None;
    for candidate in tried {
        let mut changed = table.clone();
        insert(&mut changed, &path, candidate);
        match Written::deserialize(changed.clone()) {
            Ok(_) => {
                *table = changed;
                return Ok(path);
            }
            Err(error) => first_error.get_or_insert(error),
        };
    }
    let error = first_error.map(|error| hidden(&path, error.message())).unwrap_or_default();
    let (section, key) = match path.split_last() {
        Some((key, section)) => (section.join("."), key.as_str()),
        None => (String::new(), ""),
    };
    Err(ConfigError::new(format!("the variable {name} (`{key}` in [{section}]): {error}")))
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

/// The path that `name` means. If there is no such key, section and rest, whose error lists the keys.
fn path_of(name: &str, table: &Table) -> Option<Vec<String>> {
    let mut ways = Vec::new();
    ways_of(&KEYS, name, Some(table), &mut Vec::new(), 0, &mut ways);
    // Rather through what the text names already, rather one key than a whole section.
    let best = ways.into_iter().max_by_key(|(path, known)| (*known, path.len()));
    let section = || {
        let (section, key) = name.split_once('_')?;
        Some(vec![section.to_owned(), key.to_owned()])
    };
    best.map(|(path, _)| path).or_else(section)
}

/// Every way to read `rest` as keys of a table, each with the number of chosen keys in it that the text has.
fn ways_of(
    keys: &Keys,
    rest: &str,
    table: Option<&Table>,
    path: &mut Vec<String>,
    known: usize,
    ways: &mut Vec<(Vec<String>, usize)>,
) {
    if rest.is_empty() {
        return ways.push((path.clone(), known));
    }
    let mut follow = |key: &str, inner: &Keys, rest: &str, known: usize| {
        path.push(key.to_owned());
        let table = table.and_then(|table| table.get(key)?.as_table());
        ways_of(inner, rest, table, path, known, ways);
        path.pop();
    };
    let Some(inner) = keys.0.get("*") else {
        for (key, inner) in &keys.0 {
            if let Some(rest) = after(rest, key) {
                follow(key, inner, rest, known);
            }
        }
        return;
    };
    for key in table.into_iter().flat_map(Table::keys) {
        // As a variable's name would have it.
        let written = key.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        if let Some(rest) = after(rest, &written) {
            follow(key, inner, rest, known + 1);
        }
    }
    if !inner.0.is_empty() {
        let ends = rest.match_indices('_').map(|(at, _)| at).filter(|at| *at > 0);
        ends.for_each(|end| follow(&rest[..end], inner, &rest[end + 1..], known));
    }
    follow(rest, inner, "", known);
}

/// What follows `key` in `name`, and the `_` between them.
fn after<'a>(name: &'a str, key: &str) -> Option<&'a str> {
    let rest = name.strip_prefix(key)?;
    if rest.is_empty() {
        Some(rest)
    } else {
        rest.strip_prefix('_').filter(|rest| !rest.is_empty())
    }
}
