//! Facts: the stored settings of a site, in the form in which the journal compares them.
//!
//! Invariants: a fact changes only when somebody changes the setting, so it has no state of
//! operation. A secret, a payload or the value of a tag appears only as a hidden digest.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use weft_registry::{DeviceFiles, DeviceRecord, Retentions, TokenHash};
use weft_sdk::Error;
use weft_site_api::sales::device_of;

use super::changes::{Fact, Facts};
use crate::{
    alarms,
    api::{devices::load_files, shares, tokens},
    site::Site,
    values,
};

/// A group of facts that is read at once. `journal.toml` has these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Source {
    Settings,
    TimeZone,
    Stamps,
    Devices,
    Erasures,
    Rights,
    Values,
    Receivers,
    Rules,
    Schedules,
    Codes,
    Logins,
    Tokens,
    Tickets,
    Members,
    Shares,
    Acceptances,
    Sales,
    Credits,
    Backups,
    Downloads,
    Renewals,
}

/// The facts of the devices, with the files from which they follow. Each request for a device
/// reads these facts twice, so only those of changed devices are built again.
#[derive(Default)]
pub(super) struct DeviceFacts(Mutex<Option<(DeviceFiles, Facts)>>);

/// The word for one kind of difference, and whether that difference gets an entry.
#[derive(Clone, Copy)]
pub(super) enum Action {
    Always(&'static str),
    /// Without a login, the difference is the side effect of a change that has an entry.
    OfLogin(&'static str),
    Never,
}

impl Source {
    pub(super) const ALL: [Self; 22] = [
        Self::Settings,
        Self::TimeZone,
        Self::Stamps,
        Self::Devices,
        Self::Erasures,
        Self::Rights,
        Self::Values,
        Self::Receivers,
        Self::Rules,
        Self::Schedules,
        Self::Codes,
        Self::Logins,
        Self::Tokens,
        Self::Tickets,
        Self::Members,
        Self::Shares,
        Self::Acceptances,
        Self::Sales,
        Self::Credits,
        Self::Backups,
        Self::Downloads,
        Self::Renewals,
    ];

    /// The kind of the entries, and the actions for a new, a changed and a missing fact.
    pub(super) const fn wording(self) -> (&'static str, [Action; 3]) {
        use Action::{Always, Never, OfLogin};
        let usual = [Always("added"), Always("changed"), Always("removed")];
        match self {
            Self::Settings | Self::TimeZone => ("setting", [Always("changed"); 3]),
            Self::Stamps => ("setting", usual),
            Self::Devices => ("device", usual),
            // A wider span takes the place of those that it covers.
            Self::Erasures => ("erasure", [Always("erased"), Never, Never]),
            Self::Rights => ("share", [OfLogin("rights extended"); 3]),
            Self::Values => ("value", usual),
            Self::Receivers => ("receiver", usual),
            Self::Rules => ("rule", usual),
            Self::Schedules => ("schedule", usual),
            // Each start issues a code for the link in its banner.
            Self::Codes => {
                ("login", [OfLogin("code issued"), OfLogin("code replaced"), OfLogin("code ended")])
            }
            Self::Logins => ("login", [Always("added"), Always("replaced"), Always("ended")]),
            Self::Tokens => ("token", usual),
            Self::Tickets => {
                ("member", [Always("invited"), Always("invited again"), OfLogin("ticket ended")])
            }
            Self::Members => ("member", usual),
            Self::Shares => ("share", [Always("added"), Always("changed"), Always("ended")]),
            Self::Acceptances => ("share", [Always("answered"), Always("answered"), Never]),
            Self::Sales => ("sale", [Always("added"), Always("changed"), Always("ended")]),
            // The transfer of an approved one has its own entry.
            Self::Credits => ("money", [Always("top-up held"), Always("top-up decided"), Never]),
            Self::Backups => ("backup", usual),
            Self::Downloads => ("backup", [Always("downloaded"), Never, Never]),
            Self::Renewals => ("key", [Always("renewal confirmed"), Never, Never]),
        }
    }

    /// The time of a fact's change, if its key has it. A restored site finds a download much later.
    pub(super) fn time_of(self, key: &str) -> Option<u64> {
        if self == Self::Downloads { key.parse().ok() } else { None }
    }

    pub(super) async fn read(self, site: &Site) -> Result<Facts, Error> {
        let access = site.access.get();
        Ok(match self {
            Self::Settings => settings(site)?,
            Self::TimeZone => named([("time zone", json!(site.values.chosen_zone()))]),
            Self::Stamps => named(site.stamps.fact().map(|it| ("time-stamp authority", it))),
            Self::Devices => site.journal.devices.update(load_files(site).await?),
            Self::Erasures => all_erasures(site).await?,
            Self::Rights => rights(site),
            Self::Values => descriptions(site),
            Self::Receivers => named(site.receivers.facts()),
            Self::Rules => alarms::facts(site),
            Self::Schedules => named(site.scheduled_reports.facts()),
            Self::Codes => named(access.login_codes.iter().map(|(name, code)| {
                let secret = digest(&code.secret);
                (name, json!({ "role": code.role, "until": code.until, "#code": secret }))
            })),
            Self::Logins => named(access.logins.iter().map(|(name, login)| {
                (name, json!({ "role": login.role, "#token": digest(&login.token) }))
            })),
            Self::Tokens => all_tokens(site)?,
            Self::Tickets => named(access.tickets.iter().map(|(name, ticket)| {
                let balance = ticket.balance.to_string();
                let secret = digest(&ticket.secret);
                (name, json!({ "balance": balance, "until": ticket.until, "#ticket": secret }))
            })),
            Self::Members => members(site),
            Self::Shares => given_shares(site).await?,
            Self::Acceptances => site.received.choice_facts(),
            Self::Sales => sales(site),
            Self::Credits => named(site.credits.facts()),
            Self::Backups => backups(site),
            Self::Downloads => {
                let state = site.backups.state.get();
                let fact =
                    |time| Fact::new("site", json!({ "encrypted": state.was_encrypted_at(time) }));
                state.downloads.iter().map(|time| (time.to_string(), fact(*time))).collect()
            }
            Self::Renewals => {
                let confirmed = site.renewal.confirmed_id();
                confirmed.iter().map(|id| (digest(id), Fact::new("site", json!({})))).collect()
            }
        })
    }
}

/// The value of a [hidden](super::changes::HIDDEN) member.
pub(crate) fn digest(secret: &impl Serialize) -> String {
    format!("{:.16}", String::from(TokenHash::of(json!(secret).to_string().as_bytes())))
}

/// The device that a stream or a pattern names, if it names one.
pub(crate) fn of_stream(fact: Fact, stream: &str) -> Fact {
    let device = device_of(stream);
    if device.contains(['*', '+', '#']) { fact } else { fact.of_device(device) }
}

/// Facts whose key is their subject.
fn named(all: impl IntoIterator<Item = (impl AsRef<str>, Value)>) -> Facts {
    let fact = |name: &str, value| (name.to_owned(), Fact::new(name, value));
    all.into_iter().map(|(name, value)| fact(name.as_ref(), value)).collect()
}

/// Takes the member `name` out of an object.
fn take(object: &mut Value, name: &str) -> Value {
    object.as_object_mut().and_then(|members| members.remove(name)).unwrap_or_default()
}

/// The members of all `objects` in one.
fn joined(objects: impl IntoIterator<Item = Value>) -> Value {
    let members = objects.into_iter().filter_map(|object| match object {
        Value::Object(members) => Some(members),
        _ => None,
    });
    Value::Object(members.flatten().collect())
}

fn settings(site: &Site) -> Result<Facts, Error> {
    let mut stored = json!(site.settings()?);
    let mut all =
        BTreeMap::from(["name", "host", "ports"].map(|it| (it.to_owned(), take(&mut stored, it))));
    all.retain(|_, value| !value.is_null());
    let set: BTreeMap<String, String> =
        serde_json::from_value(take(&mut stored, "set")).map_err(Error::failed)?;
    for (key, text) in set {
        // A URL can have a password before its host.
        let is_secret = ["token", "secret", "password"].iter().any(|word| key.contains(word));
        let is_hidden = is_secret || text.contains('@');
        all.insert(key, if is_hidden { json!({ "#value": digest(&text) }) } else { text.into() });
    }
    Ok(named(all))
}

fn all_tokens(site: &Site) -> Result<Facts, Error> {
    let readers = tokens::stored(site)?.into_iter().map(|token| {
        (token.name, json!({ "read": token.read, "all": token.all, "until": token.until }))
    });
    // No reader token has a space in its name.
    let hook = site.access.get().hook.map(|token| {
        let limit = site.credits.daily_limit().to_string();
        ("payment hook".to_owned(), json!({ "daily_limit": limit, "#token": digest(&token) }))
    });
    Ok(named(readers.chain(hook)))
}

impl DeviceFacts {
    /// A removed device has no fact, although its record stays.
    fn update(&self, files: DeviceFiles) -> Facts {
        let mut last = self.0.lock();
        let (changed, mut facts) = match last.take() {
            Some((old, facts)) => (files.changed_since(&old), facts),
            None => (files.names(), Facts::new()),
        };
        for name in changed {
            match files.record(&name).filter(|record| !record.removed) {
                Some(record) => {
                    facts.insert(name.to_string(), device(&record, files.token_hash(&name)))
                }
                None => facts.remove(name.as_str()),
            };
        }
        *last = Some((files, facts.clone()));
        facts
    }
}

fn device(record: &DeviceRecord, token: Option<TokenHash>) -> Fact {
    let token = token.as_ref().map(digest);
    let commands = record.commands.as_ref().map(|it| &it.commands);
    let reports = record.reports.iter().filter(|(_, report)| report.end > 0);
    let keep_ms = record.retention.as_ref().and_then(|it| it.keep_ms);
    let mut input = json!(record.input);
    let reply = take(&mut input, "reply");
    let own = json!({
        "#token": token,
        "shown_name": record.shown_name,
        "private": record.private,
        "address": record.claim.as_ref().map(|claim| &claim.address),
        "retention": keep_ms.map(weft_text::format::exact_span),
        "commands": Vec::from_iter(commands.iter().flat_map(|all| all.keys())),
        "#definitions": commands.map(digest),
        "#reply": (!reply.is_null()).then(|| digest(&reply)),
        "agreements": BTreeMap::from_iter(reports.map(|(stream, it)| (stream, &it.agreement))),
        "trace_partners": Vec::from_iter(record.partners.keys()),
        "trace_sources": Vec::from_iter(record.sources.keys()),
    });
    let mut entry = json!(record.entry);
    let quota = take(&mut entry, "quota");
    let name = record.name.as_str();
    Fact::new(name, joined([own, entry, quota, input])).of_device(name)
}

async fn all_erasures(site: &Site) -> Result<Facts, Error> {
    let names = Retentions::load(&site.plan.registry)?.devices.into_keys();
    let files = load_files(site).await?;
    Ok(names.filter_map(|name| files.record(&name)).flat_map(|it| erasures(&it)).collect())
}

fn erasures(record: &DeviceRecord) -> Vec<(String, Fact)> {
    let name = record.name.as_str();
    let Some(retention) = &record.retention else { return Vec::new() };
    let facts = retention.erased.iter().map(|span| {
        let subject = span.stream.as_deref().unwrap_or(name);
        let key = format!("{} {subject} {} {}", retention.claim.address, span.since, span.until);
        let value = json!({ "since": span.since, "until": span.until });
        (key, Fact::new(subject, value).of_device(name))
    });
    facts.collect()
}

/// The rights that leave a device out, and the earlier Grants that it has inherited.
fn rights(site: &Site) -> Facts {
    let mut all = site.rights.exceptions();
    for (pattern, sale) in &site.sales.get().sales {
        for device in &sale.withheld {
            all.entry(device.clone())
                .or_default()
                .entry("withheld_sales")
                .or_default()
                .push(pattern.clone());
        }
    }
    let fact = |name: &str, lists| (name.to_owned(), Fact::new(name, json!(lists)).of_device(name));
    all.iter().map(|(name, lists)| fact(name, lists)).collect()
}

fn descriptions(site: &Site) -> Facts {
    let facts = values::own_descriptions(site).into_iter().map(|description| {
        let mut value = json!(description);
        let selection = ["stream", "field", "tags"].map(|name| take(&mut value, name));
        let subject = match selection[1].as_str() {
            Some(field) => format!("{} {field}", description.stream),
            None => description.stream.clone(),
        };
        let tags = json!({ "tags": Vec::from_iter(description.tags.iter().map(|(name, _)| name)) });
        (
            digest(&selection),
            of_stream(Fact::new(&subject, joined([value, tags])), &description.stream),
        )
    });
    facts.collect()
}

fn members(site: &Site) -> Facts {
    let roster = site.members.roster();
    let facts = roster.others().map(|member| {
        let value = json!({
            "name": member.name,
            "account": member.card.owner,
            "linked": member.is_linked,
            "blocked": member.is_blocked,
            "validator": roster.is_validator(&member.card.node.id),
        });
        (member.card.owner.clone(), Fact::new(&member.name, value))
    });
    facts.collect()
}

/// The ledger has the shares, without those that the site has ended ahead of it.
async fn given_shares(site: &Site) -> Result<Facts, Error> {
    site.history.require_rejoined()?;
    let roster = site.members.roster();
    let facts = shares::given(site).await?.into_iter().map(|share| {
        // A member can get another name, or drop out.
        let member = roster.find(&share.partner).ok().filter(|_| !share.link);
        let receiver = member.map_or(&share.partner, |member| &member.card.owner);
        let key = format!("{} {receiver}", share.address);
        let shown = share.guest.as_ref().unwrap_or(&share.partner);
        let value = json!({
            "link": share.link,
            "since": share.since,
            "until": share.until,
            "commands": share.commands,
            "suspended": share.suspended,
        });
        (key, of_stream(Fact::new(&format!("{} with {shown}", share.device), value), &share.device))
    });
    Ok(facts.collect())
}

fn sales(site: &Site) -> Facts {
    let stored = site.sales.get();
    let mut facts = Facts::new();
    for (pattern, sale) in &stored.sales {
        let mut terms = json!(sale.terms);
        take(&mut terms, "stream");
        let ended = Vec::from_iter(stored.ended.iter().filter(|it| sale.terms.covers(it)));
        let price = sale.terms.price.unwrap_or_default().to_string();
        let state = json!({ "price": price, "ended": ended, "suspended": sale.is_suspended });
        facts.insert(
            pattern.clone(),
            of_stream(Fact::new(pattern, joined([terms, state])), pattern),
        );
    }
    facts
}

fn backups(site: &Site) -> Facts {
    let state = site.backups.state.get();
    let key = state.key.iter().map(|key| ("key", json!({ "public_key": key })));
    let schedule = state.schedule.iter().map(|schedule| {
        let mut stored = json!(schedule);
        (
            "schedule",
            json!({ "folder": take(&mut stored, "folder"), "keep": take(&mut stored, "keep") }),
        )
    });
    named(key.chain(schedule))
}
