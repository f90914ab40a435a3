//! Advertised host: the name or IP address at which partners reach a company.
//!
//! Each address that is printed or published for another machine comes from an [`Advertiser`].
//!
//! Invariants: a socket on loopback gives a warning, unless the whole network is on this machine.
//! Only services that authenticate and encrypt listen for partners without being told to.

mod host;
#[cfg(test)]
mod tests;

use std::{
    env,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::LazyLock,
    time::Duration,
};

use weft_client::host::{DEFAULT_NODES, FixedPeer, NodeClient, market::SellerEndpoint};
use weft_core::{address::NetworkKind, market::terms::REACH_MAX, message::PeerAddress};
use weft_text::format::quote;

use self::host::{is_local, is_local_ip};
use crate::{
    Error, Notes,
    argument::{ADVERTISE, LISTEN},
    files::contexts,
    site::{SiteClient, api::SiteStatus},
};

pub use self::host::Host;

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
pub fn saved_host() -> Result<Option<String>, Error> {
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
        let status = SiteClient::blocking(async |site| site.get::<SiteStatus>(&["status"]).await);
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
    pub async fn open_seller(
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
