//! Configuration errors. They give the key, the line and the expected value, but never a secret.

use super::keys::{KEYS, SECRET_KEYS};
use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use tachometer_support::input::text::find_typographic_char;
use toml::de::{DeTable, DeValue};

/// An error in a configuration, with its location.
#[derive(Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// The configuration file, if the error is in one.
    pub file: Option<PathBuf>,
    /// The line and column, both starting at 1.
    pub place: Option<(usize, usize)>,
    /// A description of the problem and of the expected value.
    pub reason: String,
}

/// An error about the value at one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyError {
    pub(super) path: Vec<String>,
    pub(super) reason: String,
}

impl KeyError {
    pub(super) fn at(path: &[&str], reason: impl Into<String>) -> KeyError {
        KeyError { path: path.iter().map(|&key| key.to_owned()).collect(), reason: reason.into() }
    }

    /// Converts to an error without a position, for a configuration that was built in code.
    pub(super) fn without_position(&self) -> ConfigError {
        ConfigError::new(format!("`{}`: {}", self.path.join("."), self.reason))
    }

    /// Attributes a component's error to the key at `path`, regardless of which setting the error
    /// names.
    pub(super) fn at_key(path: &[&str], error: tachometer_engine::Error) -> KeyError {
        match error {
            tachometer_engine::Error::InvalidSetting { reason, .. } => KeyError::at(path, reason),
            other => KeyError::at(path, other.to_string()),
        }
    }

    /// Attributes a component's error about a setting to that setting's key in the table at `path`.
    /// `renamed` has a `(setting, key)` pair for each setting whose key has a different name.
    pub(super) fn for_setting(
        path: &[&str],
        error: tachometer_engine::Error,
        renamed: &[(&str, &str)],
    ) -> KeyError {
        let tachometer_engine::Error::InvalidSetting { setting, reason } = error else {
            return KeyError::at(path, error.to_string());
        };
        let key = renamed.iter().find(|(name, _)| *name == setting).map_or(setting, |(_, key)| key);
        KeyError::at(&[path, &[key]].concat(), reason)
    }

    /// Converts to an `InvalidSetting` error for the section named `setting`.
    #[cfg(any(
        feature = "backend",
        feature = "http",
        feature = "notify",
        feature = "push",
        feature = "source"
    ))]
    pub(super) fn into_setting_error(self, setting: &'static str) -> tachometer_engine::Error {
        tachometer_engine::Error::InvalidSetting { setting, reason: self.without_position().reason }
    }

    /// Converts to an error at the key's position in `text`, or at that of the nearest enclosing
    /// key.
    pub(super) fn in_text(&self, text: &str) -> ConfigError {
        let span = DeTable::parse(text).ok().and_then(|table| span_of(table.get_ref(), &self.path));
        ConfigError {
            place: span.map(|span| line_and_column(text, span.start)),
            ..self.without_position()
        }
    }
}

/// Calls each builder method whose argument is `Some`.
macro_rules! set_if_some {
    ($builder:ident: $($method:ident($value:expr)),+ $(,)?) => {
        $(if let Some(value) = $value {
            $builder = $builder.$method(value);
        })+
    };
}
pub(super) use set_if_some;

impl ConfigError {
    pub(super) fn new(reason: String) -> Self {
        ConfigError { file: None, place: None, reason }
    }

    /// Converts an error from parsing `text`. The TOML parser's message quotes only the invalid
    /// value, which is redacted if it may be a secret.
    pub(super) fn from_toml_error(text: &str, error: &toml::de::Error) -> Self {
        let place = error.span().map(|span| line_and_column(text, span.start));
        let path = error.span().and_then(|span| path_at(text, &span));
        let message = match &path {
            Some(path) => redact_value(path, error.message()),
            None => error.message().trim_end().to_owned(),
        };
        let key = match &path {
            Some(path) => path.last().map(String::as_str),
            None => error.span().and_then(|span| key_at(text, span.start)),
        };
        let mut reason = match key {
            Some(key) if !message.contains(&format!("`{key}`")) => format!("`{key}`: {message}"),
            _ => message,
        };
        let line = place.and_then(|(line, _)| text.lines().nth(line - 1)).unwrap_or_default();
        if let Some((_, character)) = find_typographic_char(line).filter(|_| path.is_none()) {
            reason += &format!(
                "; the line contains the typographic character {character:?}: replace it with ASCII"
            );
        }
        ConfigError { file: None, place, reason }
    }

    pub(super) fn in_file(mut self, path: &Path) -> Self {
        self.file = Some(path.to_owned());
        self
    }
}

/// Removes the quoted value from `message` if the key at `path` may hold a secret.
pub(super) fn redact_value(path: &[String], message: &str) -> String {
    let message = with_toml_type_names(message.trim_end());
    // Match on key names alone, because a secret may have been put in the wrong table.
    let is_secret = path.iter().any(|key| SECRET_KEYS.contains(&&**key));
    if !message.starts_with("invalid ") || !is_secret {
        return message;
    }
    match message.rfind(", expected ") {
        Some(end) => format!("a value of the wrong type (not shown){}", &message[end..]),
        None => "an invalid value (not shown)".to_owned(),
    }
}

/// Replaces serde's name for the expected type with one that the author of a TOML file knows.
fn with_toml_type_names(message: &str) -> String {
    let Some((found, expected)) = message.rsplit_once(", expected ") else {
        return message.to_owned();
    };
    let expected = match expected {
        "a sequence" => "a list; put the values in square brackets, even if there is only one",
        "a map" => "a table, such as { name = \"value\" }",
        "u16" | "u32" | "u64" | "usize" => "a whole number that is not negative",
        "a nonzero u32" | "a nonzero u64" => "a whole number above 0",
        "f64" => "a number",
        other => other,
    };
    format!("{found}, expected {expected}")
}

fn line_and_column(text: &str, offset: usize) -> (usize, usize) {
    let before = text.get(..offset).unwrap_or(text);
    let line = before.rsplit('\n').next().unwrap_or_default();
    (before.matches('\n').count() + 1, line.chars().count() + 1)
}

/// Returns the span of the key at `path` or, if it is missing, of the nearest enclosing key.
fn span_of(table: &DeTable<'_>, path: &[String]) -> Option<Range<usize>> {
    let (first, rest) = path.split_first()?;
    let (key, value) = table.iter().find(|(key, _)| key.get_ref() == first)?;
    let inner = match value.get_ref() {
        DeValue::Table(table) => span_of(table, rest),
        _ => None,
    };
    Some(inner.unwrap_or(key.span()))
}

/// Returns the key path of the item at `span`, if `text` is valid TOML.
fn path_at(text: &str, span: &Range<usize>) -> Option<Vec<String>> {
    let table = DeTable::parse(text).ok()?;
    let mut path = Vec::new();
    find_path(table.get_ref(), span, &mut path);
    (!path.is_empty()).then_some(path)
}

/// Extends `path` with the keys that lead from `table` to `span`. Returns `false` if `table` does
/// not contain `span`.
fn find_path(table: &DeTable<'_>, span: &Range<usize>, path: &mut Vec<String>) -> bool {
    let contains_span = |outer: Range<usize>| outer.start <= span.start && span.end <= outer.end;
    for (key, value) in table {
        path.push(key.get_ref().to_string());
        // A table's entries can be anywhere in the text, so search them even if `span` is outside
        // the span of the table itself.
        let is_in_child = match value.get_ref() {
            DeValue::Table(table) => find_path(table, span, path),
            _ => false,
        };
        if is_in_child || contains_span(key.span()) || contains_span(value.span()) {
            return true;
        }
        path.pop();
    }
    false
}

/// Returns the key on the line that contains `offset`, for text that is not valid TOML. Only
/// known keys are returned, because the line may be part of a multi-line secret.
fn key_at(text: &str, offset: usize) -> Option<&str> {
    let start = text.get(..offset)?.rfind('\n').map_or(0, |end| end + 1);
    let line = text.get(start..)?.lines().next()?;
    let key = line.split_once('=')?.0.trim();
    key.split('.').all(|part| KEYS.has(part)).then_some(key)
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.file {
            Some(file) => write!(f, "{}", file.display())?,
            None => write!(f, "configuration")?,
        }
        if let Some((line, column)) = self.place {
            write!(f, ", line {line}, column {column}")?;
        }
        write!(f, ": {}", self.reason)
    }
}

tachometer_engine::debug! { ConfigError as text }

impl std::error::Error for ConfigError {}
