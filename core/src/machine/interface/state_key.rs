//! Keys of [`Table::State`]: one value each for consensus, ledger and signing memory.
//!
//! Invariant: the letters are stored. None is used for two values, nor again for another one.

use alloc::{vec, vec::Vec};

use bytes::Bytes;

use super::{Records, Table, Tables};
use crate::{
    address::Address,
    codec::{Decode, Encode},
    committee::Author,
    digest::{BodyId, KeyId, StreamId, TxId},
    object::ObjectKey,
    units::{CommitIndex, Position},
};

/// A value in [`Table::State`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateKey {
    /// Cause of the alarm after which this validator signs nothing.
    Alarm,
    /// The commits that came with snapshots.
    Adoption,
    /// Evidence of a second history.
    SecondHistory,
    /// Copy of an open body, with its seal.
    OpenBody(BodyId),
    /// Log position below which each open body has a copy.
    OpenFrom,
    /// Ledger time at which an open body without an account ends.
    OpenUntil(BodyId),
    /// State of consensus after the last commit.
    Consensus,
    /// The handover that this node votes for, in the closing phase of an epoch.
    Closing,
    /// Start of the index entry of a count: issuer, stream and id.
    Count(Address, StreamId, BodyId),
    /// The leaves of a count that this node has no records of.
    CountBase(BodyId),
    /// Record of a leaf of a count, by its index. Only earlier releases write it.
    CountLeaf(BodyId, u64),
    /// Consecutive leaves of a count, by the number of their block.
    CountBlock(BodyId, u64),
    /// The leaves that a transaction of a commit has appended.
    CountedBy(CommitIndex, TxId),
    /// The commits that the change log has without a gap.
    ChangeLog,
    /// The offers that a commit has changed.
    ChangedOffers(CommitIndex),
    /// The statement entries that a commit has made for an account.
    Entries(Address, CommitIndex),
    /// The accounts for which a commit has made entries.
    EntryAccounts(CommitIndex),
    /// Head of the chain of commits.
    ChainHead,
    /// Position of the audit of keys, and the number of missing keys.
    KeyAudit,
    /// Mark of a missing public key.
    MissingKey(ObjectKey),
    /// Own checkpoints that the disk lacks, until the validator signs again.
    SigningLoss,
    /// Newest accepted checkpoint of a validator.
    NewestCheckpoint(Author),
    /// Log position below which every transaction is ordered or can never be.
    UnorderedFrom,
    /// Lowest commit, position and round that are kept.
    Floor,
    /// Reports of validators and configured peers about a recovery file that this node lacks.
    RecoveryReports,
    /// Last checkpoint that this validator signed.
    LastSigned,
    /// Root link of the state trie.
    TrieTop,
    /// Log position after the last use of a public key that may be unused.
    KeyUse(KeyId),
    /// Present until the floor of the log passes the position. Then the key is reviewed.
    KeyReview(Position, KeyId),
    /// Commit that this validator votes for next.
    NextVote,
    /// Present while the stored ledger is incomplete, because state sync replaces it.
    Syncing,
    /// Proof of the last page of commits that state sync has begun to apply.
    SyncProof,
}

impl StateKey {
    /// The letter of [`Self::CountBlock`].
    const COUNT_BLOCK: u8 = b'M';

    /// The mark of the public key `id`.
    pub(crate) fn missing_key(id: &KeyId) -> Self {
        Self::MissingKey(ObjectKey::account(&Address::of(*id)))
    }

    /// The name in a stored key of [`Self::MissingKey`].
    pub(crate) fn parse_missing_key(stored: &[u8]) -> Option<ObjectKey> {
        stored.strip_prefix(b"k")?.try_into().ok().map(ObjectKey)
    }

    /// The key as it is stored.
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let letter = match self {
            Self::Alarm => b'a',
            Self::Adoption => b'A',
            Self::SecondHistory => b'H',
            Self::OpenBody(id) => return [b"b".as_slice(), id.as_bytes()].concat(),
            Self::OpenFrom => b'B',
            Self::OpenUntil(id) => return [b"W".as_slice(), id.as_bytes()].concat(),
            Self::Consensus => b'c',
            Self::Closing => b'e',
            Self::Count(issuer, stream, id) => {
                return [b"C".as_slice(), &issuer.to_bytes(), &stream.0, &id.0].concat();
            }
            Self::CountBase(id) => return [b"G".as_slice(), id.as_bytes()].concat(),
            Self::CountLeaf(id, index) => {
                return [b"L".as_slice(), id.as_bytes(), &index.to_be_bytes()].concat();
            }
            Self::CountBlock(id, number) => {
                return [&[Self::COUNT_BLOCK], &id.0[..], &number.to_be_bytes()].concat();
            }
            Self::CountedBy(commit, tx) => {
                return [b"I".as_slice(), &commit.0.to_be_bytes(), tx.as_bytes()].concat();
            }
            Self::ChangeLog => b'F',
            Self::ChangedOffers(commit) => return [&b"O"[..], &commit.0.to_be_bytes()].concat(),
            Self::Entries(account, commit) => {
                return [&b"J"[..], &account.first_key().0, &commit.0.to_be_bytes()].concat();
            }
            Self::EntryAccounts(commit) => return [&b"j"[..], &commit.0.to_be_bytes()].concat(),
            Self::ChainHead => b'h',
            Self::KeyAudit => b'K',
            Self::MissingKey(name) => return [b"k".as_slice(), &name.0].concat(),
            Self::SigningLoss => b'l',
            Self::NewestCheckpoint(author) => {
                let [high, low] = author.0.to_be_bytes();
                return vec![b'n', high, low];
            }
            Self::UnorderedFrom => b'o',
            Self::Floor => b'p',
            Self::RecoveryReports => b'r',
            Self::LastSigned => b's',
            Self::TrieTop => b'T',
            Self::KeyUse(id) => return [b"u".as_slice(), id.as_bytes()].concat(),
            Self::KeyReview(position, id) => {
                return [b"U".as_slice(), &position.0.to_be_bytes(), id.as_bytes()].concat();
            }
            Self::NextVote => b'v',
            Self::Syncing => b'y',
            Self::SyncProof => b'Y',
        };
        vec![letter]
    }
}

impl Records {
    /// Sets or removes a value.
    pub(crate) fn set_state(&mut self, key: StateKey, value: Option<Bytes>) {
        self.set(Table::State, &key.to_bytes(), value);
    }
}

impl Tables<'_> {
    /// The bytes of a value.
    pub(crate) fn state_bytes(&self, key: StateKey) -> Option<Bytes> {
        self.bytes(Table::State, &key.to_bytes())
    }

    /// A value.
    ///
    /// # Panics
    /// As [`Self::read`] does.
    pub(crate) fn read_state<T: Decode>(&self, key: StateKey) -> Option<T> {
        self.read(Table::State, &key.to_bytes())
    }

    /// Sets a value.
    pub(crate) fn write_state(&mut self, key: StateKey, value: &impl Encode) {
        self.write(Table::State, &key.to_bytes(), value);
    }

    /// Removes a value.
    pub(crate) fn remove_state(&mut self, key: StateKey) {
        self.remove(Table::State, &key.to_bytes());
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_key_is_the_same_as_another() {
        let keys = [
            StateKey::Alarm,
            StateKey::Adoption,
            StateKey::SecondHistory,
            StateKey::Consensus,
            StateKey::ChainHead,
            StateKey::ChangeLog,
            StateKey::ChangedOffers(CommitIndex(0)),
            StateKey::EntryAccounts(CommitIndex(0)),
            StateKey::KeyAudit,
            StateKey::SigningLoss,
            StateKey::NewestCheckpoint(Author(0)),
            StateKey::NewestCheckpoint(Author(1)),
            StateKey::UnorderedFrom,
            StateKey::Floor,
            StateKey::RecoveryReports,
            StateKey::LastSigned,
            StateKey::TrieTop,
            StateKey::NextVote,
            StateKey::Syncing,
            StateKey::SyncProof,
        ];
        let stored: BTreeSet<Vec<u8>> = keys.into_iter().map(StateKey::to_bytes).collect();
        assert_eq!(stored.len(), keys.len());
    }
}
