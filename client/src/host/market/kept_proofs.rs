//! Proofs that sellers keep: fetches them for a seller, and verifies them for a buyer.
//!
//! A kept proof has the signatures of its own epoch, and can be older than all history of the
//! buyer's node. The node supplies only the handovers up to that epoch.
//!
//! Invariant: a proof counts only under the trusted committee or one of its verified successors.

use tokio::sync::Mutex;
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    digest::{BodyId, TxId},
    epoch::{InclusionProof, Trust},
    keys::HostVerifier,
    outcome::Outcome,
    tx::Data,
};
use weft_market::drive::LedgerError;

use super::ledger::{found_or_none, ledger_error};
use crate::host::{ClientError, NodeClient, codes, network::TrustError};

/// Verifies the proofs of sellers.
#[derive(Default)]
pub(super) struct KeptProofVerifier {
    /// The committee that the buyer has named; `None` if the buyer trusts its node.
    anchor: Option<Trust>,
    /// The epoch of the last proof, with the committee for that epoch.
    last: Mutex<Option<(u32, Trust)>>,
}

/// Implements [`weft_market::drive::Ledger::batch_proof`].
pub(super) async fn fetch(node: &NodeClient, body: BodyId) -> Result<Option<Vec<u8>>, LedgerError> {
    let network = found_or_none(node.network().await)?;
    let epoch = network.map_or(0, |network| network.config.decoded().number);
    match node.inclusion_proof(TxId(body.0), epoch).await {
        Ok(mut proof) => {
            // The committee vouches for the issuer, so a buyer needs neither part.
            proof.linked.proof.signed = None;
            proof.linked.proof.beacon = None;
            Ok(Some(proof.to_bytes()))
        }
        Err(error) if error.is_transient() || error.has_code(codes::NOT_FINAL) => {
            Err(LedgerError::Passing { cause: error.to_string(), retry_after: None })
        }
        Err(_) => Ok(None),
    }
}

impl KeptProofVerifier {
    pub(super) fn trusting(anchor: Trust) -> Self {
        Self { anchor: Some(anchor), last: Mutex::default() }
    }

    /// Implements [`weft_market::drive::Ledger::verify_proof`].
    pub(super) async fn verify(
        &self,
        node: &NodeClient,
        file: &[u8],
    ) -> Result<Option<(BodyId, Address, Data)>, LedgerError> {
        let Ok(proof) = InclusionProof::from_bytes(file) else { return Ok(None) };
        let epoch = proof.linked.proof.certificate.epoch();
        let mut last = self.last.lock().await;
        let trust = match last.take() {
            Some((known, trust)) if known == epoch => trust,
            _ => self.committee_of(node, epoch).await.map_err(ledger_error)?,
        };
        let proven = proof.verify(&trust, &HostVerifier).ok().map(|(proven, _)| proven);
        let Some(proven) = proven.filter(|it| it.outcome == Outcome::Applied) else {
            return Ok(None);
        };
        *last = Some((epoch, trust));
        let body = &proof.linked.proof.body;
        Ok(body.payload.reading().map(|data| (proven.body, body.issuer, data.clone())))
    }

    /// The committee of `epoch`, or else the trusted one that is nearest to it.
    async fn committee_of(&self, node: &NodeClient, epoch: u32) -> Result<Trust, ClientError> {
        let Some(anchor) = &self.anchor else {
            let mut trust = Trust::from(&node.genesis().await?);
            match node.network_config(epoch).await {
                Ok(shown) => shown.handover().into_iter().for_each(|it| trust.assume(it)),
                Err(error) if error.is_transient() => return Err(error),
                Err(_) => {}
            }
            return Ok(trust);
        };
        let mut trust = anchor.clone();
        if epoch > anchor.config.number {
            let mut newest = anchor.clone();
            let followed = node.follow_handovers(&mut newest, |verified| {
                if verified.config.number <= epoch {
                    trust.assume(verified);
                }
            });
            if let Err(TrustError::Client(error)) = followed.await {
                return Err(error);
            }
        }
        Ok(trust)
    }
}
