//! Witness: the evidence that the committee has signed a second history, and the commits that this
//! node has not executed itself.
//!
//! Invariant: only signatures of a quorum start a [`SecondHistory`], and the store keeps it for
//! good.
//!
//! Left out on purpose: comparing (`step/compare`), and the way back, which needs an empty store.

use alloc::{collections::BTreeMap, vec::Vec};

use super::{
    consensus::Signed,
    execution::Archive,
    interface::{Adoption, Records, SecondHistory, StateKey, Tables},
};
use crate::{
    checkpoint::Vote,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    commit::Signer,
    committee::{Author, Committee, VALIDATORS_MAX},
    time::Time,
    units::{CommitIndex, Round},
};

/// The signed votes of both histories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryEvidence {
    /// The discovery.
    pub history: SecondHistory,
    /// Votes for the chain of this node.
    pub own: Vec<Signer>,
    /// Votes for the other chain.
    pub other: Vec<Signer>,
}

/// A history that the operator has given up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AbandonedHistory {
    /// Earlier signatures of another history are known, and raise nothing.
    pub until: Time,
    /// The highest round that this validator has signed there.
    pub signed: Round,
}

#[derive(Debug)]
pub(super) struct Witness {
    pub(super) evidence: Option<HistoryEvidence>,
    /// Whether the node has stopped amid a snapshot, so that its ledger answers no query.
    pub(super) is_ledger_mixed: bool,
    pub(super) adoption: Adoption,
    pub(super) abandoned: AbandonedHistory,
    /// The validators that have voted against the chain of this node, in `dissent_epoch`.
    dissent: BTreeMap<Author, Signer>,
    dissent_epoch: u32,
}

impl Witness {
    /// `lowest` and `last` are the first and the last stored commit.
    pub(super) fn restore(lowest: CommitIndex, last: CommitIndex, tables: &mut Tables<'_>) -> Self {
        let adoption = tables.read_state(StateKey::Adoption).unwrap_or_else(|| {
            // Earlier programs left no trace of the end of a snapshot.
            let last = if lowest > CommitIndex(1) { last } else { CommitIndex::ZERO };
            let adoption = Adoption { last, uncompared: None };
            tables.write_state(StateKey::Adoption, &adoption);
            adoption
        });
        Self {
            evidence: tables.read_state(StateKey::SecondHistory),
            is_ledger_mixed: tables.is_ledger_mixed(),
            adoption,
            abandoned: AbandonedHistory::default(),
            dissent: BTreeMap::new(),
            dissent_epoch: 0,
        }
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.evidence.as_ref().is_some_and(|evidence| evidence.history.is_stopped)
    }

    /// The second history that needs the operator. For a node that goes on, a later epoch ends it,
    /// as it ends a conviction.
    pub(super) fn second_history(&self, epoch: u32) -> Option<SecondHistory> {
        let HistoryEvidence { history, other, .. } = self.evidence.as_ref()?;
        let is_open = history.is_stopped || (history.epoch == epoch && !self.is_abandoned(other));
        is_open.then_some(*history)
    }

    /// Whether these are signatures of the history that the operator has given up.
    pub(super) fn is_abandoned(&self, signers: &[Signer]) -> bool {
        signers.iter().all(|signer| signer.core.time < self.abandoned.until)
    }

    /// Counts a vote against the chain of this node. Returns all such votes once they are a quorum.
    pub(super) fn count_dissent(
        &mut self,
        signer: Signer,
        committee: &Committee,
        epoch: u32,
    ) -> Option<Vec<Signer>> {
        if core::mem::replace(&mut self.dissent_epoch, epoch) != epoch {
            self.dissent.clear();
        }
        self.dissent.insert(signer.core.author, signer);
        let is_quorum = committee.weigh(self.dissent.keys().copied()) >= committee.quorum();
        is_quorum.then(|| self.dissent.values().cloned().collect())
    }

    /// The round that the committee must pass, if it has only `reached` an earlier one.
    pub(super) fn awaited_round(&self, reached: Round) -> Option<Round> {
        let signed = self.abandoned.signed;
        (signed > Round::ZERO && reached <= signed).then_some(signed)
    }
}

impl Tables<'_> {
    /// Whether the stored ledger contains parts of a snapshot, so that no commit can be executed on
    /// it.
    pub(super) fn is_ledger_mixed(&self) -> bool {
        self.state_bytes(StateKey::Syncing).is_some_and(|mark| mark[..] == [1])
    }
}

impl Archive<'_> {
    /// The evidence of a second history.
    pub fn second_history(&self) -> Option<HistoryEvidence> {
        let tables = Tables { pending: &mut Records::default(), store: self.reads() };
        tables.read_state(StateKey::SecondHistory)
    }

    /// The round of the last checkpoint that this node has signed.
    pub fn last_signed_round(&self) -> Option<Round> {
        let tables = Tables { pending: &mut Records::default(), store: self.reads() };
        Signed::last(&tables).map(|signed| signed.reference.round)
    }
}

impl Encode for HistoryEvidence {
    fn encode(&self, out: &mut Vec<u8>) {
        let SecondHistory { commit, seen_at, epoch, is_stopped } = self.history;
        commit.encode(out);
        seen_at.encode(out);
        out.extend_from_slice(&epoch.to_le_bytes());
        out.push(is_stopped.into());
        encode_list(&self.own, out);
        encode_list(&self.other, out);
    }
}

impl Decode for HistoryEvidence {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let history = SecondHistory {
            commit: Vote::decode(reader)?,
            seen_at: Time::decode(reader)?,
            epoch: reader.u32()?,
            is_stopped: reader.flag()?,
        };
        let own = reader.list("own votes", VALIDATORS_MAX)?;
        Ok(Self { history, own, other: reader.list("other votes", VALIDATORS_MAX)? })
    }
}

impl Encode for Adoption {
    fn encode(&self, out: &mut Vec<u8>) {
        self.last.encode(out);
        self.uncompared.unwrap_or_default().encode(out);
    }
}

impl Decode for Adoption {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let last = CommitIndex::decode(reader)?;
        let uncompared = CommitIndex::decode(reader)?;
        Ok(Self { last, uncompared: (uncompared > CommitIndex::ZERO).then_some(uncompared) })
    }
}
