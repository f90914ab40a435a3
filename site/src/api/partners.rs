//! Partners: tickets, their use, and the end of a partnership.
//!
//! Invariant: a ticket admits one node and pays one account, once.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    Json,
    extract::{Path, State},
};
use weft_client::host::machine_time;
use weft_registry::{TokenHash, parse_address};
use weft_sdk::{
    Error, ErrorKind,
    site::{
        api::{
            Changed, CodeRequest, EndedShares, IssuedCode, JoinRequest, ListedPartner, SiteCard,
            Welcome,
        },
        code::InvitingNetwork,
    },
};

use super::{Answer, JsonBody, logins::new_code, shares};
use crate::{
    access::{Access, Partner, take_code},
    join::{card, check_card},
    site::Site,
};

/// Default validity of a ticket, in ms.
const TICKET_MS: u64 = 7 * 86_400_000;

/// Default starting balance: the bonds of several thousand sensors. A poorer site gives a tenth of
/// its balance.
const STARTING_BALANCE: u64 = 100_000_000;

/// A further ticket for the same name replaces the open one.
pub(super) async fn invite(
    State(site): State<Arc<Site>>,
    JsonBody(mut request): JsonBody<CodeRequest>,
) -> Answer<IssuedCode> {
    let own = site.client.balance().await?;
    let dust = site.node_client().network().await?.config.decoded().params.dust.0;
    let affordable = Some(STARTING_BALANCE.min(own / 10)).filter(|amount| *amount >= dust);
    let balance = *request.balance.get_or_insert(affordable.unwrap_or(0));
    if balance > 0 && !(dust..=own.saturating_sub(dust)).contains(&balance) {
        let cause = format!("cannot give {balance}: the least is {dust}, and the site has {own}");
        return Err(Error::usage(cause).next("select another --balance, or 0").into());
    }
    request.until.get_or_insert(machine_time().as_millis() + TICKET_MS);
    let genesis = site.node_client().tips().await?.genesis;
    let network = InvitingNetwork { genesis, node: site.node_id, kind: site.plan.kind };
    let (issued, code) = new_code(&site, &request, Some(network))?;
    site.access.update(|access| {
        let name = request.name;
        if access.partners.contains_key(&name) {
            return Err(Error::usage(format!("{name} is a partner already"))
                .next(format!("select another name, or first run `weft invite {name} --end`")));
        }
        Ok(access.tickets.insert(name, code))
    })?;
    Ok(Json(issued))
}

pub(super) async fn join(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<JoinRequest>,
) -> Answer<Welcome> {
    let settings = site.settings()?;
    // Strangers reach this route, so the secret comes before all other work.
    let known = site.access.get();
    if used_by(&known, &request).is_none() {
        take_code(&mut known.tickets.clone(), &request.secret)?;
    }
    check_card(&request.card)?;
    let host = site.hosts().into_iter().next().unwrap_or_default();
    let own = card(&site.plan.folder, settings, site.plan.kind, &host)?;
    let currency = settings.node(&site.plan.folder)?.added.currency.stated();
    let (partner, balance) = site.access.update(|access| admit(access, request, &own))?;
    site.admit_partners();
    tracing::info!(partner, "a partner has joined");
    Ok(Json(Welcome { name: settings.name.clone(), partner, card: own, balance, currency }))
}

/// The partner that has made the same request before.
fn used_by<'a>(access: &'a Access, request: &JoinRequest) -> Option<(&'a String, &'a Partner)> {
    access.partners.iter().find(|(_, partner)| {
        partner.ticket.is_some_and(|ticket| ticket.matches(request.secret.as_bytes()))
            && identity(&partner.card) == identity(&request.card)
    })
}

/// Returns the name and the starting balance of the partner.
fn admit(
    access: &mut Access,
    request: JoinRequest,
    own: &SiteCard,
) -> Result<(String, u64), Error> {
    if let Some((name, partner)) = used_by(access, &request) {
        return Ok((name.clone(), partner.balance));
    }
    let (name, code) = take_code(&mut access.tickets, &request.secret)?;
    let cards = access.partners.values().map(|partner| &partner.card).chain([own]);
    let known = BTreeSet::from_iter(cards.flat_map(identity));
    if identity(&request.card).iter().any(|part| known.contains(part)) {
        return Err(Error::usage("the inviting site already has a partner with these keys")
            .next("its owner ends that partnership with `weft invite NAME --end`"));
    }
    let ticket = Some(TokenHash::of(request.secret.as_bytes()));
    let partner = Partner { ticket, balance: code.balance, is_paid: false, card: request.card };
    access.partners.insert(name.clone(), partner);
    Ok((name, code.balance))
}

/// The node and the accounts of a site, in one spelling.
fn identity(card: &SiteCard) -> [String; 3] {
    let account = |text| parse_address(text).map(|it| it.first_key().to_string());
    let [owner, gateway] = [&card.owner, &card.gateway].map(|it| account(it).unwrap_or_default());
    [card.node.id.to_string(), owner, gateway]
}

pub(super) async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedPartner>> {
    let access = site.access.get();
    let peers = site.node_client().peers().await?;
    let joined = access.partners.iter().map(|(name, partner)| ListedPartner {
        name: name.clone(),
        card: Some(partner.card.clone()),
        invited_until: None,
        connected: peers.iter().any(|peer| peer.id == partner.card.node.id.to_string()),
    });
    let now = machine_time().as_millis();
    let open = access.tickets.iter().filter(|(_, ticket)| ticket.until > now);
    let invited = open.map(|(name, ticket)| ListedPartner {
        name: name.clone(),
        card: None,
        invited_until: Some(ticket.until),
        connected: false,
    });
    Ok(Json(joined.chain(invited).collect()))
}

/// Ends a ticket, or a partnership with its connection and its shares.
pub(super) async fn remove(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
) -> Answer<Changed<EndedShares>> {
    if site.access.update(|access| Ok(access.tickets.remove(&name)))?.is_some() {
        return Ok(Json(Changed::default()));
    }
    let access = site.access.get();
    let partner = access.partner(&name)?;
    let network = site.node_client().network().await?;
    if network.config.decoded().committee.author_of(&partner.card.node.id).is_some() {
        let cause = format!("{name} runs a validator, without which the ledger could stop here");
        return Err(Error::new(ErrorKind::Refused, cause)
            .next("first remove it with `weft committee remove`; `weft share --end` ends shares")
            .into());
    }
    let mut ended = shares::end_partner(&site, &name, partner).await?;
    site.access.update(|access| Ok(access.partners.remove(&name)))?;
    site.admit_partners();
    ended.notes.push(format!("note: {name} keeps its money, and all that it has already received"));
    Ok(Json(ended))
}
