//! Pruning of old transactions.
//!
//! Removes all entries from the floor of the log up to a position, with their data. A body stays as
//! long as one of its attachments does and is then listed at the lowest remaining one. All reads
//! happen before the batch, so no key is written twice here.
//!
//! Invariant: a log entry is removed, but never rewritten. A truncated journal may lose the batch
//! that attached an entry and keep one that prunes another; if both wrote the entry, the gap would
//! be undetectable (`check.rs`).
//!
//! Left out on purpose: earlier removal of bodies or seals alone.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use bytes::Bytes;
use fjall::{OwnedWriteBatch, Readable as _, Snapshot};
use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    machine::Batch,
    tx::{Body, SealedBody},
    units::Position,
};

use super::{Disk, Extent, read::ReadError};
use crate::{
    Totals,
    record::{self, LogRecord},
};

/// The result of pruning.
pub(super) struct Pruned {
    /// Totals of all pruned transactions, including these.
    pub(super) left: Totals,
    /// Attachments in the same batch that become the first attachment of a remaining body.
    pub(super) adopted: BTreeSet<Position>,
}

/// A stored body.
pub(super) struct Placed {
    /// The position of the first attachment.
    pub(super) position: Position,
    pub(super) body: Body,
    sealed: Bytes,
    stored_bytes: usize,
}

impl Disk {
    /// Removes the log below `below`; `batch` adds entries at the same time.
    pub(super) fn prune(
        &self,
        below: Position,
        extent: Extent,
        batch: &Batch,
        records: &mut OwnedWriteBatch,
    ) -> Result<Pruned, ReadError> {
        let next = extent.next();
        assert!(below <= next, "all below {below} shall leave, but the log ends at {next}");
        let at = self.database.snapshot();
        let coming = lowest_of_bodies(batch);
        let mut pruned = Pruned { left: extent.left, adopted: BTreeSet::new() };
        let stays = below..next;
        for record in self.log_between(&at, extent.floor()..below) {
            let record = record?;
            let LogRecord { entry, totals, .. } = record;
            let placed = self.placed(&at, &entry.body)?.ok_or(ReadError::Missing("the log"))?;
            if placed.position == entry.position {
                let mut successor = self.lowest_further_attachment(&at, &entry.body, &stays)?;
                if successor.is_none() {
                    // The batch attaches this body again without storing it, so the stored body
                    // must stay.
                    successor = coming.get(&entry.body).copied();
                    pruned.adopted.extend(successor);
                }
                self.relist(&entry.body, &placed, successor, records);
                // Also for a body that stays, because `relist` writes it anew and the old value is
                // dead.
                self.turnover.add_pruned(placed.stored_bytes);
            }
            self.remove(&record, &placed.body, records);
            pruned.left = totals;
        }
        // The scan passes over a missing entry, so only the count shows that the log ends too
        // early.
        if pruned.left.transactions() != below.0 {
            return Err(ReadError::Missing("the log"));
        }
        Ok(pruned)
    }

    pub(super) fn placed(&self, at: &Snapshot, id: &BodyId) -> Result<Option<Placed>, ReadError> {
        let Some(value) = at.get(&self.records, record::body(id))? else { return Ok(None) };
        let position = record::body_position(&value)?;
        let stored_bytes = value.len();
        let sealed = record::sealed_bytes(value)?;
        let body = SealedBody::from_bytes(&sealed)?.body;
        Ok(Some(Placed { position, body, sealed, stored_bytes }))
    }

    /// The lowest further attachment of a body in a part of the log.
    pub(super) fn lowest_further_attachment(
        &self,
        at: &Snapshot,
        body: &BodyId,
        within: &Range<Position>,
    ) -> Result<Option<Position>, ReadError> {
        let range = record::further_attachment(body, within.start)
            ..record::further_attachment(body, within.end);
        let Some(lowest) = at.range(&self.records, range).next() else { return Ok(None) };
        Ok(Some(record::last_position(&lowest.key()?)?))
    }

    /// Lists a body, whose first attachment is pruned, at `successor` instead, or removes it.
    pub(super) fn relist(
        &self,
        id: &BodyId,
        placed: &Placed,
        successor: Option<Position>,
        records: &mut OwnedWriteBatch,
    ) {
        let Some(successor) = successor else {
            return records.remove(&self.records, record::body(id));
        };
        self.list_body(id, &placed.body, &placed.sealed, successor, records);
        records.remove(&self.records, record::further_attachment(id, successor));
    }

    /// Removes the data of an entry, except its body.
    fn remove(&self, record: &LogRecord, body: &Body, records: &mut OwnedWriteBatch) {
        let LogRecord { entry, first_of_body, .. } = record;
        let (readings, issued) = record::listed(body, entry.position);
        // An entry that arrived without its body may have become the first attachment since. An
        // entry that arrived with it may have lost that role: if a disk loses a batch that pruned
        // the body and keeps the one that added it again, the body is listed at both. All possible
        // keys are therefore removed.
        let further =
            (!first_of_body).then(|| record::further_attachment(&entry.body, entry.position));
        let keys = [record::log(entry.position), record::transaction(&entry.id), issued];
        for key in keys.into_iter().chain(readings).chain(further) {
            records.remove(&self.records, key);
        }
    }
}

/// The lowest attachment of each body in `batch`. The machine knows every body that the store
/// contains when the batch arrives, since pruning applies last.
fn lowest_of_bodies(batch: &Batch) -> BTreeMap<BodyId, Position> {
    let descending = batch.attached.iter().rev();
    descending.map(|attached| (attached.tx.body_id(), attached.position)).collect()
}
