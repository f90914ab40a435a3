//! Repeat: lists the bodies that the other history lacks, and brings devices, shares and readings
//! onto it.
//!
//! Readings are posted as they are, or signed again if the gateway's key of that time is not in
//! force. A change has expired, so it is signed again under its first sequence, to which the
//! consent of a device is bound: the device keeps its address, and with it its private readings.
//!
//! Invariants: no payment of the owner is repeated. Each abandoned sequence of the owner is used
//! up, so nobody can post its body later. The ledger uses a sequence once, so a kill repeats
//! nothing twice.

use std::{collections::BTreeMap, sync::Arc};

use weft_api::{
    Attach, ClientError, Cursor, FinalOutcome, NodeClient, Poster, TxOutcome, machine_time,
};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Decode as _,
    digest::BodyId,
    keys::Sign as _,
    tx::{
        Body, ChannelClaim, ChannelClose, DeviceOperation, GrantIssuance, GrantUpdate, Payload,
        Seal, SealedBody, Transaction,
    },
};
use weft_keys::Key;
use weft_registry::parse_address;
use weft_sdk::{
    ChangeResult, Error, ErrorKind,
    session::{change::FINAL_TIME, refill},
};
use weft_site_api::api::{AbandonedKind, AbandonedState, AbandonedTransaction};

use super::{
    LIST_FORMAT, List, Rejoin,
    abandoned::{AbandonedBody, AbandonedLedger, BodyRole},
};
use crate::{
    alarms,
    api::shares::end_grants,
    renewal::{has_replaced, return_to_keys_in_force},
    site::Site,
};

/// The way in which the effect of a change returns.
enum Plan {
    Repeat(Payload),
    /// The change has left nothing to restore.
    Obsolete,
    /// Only the owner can decide.
    Leave,
}

/// Readings that the node has, and that are not final yet.
struct Reposts {
    poster: Poster,
    /// The key of the gateway.
    key: Arc<Key>,
    open: Vec<BodyId>,
    refused: u64,
}

/// Takes the next step of `rejoin`, and returns the list after it.
pub(super) async fn advance(site: &Site, rejoin: &Rejoin) -> Result<List, Error> {
    let owner = parse_address(&site.owner).map_err(Error::failed)?;
    let gateway = parse_address(&site.gateway).map_err(Error::failed)?;
    let ledger = AbandonedLedger::open(&rejoin.folder, owner, gateway).await?;
    let ledger = ledger.ok_or_else(|| {
        Error::failed(format!("{} has lost its store", rejoin.folder.display()))
            .next("put the store back, or move that folder out of the site, and restart")
    })?;
    match rejoin.list.clone() {
        None => list(site, &ledger, owner).await,
        Some(list) => {
            return_to_keys_in_force(site).await?;
            repeat(site, &ledger, list).await
        }
    }
}

async fn list(site: &Site, ledger: &AbandonedLedger, owner: Address) -> Result<List, Error> {
    let node = site.node_client();
    let first_commit = ledger.first_differing(node).await?;
    let mut transactions = Vec::new();
    if first_commit > 1 && first_commit == ledger.lowest().await? {
        transactions.push(pruned_before(first_commit));
    }
    let mut next = Some(first_commit);
    while let Some(first) = next {
        let page = ledger.page(first).await?;
        for found in page.bodies.iter().filter(|found| found.role != BodyRole::Readings) {
            let body = &found.sealed.body;
            let state = match refill::has_applied(node, body, site.plan.kind).await? {
                Some(false) => AbandonedState::Lost,
                None if matches!(body.payload, Payload::Transfer(_)) => AbandonedState::Unknown,
                _ => continue,
            };
            transactions.push(describe(found, state, owner, site.plan.kind));
        }
        next = page.next;
    }
    let format = LIST_FORMAT;
    Ok(List {
        format,
        first_commit,
        complete: false,
        completed_at: 0,
        refused_readings: 0,
        transactions,
    })
}

/// Keeps the order of the abandoned ledger, so that a count begins before its readings.
async fn repeat(site: &Site, ledger: &AbandonedLedger, mut list: List) -> Result<List, Error> {
    let lost = list.transactions.iter_mut().filter(|it| it.state == AbandonedState::Lost);
    let mut lost = BTreeMap::from_iter(lost.map(|it| (it.body.clone(), it)));
    let key = Arc::new(weft_keys::open(&site.plan.gateway_key)?);
    let poster = Poster::open(site.node_client().clone(), key.clone(), Attach::Here).await?;
    let mut reposts = Reposts { poster, key, open: Vec::new(), refused: 0 };
    let mut next = Some(list.first_commit);
    while let Some(first) = next {
        let page = ledger.page(first).await?;
        for found in &page.bodies {
            if found.role == BodyRole::Readings {
                reposts.send(site, found).await?;
            } else if found.role == BodyRole::Change
                && let Some(listed) = lost.get_mut(&found.sealed.body.id().to_string())
            {
                reposts.settle().await?;
                listed.state = repeat_change(site, found).await?;
            }
        }
        reposts.settle().await?;
        next = page.next;
    }
    alarms::rewind(site, list.first_commit).await?;
    let completed_at = machine_time().as_millis();
    Ok(List { complete: true, completed_at, refused_readings: reposts.refused, ..list })
}

async fn repeat_change(site: &Site, found: &AbandonedBody) -> Result<AbandonedState, Error> {
    let node = site.node_client();
    let body = &found.sealed.body;
    let plan = plan(site, found).await?;
    // The upkeep revokes them in the end, also if the ledger refuses this repeat.
    if let Plan::Repeat(Payload::GrantUpdate(GrantUpdate::Revoke(grants))) = &plan {
        end_grants(site, &Vec::from_iter(grants.iter().map(BodyId::to_string)))?;
    }
    if !is_used(node, body, site.plan.kind).await? {
        let payload = if let Plan::Repeat(payload) = &plan { Some(payload.clone()) } else { None };
        let is_repeat = payload.is_some();
        match crate::owner::replace(site, &found.sealed, payload).await {
            Ok(()) => {}
            Err(error) if error.result() == Some(ChangeResult::Refused) => {}
            // An account without money can pay no abandoned payment either.
            Err(error) if !is_repeat && is_refused_unsigned(&error) => {}
            Err(error) => return Err(error),
        }
    }
    let is_restored = match plan {
        // The original can have arrived from a peer since the list was made.
        Plan::Leave => refill::has_applied(node, body, site.plan.kind).await? == Some(true),
        Plan::Obsolete => true,
        Plan::Repeat(payload) => has_applied_as(site, body, &payload).await?,
    };
    Ok(if is_restored { AbandonedState::Repeated } else { AbandonedState::Lost })
}

/// Whether `payload` took effect under the sequence of `original`. A copy of the site can have used
/// that sequence for another change.
async fn has_applied_as(site: &Site, original: &Body, payload: &Payload) -> Result<bool, Error> {
    let node = site.node_client();
    let page = node.history(&site.owner, Cursor(original.sequence.0), 1).await?;
    let used = page.items.iter().find(|entry| entry.sequence == original.sequence.0);
    let applied = used.filter(|it| it.fate.outcome.as_ref().is_some_and(TxOutcome::is_applied));
    let Some(applied) = applied else { return Ok(false) };
    let bytes = node.transaction_bytes(applied.id).await?;
    Ok(Transaction::from_bytes(&bytes).is_ok_and(|tx| tx.body.payload == *payload))
}

fn is_refused_unsigned(error: &Error) -> bool {
    error.kind() == ErrorKind::Refused && error.result().is_none()
}

async fn plan(site: &Site, found: &AbandonedBody) -> Result<Plan, Error> {
    let node = site.node_client();
    let body = &found.sealed.body;
    let repeat_if =
        |is_needed| if is_needed { Plan::Repeat(body.payload.clone()) } else { Plan::Obsolete };
    Ok(match &body.payload {
        Payload::DeviceUpdate(update)
            if matches!(update.operation, DeviceOperation::Sell(Some(_))) =>
        {
            Plan::Leave
        }
        Payload::DeviceClaim(_)
        | Payload::DeviceUpdate(_)
        | Payload::CountStart(_)
        | Payload::CountEnd(_) => Plan::Repeat(body.payload.clone()),
        Payload::Offer(_) | Payload::DescribedOffer(_) => repeat_if(found.has_offer),
        Payload::OfferUpdate(update) => repeat_if(exists(node.offer(update.offer).await)?),
        Payload::OfferEnd(end) => repeat_if(exists(node.offer(end.offer).await)?),
        // The buyer has signed these payments, and would otherwise get them back.
        Payload::ChannelClaim(ChannelClaim { channel, .. })
        | Payload::ChannelClose(ChannelClose { channel, .. })
            if exists(node.channel(*channel).await)? =>
        {
            Plan::Repeat(body.payload.clone())
        }
        Payload::GrantIssuance(issuance) => plan_grant(site, issuance, found),
        Payload::GrantUpdate(update) => plan_grant_update(node, update).await?,
        // A later restore must find the decline of a top-up in this ledger too.
        payload if crate::owner::credit::decline_id_of(body.issuer, payload).is_some() => {
            Plan::Repeat(payload.clone())
        }
        Payload::Transfer(transfer) if transfer.outputs().iter().all(|it| it.to == body.issuer) => {
            Plan::Obsolete
        }
        _ => Plan::Leave,
    })
}

/// A Grant returns as it was at the end of the abandoned ledger, so an ended one never does.
fn plan_grant(site: &Site, issuance: &GrantIssuance, found: &AbandonedBody) -> Plan {
    let GrantIssuance::New { rights, .. } = issuance else { return Plan::Leave };
    let id = found.sealed.body.id().to_string();
    let Some(grant) = found.grant.as_ref().filter(|_| !site.access.has_ended(&id)) else {
        return Plan::Obsolete;
    };
    // A link names its Grant, and the repeat would have another id.
    let access = site.access.get();
    if access.guests.iter().any(|it| it.reading == id || it.commands.as_ref() == Some(&id)) {
        return Plan::Leave;
    }
    // The repeat would be newer than the device.
    if site.rights.leaves_out_a_device(grant) {
        return Plan::Leave;
    }
    let issuance = GrantIssuance::New { rights: rights.clone(), expiry: grant.expiry };
    Plan::Repeat(Payload::GrantIssuance(Box::new(issuance)))
}

/// Leaves out the Grants that the other history lacks, because one would fail the whole update.
async fn plan_grant_update(node: &NodeClient, update: &GrantUpdate) -> Result<Plan, Error> {
    let (GrantUpdate::Revoke(named) | GrantUpdate::SetExpiry(named, _)) = update;
    let mut present = Vec::new();
    for id in named {
        if exists(node.grant(*id).await)? {
            present.push(*id);
        }
    }
    if present.is_empty() {
        return Ok(Plan::Obsolete);
    }
    let now = machine_time();
    Ok(Plan::Repeat(Payload::GrantUpdate(match update {
        // The ledger refuses an expiry in the past.
        GrantUpdate::SetExpiry(_, expiry) if expiry.is_none_or(|end| end > now) => {
            GrantUpdate::SetExpiry(present, *expiry)
        }
        _ => GrantUpdate::Revoke(present),
    })))
}

fn exists<T>(answer: Result<T, ClientError>) -> Result<bool, Error> {
    match answer {
        Ok(_) => Ok(true),
        Err(error) if error.is_missing() => Ok(false),
        Err(error) => Err(error.into()),
    }
}

async fn is_used(node: &NodeClient, body: &Body, kind: NetworkKind) -> Result<bool, Error> {
    Ok(node.account(&body.issuer.text(kind)).await?.ledger.has_used(body.sequence))
}

impl Reposts {
    async fn send(&mut self, site: &Site, found: &AbandonedBody) -> Result<(), Error> {
        let body = &found.sealed.body;
        if is_used(self.poster.node(), body, self.poster.kind()).await? {
            return Ok(());
        }
        let signed_again = self.sign_again(site, body)?;
        match self.poster.send(signed_again.as_ref().unwrap_or(&found.sealed)).await {
            Ok(posted) => self.open.push(posted.body),
            Err(error) if error.declined().is_some() => self.refused += 1,
            Err(error) => return Err(error.into()),
        }
        // The other bodies of an account need its registration.
        if body.sequence.registers() { self.settle().await } else { Ok(()) }
    }

    /// Returns `body` under the present key of the gateway, if a replaced key of the site has
    /// signed it. The ledger would refuse the original, and with it the public readings and the
    /// names of new private streams, without which no partner copies those streams.
    fn sign_again(&self, site: &Site, body: &Body) -> Result<Option<SealedBody>, Error> {
        let present = self.key.public_key().id();
        if body.issuer != self.poster.issuer()
            || body.signing_key() == present
            || !has_replaced(&site.plan.folder, body.signing_key())
        {
            return Ok(None);
        }
        // The first key of an account has exactly one encoding.
        let signer = (present != body.issuer.first_key()).then_some(present);
        let body = Body { signer, ..body.clone() };
        let seal = Seal::new(&body, &*self.key).map_err(Error::failed)?;
        Ok(Some(SealedBody { body, seal }))
    }

    async fn settle(&mut self) -> Result<(), Error> {
        for body in std::mem::take(&mut self.open) {
            let is_applied = match self.poster.finish(body, FINAL_TIME).await? {
                FinalOutcome::Outcome(status) => status.outcome.is_some_and(|it| it.is_applied()),
                _ => false,
            };
            self.refused += u64::from(!is_applied);
        }
        Ok(())
    }
}

/// The entry for the commits that the abandoned store no longer has.
fn pruned_before(commit: u64) -> AbandonedTransaction {
    AbandonedTransaction {
        kind: AbandonedKind::Other,
        body: String::new(),
        sequence: 0,
        time: machine_time().as_millis(),
        amount: None,
        account: None,
        summary: format!(
            "all changes before commit {commit}, which the site had pruned; check your payments, \
             devices and shares"
        ),
        state: AbandonedState::Unknown,
    }
}

fn describe(
    found: &AbandonedBody,
    state: AbandonedState,
    owner: Address,
    network: NetworkKind,
) -> AbandonedTransaction {
    let body = &found.sealed.body;
    let mut listed = AbandonedTransaction {
        kind: AbandonedKind::Other,
        body: body.id().to_string(),
        sequence: body.sequence.0,
        time: found.time.as_millis(),
        amount: None,
        account: None,
        summary: refill::summary(&body.payload, network),
        state,
    };
    if matches!(body.payload, Payload::KeyRotate(_)) {
        listed.summary += "; the earlier keys are in force again, so run `weft renew BACKUP`";
    }
    let Payload::Transfer(transfer) = &body.payload else { return listed };
    let is_income = found.role == BodyRole::Income;
    let outputs = transfer.outputs().iter().filter(|output| (output.to == owner) == is_income);
    let Some(first) = outputs.clone().next() else { return listed };
    let amount = outputs.map(|output| output.amount.0).sum::<u64>();
    listed.amount = Some(amount);
    if is_income {
        let sender = body.issuer.text(network);
        listed.kind = AbandonedKind::Received;
        listed.summary = format!("payment of {amount} from {sender}");
        listed.account = Some(sender);
    } else {
        listed.kind = AbandonedKind::Sent;
        listed.account = Some(first.to.text(network));
        // A payment by hand lacks the payment id, so a replay would pay a second time.
        if crate::owner::credit::id_of(&body.payload).is_some() {
            listed.summary += "; repeat this top-up only with `weft market credits replay`";
        }
    }
    listed
}
