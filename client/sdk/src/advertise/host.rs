//! Host: the name or IP address of a machine, without a port.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    str::FromStr,
};

use tokio::net::lookup_host;

/// Maximum length of a name in the DNS.
const NAME_BYTES_MAX: usize = 253;

/// A name in lower case, or an IP address; IPv6 in brackets. Never an unspecified address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host(String);

impl Host {
    pub fn is_ipv6(&self) -> bool {
        self.0.starts_with('[')
    }

    /// Whether the host means another machine on each machine.
    pub fn is_local(&self) -> bool {
        is_local(&self.0)
    }

    /// The addresses for other machines, in a fixed order with IPv4 first. Omits loopback, to which
    /// many systems resolve their own name.
    pub(super) async fn resolve(&self, port: u16) -> Vec<SocketAddr> {
        let found = lookup_host(format!("{self}:{port}")).await.into_iter().flatten();
        let mut addresses = Vec::from_iter(found.filter(|address| !is_local_ip(address.ip())));
        addresses.sort_unstable();
        addresses.dedup();
        addresses
    }
}

/// Whether a name or an IP address leads only to the machine that uses it.
pub(super) fn is_local(host: &str) -> bool {
    let name = host.trim_end_matches('.');
    parse_ip(host).map_or(name == "localhost" || name.ends_with(".localhost"), is_local_ip)
}

pub(super) fn is_local_ip(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    ip.is_loopback() || ip.is_unspecified()
}

fn parse_ip(text: &str) -> Option<IpAddr> {
    text.trim_matches(['[', ']']).parse().ok()
}

impl FromStr for Host {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        let is_name = text.len() <= NAME_BYTES_MAX
            && text.contains(|c: char| c.is_ascii_alphabetic())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        match parse_ip(text).map(|ip| ip.to_canonical()) {
            Some(ip) if ip.is_unspecified() => Err("expected an address that others can reach"),
            Some(IpAddr::V6(ip)) => Ok(Self(format!("[{ip}]"))),
            Some(ip) => Ok(Self(ip.to_string())),
            None if is_name => Ok(Self(text.to_ascii_lowercase())),
            None => Err("expected a name or an IP address without a port, such as a.example"),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
