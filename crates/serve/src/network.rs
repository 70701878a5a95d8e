//! CIDR networks for the allow list.

use ipnet::IpNet;
use std::fmt;
use std::net::{AddrParseError, IpAddr};
use std::str::FromStr;

/// An IP address range in CIDR notation, such as `10.0.0.0/8` or `fd00::/8`. An address without a
/// prefix length matches only itself.
///
/// ```
/// use tachometer::serve::Network;
/// let network: Network = "10.0.0.0/8".parse()?;
/// assert!(network.contains("10.1.2.3".parse().unwrap()));
/// assert!(!network.contains("192.0.2.1".parse().unwrap()));
/// let error = "10.1.0.0/8".parse::<Network>().unwrap_err();
/// assert!(error.to_string().contains("10.0.0.0/8"));
/// # Ok::<(), tachometer::serve::InvalidNetwork>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Network(IpNet);

/// The error returned when a string cannot be parsed as a [`Network`]. Its message describes the
/// expected format.
#[derive(Clone, PartialEq, Eq)]
pub struct InvalidNetwork {
    message: String,
    source: Option<AddrParseError>,
}

impl fmt::Display for InvalidNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

tachometer_engine::debug! { InvalidNetwork as text }

impl std::error::Error for InvalidNetwork {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.source.as_ref().map(|error| error as _)
    }
}

impl Network {
    /// Returns `true` if `address` is in this network. An IPv4-mapped IPv6 address such as
    /// `::ffff:10.0.0.1` is treated as an IPv4 address.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }

    /// Whether this is `0.0.0.0/0` or `::/0`.
    pub(crate) fn is_everything(&self) -> bool {
        self.0.prefix_len() == 0
    }
}

impl From<IpAddr> for Network {
    fn from(address: IpAddr) -> Network {
        Network(address.to_canonical().into())
    }
}

impl FromStr for Network {
    type Err = InvalidNetwork;

    fn from_str(text: &str) -> Result<Network, InvalidNetwork> {
        let excerpt = tachometer_support::input::text::excerpt(text, 80);
        let (address, prefix) = text.split_once('/').unzip();
        // Parse the address with the standard library first, because it rejects leading zeros,
        // which other programs read as octal.
        let address = address.unwrap_or(text).parse::<IpAddr>();
        let invalid = |reason: &str| InvalidNetwork {
            message: format!("{excerpt} {reason}"),
            source: address.clone().err(),
        };

        let network = match (&address, prefix) {
            (Ok(address), None) => return Ok(Network::from(*address)),
            (Ok(_), Some(_)) => text.parse::<IpNet>().ok(),
            (Err(_), _) => None,
        };
        let network = network.ok_or_else(|| {
            invalid(
                "is not a network; write it as 10.0.0.0/8 (prefix 0 to 32), fd00::/8 (prefix 0 to \
                 128), or as one address",
            )
        })?;
        if network != network.trunc() {
            return Err(invalid(&format!("has host bits set; write {}", network.trunc())));
        }

        // An IPv4-mapped network is treated as an IPv4 network. Its prefix length then excludes the
        // 96 bits of `::ffff:` that precede the IPv4 address.
        match network.addr().to_canonical() {
            ipv4 if ipv4 != network.addr() && network.prefix_len() >= 96 => {
                Ok(Network(IpNet::new(ipv4, network.prefix_len() - 96).unwrap_or(network)))
            }
            _ => Ok(Network(network)),
        }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
