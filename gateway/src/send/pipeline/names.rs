//! Confirmation of names: states on the ledger that this gateway signs for its claimed devices.
//!
//! Invariant: a confirmed Grant has the name, the device and the generation of an entry in
//! `claimed.toml`, and the account of the gateway as its signer.
//!
//! Left out on purpose: storage. A confirmation that a crash has lost is found missing again.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::task::spawn_blocking;
use weft_client::host::{ClientError, Final, codes, devices::DeviceEvent, names::PublishedName};
use weft_core::{
    digest::BodyId,
    time::Backoff,
    tx::{GrantConfirmation, GrantUpdate, Payload},
    units::Sequence,
};

use super::{DeliveryPipeline, seal::SealFailure};
use crate::{
    device::{Claims, parse_address},
    follow::{Interruption, LedgerFollower, follow_until},
};

/// Pause after a failure, and so the polling interval if the node refuses its events.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Time to wait for the outcome of a confirmation.
const OUTCOME_TIME: Duration = Duration::from_secs(60);

/// Error after which all names are read again.
#[derive(Debug, thiserror::Error)]
enum ConfirmError {
    #[error(transparent)]
    Node(#[from] ClientError),
    #[error("{0}")]
    Seal(#[from] SealFailure),
    #[error("the confirmation took no effect")]
    NoEffect,
    #[error("the key or the membership of the gateway does not count")]
    Paused,
}

/// Reads the names of all claims, and then each new Grant.
struct NameFollower<'a> {
    pipeline: &'a Arc<DeliveryPipeline>,
    claims: Claims,
    backoff: Backoff,
    /// The sequence of a failed attempt serves the next one, so that failures leave no gaps.
    sequence: Option<Sequence>,
    has_warned: bool,
}

impl LedgerFollower<DeviceEvent> for NameFollower<'_> {
    type Error = ConfirmError;

    async fn read_all(&mut self) -> Result<Option<u64>, ConfirmError> {
        if self.claims.devices.is_empty() {
            return std::future::pending().await;
        }
        let node = &self.pipeline.sender.node;
        let signer = self.pipeline.poster.address();
        let commit = node.network().await?.last_commit.index;
        let mut names = Vec::new();
        for claim in self.claims.devices.values() {
            let Ok(address) = parse_address(&claim.address) else { continue };
            let address = address.text(self.pipeline.kind);
            if let Some(name) = node.name_of(&address).await?
                && self.pipeline.is_own(&name, &self.claims)
                && node.signer_confirmed(&address, &name.name, &signer).await?.is_none()
            {
                names.push(name.grant);
            }
        }
        self.pipeline.confirm(names, &mut self.sequence).await?;
        Ok(Some(commit))
    }

    async fn update(&mut self, events: Vec<DeviceEvent>) -> Result<(), ConfirmError> {
        let mut names = Vec::new();
        for DeviceEvent { content, .. } in events {
            if matches!(content.kind.as_str(), "grant_issuance" | "grant_update") {
                names.extend(self.pipeline.own_names(content.grants, &self.claims).await?);
            }
        }
        self.pipeline.confirm(names, &mut self.sequence).await
    }

    fn handle_interruption(&mut self, cause: Interruption<ConfirmError>) -> Duration {
        if let Interruption::Follower(ConfirmError::Seal(error)) = cause
            && !std::mem::replace(&mut self.has_warned, true)
        {
            tracing::warn!(%error, "cannot sign a confirmation of names; check the key");
        }
        self.backoff.next_pause()
    }
}

impl DeliveryPipeline {
    /// Confirms names as their owners publish them, until the future is dropped.
    pub(super) async fn confirm_names(self: Arc<Self>) {
        let devices = &self.sender.ingest.devices;
        let mut follower = NameFollower {
            pipeline: &self,
            claims: devices.claims(),
            backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX),
            sequence: None,
            has_warned: false,
        };
        loop {
            let known = follower.claims.clone();
            let changed = devices.claims_other_than(&known);
            follower.claims = follow_until(&mut follower, &self.sender.node, changed).await;
            follower.backoff.reset();
        }
    }

    /// Returns those `grants` that publish a name of `claims`.
    async fn own_names(
        &self,
        grants: Vec<BodyId>,
        claims: &Claims,
    ) -> Result<Vec<BodyId>, ClientError> {
        let mut own = Vec::new();
        for id in grants {
            let info = match self.sender.node.grant(id).await {
                Err(error) if error.has_code(codes::NOT_FOUND) => continue,
                info => info?,
            };
            let name = PublishedName::of(info.decoded()).filter(|_| !info.void);
            own.extend(name.filter(|name| self.is_own(name, claims)).map(|name| name.grant));
        }
        Ok(own)
    }

    fn is_own(&self, published: &PublishedName, claims: &Claims) -> bool {
        let claim = published.name.parse().ok().and_then(|name| claims.devices.get(&name));
        published.signer == self.poster.issuer()
            && claim.is_some_and(|claim| {
                claim.generation == published.device.generation
                    && parse_address(&claim.address) == Ok(published.device.address)
            })
    }

    /// Posts confirmations of `grants`, and waits until they took effect.
    async fn confirm(
        self: &Arc<Self>,
        grants: Vec<BodyId>,
        unused: &mut Option<Sequence>,
    ) -> Result<(), ConfirmError> {
        let grants = Vec::from_iter(BTreeSet::from_iter(grants));
        for grants in grants.chunks(GrantUpdate::GRANTS_MAX) {
            if self.is_paused() {
                return Err(ConfirmError::Paused);
            }
            let next = self.sender.node.account(&self.poster.address()).await?;
            let kept = unused.filter(|kept| {
                !next.ledger.has_used(*kept)
                    && !self.sender.is_before_restart(*kept, Sequence(next.next))
            });
            let sequence = *unused.insert(kept.unwrap_or_else(|| self.take_sequence()));
            let payload = Payload::GrantConfirmation(GrantConfirmation { grants: grants.to_vec() });
            let pipeline = self.clone();
            let sealed = spawn_blocking(move || {
                pipeline.sender.store.write_batch().commit(Some(sequence))?;
                pipeline.sign(sequence, payload, pipeline.sender.clock.date(pipeline.now()))
            });
            let sealed = sealed.await.map_err(SealFailure::of)??;
            let posted = self.poster.send(&sealed).await?;
            let is_applied = match self.poster.finish(posted.body, OUTCOME_TIME).await? {
                Final::Outcome(status) => status.outcome.is_some_and(|it| it.is_applied()),
                Final::Expired => false,
            };
            if !is_applied {
                return Err(ConfirmError::NoEffect);
            }
            *unused = None;
            tracing::info!(names = grants.len(), "published names confirmed");
        }
        Ok(())
    }
}
