//! Chunk locator: opens the chunks of a sealed stream, and looks up their batches on the ledger.
//!
//! Invariant: a record names a commit only if the account of the gateway posted its batch there.

use std::{path::Path, time::Duration};

use weft_api::{NodeClient, codes, machine_time};
use weft_core::{
    address::Address,
    digest::{BodyId, TxId},
    epoch::{InclusionProof, Trust},
    keys::HostVerifier,
    market::batch::SealedBatch,
    outcome::Outcome,
    time::{Span, Time},
    tx::StreamName,
};
use weft_job::CommitMark;
use weft_keys::committee_file;
use weft_sealed::access::{AccessClientError, ReleasedChunk};
use weft_sealed::seal;

use super::{Content, OpenedChunk, Record, ask_node, history::HistoryGuard};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// Number and interval of requests for a proof that is not certified yet.
const PROOF_TRIES: u32 = 3_000;
const PROOF_INTERVAL: Duration = Duration::from_millis(200);

/// A node answers alike for a body that has not arrived yet, and for one that it has pruned or lost
/// in a restore. So a batch counts as lost only at this age by the ledger time of the node, and the
/// first one only after these requests, because its readings can be a backlog.
const LOST_AGE: Span = Span::from_secs(60);
const LOST_TRIES: u32 = 50;

pub(super) struct ChunkLocator {
    node: NodeClient,
    trust: Option<Trust>,
    /// Account of the gateway.
    issuer: Address,
    stream: StreamName,
    /// Whether the node has deleted or lost the batch of the previous chunk.
    is_unproved: bool,
    output: Output,
}

impl ChunkLocator {
    pub(super) fn new(
        node: &NodeClient,
        committee: Option<&Path>,
        issuer: Address,
        stream: StreamName,
        output: Output,
    ) -> Result<Self, Failure> {
        let trust = committee.map(committee_file::load).transpose().map_err(Failure::usage)?;
        Ok(Self { node: node.clone(), trust, issuer, stream, is_unproved: false, output })
    }

    /// Opens a chunk. The gateway has the only copy, so a chunk whose batch the node lacks
    /// becomes a record too.
    pub(super) async fn locate(
        &mut self,
        released: ReleasedChunk,
        guard: &mut HistoryGuard,
    ) -> Result<Record, Failure> {
        let ReleasedChunk { body, batch, key, ciphertext } = released;
        guard.confirm().await?;
        let proof = self.proof(body, batch.last).await?;
        if proof.is_none() && !self.is_unproved {
            self.output.note(&format!(
                "note: the node has deleted or lost the batch of chunk {}; such rows are not \
                 proved, and have the commit 0",
                batch.chunk
            ));
        }
        self.is_unproved = proof.is_none();
        let issuer = self.issuer;
        let stream = self.stream.clone();
        let is_member = proof.as_ref().is_some_and(|proof| proof.member().is_some());
        let (mark, leaf, committed) = match proof.map(|proof| proof.linked.proof) {
            Some(proof) => {
                let data = proof.body.payload.reading().filter(|data| data.stream == stream);
                let is_posted = (proof.body.issuer, proof.outcome) == (issuer, Outcome::Applied);
                if !is_posted || data.and_then(|it| it.sealed_batch()).as_ref() != Some(&batch) {
                    let cause =
                        format!("chunk {} differs from its batch on the ledger", batch.chunk);
                    let next = "tell the gateway's operator";
                    return Err(Failure::new(Exit::NotProven, cause).next(next));
                }
                guard.follow(&proof.record)?;
                (Some(CommitMark::of(&proof.record)), proof.leaf, proof.record.time)
            }
            None => (None, unproved_leaf(&batch), batch.last),
        };
        let chunk = seal::open(&batch, &key, &ciphertext).map_err(AccessClientError::from)?;
        let position = batch.chunk + 1;
        let opened = OpenedChunk { issuer, stream, batch, chunk, is_member };
        let content = Content::Chunk(Box::new(opened));
        Ok(Record { position, cursor: position, mark, leaf, committed, content })
    }

    /// Returns `None` if the node has deleted or lost the batch, whose readings end at `last`.
    async fn proof(&self, body: BodyId, last: Time) -> Result<Option<InclusionProof>, Failure> {
        let mut tries = 0;
        loop {
            // Without a trusted committee, the node decides, as for public readings.
            let request = async || {
                let epoch = match &self.trust {
                    Some(trust) => trust.config.number,
                    None => self.node.status().await?.finality.epoch,
                };
                self.node.inclusion_proof(TxId(body.0), epoch).await
            };
            let error = match ask_node(self.output, request).await {
                Ok(found) => return self.verify(found, body).map(Some),
                Err(error) => error,
            };
            tries += 1;
            let has_waited = self.is_unproved || tries >= LOST_TRIES;
            if (error.has_code(codes::PRUNED) || error.has_code(codes::NOT_FOUND))
                && has_waited
                && self.node.status().await?.finality.time > (last + LOST_AGE).as_millis()
                && self.node.readiness().await?.ready
            {
                return Ok(None);
            }
            if tries == LOST_TRIES {
                self.output.note(&format!("waiting: the node has no proof of batch {body} yet"));
            }
            if tries > PROOF_TRIES || error.problem().is_none_or(|problem| problem.status != 404) {
                return Err(error.into());
            }
            tokio::time::sleep(PROOF_INTERVAL).await;
        }
    }

    /// The client has checked that `found` claims the id `body`.
    fn verify(&self, found: InclusionProof, body: BodyId) -> Result<InclusionProof, Failure> {
        let verdict = self.trust.as_ref().map(|trust| found.verify(trust, &HostVerifier).map(drop));
        let Some(Err(cause)) = verdict else { return Ok(found) };
        let cause = format!("the node's proof of batch {body} does not hold: {cause}");
        Err(Failure::new(Exit::NotProven, cause).next("use another node of the network"))
    }
}

/// A record without content after deleted chunks, so that their gap needs no further chunk.
pub(super) fn end_of_gap(cursor: u64) -> Record {
    let committed = machine_time();
    let content = Content::Empty;
    Record { position: cursor + 1, cursor, mark: None, leaf: 0, committed, content }
}

/// The sequence of a chunk, in the 31 bits of the column `leaf`.
pub(super) const fn unproved_leaf(batch: &SealedBatch) -> u32 {
    (batch.chunk & 0x7fff_ffff) as u32
}
