//! Proofs of batches: verifies that the committee certified a batch.
//!
//! Invariant: a returned batch took effect, and its proof leads from the body to a certificate of
//! a trusted committee. One proof is requested per batch, independent of its number of readings.
//! A proof has some kilobytes and a quorum of signatures.
//!
//! Left out on purpose: proofs of offers and channels. The ledger refuses a channel that differs
//! from its offer. An invented channel harms only the buyer that invented it.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, sleep};
use weft_core::{
    address::Address,
    digest::{BodyId, TxId},
    epoch::{EpochProof, InclusionProof, Trust},
    outcome::Outcome,
    tx::Data,
};
use weft_market::drive::LedgerError;

use super::{
    ledger::{ledger_error, refused},
    recent_verifier::RecentVerifier,
};
use crate::host::{ClientError, NodeClient, codes};

/// Interval and time limit of polls for the proof of an uncertified commit. The caller decides on
/// further tries.
const POLL: Duration = Duration::from_millis(100);
const CERTIFIED_WITHIN: Duration = Duration::from_secs(10);

/// Verifies batches. Follows the handovers in proofs, so that later proofs need none.
pub struct BatchProver {
    trust: Mutex<Trust>,
    verifier: RecentVerifier,
}

impl BatchProver {
    /// Trusts this committee and its verified successors.
    pub const fn new(trust: Trust) -> Self {
        Self { trust: Mutex::new(trust), verifier: RecentVerifier::new() }
    }

    /// Returns the batch in `body` and its issuer. `None` if the body is unknown, not certified
    /// yet, or took no effect.
    ///
    /// Fails with `not_proven` if the node returns an invalid proof or one of another body.
    pub async fn proven_batch(
        &self,
        node: &NodeClient,
        body: BodyId,
    ) -> Result<Option<(Address, Data)>, LedgerError> {
        let body = self.inclusion(node, body).await?.map(|proof| proof.linked.proof.body);
        Ok(body.and_then(|body| Some((body.issuer, body.payload.reading()?.clone()))))
    }

    /// Like [`Self::proven_batch`], but returns the verified proof. The proof begins at the
    /// committee that this prover trusted before the call. `None` for a member of a bundle.
    pub async fn proof(
        &self,
        node: &NodeClient,
        body: BodyId,
    ) -> Result<Option<EpochProof>, LedgerError> {
        let proof = self.inclusion(node, body).await?;
        Ok(proof.filter(|proof| proof.member().is_none()).map(|proof| proof.linked))
    }

    async fn inclusion(
        &self,
        node: &NodeClient,
        body: BodyId,
    ) -> Result<Option<InclusionProof>, LedgerError> {
        let trust = self.trust().clone();
        let until = Instant::now() + CERTIFIED_WITHIN;
        loop {
            let error = match node.inclusion_proof(TxId(body.0), trust.config.number).await {
                Ok(proof) => return self.verify(proof, &trust, body),
                Err(ClientError::NotANode { reason, .. }) => return Err(not_proven(body, reason)),
                Err(error) => error,
            };
            match error.problem().map(|problem| (problem.status, problem.code.as_str())) {
                Some((404, codes::NOT_FINAL)) if Instant::now() < until => sleep(POLL).await,
                Some((404 | 410, _)) => return Ok(None),
                _ => return Err(ledger_error(error)),
            }
        }
    }

    fn verify(
        &self,
        inclusion: InclusionProof,
        trust: &Trust,
        body: BodyId,
    ) -> Result<Option<InclusionProof>, LedgerError> {
        let verdict = inclusion.verify(trust, &self.verifier);
        let proof = &inclusion.linked;
        let (proven, _) = verdict.map_err(|error| not_proven(body, error))?;
        if proven.body != body {
            return Err(not_proven(body, format_args!("it proves body {}", proven.body)));
        }
        let mut newest = self.trust();
        // The handovers of a replaced committee do not lead to the trusted one.
        let is_current = trust.config_for(&proof.proof.certificate) == Ok(&trust.config);
        if let Some(verified) = proof.handovers.last().filter(|_| is_current)
            && verified.config.number > newest.config.number
        {
            newest.assume(verified);
        }
        Ok((proven.outcome == Outcome::Applied).then_some(inclusion))
    }

    fn trust(&self) -> MutexGuard<'_, Trust> {
        self.trust.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn not_proven(body: BodyId, cause: impl std::fmt::Display) -> LedgerError {
    refused(codes::NOT_PROVEN, &format!("the node's proof of batch {body} does not hold: {cause}"))
}
