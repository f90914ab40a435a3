//! Shares: the Grants on a device between the site and a partner.
//!
//! The ledger has the shares, and the site only those Grants that it has ended ahead of the ledger.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::{
    Extension, Json,
    extract::{Query, State, rejection::QueryRejection},
};
use serde::Deserialize;
use tokio::time::timeout;
use weft_api::machine_time;
use weft_core::{
    device::{Actions, Grant, GrantState, Receiver, Rights},
    time::Time,
};
use weft_registry::{DeviceFiles, DeviceRecord, parse_address};
use weft_routes::routes;
use weft_sdk::{
    Error, ErrorKind,
    devices::{PAGE, for_each},
    grants::{is_share, start_of, streams_of},
};
use weft_site_api::{
    api::{Changed, EndedShares, ListedShare, ShareRequest},
    credentials::CredentialKind,
};

use super::{
    Answer, JsonBody, Routes, grants::ShareTerms, links, partners, readings::prove_waiting,
};
use crate::{
    access::{
        audiences::{SHARING, VIEWING},
        caller::LoggedIn,
        pending::PendingGrants,
    },
    journal::{Effect, Source},
    members::Member,
    restore::await_caught_up,
    site::Site,
};

/// Name and address of the device in a Grant for all devices, which `weft grant create` can give.
const ALL_DEVICES: &str = "*";

/// Longest wait for the ledger, after a share has ended at the site.
const REVOCATION_TIME: Duration = Duration::from_secs(20);

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct EndParams {
    device: String,
    /// The name of a partner, a link or a guest, or the address of another receiver.
    with: Option<String>,
    /// Whether only links end.
    #[serde(default)]
    link: bool,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "shares";

        /// Shares a device with a partner.
        ///
        /// An earlier share of this device with this partner keeps each term that the request
        /// omits.
        post "/site/v1/shares" => give, (SHARING, Effect::Changes(&[Source::Shares])), (
            operation_id = "share", request_body = ShareRequest,
            responses((status = 200, body = Changed<ListedShare>)),
        );

        /// Lists the given and the received shares.
        get "/site/v1/shares" => list, (VIEWING, Effect::None), (
            operation_id = "listShares", responses((status = 200, body = Vec<ListedShare>)),
        );

        /// Ends the shares of a device, only its links, or only that with one partner or link.
        delete "/site/v1/shares" => end, (SHARING, Effect::Changes(&[Source::Shares])), (
            operation_id = "endShares", params(EndParams),
            responses((status = 200, body = Changed<EndedShares>)),
        );

        /// Ends the suspension of all Grants after a restore.
        ///
        /// It waits up to 120 s for the site to catch up with the ledger, and is refused if further
        /// shares arrive meanwhile.
        post "/site/v1/shares/confirmation" => confirm,
            (SHARING, Effect::Changes(&[Source::Shares])), (
            operation_id = "confirmShares", responses((status = 200, body = Vec<ListedShare>)),
        );
    }
}

/// A further share of the same device with the same partner replaces the earlier one, and keeps the
/// terms that it does not name. Other Grants on that device stay as they are.
async fn give(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(request): JsonBody<ShareRequest>,
) -> Answer<Changed<ListedShare>> {
    let roster = partners::roster(&site)?;
    let partner = roster.find(&request.with).map_err(|error| {
        match site.access.get().tickets.contains_key(&request.with) {
            true => error.next("wait until it has run `weft up --join TICKET`"),
            false => error,
        }
    })?;
    if partner.is_blocked {
        let next = format!("first run `weft invite {} --unblock`", partner.name);
        return Err(Error::usage(format!("{} is blocked", partner.name)).next(next).into());
    }
    let (record, address) = find_device(&site, &request.device)?;
    let name = &record.name;
    let mut earlier = grants_to(&site, &partner.card.owner).await?;
    earlier.retain(|grant| {
        grant.rights.device.is_some_and(|device| device.address.text(site.plan.kind) == address)
    });
    let owner = parse_address(&site.owner).map_err(Error::failed)?;
    earlier.retain(|grant| grant.giver == owner && is_share(grant));
    let (earlier, others) = split_share(earlier, name.as_str());
    let earlier = group(&site, &earlier, &site.owner, &partner.name).await?;
    let present = earlier.first();
    let now = machine_time().as_millis();
    let since = request.since.or(present.and_then(|share| share.since)).unwrap_or(now);
    let kept_end = if request.endless { None } else { present.and_then(|share| share.until) };
    let until = request.until.or(kept_end);
    let commands = request.commands.or_else(|| present?.commands.clone());
    let commands = commands.filter(|pattern| !pattern.is_empty());
    let terms = ShareTerms::new(name.as_str(), since, until, commands.as_deref())?;

    let mut notes = Vec::from_iter(others.iter().map(|Grant { id, .. }| {
        format!("note: {} keeps the separate Grant {id}; see `weft grant list`", partner.name)
    }));
    if !record.private {
        let cause = format!("{name} is public, so each partner has its readings without a share");
        let next = format!("make it private with `weft device set {name} --private`");
        if !record.was_private && commands.is_none() {
            return Err(Error::usage(cause).next(next).into());
        }
        notes.push(format!("warning: {cause}; {next}"));
    }
    if commands.is_some() && record.commands.is_none() {
        notes.push(format!("warning: {name} has no commands yet; see `weft command define`"));
    }
    site.require_progress()?;

    if !partner.is_named {
        notes.push(partners::describe(&site, partner).introduction());
        site.members.set_name(&partner.card.owner, &partner.name)?;
    }

    // No chunk then has readings from both sides of the start, which could not be proved.
    prove_waiting(&site).await?;

    let receiver = parse_address(&partner.card.owner).map_err(Error::failed)?;
    let mut pending = PendingGrants::new(&site.access);
    let grants = terms.give(&site, &address, receiver, &mut pending).await?;
    pending.keep(&grants, |access| {
        for id in &grants {
            access.record(&login, CredentialKind::Share, id, now)?;
        }
        // In the same write, or a kill could leave the earlier share beside its replacement.
        access.ending.extend(earlier.iter().flat_map(|share| share.grants.clone()));
        Ok(())
    })?;
    notes.extend(await_revocation(&site, &earlier).await);

    let value = ListedShare {
        device: name.to_string(),
        address,
        partner: partner.name.clone(),
        received: false,
        link: false,
        guest: None,
        suspended: false,
        since: Some(since),
        streams: Vec::new(),
        until,
        commands,
        grants,
        copy: None,
    };
    Ok(Json(Changed { value, notes }))
}

/// Separates the Grants that a share of `device` consists of from those with other rights.
fn split_share(grants: Vec<Grant>, device: &str) -> (Vec<Grant>, Vec<Grant>) {
    let is_plain = |grant: &Grant, actions| {
        let Rights { receiver, scope, device, .. } = grant.rights.clone();
        grant.rights == Rights { device, ..Rights::new(receiver, actions, scope) }
    };
    let reads = |grant: &Grant| is_plain(grant, Actions::READ) && opens_all_streams(grant, device);
    let mut parts = Vec::new();
    for reading in grants.iter().filter(|grant| reads(grant)) {
        // A share gives its two Grants one after the other.
        let commands = grants
            .iter()
            .filter(|grant| is_plain(grant, Actions::COMMAND) && grant.expiry == reading.expiry)
            .min_by_key(|grant| grant.created.as_millis().abs_diff(reading.created.as_millis()));
        parts.push(reading.id);
        parts.extend(commands.map(|grant| grant.id));
    }
    grants.into_iter().partition(|grant| parts.contains(&grant.id))
}

fn opens_all_streams(grant: &Grant, device: &str) -> bool {
    let streams = streams_of(&grant.rights).to_string();
    streams == "*" || streams.strip_suffix("/*") == Some(device)
}

/// Staff gets only the received shares, which it needs to read them.
async fn list(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
) -> Answer<Vec<ListedShare>> {
    let roster = partners::roster(&site)?;
    let received = grants_to(&site, &site.owner).await?;
    let mut shares = if login.role.is_owner() { given(&site).await? } else { Vec::new() };
    for member in roster.admitted() {
        for mut share in group(&site, &received, &member.card.owner, &member.name).await? {
            if share.since.is_some() && share.device != ALL_DEVICES {
                share.copy = Some(site.received.status(&share.partner, &share.device));
            }
            shares.push(share);
        }
    }
    Ok(Json(shares))
}

async fn end(
    State(site): State<Arc<Site>>,
    params: Result<Query<EndParams>, QueryRejection>,
) -> Answer<Changed<EndedShares>> {
    let Query(EndParams { device, with, link }) = params.map_err(Error::usage)?;
    site.history.require_rejoined()?;
    let mut shares = given(&site).await?;
    let address = match find_device(&site, &device) {
        Ok((_, address)) => address,
        // After a restore, the ledger can have shares of a device that the site lacks.
        Err(error) => {
            let listed = shares.iter().find(|share| share.device == device);
            listed.ok_or(error)?.address.clone()
        }
    };
    if let Some(name) = with {
        // A guest can have the name of a partner, and an ended link cannot be given again.
        let can_be_guest = link || site.members.roster().find(&name).is_err();
        shares.retain(|share| {
            share.partner == name || (can_be_guest && share.guest.as_ref() == Some(&name))
        });
    }
    shares.retain(|share| share.address == address && (share.link || !link));
    if shares.is_empty() {
        let cause = format!("{device} has no such share");
        return Err(Error::new(ErrorKind::NotFound, cause).next("`weft share` lists all").into());
    }
    Ok(Json(end_all(&site, shares).await?))
}

async fn confirm(
    State(site): State<Arc<Site>>,
    login: Extension<LoggedIn>,
) -> Answer<Vec<ListedShare>> {
    let access = site.access.get();
    if access.suspension.is_some() && access.is_behind {
        let listed = given(&site).await.unwrap_or_default();
        await_caught_up(&site).await?;
        // The owner cannot have reviewed a share that arrived during the wait.
        let is_listed = |id: &String| listed.iter().any(|share| share.grants.contains(id));
        let shares = given(&site).await?;
        if !shares.iter().flat_map(|share| &share.grants).all(is_listed) {
            let cause = "the ledger has further shares, which the site has just learned of";
            let next = "review them with `weft share`, and confirm again";
            return Err(Error::new(ErrorKind::Refused, cause).next(next).into());
        }
    }
    let _permit = site.links.acquire().await.map_err(Error::failed)?;
    // A restore ends all links, but only the ledger knows those from after the backup.
    for lost in given(&site).await?.iter().filter(|share| share.link && share.suspended) {
        end_grants(&site, &lost.grants)?;
    }
    site.access.update(|access| Ok(access.suspension.take()))?;
    list(State(site.clone()), login).await
}

/// Ends shares at the site at once. The upkeep then revokes their Grants.
pub(super) async fn end_all(
    site: &Site,
    ended: Vec<ListedShare>,
) -> Result<Changed<EndedShares>, Error> {
    let grants = Vec::from_iter(ended.iter().flat_map(|share| share.grants.clone()));
    end_grants(site, &grants)?;
    let notes = Vec::from_iter(await_revocation(site, &ended).await);
    Ok(Changed { value: EndedShares { ended }, notes })
}

/// Returns a note if the ledger still has one of the `ended` shares.
async fn await_revocation(site: &Site, ended: &[ListedShare]) -> Option<String> {
    let grants = Vec::from_iter(ended.iter().flat_map(|share| &share.grants));
    let is_stalled = site.require_progress().is_err();
    let limit = if is_stalled { Duration::ZERO } else { REVOCATION_TIME };
    let mut changes = site.access.changes();
    let revoked = changes.wait_for(|access| grants.iter().all(|id| !access.ending.contains(*id)));
    if timeout(limit, revoked).await.is_ok() {
        return None;
    }
    Some("note: the end applies at this site; the ledger gets it when it can".to_owned())
}

/// Ends the share to which a Grant belongs.
pub(crate) async fn end_with_grant(site: &Site, grant: &String) -> Result<(), Error> {
    site.history.require_rejoined()?;
    let mut shares = given(site).await?;
    shares.retain(|share| share.grants.contains(grant));
    end_all(site, shares).await.map(drop)
}

pub(crate) fn end_grants(site: &Site, grants: &[String]) -> Result<(), Error> {
    site.access.update(|access| {
        access.ending.extend(grants.iter().cloned());
        Ok(())
    })
}

/// Ends each Grant of the owner to `partner`, also those that are part of no share.
pub(super) async fn end_partner(
    site: &Site,
    partner: &Member,
) -> Result<Changed<EndedShares>, Error> {
    site.history.require_rejoined()?;
    let shares = given_to(site, &partner.name, &partner.card.owner).await?;
    let owner = parse_address(&site.owner).map_err(Error::failed)?;
    let grants = grants_to(site, &partner.card.owner).await?;
    let given = grants.iter().filter(|grant| grant.giver == owner);
    end_grants(site, &Vec::from_iter(given.map(|grant| grant.id.to_string())))?;
    end_all(site, shares).await
}

/// All shares of the site's devices. A receiver without a name appears with its address, such as a
/// partner that has joined after the backup from which the site was restored.
pub(crate) async fn given(site: &Site) -> Result<Vec<ListedShare>, Error> {
    let access = site.access.get();
    let roster = site.members.roster();
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for grant in given_grants(site).await? {
        let name = match &grant.rights.receiver {
            Receiver::Account(to) if site.guests.contains(to.address) => {
                links::name_of(&access, &grant.id.to_string())
            }
            Receiver::Account(to) => {
                let address = to.address.text(site.plan.kind);
                roster.name_of_account(&address).map_or(address, str::to_owned)
            }
            Receiver::Anyone => "(anyone)".to_owned(),
            _ => "(a group)".to_owned(),
        };
        let is_link =
            grant.rights.receiver.account().is_some_and(|to| site.guests.contains(to.address));
        by_name.entry((name, is_link)).or_default().push(grant);
    }
    let mut shares = Vec::new();
    for ((name, link), grants) in by_name {
        let grouped = group(site, &grants, &site.owner, &name).await?;
        shares.extend(grouped.into_iter().map(|share| ListedShare { link, ..share }));
    }
    Ok(shares)
}

/// Whether a restore has suspended a Grant that opens readings or commands.
pub(crate) async fn has_suspended(site: &Site) -> Result<bool, Error> {
    let access = site.access.get();
    if access.suspension.is_none() {
        return Ok(false);
    }
    let grants = given_grants(site).await?;
    Ok(grants.iter().any(|grant| is_share(grant) && access.is_suspended(&grant.id.to_string())))
}

/// The shares of the site's devices with one partner.
pub(crate) async fn given_to(
    site: &Site,
    name: &str,
    account: &str,
) -> Result<Vec<ListedShare>, Error> {
    group(site, &grants_to(site, account).await?, &site.owner, name).await
}

/// The Grants in force to `receiver`.
pub(crate) async fn grants_to(site: &Site, receiver: &str) -> Result<Vec<Grant>, Error> {
    let node = site.node_client();
    let page = async |after: Option<String>| node.grants_to(receiver, after.as_deref(), PAGE).await;
    let mut grants = Vec::new();
    for_each(page, |info| {
        grants.extend((!info.void).then(|| info.decoded().clone()));
        Ok(())
    })
    .await?;
    Ok(in_force(site, grants))
}

/// The owner's Grants in force, without the names. The journal asks around each change, so this
/// makes no request.
pub(super) async fn given_grants(site: &Site) -> Result<Vec<Grant>, Error> {
    Ok(in_force(site, crate::signers::other_grants(site).await?))
}

/// Drops the requests, and the Grants that have expired or that the site has ended or abandoned.
fn in_force(site: &Site, mut grants: Vec<Grant>) -> Vec<Grant> {
    // The copies of partners' readings are deleted with their Grants.
    let now = site.node.certain_time();
    grants.retain(|grant| {
        let has_expired = grant.expiry.is_some_and(|expiry| expiry <= now);
        let id = grant.id.to_string();
        let has_ended =
            has_expired || site.access.is_abandoned(&id) || site.access.get().ending.contains(&id);
        grant.state != GrantState::Requested && !has_ended
    });
    grants
}

pub(crate) fn unreadable() -> Error {
    Error::new(ErrorKind::Unreachable, "the site's node cannot read its ledger now")
        .next("try again; if the error stays, run `weft doctor`")
}

/// Joins those of `grants` that `giver` gave to one share per device.
async fn group(
    site: &Site,
    grants: &[Grant],
    giver: &str,
    partner: &str,
) -> Result<Vec<ListedShare>, Error> {
    let received = giver != site.owner;
    let access = site.access.get();
    let giver = parse_address(giver).map_err(Error::failed)?;
    let mut by_device = BTreeMap::<_, Vec<_>>::new();
    for grant in grants.iter().filter(|grant| grant.giver == giver && is_share(grant)) {
        let device = grant.rights.device.map(|device| device.address);
        let address = device.map_or(ALL_DEVICES.to_owned(), |it| it.text(site.plan.kind));
        by_device.entry((address, device)).or_default().push(grant);
    }
    let devices = by_device.keys().filter_map(|(_, device)| *device).collect();
    let mut names = site.node.published_names(devices).await.ok_or_else(unreadable)?;
    let mut shares = Vec::new();
    for ((address, device), grants) in by_device {
        let published = device.and_then(|device| names.remove(&device));
        let with = |action| grants.iter().filter(move |it| it.rights.actions.includes(action));
        let start = |grant: &&Grant| start_of(&grant.rights).map_or(0, Time::as_millis);
        let ends = grants.iter().map(|grant| grant.expiry.map(Time::as_millis));
        let device = published.unwrap_or_else(|| address.clone());
        let mut streams = Vec::new();
        if !with(Actions::READ).any(|grant| opens_all_streams(grant, &device)) {
            streams.extend(with(Actions::READ).map(|grant| streams_of(&grant.rights).to_string()));
        }
        shares.push(ListedShare {
            device,
            address,
            partner: partner.to_owned(),
            received,
            link: false,
            guest: grants.iter().find_map(|it| access.guest(&it.id.to_string())?.name.clone()),
            suspended: !received && grants.iter().any(|it| access.is_suspended(&it.id.to_string())),
            since: with(Actions::READ).map(start).min(),
            streams,
            until: ends.collect::<Option<Vec<_>>>().and_then(|ends| ends.into_iter().max()),
            commands: with(Actions::COMMAND).next().map(|grant| grant.rights.scope.to_string()),
            grants: grants.iter().map(|grant| grant.id.to_string()).collect(),
            copy: None,
        });
    }
    Ok(shares)
}

/// The record and the address of a device with this name or shown name.
pub(super) fn find_device(site: &Site, name: &str) -> Result<(DeviceRecord, String), Error> {
    let records = DeviceFiles::load(&site.plan.registry)?.page(None, usize::MAX).devices;
    let is_shown = |record: &&DeviceRecord| record.shown_name.as_deref() == Some(name);
    let shown = Vec::from_iter(records.iter().filter(is_shown));
    let only_shown = if let [only] = *shown { Some(only) } else { None };
    let record = records.iter().find(|record| record.name.as_str() == name).or(only_shown);
    let found = record.and_then(|it| Some((it.clone(), it.claim.as_ref()?.address.clone())));
    found.ok_or_else(|| {
        Error::new(ErrorKind::NotFound, format!("the site has no device {name:?}"))
            .next("name a whole device, without a stream; `weft device list` shows the names")
    })
}
