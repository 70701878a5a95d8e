//! Decides what a client may read from a listener that has no credentials.
//!
//! Scrapers and probes come from anywhere, under any name, so their routes are *public*. The rest is
//! for this machine, or for the allow list if there is one. A request that a local proxy relays does
//! not come from this machine.
//!
//! DNS rebinding lets a web page read a server through the visitor's browser, under a name of the
//! page's own. So a browser gets nothing under a *foreign* name: one that public DNS can resolve, and
//! that is not known to be this listener's. Other clients cannot be rebound.

use crate::metrics::Code;
use crate::network::Network;
use crate::reply::Reply;
use std::net::{IpAddr, Ipv4Addr};

/// The headers that only a browser sends. A page can change its `User-Agent` and omit its `Referer`,
/// but it cannot remove `Accept-Language`.
const BROWSER_HEADERS: [&str; 4] = ["accept-language", "origin", "referer", "sec-fetch-site"];

/// The headers with which a proxy marks a request that it relays.
const PROXY_HEADERS: [&str; 4] = ["forwarded", "x-forwarded-for", "x-forwarded-proto", "x-real-ip"];

/// Ends the refusal of a route that is not public, and the line that is logged at startup.
pub(crate) const HOW_TO_OPEN: &str = "other machines get only /metrics, the health summary and \
    /api/v1/slowest; to open the rest, set `allow` (their networks) or credentials under \
    [listener], TACHOMETER_LISTENER_ALLOW, or `ListenerBuilder::allow`";

/// Where a request comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Peer {
    /// A user whom the permissions of a Unix socket admit.
    Trusted,
    /// This machine, by TCP.
    Local(IpAddr),
    /// Another machine.
    Remote(IpAddr),
    /// A client of the application's own server, which has not passed on the address.
    Unknown,
}

impl Peer {
    /// `own` is the address to which the peer has connected, if that is known. A client on this
    /// machine connects from that same address, or from a loopback address.
    pub(crate) fn at(address: IpAddr, own: Option<IpAddr>) -> Peer {
        if address.to_canonical().is_loopback() || own == Some(address) {
            Peer::Local(address)
        } else {
            Peer::Remote(address)
        }
    }
}

/// What a client may read.
pub(crate) enum Clearance {
    Everything,
    /// Only the public routes. The others get this response.
    Public(Reply),
    /// Every route gets this response.
    Nothing(Reply),
}

/// The settings that admit clients without credentials.
#[derive(Clone, Debug, Default)]
pub(crate) struct Access {
    /// The allow list.
    pub(crate) networks: Vec<Network>,
    /// The listener's names, in lower case. `*.` stands for any subdomain.
    pub(crate) hosts: Vec<String>,
    /// Whether the listener uses TLS. A browser then rejects its certificate under a foreign name.
    pub(crate) is_encrypted: bool,
}

impl Access {
    /// Returns what `peer` may read. `header` returns the value of one of its request's headers.
    pub(crate) fn clearance<'a>(
        &self,
        peer: Peer,
        header: impl Fn(&str) -> Option<&'a [u8]>,
    ) -> Clearance {
        let forbidden = |reason: &str| Reply::error(Code::Forbidden, reason);
        let has_any = |names: &[&str]| names.iter().any(|name| header(name).is_some());
        let has_foreign_host = !self.is_encrypted
            && header("host").is_some_and(|host| self.is_foreign(&String::from_utf8_lossy(host)));
        let is_browser = || {
            has_any(&BROWSER_HEADERS)
                || header("user-agent").is_some_and(|agent| agent.starts_with(b"Mozilla/"))
        };
        let is_listed = |address| self.networks.iter().any(|network| network.contains(address));

        let obstacle = match peer {
            Peer::Trusted => return Clearance::Everything,
            _ if has_foreign_host && is_browser() => {
                return Clearance::Nothing(forbidden(
                    "the Host header has an unknown name, which could be DNS rebinding; use an IP \
                     address, or set `hosts` or credentials under [listener], or call \
                     `ListenerBuilder::host`",
                ));
            }
            Peer::Local(address) | Peer::Remote(address) if is_listed(address) => {
                return Clearance::Everything;
            }
            Peer::Local(_) if has_any(&PROXY_HEADERS) => "a proxy has relayed this request",
            Peer::Local(_) if has_foreign_host => "this request is for a name that `hosts` lacks",
            Peer::Local(_) => return Clearance::Everything,
            Peer::Remote(_) => "this request comes from another machine",
            Peer::Unknown if self.networks.iter().any(Network::is_everything) => {
                return Clearance::Everything;
            }
            Peer::Unknown => {
                "the client's address is unknown, unless the application calls `Responder::for_peer` \
                 or serves its router with `into_make_service_with_connect_info::<SocketAddr>()`"
            }
        };
        Clearance::Public(forbidden(&format!("{obstacle}; {HOW_TO_OPEN}")))
    }

    /// Whether a `Host` header has a name that a stranger could have pointed at this listener.
    fn is_foreign(&self, host: &str) -> bool {
        let host = host.trim().to_ascii_lowercase();
        let name = host.split(':').next().unwrap_or_default();
        // Public DNS has no names without a dot.
        if host.starts_with('[') || !name.contains('.') || name.parse::<Ipv4Addr>().is_ok() {
            return false;
        }
        let name = name.strip_suffix('.').unwrap_or(name);
        let mut known = self.hosts.iter().map(String::as_str).chain(["localhost", "*.localhost"]);
        !known.any(|own| own.strip_prefix('*').map_or(own == name, |end| name.ends_with(end)))
    }
}

/// Whether `name` is a host name, or `*.` followed by one.
pub(crate) fn is_host_pattern(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let mut labels = name.strip_prefix("*.").unwrap_or(name).split('.');
    labels.all(|label| !label.is_empty() && label.bytes().all(is_plain))
}
