//! Proofs that sellers keep: fetches them for a seller, and verifies them for a buyer.
//!
//! A kept proof has the signatures of its own epoch, and can be older than all history of the
//! buyer's node. The node supplies only the handovers up to that epoch.
//!
//! Invariant: a proof counts only under the trusted committee or one of its verified successors,
//! and only for a commit below the node's history. A recovery ends the power of a committee.

use tokio::sync::Mutex;
use weft_api::{NodeClient, codes, network::TrustError};
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    digest::{BodyId, TxId},
    epoch::{InclusionProof, Trust},
    keys::HostVerifier,
    tx::Data,
};
use weft_market::purchase::{batch_id, is_valid_kept_proof};
use weft_readings::{found_or_none, ledger_error};
use weft_sealed::ledger_error::LedgerError;

/// Verifies the proofs of sellers.
#[derive(Default)]
pub(crate) struct KeptProofVerifier {
    /// The committee that the buyer has named; `None` if the buyer trusts its node.
    anchor: Option<Trust>,
    /// The epoch of the last proof, with the committee for that epoch.
    last: Mutex<Option<(u32, Trust)>>,
}

/// Implements [`super::Ledger::batch_proof`].
pub(crate) async fn fetch(node: &NodeClient, body: BodyId) -> Result<Option<Vec<u8>>, LedgerError> {
    let epoch = node.network().await.map_err(ledger_error)?.config.decoded().number;
    match node.inclusion_proof(TxId(body.0), epoch).await {
        Ok(mut proof) => {
            // The committee vouches for the issuer, so a buyer needs neither part.
            proof.linked.proof.signed = None;
            proof.linked.proof.beacon = None;
            Ok(Some(proof.to_bytes()))
        }
        Err(error) if error.is_transient() || error.has_code(codes::NOT_FINAL) => {
            Err(LedgerError::passing(error.to_string()))
        }
        Err(_) => Ok(None),
    }
}

impl KeptProofVerifier {
    pub(crate) fn trusting(anchor: Trust) -> Self {
        Self { anchor: Some(anchor), last: Mutex::default() }
    }

    /// Implements [`super::Ledger::verify_proof`].
    pub(crate) async fn verify(
        &self,
        node: &NodeClient,
        file: &[u8],
    ) -> Result<Option<(BodyId, Address, Data)>, LedgerError> {
        let Ok(proof) = InclusionProof::from_bytes(file) else { return Ok(None) };
        let epoch = proof.linked.proof.certificate.epoch();
        let mut last = self.last.lock().await;
        let trust = match last.take() {
            Some((known, trust)) if known == epoch => trust,
            _ => self.committee_of(node, epoch).await?,
        };
        let lowest = node.lowest_commit().await.map_err(ledger_error)?;
        if !is_valid_kept_proof(&proof, &trust, lowest, &HostVerifier) {
            return Ok(None);
        }
        *last = Some((epoch, trust));
        let body = &proof.linked.proof.body;
        let Some(id) = batch_id(&proof) else { return Ok(None) };
        Ok(body.payload.reading().map(|data| (id, body.issuer, data.clone())))
    }

    /// The committee of `epoch`, or else the trusted one that is nearest to it.
    async fn committee_of(&self, node: &NodeClient, epoch: u32) -> Result<Trust, LedgerError> {
        let Some(anchor) = &self.anchor else { return shown_committee(node, epoch).await };
        let mut trust = anchor.clone();
        let mut newest = anchor.clone();
        // Also for an early epoch, because a later recovery can have replaced the anchor.
        let followed = node.follow_handovers(&mut newest, |verified| {
            if verified.config.number <= epoch {
                trust.assume(verified);
            }
        });
        match followed.await {
            Ok(()) => Ok(trust),
            Err(TrustError::Client(error)) => Err(ledger_error(error)),
            Err(error) => Err(LedgerError::refused("untrusted_committee", error.to_string())),
        }
    }
}

/// The committee that the node shows for `epoch`, limited by each later recovery.
async fn shown_committee(node: &NodeClient, epoch: u32) -> Result<Trust, LedgerError> {
    let mut trust = Trust::from(&node.genesis().await.map_err(ledger_error)?);
    let is_known = found_or_none(node.network_config(epoch).await)?.is_some();
    let mut next = Some(if is_known { epoch } else { 0 });
    while let Some(number) = next {
        let Some(shown) = found_or_none(node.network_config(number).await)? else { break };
        match shown.handover() {
            Some(handover) if number <= epoch => trust.assume(handover),
            Some(handover) if handover.signers.is_empty() => trust.recover(handover),
            _ => {}
        }
        next = shown.next.filter(|later| *later > number);
    }
    Ok(trust)
}
