//! Queries on agreements and modules, as of the last commit.

use alloc::vec::Vec;

use super::{Archive, Place, Verdict};
use crate::{
    address::Address,
    agreement::{Agreement, MemberEvidence, ReadingEvidence, Step, StoredModule},
    codec::{Decode as _, Encode as _},
    commit::Path,
    digest::{BodyId, DIGEST_BYTES, ModuleId, TxId},
    machine::{
        LogEntry,
        execution::ledger::agreements::{self, steps},
    },
    outcome::Outcome,
    tx::{Body, SealedBody},
    units::CommitIndex,
};

impl Archive<'_> {
    /// An agreement. One that has ended stays for 30 days.
    pub fn agreement(&self, id: &BodyId) -> Option<Agreement> {
        self.with_tables(|tables| agreements::agreement(id, tables))
    }

    /// A module. One that has expired stays until a commit returns its bond.
    pub fn module(&self, id: &ModuleId) -> Option<StoredModule> {
        self.with_tables(|tables| agreements::module(id, tables))
    }

    /// At most `limit` agreements after `after`, ascending, that name `account` as a party, an
    /// arbiter, a device or the account of a source.
    pub fn agreements_of(
        &self,
        account: &Address,
        after: Option<BodyId>,
        limit: usize,
    ) -> Vec<BodyId> {
        let ids = agreements::index_of(account).page(after.map(|id| id.0), limit, self.reads());
        ids.into_iter().map(BodyId).collect()
    }

    /// At most `limit` steps of an agreement with their numbers, from number `from` on. The store
    /// has the steps of the stored commits that this node executed.
    pub fn steps(&self, id: &BodyId, from: u64, limit: usize) -> Vec<(u64, Step)> {
        steps::page(id, from, limit, self.reads())
    }

    /// The digest over the steps before the stored step `number`, which commit `index` executed.
    /// `None` if an older program stored the step.
    pub fn history_before(
        &self,
        id: &BodyId,
        number: u64,
        index: CommitIndex,
    ) -> Option<[u8; DIGEST_BYTES]> {
        steps::history_before(id, number, index, self.reads())
    }

    /// Agreement and number of each step of a commit, ascending.
    pub fn steps_in(&self, index: CommitIndex) -> Vec<(BodyId, u64)> {
        steps::of_commit(index, self.reads())
    }

    /// Evidence of the applied reading in transaction `id`, without a chunk. `recent` is a stored
    /// commit after that of the reading. The ledger accepts the evidence for 600 rounds of 50 ms.
    pub fn reading_evidence(&self, id: &TxId, recent: CommitIndex) -> Option<ReadingEvidence> {
        self.evidence_of(id, &self.stored_body(id)?.1, recent)
    }

    /// The same for member `index` of the bundle in transaction `id`.
    pub fn member_evidence(
        &self,
        id: &TxId,
        index: u16,
        recent: CommitIndex,
    ) -> Option<MemberEvidence> {
        let (_, bundle) = self.stored_body(id)?;
        let evidence = self.evidence_of(id, &bundle.member(index)?, recent)?;
        Some(MemberEvidence { opening: bundle.opening(index)?, evidence })
    }

    /// The log entry and the body of a stored transaction.
    pub(super) fn stored_body(&self, id: &TxId) -> Option<(LogEntry, Body)> {
        let entry = self.reads().entry(id)?;
        Some((entry, SealedBody::from_shared(&self.reads().sealed_body(&entry.body)?).ok()?.body))
    }

    fn evidence_of(&self, id: &TxId, body: &Body, recent: CommitIndex) -> Option<ReadingEvidence> {
        let Verdict { place: Place { index, number }, outcome } = self.verdict(id)?;
        body.payload.reading().filter(|_| outcome == Outcome::Applied)?;
        Some(ReadingEvidence {
            body: body.to_bytes().into(),
            tx: *id,
            leaf: number,
            order_path: Path::to(&self.leaves(index)?, usize::try_from(number).ok()?)?,
            record: self.record(index)?,
            recent,
            history_path: self.path(index, recent)?,
            chunk: None,
        })
    }
}
