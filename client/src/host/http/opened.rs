//! Readings of opened chunks, in the form of the answers to queries by time.

use weft_core::digest::{BodyId, TxId};
use weft_formats::Decoded;

use super::NodeClient;
use crate::host::{ClientError, Cursor, FinalReading, TimePage};

impl NodeClient {
    /// Gives a reading of a chunk the ledger position of `body`, which has the batch of the chunk.
    /// Fields that the node has pruned or withholds are zero.
    pub async fn locate_reading(
        &self,
        decoded: Decoded,
        stream: &str,
        issuer: &str,
        body: BodyId,
    ) -> Result<FinalReading, ClientError> {
        let known = if_shown(self.body(body).await)?;
        let (id, cursor, sequence, commit, leaf) = known
            .map_or((TxId::ZERO, Cursor::START, 0, None, None), |tx| {
                (tx.id, tx.position, tx.sequence, tx.fate.commit, tx.fate.leaf)
            });
        let record = if commit.is_some() { if_shown(self.commit(commit).await)? } else { None };
        let commit = commit.unwrap_or(0);
        let leaf = leaf.unwrap_or(0);
        let committed = record.map_or(0, |record| record.time);
        let stream = stream.to_owned();
        let issuer = issuer.to_owned();
        Ok(FinalReading {
            decoded,
            stream,
            issuer,
            id,
            body,
            cursor,
            sequence,
            commit,
            leaf,
            committed,
        })
    }
}

impl TimePage {
    /// The only page of a query, with the sorted `readings` of one issuer.
    pub const fn complete(issuer: String, readings: Vec<FinalReading>) -> Self {
        Self {
            readings,
            next: String::new(),
            more: false,
            issuer: Some(issuer),
            issuers: Vec::new(),
            issuer_count: 1,
            resolution: None,
            pruned_before: None,
            ignored: Vec::new(),
        }
    }
}

fn if_shown<T>(answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match answer {
        Err(ClientError::Refused(problem)) if !problem.is_transient() => Ok(None),
        answer => answer.map(Some),
    }
}
