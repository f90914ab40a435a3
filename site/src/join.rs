//! Join: uses a ticket, and so makes this site the partner of another one.
//!
//! Invariants: the genesis and the inviting node are those of the ticket, whatever the network
//! answers. Each check that can fail comes before the ticket is used, and a repeat with the same
//! keys gets the same answer.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_api::{Currency, FixedPeer};
use weft_core::{
    address::NetworkKind,
    codec::{Decode as _, Encode as _},
    digest::NodeId,
    epoch::PROTOCOL_GENESIS,
    keys::{PublicKey, Sign as _},
};
use weft_keys::genesis_file;
use weft_registry::TokenHash;
use weft_sdk::{Error, account::address_of, devices::private};
use weft_site_api::{
    api::SiteCard,
    code::{InvitingNetwork, SiteCode, is_host},
};
use weft_text::{format::url_host, labels::parse_name};

use crate::{
    access::{AccessStore, Partner},
    folder::Folder,
    hosts::lan_addresses,
    members::{Counterpart, Members, SignedCard, Validators, bare_host, is_address},
    settings::SiteSettings,
};

/// Request of `POST /partners`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct JoinRequest {
    /// The secret inside the ticket.
    pub(crate) secret: String,
    pub(crate) card: JoinCard,
}

/// Has the signed card inside, because released sites allow a further field only here.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct JoinCard {
    #[serde(flatten)]
    pub(crate) facts: SiteCard,
    #[serde(default)]
    #[cfg_attr(test, schema(value_type = Option<Object>))]
    pub(crate) signed: Option<SignedCard>,
}

/// Answer of `POST /partners`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Welcome {
    /// Name of the inviting site.
    pub(crate) name: String,
    /// The name that the inviting site has for the new partner.
    pub(crate) partner: String,
    pub(crate) card: SiteCard,
    /// The starting balance, which the inviting site sends.
    pub(crate) balance: u64,
    /// The base unit, as the inviting site describes it.
    #[serde(default)]
    pub(crate) currency: Currency,
    /// `None` from a program without cards.
    #[serde(default)]
    pub(crate) link: Option<WelcomeLink>,
}

#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct WelcomeLink {
    pub(crate) serial: u32,
    #[cfg_attr(test, schema(value_type = Object))]
    pub(crate) validators: Validators,
}

pub(crate) fn parse_ticket(text: &str) -> Result<SiteCode, Error> {
    let ticket = text.parse()?;
    network_of(&ticket).map(|_| ticket)
}

fn network_of(ticket: &SiteCode) -> Result<InvitingNetwork, Error> {
    ticket.network.ok_or_else(|| {
        Error::usage("this is a login code, and no ticket").next("use it with `weft login CODE`")
    })
}

/// Stores the genesis and the inviting site. Returns the name that the other site has for this one.
pub(crate) async fn join(
    folder: &Folder,
    settings: &mut SiteSettings,
    access: &Arc<AccessStore>,
    ticket: &SiteCode,
) -> Result<String, Error> {
    let network = network_of(ticket)?;
    require_network(folder, &network)?;
    let reached = ticket.reach().await?;
    let genesis = reached.client.site_node().genesis().await?;
    if genesis.id() != network.genesis {
        return Err(Error::failed("the inviting site has another network than its ticket")
            .next("ask its owner for a new ticket"));
    }
    let own_host = lan_addresses().first().map(ToString::to_string);
    let own_host = settings.host.clone().or(own_host).unwrap_or_else(|| "127.0.0.1".to_owned());
    let members = Members::open(folder, settings, &genesis, access.clone())?;
    let facts = card(folder, settings, network.kind, &own_host)?;
    let card = JoinCard { facts, signed: members.own_card() };
    let request = JoinRequest { secret: ticket.secret_text(), card };
    let Welcome { name, partner, mut card, balance, currency, link } =
        reached.site.post(&["partners"], &request).await?;

    // The host of the ticket has worked, whatever addresses the other site has for itself.
    reached.site.host().clone_into(&mut card.node.host);
    reached.site.host().clone_into(&mut card.readers.host);
    let names = parse_name(&name).and(parse_name(&partner));
    if check_card(&card).is_err() || card.node.id != network.node || names.is_err() {
        return Err(Error::failed("the answer of the inviting site does not fit its ticket")
            .next("ask its owner for a new ticket"));
    }
    let roster = members.roster();
    let owner = card.owner.clone();
    let is_free = |name: &String| !roster.is_reserved(name);
    let numbered = (2..).map(|number| format!("{name:.24}-{number}"));
    let known = roster.find(&owner).ok().filter(|member| member.is_named).map(|it| it.name.clone());
    let name = known.or_else(|| [name.clone()].into_iter().chain(numbered).find(is_free));
    let name = name.expect("the numbers have no end");
    members.link_by_ticket(&owner, Counterpart::Inviter(link), |access| {
        access.partners.retain(|_, known| known.card.node.id != card.node.id);
        access
            .partners
            .insert(name.clone(), Partner { ticket: None, balance, is_paid: true, card });
        Ok(name)
    })?;
    members.set_host(&owner, reached.site.host().trim_matches(['[', ']']))?;
    members.note_ticket(hash_of(ticket))?;
    settings.adopt_currency(currency);
    settings.store(folder)?;
    if !folder.genesis().exists() {
        genesis_file::store(&genesis, PROTOCOL_GENESIS, &folder.genesis())?;
    }
    Ok(partner)
}

/// Uses a ticket at a site that exists. Returns a note if there is nothing to do, because a unit or
/// a container passes the same ticket at each start.
pub(crate) async fn join_again(
    folder: &Folder,
    settings: &mut SiteSettings,
    access: &Arc<AccessStore>,
    ticket: &SiteCode,
) -> Result<Option<String>, Error> {
    let genesis = genesis_file::load(&folder.genesis())?;
    let members = Members::open(folder, settings, &genesis, access.clone())?;
    // A second use could only fail, or bring back a link that has ended since.
    if members.has_used(&hash_of(ticket)) {
        return Ok(None);
    }
    let network = network_of(ticket)?;
    require_network(folder, &network)?;
    let node = network.node;
    let known = access.get();
    let partner = known.partners.iter().find(|(_, partner)| partner.card.node.id == node);
    match (join(folder, settings, access, ticket).await, partner) {
        (Ok(_), _) => Ok(None),
        (Err(error), Some((name, _))) => Ok(Some(format!(
            "note: {name} stays a partner, without this ticket: {}",
            error.cause()
        ))),
        // The ticket can be that of a former partner, and an older version has used it.
        (Err(error), None) if members.roster().former().next().is_some() => {
            Ok(Some(format!("warning: the ticket had no effect: {}", error.cause())))
        }
        (Err(error), None) => Err(error),
    }
}

fn hash_of(ticket: &SiteCode) -> TokenHash {
    TokenHash::of(ticket.secret_text().as_bytes())
}

fn require_network(folder: &Folder, network: &InvitingNetwork) -> Result<(), Error> {
    if !folder.genesis().exists() || genesis_file::load(&folder.genesis())?.id() == network.genesis
    {
        return Ok(());
    }
    let cause = format!("the site in {} has a network of its own", folder.path().display());
    Err(Error::usage(cause).next(
        "two networks cannot merge; join from a new site with `weft up --dir DIR --join TICKET`",
    ))
}

/// The card of the site in `folder`, as it is reached at `host`.
pub(crate) fn card(
    folder: &Folder,
    settings: &SiteSettings,
    kind: NetworkKind,
    host: &str,
) -> Result<SiteCard, Error> {
    let node_key = weft_keys::open(&folder.node_key())?.public_key().clone();
    let host = url_host(host);
    let peer = |id, port| FixedPeer { id, host: host.clone(), port };
    Ok(SiteCard {
        owner: address_of(Some(&folder.owner_key()))?.text(kind),
        gateway: address_of(Some(&folder.gateway_key()))?.text(kind),
        node_key: HEXLOWER.encode(&node_key.to_bytes()),
        node: peer(node_key.id().into(), settings.ports.peers),
        readers: peer(private::socket(&folder.registry())?.id, settings.ports.readers),
    })
}

/// Refuses a card with an invalid part. A card is the text of a stranger.
pub(crate) fn check_card(card: &SiteCard) -> Result<(), Error> {
    let key = HEXLOWER.decode(card.node_key.as_bytes()).ok();
    let key = key.and_then(|bytes| PublicKey::from_bytes(&bytes).ok());
    let has_host = |peer: &FixedPeer| is_host(bare_host(peer));
    let is_valid = key.is_some_and(|key| NodeId::from(key.id()) == card.node.id)
        && [&card.owner, &card.gateway].iter().all(|address| is_address(address))
        && has_host(&card.node)
        && has_host(&card.readers);
    if is_valid { Ok(()) } else { Err(Error::usage("the card of the site is invalid")) }
}
