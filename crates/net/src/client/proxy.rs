//! Selects the HTTP proxy for a URL, and opens tunnels through it.

use super::socket::Socket;
use super::{Failure, FailureKind};
use crate::limits::{MAX_PUSH_RESPONSE_HEAD_BYTES, MAX_PUSH_RESPONSE_HEADERS};
use crate::secret::{Secret, encode_basic_credentials};
use crate::url::{Authority, Url};
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use std::io::{Read as _, Write as _};
use std::net::IpAddr;
use tachometer_engine::Error;
use tachometer_engine::diagnostics::{Level, log_message};

#[derive(Debug)]
pub(super) struct Proxy {
    pub(super) authority: Authority,
    /// The value of `Proxy-Authorization`.
    pub(super) authorization: Option<Secret>,
}

impl Proxy {
    /// Returns the proxy whose URL is in `setting`. An empty URL means no proxy. Without a
    /// `setting`, returns the proxy that the environment variables select for `url`.
    pub(super) fn select(url: &Url, setting: Option<&Secret>) -> Result<Option<Proxy>, Error> {
        let invalid = |reason| Error::InvalidSetting { setting: "proxy", reason };
        match setting.map(Secret::reveal) {
            Some("") => Ok(None),
            Some(text) => Proxy::parse(text).map(Some).map_err(invalid),
            None => Ok(Proxy::from_environment(url, |name| std::env::var(name).ok())),
        }
    }

    /// Selects the proxy for `url`. `variable` returns the value of an environment variable.
    fn from_environment(url: &Url, variable: impl Fn(&str) -> Option<String>) -> Option<Proxy> {
        let read_either_case = |name: &str| {
            let names = [name.to_ascii_lowercase(), name.to_owned()];
            names.iter().find_map(|name| variable(name).filter(|value| !value.is_empty()))
        };
        let name = if url.is_https { "HTTPS_PROXY" } else { "HTTP_PROXY" };
        let text = read_either_case(name)?;
        if bypasses_proxy(&url.authority, &read_either_case("NO_PROXY").unwrap_or_default()) {
            return None;
        }
        let warn = |reason| log_message(Level::Warn, format_args!("{name} is ignored: {reason}"));
        Proxy::parse(&text).map_err(warn).ok()
    }

    fn parse(text: &str) -> Result<Proxy, String> {
        const HINT: &str = "write it as http://[user:password@]host:port";
        let (scheme, rest) = text.trim().split_once("://").unwrap_or(("http", text.trim()));
        if !scheme.eq_ignore_ascii_case("http") {
            return Err(format!("only http:// proxies are supported; {HINT}"));
        }
        let (credentials, host) = rest.rsplit_once('@').unwrap_or(("", rest));
        let url =
            Url::parse(&format!("http://{host}")).map_err(|reason| format!("{reason}; {HINT}"))?;

        let mut authorization = None;
        if !credentials.is_empty() {
            let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
            let decode = |text| percent_decode_str(text).decode_utf8_lossy();
            let encoded = encode_basic_credentials(&decode(user), &decode(password));
            authorization = Some(Secret::new(format!("Basic {encoded}")));
        }
        Ok(Proxy { authority: url.authority, authorization })
    }

    /// Requests a tunnel to `target` from the proxy at the other end of `socket`.
    pub(super) fn tunnel(&self, socket: &mut Socket, target: &Authority) -> Result<(), Failure> {
        let to_failure = |error| Failure::from_io(&error, "while waiting for the proxy");
        let mut request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n");
        if let Some(value) = &self.authorization {
            request += &format!("Proxy-Authorization: {}\r\n", value.reveal());
        }
        socket.write_all(format!("{request}\r\n").as_bytes()).map_err(to_failure)?;

        // Read one byte at a time, because the data after the headers belongs to the tunnel.
        let mut head = Vec::new();
        let mut byte = [0];
        while !head.ends_with(b"\r\n\r\n") && head.len() < MAX_PUSH_RESPONSE_HEAD_BYTES {
            socket.read_exact(&mut byte).map_err(to_failure)?;
            head.extend(byte);
        }

        let mut headers = [httparse::EMPTY_HEADER; MAX_PUSH_RESPONSE_HEADERS];
        let mut response = httparse::Response::new(&mut headers);
        let problem = match (response.parse(&head), response.code) {
            (Ok(httparse::Status::Complete(_)), Some(200..=299)) => return Ok(()),
            (_, Some(407)) => "responded with 407; add credentials to its URL".to_owned(),
            (_, Some(status)) => format!("responded with {status}"),
            (_, None) => "does not speak HTTP".to_owned(),
        };
        let message = format!("the proxy at {} {problem}", self.authority);
        Err(Failure::new(FailureKind::Connect, message))
    }
}

/// Returns `true` if `target` is on this machine or matches an entry of the `NO_PROXY` list.
fn bypasses_proxy(target: &Authority, no_proxy: &str) -> bool {
    let host = target.host.trim_end_matches('.').to_ascii_lowercase();
    let address = host.parse::<IpAddr>().ok();
    let matches_target = |entry: &str| {
        let network = entry.parse::<IpNet>().or(entry.parse::<IpAddr>().map(IpNet::from));
        if let Ok(network) = network {
            return address.is_some_and(|address| network.contains(&address));
        }
        let name = entry.strip_suffix(&format!(":{}", target.port)).unwrap_or(entry);
        let name = name.trim_matches(['*', '.', '[', ']']).to_ascii_lowercase();
        if name.is_empty() {
            return entry == "*";
        }
        // A name matches itself and its subdomains: `b.com` matches `a.b.com`, but not `ab.com`.
        host.strip_suffix(&name).is_some_and(|prefix| prefix.is_empty() || prefix.ends_with('.'))
    };
    address.is_some_and(|address| address.is_loopback() || address.is_unspecified())
        || no_proxy.split([',', ' ']).chain(["localhost"]).any(matches_target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_selects_a_proxy_by_scheme_and_host() {
        let variable = |name: &str| match name {
            "HTTP_PROXY" => Some("plain:3128".to_owned()),
            "https_proxy" => Some("http://u:p%40ss@secure:8080/".to_owned()),
            "NO_PROXY" => Some("Example.com, .svc,10.0.0.0/8,fd00::1,db:5000,".to_owned()),
            _ => None,
        };
        let select = |url: &str| Proxy::from_environment(&Url::parse(url).unwrap(), variable);
        for url in ["http://notexample.com", "http://11.0.0.1", "http://db:5001"] {
            assert_eq!(select(url).unwrap().authority.to_string(), "plain:3128", "{url}");
        }
        let secure = select("https://store").unwrap();
        assert_eq!(secure.authority.to_string(), "secure:8080");
        // `u:p@ss` in Base64.
        assert_eq!(secure.authorization.unwrap().reveal(), "Basic dTpwQHNz");
        for host in [
            "example.com",
            "a.EXAMPLE.com",
            "x.svc",
            "10.1.2.3",
            "[fd00::1]",
            "db:5000",
            "localhost",
            "127.0.0.2",
            "[::1]",
        ] {
            assert!(select(&format!("http://{host}")).is_none(), "{host}");
        }
    }
}
