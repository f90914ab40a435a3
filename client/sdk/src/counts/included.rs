//! Included rows: the rows of one transaction or member, according to its inclusion proof.

use std::{collections::BTreeSet, fmt::Display};

use weft_api::{
    FinalReading, NodeClient, codes,
    content::{CommitClock, Rules},
};
use weft_core::{
    digest::{BodyId, TxId},
    epoch::Trust,
    keys::HostVerifier,
    outcome::Outcome,
};

use super::{
    download::PATIENCE,
    expected::{LATEST, RowKey},
};
use crate::{Error, ErrorKind, query::proof};

/// The next step after an answer that contradicts a proof.
pub(super) const DISTRUST: &str = "do not use this output; ask another node";

/// The verified content of a reading or a batch.
pub(super) struct IncludedRows {
    issuer: String,
    stream: String,
    body: BodyId,
    sequence: u64,
    commit: u64,
    leaf: u32,
    /// The index in its bundle, or 0.
    member: u16,
    /// Each form that a node may give to a row, with the number of the row.
    rows: BTreeSet<(RowKey, usize)>,
}

impl IncludedRows {
    /// Fails unless the node proves that `id` is an applied reading.
    pub(super) async fn fetch(node: &NodeClient, id: TxId, trust: &Trust) -> Result<Self, Error> {
        let found = proof::fetch(node, id, trust.config.number, PATIENCE).await;
        let found = found.map_err(|error| match error.code() {
            Some(codes::NOT_FOUND | codes::PRUNED) => unproved(id, error.cause()),
            _ => error,
        })?;
        let (proven, _) =
            found.verify(trust, &HostVerifier).map_err(|error| unproved(id, error))?;
        let proof = &found.linked.proof;
        let is_applied = proven.tx == id && proven.outcome == Outcome::Applied;
        let data = proof.body.payload.reading().filter(|_| is_applied);
        let data = data.ok_or_else(|| unproved(id, "the proof shows no applied reading"))?;
        let committed = proof.record.time;
        let mut rows = BTreeSet::new();
        // The proof has neither the confirmation time, nor the rules of the node's index.
        for rules in [Rules::V1, Rules::V2, Rules::LATEST] {
            for confirmed in [committed, LATEST] {
                let clock = CommitClock { committed, confirmed: &|| Some(confirmed) };
                let decoded = rules.decode_final(data, proof.body.time, clock).unwrap_or_default();
                let key = |row| RowKey::of_proven(row, Some(committed.as_millis()));
                rows.extend(decoded.into_iter().map(key).zip(0..));
            }
        }
        Ok(Self {
            issuer: proof.body.issuer.text(trust.kind),
            stream: data.stream.to_string(),
            body: proven.body,
            sequence: proof.body.sequence.0,
            commit: proven.commit.0,
            leaf: proof.leaf,
            member: found.opening.as_ref().map_or(0, |opening| opening.index()),
            rows,
        })
    }

    pub(super) fn has_origin_of(&self, row: &FinalReading) -> bool {
        (&self.issuer, &self.stream, self.body) == (&row.issuer, &row.stream, row.body)
            && (self.sequence, self.commit, self.leaf) == (row.sequence, row.commit, row.leaf)
    }

    /// The place in the ledger, which orders the rows of one time.
    pub(super) const fn position(&self) -> (u64, u32, u16) {
        (self.commit, self.leaf, self.member)
    }

    /// The numbers of the rows that can have this key.
    pub(super) fn numbers_of(&self, key: RowKey) -> impl Iterator<Item = usize> {
        self.rows.range((key, 0)..=(key, usize::MAX)).map(|(_, number)| *number)
    }
}

fn unproved(id: TxId, cause: impl Display) -> Error {
    let cause = format!("the node has no valid proof of its reading {id}: {cause}");
    Error::new(ErrorKind::NotProven, cause).next(DISTRUST)
}
