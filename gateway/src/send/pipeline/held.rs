//! Bodies of disabled devices: holds a body that got `bad_key`, and posts it again after enable.
//!
//! ```text
//! in flight -> bad_key -> held -> device enabled, same key -> new attachment -> final
//!                           +---> other key, retired or no device -> final, `bad_key`
//! ```
//!
//! The gateway computes the new attachment itself and follows that transaction, because a node
//! treats `bad_key` as the final outcome of the body.
//!
//! Invariant: a held body leaves the disk only together with the write of its final receipt.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::Notify, time::timeout};
use weft_api::{ClientError, codes};
use weft_core::{
    address::Address,
    codec::Decode as _,
    device::{Device, DeviceState},
    digest::TxId,
    outcome::Outcome,
    tx::SealedBody,
    units::CommitIndex,
};
use weft_delivery::Verdict;

use super::{DeliveryPipeline, InFlightBody, finalize::ResumeError};
use crate::{
    queue::{Content, HeldRecord, Outgoing, StoreError},
    receipt::Stage,
};

/// Maximum held bodies of one issuer, and of all: 80 MB of small bodies, 512 MiB at most. A further
/// body gets its final receipt.
const ISSUER_BODIES_MAX: usize = 4_096;
const BODIES_MAX: usize = 32_768;

/// Bodies of one issuer that are posted together. Far fewer than the 256 gaps of an account.
const PAGE: usize = 64;

/// Interval at which the devices with held bodies are read from the node.
const POLL_PERIOD: Duration = Duration::from_secs(2);

/// Time to wait for the outcomes of one page. Bodies without an outcome stay held.
const OUTCOME_TIME: Duration = Duration::from_secs(30);

/// Number of held bodies by issuer.
#[derive(Debug, Default)]
pub(super) struct HeldBodies {
    counts: Mutex<BTreeMap<Address, usize>>,
    added: Notify,
}

/// Next step for a held body.
#[derive(PartialEq, Eq)]
enum Action {
    Keep,
    Post,
    Drop(&'static str),
}

impl Action {
    /// Decides by the device of the issuer, or by the reason why the ledger has none.
    fn of(device: &Result<Device, &'static str>, sealed: &SealedBody) -> Self {
        match device {
            Err(reason) => Self::Drop(reason),
            Ok(device) if device.key != Some(sealed.body.signing_key()) => {
                Self::Drop("the key of the device was replaced, or the device was sold")
            }
            Ok(device) if device.state == DeviceState::Enabled => Self::Post,
            Ok(_) => Self::Keep,
        }
    }
}

impl DeliveryPipeline {
    /// Reads the held bodies of an earlier run.
    pub(super) fn load_held(&self) -> Result<(), StoreError> {
        let counts = self.sender.store.held_counts()?;
        self.sender.metrics.held(counts.values().sum());
        *self.held.counts.lock() = counts;
        Ok(())
    }

    /// Holds a body of a device whose transaction `tx` got `bad_key`.
    pub(super) async fn hold_body(self: &Arc<Self>, body: &InFlightBody, tx: TxId) {
        let Some(entry) = body.outgoing.entries.first() else { return };
        let issuer = body.sealed.body.issuer;
        // A body under another key takes none of the issuer's places.
        let dropped = match self.device(issuer).await.map(|it| Action::of(&it, &body.sealed)) {
            Ok(Action::Drop(reason)) => Some(reason),
            _ if self.count_held(issuer, 1) => None,
            _ => Some("the gateway keeps no further bodies of disabled devices; send it again"),
        };
        if let Some(reason) = dropped {
            self.sender.metrics.finalized(false);
            return self.complete(body, Stage::BadKey { body: body.id, tx, reason }).await;
        }
        let record = HeldRecord { issuer, message: entry.id, device: entry.device.clone(), tx };
        let pipeline = self.clone();
        let id = body.id;
        let written = self.write(move || {
            let mut writes = pipeline.sender.store.write_batch();
            writes.requeue(id);
            writes.add_held(&record);
            writes.commit(None)
        });
        match written.await {
            Ok(()) => self.held.added.notify_one(),
            Err(error) => tracing::error!(%error, "cannot hold a body before the next start"),
        }
    }

    /// Changes the number of held bodies of `issuer`. Returns false if that would exceed a limit.
    fn count_held(&self, issuer: Address, change: isize) -> bool {
        let mut counts = self.held.counts.lock();
        let own = counts.get(&issuer).copied().unwrap_or(0).saturating_add_signed(change);
        let all = counts.values().sum::<usize>().saturating_add_signed(change);
        if own > ISSUER_BODIES_MAX || all > BODIES_MAX {
            return false;
        }
        match own {
            0 => counts.remove(&issuer),
            _ => counts.insert(issuer, own),
        };
        self.sender.metrics.held(all);
        true
    }

    /// Posts or drops held bodies as their devices change, until the future is dropped.
    pub(in crate::send) async fn release_held(self: Arc<Self>) {
        loop {
            let issuers = Vec::from_iter(self.held.counts.lock().keys().copied());
            if issuers.is_empty() {
                self.held.added.notified().await;
                continue;
            }
            let mut has_progress = false;
            for issuer in issuers {
                match self.release_page(issuer).await {
                    Ok(released) => has_progress |= released,
                    Err(error) => tracing::debug!(%error, "held bodies stay on disk"),
                }
            }
            if !has_progress {
                let _ = timeout(POLL_PERIOD, self.held.added.notified()).await;
            }
        }
    }

    /// Handles the oldest held bodies of `issuer`. Returns whether one of them became final.
    async fn release_page(self: &Arc<Self>, issuer: Address) -> Result<bool, ResumeError> {
        // Read before the device, so that the state of the device is newer than each `bad_key`.
        let page = self.sender.store.held(&issuer, PAGE)?;
        let device = self.device(issuer).await?;
        let mut has_progress = false;
        let mut due = Vec::new();
        for (record, entry) in page {
            let Content::Sealed(bytes) = &entry.content else { continue };
            let sealed = SealedBody::from_bytes(bytes);
            let sealed = sealed.map_err(|error| StoreError::Record(error.to_string()))?;
            let action = Action::of(&device, &sealed);
            let outgoing = Outgoing { sequence: None, sealed: bytes.clone(), entries: vec![entry] };
            let body = self.in_flight(sealed, Arc::new(outgoing), None);
            match action {
                Action::Keep => break,
                Action::Post => due.push((record, body)),
                Action::Drop(reason) => {
                    let refusal = Stage::BadKey { body: body.id, tx: record.tx, reason };
                    let stage = self.earlier_result(&record, &body).await?.unwrap_or(refusal);
                    has_progress |= self.complete_held(record, &body, stage).await;
                }
            }
        }
        Ok(self.post_again(due).await? || has_progress)
    }

    /// Returns the device of `issuer`, or the reason why the ledger has none.
    async fn device(&self, issuer: Address) -> Result<Result<Device, &'static str>, ClientError> {
        match self.sender.node.device(&issuer.text(self.kind)).await {
            Ok(device) => Ok(Ok(device)),
            Err(ClientError::Refused(problem)) if problem.code == codes::RETIRED => {
                Ok(Err("the device is retired"))
            }
            Err(ClientError::Refused(problem)) if problem.code == codes::NOT_FOUND => {
                Ok(Err("the account has another key"))
            }
            Err(error) => Err(error),
        }
    }

    /// Attaches bodies again in order, and completes those that get another outcome than `bad_key`.
    async fn post_again(
        self: &Arc<Self>,
        due: Vec<(HeldRecord, InFlightBody)>,
    ) -> Result<bool, ClientError> {
        if due.is_empty() {
            return Ok(false);
        }
        let mut posted = Vec::new();
        for (record, body) in due {
            posted.push((self.poster.attach_anew(&body.sealed).await?, record, body));
        }
        let mut has_progress = false;
        for (posted, record, body) in posted {
            let outcome = self.poster.outcome_of(&posted, OUTCOME_TIME).await?;
            if !outcome.is_settled() || outcome.typed() == Outcome::BadKey {
                continue;
            }
            let earlier = match Verdict::of_outcome(outcome.typed()) {
                Some(_) => None,
                None => self.earlier_result(&record, &body).await?,
            };
            let stage = Stage::Final { body: body.id, tx: Some(posted.id), outcome: outcome.code };
            has_progress |= self.complete_held(record, &body, earlier.unwrap_or(stage)).await;
        }
        Ok(has_progress)
    }

    /// Returns the final stage of a body that took effect through any attachment, such as one from
    /// before a crash, or may have done so.
    async fn earlier_result(
        &self,
        record: &HeldRecord,
        body: &InFlightBody,
    ) -> Result<Option<Stage>, ClientError> {
        // The body was held because it had no effect up to its refusal.
        let refused_at = match self.sender.node.transaction(record.tx).await {
            Err(error) if error.is_missing() => None,
            known => known?.fate.commit.map(CommitIndex),
        };
        let found = self.examine(body, refused_at.unwrap_or(body.signed_after)).await?;
        Ok(match found.verdict {
            // The account of the node lags behind the outcome, so the body stays held.
            Verdict::Open if found.status.is_settled() => {
                return Err(ClientError::Late { body: body.id, waited: Duration::ZERO });
            }
            Verdict::Applied => Some(Stage::applied(body.id, None)),
            Verdict::Pruned => Some(Stage::pruned(body.id)),
            _ => None,
        })
    }

    /// Stores the final receipt of a held body. Returns whether the write succeeded.
    async fn complete_held(
        self: &Arc<Self>,
        record: HeldRecord,
        body: &InFlightBody,
        stage: Stage,
    ) -> bool {
        self.sender.metrics.finalized(stage.failure().is_none());
        let issuer = record.issuer;
        self.complete_with(body, stage, move |writes| writes.remove_held(&record)).await
            && self.count_held(issuer, -1)
    }
}
