//! Ledger: executes bodies in their committed order, which changes objects and gives outcomes.
//!
//! ```text
//! body -> checks, first failure ends it -> Plan -> objects, index of sequences -> Outcome
//! ```
//!
//! The rules are a list in `plan.rs`, further ones in `market`, `devices`, `agreements`, `counts`
//! and `replay`. `apply.rs` writes a plan and cannot fail. `trie.rs` computes the state root from
//! the changed objects (docs/spec/ledger.md).
//!
//! Invariants: an outcome depends on the objects and the ledger time alone, so a node that started
//! from a snapshot gets the same one. No rule creates or destroys value. An object changes together
//! with its entries in the indexes.
//!
//! Left out on purpose: validity of anchors, the order of bodies, and commit records.

pub(crate) mod address_index;
pub(crate) mod agreements;
mod apply;
pub(crate) mod change_log;
mod changeset;
pub(crate) mod counts;
pub(crate) mod devices;
mod due;
pub(super) mod governance;
mod halts;
pub(crate) mod market;
mod movements;
mod object_index;
mod plan;
mod replay;
mod snapshots;
mod subtrees;
#[cfg(test)]
pub(crate) mod tests;
mod trie;

use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};

pub(crate) use self::{
    snapshots::{PARTS, Part, part_root},
    subtrees::{KeyRange, Subtree, SubtreePage},
};

use crate::{
    account::Account,
    address::Address,
    commit::CommitRecord,
    digest::{BodyId, TxId},
    epoch::NetworkConfig,
    machine::interface::{Reads, Records, Table, Tables},
    object::{Object, ObjectKey},
    outcome::Outcome,
    params::ORDER_LAG,
    time::Time,
    tx::Body,
    units::{Amount, CommitIndex, Sequence},
};

/// Number of objects that [`recount`] reads at once.
const PAGE: usize = 1_024;

/// A body to execute.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Executed<'a> {
    /// Id of the ordered attachment.
    pub(crate) id: TxId,
    /// Id of the body.
    pub(crate) body_id: BodyId,
    pub(crate) body: &'a Body,
    /// Whether the anchor of the attachment names a commit of this chain.
    pub(crate) anchor_ok: bool,
}

/// The commit record that executes a body or a due change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    /// Index of the record.
    pub(crate) index: CommitIndex,
    /// Ledger time: the time of the record.
    pub(crate) time: Time,
}

/// Ledger of a node. The tables hold the objects.
#[derive(Debug)]
pub(crate) struct Ledger {
    /// The config of the epoch of the last commit.
    pub(crate) config: Arc<NetworkConfig>,
    /// Sum of all value, fixed by the genesis.
    supply: Amount,
    /// Sum of all value after the changes since the start of the process.
    total: u128,
    /// The last snapshot. Objects that change after it are preserved for it.
    snapshot: Option<CommitIndex>,
    /// Lower bound for the next due change, which keeps searches short.
    due_from: Time,
    /// The same for the next timer.
    timers_from: Time,
    /// No change and no timer is due up to this time, so most records need no search.
    quiet_until: Time,
    members: devices::MemberCache,
    modules: agreements::Modules,
    counted: counts::CountFilter,
    pub(crate) changes: change_log::ChangeLog,
}

impl Ledger {
    /// Writes the initial objects. `accounts` are those of a checked genesis: each address is
    /// unique, and the balances sum up to a valid amount.
    pub(crate) fn genesis(
        config: Arc<NetworkConfig>,
        accounts: &[(Address, Amount)],
        tables: &mut Tables<'_>,
    ) -> Self {
        let mut supply = Amount::ZERO;
        for (address, balance) in accounts {
            let sum = supply.checked_add(balance.0);
            supply = sum.expect("the balances of a checked genesis sum up to an amount");
            let key = ObjectKey::account(address);
            assert!(object(&key, tables).is_none(), "the accounts of a checked genesis are unique");
            put(&key, &Object::Account(Account::opened(*balance)), None, tables);
        }
        put(&ObjectKey::supply(), &Object::Supply(supply), None, tables);
        Self::new(config, supply, None)
    }

    /// Restores the ledger from the store.
    ///
    /// # Panics
    /// If the store has no supply, which [`Self::genesis`] writes.
    pub(crate) fn restore(
        config: Arc<NetworkConfig>,
        snapshot: Option<CommitIndex>,
        tables: &Tables<'_>,
    ) -> Self {
        match object(&ObjectKey::supply(), tables) {
            Some(Object::Supply(supply)) => Self {
                counted: counts::CountFilter::restore(tables),
                ..Self::new(config, supply, snapshot)
            },
            other => panic!("the stored ledger has no supply, but {other:?}"),
        }
    }

    fn new(config: Arc<NetworkConfig>, supply: Amount, snapshot: Option<CommitIndex>) -> Self {
        let total = supply.0.into();
        let [due_from, timers_from, quiet_until] = [Time::ZERO; 3];
        let (members, modules, counted, changes) = Default::default();
        Self {
            config,
            supply,
            total,
            snapshot,
            due_from,
            timers_from,
            quiet_until,
            members,
            modules,
            counted,
            changes,
        }
    }

    /// Ledger time up to which no object and no timer is due.
    pub(crate) const fn quiet_until(&self) -> Time {
        self.quiet_until
    }

    /// Executes one body, in the record `at`.
    pub(crate) fn execute(
        &mut self,
        at: Moment,
        tx: Executed<'_>,
        tables: &mut Tables<'_>,
    ) -> Outcome {
        match plan::plan(at, &self.config, &mut self.members, &mut self.modules, tx, tables) {
            Ok(plan) => self.apply(at, tx, plan, tables),
            Err(Outcome::NotMember) => {
                self.write(replay::remember_refusal(tx, at.time, &self.config, tables), at, tables);
                Outcome::NotMember
            }
            Err(outcome) => outcome,
        }
    }

    /// Whether the network admits `account` at the ledger time `now`.
    pub(crate) fn is_member(&mut self, account: &Address, now: Time, tables: &Tables<'_>) -> bool {
        self.members.admits(account, &self.config, now, tables)
    }

    /// Whether a network for members admits all bodies of `account` at the ledger time `now`.
    pub(crate) fn admits_account(
        account: &Address,
        config: &NetworkConfig,
        now: Time,
        tables: &Tables<'_>,
    ) -> bool {
        devices::MemberCache::default().admits(account, config, now, tables)
    }

    /// Whether a network for members admits `body` at the ledger time `now`.
    pub(crate) fn admits(
        body: &Body,
        config: &NetworkConfig,
        now: Time,
        tables: &Tables<'_>,
    ) -> bool {
        devices::MemberCache::default().admits_body(body, config, now, tables)
    }

    /// Checks at the end of each commit that the supply did not change.
    ///
    /// # Panics
    /// If value was created or lost. Continuing would spread the error.
    pub(crate) fn assert_supply(&self) {
        assert_eq!(self.total, u128::from(self.supply.0), "the sum of all value equals the supply");
    }
}

/// Sorts the bodies of each issuer by sequence. They exchange positions among each other, and all
/// other bodies stay in place. The input is the whole output of a leader, before it is split into
/// records.
pub(crate) fn fill_positions<T>(
    order: Vec<T>,
    place: impl Fn(&T) -> (Address, Sequence),
) -> Vec<T> {
    let mut last = BTreeMap::new();
    let is_in_place = order.iter().all(|item| {
        let (issuer, sequence) = place(item);
        last.insert(issuer, sequence).is_none_or(|before| before <= sequence)
    });
    if is_in_place {
        return order;
    }
    let issuers: Vec<Address> = order.iter().map(|item| place(item).0).collect();
    let mut waiting: BTreeMap<Address, BTreeMap<(Sequence, usize), T>> = BTreeMap::new();
    for (at, item) in order.into_iter().enumerate() {
        let (issuer, sequence) = place(&item);
        // Bodies with the same sequence keep their order, so the first one takes effect.
        waiting.entry(issuer).or_default().insert((sequence, at), item);
    }
    let next = |issuer| waiting.get_mut(&issuer).and_then(BTreeMap::pop_first);
    issuers.into_iter().filter_map(next).map(|(_, item)| item).collect()
}

/// Sum of all balances, bonds and deposits, counted object by object. This is for checkers and
/// tests: the cost grows with the ledger.
pub fn recount(reads: &dyn Reads) -> Amount {
    total(&Tables { pending: &mut Records::default(), store: reads })
}

fn total(tables: &Tables<'_>) -> Amount {
    let mut total = Amount::ZERO;
    let mut from = Vec::new();
    loop {
        let page = tables.range(Table::Object, &from, PAGE);
        let Some((last, _)) = page.last() else { return total };
        // The lowest key above the last.
        from = [last.as_slice(), &[0]].concat();
        for (key, _) in &page {
            if let Some(object) = tables.read::<Object>(Table::Object, key) {
                let sum = total.checked_add(object.value().0);
                total = sum.expect("the sum of all value is at most the supply");
            }
        }
    }
}

/// Key of a used sequence: issuer 32, sequence 8 (big-endian).
pub(crate) fn consumed_key(issuer: &Address, sequence: Sequence) -> Vec<u8> {
    [issuer.first_key().as_bytes().as_slice(), &sequence.0.to_be_bytes()].concat()
}

/// Reads the key of an object from the key of its record.
///
/// # Panics
/// If the length is wrong: the checksums of the store passed, so the cause is a bug.
fn key_at(key: &[u8]) -> ObjectKey {
    ObjectKey(key.try_into().expect("a stored object has a key of 32 bytes"))
}

/// The record of commit `index`, if that commit is recent before commit `next`.
///
/// A recent commit is of this epoch and within the keep window, so every node has its record.
fn recent_record(
    index: CommitIndex,
    next: CommitIndex,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Option<CommitRecord> {
    let record = |index: u64| tables.read::<CommitRecord>(Table::Commit, &index.to_be_bytes());
    let (recent, last) = record(index.0).zip(record(next.0 - 1))?;
    let round = recent.leader.round;
    let lag = config.round_time().scale(ORDER_LAG);
    let is_recent = recent.index < next
        && round.epoch() == config.number
        && !round.is_older(lag, last.leader.round);
    is_recent.then_some(recent)
}

fn object(key: &ObjectKey, tables: &Tables<'_>) -> Option<Object> {
    tables.read(Table::Object, &key.0)
}

/// Balance of an account, zero if it does not exist.
pub(crate) fn balance(address: &Address, tables: &Tables<'_>) -> Amount {
    account(address, tables).map_or(Amount::ZERO, |account| account.balance)
}

pub(crate) fn account(address: &Address, tables: &Tables<'_>) -> Option<Account> {
    match object(&ObjectKey::account(address), tables)? {
        Object::Account(account) => Some(account),
        other => panic!("the key of an account has no account, but {other:?}"),
    }
}

fn put(key: &ObjectKey, object: &Object, snapshot: Option<CommitIndex>, tables: &mut Tables<'_>) {
    snapshots::preserve(snapshot, key, tables);
    tables.write(Table::Object, &key.0, object);
    trie::mark_changed(key, tables);
}

fn remove(key: &ObjectKey, snapshot: Option<CommitIndex>, tables: &mut Tables<'_>) {
    snapshots::preserve(snapshot, key, tables);
    tables.remove(Table::Object, &key.0);
    trie::mark_changed(key, tables);
}
