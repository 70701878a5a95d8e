//! Passwords and tokens of a configuration: the text itself, or the file or variable that has it. Never shown or written out.

#[cfg(any(feature = "http", feature = "notify", feature = "push", feature = "source"))]
use super::error::Problem;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::path::PathBuf;
use tachometer_net::secret;

/// A password or token, given inline as a string or by reference as `{ file = "…" }` or
/// `{ env = "…" }`.
///
/// The value does not appear in `Debug` output, errors or serialized configurations.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Place);

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Place {
    File(PathBuf),
    Env(String),
    #[serde(skip)]
    Text(secret::Secret),
}

impl Secret {
    /// Creates a secret with the value `text`.
    pub fn text(text: impl Into<String>) -> Self {
        Secret(Place::Text(secret::Secret::new(text)))
    }

    /// Creates a secret that is read from a file, and again when the file changes. Trailing
    /// whitespace is removed.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Secret(Place::File(path.into()))
    }

    /// Creates a secret that is read from an environment variable. Trailing line breaks are
    /// removed.
    pub fn env(name: impl Into<String>) -> Self {
        Secret(Place::Env(name.into()))
    }

    /// Where the secret is, never the secret itself.
    pub(super) fn place(&self) -> String {
        match &self.0 {
            Place::Text(_) => "in the configuration".to_owned(),
            Place::File(path) => format!("in the file {}", path.display()),
            Place::Env(name) => format!("in the variable {name}"),
        }
    }

    /// Resolves the secret and returns its value.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read, the variable is not set, or the value is empty.
    pub fn reveal(&self) -> Result<String, String> {
        let text = match &self.0 {
            Place::Text(text) => Ok(text.reveal().to_owned()),
            Place::File(path) => secret::read_secret(path),
            // It may have been set from a file with a byte order mark.
            Place::Env(name) => std::env::var(name)
                .map(|text| text.trim_start_matches('\u{feff}').to_owned())
                .map_err(|error| error.to_string()),
        };
        // A line's end is there because something was piped in, and can be in no header.
        let text = text.map(|text| text.trim_end_matches(['\r', '\n']).to_owned());
        let text =
            text.map_err(|error| format!("cannot read the secret {}: {error}", self.place()))?;
        if text.is_empty() {
            Err(format!("the secret {} is empty", self.place()))
        } else {
            Ok(text)
        }
    }
}

/// How secrets are had when something is made of a configuration.
#[derive(Clone, Copy, Debug)]
#[cfg(any(feature = "http", feature = "notify", feature = "push", feature = "source"))]
pub(super) enum Secrets {
    LookedUp,
    /// Only to see whether the rest can be: a dash stands for each.
    Assumed,
}

#[cfg(any(feature = "http", feature = "notify", feature = "push", feature = "source"))]
impl Secrets {
    /// The secret of the key at `path`. One in a file is checked now, and read again when it changes.
    pub(super) fn credential(
        self,
        secret: &Secret,
        path: &[&str],
    ) -> Result<secret::Credential, Problem> {
        if let Secrets::Assumed = self {
            return Ok(secret::Credential::text("-"));
        }
        let text = secret.reveal().map_err(|reason| Problem::at(path, reason))?;
        Ok(match &secret.0 {
            // A pipe can be read only once.
            Place::File(file) if file.is_file() => secret::Credential::File(file.clone()),
            _ => secret::Credential::text(text),
        })
    }
}

const UNQUOTED: &str = "a number or boolean (not shown), expected a string in quotes, { file = \"…\" } or { env = \"…\" }";

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Place::Text(_) => f.write_str("Secret"),
            Place::File(path) => write!(f, "Secret in {path:?}"),
            Place::Env(name) => write!(f, "Secret in ${name}"),
        }
    }
}

/// Refuses a value without showing it: a password of digits alone is one too.
macro_rules! refuse {
    ($($visit:ident($type:ty))*) => { $(
        fn $visit<E: serde::de::Error>(self, _: $type) -> Result<Secret, E> {
            Err(E::custom(UNQUOTED))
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

            refuse! { visit_bool(bool) visit_i64(i64) visit_u64(u64) visit_f64(f64) }

            fn visit_map<A: serde::de::MapAccess<'de>>(self, map: A) -> Result<Secret, A::Error> {
                let map = serde::de::value::MapAccessDeserializer::new(map);
                Place::deserialize(map).map(Secret)
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Place::Text(_) => serializer.serialize_str("********"),
            place => place.serialize(serializer),
        }
    }
}
