//! Partners: tickets and their use, the list of members, and the end of a link.
//!
//! Invariant: a ticket admits one node and pays at most one account, once.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    Extension, Json,
    extract::{Path, Query, State, rejection::QueryRejection},
};
use serde::Deserialize;
use weft_api::machine_time;
use weft_registry::{DeviceFiles, TokenHash, parse_address};
use weft_routes::routes;
use weft_sdk::{Error, ErrorKind};
use weft_site_api::{
    api::{
        Changed, CodeRequest, Departure, EndedShares, IssuedCode, ListedPartner, MemberChange,
        SiteCard,
    },
    code::InvitingNetwork,
    credentials::CredentialKind,
};
use weft_text::labels::parse_name;

use super::{
    Answer, JsonBody, Routes, departure,
    logins::new_code,
    shares,
    starting_balance::{self, Joiner},
};
use crate::{
    access::{
        Access, OpenCode, Partner,
        audiences::{ENTRY, MEMBERS, VIEWING},
        caller::LoggedIn,
        take_code,
    },
    join::{JoinRequest, Welcome, WelcomeLink, card, check_card},
    journal::{Effect, Source},
    members::{CheckedCard, Counterpart, Member, Roster},
    site::Site,
};

/// Default validity of a ticket, in ms.
const TICKET_MS: u64 = 7 * 86_400_000;

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct RemoveParams {
    /// Whether this site leaves, so that the link can end although the other site validates.
    #[serde(default)]
    leave: bool,
    /// Whether the owner accepts the effects on the sites that drop out.
    #[serde(default)]
    confirmed: bool,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "members";

        /// Creates the ticket of a partner, by default for 7 days.
        ///
        /// It replaces an open one of that name, and keeps a balance that was named. A member is
        /// linked at once. Once a unit has a value or is sold, `balance` is required.
        post "/site/v1/tickets" => invite, (MEMBERS, Effect::Changes(&[Source::Tickets])), (
            operation_id = "invite", request_body = CodeRequest,
            responses((status = 200, body = IssuedCode)),
        );

        /// Uses a ticket.
        ///
        /// The same site can repeat a request whose answer was lost.
        post "/site/v1/partners" => join,
            (ENTRY, Effect::Changes(&[Source::Members, Source::Tickets])), (
            operation_id = "join", request_body = JoinRequest,
            responses((status = 200, body = Welcome)),
        );

        /// Lists the partners by a ticket, and the open tickets.
        get "/site/v1/partners" => list, (VIEWING, Effect::None), (
            operation_id = "listPartners", responses((status = 200, body = Vec<ListedPartner>)),
        );

        /// Lists all other sites of the network, and the open tickets.
        get "/site/v1/members" => list_members, (VIEWING, Effect::None), (
            operation_id = "listMembers", responses((status = 200, body = Vec<ListedPartner>)),
        );

        /// Renames or blocks a member, which its name or its account selects.
        ///
        /// Each request also marks the member as seen. A block ends its shares.
        patch "/site/v1/members/{name}" => change,
            (MEMBERS, Effect::Changes(&[Source::Members, Source::Tickets, Source::Shares])), (
            operation_id = "changeMember", request_body = MemberChange,
            responses((status = 200, body = Changed<ListedPartner>)),
        );

        /// Returns the money and the duties of the sites that would drop out with a link.
        get "/site/v1/partners/{name}/departure" => preview_removal, (MEMBERS, Effect::None), (
            operation_id = "previewDeparture", params(RemoveParams),
            responses((status = 200, body = Departure)),
        );

        /// Ends a ticket, or a link with the shares of each site that drops out.
        ///
        /// A link to a validator ends only with `leave`, at a site without a vote. One whose end
        /// strands money or duties ends only with `confirmed`.
        delete "/site/v1/partners/{name}" => remove,
            (MEMBERS, Effect::Changes(&[Source::Members, Source::Tickets, Source::Shares])), (
            operation_id = "removePartner", params(RemoveParams),
            responses((status = 200, body = Changed<EndedShares>)),
        );
    }
}

/// A further ticket for the same name replaces the open one. A member is linked at once. Its ticket
/// is for programs that expect one, and only that member can use it.
async fn invite(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(mut request): JsonBody<CodeRequest>,
) -> Answer<IssuedCode> {
    if request.role.is_some_and(|role| !role.is_owner()) {
        return Err(Error::usage("a ticket has no role").next("omit `role`").into());
    }
    let roster = roster(&site)?;
    let member = roster.others().find(|member| member.name == request.name);
    let is_former = roster.former().any(|(_, name)| *name == request.name);
    let named = request.balance.or(starting_balance::named_before(&site, &request.name));
    request.balance = Some(match member {
        Some(member) => check_further_link(member, request.balance).map(|()| 0)?,
        None => starting_balance::choose(&site, named, is_former).await?,
    });
    request.until.get_or_insert(machine_time().as_millis() + TICKET_MS);
    let genesis = site.node_client().constants().await?.genesis;
    let network = InvitingNetwork { genesis, node: site.node_id, kind: site.plan.kind };
    let (mut issued, mut code) = new_code(&site, &request, Some(network))?;
    code.member = member.map(|member| member.card.owner.clone());
    code.is_named = named.is_some();
    issued.member.clone_from(&code.member);
    issued.value = site.members.priced_unit().and_then(|unit| unit.in_money(code.balance));
    issued.former = is_former;
    member.map(|member| site.members.link(member)).transpose()?;
    site.access.update(|access| {
        if access.partners.contains_key(&request.name) {
            return Err(partner_already(&request.name));
        }
        access.record(&login, CredentialKind::Ticket, &request.name, machine_time().as_millis())?;
        Ok(access.tickets.insert(request.name, code))
    })?;
    Ok(Json(issued))
}

fn check_further_link(member: &Member, balance: Option<u64>) -> Result<(), Error> {
    let name = &member.name;
    if member.is_linked {
        return Err(partner_already(name));
    }
    if balance.is_some_and(|balance| balance > 0) {
        return Err(Error::usage(format!(
            "{name} is a member already, and gets no starting balance"
        ))
        .next("omit --balance, and pay with `weft send`; a new company needs another name"));
    }
    Ok(())
}

fn partner_already(name: &str) -> Error {
    Error::usage(format!("{name} is a partner already"))
        .next(format!("select another name, or first run `weft invite {name} --end`"))
}

async fn join(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<JoinRequest>,
) -> Answer<Welcome> {
    let settings = site.settings()?;
    // Strangers reach this route, so the secret comes before all other work.
    let known = site.access.get();
    let ticket = match used_by(&known, &request) {
        Some(_) => None,
        None => Some(take_code(&mut known.tickets.clone(), &request.secret)?),
    };
    check_card(&request.card.facts)?;
    let signed = check_signed(&site, &request).await?;
    let host = site.hosts().into_iter().next().unwrap_or_default();
    let own = card(&site.plan.folder, settings, site.plan.kind, &host)?;
    let currency = settings.node(&site.plan.folder)?.currency.stated();
    let roster = site.members.roster();
    let owner = &request.card.facts.owner;
    let mut balance = 0;
    if let Some((_, code)) = &ticket {
        let joiner = Joiner::of(&site, &roster, &request.card).await?;
        balance = joiner.amount(code, site.members.priced_unit().is_some());
    }
    let serial = site.members.link_by_ticket(owner, Counterpart::Invitee(signed), |access| {
        admit(access, &request, &own, &roster, balance)
    })?;
    site.network.admit();
    let access = site.access.get();
    let (partner, stored) = used_by(&access, &request).ok_or_else(|| {
        Error::usage("the inviting site has ended this link").next("ask its owner for a new ticket")
    })?;
    tracing::info!(partner, "a partner has joined");
    if let Some((_, OpenCode { balance: promised, .. })) = ticket
        && stored.balance < promised
    {
        let cause = format!(
            "{partner} has joined without the {promised} of its ticket, because it has been a \
             member, or the unit has got a price; if you owe it that amount, use `weft send`"
        );
        tracing::warn!("{cause}");
        site.alarms.report_notice(format!("starting balance of {partner}"), cause);
    }
    Ok(Json(Welcome {
        name: settings.name.clone(),
        partner: partner.clone(),
        card: own,
        balance: stored.balance,
        currency,
        link: Some(WelcomeLink { serial, validators: site.members.validators() }),
    }))
}

/// `None` if the program of the joining site has no cards.
async fn check_signed(site: &Site, request: &JoinRequest) -> Result<Option<CheckedCard>, Error> {
    let Some(signed) = request.card.signed.clone() else { return Ok(None) };
    let facts = &request.card.facts;
    let fits = signed.owner == facts.owner
        && signed.gateway == facts.gateway
        && signed.node() == facts.node.id;
    match site.network.check(signed).await {
        Some(checked) if fits => Ok(Some(checked)),
        _ => Err(Error::usage("the card of the site is not signed with its keys in force")
            .next("run `weft doctor` at both sites")),
    }
}

/// The partner that has made the same request before.
fn used_by<'a>(access: &'a Access, request: &JoinRequest) -> Option<(&'a String, &'a Partner)> {
    access.partners.iter().find(|(_, partner)| {
        partner.ticket.is_some_and(|ticket| ticket.matches(request.secret.as_bytes()))
            && identity(&partner.card) == identity(&request.card.facts)
    })
}

/// Stores the partner with its starting `balance`, and returns its name.
fn admit(
    access: &mut Access,
    request: &JoinRequest,
    own: &SiteCard,
    roster: &Roster,
    balance: u64,
) -> Result<String, Error> {
    if let Some((name, _)) = used_by(access, request) {
        return Ok(name.clone());
    }
    let (name, _) = take_code(&mut access.tickets, &request.secret)?;
    let card = request.card.facts.clone();
    let is_proved =
        |member: &Member| request.card.signed.is_some() && member.card.owner == card.owner;
    let others = roster.others().filter(|member| !is_proved(member)).map(|member| &member.card);
    let cards = access.partners.values().map(|partner| &partner.card).chain(others).chain([own]);
    let known = BTreeSet::from_iter(cards.flat_map(identity));
    if identity(&card).iter().any(|part| known.contains(part)) {
        return Err(Error::usage("the inviting site already has a partner with these keys")
            .next("its owner ends that partnership with `weft invite NAME --end`"));
    }
    let holder = roster.others().find(|member| member.is_named && member.name == name);
    if holder.is_some_and(|holder| holder.card.owner != card.owner || holder.is_blocked) {
        return Err(Error::usage(format!("this ticket is for the member {name}"))
            .next("ask the owner of the inviting site for a ticket under another name"));
    }
    let ticket = Some(TokenHash::of(request.secret.as_bytes()));
    access.partners.insert(name.clone(), Partner { ticket, balance, is_paid: balance == 0, card });
    Ok(name)
}

/// The node and the accounts of a site, in one spelling.
fn identity(card: &SiteCard) -> [String; 3] {
    let account = |text| parse_address(text).map(|it| it.first_key().to_string());
    let [owner, gateway] = [&card.owner, &card.gateway].map(|it| account(it).unwrap_or_default());
    [card.node.id.to_string(), owner, gateway]
}

/// The members, of which none has taken the name of one of the site's devices.
pub(super) fn roster(site: &Site) -> Result<Arc<Roster>, Error> {
    if site.members.roster().others().any(|member| !member.is_named) {
        let devices = DeviceFiles::load(&site.plan.registry)?.page(None, usize::MAX).devices;
        site.members.reserve_names(devices.iter().map(|it| it.name.to_string()).collect());
    }
    Ok(site.members.roster())
}

/// Only the partners by a ticket, because released commands let these names replace labels.
async fn list(State(site): State<Arc<Site>>) -> Answer<Vec<ListedPartner>> {
    let Json(mut listed) = list_members(State(site)).await?;
    listed.retain(|it| it.by_ticket || it.card.is_none());
    Ok(Json(listed))
}

async fn list_members(State(site): State<Arc<Site>>) -> Answer<Vec<ListedPartner>> {
    let roster = roster(&site)?;
    let access = site.access.get();
    let now = machine_time().as_millis();
    let open = access.tickets.iter().filter(|(_, it)| it.until > now && it.member.is_none());
    let invited = open.map(|(name, ticket)| ListedPartner {
        name: name.clone(),
        invited_until: Some(ticket.until),
        ..ListedPartner::default()
    });
    Ok(Json(roster.others().map(|member| describe(&site, member)).chain(invited).collect()))
}

pub(super) fn describe(site: &Site, member: &Member) -> ListedPartner {
    ListedPartner {
        name: member.name.clone(),
        card: Some(member.card.clone()),
        invited_until: None,
        connected: site.network.is_connected(member),
        linked: member.is_linked,
        by_ticket: member.is_by_ticket,
        named: member.is_named,
        invited_by: member.invited_by.clone(),
        claimed_name: member.claimed_name.clone(),
        blocked: member.is_blocked,
        is_new: member.is_new,
        dependants: member.dependants.clone(),
    }
}

async fn change(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    JsonBody(change): JsonBody<MemberChange>,
) -> Answer<Changed<ListedPartner>> {
    let before = roster(&site)?;
    let member = before.find(&name)?;
    let owner = &member.card.owner;
    let mut notes = Vec::new();
    if change.blocked.is_some() {
        site.history.require_rejoined()?;
    }
    if let Some(name) = &change.name {
        let name = parse_name(name).map_err(|it| Error::usage(format!("invalid name: {it}")))?;
        site.members.set_name(owner, &name)?;
    }
    if let Some(is_blocked) = change.blocked {
        site.members.set_blocked(site.members.roster().find(owner)?, is_blocked)?;
        site.network.admit();
    }
    if change.blocked == Some(true) {
        notes = shares::end_partner(&site, member).await?.notes;
        notes.push("note: its shares have ended; it still gets the ledger from others".to_owned());
        if before.is_validator(&member.node()) {
            notes.push(format!(
                "warning: {} validates, so the ledger can stop; see `weft committee`",
                member.name
            ));
        }
    }
    site.members.mark_seen(owner)?;
    Ok(Json(Changed { value: describe(&site, site.members.roster().find(owner)?), notes }))
}

/// The effects that [`remove`] would have. A ticket has none.
async fn preview_removal(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    params: Result<Query<RemoveParams>, QueryRejection>,
) -> Answer<Departure> {
    let Query(RemoveParams { leave, .. }) = params.map_err(Error::usage)?;
    if site.access.get().tickets.get(&name).is_some_and(|ticket| ticket.member.is_none()) {
        return Ok(Json(Departure::default()));
    }
    let roster = roster(&site)?;
    let member = find_linked(&roster, &name)?;
    Ok(Json(Box::pin(departure::plan(&site, &roster, member, leave)).await?))
}

fn find_linked<'a>(roster: &'a Roster, name: &str) -> Result<&'a Member, Error> {
    let member = roster.find(name)?;
    if member.dependants.is_none() {
        let inviter = member.invited_by.as_deref().unwrap_or("another member");
        return Err(Error::usage(format!("this site has no link to {name}"))
            .next(format!("ask {inviter} to end its link, or run `weft invite {name} --block`")));
    }
    Ok(member)
}

async fn remove(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    params: Result<Query<RemoveParams>, QueryRejection>,
) -> Answer<Changed<EndedShares>> {
    let Query(RemoveParams { leave, confirmed }) = params.map_err(Error::usage)?;
    // The ticket of a member ends with its link.
    let is_ticket = site.access.update(|access| {
        let is_open = access.tickets.get(&name).is_some_and(|ticket| ticket.member.is_none());
        Ok(is_open && access.tickets.remove(&name).is_some())
    })?;
    if is_ticket {
        return Ok(Json(Changed::default()));
    }
    let roster = roster(&site)?;
    let member = find_linked(&roster, &name)?;
    let planned = Box::pin(departure::plan(&site, &roster, member, leave)).await?;
    if planned.needs_confirmation && !confirmed {
        return Err(Error::new(ErrorKind::Refused, planned.effects.join(". "))
            .next("nothing was changed; settle these first, or add --yes (confirmed=true)")
            .into());
    }
    let validates = departure::validates(&site, member).await?;
    let mut ended = shares::end_partner(&site, member).await?;
    for other in roster.others() {
        if other.name == member.name || !member.dropped.contains(&other.card.owner) {
            continue;
        }
        let Changed { value, notes } = shares::end_partner(&site, other).await?;
        ended.value.ended.extend(value.ended);
        ended.notes.extend(notes);
    }
    site.members.end_link(member)?;
    site.network.admit();
    ended.notes.push(match site.members.roster().find(&member.card.owner) {
        Ok(_) if validates => format!("note: {name} stays a member, because it validates"),
        Ok(member) => format!(
            "warning: {name} stays a member, through its links with {}",
            member.vouchers.join(", ")
        ),
        Err(_) => format!("note: {name} keeps its money, and all that it has already received"),
    });
    Ok(Json(ended))
}
