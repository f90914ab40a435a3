//! Proofs of batches: verifies that the committee certified a batch.
//!
//! Invariant: a returned batch took effect, and its proof leads from the body to a certificate of
//! a trusted committee. One proof is requested per batch, independent of its number of readings.
//! A proof has some kilobytes and a quorum of signatures.
//!
//! Proofs share signatures, so the verifier remembers the latest valid ones.
//!
//! Invariant: its verdict equals that of [`HostVerifier`].
//!
//! Left out on purpose: proofs of offers and channels. The ledger refuses a channel that differs
//! from its offer. An invented channel harms only the buyer that invented it.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use weft_api::{ClientError, NodeClient, codes};
use weft_core::address::Address;
use weft_core::digest::{BodyId, KeyId, TxId};
use weft_core::epoch::{EpochProof, InclusionProof, Trust};
use weft_core::keys::{HostVerifier, PublicKey, Signature, SignatureError, Verify};
use weft_core::outcome::Outcome;
use weft_core::tx::Data;
use weft_sealed::ledger_error::LedgerError;

use crate::ledger_error;

/// Interval and time limit of polls for the proof of an uncertified commit. The caller decides on
/// further tries.
const POLL: Duration = Duration::from_millis(100);
const CERTIFIED_WITHIN: Duration = Duration::from_secs(10);

/// Most remembered signatures, of about 3 kB each. The oldest is forgotten first.
const SIGNATURES_MAX: usize = 64;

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
        self.trust.lock()
    }
}

/// Verifies the certificate of a commit once for all batches in that commit.
struct RecentVerifier(Mutex<VecDeque<ValidSignature>>);

struct ValidSignature {
    key: KeyId,
    message: Vec<u8>,
    signature: Signature,
}

impl RecentVerifier {
    const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    fn recent(&self) -> MutexGuard<'_, VecDeque<ValidSignature>> {
        self.0.lock()
    }
}

impl Verify for RecentVerifier {
    fn verify(
        &self,
        key: &PublicKey,
        message: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureError> {
        let is_same = |valid: &ValidSignature| {
            valid.key == key.id() && valid.message == message && valid.signature == *signature
        };
        if self.recent().iter().any(is_same) {
            return Ok(());
        }
        HostVerifier.verify(key, message, signature)?;
        let signature = signature.clone();
        let mut recent = self.recent();
        recent.truncate(SIGNATURES_MAX - 1);
        recent.push_front(ValidSignature { key: key.id(), message: message.to_vec(), signature });
        Ok(())
    }
}

fn not_proven(body: BodyId, cause: impl std::fmt::Display) -> LedgerError {
    let cause = format!("the node's proof of batch {body} does not hold: {cause}");
    LedgerError::refused(codes::NOT_PROVEN, cause)
}

#[cfg(test)]
mod tests {
    use weft_core::keys::{HostKey, Scheme, Sign as _};

    use super::*;

    #[test]
    fn a_remembered_signature_holds_for_no_other_key_or_message() {
        let signers = [1, 2].map(|seed| HostKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap());
        let signatures = signers.each_ref().map(|signer| signer.sign(b"signed").unwrap());
        let verifier = RecentVerifier::new();
        for message in [&b"signed"[..], b"signed", b"other"] {
            for key in signers.iter().map(HostKey::public_key) {
                for signature in &signatures {
                    let expected = HostVerifier.verify(key, message, signature);
                    assert_eq!(verifier.verify(key, message, signature), expected);
                }
            }
        }
        assert_eq!(verifier.recent().len(), 2, "each valid signature was verified once");
    }
}
