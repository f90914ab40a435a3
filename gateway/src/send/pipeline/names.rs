//! Confirmation of names: states on the ledger that this gateway signs for its claimed devices.
//!
//! Invariant: a confirmed Grant has the name, the device and the generation of an entry in
//! `claimed.toml`, and the account of the gateway as its signer.
//!
//! Left out on purpose: storage. A confirmation that a crash has lost is found missing again.

use std::{collections::BTreeSet, future::pending, mem, sync::Arc, time::Duration};

use tokio::{task::spawn_blocking, time::timeout};
use weft_api::{ClientError, FinalOutcome, codes, devices::DeviceEvent, names::PublishedName};
use weft_core::{
    digest::BodyId,
    time::Backoff,
    tx::{GrantConfirmation, GrantUpdate, Payload},
    units::Sequence,
};
use weft_registry::{Claims, parse_address};

use super::{DeliveryPipeline, seal::SealFailure};
use crate::{
    device::DeviceDirectory,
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

/// Reads the names of all claims, and then those of new claims and each new Grant.
struct NameFollower<'a> {
    pipeline: &'a Arc<DeliveryPipeline>,
    devices: &'a DeviceDirectory,
    claims: Arc<Claims>,
    backoff: Backoff,
    /// The pause before the next read of all names. A change of the claims ends it.
    pause: Duration,
    /// The sequence of a failed attempt serves the next one, so that failures leave no gaps.
    sequence: Option<Sequence>,
    has_warned: bool,
}

impl LedgerFollower<DeviceEvent> for NameFollower<'_> {
    type Error = ConfirmError;

    async fn read_all(&mut self) -> Result<Option<u64>, ConfirmError> {
        let changed = self.devices.claims_other_than(&self.claims);
        if timeout(mem::take(&mut self.pause), changed).await.is_ok() {
            self.backoff.reset();
        }
        self.claims = self.devices.claims();
        while self.claims.devices.is_empty() {
            self.claims = self.devices.claims_other_than(&self.claims).await;
        }
        let commit = self.pipeline.sender.node.network().await?.last_commit.index;
        let names = self.unconfirmed_since(&Claims::default()).await?;
        self.pipeline.confirm(names, &mut self.sequence).await?;
        Ok(Some(commit))
    }

    async fn update(&mut self, events: Vec<DeviceEvent>) -> Result<(), ConfirmError> {
        let known = mem::replace(&mut self.claims, self.devices.claims());
        let mut names = Vec::new();
        if known != self.claims {
            names = self.unconfirmed_since(&known).await?;
        }
        for DeviceEvent { content, .. } in events {
            if matches!(content.kind.as_str(), "grant_issuance" | "grant_update") {
                names.extend(self.pipeline.own_names(content.payload.grants, &self.claims).await?);
            }
        }
        self.pipeline.confirm(names, &mut self.sequence).await
    }

    async fn wait_until_due(&mut self) {
        self.devices.claims_other_than(&self.claims).await;
    }

    fn handle_interruption(&mut self, cause: Interruption<ConfirmError>) -> Duration {
        if let Interruption::Follower(ConfirmError::Seal(error)) = cause
            && !mem::replace(&mut self.has_warned, true)
        {
            tracing::warn!(%error, "cannot sign a confirmation of names; check the key");
        }
        self.pause = self.backoff.next_pause();
        Duration::ZERO
    }
}

impl NameFollower<'_> {
    /// Returns the Grants to confirm, of those claims that `known` lacks.
    async fn unconfirmed_since(&self, known: &Claims) -> Result<Vec<BodyId>, ClientError> {
        let node = &self.pipeline.sender.node;
        let signer = self.pipeline.poster.address();
        let mut names = Vec::new();
        for (name, claim) in &self.claims.devices {
            if known.devices.get(name) == Some(claim) {
                continue;
            }
            let Ok(address) = parse_address(&claim.address) else { continue };
            let address = address.text(self.pipeline.kind);
            if let Some(name) = node.name_of(&address).await?
                && self.pipeline.is_own(&name, &self.claims)
                && node.signer_confirmed(&address, &name.name, &signer).await?.is_none()
            {
                names.push(name.grant);
            }
        }
        Ok(names)
    }
}

impl DeliveryPipeline {
    /// Confirms names as their owners publish them, until the future is dropped.
    pub(super) async fn confirm_names(self: Arc<Self>) {
        let devices = &self.sender.ingest.devices;
        let mut follower = NameFollower {
            pipeline: &self,
            devices,
            claims: devices.claims(),
            pause: Duration::ZERO,
            backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX),
            sequence: None,
            has_warned: false,
        };
        follow_until(&mut follower, &self.sender.node, pending()).await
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
                FinalOutcome::Outcome(status) => status.outcome.is_some_and(|it| it.is_applied()),
                FinalOutcome::Expired => false,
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
