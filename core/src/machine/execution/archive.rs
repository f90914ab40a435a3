//! Archive: queries on committed data, such as records, leaves, accounts, certificates and proofs.
//!
//! Invariant: answers come from the store alone, so any thread may ask. Two answers may belong to
//! different commits, and each one names its commit.
//!
//! Left out on purpose: uncommitted transactions (events), and writing (`chain`, `ledger`).

mod agreements;
mod change_log;
mod counts;
mod devices;
mod epochs;
mod issuers;
mod market;
mod members;
mod state_proof;

use alloc::vec::Vec;
use core::iter;

pub use self::{
    counts::{NoRange, RangeRequest},
    epochs::NoProof,
};
use super::{
    chain::{Leaves, Node, Place, Verdict},
    ledger::{Ledger, address_index, consumed_key},
};
use crate::{
    account::Account,
    address::Address,
    codec::Decode,
    commit::{Certificate, CommitRecord, Evidence, Leaf, Path, mountain},
    digest::{DIGEST_BYTES, TxId},
    machine::{
        consensus::stored_evidence,
        interface::{Reads, Records, Table, Tables},
    },
    object::{Object, ObjectKey},
    proof::{Linked, Proof, Signed},
    trie::TrieProof,
    tx::{CommitRef, SealedBody},
    units::{CommitIndex, Sequence},
};

/// Read access to the committed data of a store.
#[derive(Clone, Copy)]
pub struct Archive<'a>(&'a dyn Reads);

impl<'a> Archive<'a> {
    /// The archive in `reads`.
    pub const fn new(reads: &'a dyn Reads) -> Self {
        Self(reads)
    }

    pub(crate) const fn reads(&self) -> &'a dyn Reads {
        self.0
    }

    /// Reads a record that this code wrote.
    ///
    /// # Panics
    /// If the record does not decode: the checksums of the store passed, so the cause is a bug.
    fn read<T: Decode>(&self, table: Table, key: &[u8]) -> Option<T> {
        let bytes = self.0.record(table, key)?;
        Some(T::from_bytes(&bytes).expect("a stored record decodes"))
    }

    /// A commit record.
    pub fn record(&self, index: CommitIndex) -> Option<CommitRecord> {
        self.read(Table::Commit, &index.0.to_be_bytes())
    }

    /// The leaves of a commit, in order.
    pub fn leaves(&self, index: CommitIndex) -> Option<Vec<Leaf>> {
        self.read::<Leaves>(Table::Leaves, &index.0.to_be_bytes()).map(|leaves| leaves.0)
    }

    /// Position and outcome of an ordered transaction.
    pub fn verdict(&self, id: &TxId) -> Option<Verdict> {
        self.read(Table::Ordered, id.as_bytes())
    }

    /// Position of an ordered transaction.
    pub fn place(&self, id: &TxId) -> Option<Place> {
        self.verdict(id).map(|verdict| verdict.place)
    }

    /// The transaction that used a sequence of `issuer`.
    pub fn consumer(&self, issuer: &Address, sequence: Sequence) -> Option<TxId> {
        self.read(Table::Consumed, &consumed_key(issuer, sequence))
    }

    /// An account as of the last commit.
    pub fn account(&self, address: &Address) -> Option<Account> {
        match self.read(Table::Object, &ObjectKey::account(address).0)? {
            Object::Account(account) => Some(account),
            _ => None,
        }
    }

    /// A ledger object as of the last commit.
    pub fn object(&self, key: &ObjectKey) -> Option<Object> {
        self.read(Table::Object, &key.0)
    }

    /// Proof of a ledger object under the last state root. `None` if the object changed since.
    pub fn prove(&self, key: &ObjectKey) -> Option<TrieProof> {
        let mut pending = Records::default();
        Ledger::prove(key, &Tables { pending: &mut pending, store: self.0 })
    }

    /// The first stored certificate at or after `index`.
    pub fn certificate(&self, index: CommitIndex) -> Option<Certificate> {
        let found = self.0.records(Table::Certificate, &index.0.to_be_bytes(), 1);
        let (_, bytes) = found.first()?;
        Some(Certificate::from_bytes(bytes).expect("a stored certificate decodes"))
    }

    /// The newest stored certificate. `last` is the last commit.
    pub(crate) fn newest_certificate(&self, last: CommitIndex) -> Option<Certificate> {
        // Tables are read upwards, so the search starts ever further below the last commit.
        let distances = iter::successors(Some(1), |far| (*far < last.0).then(|| far * 2));
        let mut starts = distances.map(|far| CommitIndex(last.0.saturating_sub(far)));
        let first = starts.find_map(|from| self.certificate(from));
        iter::successors(first, |one| self.certificate(CommitIndex(one.vote.index.0 + 1))).last()
    }

    /// At most `limit` used sequences of `issuer` from `from` on, ascending, each with the
    /// transaction that used it.
    pub fn history(&self, issuer: &Address, from: Sequence, limit: usize) -> Vec<(Sequence, TxId)> {
        let found = self.0.records(Table::Consumed, &consumed_key(issuer, from), limit);
        let own = found.into_iter().map_while(|(key, id)| {
            let sequence = key.strip_prefix(issuer.first_key().as_bytes())?;
            let sequence = u64::from_be_bytes(sequence.try_into().ok()?);
            let id = TxId::from_bytes(&id).expect("a stored transaction id decodes");
            Some((Sequence(sequence), id))
        });
        own.collect()
    }

    /// At most `limit` applied transfers to `account` from `from` on, in ledger order, while their
    /// commits are stored.
    pub fn received(&self, account: &Address, from: Place, limit: usize) -> Vec<(Place, TxId)> {
        address_index::page(Table::Received, account, from, limit, self.0)
    }

    /// Proof that transaction `id` was ordered, which needs no trust in this node. It includes the
    /// seal, the key and the record of the beacon if they are stored. `newest` is the newest
    /// certificate, which may not be stored. `None` while no certificate covers the commit.
    pub fn proof(&self, id: &TxId, newest: Option<&Certificate>) -> Option<Proof> {
        let index = self.place(id)?.index;
        let newest = newest.filter(|certificate| certificate.vote.index >= index).cloned();
        self.certificate(index).into_iter().chain(newest).find_map(|one| self.proof_under(id, one))
    }

    /// The proof with a certificate at or after the commit of the transaction.
    fn proof_under(&self, id: &TxId, certificate: Certificate) -> Option<Proof> {
        let Verdict { place: Place { index, number }, outcome } = self.verdict(id)?;
        let record = self.record(index)?;
        let leaves = self.leaves(index)?;
        let number_here = usize::try_from(number).ok()?;
        // A certificate may be ahead of the commits that this node executed.
        let certified = self
            .record(certificate.vote.index)
            .filter(|record| record.vote() == certificate.vote)?;
        let path = |from| self.path(from, certified.index);
        let entry = self.0.entry(id)?;
        let SealedBody { body, seal } =
            SealedBody::from_bytes(&self.0.sealed_body(&entry.body)?).ok()?;
        let beacon = body.beacon.index;
        let beacon = if body.beacon == CommitRef::NONE || beacon >= index {
            None
        } else {
            self.record(beacon).zip(path(beacon)).map(|(record, path)| Linked { record, path })
        };
        let key = if seal.key.is_some() { None } else { self.0.key(&body.signing_key()) };
        let later = if certified.index == index {
            None
        } else {
            Some(Linked { path: path(index)?, record: certified.clone() })
        };
        Some(Proof {
            attachment: entry.attachment,
            body,
            signed: Some(Signed { seal, key }),
            outcome,
            leaf: number,
            path: Path::to(&leaves, number_here)?,
            record,
            later,
            certificate,
            beacon,
        })
    }

    /// The path from a commit to the history root in the record of a later one.
    pub fn path(&self, index: CommitIndex, later: CommitIndex) -> Option<Path> {
        mountain::path(index, later, |at, of| self.mountain(at, of))
    }

    /// A node of the Merkle mountain range over commits.
    pub fn mountain(&self, height: u8, number: u64) -> Option<[u8; DIGEST_BYTES]> {
        self.read::<Node>(Table::Mountain, &Node::key(height, number)).map(|node| node.0)
    }

    /// Evidence against validators that signed contradicting statements.
    pub fn evidence(&self) -> Vec<Evidence> {
        stored_evidence(self.0)
    }
}
