//! Credentials: the one list of everything that opens a site, and the end of a login.
//!
//! The credentials stay in the stores of their parts, and the list is made of those stores. So it
//! also has the credentials whose origin the site does not know.

use std::{collections::BTreeMap, time::Duration};

use tokio::{task::spawn_blocking, time::sleep};
use weft_api::machine_time;
use weft_core::time::Time;
use weft_gateway::hosted::TokenGroup;
use weft_registry::{DeviceRecord, parse_address};
use weft_sdk::{Error, ErrorKind};
use weft_site_api::{
    api::ListedShare,
    credentials::{CredentialKind, EndedCredential, ListedCredential},
    credits::HOOK_NAME,
};

use crate::{
    access::{Access, caller::LoggedIn, readers::query_key},
    alarms,
    api::{devices::records, links, shares, tokens},
    scheduled_reports,
    site::Site,
};

/// Pause between two writes of the last uses, and between attempts to remove an ended token.
const UPKEEP_PAUSE: Duration = Duration::from_secs(60);

/// An entry of the list.
struct Credential {
    /// Its key among the origins and the last uses.
    key: String,
    listed: ListedCredential,
}

impl Credential {
    fn new(kind: CredentialKind, name: &str, opens: impl Into<String>) -> Self {
        let listed = ListedCredential {
            kind,
            name: name.to_owned(),
            role: None,
            opens: opens.into(),
            creator: None,
            created: None,
            until: None,
            last_use: None,
        };
        Self { key: name.to_owned(), listed }
    }

    fn with_key(self, key: &str) -> Self {
        Self { key: key.to_owned(), ..self }
    }

    const fn until(mut self, until: Option<u64>) -> Self {
        self.listed.until = until;
        self
    }
}

/// Notes that `login` has created a credential. Fails if that login has ended meanwhile.
pub(crate) fn record(
    site: &Site,
    login: &LoggedIn,
    kind: CredentialKind,
    key: &str,
) -> Result<(), Error> {
    // The node can still have a use of an earlier token with this name.
    note_reader_uses(site);
    site.last_uses.forget(kind, key);
    site.access.update(|access| access.record(login, kind, key, machine_time().as_millis()))
}

pub(crate) async fn list(site: &Site) -> Result<Vec<ListedCredential>, Error> {
    let mut all = of_own_stores(site).await?;
    all.extend(of_ledger(site).await?);
    Ok(described(site, all).into_iter().map(|credential| credential.listed).collect())
}

/// Ends one credential. A login takes its own credentials along.
pub(crate) async fn end(
    site: &Site,
    kind: CredentialKind,
    name: &str,
) -> Result<EndedCredential, Error> {
    let all = match kind {
        CredentialKind::Login => return end_login(site, name).await,
        CredentialKind::Share => of_ledger(site).await?,
        _ => of_own_stores(site).await?,
    };
    let found = all.into_iter().find(|it| it.listed.kind == kind && it.listed.name == name);
    let Credential { key, listed } = found.ok_or_else(|| {
        let cause = format!("the site has no credential {}/{name}", kind.name());
        Error::new(ErrorKind::NotFound, cause).next("`weft credentials` lists all")
    })?;
    match kind {
        CredentialKind::Login | CredentialKind::Device => {
            return Err(Error::usage("a device needs a token").next(format!(
                "replace it with `weft device token {name}`, or run `weft device remove {name}`"
            )));
        }
        CredentialKind::Code => site.access.update(|it| Ok(it.login_codes.remove(&key))).map(drop),
        CredentialKind::Ticket => site.access.update(|it| Ok(it.tickets.remove(&key))).map(drop),
        CredentialKind::Hook => site.access.update(|it| Ok(it.hook.take())).map(drop),
        CredentialKind::Link => site.access.update(|access| {
            access.end_link(&key);
            Ok(())
        }),
        CredentialKind::Alarm => alarms::remove(site, key).await.map(drop),
        CredentialKind::Receiver => alarms::receivers::remove(site, &key).map(drop),
        CredentialKind::Schedule => scheduled_reports::remove(site, &key).map(drop),
        CredentialKind::Share => shares::end_with_grant(site, &key).await,
        CredentialKind::Reader | CredentialKind::Query => remove_token(site, kind, &key).await,
    }?;
    Ok(EndedCredential { name: listed.name, ..EndedCredential::default() })
}

/// Ends a login or its open code, with all that the login has led to.
pub(crate) async fn end_login(site: &Site, name: &str) -> Result<EndedCredential, Error> {
    // The list is only for the answer. A store that fails must not keep a thief logged in.
    let mut all = of_own_stores(site).await.unwrap_or_default();
    all.extend(of_ledger(site).await.unwrap_or_default());
    let all = described(site, all);
    let (mut answer, logins) = site.access.update(|access| {
        let logins = access.descendants(name);
        let answer = take_login(access, name)?;
        access.end_login(name);
        Ok((answer, logins))
    })?;
    tracing::info!(login = name, "a login has ended");
    answer.resumed = site.alarms.end_pauses(&logins);
    answer.alarm_changes = alarms::changes_by(site, &logins).await.unwrap_or_default();
    remove_ended_tokens(site).await.map_err(|error| {
        error.during("the login has ended, but not all of its tokens; the site keeps trying")
    })?;
    for Credential { listed, .. } in all {
        if listed.creator.as_ref().is_some_and(|creator| logins.contains(creator)) {
            if listed.kind.outlasts_login() {
                answer.kept.push(listed);
            } else {
                answer.ended.push(listed);
            }
        }
    }
    Ok(answer)
}

/// Ends a login, and keeps its credentials. They stay listed under its name.
pub(crate) fn log_out(site: &Site, name: &str) -> Result<EndedCredential, Error> {
    site.access.update(|access| take_login(access, name))
}

fn take_login(access: &mut Access, name: &str) -> Result<EndedCredential, Error> {
    let code = access.login_codes.remove(name);
    if code.is_none() && !access.knows_login(name) {
        return Err(Error::new(ErrorKind::NotFound, format!("the site has no login {name:?}"))
            .next("`weft login --list` shows the names"));
    }
    let login = access.logins.remove(name);
    Ok(EndedCredential {
        name: name.to_owned(),
        created: login.as_ref().map_or(0, |login| login.created),
        role: login.map(|login| login.role),
        ..EndedCredential::default()
    })
}

/// Stores the last uses, and completes the end of a login after a kill, until the drop.
pub(crate) async fn run(site: &Site) -> ! {
    loop {
        note_reader_uses(site);
        if let Err(error) = remove_ended_tokens(site).await.and(site.last_uses.store()) {
            tracing::warn!(%error, "cannot update the credentials");
        }
        sleep(UPKEEP_PAUSE).await;
    }
}

/// Removes the tokens of ended logins from the stores of node and gateway.
pub(crate) async fn remove_ended_tokens(site: &Site) -> Result<(), Error> {
    let access = site.access.get();
    for origin in access.origins.iter().filter(|origin| origin.is_ended) {
        remove_token(site, origin.kind, &origin.key).await?;
    }
    Ok(())
}

async fn remove_token(site: &Site, kind: CredentialKind, key: &str) -> Result<(), Error> {
    if kind == CredentialKind::Query {
        for group in query_groups(site).await? {
            if query_key(site, group.device.address, &group.login) == key {
                site.parts()?.access.end_query_tokens(&group).await.map_err(Error::failed)?;
            }
        }
    } else {
        tokens::remove_file(site, key)?;
    }
    // The origin goes last, because its mark lets a later attempt finish the removal.
    site.last_uses.forget(kind, key);
    site.access.update(|access| {
        access.forget_origins(kind, key);
        Ok(())
    })
}

/// The node checks reader tokens by itself, also for MQTT.
pub(crate) fn note_reader_uses(site: &Site) {
    for (name, time) in site.node.take_token_uses() {
        site.last_uses.note(CredentialKind::Reader, &name, time.as_millis());
    }
}

/// Adds origins and last uses, and sorts by kind.
fn described(site: &Site, mut all: Vec<Credential>) -> Vec<Credential> {
    note_reader_uses(site);
    let access = site.access.get();
    let origins = access.origins.iter().map(|origin| ((origin.kind, origin.key.clone()), origin));
    let origins = BTreeMap::from_iter(origins);
    for Credential { key, listed } in &mut all {
        if let Some(origin) = origins.get(&(listed.kind, key.clone())) {
            listed.creator = Some(origin.creator.clone());
            listed.created.get_or_insert(origin.created);
        }
        listed.last_use = listed.last_use.or(site.last_uses.get(listed.kind, key));
    }
    all.sort_by_key(|credential| credential.listed.kind);
    all
}

/// All credentials but the shares.
async fn of_own_stores(site: &Site) -> Result<Vec<Credential>, Error> {
    // Only the ledger knows the device of a link.
    let shares = shares::given(site).await.unwrap_or_default();
    let mut all = of_access(&site.access.get(), &shares, machine_time().as_millis());
    // Each node of `weft dev` has its own tokens.
    if site.settings().is_ok() {
        for token in tokens::stored(site)? {
            let patterns = Vec::from_iter(token.read.iter().map(ToString::to_string)).join(", ");
            let opens = if token.all { "all readings and the whole ledger" } else { &patterns };
            let reader = Credential::new(CredentialKind::Reader, &token.name, opens);
            all.push(reader.until(token.until));
        }
    }
    for listed in alarms::list(site) {
        let receivers = Vec::from_iter(listed.receivers.iter().map(|it| it.name.as_str()));
        if !receivers.is_empty() && !listed.to_all {
            let opens = format!("values of {}, to {}", listed.rule.stream, receivers.join(", "));
            all.push(Credential::new(CredentialKind::Alarm, &listed.rule.name, opens));
        }
    }
    for receiver in alarms::receivers::list(site) {
        let content = if receiver.gets_alarms { "alarms" } else { "scheduled reports" };
        let opens = format!("{content}, as {}", receiver.description);
        all.push(Credential::new(CredentialKind::Receiver, &receiver.name, opens));
    }
    for listed in scheduled_reports::list(site) {
        let places = Vec::from_iter(listed.deliveries.iter().map(|it| it.to.to_string()));
        let opens = format!("reports of each {}, {}", listed.every, places.join(", "));
        all.push(Credential::new(CredentialKind::Schedule, &listed.name, opens));
    }
    let records = records(site).await?;
    all.extend(of_queries(site, &records).await?);
    let gateway = site.parts()?.access.clone();
    let devices = spawn_blocking(move || {
        let with_token = records.into_iter().filter(|it| it.entry.is_some() && !it.removed);
        let describe = |DeviceRecord { name, .. }| {
            let opens = format!("sending as {name}");
            let mut device = Credential::new(CredentialKind::Device, name.as_str(), opens);
            device.listed.last_use = gateway.last_message(&name).map(Time::as_millis);
            device
        };
        Vec::from_iter(with_token.map(describe))
    });
    all.extend(devices.await.map_err(Error::failed)?);
    Ok(all)
}

fn of_access(access: &Access, shares: &[ListedShare], now: u64) -> Vec<Credential> {
    let mut all = Vec::new();
    for (name, login) in &access.logins {
        let mut credential = Credential::new(CredentialKind::Login, name, login.role.rights());
        credential.listed.role = Some(login.role);
        credential.listed.created = Some(login.created);
        all.push(credential);
    }
    for (name, code) in &access.login_codes {
        let mut credential = Credential::new(CredentialKind::Code, name, code.role.rights());
        credential.listed.role = Some(code.role);
        all.push(credential.until(Some(code.until)));
    }
    for (name, ticket) in &access.tickets {
        let opens = format!("joining the network, with a balance of {}", ticket.balance);
        all.push(Credential::new(CredentialKind::Ticket, name, opens).until(Some(ticket.until)));
    }
    if access.hook.is_some() {
        let opens = "crediting addresses, up to its daily limit";
        all.push(Credential::new(CredentialKind::Hook, HOOK_NAME, opens));
    }
    for (grant, link) in &access.links {
        let guest = access.guest(grant);
        let name = guest.and_then(|guest| guest.name.as_deref()).unwrap_or("a guest");
        let share = shares.iter().find(|share| share.grants.contains(grant));
        let device = share.map_or("a device", |share| &share.device);
        let commands = guest.is_some_and(|guest| guest.commands.is_some());
        let opens = format!("{} of {device}, for {name}", rights_text(commands));
        let credential = Credential::new(CredentialKind::Link, links::short_id(grant), opens);
        all.push(credential.with_key(grant).until(link.until));
    }
    all.retain(|credential| credential.listed.until.is_none_or(|until| until > now));
    all
}

async fn of_queries(site: &Site, records: &[DeviceRecord]) -> Result<Vec<Credential>, Error> {
    let mut all = Vec::new();
    for TokenGroup { device, login, .. } in query_groups(site).await? {
        let address = device.address.text(site.plan.kind);
        let is_its = |record: &&DeviceRecord| {
            record.claim.as_ref().is_some_and(|claim| claim.address == address)
        };
        let shown = records.iter().find(is_its).map_or(address.as_str(), |it| it.name.as_str());
        let name = query_name(shown, &login);
        let opens = format!("queries of {shown}, or of all devices");
        let key = query_key(site, device.address, &login);
        all.push(Credential::new(CredentialKind::Query, &name, opens).with_key(&key));
    }
    Ok(all)
}

/// The name of the query tokens that `login` has requested. No name of a device has a plus.
pub(crate) fn query_name(device: &str, login: &str) -> String {
    if login.is_empty() { device.to_owned() } else { format!("{device}+{login}") }
}

pub(crate) async fn query_groups(site: &Site) -> Result<Vec<TokenGroup>, Error> {
    let owner = parse_address(&site.owner).map_err(Error::failed)?;
    site.parts()?.access.query_tokens(owner).await.map_err(Error::failed)
}

/// The shares. A receiver's command tokens and query tokens end with them.
async fn of_ledger(site: &Site) -> Result<Vec<Credential>, Error> {
    let mut all = Vec::new();
    for share in shares::given(site).await?.iter().filter(|share| !share.link) {
        let access = site.access.get();
        let has_origin = |id: &&String| access.origin(CredentialKind::Share, id).is_some();
        let Some(grant) = share.grants.iter().find(has_origin).or(share.grants.first()) else {
            continue;
        };
        let rights = rights_text(share.commands.is_some());
        let opens = format!("{rights} of {}, for {}", share.device, share.partner);
        let credential = Credential::new(CredentialKind::Share, links::short_id(grant), opens);
        all.push(credential.with_key(grant).until(share.until));
    }
    Ok(all)
}

const fn rights_text(has_commands: bool) -> &'static str {
    if has_commands { "readings and commands" } else { "readings" }
}
