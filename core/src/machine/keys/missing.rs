//! Missing keys: an audit marks each key that the ledger needs and the store lacks.
//!
//! ```text
//! mark       object key of the account whose first key it would be  ->  object that needs the key
//! ```
//! The ledger has only a digest of each address, so a mark cannot name the id of a first key. The
//! audit therefore marks all of them, and then removes the marks of the stored keys.
//!
//! Invariant: marks, their count and the position of the audit are written in one batch, so the
//! audit continues after a crash. Memory and work per step do not grow with the ledger.

use alloc::vec::Vec;

use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{DIGEST_BYTES, KeyId},
    keys::PublicKey,
    machine::interface::{StateKey, Table, Tables},
    object::{Object, ObjectKey},
};

/// Objects, keys or marks that one step of the audit reads.
const PAGE: usize = 256;

/// Position in a table.
type Cursor = [u8; DIGEST_BYTES];

const START: Cursor = [0; DIGEST_BYTES];

/// The audit, and the number of marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MissingKeys {
    phase: Phase,
    from: Cursor,
    count: u64,
}

/// Phase of the audit. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
enum Phase {
    /// Marks the keys that the objects need.
    Mark = 0,
    /// Removes the marks of stored keys.
    Match = 1,
    /// Removes the marks of keys that were replaced since.
    Review = 2,
    Done = 3,
}

impl MissingKeys {
    /// The stored state. `has_gap`: the store lacks commits, so a program without key sync can have
    /// filled it from a snapshot.
    pub(crate) fn restore(has_gap: bool, tables: &Tables<'_>) -> Self {
        let phase = if has_gap { Phase::Mark } else { Phase::Done };
        tables.read_state(StateKey::KeyAudit).unwrap_or(Self { phase, from: START, count: 0 })
    }

    /// Number of missing keys. Provisional during the audit.
    pub(crate) const fn count(&self) -> u64 {
        self.count
    }

    /// Whether the audit has further steps.
    pub(crate) fn is_auditing(&self) -> bool {
        self.phase != Phase::Done
    }

    /// Whether the ledger needs this key, and the store lacks it.
    pub(crate) fn contains(&self, id: &KeyId, tables: &Tables<'_>) -> bool {
        self.count > 0 && tables.state_bytes(StateKey::missing_key(id)).is_some()
    }

    /// Starts the audit of a ledger that came from a snapshot.
    pub(crate) fn begin_audit(&mut self, tables: &mut Tables<'_>) {
        self.phase = Phase::Mark;
        self.from = START;
        tables.write_state(StateKey::KeyAudit, self);
    }

    /// Starts the search for marks that the ledger no longer needs.
    pub(crate) fn begin_review(&mut self) {
        if !self.is_auditing() {
            self.phase = Phase::Review;
            self.from = START;
        }
    }

    /// Removes the mark of a key that is stored now.
    pub(crate) fn remove(&mut self, id: &KeyId, tables: &mut Tables<'_>) {
        if self.contains(id, tables) {
            self.unmark(StateKey::missing_key(id), tables);
        }
    }

    /// Runs one step of the audit. `unwritten` are keys that the store will get with `tables`.
    pub(crate) fn audit(&mut self, unwritten: &[PublicKey], tables: &mut Tables<'_>) {
        let (read, next) = match self.phase {
            Phase::Mark => (self.mark_page(tables), Phase::Match),
            Phase::Match => (self.match_page(unwritten, tables), Phase::Review),
            Phase::Review | Phase::Done => (self.review_page(tables), Phase::Done),
        };
        // The next page repeats the last entry, which changes nothing.
        (self.phase, self.from) =
            read.get(PAGE - 1).map_or((next, START), |last| (self.phase, *last));
        tables.write_state(StateKey::KeyAudit, self);
    }

    fn mark_page(&mut self, tables: &mut Tables<'_>) -> Vec<Cursor> {
        let mut read = Vec::new();
        for (key, _) in tables.range(Table::Object, &self.from, PAGE) {
            let owner = ObjectKey(key.try_into().expect("the key of an object is a digest"));
            if let Some(mark) = needed_mark(owner, tables)
                && tables.state_bytes(mark).is_none()
            {
                tables.write_state(mark, &owner.0);
                self.count += 1;
            }
            read.push(owner.0);
        }
        read
    }

    fn match_page(&mut self, unwritten: &[PublicKey], tables: &mut Tables<'_>) -> Vec<Cursor> {
        let stored = tables.store.key_ids(&KeyId(self.from), PAGE);
        for id in stored.iter().copied().chain(unwritten.iter().map(PublicKey::id)) {
            self.remove(&id, tables);
        }
        stored.into_iter().map(|id| id.0).collect()
    }

    fn review_page(&mut self, tables: &mut Tables<'_>) -> Vec<Cursor> {
        let from = StateKey::MissingKey(ObjectKey(self.from)).to_bytes();
        let mut read = Vec::new();
        for (key, owner) in tables.range(Table::State, &from, PAGE) {
            let Some(name) = StateKey::parse_missing_key(&key) else { break };
            let owner = ObjectKey(owner.as_ref().try_into().expect("a mark names an object"));
            let mark = StateKey::MissingKey(name);
            if needed_mark(owner, tables) != Some(mark) {
                self.unmark(mark, tables);
            }
            read.push(name.0);
        }
        read
    }

    fn unmark(&mut self, mark: StateKey, tables: &mut Tables<'_>) {
        tables.remove_state(mark);
        self.count -= 1;
        tables.write_state(StateKey::KeyAudit, self);
    }
}

/// The mark for the key that signs for an account, or for a device once it is enabled. An account
/// that has used no sequence brings its key with its registration.
fn needed_mark(owner: ObjectKey, tables: &Tables<'_>) -> Option<StateKey> {
    let id = match tables.read(Table::Object, &owner.0)? {
        Object::Account(account) if account.next().registers() => return None,
        Object::Account(account) => match account.rotated_key() {
            None => return Some(StateKey::MissingKey(owner)),
            // The account of a disabled device.
            Some(id) if id.is_zero() => return None,
            Some(id) => id,
        },
        Object::Device(device) => device.key.filter(|_| has_registered(&device.id, tables))?,
        _ => return None,
    };
    Some(StateKey::missing_key(&id))
}

fn has_registered(address: &Address, tables: &Tables<'_>) -> bool {
    let object = tables.read(Table::Object, &ObjectKey::account(address).0);
    matches!(object, Some(Object::Account(account)) if !account.next().registers())
}

impl Encode for MissingKeys {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.phase as u8);
        self.from.encode(out);
        self.count.to_le_bytes().encode(out);
    }
}

impl Decode for MissingKeys {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let tag = reader.u8()?;
        let phases = [Phase::Mark, Phase::Match, Phase::Review, Phase::Done];
        let phase = phases.into_iter().find(|phase| *phase as u8 == tag);
        let phase = phase.ok_or(DecodeError::UnknownTag { field: "phase", actual: tag.into() })?;
        Ok(Self { phase, from: reader.array()?, count: reader.u64()? })
    }
}
