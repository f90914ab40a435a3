//! Reach checks for `weft doctor`: the ports that members reach, and the names of the certificates.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use weft_api::{Authorities, GatewayClient, SiteRequest};
use weft_sdk::Error;
use weft_site_api::{api::SitePorts, code::fingerprint};

use crate::{
    folder::Folder,
    members::{Member, Port, PortAnswer, PortRequest, check_ports},
    public_url::{self, PublicUrl},
    settings::SiteSettings,
    site::Site,
    tls,
};

/// Members that one check asks.
const MEMBERS_MAX: usize = 4;

/// Longest wait for an answer at the public URL.
const URL_TIME: Duration = Duration::from_secs(4);

/// Answer of `POST /reach-checks`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ReachReport {
    pub ports: Vec<ReachFinding>,
    pub certificates: Vec<ReachFinding>,
}

#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ReachFinding {
    pub detail: String,
    /// The next step, if the finding needs the owner.
    pub next: Option<String>,
}

pub(crate) async fn check(site: &Site) -> Result<ReachReport, Error> {
    let settings = site.settings()?;
    let authority = fingerprint(&tls::read_authority(&site.plan.folder)?);
    let (ports, of_url) =
        tokio::join!(ask_members(site, settings, authority), check_url(settings, authority));
    let mut certificates = check_names(&site.plan.folder, settings, &site.hosts());
    certificates.extend(of_url);
    Ok(ReachReport { ports, certificates })
}

async fn ask_members(
    site: &Site,
    settings: &SiteSettings,
    authority: [u8; 32],
) -> Vec<ReachFinding> {
    let hosts = match &settings.host {
        Some(host) => vec![host.clone()],
        None => [site.hosts(), Vec::from_iter(site.access.get().hosts.iter().cloned())].concat(),
    };
    let seller = running_seller(site).await;
    let ports = SitePorts { buyers: seller.map(|(port, _)| port), ..settings.ports };
    let request = PortRequest { hosts, https: ports.https, authority, seller };
    let wanted = request.ports();

    let roster = site.members.roster();
    let is_connected = |member: &&Member| site.network.is_connected(member);
    let members: Vec<&Member> = roster.admitted().filter(is_connected).take(MEMBERS_MAX).collect();
    if members.is_empty() {
        return vec![fine(format!("no connected member can try {}", list(&wanted, ports)))];
    }
    let mut checks = Vec::new();
    for member in &members {
        checks.push(check_ports(&site.network, member, &request));
    }
    let answers = join_all(checks).await;
    let expectation = Expectation { wanted, ports, is_public: settings.host.is_some() };
    members.iter().zip(answers).map(|(it, answer)| expectation.assess(&it.name, answer)).collect()
}

/// The port and the endpoint id of the seller.
async fn running_seller(site: &Site) -> Option<(u16, [u8; 32])> {
    let port = site.sales.progress.borrow().port?;
    let id = site.sales.any_offer()?.parse().ok()?;
    let listed = site.node_client().offer(id).await.ok()?;
    Some((port, listed.offer.endpoint.0))
}

struct Expectation {
    wanted: BTreeSet<Port>,
    ports: SitePorts,
    /// Whether the owner has named a host. A site without one may need no open port.
    is_public: bool,
}

impl Expectation {
    fn assess(&self, member: &str, answer: Option<PortAnswer>) -> ReachFinding {
        let Some(PortAnswer { host, reached }) = answer else {
            return fine(format!("{member} has not tried the ports; it may be busy, or older"));
        };
        let missing = &self.wanted - &reached;
        let open = list(&(&self.wanted & &reached), self.ports);
        let closed = list(&missing, self.ports);
        if missing.is_empty() {
            return fine(format!("{member} reaches {host} at {open}"));
        }
        let detail = if missing == self.wanted {
            format!("{member} does not reach {host} at {closed}")
        } else {
            format!("{member} reaches {host} at {open}, but not at {closed}")
        };
        if !self.is_public {
            return fine(format!("{detail}; a site that only follows and reads needs no port"));
        }
        let next = format!("forward {closed} to this machine, and check each firewall on the way");
        ReachFinding { detail, next: Some(next) }
    }
}

/// Such as `TCP 4883 and UDP 4882, 4884`.
fn list(chosen: &BTreeSet<Port>, ports: SitePorts) -> String {
    let mut tcp = Vec::new();
    let mut udp = Vec::new();
    for port in chosen {
        match port {
            Port::Https => tcp.push(ports.https),
            Port::BuyersTcp => tcp.extend(ports.buyers),
            Port::Peers => udp.push(ports.peers),
            Port::Readers => udp.push(ports.readers),
            Port::BuyersUdp => udp.extend(ports.buyers),
        }
    }
    let mut parts = Vec::new();
    for (transport, numbers) in [("TCP", tcp), ("UDP", udp)] {
        if !numbers.is_empty() {
            let numbers = Vec::from_iter(numbers.iter().map(u16::to_string));
            parts.push(format!("{transport} {}", numbers.join(", ")));
        }
    }
    parts.join(" and ")
}

/// Compares the certificates of the site's own ports with the `hosts` that it prints.
fn check_names(folder: &Folder, settings: &SiteSettings, hosts: &[String]) -> Vec<ReachFinding> {
    let mut findings = Vec::new();
    let supplied = tls::supplied(folder, settings).map(|files| tls::try_supplied(&files));
    let url = settings.public_url();
    let mut named = settings.host.as_deref().or_else(|| url.as_ref().map(PublicUrl::host));
    let mut hosts = hosts.to_vec();
    if let Some(Err(_)) = supplied {
        // An unusable certificate has a warning of its own, and may still serve the public name.
        hosts.retain(|host| Some(host.as_str()) != named);
    }
    if let Some(Ok(supplied)) = supplied {
        named = named.or_else(|| hosts.first().map(String::as_str));
        let named = named.unwrap_or_default();
        findings.push(if supplied.covers(named) {
            fine(format!("the supplied certificate fits {named}"))
        } else {
            let detail = format!("the supplied certificate does not fit {named}");
            let next = "supply one for that name, or pass its name with `weft up --host NAME`";
            ReachFinding { detail, next: Some(next.to_owned()) }
        });
        hosts.retain(|host| !supplied.covers(host));
    }
    let (covered, missing): (Vec<_>, Vec<_>) =
        hosts.into_iter().partition(|host| tls::own_covers(folder, host));
    if !covered.is_empty() {
        let hosts = covered.join(", ");
        findings.push(fine(format!("the site's own certificate fits {hosts}; browsers warn once")));
    }
    if !missing.is_empty() {
        let detail = format!("no certificate fits {}", missing.join(", "));
        let next = "check the log, and that the site can write to its folder tls";
        findings.push(ReachFinding { detail, next: Some(next.to_owned()) });
    }
    findings
}

/// Visits the public URL as a browser does, because a proxy can have its own certificate.
async fn check_url(settings: &SiteSettings, authority: [u8; 32]) -> Option<ReachFinding> {
    let url = settings.public_url()?.to_string();
    let client = GatewayClient::new(&url, Authorities::default()).ok()?;
    let request = SiteRequest {
        method: "GET",
        path: &["authority"],
        query: &[],
        body: None,
        timeout: Some(URL_TIME),
    };
    let (found, trusted) = tokio::join!(
        timeout(URL_TIME, client.untrusted_site_authority()),
        client.site_request(request),
    );
    let cause = match found {
        Ok(Ok(pem)) if fingerprint(&String::from_utf8_lossy(&pem)) == authority => None,
        Ok(Ok(_)) => Some("another server answers".to_owned()),
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some("no answer".to_owned()),
    };
    if let Some(cause) = cause {
        let detail = format!("this machine does not reach the site at {url}: {cause}");
        let next = format!(
            "check the name, the proxy or the tunnel, or correct the URL with `weft up --set \
             {}=URL`",
            public_url::SETTING
        );
        return Some(ReachFinding { detail, next: Some(next) });
    }
    if trusted.is_err() {
        let detail = format!("{url} leads to this site, but without a trusted certificate");
        let next = "give the proxy a certificate for that name, or supply one to the site with \
                    gateway.tls.certificate_file and gateway.tls.key_file";
        return Some(ReachFinding { detail, next: Some(next.to_owned()) });
    }
    Some(fine(format!("{url} leads to this site, under a trusted certificate")))
}

const fn fine(detail: String) -> ReachFinding {
    ReachFinding { detail, next: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_site_with_a_host_is_told_to_open_ports() {
        let ports = SitePorts {
            http: 4880,
            https: 4883,
            mqtt: 1883,
            mqtts: 8883,
            coap: 5683,
            peers: 4882,
            readers: 4884,
            buyers: None,
        };
        for is_public in [false, true] {
            let wanted = BTreeSet::from([Port::Https, Port::Peers, Port::Readers]);
            let expectation = Expectation { wanted, ports, is_public };
            let reached = BTreeSet::from([Port::Https, Port::Peers, Port::BuyersUdp]);
            let answer = PortAnswer { host: "acme".to_owned(), reached };
            let finding = expectation.assess("carrier", Some(answer));
            let start = "carrier reaches acme at TCP 4883 and UDP 4882, but not at UDP 4884";
            assert!(finding.detail.starts_with(start), "{}", finding.detail);
            assert_eq!(finding.next.is_some(), is_public);
        }
    }
}
