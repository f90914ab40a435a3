//! Epochs, proofs across epochs, and recovery.

use data_encoding::HEXLOWER;
use serde::de::IgnoredAny;
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::TxId,
    epoch::{EpochProof, Handover, InclusionProof},
    keys::{HostVerifier, Sign},
};

use super::NodeClient;
use crate::{
    DraftError,
    host::{
        ClientError,
        network::{
            AcceptClock, DismissReports, EpochInfo, NetworkInfo, NodeClocks, RecoveryCommand,
            Trust, TrustError,
        },
    },
};

impl NodeClient {
    /// Returns the current epoch. A node of protocol 1 answers with status 404.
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

    pub(in crate::host) fn invalid(&self, what: impl std::fmt::Display) -> ClientError {
        ClientError::NotANode { url: self.url().to_owned(), reason: format!("invalid {what}") }
    }
}
