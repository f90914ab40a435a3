//! Hosts: the names and addresses at which other machines reach this one.

use std::net::IpAddr;

/// Interfaces of containers and virtual machines. No sensor or partner reaches their addresses.
const VIRTUAL_PREFIXES: [&str; 4] = ["docker", "br-", "virbr", "podman"];

/// The IPv4 addresses of the active interfaces, those of real ones first.
pub fn lan_addresses() -> Vec<IpAddr> {
    let mut interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    interfaces.retain(|it| it.is_oper_up() && !it.is_loopback() && it.ip().is_ipv4());
    interfaces.sort_by_key(|it| VIRTUAL_PREFIXES.iter().any(|start| it.name.starts_with(start)));
    interfaces.iter().map(if_addrs::Interface::ip).collect()
}

/// The name of this machine, without its domain.
pub(crate) fn machine_name() -> Option<String> {
    let stored = weft_durable::read_text("/etc/hostname").ok();
    let name = stored.or_else(|| std::env::var("COMPUTERNAME").ok())?;
    Some(name.trim().split('.').next()?.to_ascii_lowercase()).filter(|name| !name.is_empty())
}
