//! Hosts: the names and addresses at which other machines reach this one.

use std::{
    net::{IpAddr, Ipv6Addr},
    time::Duration,
};

use tokio::{net::lookup_host, time::timeout};
use weft_sdk::Error;
use weft_site_api::code::is_host;

use crate::sockets::has_ipv6;

/// Interfaces of containers and virtual machines. No sensor or partner reaches their addresses.
const VIRTUAL_PREFIXES: [&str; 4] = ["docker", "br-", "virbr", "podman"];

/// The table of IPv6 addresses on Linux. The unit of the service hides `/proc/net`.
const IPV6_TABLE: &str = "/proc/self/net/if_inet6";

/// Flags in that table: temporary (RFC 8981), in use by another machine, and deprecated.
const PASSING_FLAGS: u8 = 0x01 | 0x08 | 0x20;

/// Maximum length of a label in the DNS.
const LABEL_BYTES_MAX: usize = 63;

/// Longest delay of a start by the look-up of a new host.
const LOOKUP_TIME: Duration = Duration::from_secs(3);

/// An address of this machine.
pub(crate) struct MachineAddress {
    pub(crate) ip: IpAddr,
    is_virtual: bool,
}

impl MachineAddress {
    /// Containers bring new interfaces, and many providers change the IPv6 prefix each day.
    pub(crate) const fn is_lasting(&self) -> bool {
        match self.ip {
            IpAddr::V4(_) => !self.is_virtual,
            IpAddr::V6(ip) => !self.is_virtual && ip.is_unique_local(),
        }
    }

    /// Lower is better. More sensors have IPv4, and more partners reach a global IPv6 address.
    const fn rank(&self) -> u8 {
        match self.ip {
            _ if self.is_virtual => 4,
            IpAddr::V4(ip) if ip.is_link_local() => 3,
            IpAddr::V4(_) => 0,
            IpAddr::V6(ip) if ip.is_unique_local() => 2,
            IpAddr::V6(_) => 1,
        }
    }
}

/// The addresses of the active interfaces that are worth telling others, the best one first.
pub(crate) fn machine_addresses() -> Vec<MachineAddress> {
    let passing = passing_addresses(&weft_durable::read_text(IPV6_TABLE).unwrap_or_default());
    let mut addresses = Vec::new();
    for interface in if_addrs::get_if_addrs().unwrap_or_default() {
        let is_usable = match interface.ip() {
            IpAddr::V4(_) => true,
            IpAddr::V6(ip) => !ip.is_unicast_link_local() && !passing.contains(&ip) && has_ipv6(),
        };
        if is_usable && interface.is_oper_up() && !interface.is_loopback() {
            let is_virtual = VIRTUAL_PREFIXES.iter().any(|start| interface.name.starts_with(start));
            addresses.push(MachineAddress { ip: interface.ip(), is_virtual });
        }
    }
    addresses.sort_by_key(MachineAddress::rank);
    addresses
}

/// The addresses at which other machines reach this one, the best one first.
pub fn lan_addresses() -> Vec<IpAddr> {
    machine_addresses().into_iter().map(|address| address.ip).collect()
}

fn passing_addresses(table: &str) -> Vec<Ipv6Addr> {
    let parse = |line: &str| {
        let mut columns = line.split_whitespace();
        let address = u128::from_str_radix(columns.next()?, 16).ok()?;
        let flags = u8::from_str_radix(columns.nth(3)?, 16).ok()?;
        (flags & PASSING_FLAGS != 0).then(|| Ipv6Addr::from_bits(address))
    };
    table.lines().filter_map(parse).collect()
}

/// Up to `most` hosts of this machine, which begin with `chosen`.
pub(crate) fn own_hosts(chosen: Option<&String>, most: usize) -> Vec<String> {
    let own = lan_addresses().into_iter().map(|address| address.to_string());
    let others = own.filter(|host| Some(host) != chosen);
    let hosts = chosen.cloned().into_iter().chain(others).collect();
    shorten(hosts, most, |host| host.parse().ok())
}

/// Keeps the first `most` items. The last place goes to an IP version that would be missing.
pub(crate) fn shorten<T>(
    mut items: Vec<T>,
    most: usize,
    ip_of: impl Fn(&T) -> Option<IpAddr>,
) -> Vec<T> {
    let rest = items.split_off(most.min(items.len()));
    let is_ipv6 = |item: &T| ip_of(item).map(|ip| ip.is_ipv6());
    let kept = Vec::from_iter(items.iter().filter_map(is_ipv6));
    let is_missing = |item: &T| is_ipv6(item).is_some_and(|version| !kept.contains(&version));
    if let Some(missing) = rest.into_iter().find(is_missing)
        && let Some(last) = items.last_mut()
    {
        *last = missing;
    }
    items
}

/// Returns a host for this site in its usual spelling. Refuses one that no client can reach.
pub(crate) fn parse_host(text: &str) -> Result<String, Error> {
    let host = parse_remote_host(text)?;
    if host.parse::<Ipv6Addr>().is_ok() && !has_ipv6() {
        return Err(Error::usage(format!("invalid host {text:?}"))
            .next("this machine has no IPv6; write a name or an IPv4 address"));
    }
    Ok(host)
}

/// Finds a mistyped name. It is no refusal, because a name can get its record later, or have one
/// only outside of this network.
pub(crate) async fn unresolved_warning(host: &str) -> Option<String> {
    let is_resolved = matches!(timeout(LOOKUP_TIME, lookup_host((host, 0))).await, Ok(Ok(_)));
    (!is_resolved).then(|| {
        format!(
            "warning: this machine finds no address for {host}, which tickets and links name; \
             check its DNS record, or correct it with `weft up --host NAME`"
        )
    })
}

/// As [`parse_host`], for a host that can be another machine.
pub(crate) fn parse_remote_host(text: &str) -> Result<String, Error> {
    let invalid = |next: &str| Error::usage(format!("invalid host {text:?}")).next(next);
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let Ok(ip) = bare.parse().map(|ip: IpAddr| ip.to_canonical()) else {
        if is_name(text) {
            return Ok(text.to_owned());
        }
        return Err(invalid("write a name or an IP address, without a scheme and a port"));
    };
    let is_unicast = match ip {
        IpAddr::V4(ip) => !ip.is_broadcast(),
        // Such an address needs the name of an interface, which differs on each machine.
        IpAddr::V6(ip) => !ip.is_unicast_link_local(),
    };
    if !is_unicast || ip.is_unspecified() || ip.is_multicast() {
        return Err(invalid("write an address at which other machines reach this one"));
    }
    Ok(ip.to_string())
}

/// Whether TLS clients accept `text` as a name. They take a last label of digits for an address.
fn is_name(text: &str) -> bool {
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let name = text.strip_suffix('.').unwrap_or(text);
    let last = name.rsplit('.').next().unwrap_or(name);
    is_host(text) && name.split('.').all(is_label) && !last.bytes().all(|it| it.is_ascii_digit())
}

/// The name of this machine, without its domain.
pub(crate) fn machine_name() -> Option<String> {
    let name = gethostname::gethostname().into_string().ok()?;
    Some(name.split('.').next()?.to_ascii_lowercase()).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_host_that_no_client_can_reach_is_refused() {
        for host in ["farm", "Farm.example.org", "farm.example.org.", "3com.net", "192.0.2.1"] {
            assert_eq!(parse_host(host).unwrap(), host);
        }
        assert_eq!(parse_host("[::ffff:192.0.2.1]").unwrap(), "192.0.2.1");
        assert_eq!(parse_host("[2001:DB8:0::1]").ok(), has_ipv6().then(|| "2001:db8::1".into()));
        let names = ["", ".", "a..b", "-a", "a b", "a:80", "https://a", "[a]", "10.0.0.256", "7"];
        let addresses = ["0.0.0.0", "::", "255.255.255.255", "224.0.0.1", "ff02::1", "fe80::1"];
        for host in names.into_iter().chain(addresses) {
            assert!(parse_host(host).is_err(), "{host}");
        }
    }

    #[tokio::test]
    async fn only_a_host_without_an_address_gets_a_warning() {
        assert_eq!(unresolved_warning("192.0.2.1").await, None);
        // No name server is asked for a name with an empty label.
        assert!(unresolved_warning("farm..invalid").await.unwrap().contains("farm..invalid"));
    }

    #[test]
    fn temporary_and_deprecated_addresses_are_passing() {
        let table = "20010db8000000000000000000000001 02 40 00 00     eth0\n\
                     20010db8000000000000000000000002 02 40 00 01     eth0\n\
                     20010db8000000000000000000000003 02 40 00 a0     eth0\n\
                     20010db8000000000000000000000004 02 40 00 82     eth0\n";
        let passing = Vec::from_iter(passing_addresses(table).iter().map(ToString::to_string));
        assert_eq!(passing, ["2001:db8::2", "2001:db8::3"]);
    }

    proptest! {
        #[test]
        fn a_short_list_keeps_its_start_and_both_versions(all: Vec<IpAddr>, most in 2..6_usize) {
            let kept = shorten(all.clone(), most, |ip| Some(*ip));
            prop_assert_eq!(kept.len(), all.len().min(most));
            prop_assert!(kept.iter().zip(&all).take(most - 1).all(|(kept, given)| kept == given));
            for has_version in [IpAddr::is_ipv4, IpAddr::is_ipv6] {
                prop_assert_eq!(kept.iter().any(has_version), all.iter().any(has_version));
            }
        }
    }
}
