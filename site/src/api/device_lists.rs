//! Device lists: checks and adds many devices, which share each write of the device files.
//!
//! Invariant: a device gets its entry only when the ledger has its claim and its name. A repeat
//! continues each device at the step that it has reached.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use axum::{Extension, Json, extract::State};
use tokio::{task::spawn_blocking, time::Instant};
use weft_api::{machine_time, names::PublishedName};
use weft_core::{device::AccountRef, market::terms::offer_bond, units::Amount};
use weft_registry::{
    Claim, DeviceFiles, DeviceName, NamedEntry, NewEntry, PrivateDevices, Registry, add_entries,
    check_shown_name,
    device_lists::{DEVICES_MAX, DeviceList, ItemProblem, ListCheck, ListItem, ListProgress},
    parse_address,
};
use weft_routes::routes;
use weft_sdk::{Error, ErrorKind, devices::manage::claim_id, session::owner::OwnerSigner as _};
use weft_site_api::{
    credentials::{CredentialKind, LoginRole},
    rights::DeviceRights,
};
use weft_text::format::grouped;

use super::{Answer, JsonBody, Routes, devices::load_files, rights};
use crate::{
    access::{
        audiences::{DEVICES, SHARING},
        caller::LoggedIn,
    },
    journal::{Effect, Source},
    owner::claims::{ClaimLock, Wanted},
    signers,
    site::Site,
};

/// Time after which a request claims no further device. The proofs of work take most of it, and a
/// small machine must answer before its caller gives up.
const CLAIM_TIME: Duration = Duration::from_secs(30);

/// Devices that are signed at once. Payments wait for that, and a beacon ages until it is sent.
const SIGNED_MAX: usize = 16;

/// The step that a device of a list has reached.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Free,
    Claimed(AccountRef),
    Named,
    /// The gateway has the device with the token of the list.
    Added,
}

/// The step of a device, or the reason why it cannot be added.
type Finding = Result<Step, String>;

pub(super) fn routes() -> Routes {
    routes! {
        tag "devices";

        /// Checks a list of new devices, and adds none.
        post "/site/v1/device-lists/checks" => check, (DEVICES, Effect::None), (
            operation_id = "checkDeviceList", request_body = DeviceList,
            responses((status = 200, body = ListCheck)),
        );

        /// Adds many devices.
        ///
        /// Adds as many of the first devices as the site can claim in about 30 s. A problem of any
        /// device refuses the request. A device that exists with its token stays as it is.
        post "/site/v1/device-lists" => add, (DEVICES, Effect::Changes(&[Source::Devices])), (
            operation_id = "addDeviceList", request_body = DeviceList,
            responses((status = 200, body = ListProgress)),
        );

        /// Extends the earlier rights to many devices.
        ///
        /// Extends each sale, reader token and share that leaves out one of the named devices, and
        /// describes those rights.
        post "/site/v1/device-lists/rights" => inherit,
            (SHARING, Effect::Changes(&[Source::Rights])), (
            operation_id = "inheritListRights", request_body = Vec<String>,
            responses((status = 200, body = Vec<String>)),
        );
    }
}

async fn check(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(list): JsonBody<DeviceList>,
) -> Answer<ListCheck> {
    let _lock = begin(&site, &login, &list).await?;
    let findings = examine(&site, &login, &list.devices).await?;
    Ok(Json(summarize(&site, &login, &list, &findings).await?))
}

async fn add(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(list): JsonBody<DeviceList>,
) -> Answer<ListProgress> {
    let lock = begin(&site, &login, &list).await?;
    let findings = examine(&site, &login, &list.devices).await?;
    let ListCheck { problems, limit, .. } = summarize(&site, &login, &list, &findings).await?;
    let first = problems.first().map(|it| format!("{}: {}", it.name, it.cause));
    if let Some(cause) = first.or(limit) {
        return Err(Error::new(ErrorKind::Refused, cause).into());
    }
    let done = claim(&lock, &list.devices, &findings).await?;
    let refusal = lock.settle().await?;
    let (items, _) = list.devices.split_at(done);
    let mut entries = Vec::new();
    for (item, finding) in items.iter().zip(examine(&site, &login, items).await?) {
        let cause = match finding {
            Ok(Step::Added) => continue,
            Ok(Step::Named) => {
                entries.push(entry_of(item, &list)?);
                continue;
            }
            Ok(_) => refusal.unwrap_or_else(|| "its claim has had no effect".to_owned()),
            Err(cause) => cause,
        };
        let cause = format!("cannot add {}: {cause}", item.name);
        return Err(Error::new(ErrorKind::Refused, cause).next("check `weft balance`").into());
    }
    let added = entries.len();
    store(&site, &login, entries).await?;
    drop(lock);
    let names = Vec::from_iter(items.iter().map(|item| item.name.clone()));
    let withheld = describe(rights::withheld_from(&site, &names).await?);
    Ok(Json(ListProgress { done, added, withheld }))
}

/// A request of its own, so that the journal has the rights both before and after it.
async fn inherit(
    State(site): State<Arc<Site>>,
    JsonBody(names): JsonBody<Vec<DeviceName>>,
) -> Answer<Vec<String>> {
    check_length(names.len())?;
    let withheld = rights::withheld_from(&site, &names).await?;
    site.rights.inherit(&withheld)?;
    Ok(Json(describe(withheld)))
}

/// The text of each right, once.
fn describe(all: Vec<(String, DeviceRights)>) -> Vec<String> {
    let texts = all.into_iter().flat_map(|(_, device)| device.rights).map(|right| right.text);
    Vec::from_iter(BTreeSet::from_iter(texts))
}

fn check_length(devices: usize) -> Result<(), Error> {
    if devices > DEVICES_MAX {
        let cause = format!("the request has more than {DEVICES_MAX} devices");
        return Err(Error::usage(cause).next("send the list in several requests"));
    }
    Ok(())
}

/// Checks all that concerns the whole list, and waits for the lock.
async fn begin<'a>(
    site: &'a Site,
    login: &LoggedIn,
    list: &DeviceList,
) -> Result<ClaimLock<'a>, Error> {
    check_length(list.devices.len())?;
    if list.public {
        login.require(LoginRole::Owner, "a public device")?;
    }
    let mut names = BTreeMap::new();
    let mut tokens = BTreeMap::new();
    for item @ ListItem { name, token, .. } in &list.devices {
        if let Some(other) = names.insert(name, name).or(tokens.insert(token.as_str(), name)) {
            let cause = format!("{name} has the name or the token of the earlier device {other}");
            return Err(Error::usage(cause).next("give each device its own"));
        }
        new_entry(item, list).check(name).map_err(Error::usage)?;
    }
    site.require_progress()?;
    ClaimLock::take(site).await
}

async fn examine(site: &Site, login: &LoggedIn, items: &[ListItem]) -> Result<Vec<Finding>, Error> {
    let files = load_files(site).await?;
    let names = Vec::from_iter(items.iter().map(|item| item.name.as_str()));
    let mut published = BTreeMap::<_, Vec<_>>::new();
    for statement in signers::published(site, &names).await? {
        published.entry(statement.name.clone()).or_default().push(statement);
    }
    let mut findings = Vec::new();
    for item in items {
        let published = published.remove(item.name.as_str()).unwrap_or_default();
        let mut finding = step_of(site, &files, item, &published).await?;
        if finding.as_ref().is_ok_and(|step| *step != Step::Added) {
            let shown_name = item.shown_name.as_deref().unwrap_or_default();
            let is_device = |other: &_| Ok(files.record(other).is_some());
            if let Err(error) = check_shown_name(&item.name, shown_name, is_device) {
                finding = Err(error.to_string());
            } else if let Err(error) = login.may_use_name(site, &item.name) {
                finding = Err(error.cause().to_owned());
            }
        }
        findings.push(finding);
    }
    Ok(findings)
}

/// `published` are the statements of the owner about the name.
async fn step_of(
    site: &Site,
    files: &DeviceFiles,
    ListItem { name, token, .. }: &ListItem,
    published: &[PublishedName],
) -> Result<Finding, Error> {
    let alone = |cause: &str| Ok(Err(format!("{cause}; add it alone: weft device new {name}")));
    let record = files.record(name);
    if let Some(hash) = files.token_hash(name) {
        if [token.hash(), PrivateDevices::token_hash(token)].contains(&hash) {
            return Ok(Ok(Step::Added));
        }
        if record.is_some_and(|record| record.removed) {
            return Ok(Err(format!(
                "a removed device has this name; select another one, or continue that device: \
                 weft device on {name}"
            )));
        }
        return Ok(
            Err("the device exists already, with another token; remove its line".to_owned()),
        );
    }
    let Some(Claim { address, generation, .. }) = record.and_then(|record| record.claim) else {
        if let Some(other) = published.first() {
            let other = other.device.address.text(site.plan.kind);
            return Ok(Err(format!(
                "this is the name of your device {other}; select another name, or link that device \
                 here: weft device name {name}"
            )));
        }
        return match site.find(&claim_id(name)).await? {
            Some(_) => alone("an interrupted command has begun to claim it"),
            None => Ok(Ok(Step::Free)),
        };
    };
    let device =
        AccountRef { address: parse_address(&address).map_err(Error::failed)?, generation };
    let node = site.node_client();
    match published {
        [only] if only.device == device && only.signer.text(site.plan.kind) == site.gateway => {
            return Ok(Ok(Step::Named));
        }
        [] if let Ok(found) = node.device(&address).await
            && found.reference() == device
            && found.owner.text(site.plan.kind) == site.owner
            && node.name_of(&address).await?.is_none() =>
        {
            return Ok(Ok(Step::Claimed(device)));
        }
        _ => {}
    }
    alone("the name belongs to a device that signs by itself, is renamed or is no longer yours")
}

async fn summarize(
    site: &Site,
    login: &LoggedIn,
    list: &DeviceList,
    findings: &[Finding],
) -> Result<ListCheck, Error> {
    let mut check = ListCheck::default();
    // A device has one bond for its claim, and one for its name.
    let mut bond_count = (list.further as u64).saturating_mul(2);
    let mut unclaimed = list.further;
    for (item, finding) in list.devices.iter().zip(findings) {
        let missing = match finding {
            Ok(Step::Free) => 2,
            Ok(Step::Claimed(_)) => 1,
            Ok(Step::Named) => 0,
            Ok(Step::Added) => continue,
            Err(cause) => {
                check.problems.push(ItemProblem { name: item.name.clone(), cause: cause.clone() });
                continue;
            }
        };
        check.new += 1;
        bond_count = bond_count.saturating_add(missing);
        unclaimed = unclaimed.saturating_add(usize::from(missing == 2));
    }
    let dust = site.node_client().network().await?.config.decoded().params.dust;
    let bonds = offer_bond(dust).0.saturating_mul(bond_count);
    check.bonds = bonds.to_string();
    check.unclaimed = unclaimed - list.further;
    let new = check.new.saturating_add(list.further);
    if new == 0 {
        return Ok(check);
    }
    let balance = site.client.balance().await?;
    check.limit = if let Err(error) = Registry::load_shared(&site.plan.registry)?.check_room(new) {
        Some(error.to_string())
    } else if !login.may_lock_bonds(site, unclaimed).await? {
        Some(format!(
            "the bonds of {new} further devices could lock half of the site's money; ask an owner \
             to add them"
        ))
    } else if balance < bonds {
        let bonds = grouped(Amount(bonds));
        let balance = grouped(Amount(balance));
        Some(format!(
            "insufficient balance: {new} devices lock {bonds} as bonds, and the owner has \
             {balance}; fund the account, or add fewer devices"
        ))
    } else {
        None
    };
    Ok(check)
}

/// Sends the missing claims and names. Returns the number of the first `items` that now have both.
async fn claim(
    lock: &ClaimLock<'_>,
    items: &[ListItem],
    findings: &[Finding],
) -> Result<usize, Error> {
    let start = Instant::now();
    let mut done = 0;
    for (items, findings) in items.chunks(SIGNED_MAX).zip(findings.chunks(SIGNED_MAX)) {
        if done > 0 && start.elapsed() > CLAIM_TIME {
            break;
        }
        let mut wanted = Vec::new();
        for (ListItem { name, .. }, finding) in items.iter().zip(findings) {
            match finding {
                Ok(Step::Free) => wanted.push(Wanted { name, device: None }),
                Ok(Step::Claimed(device)) => wanted.push(Wanted { name, device: Some(*device) }),
                _ => {}
            }
        }
        if !wanted.is_empty() {
            lock.send(&wanted).await?;
        }
        done += items.len();
    }
    Ok(done)
}

/// The origins come first, so a login that has ended meanwhile gets no token in force.
async fn store(site: &Site, login: &LoggedIn, entries: Vec<NamedEntry>) -> Result<(), Error> {
    let now = machine_time().as_millis();
    site.access.update(|access| {
        let mut names = entries.iter().map(|entry| entry.name.as_str());
        names.try_for_each(|name| access.record(login, CredentialKind::Device, name, now))
    })?;
    let registry = site.plan.registry.clone();
    let gateway = site.parts()?.access.clone();
    let stored = spawn_blocking(move || {
        let stored = add_entries(&registry, &entries);
        gateway.reload_devices();
        stored
    });
    stored.await.map_err(Error::failed)?.map_err(Error::failed)
}

fn entry_of(item: &ListItem, list: &DeviceList) -> Result<NamedEntry, Error> {
    let shown_name = item.shown_name.as_deref().unwrap_or_default();
    // `examine` has compared the shown name with the names of the devices.
    let shown_name =
        check_shown_name(&item.name, shown_name, |_| Ok(false)).map_err(Error::usage)?;
    Ok(NamedEntry { name: item.name.clone(), entry: new_entry(item, list), shown_name })
}

/// The defaults are those of a single device.
fn new_entry(item: &ListItem, list: &DeviceList) -> NewEntry {
    let mut input = list.input.clone();
    input.keep_levels.get_or_insert(true);
    let DeviceList { batch, quota, public, .. } = *list;
    NewEntry { token: item.token.clone(), batch, quota, private: !public, listen: None, input }
}
