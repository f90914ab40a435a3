//! Card: the signed statement of a site about its name, keys, addresses and links.
//!
//! Invariant: a [`SignedCard`] is well-formed and within the limits. Only [`SignedCard::verify`]
//! checks its signatures, and only the ledger knows whether its keys are in force.

use std::{collections::BTreeMap, sync::Arc};

use data_encoding::{BASE64, HEXLOWER};
use serde::{Deserialize, Serialize};
use weft_api::FixedPeer;
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::{Hasher, KeyId, NodeId},
    keys::{HostVerifier, PublicKey, Sign, Signature, Verify as _},
};
use weft_registry::parse_address;
use weft_sdk::Error;
use weft_site_api::{api::SiteCard, code::is_host};
use weft_text::{format::url_host, labels::parse_name};

/// Maximum number of sites that one site has ever been linked to. A further link is refused.
pub(super) const LINKS_MAX: usize = 256;

/// Maximum number of hosts of a card. A site leaves further ones out.
pub(super) const HOSTS_MAX: usize = 6;

/// Maximum length of the text of a card, in bytes. The longest honest one has about 40 KB.
const TEXT_BYTES_MAX: usize = 48 << 10;

/// The address of a site's owner, which identifies the site through all changes of keys and names.
pub(crate) type SiteId = String;

/// Unknown fields are allowed, so that a later version can add some.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Card {
    /// The genesis id, so that a card counts in one network only.
    pub(super) network: String,
    /// Grows with each change under one key of the owner.
    pub(super) number: u64,
    pub(super) name: String,
    pub(crate) owner: SiteId,
    pub(crate) gateway: String,
    /// The id of the endpoint for the readers of shared devices.
    pub(super) readers: String,
    /// The best one first.
    pub(super) hosts: Vec<String>,
    pub(super) peers_port: u16,
    pub(super) readers_port: u16,
    /// Ended links stay, so that no older card can bring them back.
    pub(super) links: BTreeMap<SiteId, Link>,
    /// The id of the node key that an open renewal will install. Nobody dials or admits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) next_node: Option<String>,
    /// The value of a base unit in real money, as the owner states it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unit_value: Option<String>,
    /// Whether the site has ever had a payment hook or a top-up link. Sold units keep their price.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) sells_units: bool,
}

/// One side's statement about its link to another site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Link {
    /// Counts the links that the two sites have had.
    pub(super) serial: u32,
    pub(super) is_ended: bool,
    /// Whether this side has invited the other one.
    pub(super) is_inviter: bool,
    /// Whether a program without cards took part. Such a program keeps no record of an end, so the
    /// link counts only while both sides list it.
    pub(super) needs_both: bool,
}

/// The keys that sign a card. With all three, a card cannot claim a foreign account or node.
pub(super) struct CardKeys<'a> {
    pub(super) owner: &'a dyn Sign,
    pub(super) gateway: &'a dyn Sign,
    pub(super) node: &'a dyn Sign,
}

/// Cheap to clone.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "Envelope", into = "Envelope")]
pub(crate) struct SignedCard(Arc<Parsed>);

#[derive(Debug)]
struct Parsed {
    text: String,
    card: Card,
    digest: [u8; 32],
    owner: Endorsement,
    gateway: Endorsement,
    node: Endorsement,
}

#[derive(Debug)]
struct Endorsement {
    key: PublicKey,
    signature: Signature,
}

/// A signed card in files and messages. Keys and signatures are in Base64.
#[derive(Serialize, Deserialize)]
struct Envelope {
    /// The JSON text of the [`Card`].
    text: String,
    /// The keys of owner, gateway and node.
    keys: [String; 3],
    signatures: [String; 3],
}

impl Link {
    /// Whether this statement is `other`, or follows it.
    pub(super) fn covers(self, other: Self) -> bool {
        (self.serial, self.is_ended) >= (other.serial, other.is_ended)
    }
}

impl Card {
    /// Whether this card vouches for the site `other`, whose card may be unknown.
    pub(super) fn vouches_for(&self, other: &str, theirs: Option<&Self>) -> bool {
        let Some(link) = self.links.get(other).filter(|link| !link.is_ended) else { return false };
        let Some(theirs) = theirs else { return true };
        match theirs.links.get(&self.owner) {
            Some(answer) => !answer.is_ended || answer.serial < link.serial,
            None => !link.needs_both,
        }
    }

    /// Whether the site is or was a member.
    pub(crate) fn has_had_link(&self) -> bool {
        !self.links.is_empty()
    }

    /// Whether this card has each link and each end of `other`. That of a restored site has not.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let has =
            |(id, link): (&SiteId, &Link)| self.links.get(id).is_some_and(|it| it.covers(*link));
        other.links.iter().all(has)
    }

    /// Fails if the card cannot list its links together with the sites `further`.
    pub(super) fn require_room(&self, further: &[&str]) -> Result<(), Error> {
        let new = further.iter().filter(|site| !self.links.contains_key(**site)).count();
        if self.links.len() + new <= LINKS_MAX {
            return Ok(());
        }
        Err(Error::usage(format!("a site can link to {LINKS_MAX} sites in its life"))
            .next("ask another member to invite the company"))
    }

    pub(super) fn sign(&self, keys: &CardKeys<'_>) -> Result<SignedCard, Error> {
        self.require_room(&[])?;
        if !self.is_well_formed() {
            return Err(Error::usage("the card of this site would be invalid")
                .next("check the hosts and partners in access.toml"));
        }
        let text = serde_json::to_string(self).map_err(Error::failed)?;
        let digest = digest_of(&text, [keys.owner, keys.gateway, keys.node].map(Sign::public_key));
        let endorse = |key: &dyn Sign| {
            let signature = key.sign(&digest).map_err(Error::failed)?;
            Ok::<_, Error>(Endorsement { key: key.public_key().clone(), signature })
        };
        Ok(SignedCard(Arc::new(Parsed {
            owner: endorse(keys.owner)?,
            gateway: endorse(keys.gateway)?,
            node: endorse(keys.node)?,
            card: self.clone(),
            text,
            digest,
        })))
    }

    fn is_well_formed(&self) -> bool {
        parse_name(&self.name).is_ok()
            && self.readers.parse::<NodeId>().is_ok()
            && self.next_node.as_ref().is_none_or(|id| id.parse::<NodeId>().is_ok())
            && (1..=HOSTS_MAX).contains(&self.hosts.len())
            && self.hosts.iter().all(|host| is_host(host))
            && self.links.len() <= LINKS_MAX
            && self.links.keys().chain([&self.owner, &self.gateway]).all(|it| is_address(it))
    }
}

impl SignedCard {
    /// Whether all three keys have signed the card.
    pub(super) fn verify(&self) -> bool {
        let Parsed { owner, gateway, node, digest, .. } = &*self.0;
        [owner, gateway, node]
            .iter()
            .all(|it| HostVerifier.verify(&it.key, digest, &it.signature).is_ok())
    }

    /// Identifies the text and the keys.
    pub(super) fn digest(&self) -> String {
        HEXLOWER.encode(&self.0.digest)
    }

    pub(super) fn owner_key(&self) -> KeyId {
        self.0.owner.key.id()
    }

    pub(super) fn gateway_key(&self) -> KeyId {
        self.0.gateway.key.id()
    }

    pub(crate) fn node(&self) -> NodeId {
        self.0.node.key.id().into()
    }

    /// The facts of the site, as it is reached at `host`.
    pub(super) fn facts(&self, host: &str) -> SiteCard {
        let peer = |id, port| FixedPeer { id, host: url_host(host), port };
        SiteCard {
            owner: self.owner.clone(),
            gateway: self.gateway.clone(),
            node_key: HEXLOWER.encode(&self.0.node.key.to_bytes()),
            node: peer(self.node(), self.peers_port),
            readers: peer(self.readers.parse().unwrap_or_default(), self.readers_port),
        }
    }
}

impl std::ops::Deref for SignedCard {
    type Target = Card;

    fn deref(&self) -> &Card {
        &self.0.card
    }
}

impl PartialEq for SignedCard {
    fn eq(&self, other: &Self) -> bool {
        self.0.digest == other.0.digest
    }
}

impl TryFrom<Envelope> for SignedCard {
    type Error = &'static str;

    fn try_from(envelope: Envelope) -> Result<Self, Self::Error> {
        let Envelope { text, keys, signatures } = envelope;
        if text.len() > TEXT_BYTES_MAX {
            return Err("a card is too long");
        }
        let card = serde_json::from_str(&text).ok().filter(Card::is_well_formed);
        let card = card.ok_or("a card has an invalid field")?;
        let mut endorsements = keys.iter().zip(&signatures).map(Endorsement::decode);
        let mut next = || endorsements.next().flatten().ok_or("a card has an invalid signature");
        let owner = next()?;
        let gateway = next()?;
        let node = next()?;
        let digest = digest_of(&text, [&owner.key, &gateway.key, &node.key]);
        Ok(Self(Arc::new(Parsed { text, card, digest, owner, gateway, node })))
    }
}

impl From<SignedCard> for Envelope {
    fn from(card: SignedCard) -> Self {
        let endorsements = [&card.0.owner, &card.0.gateway, &card.0.node];
        Self {
            text: card.0.text.clone(),
            keys: endorsements.map(|it| BASE64.encode(&it.key.to_bytes())),
            signatures: endorsements.map(|it| BASE64.encode(it.signature.as_bytes())),
        }
    }
}

impl Endorsement {
    fn decode((key, signature): (&String, &String)) -> Option<Self> {
        let key = PublicKey::from_bytes(&BASE64.decode(key.as_bytes()).ok()?).ok()?;
        let signature = BASE64.decode(signature.as_bytes()).ok()?;
        Some(Self { signature: Signature::new(key.scheme(), signature.into()).ok()?, key })
    }
}

/// Covers the keys, so that nobody can put another node's signature under a foreign text.
fn digest_of(text: &str, keys: [&PublicKey; 3]) -> [u8; 32] {
    let mut hasher = Hasher::personal(b"weft.crd");
    keys.iter().for_each(|key| hasher.update(key.id().as_bytes()));
    hasher.update(text.as_bytes());
    hasher.finish()
}

/// Allows one spelling, so that one account does not appear as several sites.
pub(crate) fn is_address(text: &str) -> bool {
    parse_address(text).is_ok() && text == text.trim().to_lowercase()
}

/// The host of `peer`, without the brackets of an IPv6 address.
pub(crate) fn bare_host(peer: &FixedPeer) -> &str {
    peer.host.trim_matches(['[', ']'])
}
