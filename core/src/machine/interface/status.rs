//! Status of a machine: a summary for queries, which do not reach the machine itself.
//!
//! The summary includes the reports of peers about a committee recovery that this node lacks, and
//! the findings of the witness about a second history.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::EpochStatus;
use crate::checkpoint::Vote;
use crate::committee::Author;
use crate::digest::{CommitId, NodeId, TxId};
use crate::time::{Span, Time};
use crate::tx::CommitRef;
use crate::units::{CommitIndex, Position, Round};

/// Summary of a machine.
#[derive(Clone, Debug)]
pub struct Status {
    /// The current epoch.
    pub epoch: EpochStatus,
    /// The position of the next transaction: the number of attached ones.
    pub next: Position,
    /// Tips for new transactions: a uniform sample in random order.
    pub tips: Vec<TxId>,
    /// Number of tips.
    pub tip_count: usize,
    /// The anchor of new attachments.
    pub anchor: CommitRef,
    /// Id and time of the last commit.
    pub committed: (CommitId, Time),
    /// The last certified commit that this node knows.
    pub certified: CommitIndex,
    /// The highest round with a quorum of accepted checkpoints.
    pub round: Round,
    /// The highest round that an honest validator has reached, as far as received checkpoints show
    /// since the start.
    pub heard: Option<Round>,
    /// Attached transactions that are not ordered.
    pub unordered: usize,
    /// Progress of state sync. `None` if the node is up to date.
    pub sync: Option<SyncStatus>,
    /// The lowest commit that is kept.
    pub lowest: CommitIndex,
    /// Whether this node signs checkpoints.
    pub signing: Signing,
    /// The round from which an observer signs again. `None` until validators of weight Q have told
    /// their round.
    pub signs_from: Option<Round>,
    /// Validators against which this node has evidence, ascending.
    pub convicted: Vec<Author>,
    /// Transactions in the live DAG.
    pub live_count: usize,
    /// Their bytes.
    pub live_bytes: u64,
    /// Transactions that wait for a parent.
    pub waiting_count: usize,
    /// Their bytes.
    pub waiting_bytes: u64,
    /// Transactions in the admission queue.
    pub queued_count: usize,
    /// Their bytes.
    pub queued_bytes: u64,
    /// Transactions that the full admission queue rejected since the start.
    pub rejected_count: u64,
    /// Missing transactions and keys.
    pub wanted: usize,
    /// Whether missing ancestors are being fetched.
    pub fetching: bool,
    /// Connected peers.
    pub peers: Vec<PeerStatus>,
    /// Addresses in the address book.
    pub known_addresses: usize,
}

/// Summary of a connected peer.
#[derive(Clone, Debug)]
pub struct PeerStatus {
    /// Its id.
    pub id: NodeId,
    /// The address at which it accepts connections, if known.
    pub address: Option<SocketAddr>,
    /// Whether the operator configured it.
    pub fixed: bool,
    /// Whether it gets transactions as bytes, not as announcements.
    pub eager: bool,
    /// Fault points. At 1,000 it is disconnected.
    pub blame: u64,
}

/// Whether a node signs checkpoints, for queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signing {
    /// Not a validator.
    Follower,
    /// Asks the other validators for its last checkpoint.
    Asking {
        /// The weight of those that answered, itself counted.
        answered: u64,
        /// The weight that must answer.
        quorum: u64,
    },
    /// The node signs.
    Active,
    /// The disk lacks own checkpoints. The node signs again in later rounds: see
    /// [`Status::signs_from`].
    Observer,
    /// Stopped signing after a consensus safety violation.
    Alarmed,
}

/// Progress of state sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncStatus {
    /// The method.
    pub by: By,
    /// The first commit.
    pub from: CommitIndex,
    /// The last applied commit.
    pub at: CommitIndex,
    /// The target commit.
    pub to: CommitIndex,
    /// Missing parts of the ledger, of 256.
    pub parts: usize,
    /// Its start.
    pub since: Time,
    /// The condition of the next step.
    pub waits_for: WaitsFor,
}

impl SyncStatus {
    /// Average number of commits applied per second until `now`.
    pub fn commits_per_second(&self, now: Time) -> u64 {
        let commits = self.at.0.saturating_sub(self.from.0);
        commits.saturating_mul(1_000) / now.since(self.since).as_millis().max(1)
    }
}

/// Condition of the next step of state sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitsFor {
    /// A peer that offers a snapshot.
    Offer,
    /// A peer that keeps commits from this one on.
    Commits(CommitIndex),
    /// A peer that keeps the snapshot of this commit.
    Snapshot(CommitIndex),
    /// Answers in flight.
    Answers,
    /// The last writes.
    Disk,
}

/// Method of state sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum By {
    /// This node executes every commit.
    Commits,
    /// The ledger is fetched as a snapshot.
    Snapshot,
}

/// The state of local submissions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubmissionStatus {
    /// Number of acknowledged bodies without a settled outcome.
    pub open_bodies: usize,
    /// Whether the node refuses submissions so far, because its store was empty or can be old.
    pub is_joining: bool,
    /// Whether the node signs nothing, because it could start a second chain.
    pub lacks_chain: bool,
    /// Number of public keys that the ledger needs and the store lacks.
    pub missing_keys: u64,
    /// The findings about the history of the network.
    pub witness: WitnessStatus,
    /// A configured peer whose report the validator needs before it signs.
    pub awaited_peer: Option<NodeId>,
    /// A commit of a configured peer that the validator must reach before it signs.
    pub awaited_commit: Option<CommitIndex>,
    /// Whether the validator is a quorum alone, and signs again only in a new epoch.
    pub awaits_epoch: bool,
    /// Whether the store of a site is a copy, and later commits can still make it a quorum alone.
    pub awaits_role: bool,
    /// Whether the validator needs commits or a snapshot that no member supplies.
    pub is_stranded: bool,
    /// Whether the awaited peers are the members of a network of sites.
    pub has_members: bool,
    /// The effect of a rest on the ledger time.
    pub rest: RestStatus,
}

/// The effect of a rest on the ledger time. The default is that of a node that never rests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RestStatus {
    /// Whether the node rests, or still makes the rounds that bring the ledger time up to date.
    pub is_time_old: bool,
    /// Time since the round that has dated the last commit, by the steady clock of this node.
    pub time_lag: Span,
}

/// State of the check for a committee recovery that this node has missed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SplitStatus {
    /// Reports that the operator has not answered, ascending by reporter.
    pub reports: Vec<RecoveryReport>,
    /// Whether the validator has returned from an outage, and asks the others before it signs.
    pub is_asking: bool,
    /// Whether the validator signs nothing, because the reporters weigh more than f.
    pub has_stopped: bool,
}

/// Statement of a peer that an epoch began with a recovery file. Any peer can invent one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryReport {
    /// The peer.
    pub reporter: NodeId,
    /// The epoch that the file starts.
    pub epoch: u32,
    /// The last commit before that epoch.
    pub last: CommitIndex,
    /// The id of the file.
    pub file: [u8; 32],
    /// Whether a validator or a configured peer reported while this validator returned from an
    /// outage. The node is then not ready until its operator answers.
    pub awaits_operator: bool,
}

impl SplitStatus {
    /// Whether a report makes the node unready.
    pub fn awaits_operator(&self) -> bool {
        self.reports.iter().any(|report| report.awaits_operator)
    }
}

/// The discovery of a history that contradicts the chain of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecondHistory {
    /// A commit of this node that the other history lacks, or does not continue.
    pub commit: Vote,
    /// The time of the discovery.
    pub seen_at: Time,
    /// The epoch of this node at that time.
    pub epoch: u32,
    /// Whether the node has stopped. A validator goes on if its own history is the one that
    /// grows.
    pub is_stopped: bool,
}

/// The commits that came with snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Adoption {
    /// This node has executed each commit after this one.
    pub last: CommitIndex,
    /// The last commit before a snapshot that no peer could link to it.
    pub uncompared: Option<CommitIndex>,
}

/// The findings of a node about the history of its network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WitnessStatus {
    /// The second history, unless the operator has accepted it.
    pub second_history: Option<SecondHistory>,
    /// Whether the convicted validators weigh more than the committee tolerates.
    pub has_too_many_faults: bool,
    /// The commits that came with snapshots.
    pub adoption: Adoption,
    /// A round of an abandoned history, which the committee must pass before this validator signs.
    pub awaited_round: Option<Round>,
}
