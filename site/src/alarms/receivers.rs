//! Named receivers: set up once in `receivers.toml`, and shared by rules.
//!
//! Invariant: only [`NewReceiver`] and the file have secrets. A rule has only the name, so a
//! corrected receiver keeps its outbox.
//!
//! Invariant: a receiver that a schedule has used gets alarms only while a rule names it. It can be
//! an auditor, who must not get private values because a schedule has ended.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::timeout;
use weft_api::webhook::FailedAttempt;
use weft_sdk::{Error, ErrorKind};
use weft_site_api::credentials::LoginRole;
use weft_text::labels::parse_name;
use weft_watch::{Event, Finding, Report};

use super::{
    Mail,
    delivery::Delivery,
    mail::{Mailbox, Mailer},
    message::Writer,
    now,
    outbox::{Entry, Notification},
    receiver::{Receiver, ReceiverKind},
    state::RECEIVERS_MAX,
};
use crate::{
    access::caller::LoggedIn,
    folder::Folder,
    site::Site,
    state_file::{State, StateFile},
};

/// Limit of a test, for which a person waits.
const TEST_TIME: Duration = Duration::from_secs(90);

/// Request of `POST /receivers`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewReceiver {
    pub name: String,
    pub receiver: Receiver,
    /// Whether the receiver may take the place of one with the same name. It then keeps the
    /// settings that it omits.
    #[serde(default)]
    pub replace: bool,
    /// Whether the receiver gets no alarms even before a schedule uses it, as for an auditor.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reports_only: bool,
    /// Whether the receiver is stored only if it accepts a test message.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub test: bool,
}

/// A named receiver with its present state, and without secrets.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct NamedReceiver {
    pub name: String,
    pub kind: ReceiverKind,
    /// The kind, with the e-mail address or the server.
    pub description: String,
    /// The alarm rules that name it.
    pub rules: Vec<String>,
    /// Whether it gets the problems of the site, and the alarms of each rule without receivers.
    #[serde(default)]
    pub gets_alarms: bool,
    /// Number of the reports that it has not accepted yet.
    pub waiting: usize,
    /// The cause, if the last attempt failed.
    pub problem: Option<String>,
}

/// The use of a named receiver, apart from the rules that name it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Alarms,
    Reports,
}

pub(crate) struct Receivers(StateFile<Stored>);

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    #[serde(default)]
    receivers: BTreeMap<String, Setup>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Setup {
    /// Grows with each change, so that the journal sees a new secret without getting it.
    revision: u32,
    /// Whether a schedule has ever used the receiver.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_for_reports: bool,
    receiver: Receiver,
}

impl State for Stored {}

impl Receivers {
    pub(crate) fn open(folder: &Folder) -> Result<Self, Error> {
        StateFile::open(folder.receivers()).map(Self)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.get().receivers.is_empty()
    }

    /// Refuses an invalid receiver of a rule, and an unknown name.
    pub(crate) fn check(&self, receivers: &[Receiver]) -> Result<(), Error> {
        for receiver in receivers {
            let invalid = |cause| Error::usage(cause).next("see `weft alarm add --help`");
            self.resolve(receiver)?.open().map_err(invalid)?;
        }
        Ok(())
    }

    /// Fails unless `name` is an e-mail address.
    pub(crate) fn check_mailbox(&self, name: &str) -> Result<(), Error> {
        self.mailbox(name).map(drop)
    }

    /// Makes one attempt, outside the outbox and the quota of the alarms. The caller retries, and
    /// first waits for the pause in the error.
    pub(crate) async fn send_mail(&self, name: &str, mail: &Mail) -> Result<(), FailedAttempt> {
        let mailbox = self.mailbox(name).map_err(|it| FailedAttempt::new(it.cause().to_owned()))?;
        Mailer::new(&mailbox).map_err(FailedAttempt::new)?.send(mail).await
    }

    /// The receivers as the journal has them. No erasure reaches it, so it gets no address.
    pub(crate) fn facts(&self) -> BTreeMap<String, Value> {
        let facts = |it: &Setup| json!({ "kind": it.receiver.kind(), "revision": it.revision });
        self.0.get().receivers.iter().map(|(name, setup)| (name.clone(), facts(setup))).collect()
    }

    fn mailbox(&self, name: &str) -> Result<Mailbox, Error> {
        match self.find(name)? {
            Receiver::Email(mailbox) => Ok(mailbox),
            _ => Err(Error::usage(format!("the receiver {name} is no e-mail address"))
                .next("set one up with `weft receiver add NAME --email ADDRESS --smtp URL`")),
        }
    }

    pub(super) fn resolve(&self, receiver: &Receiver) -> Result<Receiver, Error> {
        match receiver {
            Receiver::Named { name } => self.find(name),
            own => Ok(own.clone()),
        }
    }

    fn find(&self, name: &str) -> Result<Receiver, Error> {
        let found = self.0.get().receivers.get(name).map(|setup| setup.receiver.clone());
        found.ok_or_else(|| {
            Error::new(ErrorKind::NotFound, format!("the site has no receiver {name:?}"))
                .next("`weft receiver list` shows the names, and `weft receiver add` sets one up")
        })
    }
}

impl Stored {
    fn insert(&mut self, new: NewReceiver) -> Result<(), Error> {
        let NewReceiver { name, mut receiver, replace, reports_only, .. } = new;
        let present = self.receivers.get(&name);
        if let Some(present) = present {
            receiver.keep_settings_of(&present.receiver);
        }
        let is_for_reports = reports_only || present.is_some_and(|setup| setup.is_for_reports);
        let revision = match present {
            Some(_) if !replace => {
                return Err(Error::new(ErrorKind::Refused, format!("the receiver {name} exists"))
                    .next("select another name, or change the receiver with --replace"));
            }
            Some(setup) if setup.receiver == receiver => setup.revision,
            Some(setup) => setup.revision.wrapping_add(1),
            None if self.receivers.len() >= RECEIVERS_MAX => {
                return Err(Error::usage(format!("a site has at most {RECEIVERS_MAX} receivers"))
                    .next("remove one, or send to a mailing list or a chat"));
            }
            None => 1,
        };
        self.receivers.insert(name, Setup { revision, is_for_reports, receiver });
        Ok(())
    }
}

pub(crate) async fn add(
    site: &Site,
    login: &LoggedIn,
    new: NewReceiver,
) -> Result<NamedReceiver, Error> {
    let invalid = |cause: String| Error::usage(cause).next("see `weft receiver add --help`");
    let name = parse_name(&new.name).map_err(|it| invalid(format!("invalid name: {it}")))?;
    require_right(login, &site.scheduled_reports.using(&name))?;
    new.receiver.open().map_err(invalid)?;
    if new.test {
        let mut draft = Stored::clone(&site.receivers.0.get());
        draft.insert(new.clone())?;
        let receiver = draft.receivers.remove(&new.name).map(|setup| setup.receiver);
        let entry = test_entry(site);
        let sent = send_in_time(site, receiver.as_ref().unwrap_or(&new.receiver), vec![entry]);
        sent.await.map_err(|failed| {
            Error::new(ErrorKind::Refused, format!("the test message failed: {}", failed.cause))
                .next("nothing was changed; correct the receiver")
        })?;
    }
    site.receivers.0.update(|stored| stored.insert(new))?;
    announce(site);
    site.alarms.state().outboxes.resume(&Receiver::Named { name: name.clone() });
    site.scheduled_reports.retry();
    show(site, &name)
}

/// Tells the alarms which named receivers the site has, and which of them schedules use.
pub(crate) fn announce(site: &Site) {
    let mut named = BTreeMap::new();
    for (name, setup) in &site.receivers.0.get().receivers {
        let is_new = !setup.is_for_reports && !site.scheduled_reports.using(name).is_empty();
        if is_new {
            // After a failure, the next call tries again.
            let _ = site.receivers.0.update(|stored| {
                if let Some(setup) = stored.receivers.get_mut(name) {
                    setup.is_for_reports = true;
                }
                Ok(())
            });
        }
        let is_for_reports = setup.is_for_reports || is_new;
        named.insert(name.clone(), if is_for_reports { Purpose::Reports } else { Purpose::Alarms });
    }
    site.alarms.state().set_named(named);
}

/// Ends the alarms for the receivers of a new schedule, and returns a note for each one.
pub(crate) fn reserve_for(site: &Site, schedule: &str) -> Vec<String> {
    announce(site);
    let mut notes = Vec::new();
    for NamedReceiver { name, gets_alarms, .. } in list(site) {
        if !gets_alarms && site.scheduled_reports.using(&name).iter().any(|it| it == schedule) {
            notes.push(format!(
                "note: {name} gets these reports, and no alarms; if it is your own address, \
                 add it again under another name with `weft receiver add`"
            ));
        }
    }
    notes
}

pub(crate) fn list(site: &Site) -> Vec<NamedReceiver> {
    let stored = site.receivers.0.get();
    stored.receivers.iter().map(|(name, setup)| describe(site, name, &setup.receiver)).collect()
}

/// Sends one notice, ahead of the outbox and without a retry.
pub(crate) async fn test(site: &Site, name: &str) -> Result<NamedReceiver, Error> {
    site.receivers.find(name)?;
    let entry = test_entry(site);
    let result = send_test(site, &Receiver::Named { name: name.to_owned() }, &entry).await;
    Ok(NamedReceiver { problem: result.err().map(|failed| failed.cause), ..show(site, name)? })
}

/// Removes a receiver that nothing uses, and returns its last state.
pub(crate) fn remove(site: &Site, name: &str) -> Result<NamedReceiver, Error> {
    let listed = show(site, name)?;
    if let Some((first, further)) = users(site, &listed).split_first() {
        let others = if further.is_empty() { "" } else { ", among others" };
        let cause = format!("{name} is the receiver of {first}{others}");
        return Err(Error::new(ErrorKind::Refused, cause).next(
            "change that first, or set the receiver anew with `weft receiver add --replace`",
        ));
    }
    site.receivers.0.update(|stored| Ok(stored.receivers.remove(name)))?;
    announce(site);
    Ok(listed)
}

/// Sends the messages that are due for a receiver of a rule. Returns whether there was an attempt.
pub(super) async fn deliver(site: &Site, receiver: &Receiver) -> bool {
    let service = site.receivers.resolve(receiver).as_ref().unwrap_or(receiver).service();
    let send = |entries| send(site, receiver, entries);
    Delivery { store: &site.alarms, receiver, service, now: &now, send }.run().await
}

pub(super) async fn send_test(
    site: &Site,
    receiver: &Receiver,
    entry: &Entry,
) -> Result<(), FailedAttempt> {
    let send = |entries| send_in_time(site, receiver, entries);
    let service = receiver.service();
    Delivery { store: &site.alarms, receiver, service, now: &now, send }.test(entry).await
}

fn test_entry(site: &Site) -> Entry {
    let report = Report { event: Event::Notice, time: now(), finding: Finding::Test };
    site.alarms.state().outboxes.new_entry(Notification::of_site(report))
}

async fn send_in_time(
    site: &Site,
    receiver: &Receiver,
    entries: Vec<Entry>,
) -> Result<(), FailedAttempt> {
    let late = || FailedAttempt::new(format!("no answer within {} s", TEST_TIME.as_secs()));
    timeout(TEST_TIME, send(site, receiver, entries)).await.unwrap_or_else(|_| Err(late()))
}

async fn send(site: &Site, receiver: &Receiver, entries: Vec<Entry>) -> Result<(), FailedAttempt> {
    let resolved = site.receivers.resolve(receiver);
    let resolved = resolved.map_err(|error| FailedAttempt::new(error.cause().to_owned()))?;
    resolved.send(&Writer::of(site), &entries).await
}

/// Only owners decide where reports go. `schedules` are those that send to the receiver.
fn require_right(login: &LoggedIn, schedules: &[String]) -> Result<(), Error> {
    if schedules.is_empty() {
        return Ok(());
    }
    login.require(LoginRole::Owner, "changing a receiver of scheduled reports")
}

/// Names all that would fail without this receiver.
fn users(site: &Site, receiver: &NamedReceiver) -> Vec<String> {
    let rules = receiver.rules.iter().map(|rule| format!("the alarm rule {rule}"));
    let schedules = site.scheduled_reports.using(&receiver.name).into_iter();
    rules.chain(schedules.map(|name| format!("the schedule {name}"))).collect()
}

fn show(site: &Site, name: &str) -> Result<NamedReceiver, Error> {
    Ok(describe(site, name, &site.receivers.find(name)?))
}

fn describe(site: &Site, name: &str, receiver: &Receiver) -> NamedReceiver {
    let named = Receiver::Named { name: name.to_owned() };
    let state = site.alarms.state();
    let rules = state.rules().iter().filter(|rule| rule.all_receivers().any(|it| *it == named));
    let outbox = state.outboxes.listed(&named);
    NamedReceiver {
        name: name.to_owned(),
        kind: receiver.kind(),
        description: receiver.name(),
        rules: rules.map(|rule| rule.definition.name.clone()).collect(),
        gets_alarms: state.outboxes.general().any(|it| *it == named),
        waiting: outbox.as_ref().map_or(0, |outbox| outbox.waiting),
        problem: outbox.and_then(|outbox| outbox.problem),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_owner_changes_a_receiver_of_reports() {
        let token = crate::site::new_secret().unwrap().hash();
        let login = |role| LoggedIn { name: Some("night".to_owned()), role, token };
        let schedules = ["haccp".to_owned()];
        require_right(&login(LoginRole::Operator), &[]).unwrap();
        require_right(&login(LoginRole::Owner), &schedules).unwrap();
        let refusal = require_right(&login(LoginRole::Operator), &schedules).unwrap_err();
        assert_eq!(refusal.kind(), ErrorKind::Refused);
    }

    #[test]
    fn a_new_url_keeps_the_secret_and_the_purpose() {
        let mut stored = Stored::default();
        let webhook = |url: &str, secret: Option<&str>| Receiver::Webhook {
            url: url.to_owned(),
            secret: secret.map(str::to_owned),
        };
        let new = |receiver| NewReceiver {
            name: "n".to_owned(),
            receiver,
            replace: true,
            reports_only: false,
            test: false,
        };
        stored.insert(new(webhook("old", Some("secret")))).unwrap();
        stored.receivers.get_mut("n").unwrap().is_for_reports = true;
        stored.insert(new(webhook("new", None))).unwrap();
        let setup = &stored.receivers["n"];
        assert!(setup.receiver == webhook("new", Some("secret")) && setup.is_for_reports);
    }

    #[test]
    fn a_new_address_keeps_the_login_only_at_the_same_server() {
        let mailbox = |to: &str, server: &str| Mailbox {
            to: to.to_owned(),
            from: None,
            server: server.to_owned(),
            user: None,
            password: None,
            certificate: None,
        };
        let with_login = |mailbox: Mailbox| {
            let [from, user, password, certificate] =
                ["f", "u", "p", "c"].map(|it| Some(it.to_owned()));
            Receiver::Email(Mailbox { from, user, password, certificate, ..mailbox })
        };
        for (server, expected) in [
            ("one", with_login(mailbox("b", "one"))),
            ("two", Receiver::Email(mailbox("b", "two"))),
        ] {
            let mut new = Receiver::Email(mailbox("b", server));
            new.keep_settings_of(&with_login(mailbox("a", "one")));
            assert!(new == expected, "{server}");
        }
    }

    #[test]
    fn the_sample_opens_whole_and_only_a_real_change_gets_a_revision() {
        let text = include_str!("../../../testing/compat/files/receivers.toml");
        let mut stored: Stored = toml::from_str(text).unwrap();
        assert_eq!(toml::to_string_pretty(&stored).unwrap(), text);
        for (topic, replace, revision) in
            [("other", false, 2), ("topic", true, 2), ("new", true, 3)]
        {
            let receiver = Receiver::Ntfy { url: format!("http://127.0.0.1:21745/{topic}") };
            let name = "night".to_owned();
            let result = stored.insert(NewReceiver {
                name,
                receiver,
                replace,
                reports_only: false,
                test: false,
            });
            assert_eq!(result.is_ok(), replace);
            assert_eq!(stored.receivers["night"].revision, revision);
        }
    }
}
