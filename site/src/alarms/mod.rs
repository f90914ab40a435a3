//! Alarms of a site: stored rules on the engine of `weft watch`, and the operations of their owner.
//!
//! ```text
//! gateway: private readings -> index -> monitor of each rule -> outboxes -> file -> receivers
//! node: public readings -------^        tick -^     health -----^
//! ```

mod definition;
mod delivery;
mod erasures;
mod feed;
mod health;
mod index;
mod mail;
mod mail_tls;
mod message;
mod outbox;
mod quota;
mod receiver;
pub(crate) mod receivers;
mod shared;
mod state;
mod store;
mod tasks;
#[cfg(test)]
mod tests;
pub(crate) mod views;

use futures_util::future::join_all;
use weft_client::host::machine_time;
use weft_registry::DeviceRecord;
use weft_sdk::{Error, ErrorKind};
use weft_watch::{Event, Finding, Report};

use self::outbox::Notification;
pub use self::{
    definition::{Definition, ListedReceiver, ListedRule, NewRule},
    mail::Mailbox,
    receiver::Receiver,
    receivers::{NamedReceiver, NewReceiver},
};
pub(crate) use self::{
    erasures::{forget_erased, forget_erased_in},
    feed::rewind,
    mail::Mail,
    receivers::Receivers,
    shared::{SharedErasures, all_readings_of, forget_shared, without_shared},
    store::AlarmStore,
    tasks::{run, stop},
};
use crate::{readings::follow::Positions, site::Site};

pub(crate) async fn add(site: &Site, new: NewRule) -> Result<ListedRule, Error> {
    new.check()?;
    site.receivers.check(&new.receivers)?;
    let definition = new.rule.clone();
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
    // The rule first, so that each reading is among the newest ones or comes from a feed.
    let ends = Positions::at_end(site).await?;
    let name = definition.name.clone();
    site.alarms.change(name, move |state| state.admit(new, ends, now()).map(Some)).await?;
    start(site, &definition, &devices).await;
    show(site, &definition.name)
}

pub(crate) fn list(site: &Site) -> Vec<ListedRule> {
    let state = site.alarms.state();
    state.rules().iter().map(|rule| state.listed(rule)).collect()
}

/// Sends one notice to each receiver, ahead of its outbox and without a retry.
pub(crate) async fn test(site: &Site, name: &str) -> Result<ListedRule, Error> {
    let subject = show(site, name)?.rule.subject();
    let receivers = site.alarms.state().rule(name)?.receivers.clone();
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
    site.alarms.change(name, |_| Ok(None)).await?;
    Ok(listed)
}

fn show(site: &Site, name: &str) -> Result<ListedRule, Error> {
    let state = site.alarms.state();
    Ok(state.listed(state.rule(name)?))
}

/// Lets a new rule find the sensors that are silent or beyond their limit already.
async fn start(site: &Site, definition: &Definition, devices: &[DeviceRecord]) {
    match feed::newest(site, definition, devices).await {
        Ok(newest) => site.alarms.state().start(definition, &newest),
        Err(error) => {
            tracing::warn!(rule = definition.name, %error, "cannot read the newest readings");
        }
    }
}

fn now() -> u64 {
    machine_time().as_millis()
}
