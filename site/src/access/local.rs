//! Local network: the callers that get figures, and can post with a funded key, without a login.
//!
//! A private source address proves little, because a proxy, a tunnel or a router can give one to
//! any visitor. So a caller must also use the plain port, and show no sign of such a detour. Some
//! proxies leave no sign, so a local caller is still a visitor, and learns no name.

use std::{net::IpAddr, str::FromStr};

use axum::http::{
    HeaderMap, Version,
    header::{CONNECTION, HOST},
    uri::Authority,
};
use ipnet::IpNet;
use weft_sdk::Error;
use weft_site_api::code::is_host;

/// The key of the setting.
pub(crate) const SETTING: &str = "access.local";

/// Headers that proxies add.
const FORWARDING_HEADERS: [&str; 6] =
    ["forwarded", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip", "via"];

/// Domains under which no stranger can register a name, and so point it at the site.
const PRIVATE_DOMAINS: [&str; 8] =
    ["localhost", "local", "localdomain", "lan", "home", "internal", "home.arpa", "fritz.box"];

/// The value of [`SETTING`]: `all`, `none`, or a list of `private`, networks and host names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LocalNetwork {
    is_everybody: bool,
    has_private: bool,
    networks: Vec<IpNet>,
    /// Further host names of the site.
    names: Vec<String>,
}

/// The way on which a request has arrived.
pub(crate) struct Arrival<'a> {
    pub(crate) from: IpAddr,
    pub(crate) has_tls: bool,
    pub(crate) version: Version,
    pub(crate) headers: &'a HeaderMap,
}

impl LocalNetwork {
    /// All private and loopback addresses.
    pub(crate) fn private() -> Self {
        Self { has_private: true, ..Self::default() }
    }

    /// Drops `private`, for a site behind a proxy or a tunnel. Their visitors have such addresses.
    pub(crate) fn only_listed(self) -> Self {
        Self { has_private: false, ..self }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        !self.is_everybody && !self.has_private && self.networks.is_empty()
    }

    /// `is_own_host` tells the names and addresses that the site knows as its own.
    pub(crate) fn contains(
        &self,
        arrival: &Arrival<'_>,
        is_own_host: impl Fn(&str) -> bool,
    ) -> bool {
        if self.is_everybody {
            return true;
        }
        if arrival.has_tls || arrival.is_forwarded() || !self.has_address(arrival.from) {
            return false;
        }
        // Browsers always name a host, and only a browser can be led here under a foreign name.
        let Some(header) = arrival.headers.get(HOST) else { return true };
        let Ok(authority) = Authority::try_from(header.as_bytes()) else { return false };
        let host = authority.host().trim_matches(['[', ']', '.']).to_ascii_lowercase();
        let is_private_host = match host.parse() {
            Ok(address) => is_private(address) || self.has_address(address),
            Err(_) => is_private_name(&host) || self.names.contains(&host),
        };
        // A tunnel such as `ssh -R` brings the visitors of the site's public host from loopback.
        is_private_host || (is_own_host(&host) && !arrival.from.to_canonical().is_loopback())
    }

    fn has_address(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        (self.has_private && is_private(address))
            || self.networks.iter().any(|network| network.contains(&address))
    }
}

impl Arrival<'_> {
    /// Whether the request shows a sign of a proxy.
    pub(crate) fn is_forwarded(&self) -> bool {
        FORWARDING_HEADERS.iter().any(|name| self.headers.contains_key(*name)) || self.is_of_nginx()
    }

    /// A bare `proxy_pass` adds no header of a proxy. But it speaks HTTP/1.0 and still asks to
    /// close the connection. Some firmware does the same, so only this machine is suspected.
    fn is_of_nginx(&self) -> bool {
        self.from.to_canonical().is_loopback()
            && self.version == Version::HTTP_10
            && self.headers.get(CONNECTION).is_some_and(|value| value == "close")
    }
}

impl FromStr for LocalNetwork {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let text = text.trim().to_ascii_lowercase();
        match text.as_str() {
            "all" => return Ok(Self { is_everybody: true, ..Self::default() }),
            "none" => return Ok(Self::default()),
            _ => {}
        }
        let invalid = |cause: String| {
            Error::usage(format!("invalid {SETTING}: {cause}")).next(
                "write none, all, or a list such as private, or 192.168.1.0/24,weft.example.org",
            )
        };
        let mut local = Self::default();
        for entry in list_entries(&text) {
            match parse_network(entry) {
                Some(network) => local.networks.push(network),
                None if entry == "private" => local.has_private = true,
                None if is_domain(entry) => local.names.push(entry.to_owned()),
                None => return Err(invalid(format!("{entry:?} is no network and no host name"))),
            }
        }
        if !local.has_private && local.networks.is_empty() {
            return Err(invalid("the list has no network".to_owned()));
        }
        Ok(local)
    }
}

/// The entries of a setting that is a list.
pub(super) fn list_entries(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', ';', ' ']).filter(|entry| !entry.is_empty())
}

/// Reads a network, or a single address.
pub(super) fn parse_network(text: &str) -> Option<IpNet> {
    let network = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    network.ok().map(as_seen)
}

/// A listener knows only the /64 of an IPv6 client.
pub(super) fn as_seen(network: IpNet) -> IpNet {
    match network {
        IpNet::V6(v6) if v6.prefix_len() > 64 && !v6.addr().is_loopback() => {
            IpNet::new_assert(network.addr(), 64).trunc()
        }
        _ => network,
    }
}

/// Tells a name from a mistyped address or keyword.
fn is_domain(text: &str) -> bool {
    let top = text.rsplit_once('.').map_or("", |(_, top)| top);
    is_host(text) && top.starts_with(|first: char| first.is_ascii_alphabetic())
}

pub(super) fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => v4.is_private() || v4.is_loopback() || v4.is_link_local(),
        IpAddr::V6(v6) => v6.is_unique_local() || v6.is_loopback() || v6.is_unicast_link_local(),
    }
}

fn is_private_name(host: &str) -> bool {
    let is_below = |domain| host.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'));
    !host.contains('.') || PRIVATE_DOMAINS.into_iter().any(is_below)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `request` has the source address, the host, and perhaps `tls`, `nginx` or a header.
    fn is_local(setting: &str, request: &'static str) -> bool {
        let mut words = request.split(' ');
        let from = words.next().unwrap().parse().unwrap();
        let mut headers = HeaderMap::from_iter([(HOST, words.next().unwrap().parse().unwrap())]);
        let detour = words.next();
        match detour {
            None | Some("tls") => None,
            Some("nginx") => headers.insert(CONNECTION, "close".parse().unwrap()),
            Some(name) => headers.insert(name, "192.168.1.9".parse().unwrap()),
        };
        let has_tls = detour == Some("tls");
        let arrival = Arrival { from, has_tls, version: Version::HTTP_10, headers: &headers };
        setting.parse::<LocalNetwork>().unwrap().contains(&arrival, |host| host == "acme.example")
    }

    #[test]
    fn a_caller_is_local_only_without_any_sign_of_a_detour() {
        for (request, expected) in [
            ("127.0.0.1 127.0.0.1:4880", true),
            ("::1 [::1]:4880", true),
            ("::ffff:192.168.1.9 192.168.1.7:4880", true),
            ("fd00:: [fd00::7]:4880", true),
            ("172.17.0.2 host.docker.internal:4880", true),
            ("10.0.0.9 RaspberryPi:4880", true),
            ("10.0.0.9 pi.local.:4880", true),
            ("10.0.0.9 acme.example:4880", true),
            ("203.0.113.9 192.168.1.7:4880", false),
            ("100.64.0.9 192.168.1.7:4880", false),
            ("2001:db8:: [fd00::7]:4880", false),
            ("192.168.1.9 192.168.1.7:4883 tls", false),
            ("127.0.0.1 127.0.0.1:4880 x-forwarded-for", false),
            ("127.0.0.1 127.0.0.1:4880 forwarded", false),
            ("127.0.0.1 127.0.0.1:4880 nginx", false),
            ("192.168.1.9 192.168.1.7:4880 nginx", true),
            ("127.0.0.1 203.0.113.7:4880", false),
            ("127.0.0.1 acme.example:4880", false),
            ("::1 acme.example", false),
            ("192.168.1.9 rebound.example:4880", false),
            ("192.168.1.9 pi.local.example:4880", false),
            ("192.168.1.9 evil.xlan:4880", false),
        ] {
            assert_eq!(is_local("private", request), expected, "{request}");
            assert!(is_local("all", request) && !is_local("none", request), "{request}");
        }
    }

    #[test]
    fn a_list_has_only_its_networks_and_names() {
        let setting = "192.168.1.0/24, 2001:db8::9,Weft.Corp.Example";
        assert!(is_local(setting, "192.168.1.9 weft.corp.example"));
        assert!(is_local(setting, "2001:db8:: [2001:db8::7]:4880"));
        assert!(!is_local(setting, "127.0.0.1 127.0.0.1"));
        assert!(!is_local(setting, "192.168.2.9 weft.corp.example"));
        assert!(!is_local(setting, "192.168.1.9 192.168.1.7 via"));
    }

    #[test]
    fn a_mistyped_setting_is_refused() {
        for text in ["", "privat", "192.168.1.300", "10.0.0.0/33", "all,none", "weft.example.org"] {
            assert!(text.parse::<LocalNetwork>().is_err(), "{text}");
        }
    }
}
