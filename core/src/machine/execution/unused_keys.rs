//! Unused keys: deletes public keys that neither the ledger nor a stored transaction refers to.
//!
//! A node stores a key before it knows the outcome, so refused rotations and registrations leave
//! keys behind. Each new key is reviewed once, when pruning has passed its last use:
//!
//! ```text
//! new key -> the floor passes its last use -> first key of an account?  -- yes --> stays for ever
//!                                             named by a ledger object? -- yes --> stays for ever
//!                                             otherwise deleted
//! ```
//! Invariant: the ledger can begin to depend on a key only through a transaction that contains or
//! names it, which postpones the review, or through state sync, which restarts the review.
//!
//! Left out on purpose: keys that earlier programs stored. Their last use is unknown.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use super::account;
use crate::{
    address::Address,
    codec::Decode as _,
    digest::KeyId,
    machine::interface::{StateKey, Table, Tables},
    object::Object,
    time::{Span, Time},
    tx::Body,
    units::Position,
};

/// Limit of keys in one search of the ledger.
const KEYS_AT_ONCE: usize = 4_096;
/// Objects that one step reads.
const OBJECTS_AT_ONCE: usize = 256;
/// Time for which a deletion is remembered: a verified transaction waits 60 s for its parents.
const REMEMBER_FOR: Span = Span::from_secs(120);
/// Limit of remembered deletions. Beyond, further reviews wait.
const REMEMBERED_MAX: usize = 1 << 16;

/// Progress of the reviews. A restart repeats the running one.
#[derive(Debug, Default)]
pub(crate) struct UnusedKeys {
    /// No review is open below this position.
    from: Position,
    search: Option<Search>,
    /// Keys that were deleted recently, with the time.
    deleted: BTreeMap<KeyId, Time>,
}

/// One pass through the objects of the ledger, then through those of the offered snapshots.
#[derive(Debug)]
struct Search {
    reviews: Vec<(Position, KeyId)>,
    /// The keys that no object has named so far.
    unnamed: BTreeSet<KeyId>,
    table: Table,
    from: Vec<u8>,
}

impl UnusedKeys {
    /// Continues with another ledger.
    pub(super) fn restarted(&mut self) -> Self {
        Self { deleted: core::mem::take(&mut self.deleted), ..Self::default() }
    }

    /// Whether a key was deleted after it can have verified a waiting transaction.
    pub(crate) fn is_deleted(&self, id: &KeyId) -> bool {
        self.deleted.contains_key(id)
    }

    /// Notes a key that the store gets or has. `next` is the next position of the log.
    pub(crate) fn add(&mut self, id: KeyId, is_new: bool, next: Position, tables: &mut Tables<'_>) {
        self.deleted.remove(&id);
        if tables.pending.keep_key(&id) || is_new {
            schedule(id, next, tables);
        } else {
            postpone(id, next, tables);
        }
    }

    /// Notes the signing key of an attached body. The first key of an account loses its last use,
    /// so that further bodies cost one read.
    pub(crate) fn note_signer(body: &Body, next: Position, tables: &mut Tables<'_>) {
        let id = body.signing_key();
        if !is_used_before(id, next, tables) {
            return;
        }
        if has_account(id, tables) {
            tables.remove_state(StateKey::KeyUse(id));
        } else {
            tables.write_state(StateKey::KeyUse(id), &next);
        }
    }

    /// Runs one step. `floor` is that of the log, and `needed` are the signers of open bodies.
    pub(crate) fn sweep(
        &mut self,
        now: Time,
        floor: Position,
        needed: impl Iterator<Item = KeyId>,
        tables: &mut Tables<'_>,
    ) {
        let Some(mut search) = self.search.take() else {
            self.search = self.begin(now, floor, tables);
            return;
        };
        if !search.read_page(tables) {
            self.search = Some(search);
            return;
        }
        needed.filter(|id| search.unnamed.contains(id)).for_each(|id| postpone(id, floor, tables));
        for (position, id) in search.reviews {
            if !is_due((position, id), floor, tables) {
                continue;
            }
            tables.remove_state(StateKey::KeyReview(position, id));
            tables.remove_state(StateKey::KeyUse(id));
            if search.unnamed.contains(&id) {
                tables.pending.remove_key(id);
                self.deleted.insert(id, now);
            }
        }
    }

    /// Begins a search for the keys whose last use lies below `floor`.
    fn begin(&mut self, now: Time, floor: Position, tables: &mut Tables<'_>) -> Option<Search> {
        if self.from >= floor {
            return None;
        }
        let from = StateKey::KeyReview(self.from, KeyId::ZERO).to_bytes();
        let below = |limit| {
            let found = tables.range(Table::State, &from, limit).into_iter();
            found.map_while(|(key, _)| parse_review(&key).filter(|(at, _)| *at < floor))
        };
        if below(1).next().is_none() {
            self.from = floor;
            return None;
        }
        self.deleted.retain(|_, at| now.since(*at) < REMEMBER_FOR);
        if self.deleted.len() >= REMEMBERED_MAX {
            return None;
        }
        let mut reviews = Vec::from_iter(below(KEYS_AT_ONCE));
        self.from = reviews.last()?.0;
        reviews.retain(|review| is_due(*review, floor, tables));
        let unnamed = BTreeSet::from_iter(reviews.iter().map(|(_, id)| *id));
        (!unnamed.is_empty()).then_some(Search {
            reviews,
            unnamed,
            table: Table::Object,
            from: Vec::new(),
        })
    }
}

impl Search {
    /// Reads the next objects. Returns whether the search has ended.
    fn read_page(&mut self, tables: &Tables<'_>) -> bool {
        let page = tables.range(self.table, &self.from, OBJECTS_AT_ONCE);
        // A snapshot has an empty value for an object that did not exist.
        for (_, bytes) in page.iter().filter(|(_, bytes)| !bytes.is_empty()) {
            for id in named_keys(&Object::from_bytes(bytes).expect("a stored object decodes")) {
                self.unnamed.remove(&id);
            }
        }
        match page.get(OBJECTS_AT_ONCE - 1) {
            Some((last, _)) => self.from = [last.as_slice(), &[0]].concat(),
            None if self.table == Table::Object => {
                self.table = Table::Before;
                self.from = Vec::new();
            }
            None => return true,
        }
        self.unnamed.is_empty()
    }
}

/// Whether only the objects of the ledger can still need a key. Otherwise ends or moves its review.
fn is_due((position, id): (Position, KeyId), floor: Position, tables: &mut Tables<'_>) -> bool {
    let used = tables.read_state::<Position>(StateKey::KeyUse(id));
    let used = used.filter(|_| !has_account(id, tables));
    if used.is_some_and(|used| used < floor) {
        return true;
    }
    tables.remove_state(StateKey::KeyReview(position, id));
    match used {
        Some(used) => schedule(id, used, tables),
        None => tables.remove_state(StateKey::KeyUse(id)),
    }
    false
}

fn schedule(id: KeyId, position: Position, tables: &mut Tables<'_>) {
    tables.write_state(StateKey::KeyUse(id), &position);
    tables.pending.set_state(StateKey::KeyReview(position, id), Some(Vec::new().into()));
}

/// Notes a use of a key whose review is open.
fn postpone(id: KeyId, position: Position, tables: &mut Tables<'_>) {
    if is_used_before(id, position, tables) {
        tables.write_state(StateKey::KeyUse(id), &position);
    }
}

/// Whether a key has an open review, and its last use lies before `position`.
fn is_used_before(id: KeyId, position: Position, tables: &Tables<'_>) -> bool {
    tables.read_state::<Position>(StateKey::KeyUse(id)).is_some_and(|used| used < position)
}

/// Whether the key is the first key of an account. Accounts are never deleted.
fn has_account(id: KeyId, tables: &Tables<'_>) -> bool {
    account(&Address::of(id), tables).is_some()
}

fn parse_review(key: &[u8]) -> Option<(Position, KeyId)> {
    let position = Position(u64::from_be_bytes(*key.get(1..)?.first_chunk()?));
    let id = KeyId(*key.last_chunk()?);
    (StateKey::KeyReview(position, id).to_bytes() == key).then_some((position, id))
}

/// The keys that an object names, except for the first key of an account.
fn named_keys(object: &Object) -> Vec<KeyId> {
    match object {
        Object::Account(account) => [account.key_in_force(&Address::of(KeyId::ZERO))].into(),
        Object::Device(device) => device.key.into_iter().collect(),
        Object::RecoveryPolicy(policy) => {
            let approved = policy.approvals().filter_map(|(_, key)| key);
            approved.chain(policy.pending().map(|pending| pending.key)).collect()
        }
        _ => Vec::new(),
    }
}
