//! URLs that are displayed without their credentials and query string.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

/// A URL that is displayed without its credentials and query string, which may contain secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct TargetUrl {
    /// The whole URL, which must not be displayed.
    pub(super) text: String,
}

impl TargetUrl {
    /// Creates a URL from `text`, without validating it.
    pub fn new(text: impl Into<String>) -> Self {
        TargetUrl { text: text.into() }
    }

    /// Returns only the scheme, host and port. Use this where the path can also be secret, as in a
    /// webhook's URL.
    pub(super) fn origin(&self) -> String {
        let redacted_url = self.to_string();
        let origin = redacted_url.split('/').take(3).collect::<Vec<_>>().join("/");
        origin.split('?').next().unwrap_or_default().to_owned()
    }
}

impl fmt::Display for TargetUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (rest, query) = match self.text.split_once(['?', '#']) {
            Some((rest, _)) => (rest, "?********"),
            None => (&*self.text, ""),
        };
        let (scheme, rest) = match rest.split_once("://") {
            Some((scheme, rest)) if scheme.bytes().all(|byte| byte.is_ascii_alphabetic()) => {
                (scheme, rest)
            }
            _ if self.text.starts_with("unix:") => return write!(f, "{rest}{query}"),
            // Text that is not a URL could be a misplaced secret.
            _ => return f.write_str("********"),
        };

        let authority = rest.split('/').next().unwrap_or_default();
        // A password with an unescaped `/`, `?` or `#` extends beyond what was parsed as the
        // authority, as in `http://me:pass/word@host`. The `@` could instead belong to the path or
        // to a secret query, so the text after it is not safe either. Show only the scheme.
        let after_authority = &self.text[scheme.len() + "://".len() + authority.len()..];
        if after_authority.contains('@') && may_hold_credentials(authority) {
            return write!(f, "{scheme}://********");
        }
        let host_and_path = authority.rfind('@').map_or(rest, |index| &rest[index + 1..]);
        write!(f, "{scheme}://{host_and_path}{query}")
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
