//! Networks of an allow list, as `10.0.0.0/8`.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// An IP address range in CIDR notation, such as `10.0.0.0/8` or `fd00::/8`. An address without a
/// prefix length matches only itself.
///
/// ```
/// use tachometer::serve::Network;
/// let inside: Network = "10.0.0.0/8".parse()?;
/// assert!(inside.contains("10.1.2.3".parse().unwrap()));
/// assert!(!inside.contains("192.0.2.1".parse().unwrap()));
/// let wrong = "10.1.0.0/8".parse::<Network>().unwrap_err();
/// assert!(wrong.to_string().contains("10.0.0.0/8"));
/// # Ok::<(), tachometer::serve::InvalidNetwork>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Network {
    /// Bits behind the prefix are zero.
    address: IpAddr,
    prefix: u8,
}

/// The error returned when a string cannot be parsed as a [`Network`]. Its message describes the
/// expected format.
#[derive(Clone, PartialEq, Eq)]
pub struct InvalidNetwork(String);

impl fmt::Display for InvalidNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

tachometer_engine::debug! { InvalidNetwork as text }

impl std::error::Error for InvalidNetwork {}

impl Network {
    /// Returns `true` if `address` is in this network. An IPv4-mapped IPv6 address such as
    /// `::ffff:10.0.0.1` is treated as an IPv4 address.
    pub fn contains(&self, address: IpAddr) -> bool {
        match (self.address, address.to_canonical()) {
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => false,
            (_, address) => masked(address, self.prefix) == self.address,
        }
    }
}

impl From<IpAddr> for Network {
    fn from(address: IpAddr) -> Network {
        let address = address.to_canonical();
        Network { address, prefix: bits(address) }
    }
}

impl FromStr for Network {
    type Err = InvalidNetwork;

    fn from_str(text: &str) -> Result<Network, InvalidNetwork> {
        const HINT: &str = "write it as 10.0.0.0/8, fd00::/8, or as one address";
        let shown: String = text.chars().take(80).collect();
        let wrong = |what: &str| InvalidNetwork(format!("{shown:?} {what}; {HINT}"));
        let (address, prefix) = match text.split_once('/') {
            Some((address, prefix)) => (address, Some(prefix)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().map_err(|_| wrong("is no network"))?;
        let Some(prefix) = prefix else { return Ok(Network::from(address)) };
        let most = bits(address);
        let digits = !prefix.is_empty() && prefix.bytes().all(|byte| byte.is_ascii_digit());
        let prefix = prefix.parse().ok().filter(|prefix| digits && *prefix <= most);
        let prefix: u8 = prefix
            .ok_or_else(|| wrong(&format!("needs a number from 0 to {most} behind the slash")))?;
        if address != masked(address, prefix) {
            let network = masked(address, prefix);
            let what = format!("{shown:?} has bits behind its prefix: write {network}/{prefix}");
            return Err(InvalidNetwork(what));
        }
        // An IPv4 network in the clothes of an IPv6 one.
        match address {
            IpAddr::V6(v6) if v6.to_ipv4_mapped().is_some() && prefix >= 96 => {
                Ok(Network { address: address.to_canonical(), prefix: prefix - 96 })
            }
            _ => Ok(Network { address, prefix }),
        }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

fn bits(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}

fn masked(address: IpAddr, prefix: u8) -> IpAddr {
    match address {
        IpAddr::V4(v4) => {
            let mask = u32::MAX.checked_shl(32 - u32::from(prefix)).unwrap_or(0);
            IpAddr::V4(Ipv4Addr::from_bits(v4.to_bits() & mask))
        }
        IpAddr::V6(v6) => {
            let mask = u128::MAX.checked_shl(128 - u32::from(prefix)).unwrap_or(0);
            IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & mask))
        }
    }
}
