//! Discovery on the local link: multicast DNS (RFC 6762) with service records (RFC 6763).
//!
//! An answer is only a hint. The handshake authenticates the account, wherever it answers.

use std::{
    net::{IpAddr, SocketAddr, SocketAddrV6},
    time::Duration,
};

use mdns_sd::{IfKind, ScopedIp, ServiceDaemon, ServiceEvent, ServiceInfo};
use tokio::time::{Instant, timeout_at};

use crate::{
    failure::{Exit, Failure},
    peers::uri::SOCKETS_MAX,
};

const SERVICE: &str = "_weft._udp.local.";
/// Key of the TXT record with the address of the account.
const ADDRESS_KEY: &str = "address";
/// Characters of the address that name instance and host. A whole address exceeds a DNS label.
const NAME_CHARS: usize = 32;
/// Duration of a search without an answer.
const SEARCH_TIME: Duration = Duration::from_secs(5);
/// Wait after the first answer. A responder delays its answer by up to 120 ms.
const FURTHER_ANSWERS_TIME: Duration = Duration::from_millis(150);

/// The thread that sends and answers queries. Dropping the value ends the thread.
pub(super) struct Daemon(ServiceDaemon);

impl Daemon {
    fn start() -> Result<Self, Failure> {
        ServiceDaemon::new().map(Self).map_err(failed)
    }

    /// Announces that `address` listens at `socket`, on the interfaces that the socket covers.
    pub(super) fn announce(address: &str, socket: SocketAddr) -> Result<Self, Failure> {
        let name = String::from_iter(address.chars().take(NAME_CHARS));
        let host = format!("{name}.local.");
        let properties = [(ADDRESS_KEY, address)];
        let fixed = Some(socket.ip()).filter(|ip| !ip.is_unspecified());
        let ips = fixed.as_slice();
        let service = ServiceInfo::new(SERVICE, &name, &host, ips, socket.port(), &properties[..]);
        let mut service = service.map_err(failed)?;
        service.set_interfaces(vec![match socket.ip() {
            ip if !ip.is_unspecified() => IfKind::Addr(ip),
            IpAddr::V4(_) => IfKind::IPv4,
            IpAddr::V6(_) => IfKind::IPv6,
        }]);
        let daemon = Self::start()?;
        let service = if fixed.is_some() { service } else { service.enable_addr_auto() };
        daemon.0.register(service).map_err(failed)?;
        Ok(daemon)
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // An error means that the thread has ended.
        let _ = self.0.shutdown();
    }
}

/// Returns the sockets that the local network announces for `address`.
pub(super) async fn search(address: &str) -> Result<Vec<SocketAddr>, Failure> {
    let daemon = Daemon::start()?;
    let events = daemon.0.browse(SERVICE).map_err(failed)?;
    let mut deadline = Instant::now() + SEARCH_TIME;
    let mut sockets = Vec::new();
    while let Ok(Ok(event)) = timeout_at(deadline, events.recv_async()).await {
        if let ServiceEvent::ServiceResolved(service) = event
            && service.get_property_val_str(ADDRESS_KEY) == Some(address)
        {
            deadline = deadline.min(Instant::now() + FURTHER_ANSWERS_TIME);
            for ip in service.get_addresses() {
                let socket = socket(ip, service.get_port());
                if sockets.len() < SOCKETS_MAX && !sockets.contains(&socket) {
                    sockets.push(socket);
                }
            }
        }
    }
    if sockets.is_empty() {
        let cause = format!("{address} did not answer on the local network");
        return Err(Failure::new(Exit::NotFound, cause)
            .next("run `weft peer listen --mdns` there, and allow UDP port 5353 on both hosts"));
    }
    Ok(sockets)
}

/// A link-local IPv6 address needs the interface on which the answer arrived.
fn socket(ip: &ScopedIp, port: u16) -> SocketAddr {
    match ip {
        ScopedIp::V6(ip) if ip.addr().is_unicast_link_local() => {
            SocketAddrV6::new(*ip.addr(), port, 0, ip.scope_id().index).into()
        }
        _ => SocketAddr::new(ip.to_ip_addr(), port),
    }
}

fn failed(error: mdns_sd::Error) -> Failure {
    Failure::failed(error)
        .during("cannot start multicast DNS")
        .next("omit --mdns, and connect to weft:ADDRESS@HOST:PORT")
}
