//! Step log: the steps of agreements, stored as long as the commits that executed them.
//!
//! ```text
//! Steps         id 32 | number 8 (big-endian)                          -> Step
//! CommitSteps   commit 8 (big-endian) | id 32 | number 8 (big-endian)  -> history before 32
//! ```
//!
//! Invariant: both tables have the same steps. They are not part of the state root, so a node that
//! started from a snapshot lacks earlier steps. The digest before a step links the stored steps to
//! the certified agreement without those. Older programs wrote an empty value in its place.

use alloc::vec::Vec;

use crate::{
    agreement::Step,
    codec::Decode as _,
    digest::{BodyId, DIGEST_BYTES},
    machine::interface::{Reads, Table, Tables, scan},
    units::CommitIndex,
};

/// A step with its position.
#[derive(Debug)]
pub(in super::super) struct NumberedStep {
    pub(super) agreement: BodyId,
    pub(super) number: u64,
    pub(super) step: Step,
    /// Digest over the earlier steps.
    pub(super) history: [u8; DIGEST_BYTES],
}

pub(in super::super) fn write(step: &NumberedStep, tables: &mut Tables<'_>) {
    let key = key(&step.agreement, step.number);
    tables.write(Table::Steps, &key, &step.step);
    tables.write(Table::CommitSteps, &place(step.step.commit, &key), &step.history);
}

/// The digest over the steps before a stored step of commit `index`.
pub(crate) fn history_before(
    id: &BodyId,
    number: u64,
    index: CommitIndex,
    reads: &dyn Reads,
) -> Option<[u8; DIGEST_BYTES]> {
    reads.record(Table::CommitSteps, &place(index, &key(id, number)))?.as_ref().try_into().ok()
}

/// Removes the steps of a stored commit.
pub(crate) fn remove(index: CommitIndex, tables: &mut Tables<'_>) {
    for (agreement, number) in of_commit(index, tables.store) {
        let key = key(&agreement, number);
        tables.remove(Table::Steps, &key);
        tables.remove(Table::CommitSteps, &place(index, &key));
    }
}

/// Agreement and number of each step of a commit.
pub(crate) fn of_commit(index: CommitIndex, reads: &dyn Reads) -> Vec<(BodyId, u64)> {
    let prefix = place(index, &[]);
    // Most commits have no step, and one record is enough to see that.
    if !reads
        .records(Table::CommitSteps, &prefix, 1)
        .iter()
        .any(|(key, _)| key.starts_with(&prefix))
    {
        return Vec::new();
    }
    let places = scan(Table::CommitSteps, prefix.clone(), reads);
    places.map_while(|(place, _)| position(place.strip_prefix(prefix.as_slice())?)).collect()
}

/// At most `limit` steps of an agreement from number `from` on.
pub(crate) fn page(id: &BodyId, from: u64, limit: usize, reads: &dyn Reads) -> Vec<(u64, Step)> {
    let found = reads.records(Table::Steps, &key(id, from), limit);
    let own = found.iter().map_while(|(key, step)| {
        let (_, number) = position(key).filter(|(agreement, _)| agreement == id)?;
        Some((number, Step::from_bytes(step).expect("a stored step decodes")))
    });
    own.collect()
}

fn key(agreement: &BodyId, number: u64) -> Vec<u8> {
    [agreement.as_bytes().as_slice(), &number.to_be_bytes()].concat()
}

fn position(key: &[u8]) -> Option<(BodyId, u64)> {
    let (agreement, number) = key.split_first_chunk()?;
    Some((BodyId(*agreement), u64::from_be_bytes(number.try_into().ok()?)))
}

fn place(index: CommitIndex, key: &[u8]) -> Vec<u8> {
    [index.0.to_be_bytes().as_slice(), key].concat()
}
