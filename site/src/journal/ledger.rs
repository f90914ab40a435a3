//! Ledger entries: the payments and other decisions that the owner's account has put into effect.
//!
//! The ledger is their source, so a refused or a repeated body has no entry, and a body from
//! another holder of the key has one. The site adds only the login for which it has signed.
//!
//! Invariant: id and time of an entry follow from its body, so a second pass writes nothing new.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use weft_api::{BodyView, Cursor, HistoryEntry, LedgerAccount, TxOutcome, machine_time};
use weft_core::{
    address::Address,
    codec::Decode as _,
    digest::BodyId,
    tx::{CallInput, DeviceOperation, DeviceUpdate, Payload, Transaction},
};
use weft_registry::parse_address;
use weft_sdk::{Error, session::once};

use super::{Entry, facts::Source, routes::current_actor, write};
use crate::{
    api::devices::records,
    owner::{UsedSequences, credit},
    site::Site,
};

/// Signers that wait for their body. A further one replaces the oldest, whose entry then lacks it.
const SIGNERS_MAX: usize = 4_096;

/// Time after which a signed body is taken for one that was never sent, in ms.
const SIGNER_MS: u64 = 30 * 86_400_000;

/// Time after a signature for which the ledger is read at short intervals, in ms.
const AWAITED_MS: u64 = 30_000;

/// Sequences per request of the history, and per stored step.
const PAGE: u16 = 200;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct LedgerNotes {
    /// The sequences that the journal has passed. `None` before its first start.
    used: Option<UsedSequences>,
    /// The oldest is first.
    signers: Vec<Signer>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Signer {
    body: String,
    by: String,
    time: u64,
}

/// Lets the journal begin after the sequences of `ledger`, at the first call.
pub(crate) fn begin(site: &Site, ledger: &LedgerAccount) -> Result<(), Error> {
    if site.journal.notes.get().ledger.used.is_some() {
        return Ok(());
    }
    site.journal.notes.update(|notes| {
        notes.ledger.used.get_or_insert_with(|| UsedSequences::of(ledger));
        Ok(())
    })
}

/// Notes the login of the present request as the signer of `body`, before that body can leave. A
/// command of 0.3.0 does not show its `payload`.
pub(crate) fn note_signature(
    site: &Site,
    body: BodyId,
    payload: Option<&Payload>,
) -> Result<(), Error> {
    if payload.is_some_and(is_routine) || site.settings().is_err() {
        return Ok(());
    }
    site.journal.has_work.notify_one();
    let Some(by) = current_actor() else { return Ok(()) };
    // The request of a share or of a device claims the effect of its Grants by itself.
    if payload.is_some_and(is_of_grants) && site.journal.has_request_of(&by) {
        return Ok(());
    }
    let time = machine_time().as_millis();
    site.journal.notes.update(|notes| {
        let signers = &mut notes.ledger.signers;
        signers.retain(|signer| time.saturating_sub(signer.time) < SIGNER_MS);
        signers.push(Signer { body: body.to_string(), by, time });
        signers.drain(..signers.len().saturating_sub(SIGNERS_MAX));
        Ok(())
    })
}

/// Writes the entries of the sequences that the account has used since the last call.
pub(super) async fn follow(site: &Site) -> Result<(), Error> {
    let recorder = &site.journal;
    let _following = recorder.following.lock().await;
    let Some(mut passed) = recorder.notes.get().ledger.used.clone() else { return Ok(()) };
    // The node then has only a part of its history.
    if site.history.is_rejoining() || site.access.get().is_behind {
        return Ok(());
    }
    let used = UsedSequences::of(&site.node_client().account(&site.owner).await?.ledger);
    for range in used.without(&passed) {
        let mut next = range.start;
        while next < range.end {
            let mut page = site.node_client().history(&site.owner, Cursor(next), PAGE).await?;
            next = if page.next.0 > next { page.next.0.min(range.end) } else { range.end };
            page.items.retain(|item| range.contains(&item.sequence));
            record(site, &page.items).await?;
            passed = used.up_to(next, &passed);
            let bodies = Vec::from_iter(page.items.iter().map(|item| item.body.to_string()));
            recorder.notes.update(|notes| {
                notes.ledger.used = Some(passed.clone());
                notes.ledger.signers.retain(|signer| !bodies.contains(&signer.body));
                Ok(())
            })?;
        }
    }
    let now = machine_time().as_millis();
    let newest = recorder.notes.get().ledger.signers.last().map(|signer| signer.time);
    if newest.is_some_and(|time| now.abs_diff(time) < AWAITED_MS) {
        recorder.has_work.notify_one();
    }
    Ok(())
}

async fn record(site: &Site, items: &[HistoryEntry]) -> Result<(), Error> {
    let mut entries = Vec::new();
    for item in items {
        let is_applied = item.fate.outcome.as_ref().is_some_and(TxOutcome::is_applied);
        if !is_applied || matches!(item.content, BodyView::Data(_)) {
            continue;
        }
        let bytes = site.node_client().transaction_bytes(item.id).await?;
        let payload = Transaction::from_bytes(&bytes).map_err(Error::failed)?.body.payload;
        let id = item.body.to_string();
        let notes = site.journal.notes.get();
        let by = notes.ledger.signers.iter().find(|it| it.body == id).map(|it| it.by.clone());
        // Shares are facts, because the site ends them ahead of the ledger.
        if let Some(by) = &by
            && is_of_grants(&payload)
        {
            site.journal.add_past_claim(by.clone(), Source::Shares);
        }
        let Some(entry) = describe(site, &payload, by.is_some()).await? else { continue };
        // Another holder of the key can state any time.
        let time = match by {
            Some(_) if item.time > 0 => item.time,
            _ => site.node_client().commit(item.fate.commit).await?.time,
        };
        entries.push(Entry { id, time, by, ..entry });
    }
    write(site, entries).await
}

const fn is_of_grants(payload: &Payload) -> bool {
    matches!(payload, Payload::GrantIssuance(_) | Payload::GrantUpdate(_))
}

/// Whether the site posts such payloads all the time, without a decision of anybody.
const fn is_routine(payload: &Payload) -> bool {
    matches!(
        payload,
        Payload::Data(_) | Payload::Bundle(_) | Payload::ChannelClaim(_) | Payload::CountStart(_)
    )
}

/// The entry of a payload, without id, time and login. `None` if the facts cover it, or if it is no
/// decision.
async fn describe(
    site: &Site,
    payload: &Payload,
    is_of_login: bool,
) -> Result<Option<Entry>, Error> {
    let summary = || once::summary(payload, site.plan.kind).map(|text| json!({ "summary": text }));
    let (kind, action, subject, new) = match payload {
        Payload::Transfer(transfer) => {
            let owner = parse_address(&site.owner).map_err(Error::failed)?;
            // A payment to the account itself only uses a sequence up.
            let outputs = Vec::from_iter(transfer.outputs().iter().filter(|it| it.to != owner));
            if outputs.is_empty() {
                return Ok(None);
            }
            let names = Vec::from_iter(outputs.iter().map(|it| name_of(site, it.to)));
            let to = Vec::from_iter(outputs.iter().map(|it| it.to.text(site.plan.kind)));
            let amounts = Vec::from_iter(outputs.iter().map(|it| it.amount.0.to_string()));
            let reference = String::from_utf8_lossy(transfer.reference());
            let mut new = json!({ "to": to.join(", "), "amount": amounts.join(", ") });
            if !reference.is_empty()
                && let Value::Object(members) = &mut new
            {
                members.insert("reference".to_owned(), reference.into());
            }
            let subject = if let [only] = &*names { only.clone() } else { "several".to_owned() };
            let action = if credit::id_of(payload).is_some() { "credited" } else { "paid" };
            ("money", action, subject, Some(new))
        }
        Payload::ChannelOpen(open) => {
            let new =
                json!({ "amount": open.deposit.0.to_string(), "offer": open.offer.to_string() });
            ("money", "deposited", name_of(site, open.payee), Some(new))
        }
        Payload::ChannelTopUp(_) => ("money", "topped up", "channel".into(), summary()),
        Payload::ChannelWithdraw(_) => ("money", "withdrawn", "channel".into(), summary()),
        Payload::ChannelClose(_) if is_of_login => ("money", "closed", "channel".into(), summary()),
        Payload::DevicePurchase(_) => ("money", "bought", "device".into(), summary()),
        Payload::AgreementProposal(_) => ("agreement", "proposed", "agreement".into(), summary()),
        Payload::AgreementCall(call) if call.input == CallInput::Acceptance => {
            ("agreement", "accepted", call.agreement.to_string(), None)
        }
        Payload::AgreementTopUp(more) => {
            ("agreement", "topped up", more.agreement.to_string(), summary())
        }
        Payload::AgreementSettlement(it) => ("agreement", "voted", it.agreement.to_string(), None),
        Payload::AgreementVote(it) => {
            ("agreement", "voted", it.settlement.agreement.to_string(), None)
        }
        Payload::KeyRotate(next) => {
            ("key", "replaced", "owner".into(), Some(json!({ "key": next.key.id().to_string() })))
        }
        Payload::RecoveryPolicyUpdate(_) => ("key", "changed", "recovery policy".into(), None),
        Payload::RecoveryApproval(it) => {
            ("key", "voted on recovery", name_of(site, it.account), None)
        }
        Payload::GovernanceProposal(_) => {
            ("member", "proposed", "change of the network".into(), None)
        }
        Payload::GovernanceApproval(approval) => {
            let new = json!({ "proposal": approval.proposal.to_string() });
            ("member", "approved", "change of the network".into(), Some(new))
        }
        Payload::CountEnd(end) => {
            let streams = Vec::from_iter(end.streams.iter().map(|name| name.as_str()));
            ("device", "ended", "count".into(), Some(json!({ "streams": streams })))
        }
        Payload::DeviceUpdate(update) => return describe_update(site, update).await,
        // The offers of the site's own seller follow from its sales, which are facts.
        Payload::OfferEnd(end) if is_of_login => ("sale", "ended", end.offer.to_string(), None),
        other => match other.offer() {
            Some(offer) if is_of_login => {
                let new = json!({ "price": offer.price.0.to_string() });
                ("sale", "offered", offer.stream.to_string(), Some(new))
            }
            _ => return Ok(None),
        },
    };
    let kind = kind.to_owned();
    Ok(Some(Entry { kind, action: action.to_owned(), subject, new, ..Entry::default() }))
}

async fn describe_update(site: &Site, update: &DeviceUpdate) -> Result<Option<Entry>, Error> {
    let address = update.device.text(site.plan.kind);
    let mut devices = records(site).await?.into_iter();
    let record = devices.find(|it| it.claim.as_ref().is_some_and(|it| it.address == address));
    // The entry at the gateway changes first, and is a fact.
    let has_entry = record.as_ref().is_some_and(|record| record.entry.is_some());
    let (kind, action) = match &update.operation {
        DeviceOperation::Disable(_) | DeviceOperation::Enable if has_entry => return Ok(None),
        DeviceOperation::Disable(_) => ("device", "disabled"),
        DeviceOperation::Enable => ("device", "enabled"),
        DeviceOperation::SetKey(_) => ("device", "key replaced"),
        DeviceOperation::Sell(Some(_)) => ("sale", "device offered"),
        DeviceOperation::Sell(None) => ("sale", "device withdrawn"),
        DeviceOperation::Retire => ("erasure", "device retired"),
        _ => ("device", "changed"),
    };
    let device = record.map(|record| record.name.to_string());
    Ok(Some(Entry {
        kind: kind.to_owned(),
        action: action.to_owned(),
        subject: device.clone().unwrap_or_else(|| address.clone()),
        device,
        new: Some(json!({ "address": address })),
        ..Entry::default()
    }))
}

fn name_of(site: &Site, account: Address) -> String {
    let address = account.text(site.plan.kind);
    site.members.roster().name_of_account(&address).map_or(address, str::to_owned)
}
