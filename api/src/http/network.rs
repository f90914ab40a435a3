//! Trust in a network: genesis, epochs, proofs across epochs, recovery, and operator commands.
//!
//! Invariant: a client that trusts a recovery submits nothing to a node that lacks it.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
};

use data_encoding::HEXLOWER;
use reqwest::Response;
use serde::de::IgnoredAny;
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::{GenesisId, TxId},
    epoch::{EpochProof, Handover, InclusionProof},
    genesis::Genesis,
    keys::{HostVerifier, Sign},
};

use super::NodeClient;
use crate::{
    ClientError, Problem, codes,
    network::{
        AcceptClock, DismissReports, EpochInfo, NetworkInfo, NodeClocks, RECOVERY_REPORTED,
        RecoveryCommand, Trust, TrustError, WARNING_HEADER,
    },
    status::Status,
};
use weft_device::DraftError;

/// Receiver of the warnings of nodes.
#[derive(Clone)]
pub(super) struct Warnings(Arc<dyn Fn(&str) + Send + Sync>);

impl fmt::Debug for Warnings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Warnings").finish_non_exhaustive()
    }
}

/// Source of the last trusted recovery.
#[derive(Clone)]
pub(super) struct TrustedRecovery(Arc<dyn Fn() -> Option<(GenesisId, u32)> + Send + Sync>);

impl fmt::Debug for TrustedRecovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TrustedRecovery").finish_non_exhaustive()
    }
}

impl NodeClient {
    /// Refuses submissions to nodes that lack a committee recovery. `last` returns the network and
    /// the epoch of the last recovery file that the user trusts, and is called for each submission.
    #[must_use]
    pub fn with_trusted_recovery(
        self,
        last: impl Fn() -> Option<(GenesisId, u32)> + Send + Sync + 'static,
    ) -> Self {
        Self { recovery: Some(TrustedRecovery(Arc::new(last))), ..self }
    }

    /// Sets the genesis or committee file against which `weft-sdk` verifies the proofs of these
    /// nodes.
    #[must_use]
    pub fn with_committee_file(self, file: Option<PathBuf>) -> Self {
        Self { committee_file: file.map(Arc::from), ..self }
    }

    /// Returns the file of [`Self::with_committee_file`].
    pub fn committee_file(&self) -> Option<&Path> {
        self.committee_file.as_deref()
    }

    /// Calls `receiver` when a node begins to warn that a committee recovery may have replaced its
    /// chain. The text is for people.
    #[must_use]
    pub fn with_warnings(self, receiver: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { warnings: Some(Warnings(Arc::new(receiver))), ..self }
    }

    /// Returns the genesis of the network. A caller that knows the genesis id can verify it without
    /// trusting the node.
    pub async fn genesis(&self) -> Result<Genesis, ClientError> {
        let bytes = self.fetch(|node| node.get(&["v1", "genesis"], &[])).await?;
        Genesis::from_bytes(&bytes).map_err(|error| self.invalid(format!("genesis: {error}")))
    }

    /// Returns the current epoch.
    pub async fn network(&self) -> Result<NetworkInfo, ClientError> {
        self.json(&["v1", "network"], &[]).await
    }

    /// Returns an epoch with its config. Fails with status 404 if the node does not know the epoch.
    pub async fn network_config(&self, epoch: u32) -> Result<EpochInfo, ClientError> {
        self.json(&["v1", "network", "configs", &epoch.to_string()], &[]).await
    }

    /// Returns the proof of a transaction or a body, for a verifier that trusts the committee of
    /// the epoch `trust`. Fails with status 404 until the commit is certified.
    pub async fn epoch_proof(&self, id: TxId, trust: u32) -> Result<EpochProof, ClientError> {
        let path = ["v1", "proofs", &id.to_string()];
        let query = [("trust", trust.to_string())];
        let bytes = self.fetch(|node| node.get(&path, &query)).await?;
        EpochProof::from_bytes(&bytes).map_err(|error| self.invalid(format!("proof: {error}")))
    }

    /// The same for any id, also that of a member of a bundle. Refuses the proof of another id.
    pub async fn inclusion_proof(
        &self,
        id: TxId,
        trust: u32,
    ) -> Result<InclusionProof, ClientError> {
        let path = ["v1", "proofs", &id.to_string()];
        let query = [("trust", trust.to_string())];
        let bytes = self.fetch(|node| node.get(&path, &query)).await?;
        let proof = InclusionProof::from_bytes(&bytes);
        let proof = proof.map_err(|error| self.invalid(format!("proof: {error}")))?;
        match proof.claimed_ids() {
            Some((tx, body)) if tx == id || body.0 == id.0 => Ok(proof),
            _ => Err(self.invalid(format!("proof: it is not that of {id}"))),
        }
    }

    /// Advances `trust` to the newest epoch of the node, and verifies each handover on the way.
    /// After an error, `trust` is at the last verified epoch.
    pub async fn advance_trust(&self, trust: &mut Trust) -> Result<(), TrustError> {
        self.follow_handovers(trust, |_| ()).await
    }

    /// Advances `trust` like [`Self::advance_trust`], and calls `visit` with each handover.
    pub async fn follow_handovers(
        &self,
        trust: &mut Trust,
        mut visit: impl FnMut(&Handover),
    ) -> Result<(), TrustError> {
        let mut epoch = self.network_config(trust.config.number).await?;
        if epoch.config.id != trust.config.id(trust.network()) {
            return Err(TrustError::OtherConfig(trust.config.number));
        }
        while let Some(next) = epoch.next {
            epoch = self.network_config(next).await?;
            let handover = epoch.handover().filter(|one| one.config.number > trust.config.number);
            let handover = handover.ok_or_else(|| self.invalid(format!("epoch {next}")))?;
            if handover.signers.is_empty() {
                return Err(TrustError::Unsigned(next));
            }
            trust.advance(handover, &HostVerifier)?;
            visit(handover);
        }
        Ok(())
    }

    /// Gives a recovery command to the node whose node key is `key`. Returns once the node has
    /// stored the effect. Repeating a command is safe.
    pub async fn recover(
        &self,
        key: &dyn Sign,
        command: &RecoveryCommand,
    ) -> Result<(), ClientError> {
        let request = self.sign_command(key, &command.to_bytes(), |at| command.message(at)).await?;
        self.submit::<IgnoredAny>(&["v1", "network", "recovery"], request).await.map(drop)
    }

    /// Tells the node whose node key is `key` that reports of a recovery are false. Returns once
    /// the node has stored the answer. Repeating it is safe.
    pub async fn dismiss_reports(
        &self,
        key: &dyn Sign,
        command: &DismissReports,
    ) -> Result<(), ClientError> {
        let request = self.sign_command(key, &command.to_bytes(), |at| command.message(at)).await?;
        let path = ["v1", "network", "recovery", "dismissal"];
        self.submit::<IgnoredAny>(&path, request).await.map(drop)
    }

    /// Returns the time of the node and the system clock of its machine.
    pub async fn clocks(&self) -> Result<NodeClocks, ClientError> {
        self.json(&["v1", "clock"], &[]).await
    }

    /// Makes the node whose node key is `key` follow its system clock. Repeating it is safe.
    pub async fn accept_clock(
        &self,
        key: &dyn Sign,
        command: AcceptClock,
    ) -> Result<NodeClocks, ClientError> {
        let request = self.sign_command(key, &command.to_bytes(), |at| command.message(at)).await?;
        self.submit(&["v1", "clock", "accept"], request).await
    }

    /// Selects a node that has the trusted recovery, if there is such a recovery.
    pub(crate) async fn select_recovered(&self) -> Result<(), ClientError> {
        if self.recovery.as_ref().is_none_or(|TrustedRecovery(last)| last().is_none()) {
            return Ok(());
        }
        self.fail_over(|node| async move { node.check_recovery().await }).await
    }

    /// Fails if this pinned node lacks the trusted recovery of its network.
    pub(super) async fn check_recovery(&self) -> Result<(), ClientError> {
        let trusted = self.recovery.as_ref().and_then(|TrustedRecovery(last)| last());
        let shown = &self.endpoint().recovery_epoch;
        let trusted = trusted.filter(|(_, epoch)| shown.load(Ordering::Relaxed) != *epoch);
        let Some((genesis, epoch)) = trusted else { return Ok(()) };
        let status = self.exchange(self.get(&["v1", "status"], &[])).await?;
        let path = ["v1", "network", "configs", &epoch.to_string()];
        let has_it = match self.exchange(self.get(&path, &[])).await {
            Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => false,
            answer => self.parsed::<EpochInfo>(&answer?)?.from_recovery_file,
        };
        if has_it || self.parsed::<Status>(&status)?.genesis != genesis {
            shown.store(epoch, Ordering::Relaxed);
            return Ok(());
        }
        let detail = format!(
            "the node at {} lacks the trusted recovery of epoch {epoch}, so it gets no \
             transactions; select a node of the recovered network",
            self.endpoint().base.origin().ascii_serialization()
        );
        let code = codes::REPLACED_CHAIN.to_owned();
        Err(Problem::new(503, code, detail).into())
    }

    /// Passes on the warning in a response, unless the last response had it too.
    pub(super) fn note_warning(&self, response: &Response) {
        let Some(Warnings(receiver)) = &self.warnings else { return };
        let header = response.headers().get(WARNING_HEADER);
        let warns = header.is_some_and(|code| code == RECOVERY_REPORTED);
        let endpoint = self.endpoint();
        if !endpoint.has_warned.swap(warns, Ordering::Relaxed) && warns {
            // The origin has no password.
            let node = endpoint.base.origin().ascii_serialization();
            receiver(&format!(
                "the node at {node} may continue a chain that a committee recovery has replaced, \
                 so what it calls final may not count; use another node, and ask its operator to \
                 run `weft doctor`"
            ));
        }
    }

    /// Returns the request for a command of the operator. `message` adds the node's challenge.
    async fn sign_command(
        &self,
        key: &dyn Sign,
        command: &[u8],
        message: impl FnOnce(&[u8; 32]) -> Vec<u8>,
    ) -> Result<Vec<u8>, ClientError> {
        let challenge = HEXLOWER.decode(self.network().await?.challenge.as_bytes()).ok();
        let challenge = challenge.and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
        let challenge = challenge.ok_or_else(|| self.invalid("challenge"))?;
        let signature = key.sign(&message(&challenge)).map_err(DraftError::from)?;
        Ok([challenge.as_slice(), command, signature.as_bytes()].concat())
    }
}
