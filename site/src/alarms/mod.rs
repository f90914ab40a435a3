//! Alarms of a site: stored rules on the engine of `weft watch`, and the operations of their owner.
//!
//! ```text
//! gateway: private readings -> monitor of each rule -> incidents -> outboxes -> file -> receivers
//! node: public readings -------^   tick -^    health ---^      '-----> file -> journal
//! ```

mod absences;
mod awaited;
mod definition;
mod delivery;
mod erasures;
mod feed;
mod forgotten;
mod health;
pub(crate) mod incidents;
mod index;
mod mail;
mod mail_tls;
mod message;
pub mod outage;
mod outbox;
mod problems;
mod quota;
mod receiver;
pub(crate) mod receivers;
mod rule;
mod shared;
mod state;
mod store;
mod tasks;
#[cfg(test)]
mod tests;
pub(crate) mod views;

use std::collections::BTreeSet;

use futures_util::future::join_all;
use serde_json::{Value, json};
use weft_api::machine_time;
use weft_registry::DeviceRecord;
use weft_sdk::{Error, ErrorKind};
use weft_site_api::credentials::LoginRole;
use weft_text::format::exact_span;
use weft_watch::{Event, Finding, Report, Sensor};

use self::{outbox::Notification, state::State};
use crate::{
    api::readings::parse_filter,
    journal::{self, Entry, Fact, Facts, JournalQuery, ListedEntry, digest, of_stream},
    readings::follow::Positions,
    site::Site,
    values::{Descriptions, words::NamedStates},
};
use rule::Rule;

pub use self::{
    definition::{
        Definition, ListedAlarm, ListedReceiver, ListedReminders, ListedRule, NewRule, Pause,
        RuleChange, SensorSelection,
    },
    incidents::{IncidentPage, ListedIncident, NewAcknowledgement, ShownReading},
    mail::Mailbox,
    receiver::{Receiver, ReceiverKind},
    receivers::{NamedReceiver, NewReceiver},
};
pub(crate) use self::{
    erasures::{forget_erased, forget_erased_in},
    feed::rewind,
    mail::{ATTACHMENT_BYTES_MAX, Attachment, Mail},
    receivers::Receivers,
    shared::{SharedErasures, all_readings_of, forget_shared, without_shared},
    store::AlarmStore,
    tasks::{run, stop},
};

pub(crate) async fn add(site: &Site, new: NewRule) -> Result<ListedRule, Error> {
    let definition = new.rule.clone();
    let may_replace = new.replace;
    // The rule first, so that each reading is among the newest ones or comes from a feed.
    let ends = Positions::at_end(site).await?;
    let admitted = definition.clone();
    let admit = move |state: &mut State| state.admit(&admitted, may_replace, ends);
    // The states that a replaced rule keeps go on following their words.
    let present = site.alarms.state().rule(&definition.name).map(|rule| rule.named.clone());
    let named = present.unwrap_or_default().of(definition.states());
    store(site, definition, named, new.into(), admit).await
}

/// Lets the JSON of a change keep all that it omits of the rule `name`, if the site has that rule.
pub(crate) fn complete(site: &Site, name: &str, request: &mut Value) {
    if let Ok(present) = show(site, name) {
        present.complete(request);
    }
}

/// Changes a rule. The open incidents that it still checks stay, and are not reported again.
pub(crate) async fn edit(site: &Site, name: &str, change: RuleChange) -> Result<ListedRule, Error> {
    let present = show(site, name)?.rule;
    let definition = change.rule.clone().unwrap_or(present);
    if definition.name != name {
        return Err(Error::usage(format!("the rule {name} cannot get another name"))
            .next("add a rule with the new name, and remove this one"));
    }
    let named = site.alarms.state().rule(name)?.named.of(definition.states());
    store(site, definition, named, change, |_| Ok(())).await
}

/// Holds back the messages of a rule for a time, or with `None` no longer.
pub(crate) async fn pause(
    site: &Site,
    name: String,
    pause: Option<Pause>,
    by: Option<String>,
) -> Result<ListedRule, Error> {
    let until = pause.map(|pause| pause.end(site.alarms.now())).transpose()?;
    let change = site.alarms.change(move |state| {
        state.pause(&name, until, by)?;
        Ok(state.listed(state.rule(&name)?))
    });
    change.await
}

/// Ends the incidents of sensors, and stops watching each one until it sends again.
pub(crate) async fn forget(
    site: &Site,
    by: String,
    selection: SensorSelection,
) -> Result<Vec<Sensor>, Error> {
    let SensorSelection { stream, tags } = selection;
    let filter = parse_filter(&stream)?;
    let entry = Entry { by: Some(by), ..journal::new_entry("rule", "forgot a sensor", &stream)? };
    let change = site.alarms.change(move |state| {
        let sensors = state.forget(&filter, &tags, entry);
        if sensors.is_empty() {
            let cause =
                format!("no alarm rule watches {}", weft_watch::subject(&stream, &tags, &[]));
            return Err(Error::new(ErrorKind::NotFound, cause)
                .next("`weft alarm list` shows the stream and the tags of each open alarm"));
        }
        Ok(sensors)
    });
    let sensors = change.await?;
    if let Err(error) = incidents::write_unsent(site).await {
        tracing::warn!(%error, "an entry waits for the journal");
    }
    Ok(sensors)
}

pub(crate) fn list(site: &Site) -> Vec<ListedRule> {
    let state = site.alarms.state();
    state.rules().iter().map(|rule| state.listed(rule)).collect()
}

/// Sends one notice to each receiver, ahead of its outbox and without a retry.
pub(crate) async fn test(site: &Site, name: &str) -> Result<ListedRule, Error> {
    let subject = show(site, name)?.rule.subject();
    let receivers = {
        let state = site.alarms.state();
        state.rule(name)?.addressees(&state.outboxes)
    };
    let report = Report { event: Event::Notice, time: now(), finding: Finding::Test };
    let notice = Notification { rule: Some(name.to_owned()), subject, report, incident: None };
    let entry = site.alarms.state().outboxes.new_entry(notice);
    let results = join_all(receivers.iter().map(|it| receivers::send_test(site, it, &entry))).await;
    let mut listed = show(site, name)?;
    for (receiver, result) in listed.receivers.iter_mut().zip(results) {
        receiver.problem = result.err().map(|failed| failed.cause);
    }
    Ok(listed)
}

/// Removes a rule with its waiting reports, and returns its last state.
pub(crate) async fn remove(site: &Site, name: String) -> Result<ListedRule, Error> {
    let listed = show(site, &name)?;
    site.alarms.change(move |state| state.remove(&name)).await?;
    Ok(listed)
}

fn show(site: &Site, name: &str) -> Result<ListedRule, Error> {
    let state = site.alarms.state();
    Ok(state.listed(state.rule(name)?))
}

/// Checks and applies `change`, after which the rule has `definition`. `prepare` runs first, as a
/// part of the same change of the state.
async fn store(
    site: &Site,
    mut definition: Definition,
    mut named: NamedStates,
    mut change: RuleChange,
    prepare: impl FnOnce(&mut State) -> Result<(), Error> + Send + 'static,
) -> Result<ListedRule, Error> {
    definition.check()?;
    site.receivers.check(change.receivers.as_deref().unwrap_or_default())?;
    site.receivers.check(&change.add_receivers)?;
    if let Some(reminders) = change.reminders.clone().unwrap_or_default().checked()? {
        site.receivers.check(&reminders.receivers)?;
    }
    let devices = feed::devices(site, &definition).await?;
    if devices.is_empty() && !shared::has_device(site, &definition) {
        let cause = format!("{} belongs to no device of this site", definition.stream);
        return Err(Error::new(ErrorKind::NotFound, cause).next(
            "`weft device list` and `weft share` show the names; `weft watch` also covers the \
             streams of others",
        ));
    }
    // The owner may have accepted a signer a moment ago, and a rule reads the past only once.
    site.signers.forget().await;
    if let Some(new) = &mut change.rule {
        let mut translated = named.clone();
        let mut after = definition.clone();
        match feed::translate_words(site, &mut after, &mut translated, &devices).await {
            Ok(()) => {
                named = translated;
                definition = after;
            }
            Err(error) if named.are_literal() => return Err(error),
            // The request has no such word. The rule keeps its states, and lists the problem.
            Err(_) => {}
        }
        new.clone_from(&definition);
    }
    let mut present = BTreeSet::from_iter(devices.iter().map(|device| device.name.to_string()));
    present.extend(site.received.copies.devices().iter().map(|device| device.full_name()));
    let exists = move |Sensor { stream, .. }: &Sensor| {
        let mut ends = stream.match_indices('/').take(2);
        ends.any(|(end, _)| stream.get(..end).is_some_and(|device| present.contains(device)))
    };
    let name = definition.name.clone();
    let stored = site.alarms.change(move |state| {
        prepare(state)?;
        state.edit(&name, change, exists)?;
        state.name_states(&name, named)
    });
    stored.await?;
    start(site, &definition, &devices).await;
    show(site, &definition.name)
}

/// Translates the shown words in all rules, because a word can be described or corrected after its
/// rule was added. Such a rule would otherwise match no reading, or the wrong ones.
pub(crate) async fn translate_rules(site: &Site) {
    let descriptions = Descriptions::of(site);
    let with_names =
        |rule: &Rule| (rule.definition.clone(), rule.named.of(rule.definition.states()));
    let rules = Vec::from_iter(site.alarms.state().rules().iter().map(with_names));
    for (before, mut named) in rules {
        let mut after = before.clone();
        let mut devices = Vec::new();
        let translate = async {
            if descriptions.has_any_word(&named) {
                devices = feed::devices(site, &before).await?;
                feed::translate_words(site, &mut after, &mut named, &devices).await?;
            }
            Ok::<(), Error>(())
        };
        let result = translate.await.map_err(|error| error.cause().to_owned());
        site.alarms.state().translate(&before, result.clone().map(|()| (after.clone(), named)));
        if result.is_ok() && after != before {
            start(site, &after, &devices).await;
        }
    }
}

/// The changes of rules and receivers that these logins have made, the newest first. A stolen
/// laptop can silence an alarm.
pub(crate) async fn changes_by(
    site: &Site,
    logins: &BTreeSet<String>,
) -> Result<Vec<String>, Error> {
    journal::catch_up(site).await;
    let kinds = vec!["rule".to_owned(), "receiver".to_owned()];
    let query = JournalQuery { kinds, limit: usize::MAX, ..JournalQuery::default() };
    let mut changes = Vec::new();
    for ListedEntry { entry, .. } in journal::read(site, &query, LoginRole::Owner).await?.entries {
        let Entry { by, kind, action, subject, .. } = entry;
        let change = match action.as_str() {
            "added" => continue,
            "changed" | "removed" => format!("{action} the {kind} {subject}"),
            _ => format!("forgotten the sensor {subject}"),
        };
        let is_theirs = by.is_some_and(|by| by.split(" or ").any(|login| logins.contains(login)));
        if is_theirs && !changes.contains(&change) {
            changes.push(change);
        }
    }
    Ok(changes)
}

/// The names of the rules that send nothing for now.
pub(crate) fn paused(site: &Site) -> Vec<String> {
    let state = site.alarms.state();
    let paused = state.rules().iter().filter(|rule| rule.incidents.paused_until.is_some());
    paused.map(|rule| rule.definition.name.clone()).collect()
}

pub(crate) fn facts(site: &Site) -> Facts {
    let state = site.alarms.state();
    state.rules().iter().map(|rule| (rule.definition.name.clone(), fact(rule))).collect()
}

/// Lets a new rule find the sensors that are silent or beyond their limit already. Returns whether
/// their readings could be read.
async fn start(site: &Site, definition: &Definition, devices: &[DeviceRecord]) -> bool {
    match feed::newest(site, definition, devices).await {
        Ok(newest) => {
            site.alarms.state().start(definition, newest);
            true
        }
        Err(error) => {
            tracing::warn!(rule = definition.name, %error, "cannot read the newest readings");
            false
        }
    }
}

fn now() -> u64 {
    machine_time().as_millis()
}

fn fact(rule: &Rule) -> Fact {
    let definition = &rule.definition;
    let reminded = rule.reminders.as_ref().map_or(&[][..], |reminders| &reminders.receivers);
    let mut value = json!({
        "stream": definition.stream,
        "fields": definition.fields,
        "tags": Vec::from_iter(definition.tags.iter().map(|(name, _)| name)),
        "#tag_values": digest(&definition.tags),
        "receivers": labels(&rule.receivers),
        "#receiver_details": digest(&(&rule.receivers, reminded)),
        "remind_every": rule.reminders.as_ref().map(|reminders| exact_span(reminders.every_ms)),
        "reminded": labels(reminded),
        "paused_until": rule.incidents.paused_until,
    });
    if let Value::Object(members) = &mut value
        && let Value::Object(when) = json!(definition.when)
    {
        members.extend(when);
        if rule.is_quiet {
            members.insert("quiet".to_owned(), true.into());
        }
    }
    of_stream(Fact::new(&definition.name, value), &definition.stream)
}

/// The name of each receiver, or else its kind. Even the host of a URL can be its secret.
fn labels(receivers: &[Receiver]) -> Vec<Value> {
    let label = |stored: Value| stored.get("name").or(stored.get("kind")).cloned();
    receivers.iter().filter_map(|receiver| label(json!(receiver))).collect()
}
