//! Codes: a ticket or a login code, as one word that survives a chat or an e-mail.
//!
//! ```text
//! weft-ticket- | base32 of (authority 32 | secret 20 | HTTPS port 2 | network | hosts | check 4)
//! weft-login-  | the same without the network
//! network      = genesis id 32 | node id 32 | kind of network 1
//! ```
//!
//! Invariant: the secret goes only to a server whose certificate the authority of the code has
//! signed. For a code of 0.3.0, the authorities of the system count too.

use std::{fmt, str::FromStr};

use data_encoding::{BASE32_NOPAD, HEXLOWER};
use weft_api::{Authorities, GatewayClient, SiteRequest};
use weft_core::{
    address::NetworkKind,
    digest::{GenesisId, Hasher, NodeId},
};
use weft_text::{Error, ErrorKind, format::url_host};

use crate::SiteClient;

const TICKET: &str = "weft-ticket-";
const LOGIN: &str = "weft-login-";

/// The last host of a pinned code. Programs of 0.3.0 accept it, and never reach it (RFC 6761).
const PIN_HOST: &str = "pin.invalid";

/// Maximum length of a code with its line breaks, in bytes.
const TEXT_BYTES_MAX: usize = 4_096;

/// The way to a site, with a secret that works once. Not `Debug`, so that no log has the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct SiteCode {
    /// The [`fingerprint`] of the site's authority.
    pub authority: [u8; 32],
    pub secret: [u8; 20],
    pub https_port: u16,
    /// Names and IP addresses, in the order in which to try them.
    pub hosts: Vec<String>,
    /// Whether only the authority counts. A site of 0.3.0 can show nothing but a supplied
    /// certificate, so its codes are not pinned.
    pub is_pinned: bool,
    /// `Some` in a ticket, and `None` in a login code.
    pub network: Option<InvitingNetwork>,
}

/// The network of a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvitingNetwork {
    pub genesis: GenesisId,
    pub node: NodeId,
    pub kind: NetworkKind,
}

/// A site that has shown the authority of a code.
pub struct ReachedSite {
    pub site: SiteClient,
    pub client: GatewayClient,
    /// The certificate of the authority, as PEM. It has the pin of a pinned code.
    pub authority: String,
}

/// Identifies the certificate of an authority, given as PEM.
pub fn fingerprint(pem: &str) -> [u8; 32] {
    let mut hasher = Hasher::personal(b"weft.sca");
    hasher.update(pem.trim().as_bytes());
    hasher.finish()
}

fn check_digits(bytes: &[u8]) -> [u8; 4] {
    let mut hasher = Hasher::personal(b"weft.scd");
    hasher.update(bytes);
    let [first, second, third, fourth, ..] = hasher.finish();
    [first, second, third, fourth]
}

impl SiteCode {
    /// The secret, as requests carry it.
    pub fn secret_text(&self) -> String {
        HEXLOWER.encode(&self.secret)
    }

    /// Finds the first host at which the site answers.
    pub async fn reach(&self) -> Result<ReachedSite, Error> {
        let mut causes = Vec::new();
        for host in &self.hosts {
            let url = format!("https://{}:{}", url_host(host), self.https_port);
            match self.reach_at(&url).await {
                Ok(reached) => return Ok(reached),
                Err(error) => causes.push(error.cause().to_owned()),
            }
        }
        Err(Error::new(ErrorKind::Unreachable, causes.join("; ")).next(format!(
            "check that the site runs, and that this machine reaches its TCP port {}; across the \
             internet, its owner forwards that port and makes a new code with --host NAME; a \
             code does not work through an HTTPS proxy",
            self.https_port
        )))
    }

    async fn reach_at(&self, url: &str) -> Result<ReachedSite, Error> {
        let unknown = GatewayClient::new(url, Authorities::none_for(url))?;
        let pem = unknown.untrusted_site_authority().await;
        let pem = pem.map_err(|error| SiteClient::new(unknown.clone()).failure(error))?;
        let mut authority = String::from_utf8_lossy(&pem).into_owned();
        if fingerprint(&authority) != self.authority {
            return Err(Error::failed(format!("another site answers at {url}")));
        }
        if self.is_pinned {
            authority = Authorities::pinned_pem(&authority, url);
        }
        let trusted = Authorities::from_pem(authority.as_bytes()).map_err(Error::failed)?;
        let client = GatewayClient::new(url, trusted)?;
        let site = SiteClient::new(client.clone());
        // A proxy passes the authority on, but cannot show a certificate of it.
        let request = SiteRequest {
            method: "GET",
            path: &["authority"],
            query: &[],
            body: None,
            timeout: None,
        };
        match client.site_request(request).await {
            Err(error) if error.is_tls() => Err(site.failure(error)),
            _ => Ok(ReachedSite { site, client, authority }),
        }
    }

    fn decode(bytes: &[u8], is_ticket: bool) -> Option<Self> {
        let (content, check) = bytes.split_last_chunk()?;
        if check_digits(content) != *check {
            return None;
        }
        let (authority, rest) = content.split_first_chunk()?;
        let (secret, rest) = rest.split_first_chunk()?;
        let (port, mut rest) = rest.split_first_chunk()?;
        let mut network = None;
        if is_ticket {
            let (genesis, after) = rest.split_first_chunk()?;
            let (node, after) = after.split_first_chunk()?;
            let (kind, after) = after.split_first()?;
            let kind = if *kind == 0 { NetworkKind::Test } else { NetworkKind::Public };
            network =
                Some(InvitingNetwork { genesis: GenesisId(*genesis), node: NodeId(*node), kind });
            rest = after;
        }
        let hosts = str::from_utf8(rest).ok()?.split(',').map(str::to_owned);
        let mut hosts = Vec::from_iter(hosts);
        let is_pinned = hosts.pop_if(|last| last == PIN_HOST).is_some();
        let https_port = u16::from_be_bytes(*port);
        let code =
            Self { authority: *authority, secret: *secret, https_port, hosts, is_pinned, network };
        code.hosts.iter().all(|host| is_host(host)).then_some(code)
    }
}

/// Whether `text` can be a name or an IP address, without a port.
pub fn is_host(text: &str) -> bool {
    let is_name = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    (is_name && (1..=253).contains(&text.len())) || text.parse::<std::net::IpAddr>().is_ok()
}

impl fmt::Display for SiteCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes =
            [&self.authority[..], &self.secret, &self.https_port.to_be_bytes()].concat();
        if let Some(InvitingNetwork { genesis, node, kind }) = self.network {
            bytes.extend(genesis.0);
            bytes.extend(node.0);
            bytes.push(u8::from(kind == NetworkKind::Public));
        }
        bytes.extend(self.hosts.join(",").bytes());
        if self.is_pinned {
            bytes.extend(format!(",{PIN_HOST}").bytes());
        }
        bytes.extend(check_digits(&bytes));
        let prefix = if self.network.is_some() { TICKET } else { LOGIN };
        write!(f, "{prefix}{}", BASE32_NOPAD.encode(&bytes).to_ascii_lowercase())
    }
}

impl FromStr for SiteCode {
    type Err = Error;

    /// Ignores case, line breaks, the marks of a quoted e-mail, and punctuation around the code.
    fn from_str(text: &str) -> Result<Self, Error> {
        let damaged = || {
            Error::usage("the code is incomplete or mistyped")
                .next(format!("copy all of it; a code begins with {TICKET} or {LOGIN}"))
        };
        if text.len() > TEXT_BYTES_MAX {
            return Err(damaged());
        }
        let letters = |text: &str| {
            String::from_iter(text.chars().filter(char::is_ascii_alphanumeric)).to_ascii_uppercase()
        };
        let text = letters(text);
        let ticket = text.strip_prefix(&letters(TICKET));
        let digits = ticket.or_else(|| text.strip_prefix(&letters(LOGIN))).ok_or_else(damaged)?;
        let bytes = BASE32_NOPAD.decode(digits.as_bytes()).map_err(|_| damaged())?;
        Self::decode(&bytes, ticket.is_some()).ok_or_else(damaged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn codes() -> [SiteCode; 2] {
        let hosts = ["192.168.1.7", "farm.example.org", "fd00::7"].map(str::to_owned).to_vec();
        let login = SiteCode {
            authority: [1; 32],
            secret: [2; 20],
            https_port: 4883,
            hosts,
            is_pinned: true,
            network: None,
        };
        let kind = NetworkKind::Public;
        let network = InvitingNetwork { genesis: GenesisId([3; 32]), node: NodeId([4; 32]), kind };
        [SiteCode { network: Some(network), is_pinned: false, ..login.clone() }, login]
    }

    #[test]
    fn a_code_survives_mail_programs() {
        for code in codes() {
            let text = code.to_string();
            let (head, tail) = text.split_at(70);
            let spellings = [
                text.to_uppercase(),
                format!("\u{201c}{text}\u{201d}."),
                format!("{head}\r\n> {tail}"),
            ];
            assert!(spellings.iter().all(|text| text.parse().is_ok_and(|it: SiteCode| it == code)));
        }
    }

    #[test]
    fn each_cut_and_each_changed_letter_is_refused() {
        for text in codes().map(|code| code.to_string()) {
            for (at, letter) in text.char_indices().filter(|(_, letter)| *letter != '-') {
                let (head, tail) = text.split_at(at);
                let other = if letter == 'a' { "b" } else { "a" };
                assert!(head.parse::<SiteCode>().is_err());
                assert!(
                    format!("{head}{other}{}", tail.split_at(1).1).parse::<SiteCode>().is_err()
                );
            }
        }
    }
}
