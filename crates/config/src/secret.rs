//! Passwords and tokens, given inline or by reference to a file or variable. They are never
//! displayed or serialized.

use super::check::Inputs;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::path::PathBuf;
use tachometer_net::secret;
use tachometer_support::input::text::decoded;

/// A password or token, given inline as a string or by reference as `{ file = "…" }` or
/// `{ env = "…" }`.
///
/// The value does not appear in `Debug` output, errors or serialized configurations.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Location);

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Location {
    File(PathBuf),
    Env(String),
    #[serde(skip)]
    Text(secret::Secret),
}

impl Secret {
    /// Creates a secret with the value `text`.
    pub fn text(text: impl Into<String>) -> Self {
        Secret(Location::Text(secret::Secret::new(text)))
    }

    /// Creates a secret that is read from a file. The file is read again when it changes. Trailing
    /// whitespace is removed.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Secret(Location::File(path.into()))
    }

    /// Creates a secret that is read from an environment variable. Trailing line breaks are
    /// removed.
    pub fn env(name: impl Into<String>) -> Self {
        Secret(Location::Env(name.into()))
    }

    /// Describes where the secret is stored, without revealing it.
    pub(super) fn location(&self) -> String {
        match &self.0 {
            Location::Text(_) => "in the configuration".to_owned(),
            Location::File(path) => format!("in the file {}", path.display()),
            Location::Env(name) => format!("in the variable {name}"),
        }
    }

    /// Resolves the secret and returns its value.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read, the variable is not set, or the value is empty.
    pub fn reveal(&self) -> Result<String, String> {
        let text = match &self.0 {
            Location::Text(text) => Ok(text.reveal().to_owned()),
            Location::File(path) => secret::read_secret(path),
            // The variable may have been set from a file with a byte order mark.
            Location::Env(name) => std::env::var(name)
                .map_err(|error| error.to_string())
                .and_then(|text| decoded(text.as_bytes())),
        };
        let text =
            text.map_err(|error| format!("cannot read the secret {}: {error}", self.location()))?;

        // A trailing newline usually comes from a pipe, and is not valid in a header.
        match text.trim_end_matches(['\r', '\n']) {
            "" => Err(format!("the secret {} is empty", self.location())),
            text => Ok(text.to_owned()),
        }
    }

    /// Resolves the secret for a component. A file is checked now, and the component reads it again
    /// when it changes. With [`Inputs::Skip`], this reads nothing and returns a placeholder.
    pub(super) fn credential(&self, inputs: Inputs) -> Result<secret::Credential, String> {
        if inputs == Inputs::Skip {
            return Ok(secret::Credential::text("-"));
        }
        let text = self.reveal()?;
        Ok(match &self.0 {
            // A pipe can be read only once, so only a regular file is read again.
            Location::File(file) if file.is_file() => secret::Credential::File(file.clone()),
            _ => secret::Credential::text(text),
        })
    }
}

const UNQUOTED_VALUE_ERROR: &str = "a number or boolean (not shown), expected a string in quotes, \
                                    { file = \"…\" } or { env = \"…\" }";

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Location::Text(_) => f.write_str("Secret"),
            Location::File(path) => write!(f, "Secret in {path:?}"),
            Location::Env(name) => write!(f, "Secret in ${name}"),
        }
    }
}

/// Defines visitor methods that reject a value without showing it, because an unquoted number may
/// be a password.
macro_rules! reject {
    ($($visit:ident($type:ty))*) => { $(
        fn $visit<E: serde::de::Error>(self, _: $type) -> Result<Secret, E> {
            Err(E::custom(UNQUOTED_VALUE_ERROR))
        }
    )* };
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> serde::de::Visitor<'de> for Visitor {
            type Value = Secret;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string, { file = \"…\" } or { env = \"…\" }")
            }

            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Secret, E> {
                Ok(Secret::text(text))
            }

            reject! { visit_bool(bool) visit_i64(i64) visit_u64(u64) visit_f64(f64) }

            fn visit_map<A: serde::de::MapAccess<'de>>(self, map: A) -> Result<Secret, A::Error> {
                let map = serde::de::value::MapAccessDeserializer::new(map);
                Location::deserialize(map).map(Secret)
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Location::Text(_) => serializer.serialize_str("********"),
            location => location.serialize(serializer),
        }
    }
}
