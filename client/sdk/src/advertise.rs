//! Advertised host: the name or IP address at which partners reach a company.
//!
//! Each address that is printed or published for another machine comes from an [`Advertiser`].
//!
//! Invariants: a socket on loopback gives a warning, unless the whole network is on this machine.
//! Only services that authenticate and encrypt listen for partners without being told to.

use std::{
    env, fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    str::FromStr,
    sync::LazyLock,
    time::Duration,
};

use tokio::net::lookup_host;
use weft_api::{DEFAULT_NODES, FixedPeer, NodeClient};
use weft_core::{address::NetworkKind, market::terms::REACH_MAX, message::PeerAddress};
use weft_readings::SellerEndpoint;
use weft_site_api::api::SiteStatus;
use weft_text::{
    argument::{ADVERTISE, LISTEN},
    format::quote,
};

use crate::{Error, Notes, files::contexts, site::finder};

/// Variable with the advertised host. It wins over the context.
pub const VARIABLE: &str = "WEFT_ADVERTISE";

/// Socket of a seller without an advertised host.
const SELLER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 4812);

/// Longest wait for a node whose answer only improves a text.
pub const PROBE_TIME: Duration = Duration::from_secs(2);

/// The steps that set the advertised host, without and with a site on this machine.
const SET_HOST: &str = "save the name or IP address of this machine with `weft context save NAME \
                        --advertise HOST`, or set WEFT_ADVERTISE";
const SET_SITE_HOST: &str = "start the site with `weft up --host HOST`, or set WEFT_ADVERTISE";

/// Maximum length of a name in the DNS.
const NAME_BYTES_MAX: usize = 253;

/// Selects the sockets of services, and their addresses for partners.
#[derive(Clone, Debug)]
pub struct Advertiser {
    /// Never a local host.
    host: Option<Host>,
    /// Whether partners can be on other machines.
    is_real: bool,
    notes: Notes,
}

/// The text of the variable, or else of the context.
pub(crate) fn saved_host() -> Result<Option<String>, Error> {
    match env::var(VARIABLE) {
        Ok(text) if !text.is_empty() => Ok(Some(text)),
        _ => Ok(contexts::active()?.advertise.clone()),
    }
}

/// The URL of the context's site, if that site runs on this machine.
fn local_site() -> Option<&'static str> {
    let (url, _) = contexts::active().ok()?.site()?;
    is_local(UrlParts::of(url).host).then_some(url)
}

/// The host of the site on this machine, if `url` is that site. Blocks for one request.
pub(crate) fn site_host(url: &str) -> Option<&'static str> {
    static HOST: LazyLock<Option<String>> = LazyLock::new(|| {
        let status = finder::ask_site(async |site| site.get::<SiteStatus>(&["status"]).await);
        status.ok()?.hosts.into_iter().next()
    });
    if local_site() == Some(url) { HOST.as_deref() } else { None }
}

fn set_host() -> &'static str {
    if local_site().is_some() { SET_SITE_HOST } else { SET_HOST }
}

impl Advertiser {
    /// An advertiser for the network of `node`, with the host of the variable or the context.
    pub fn saved(node: &NodeClient, kind: NetworkKind, notes: Notes) -> Result<Self, Error> {
        Self::new(saved_host()?.as_deref(), node, kind, notes)
    }

    /// An advertiser for the network of `node`. Only a site on this machine gets a request, for
    /// its host.
    pub fn new(
        host: Option<&str>,
        node: &NodeClient,
        kind: NetworkKind,
        notes: Notes,
    ) -> Result<Self, Error> {
        let is_far = !is_local(UrlParts::of(node.url()).host);
        let host = host.or_else(|| site_host(node.url()));
        Self::without_node(host, is_far || kind == NetworkKind::Public, notes)
    }

    /// Like [`Self::saved`], for a program that uses no node.
    pub fn offline(kind: NetworkKind, notes: Notes) -> Result<Self, Error> {
        Self::without_node(saved_host()?.as_deref(), kind == NetworkKind::Public, notes)
    }

    pub(crate) fn without_node(
        host: Option<&str>,
        is_real: bool,
        notes: Notes,
    ) -> Result<Self, Error> {
        let parse = |text: &str| {
            text.parse::<Host>().map_err(|rule| {
                Error::usage(format!("invalid advertised host {text:?}: {rule}")).next(set_host())
            })
        };
        let host = host.map(parse).transpose()?.filter(|host| !host.is_local());
        Ok(Self { is_real: is_real || host.is_some(), host, notes })
    }

    /// The same host, for a network of `kind`.
    pub(crate) fn on_network(self, kind: NetworkKind) -> Self {
        Self { is_real: self.is_real || kind == NetworkKind::Public, ..self }
    }

    /// Without an advertised host, uses `host`, at which the user reaches the service.
    pub(crate) fn or_host(&self, host: &str) -> Self {
        let host =
            self.host.clone().or_else(|| host.parse().ok().filter(|it: &Host| !it.is_local()));
        Self { is_real: self.is_real || host.is_some(), host, notes: self.notes }
    }

    /// The advertised host, as a URL has it.
    pub(crate) fn host(&self) -> Option<&str> {
        self.host.as_ref().map(|host| host.0.as_str())
    }

    /// Whether partners can be on other machines.
    pub const fn is_real(&self) -> bool {
        self.is_real
    }

    /// The socket of a service whose operator names none. With an advertised host it has all
    /// interfaces, because the address of a host behind NAT belongs to the router.
    pub async fn listen(&self, default: SocketAddr) -> SocketAddr {
        let Some(host) = &self.host else { return default };
        any_interface(&host.resolve(default.port()).await, default.port())
    }

    /// The host and the port at which partners reach `service`. Warns if they cannot; `remedy` is
    /// the step that changes the socket to its argument.
    pub fn place(
        &self,
        service: &str,
        listen: SocketAddr,
        remedy: impl FnOnce(SocketAddr) -> String,
    ) -> (String, u16) {
        let lacks_ipv6 = listen.is_ipv4() && self.host.as_ref().is_some_and(Host::is_ipv6);
        let mut steps = Vec::new();
        if self.host.is_none() && is_local_ip(listen.ip()) {
            steps.push(set_host().to_owned());
        }
        if listen.ip().to_canonical().is_loopback() || lacks_ipv6 {
            let any = if lacks_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { ANY_IPV4 };
            steps.push(remedy(SocketAddr::new(any, listen.port())));
        }
        if self.is_real && !steps.is_empty() {
            self.notes.note(&format!(
                "warning: partners on other machines cannot reach the {service} at {listen}; {}",
                steps.join("; then ")
            ));
        }
        let host = match (&self.host, listen.ip()) {
            (Some(host), _) => host.to_string(),
            (None, ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.to_string(),
            (None, IpAddr::V6(ip)) => format!("[{ip}]"),
            (None, ip) => ip.to_string(),
        };
        (host, listen.port())
    }

    /// The reader endpoint of a gateway, from its id and its socket.
    pub fn reader_endpoint(&self, PeerAddress { id, address }: PeerAddress) -> FixedPeer {
        let remedy = |any| format!("run `weft device endpoint --listen {}`", quote(any));
        let (host, port) = self.place("reader endpoint", address, remedy);
        FixedPeer { id, host, port }
    }

    /// Opens the socket of a seller. Its offer gets `addresses`, or else those of the advertised
    /// host, because an offer cannot contain a name.
    pub(crate) async fn open_seller(
        &self,
        listen: Option<SocketAddr>,
        addresses: &[SocketAddr],
        seed: [u8; 32],
    ) -> Result<SellerEndpoint, Error> {
        let is_far = |address: &SocketAddr| !is_local_ip(address.ip());
        let listen = match listen {
            Some(listen) => listen,
            None if addresses.iter().any(is_far) => any_interface(addresses, SELLER.port()),
            None if addresses.is_empty() => self.listen(SELLER).await,
            None => SELLER,
        };
        if listen.ip().is_unspecified() && addresses.is_empty() && self.host.is_none() {
            let cause = format!("buyers cannot connect to the unspecified address {listen}");
            let next = format!("{}, or pass {ADVERTISE:#}", set_host());
            return Err(Error::usage(cause).next(next));
        }
        let mut endpoint = SellerEndpoint::open(listen, addresses.to_vec(), seed).await?;
        let Some(&first) = endpoint.addresses.first() else { return Ok(endpoint) };
        if addresses.is_empty() {
            endpoint.addresses = self.offer_addresses(first).await?;
        } else if self.is_real && !addresses.iter().any(is_far) {
            self.notes.note(&format!(
                "warning: partners on other machines cannot reach the seller at {first}; correct \
                 {ADVERTISE}"
            ));
        }
        Ok(endpoint)
    }

    /// The addresses of a seller with the socket `bound`.
    async fn offer_addresses(&self, bound: SocketAddr) -> Result<Vec<SocketAddr>, Error> {
        let mut addresses = vec![bound];
        if let Some(host) = &self.host {
            addresses = host.resolve(bound.port()).await;
            addresses.retain(|address| address.is_ipv4() || bound.is_ipv6());
            addresses.truncate(REACH_MAX);
            if addresses.is_empty() {
                let cause = format!("the advertised host {host} has no address for {bound}");
                return Err(Error::usage(cause)
                    .next(format!("check the name and {LISTEN}, or pass {ADVERTISE:#}")));
            }
        }
        self.place("seller", bound, |_| format!("start the seller without {LISTEN}"));
        Ok(addresses)
    }

    /// A URL of this machine with the advertised host; `None` without a host, or for another URL.
    pub fn url(&self, local: &str) -> Option<String> {
        let parts = UrlParts::of(local);
        let host = self.host.as_ref().filter(|_| is_local(parts.host))?;
        Some(format!("{}://{host}{}", parts.scheme, parts.rest))
    }

    /// Completes a command line for a partner by `--node`, if the partner can reach `node`.
    pub async fn with_node(&self, node: &NodeClient, line: &str) -> String {
        match self.node_url(node).await {
            Some(url) => format!("{line} --node {}", quote(url)),
            None => line.to_owned(),
        }
    }

    async fn node_url(&self, node: &NodeClient) -> Option<String> {
        let url = without_login(node.url());
        if !self.is_real || !is_local(UrlParts::of(&url).host) {
            return Some(url).filter(|url| !DEFAULT_NODES.split(',').any(|known| known == url));
        }
        if let Some(advertised) = self.url(&url)
            && is_same_network(node, &advertised).await
        {
            return Some(advertised);
        }
        self.notes.note(&format!(
            "warning: the line names no node, because partners cannot reach {url}; they use their \
             own node, or you select yours by the URL that they reach"
        ));
        None
    }
}

const ANY_IPV4: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The socket that receives the packets to all `addresses`. One for IPv6 also accepts IPv4.
fn any_interface(addresses: &[SocketAddr], port: u16) -> SocketAddr {
    let needs_ipv6 = addresses.iter().any(SocketAddr::is_ipv6);
    SocketAddr::new(if needs_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { ANY_IPV4 }, port)
}

async fn is_same_network(node: &NodeClient, url: &str) -> bool {
    let Ok(other) = NodeClient::new(url) else { return false };
    let Ok(own) = node.status().await else { return false };
    other.genesis_of_each(PROBE_TIME).await.iter().any(|(_, id)| *id == Some(own.genesis))
}

/// Removes user name and password from the URL of a client.
pub fn without_login(url: &str) -> String {
    let UrlParts { scheme, host, rest } = UrlParts::of(url);
    format!("{scheme}://{host}{rest}")
}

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
    async fn resolve(&self, port: u16) -> Vec<SocketAddr> {
        let found = lookup_host(format!("{self}:{port}")).await.into_iter().flatten();
        let mut addresses = Vec::from_iter(found.filter(|address| !is_local_ip(address.ip())));
        addresses.sort_unstable();
        addresses.dedup();
        addresses
    }
}

/// Whether a name or an IP address leads only to the machine that uses it.
fn is_local(host: &str) -> bool {
    let name = host.trim_end_matches('.');
    parse_ip(host).map_or(name == "localhost" || name.ends_with(".localhost"), is_local_ip)
}

fn is_local_ip(ip: IpAddr) -> bool {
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

/// A normalized URL without its login.
struct UrlParts<'a> {
    scheme: &'a str,
    host: &'a str,
    /// Port and path.
    rest: &'a str,
}

impl<'a> UrlParts<'a> {
    fn of(url: &'a str) -> Self {
        let (scheme, place) = url.split_once("://").unwrap_or(("http", url));
        let authority = place.split('/').next().unwrap_or(place);
        let place = authority.rfind('@').map_or(place, |at| place.split_at(at + 1).1);
        let end = if place.starts_with('[') {
            place.find(']').map(|bracket| bracket + 1)
        } else {
            place.find([':', '/'])
        };
        let (host, rest) = place.split_at(end.unwrap_or(place.len()));
        Self { scheme, host, rest }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use weft_core::digest::NodeId;

    use super::*;
    use crate::Note;

    const LOCAL: &str = "http://127.0.0.1:4811";

    thread_local!(static NOTES: RefCell<String> = const { RefCell::new(String::new()) });

    fn advertiser(host: Option<&str>, node: &str, kind: NetworkKind) -> Advertiser {
        fn keep(note: Note<'_>) {
            NOTES.with_borrow_mut(|notes| notes.push_str(note.text));
        }
        Advertiser::new(host, &NodeClient::new(node).unwrap(), kind, Notes::to(&keep)).unwrap()
    }

    #[test]
    fn an_endpoint_that_partners_cannot_reach_warns_on_a_real_network() {
        use NetworkKind::{Public, Test};
        for (host, node, kind, listen, place, step) in [
            (None, LOCAL, Test, "127.0.0.1:7", "127.0.0.1:7", None),
            (None, LOCAL, Public, "127.0.0.1:7", "127.0.0.1:7", Some("--listen 0.0.0.0:7")),
            (None, "http://a.example", Test, "0.0.0.0:7", "127.0.0.1:7", Some("--advertise")),
            (None, LOCAL, Public, "192.0.2.1:7", "192.0.2.1:7", None),
            (Some("localhost"), LOCAL, Public, "[::]:7", "127.0.0.1:7", Some("--advertise")),
            (Some("A.example"), LOCAL, Test, "10.0.0.1:7", "a.example:7", None),
            (Some("a.example"), LOCAL, Test, "127.0.0.1:7", "a.example:7", Some("0.0.0.0:7")),
            (Some("fd00::1"), LOCAL, Test, "0.0.0.0:7", "[fd00::1]:7", Some("'[::]:7'")),
            (Some("fd00::1"), LOCAL, Public, "[::]:7", "[fd00::1]:7", None),
        ] {
            let socket = PeerAddress { id: NodeId([7; 32]), address: listen.parse().unwrap() };
            let endpoint = advertiser(host, node, kind).reader_endpoint(socket);
            assert_eq!(format!("{}:{}", endpoint.host, endpoint.port), place);
            let notes = NOTES.take();
            assert!(
                step.map_or(notes.is_empty(), |step| notes.contains(step)),
                "{listen}: {notes}"
            );
        }
    }

    #[tokio::test]
    async fn services_listen_in_the_family_of_the_host() {
        for (host, listen) in [
            (None, "127.0.0.1:4812"),
            (Some("192.0.2.1"), "0.0.0.0:4812"),
            (Some("fd00::1"), "[::]:4812"),
        ] {
            let advertiser = advertiser(host, LOCAL, NetworkKind::Public);
            assert_eq!(advertiser.listen(SELLER).await.to_string(), listen);
        }
    }

    #[tokio::test]
    async fn an_offer_has_the_advertised_address_with_the_port_of_the_socket() {
        let bound = "0.0.0.0:7".parse().unwrap();
        let behind_nat = advertiser(Some("192.0.2.1"), LOCAL, NetworkKind::Public);
        assert_eq!(
            behind_nat.offer_addresses(bound).await.unwrap(),
            ["192.0.2.1:7".parse().unwrap()]
        );
        let without_ipv4 = advertiser(Some("fd00::1"), LOCAL, NetworkKind::Test);
        assert!(without_ipv4.offer_addresses(bound).await.is_err());
    }

    #[tokio::test]
    async fn a_line_has_no_password_and_no_node_that_is_local_to_its_sender() {
        for (url, kind, line) in [
            (
                "https://u:secret@a.example/b@c",
                NetworkKind::Public,
                "x --node https://a.example/b@c",
            ),
            ("http://[fd00::1]:7", NetworkKind::Public, "x --node 'http://[fd00::1]:7'"),
            ("http://127.0.0.1:7", NetworkKind::Test, "x --node http://127.0.0.1:7"),
            (LOCAL, NetworkKind::Test, "x"),
            ("http://[::1]:7", NetworkKind::Public, "x"),
        ] {
            let node = NodeClient::new(url).unwrap();
            assert_eq!(advertiser(None, url, kind).with_node(&node, "x").await, line);
        }
        assert!(NOTES.take().contains("partners cannot reach http://[::1]:7"));
    }
}
