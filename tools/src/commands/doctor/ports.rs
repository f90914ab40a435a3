//! Checks of listen addresses for `weft doctor`, on behalf of a stopped node.

use std::{
    io::{self, ErrorKind},
    net::{SocketAddr, TcpListener, UdpSocket},
};

use weft_node::{Config, config::Readers};

use super::Finding;

pub(super) fn look(config: &Config) -> Vec<Finding> {
    let api = config.api.listen;
    let p2p = config.p2p.listen;
    vec![
        port("API port", api, "api.listen", TcpListener::bind(api).map(drop)),
        exposure(api, config.api.readers),
        port("UDP port", p2p, "p2p.listen", UdpSocket::bind(p2p).map(drop)),
        reach(config),
    ]
}

/// Reports why an address cannot be bound; each cause has its own next step.
fn port(name: &'static str, at: SocketAddr, setting: &str, bound: io::Result<()>) -> Finding {
    let Err(error) = bound else { return Finding::fine(name, format!("{at} is free")) };
    let number = at.port();
    let (cause, next) = match error.kind() {
        ErrorKind::AddrInUse => {
            let how = if setting == "p2p.listen" { "ulpn" } else { "tlpn" };
            let next = format!(
                "`ss -{how} sport = :{number}` shows the program: stop it, or set another port \
                 with {setting}"
            );
            ("is in use by another program".to_owned(), next)
        }
        ErrorKind::PermissionDenied => {
            let next = format!(
                "set a port above 1023 with {setting}, or grant the right in the systemd unit: \
                 AmbientCapabilities=CAP_NET_BIND_SERVICE"
            );
            ("requires rights that this user does not have".to_owned(), next)
        }
        ErrorKind::AddrNotAvailable => {
            let next = format!(
                "set {setting} to 0.0.0.0 or to an address that `ip address` lists, and \
                 p2p.advertise to the address that peers connect to"
            );
            ("is not an address of this machine".to_owned(), next)
        }
        _ => (format!("cannot be used: {error}"), format!("set another address with {setting}")),
    };
    Finding::wrong(name, format!("{at} {cause}"), next)
}

/// Reports an API that other machines can reach. Not a problem, since it may be intended.
fn exposure(api: SocketAddr, readers: Readers) -> Finding {
    if api.ip().is_loopback() {
        return Finding::fine("API reach", "this machine only");
    }
    let detail = match readers {
        Readers::Open => format!("{api} lets other machines read everything; see api.readers"),
        Readers::Tokens => format!("{api} accepts reader tokens without encryption; prefer HTTPS"),
    };
    Finding::fine("API reach", detail)
}

/// Checks whether configured peers on other machines can reach this node.
fn reach(config: &Config) -> Finding {
    let listen = config.p2p.listen;
    let is_far = |host: &str| host != "localhost" && host.parse().is_ok_and(|ip| !is_here(ip));
    let far = config.p2p.peers.iter().find(|peer| is_far(&peer.host));
    if let (true, Some(peer)) = (listen.ip().is_loopback(), far) {
        let detail =
            format!("{listen} accepts only this machine, but peer {} is on another one", peer.host);
        return Finding::wrong("UDP reach", detail, "set p2p.listen to 0.0.0.0:PORT");
    }
    if listen.ip().is_loopback() {
        return Finding::fine("UDP reach", "this machine only");
    }
    let port = config.p2p.advertise.map_or(listen.port(), |address| address.port());
    Finding::fine("UDP reach", format!("peers connect to UDP port {port}: open it in the firewall"))
}

fn is_here(ip: std::net::IpAddr) -> bool {
    ip.is_loopback()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bind_error_has_its_own_next_step() {
        let at = SocketAddr::from(([127, 0, 0, 1], 80));
        let of = |kind| port("API port", at, "api.listen", Err(io::Error::from(kind)));
        let next = |kind| of(kind).next.unwrap();
        assert!(port("API port", at, "api.listen", Ok(())).ok);
        assert!(next(ErrorKind::AddrInUse).starts_with("`ss -tlpn sport = :80`"));
        assert!(next(ErrorKind::PermissionDenied).contains("above 1023 with api.listen"));
        assert!(next(ErrorKind::AddrNotAvailable).contains("`ip address`"));
        assert!(!of(ErrorKind::Other).ok);
    }

    #[test]
    fn reports_a_taken_port() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut config = Config::default();
        config.api.listen = taken.local_addr().unwrap();
        config.p2p.listen = SocketAddr::from(([127, 0, 0, 1], 0));
        let wrong = |config: &Config| -> Vec<&'static str> {
            look(config).iter().filter(|finding| !finding.ok).map(|found| found.name).collect()
        };
        assert_eq!(wrong(&config), ["API port"]);
        drop(taken);
        assert_eq!(wrong(&config), [""; 0]);
    }

    #[test]
    fn reports_an_unreachable_listen_address() {
        let mut config = Config::default();
        let id = "ab".repeat(32);
        config.p2p.peers = vec![format!("{id}@10.1.2.3:4810").parse().unwrap()];
        assert!(reach(&config).ok);
        config.p2p.listen = SocketAddr::from(([127, 0, 0, 1], 4810));
        assert!(!reach(&config).ok);
        config.p2p.peers = vec![format!("{id}@127.0.0.1:4810").parse().unwrap()];
        assert!(reach(&config).ok);
    }
}
