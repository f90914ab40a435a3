//! Repair after a loss: removes all records outside the intact part of the log.
//!
//! If a disk loses some batches and keeps later ones, the later ones refer to missing data. An
//! entry below a gap may have its body listed at a position above the gap, and an entry that a lost
//! batch pruned still exists after a later one has pruned the entries above it. The remaining
//! entries do not reveal these records. All keys that contain a position are therefore scanned, and
//! those with a position outside the log are removed. The cost is proportional to the size of the
//! store, and arises only after such a loss.
//!
//! **Invariant: the log is removed last, from its newest entry down.** A crash in between leaves
//! the gap, or the entries below the floor; the next start detects either one and repeats the
//! repair.
//!
//! Left out on purpose: keys, the address book, `r` and `c`, which contain no position.

use std::ops::Range;

use fjall::{Guard, OwnedWriteBatch, Readable as _, Snapshot};
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::BodyId,
    tx::Body,
    units::Position,
};

use super::{Disk, Extent, read::ReadError};
use crate::record;

/// Approximate number of records removed per batch.
const REMOVED_AT_ONCE: usize = 4_096;

impl Disk {
    /// Removes all records with a position outside the intact part of the log.
    pub(super) fn sweep(&self, at: &Snapshot, whole: Extent) -> Result<(), ReadError> {
        let log = &(whole.floor()..whole.next());
        let mut removed = self.database.batch();
        for guard in at.prefix(&self.records, record::TRANSACTIONS) {
            let (key, value) = guard.into_inner()?;
            if !log.contains(&Position::from_bytes(&value)?) {
                removed.remove(&self.records, key);
            }
            self.flush(&mut removed)?;
        }
        let further = at.prefix(&self.records, record::ATTACHMENTS);
        for guard in further.chain(at.prefix(&self.records, record::READINGS)) {
            let key = guard.key()?;
            if !log.contains(&record::last_position(&key)?) {
                removed.remove(&self.records, key);
            }
            self.flush(&mut removed)?;
        }
        for guard in at.prefix(&self.records, record::ISSUED) {
            self.sweep_body(at, log, guard, &mut removed)?;
            self.flush(&mut removed)?;
        }
        let above = self.log_from(at, log.end).rev();
        for record in above.chain(self.log_between(at, Position::ZERO..log.start).rev()) {
            removed.remove(&self.records, record::log(record?.entry.position));
            self.flush(&mut removed)?;
        }
        removed.insert(&self.records, record::EXTENT, whole.to_bytes());
        self.database.write(removed)?;
        Ok(self.database.sync()?)
    }

    /// Every body is indexed by its issuer at its first attachment. If that position is outside the
    /// log, the body is listed at its lowest attachment inside.
    fn sweep_body(
        &self,
        at: &Snapshot,
        log: &Range<Position>,
        issued: Guard,
        removed: &mut OwnedWriteBatch,
    ) -> Result<(), ReadError> {
        let (key, value) = issued.into_inner()?;
        let position = record::last_position(&key)?;
        if log.contains(&position) {
            return Ok(());
        }
        removed.remove(&self.records, key);
        let id = BodyId::from_bytes(&value)?;
        let Some(placed) = self.placed(at, &id)? else { return Ok(()) };
        if placed.position == position {
            let further = self.lowest_further_attachment(at, &id, log)?;
            let issued = self.lowest_issued(at, &id, &placed.body, log)?;
            let successor = further.into_iter().chain(issued).min();
            self.relist(&id, &placed, successor, removed);
        }
        Ok(())
    }

    /// The position in the log at which a body was listed before it was pruned and added again, if
    /// the batch that pruned it is lost.
    fn lowest_issued(
        &self,
        at: &Snapshot,
        id: &BodyId,
        body: &Body,
        log: &Range<Position>,
    ) -> Result<Option<Position>, ReadError> {
        let key = |position| record::issued(&body.issuer, body.sequence, position);
        for guard in at.range(&self.records, key(log.start)..key(log.end)) {
            let (key, value) = guard.into_inner()?;
            if value == id.as_bytes() {
                return Ok(Some(record::last_position(&key)?));
            }
        }
        Ok(None)
    }

    /// Writes the collected removals once there are enough of them.
    fn flush(&self, removed: &mut OwnedWriteBatch) -> Result<(), ReadError> {
        if removed.len() >= REMOVED_AT_ONCE {
            self.database.write(std::mem::replace(removed, self.database.batch()))?;
        }
        Ok(())
    }
}
