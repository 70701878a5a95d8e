//! Passwords and tokens: where they come from, and how they are kept out of messages.

use crate::limits::MAX_SECRET_BYTES;
use crate::reload::Reloading;
use base64::Engine as _;
use std::fmt;
use std::path::{Path, PathBuf};
use tachometer_engine::Error;
use tachometer_support::input::{read_file, text::decoded};

/// Encodes a username and password for HTTP basic authentication.
pub fn encode_basic_credentials(user: &str, password: &str) -> String {
    base64::prelude::BASE64_STANDARD.encode(format!("{user}:{password}"))
}

/// Returns whether `secret` can be sent in a header as it is: it has only visible ASCII characters
/// and spaces. Any other character is usually an accident, such as a pasted zero-width space.
pub fn fits_in_header(secret: &str) -> bool {
    secret.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ')
}

/// A string that `Debug` does not show. [`Secret::constant_time_eq`] compares it in constant time.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps `text`.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// Returns the secret itself, which must not be logged.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Returns `true` if `candidate` equals the secret. The running time depends only on the length
    /// of `candidate`.
    pub fn constant_time_eq(&self, candidate: &[u8]) -> bool {
        let secret = self.0.as_bytes();
        let mut differences = u8::from(candidate.len() != secret.len());
        for (index, byte) in candidate.iter().enumerate() {
            let expected = secret.get(index % secret.len().max(1)).copied().unwrap_or_default();
            // `black_box` keeps the compiler from ending the loop early.
            differences |= std::hint::black_box(byte ^ expected);
        }
        differences == 0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}

/// Where a secret comes from.
#[derive(Clone, Debug)]
pub enum Credential {
    /// A fixed value.
    Text(Secret),
    /// The contents of a file, which is read again when it changes.
    File(PathBuf),
}

impl Credential {
    /// Creates a credential with a fixed value.
    pub fn text(text: impl Into<String>) -> Credential {
        Credential::Text(Secret::new(text))
    }

    /// Returns a value that `convert` builds from the secret, and rebuilds when the secret's file
    /// changes. `convert` also validates the secret.
    ///
    /// # Errors
    /// Returns an error that names `setting` if the file cannot be read or is empty, or if
    /// `convert` fails.
    pub fn reloading<T: Clone>(
        &self,
        setting: &'static str,
        convert: impl Fn(&str) -> Result<T, String> + Send + Sync + 'static,
    ) -> Result<Reloading<T>, Error> {
        let invalid = move |reason| Error::InvalidSetting { setting, reason };
        match self.clone() {
            Credential::Text(text) => {
                Reloading::new(Vec::new(), move || convert(text.reveal()).map_err(invalid))
            }
            Credential::File(path) => Reloading::new(vec![path.clone()], move || {
                let file_error = |reason: String| invalid(format!("{}: {reason}", path.display()));
                let text = read_secret(&path).map_err(file_error)?;
                if text.is_empty() {
                    return Err(file_error("the file is empty".to_owned()));
                }
                convert(&text).map_err(file_error)
            }),
        }
    }
}

/// Reads a file that contains a secret, without trailing whitespace.
///
/// # Errors
/// Returns the reason why the file cannot be read.
pub fn read_secret(path: &Path) -> Result<String, String> {
    let bytes = read_file(path, MAX_SECRET_BYTES).map_err(|error| error.to_string())?;
    Ok(decoded(&bytes)?.trim_end().to_owned())
}

/// Returns the first item of a command for a message. Unless a file has that name, the item may be a
/// whole command line with a password, so only the start that looks like a path is shown.
pub fn shown_program(program: &Path) -> String {
    let text = program.to_string_lossy();
    match text.find(|c: char| !c.is_alphanumeric() && !"/._-+".contains(c)) {
        Some(end) if !program.exists() => format!("{}…", &text[..end]),
        _ => text.into_owned(),
    }
}

/// The secrets of a request, to be removed from the server's response before it is logged.
#[derive(Clone, Debug, Default)]
pub struct Redactor(Vec<Secret>);

impl Redactor {
    /// A secret of at least this length is redacted even inside a word. A shorter one is redacted
    /// only as a whole word, so that the secret `a` does not affect every word with that letter.
    const MIN_SUBSTRING_BYTES: usize = 6;

    /// Adds a secret.
    pub fn add(&mut self, secret: &str) {
        let secret = secret.trim();
        if !secret.is_empty() {
            // Longest first, because one secret may contain another.
            let index = self.0.partition_point(|other| other.0.len() > secret.len());
            self.0.insert(index, Secret::new(secret));
        }
    }

    /// Adds the values of a query string, both as written and decoded.
    pub fn add_query(&mut self, query: &str) {
        for pair in query.split('&') {
            let value = pair.split_once('=').map_or(pair, |(_, value)| value);
            self.add(value);
            self.add(&percent_encoding::percent_decode_str(value).decode_utf8_lossy());
        }
    }

    /// Returns `text` with each secret replaced by `[redacted]`.
    pub fn redact(&self, text: &str) -> String {
        let mut out = String::with_capacity(text.len());
        let mut offset = 0;
        while let Some(next) = text[offset..].chars().next() {
            let starts_here = |Secret(secret): &&Secret| {
                let Some(rest) = text[offset..].strip_prefix(secret.as_str()) else { return false };
                let is_inside_word = text[..offset].ends_with(char::is_alphanumeric)
                    || rest.starts_with(char::is_alphanumeric);
                !is_inside_word || secret.len() >= Self::MIN_SUBSTRING_BYTES
            };
            match self.0.iter().find(starts_here) {
                Some(Secret(secret)) => {
                    out.push_str("[redacted]");
                    offset += secret.len();
                }
                None => {
                    out.push(next);
                    offset += next.len_utf8();
                }
            }
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_secrets_are_redacted() {
        let mut redactor = Redactor::default();
        for secret in ["a", "hunter2", "hunter2-long", " "] {
            redactor.add(secret);
        }
        redactor.add_query("key=p%40ss");
        assert_eq!(
            redactor.redact("tenant=a has a bad xhunter2y, hunter2-long, p@ss, p%40ss: \u{e9}"),
            "tenant=[redacted] has [redacted] bad x[redacted]y, [redacted], [redacted], [redacted]: \u{e9}"
        );
    }
}
