//! Server addresses: `http[s]://host[:port][/path][?query]`, or `host:port` for plain TCP and UDP.
//!
//! URLs are sent as they are given: nothing is normalized, decoded or guessed. Errors do not show
//! parts that may be secret.

use base64::{Engine as _, engine::general_purpose::URL_SAFE};
use http::{Uri, uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::fmt;
use tachometer_engine::Error;

/// A host and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authority {
    /// A name, an IPv4 address, or an IPv6 address without its brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// An `http://` or `https://` URL.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    /// Whether the scheme is `https://`.
    pub is_https: bool,
    /// The host and port.
    pub authority: Authority,
    /// The path, which begins with `/` and excludes the query.
    pub path: String,
    /// The query, without the leading `?`.
    pub query: Option<String>,
}

/// The maximum length of a DNS name.
const MAX_HOST_BYTES: usize = 253;

impl Url {
    /// Parses a URL.
    ///
    /// # Errors
    /// Returns what is wrong and how to fix it, without repeating the URL.
    pub fn parse(text: &str) -> Result<Url, String> {
        const HINT: &str = "write it as http://host:port/path";
        let scheme = text.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase());
        let is_https = match scheme.as_deref() {
            Some("http") => false,
            Some("https") => true,
            Some(_) => return Err(format!("its scheme is neither http nor https; {HINT}")),
            None => return Err(format!("it has no scheme; {HINT}")),
        };
        if text.contains('#') {
            return Err("a fragment (#…) is never sent to a server; remove it".to_owned());
        }
        // `Uri` accepts some of these characters, but servers and proxies do not.
        let is_forbidden = |c: char| !c.is_ascii_graphic() || r#""<>\^`{|}"#.contains(c);
        if let Some(index) = text.find(is_forbidden) {
            let advice = "percent-encode it (a space is %20)";
            return Err(format!("byte {} is not allowed in a URL; {advice}", index + 1));
        }

        let uri = Uri::try_from(text).map_err(|_| {
            format!("its host or port is invalid; {HINT}, with an IPv6 address in brackets: [::1]")
        })?;
        let authority = uri.authority().ok_or(format!("it has no host; {HINT}"))?;
        let authority = Authority::validate(authority, Some(if is_https { 443 } else { 80 }))?;
        let query = uri.query().map(str::to_owned);
        Ok(Url { is_https, authority, path: uri.path().to_owned(), query })
    }

    /// Parses the setting `url`.
    ///
    /// # Errors
    /// Returns the error of [`parse`](Self::parse), as an invalid setting.
    pub fn parse_setting(text: &str) -> Result<Url, Error> {
        Url::parse(text).map_err(|reason| Error::InvalidSetting { setting: "url", reason })
    }

    /// Returns the scheme, host and port.
    pub fn origin(&self) -> String {
        format!("http{}://{}", if self.is_https { "s" } else { "" }, self.authority)
    }

    /// Returns the URL as text, and omits the port if it is the scheme's default.
    ///
    /// Requests use this form, which keeps a default port out of the `Host` header. Some proxies
    /// select a virtual host by the exact text of that header.
    pub fn without_default_port(&self) -> String {
        let origin = self.origin();
        let path_and_query = &self.to_string()[origin.len()..];
        let default_port = if self.is_https { ":443" } else { ":80" };
        format!("{}{path_and_query}", origin.strip_suffix(default_port).unwrap_or(&origin))
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.origin(), self.path)?;
        self.query.as_ref().map_or(Ok(()), |query| write!(f, "?{query}"))
    }
}

/// Omits the query, because some servers take tokens there.
impl fmt::Debug for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let query = if self.query.is_some() { "?…" } else { "" };
        write!(f, "{}{}{query}", self.origin(), self.path)
    }
}

impl Authority {
    /// Parses `host:port`.
    ///
    /// # Errors
    /// Returns what is wrong and how to fix it.
    pub fn parse(text: &str) -> Result<Authority, String> {
        if text.contains("://") {
            return Err("this kind of target takes host:port, without a scheme".to_owned());
        }
        let hint = "write it as host:port, with an IPv6 address in brackets: [::1]:port";
        Self::validate(&text.parse().map_err(|_| hint)?, None)
    }

    /// Checks the host and port of `parsed`. Without a `default_port`, the port is required.
    fn validate(parsed: &uri::Authority, default_port: Option<u16>) -> Result<Authority, String> {
        if parsed.as_str().contains('@') {
            return Err("it contains credentials; remove them and use `basic_auth` or `header`, \
                        which keep them out of messages"
                .to_owned());
        }

        let host = parsed.host();
        let ipv6 = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let is_hostname_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        let is_valid = match ipv6 {
            Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
            None => {
                (1..=MAX_HOST_BYTES).contains(&host.len()) && host.bytes().all(is_hostname_byte)
            }
        };
        if !is_valid {
            let reason =
                "its host is not a hostname, an IPv4 address or an IPv6 address in brackets";
            return Err(reason.to_owned());
        }

        let port = match &parsed.as_str()[host.len()..] {
            "" => default_port.ok_or("it has no port; write host:port")?,
            suffix => parse_port(suffix).ok_or("its port is not a number from 1 to 65535")?,
        };
        Ok(Authority { host: ipv6.unwrap_or(host).to_owned(), port })
    }
}

/// Parses `:port`.
fn parse_port(text: &str) -> Option<u16> {
    let digits = text.strip_prefix(':')?;
    let port = digits.parse().ok()?;
    (port > 0 && !digits.starts_with('+')).then_some(port)
}

impl fmt::Display for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// Appends `text`, percent-encoded for use as a path segment.
pub fn percent_encode(text: &str, out: &mut String) {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    out.extend(utf8_percent_encode(text, RESERVED));
}

/// Encodes pairs as a query string or form body: `a=1&b=x%20y`.
pub fn encode_form<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut out = String::new();
    for (name, value) in pairs {
        if !out.is_empty() {
            out.push('&');
        }
        percent_encode(name, &mut out);
        out.push('=');
        percent_encode(value, &mut out);
    }
    out
}

/// Appends `bytes` in padded, URL-safe base 64 (RFC 4648).
pub fn base64(bytes: &[u8], out: &mut String) {
    URL_SAFE.encode_string(bytes, out);
}
