//! Page reader: collects commits and transactions from the store, up to the size of a page.

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

use weft_core::{
    authenticity::Authentic,
    codec::{Decode as _, Encode as _},
    commit::{Certificate, CommitRecord, Leaf},
    digest::KeyId,
    machine::Archive,
    outcome::Outcome,
    proof::Linked,
    tx::{Body, CommitRef, SealedBody},
    units::CommitIndex,
};
use weft_formats::{
    CommitClock, final_keys,
    history::{
        Beacons, CertifiedCommit, CommitLink, HistoryCommit, HistoryPage, HistoryPosition,
        HistoryTransaction,
    },
};
use weft_storage::Store;

use crate::pipeline::indexer::confirmation_time;

/// Size at which a page takes no further transaction or commit, in bytes.
const PAGE_BYTES: usize = 4 << 20;

/// Upper bounds of the size of a commit and of a transaction without their lists, in bytes. They
/// keep each list of a page below 65,536 items.
const COMMIT_BYTES: usize = 256;
const TRANSACTION_BYTES: usize = 384;

/// Maximum number of beacons per commit. Proofs with a further beacon have no lower time bound.
const BEACONS_MAX: usize = 64;

/// Selection of a page.
pub(super) struct PageRequest {
    pub(super) after: Option<HistoryPosition>,
    /// Newest commit that is certified and executed.
    pub(super) last: CommitIndex,
    pub(super) proofs: bool,
    /// Certificate for the commits after the newest stored one.
    pub(super) newest: Option<Arc<Certificate>>,
}

/// Reason why the node has no page.
#[derive(Debug, thiserror::Error)]
pub(super) enum PageError {
    #[error(
        "commit {wanted} is pruned, and the oldest stored one is {lowest}; ask an archive node"
    )]
    Pruned { wanted: CommitIndex, lowest: CommitIndex },
    #[error("the store lacks data of commit {0}; ask another node")]
    Missing(CommitIndex),
}

impl PageRequest {
    pub(super) fn read(&self, store: &dyn Store) -> Result<HistoryPage, PageError> {
        let archive = Archive::new(store);
        loop {
            let oldest = HistoryPosition::new(archive.lowest(), 0);
            let first = HistoryPosition::new(CommitIndex(1), 0);
            let from = self.after.map_or(oldest, |after| after.next().max(first));
            let (page, keys) = Default::default();
            let reader = PageReader { request: self, store, page, keys, bytes: 0 };
            match reader.require_stored(from.commit()).and_then(|()| reader.read(from)) {
                Err(PageError::Pruned { .. }) if self.after.is_none() => {}
                read => return read,
            }
        }
    }
}

struct PageReader<'a> {
    request: &'a PageRequest,
    store: &'a dyn Store,
    page: HistoryPage,
    /// Ids of the keys in the page.
    keys: HashSet<KeyId>,
    bytes: usize,
}

impl PageReader<'_> {
    fn read(mut self, mut from: HistoryPosition) -> Result<HistoryPage, PageError> {
        while from.commit() <= self.request.last && self.bytes < PAGE_BYTES {
            let index = from.commit();
            let record = Archive::new(self.store).record(index).ok_or(PageError::Missing(index));
            let commit = record.and_then(|record| self.read_commit(record, from.leaf()));
            // Pruning can remove a commit during its reads. A check of the whole page would never
            // pass at a node that prunes more often than it reads a page.
            match self.require_stored(index) {
                Err(_) if !self.page.commits.is_empty() => break,
                stored => stored?,
            }
            let Some(commit) = commit? else { break };
            from = commit.last().next();
            if commit.first_leaf == 0 || !commit.transactions.is_empty() {
                self.page.commits.push(commit);
            }
        }
        Ok(HistoryPage { more: self.bytes >= PAGE_BYTES, ..self.page })
    }

    fn require_stored(&self, wanted: CommitIndex) -> Result<(), PageError> {
        let lowest = Archive::new(self.store).lowest();
        if wanted < lowest { Err(PageError::Pruned { wanted, lowest }) } else { Ok(()) }
    }

    /// `None` if the commit needs a certificate or a confirmation time that does not exist yet.
    fn read_commit(
        &mut self,
        record: CommitRecord,
        first_leaf: u32,
    ) -> Result<Option<HistoryCommit>, PageError> {
        self.bytes += COMMIT_BYTES;
        let confirmed = None;
        let link = None;
        let transactions = Vec::new();
        let mut commit = HistoryCommit { record, confirmed, first_leaf, link, transactions };
        if commit.record.leaves == 0 {
            return Ok(Some(commit));
        }
        let index = commit.record.index;
        let leaves = Archive::new(self.store).leaves(index).ok_or(PageError::Missing(index))?;
        commit.confirmed = confirmation_time(self.store, &commit.record);
        for leaf in leaves.iter().skip(first_leaf as usize) {
            if !self.has_room(&commit) {
                break;
            }
            self.add(&mut commit, self.read_transaction(leaf, index)?);
        }
        if commit.confirmed.is_none() && needs_confirmation(&commit) {
            return Ok(None);
        }
        if self.request.proofs && first_leaf == 0 {
            let Some(link) = self.link(&commit, &leaves) else { return Ok(None) };
            commit.link = Some(link);
        }
        Ok(Some(commit))
    }

    const fn has_room(&self, commit: &HistoryCommit) -> bool {
        self.bytes < PAGE_BYTES || commit.transactions.is_empty()
    }

    /// Adds a transaction to its commit, and the key of its seal to the page.
    fn add(&mut self, commit: &mut HistoryCommit, found: HistoryTransaction) {
        self.bytes += TRANSACTION_BYTES * found.projected_count() + found.to_bytes().len();
        if let (Some(body), Some((_, seal))) = (&found.body, &found.sealed)
            && seal.key.is_none()
            && self.keys.insert(body.signing_key())
        {
            let key = self.store.key(&body.signing_key());
            self.bytes += key.as_ref().map_or(0, |key| key.as_bytes().len());
            self.page.keys.extend(key);
        }
        commit.transactions.push(found);
    }

    /// Fails if the store lacks a transaction that took effect.
    fn read_transaction(
        &self,
        leaf: &Leaf,
        commit: CommitIndex,
    ) -> Result<HistoryTransaction, PageError> {
        let Some(SealedBody { body, seal }) = self.read_body(leaf) else {
            let bare = HistoryTransaction { leaf: *leaf, body: None, sealed: None };
            let is_needed = leaf.outcome == Outcome::Applied;
            return if is_needed { Err(PageError::Missing(commit)) } else { Ok(bare) };
        };
        let entry = self.request.proofs.then(|| self.store.entry(&leaf.tx)).flatten();
        let sealed = entry.map(|entry| (entry.attachment, seal));
        Ok(HistoryTransaction { leaf: *leaf, body: Some(body), sealed })
    }

    /// `None` for a foreign body.
    fn read_body(&self, leaf: &Leaf) -> Option<SealedBody> {
        let bytes = self.store.sealed_body(&leaf.body)?;
        // A copy, because shared bytes would keep the seal and its block of the store in memory.
        let sealed = SealedBody::from_bytes(&bytes).ok()?;
        Authentic::executed(&sealed.body, leaf.outcome)?;
        Some(sealed)
    }

    /// Links a commit to the first certificate that covers the commit.
    fn link(&mut self, commit: &HistoryCommit, leaves: &[Leaf]) -> Option<CommitLink> {
        let archive = Archive::new(self.store);
        let index = commit.record.index;
        let certified = self.certify(index)?;
        let unread = leaves.iter().skip(commit.transactions.len());
        let unread = unread.filter_map(|leaf| Some(self.read_body(leaf)?.body.beacon));
        let read = commit.transactions.iter().filter_map(|one| Some(one.body.as_ref()?.beacon));
        let named = read.chain(unread).filter(|one| *one != CommitRef::NONE && one.index < index);
        let named = BTreeSet::from_iter(named.map(|beacon| beacon.index));
        let linked = |beacon| {
            Some(Linked { record: archive.record(beacon)?, path: archive.path(beacon, certified)? })
        };
        let beacons = named.into_iter().rev().take(BEACONS_MAX).filter_map(linked).collect();
        let path =
            if certified == index { Default::default() } else { archive.path(index, certified)? };
        let link = CommitLink { certified, path, beacons: Beacons(beacons) };
        self.bytes += link.to_bytes().len();
        Some(link)
    }

    /// Returns a certified commit of the page at or after `index`, and adds one if necessary.
    fn certify(&mut self, index: CommitIndex) -> Option<CommitIndex> {
        let known = self.page.certified.last().map(|last| last.record.index);
        if let Some(known) = known.filter(|known| *known >= index) {
            return Some(known);
        }
        let archive = Archive::new(self.store);
        let newest = self.request.newest.as_deref().filter(|one| one.vote.index >= index).cloned();
        // A stored certificate can be ahead of the commits that this node executed.
        let certified = archive.certificate(index).into_iter().chain(newest).find_map(|one| {
            let record = archive.record(one.vote.index).filter(|it| it.vote() == one.vote)?;
            Some(CertifiedCommit { record, certificate: one })
        })?;
        let index = certified.record.index;
        self.bytes += certified.to_bytes().len();
        self.page.certified.push(certified);
        Some(index)
    }
}

/// Whether the time of a reading depends on the confirmation time of its commit.
fn needs_confirmation(commit: &HistoryCommit) -> bool {
    let clock = CommitClock { committed: commit.record.time, confirmed: &|| None };
    let bodies = commit.transactions.iter().filter_map(|one| one.body.as_ref());
    bodies.flat_map(Body::readings).any(|one| final_keys(one.data, one.time, clock).is_none())
}
