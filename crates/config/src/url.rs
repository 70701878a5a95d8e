//! URLs that are displayed without their credentials and query string, and the connection settings
//! that they carry.

use super::Secret;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::path::PathBuf;

/// A URL that is displayed without its credentials and query string, which may contain secrets.
///
/// A URL that was read from a file also carries the connection settings of its TOML section, such
/// as `proxy`, because the struct for that section has no fields for them.
#[derive(Clone, PartialEq, Eq)]
pub struct TargetUrl(String, Box<ConnectionSettings>);

/// The proxy, TLS and login settings that a [`TargetUrl`] carries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ConnectionSettings {
    pub(super) ca_file: Option<PathBuf>,
    pub(super) client_certificate: Option<PathBuf>,
    pub(super) client_key: Option<PathBuf>,
    pub(super) proxy: Option<Secret>,
    pub(super) user: Option<String>,
    pub(super) password: Option<Secret>,
}

impl ConnectionSettings {
    /// Returns the settings stored in the first of `urls`.
    pub(super) fn from_urls<'a>(
        urls: impl IntoIterator<Item = &'a TargetUrl>,
    ) -> ConnectionSettings {
        urls.into_iter().next().map(|url| (*url.1).clone()).unwrap_or_default()
    }

    /// Stores these settings in each of `urls`. `key` is the configuration key that holds the URLs,
    /// for the error message.
    ///
    /// Returns an error if a setting is present but there is no URL to store it in.
    pub(super) fn attach<'a>(
        self,
        key: &str,
        urls: impl IntoIterator<Item = &'a mut TargetUrl>,
    ) -> Result<(), String> {
        let mut has_url = false;
        for url in urls {
            *url.1 = self.clone();
            has_url = true;
        }
        if has_url || self == ConnectionSettings::default() {
            Ok(())
        } else {
            Err(format!("a proxy, certificate or user is set, but there is no `{key}`"))
        }
    }
}

impl TargetUrl {
    /// Creates a URL from `text`, without validating it.
    pub fn new(text: impl Into<String>) -> Self {
        TargetUrl(text.into(), Box::default())
    }

    pub(super) fn connection(&self) -> &ConnectionSettings {
        &self.1
    }

    /// Returns only the scheme, host and port, because the path of a webhook can also be secret.
    pub(super) fn origin(&self) -> String {
        let shown = self.to_string();
        let origin = shown.split('/').take(3).collect::<Vec<_>>().join("/");
        origin.split('?').next().unwrap_or_default().to_owned()
    }

    /// Returns the whole URL, which must not be displayed.
    #[cfg(any(feature = "backend", feature = "notify", feature = "push", feature = "source"))]
    pub(super) fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TargetUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (rest, query) = match self.0.split_once(['?', '#']) {
            Some((rest, _)) => (rest, "?********"),
            None => (&*self.0, ""),
        };
        let (scheme, rest) = match rest.split_once("://") {
            Some((scheme, rest)) if scheme.bytes().all(|byte| byte.is_ascii_alphabetic()) => {
                (scheme, rest)
            }
            _ if self.0.starts_with("unix:") => return write!(f, "{rest}{query}"),
            // Text that is not a URL could be a misplaced secret.
            _ => return f.write_str("********"),
        };
        let authority = rest.split('/').next().unwrap_or_default();
        // An unescaped `/`, `?` or `#` in a password ends the authority before the last `@`. That
        // `@` could also belong to the path or query, so the text after it is not shown either.
        let after_authority = &self.0[scheme.len() + "://".len() + authority.len()..];
        if after_authority.contains('@') && may_hold_credentials(authority) {
            return write!(f, "{scheme}://********");
        }
        let shown = authority.rfind('@').map_or(rest, |at| &rest[at + 1..]);
        write!(f, "{scheme}://{shown}{query}")
    }
}

/// Returns `true` if `authority` contains an `@`, or a `:` that is not followed by a port number.
fn may_hold_credentials(authority: &str) -> bool {
    // The colons in the brackets of an IPv6 address do not start a port.
    let after_address = authority.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    let port = after_address.map_or(authority, |(_, rest)| rest).split_once(':');
    authority.contains('@') || port.is_some_and(|(_, port)| port.parse::<u16>().is_err())
}

impl fmt::Debug for TargetUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

impl<'de> Deserialize<'de> for TargetUrl {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(TargetUrl::new)
    }
}

impl Serialize for TargetUrl {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
