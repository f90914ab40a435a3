//! Archive: queries on committed data, such as records, leaves, accounts, certificates and proofs.
//!
//! The modules below have the queries on agreements, counts, devices, epochs and the market.
//!
//! Invariant: answers come from the store alone, so any thread may ask. Two answers may belong to
//! different commits, and each one names its commit.
//!
//! Left out on purpose: uncommitted transactions (events), and writing (`chain`, `ledger`).

mod agreements;
mod counts;
mod devices;
mod epochs;
mod market;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::iter;

use bytes::Bytes;

use super::chain::{Leaves, Node, Place, Verdict};
use super::ledger::{Ledger, address_index, consumed_key};
use crate::account::Account;
use crate::address::Address;
use crate::authenticity::Authentic;
use crate::codec::Decode;
use crate::commit::{Certificate, CommitRecord, Evidence, Leaf, Path, mountain};
use crate::digest::{BodyId, DIGEST_BYTES, KeyId, TxId};
use crate::epoch::NetworkConfig;
use crate::machine::consensus::stored_evidence;
use crate::machine::execution::ledger::change_log::{LoggedCommits, ids};
use crate::machine::interface::{Reads, Records, StateKey, Table, Tables};
use crate::object::{Object, ObjectKey};
use crate::outcome::Outcome;
use crate::proof::{Linked, Proof, Signed};
use crate::state_proof::{ObjectProof, StateProof};
use crate::statement::CommitEntries;
use crate::time::Time;
use crate::trie::TrieProof;
use crate::tx::{Body, CommitRef, SealedBody};
use crate::units::{CommitIndex, Sequence};

pub use self::{
    counts::{NoRange, RangeRequest},
    epochs::NoProof,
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

impl Archive<'_> {
    /// Whether the network admits all bodies of `account` at the ledger time `now` under `config`.
    pub fn is_member(&self, account: &Address, config: &NetworkConfig, now: Time) -> bool {
        config.members.is_none()
            || self.with_tables(|tables| Ledger::admits_account(account, config, now, tables))
    }

    /// Whether the network admits a body, by the outcomes of its `attachments`. Until the ledger
    /// has checked one attachment, the members at the ledger time `now` under `config` decide.
    pub fn admits(
        &self,
        body: &Body,
        attachments: &[TxId],
        config: &NetworkConfig,
        now: Time,
    ) -> bool {
        // Read first: a commit between the reads can execute the body and end the membership.
        let is_admitted = config.members.is_none()
            || self.with_tables(|tables| Ledger::admits(body, config, now, tables));
        let outcomes = attachments.iter().filter_map(|id| Some(self.verdict(id)?.outcome));
        let checked = outcomes.filter(|outcome| !outcome.is_void() && *outcome != Outcome::BadKey);
        // The attachment that used the sequence decides.
        let decisive = checked.min_by_key(|outcome| !outcome.consumes_sequence());
        decisive.map_or(is_admitted, |outcome| {
            !matches!(outcome, Outcome::NotMember | Outcome::NotMemberFinal)
        })
    }

    /// Checks a body by the outcomes of its `attachments`. Until the ledger has checked the key of
    /// one attachment, the key in force decides.
    pub fn authenticate<'b>(&self, body: &'b Body, attachments: &[TxId]) -> Option<Authentic<'b>> {
        // Read first: a commit between the reads can execute the body and replace its key.
        let account = self.account(&body.issuer);
        let outcomes = self.outcomes(attachments);
        let is_refused = outcomes.contains(&Outcome::BadKey);
        let executed = outcomes.into_iter().find_map(|outcome| Authentic::executed(body, outcome));
        executed.or_else(|| Authentic::under(body, account.as_ref()).filter(|_| !is_refused))
    }

    /// Whether the ledger refers to the key `id` for an account that has used a sequence: as its
    /// first key, its key in force, or the key of the disabled device. A node takes no other key
    /// from a client, so each stored key has cost a transaction.
    pub fn refers_to_key(&self, address: &Address, id: &KeyId) -> bool {
        self.account(address).is_some_and(|account| {
            !account.next().registers()
                && ([address.first_key(), account.key_in_force(address)].contains(id)
                    || self.device(address).is_some_and(|device| device.key == Some(*id)))
        })
    }

    /// Whether the ledger needs the key `id`, and this node has not fetched it yet.
    pub fn lacks_key(&self, id: &KeyId) -> bool {
        self.0.record(Table::State, &StateKey::missing_key(id).to_bytes()).is_some()
    }

    /// Whether the newest registration of an account has a settled outcome that used no sequence.
    /// Later bodies then have no effect, and the issuer starts again with sequence 0.
    pub fn is_registration_refused(&self, issuer: &Address) -> bool {
        let outcomes = self.outcomes(&self.0.registration_attachments(issuer));
        outcomes.iter().any(|outcome| matches!(outcome, Outcome::NotMember | Outcome::Expired))
            && !outcomes.iter().any(|outcome| outcome.consumes_sequence())
    }

    /// Proof of 1 to [`StateProof::OBJECTS_MAX`] objects under the newest state root that
    /// `certificate` covers. `None` if an object is missing, or if the store has a later root or a
    /// later version of an object: a later certificate then gives a proof.
    pub fn state_proof(
        &self,
        keys: &BTreeSet<ObjectKey>,
        certificate: &Certificate,
    ) -> Option<StateProof> {
        self.state_proof_with(keys, certificate, |key| self.object(key).zip(self.prove(key)))
    }

    /// The first commit from which this node has all entries and changed offers. `last` is a commit
    /// that the node has executed.
    pub fn logged_from(&self, last: CommitIndex) -> CommitIndex {
        let logged = self.read::<LoggedCommits>(Table::State, &StateKey::ChangeLog.to_bytes());
        let first = logged.filter(|logged| logged.last >= last).map(|logged| logged.first);
        first.unwrap_or(CommitIndex(last.0 + 1)).max(self.lowest())
    }

    /// The entries of `account` in at most `limit` commits from `from` on, ascending.
    pub fn entries(
        &self,
        account: &Address,
        from: CommitIndex,
        limit: usize,
    ) -> Vec<(CommitIndex, CommitEntries)> {
        let decode = |bytes: &[u8]| CommitEntries::from_bytes(bytes).expect("entries decode");
        let found = self.by_commit(StateKey::Entries(*account, from), limit);
        found.iter().map(|(index, bytes)| (*index, decode(bytes))).collect()
    }

    /// The offers that were listed, updated or removed in at most `limit` commits from `from` on.
    pub fn changed_offers(
        &self,
        from: CommitIndex,
        limit: usize,
    ) -> Vec<(CommitIndex, Vec<BodyId>)> {
        let found = self.by_commit(StateKey::ChangedOffers(from), limit);
        found.iter().map(|(index, list)| (*index, ids(list).map(BodyId).collect())).collect()
    }

    fn outcomes(&self, attachments: &[TxId]) -> Vec<Outcome> {
        attachments.iter().filter_map(|id| Some(self.verdict(id)?.outcome)).collect()
    }

    /// The same, with the values and paths that `prove` finds.
    fn state_proof_with(
        &self,
        keys: &BTreeSet<ObjectKey>,
        certificate: &Certificate,
        prove: impl Fn(&ObjectKey) -> Option<(Object, TrieProof)>,
    ) -> Option<StateProof> {
        if !(1..=StateProof::OBJECTS_MAX).contains(&keys.len()) {
            return None;
        }
        let certified = self.record(certificate.vote.index);
        let certified = certified.filter(|record| record.vote() == certificate.vote)?;
        // The search ends within one interval of state roots.
        let mut earlier =
            (1..=certified.index.0).rev().map_while(|at| self.record(CommitIndex(at)));
        let record = earlier.find(|record| record.state_root.is_some())?;
        let prove = |key: &ObjectKey| {
            let (object, path) = prove(key)?;
            Some(ObjectProof { key: *key, object, path }).filter(|proof| proof.leads_to(&record))
        };
        let objects = keys.iter().map(prove).collect::<Option<Vec<_>>>()?;
        let later = if record.index == certified.index {
            None
        } else {
            Some(Linked { path: self.path(record.index, certified.index)?, record: certified })
        };
        Some(StateProof { record, later, certificate: certificate.clone(), objects })
    }

    /// The records whose keys differ from `first` only by a later commit at their end.
    fn by_commit(&self, first: StateKey, limit: usize) -> Vec<(CommitIndex, Bytes)> {
        let first = first.to_bytes();
        let (prefix, _) = first.split_last_chunk::<8>().expect("the key ends with a commit");
        let found = self.0.records(Table::State, &first, limit).into_iter();
        let own = found.map_while(|(key, value)| {
            let index = key.strip_prefix(prefix)?.try_into().ok()?;
            Some((CommitIndex(u64::from_be_bytes(index)), value))
        });
        own.collect()
    }
}
