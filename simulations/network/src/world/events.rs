//! Events reported by a node, over all its restarts: the input of the checkers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use weft_core::{
    address::Address,
    commit::{Certificate, CommitRecord, Leaf},
    digest::{BodyId, NodeId, TxId},
    machine::{DropReason, Fault, RecoveryRefusal, SubmitRefusal},
    time::Time,
    units::{CommitIndex, Sequence},
};

/// A commit, as reported by a node.
#[derive(Clone, Debug)]
pub struct Commit {
    /// Time of the report, in world time.
    pub at: Time,
    /// The commit record.
    pub record: Arc<CommitRecord>,
    /// Ordered transactions, in order.
    pub leaves: Arc<[Leaf]>,
}

/// The body of an acknowledged transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AcknowledgedBody {
    pub(crate) id: BodyId,
    pub(crate) issuer: Address,
    pub(crate) sequence: Sequence,
}

/// All events reported by a node.
#[derive(Debug, Default)]
pub struct NodeEvents {
    /// Acknowledged local submissions.
    pub acknowledged: BTreeSet<TxId>,
    /// The body of each acknowledged transaction.
    pub(crate) bodies: BTreeMap<TxId, AcknowledgedBody>,
    /// The cause of the last refused local submission.
    pub last_refusal: Option<SubmitRefusal>,
    /// Bytes of transactions that arrived from peers and were attached.
    pub fetched: u64,
    /// Faults of peers.
    pub blamed: BTreeMap<NodeId, Vec<Fault>>,
    /// Disconnected or rejected peers, with the reason.
    pub dropped: Vec<(NodeId, DropReason)>,
    /// Commits, in order of their reports.
    pub commits: Vec<Commit>,
    /// Attachments that can no longer be ordered.
    pub stale: Vec<TxId>,
    /// Safety alarms.
    pub alarms: Vec<String>,
    /// Validators with evidence against them.
    pub convicted: BTreeSet<NodeId>,
    /// Number of certified commits.
    pub certified: u64,
    /// The certificate of the highest certified commit, by the epoch of its signers.
    pub certificates: BTreeMap<u32, Arc<Certificate>>,
    /// Entered epochs, each with the world time.
    pub epochs: Vec<(u32, Time)>,
    /// The unsupported protocol version that stopped the node, until its next start.
    pub unsupported: Option<u16>,
    /// Results of recovery commands.
    pub recoveries: Vec<Result<(), RecoveryRefusal>>,
    /// Number of failed reads, in steps or at starts.
    pub failed_reads: u64,
}

impl NodeEvents {
    pub(crate) fn note_certificate(&mut self, new: Arc<Certificate>) {
        let highest = self.certificates.entry(new.epoch()).or_insert_with(|| new.clone());
        if highest.vote.index <= new.vote.index {
            *highest = new;
        }
    }

    /// The bodies with a settled outcome, each with the commit of that outcome.
    pub(crate) fn settled(&self) -> impl Iterator<Item = (BodyId, CommitIndex)> {
        self.commits.iter().flat_map(|commit| {
            let settled = commit.leaves.iter().filter(|leaf| !leaf.outcome.is_void());
            settled.map(|leaf| (leaf.body, commit.record.index))
        })
    }

    /// Whether all commits were reported: the node never started from a snapshot.
    pub(crate) fn is_whole(&self) -> bool {
        let last = self.commits.last().map_or(0, |last| last.record.index.0);
        last == self.commits.len() as u64
    }
}
