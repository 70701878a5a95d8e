//! URLs that are shown without credentials and queries.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

/// A URL that is displayed without its credentials and query string, which may contain secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct TargetUrl(String);

impl TargetUrl {
    /// Creates a URL from `text`, without validating it.
    pub fn new(text: impl Into<String>) -> Self {
        TargetUrl(text.into())
    }

    /// Scheme, host and port alone: paths may hold secrets too, as those of webhooks and queries of tokens do.
    pub(super) fn origin(&self) -> String {
        let shown = self.to_string();
        let origin = shown.split('/').take(3).collect::<Vec<_>>().join("/");
        origin.split('?').next().unwrap_or_default().to_owned()
    }

    /// The whole URL, which must not be shown.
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
            // What is no URL may be anything.
            _ => return f.write_str("********"),
        };
        let authority = rest.split('/').next().unwrap_or_default();
        let shown = authority.rfind('@').map_or(rest, |at| &rest[at + 1..]);
        write!(f, "{scheme}://{shown}{query}")
    }
}

impl fmt::Debug for TargetUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

impl<'de> Deserialize<'de> for TargetUrl {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(TargetUrl)
    }
}

impl Serialize for TargetUrl {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
