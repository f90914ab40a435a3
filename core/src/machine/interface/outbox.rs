//! Outputs of the machine: writes, messages and events.
//!
//! The caller handles them in this order after a group of inputs: first the writes, as one atomic
//! batch, then the messages, then the events. Invariant: no message and no event depends on a write
//! that a crash can undo. So the batch is synced to disk first if [`Outbox::durable`] is set.

use alloc::{string::String, sync::Arc, vec::Vec};

use super::{Epoch, Fault, Records, RecoveryRefusal, RequestId, Source, Ticket};
use crate::{
    admit::Verified,
    commit::{Certificate, CommitRecord, Leaf},
    committee::Author,
    digest::{KeyId, NodeId, TxId},
    keys::PublicKey,
    message::{Message, PeerAddress},
    time::{Span, Time},
    units::{CommitIndex, Position, Round},
};

/// Work that the machine hands to its caller.
#[derive(Debug, Default)]
pub struct Outbox {
    /// One atomic batch.
    pub writes: Batch,
    /// Whether the batch must be synced to disk before messages and events: for local submissions,
    /// own signatures and commits. Everything else can be fetched from peers again.
    pub durable: bool,
    /// Messages to the network, after the writes.
    pub messages: Vec<ToNet>,
    /// Events for subscribers, after the messages.
    pub events: Vec<Event>,
}

impl Outbox {
    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.messages.is_empty() && self.events.is_empty()
    }

    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.messages.push(ToNet::Send { to, message });
    }

    pub(crate) fn ask(&mut self, to: NodeId, id: RequestId, message: Message) {
        self.messages.push(ToNet::Ask { to, ticket: id.into(), message });
    }

    pub(crate) fn answer(&mut self, to: NodeId, ticket: Ticket, parts: Vec<Message>) {
        self.messages.push(ToNet::Answer { to, ticket, parts });
    }
}

/// One atomic batch of writes.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// Attached transactions, parents before children, with positions without a gap.
    pub attached: Vec<Attached>,
    /// New keys.
    pub keys: Vec<PublicKey>,
    /// The whole address book, if it changed.
    pub addresses: Option<Vec<PeerAddress>>,
    /// Records of consensus and ledger.
    pub records: Records,
    /// Transactions below this position are deleted. The value never decreases, and is at most the
    /// position of the first transaction in [`Self::attached`].
    pub drop_below: Option<Position>,
}

impl Batch {
    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.attached.is_empty()
            && self.keys.is_empty()
            && self.addresses.is_none()
            && self.records.is_empty()
            && self.drop_below.is_none()
    }
}

/// An attached transaction.
#[derive(Clone, Debug)]
pub struct Attached {
    /// Its position in the log of this node.
    pub position: Position,
    /// Whether this is the first attachment of its body, so that the body is new too.
    pub first_of_body: bool,
    /// Whether it was submitted to this node, which acknowledges it.
    pub is_own: bool,
    /// The transaction.
    pub tx: Arc<Verified>,
}

/// An action on the network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToNet {
    /// Send a message that needs no answer.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// Send a request. Its end is an [`Input::Answered`](super::Input::Answered).
    Ask {
        /// The receiver.
        to: NodeId,
        /// Id of the request.
        ticket: Ticket,
        /// The request.
        message: Message,
    },
    /// Answer a request and close its stream.
    Answer {
        /// The peer that sent it.
        to: NodeId,
        /// The request.
        ticket: Ticket,
        /// The messages of the answer, in order.
        parts: Vec<Message>,
    },
    /// Pause or resume reading gossip from a peer. Nothing is lost. A new connection is not paused.
    Hold {
        /// The peer.
        peer: NodeId,
        /// Whether reading is paused.
        waits: bool,
    },
    /// Open a connection.
    Dial(PeerAddress),
    /// Close a connection.
    Drop {
        /// The peer.
        peer: NodeId,
        /// The reason.
        reason: DropReason,
    },
}

/// Reason why the machine closes a connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DropReason {
    /// The peer committed too many faults.
    #[error("disconnected for misbehaviour: {0}")]
    Misbehaved(Fault),
    /// The peer is banned for an earlier fault, or the network admits only the nodes of members.
    #[error("refused: this peer is banned for recent misbehaviour, or lacks a required membership")]
    Banned,
    /// The limit of connections is reached.
    #[error("refused: this node already has {limit} peers, its limit")]
    Full {
        /// The limit.
        limit: usize,
    },
}

/// An event for subscribers.
#[derive(Clone, Debug)]
pub enum Event {
    /// A transaction was attached.
    Attached {
        /// Its position in the log of this node.
        position: Position,
        /// The time.
        at: Time,
        /// Its origin.
        source: Source,
        /// Whether it was attached before, and only its submission was repeated.
        again: bool,
        /// The transaction.
        tx: Arc<Verified>,
    },
    /// A local submission was refused.
    Refused {
        /// The transaction.
        id: TxId,
        /// The reason.
        reason: SubmitRefusal,
    },
    /// A commit with its transactions and their outcomes. Final.
    Committed {
        /// The record.
        record: Arc<CommitRecord>,
        /// Its transactions, in order.
        leaves: Arc<[Leaf]>,
    },
    /// A quorum signed a commit, and so all commits before it.
    Certified {
        /// The certificate.
        certificate: Arc<Certificate>,
    },
    /// A recent certificate got a further signer. Only after a change of the committee.
    Cosigned {
        /// The certificate with all its signers.
        certificate: Arc<Certificate>,
    },
    /// This node entered an epoch. State sync can skip epochs.
    EpochStarted(Epoch),
    /// The network uses a protocol version that this node does not support. The node must stop.
    Unsupported {
        /// The first commit under that version.
        commit: CommitIndex,
        /// The version.
        protocol: u16,
        /// The newest version that this node supports.
        supported: u16,
    },
    /// The result of a recovery command.
    Recovery(Result<(), RecoveryRefusal>),
    /// Attachments that no leader can order any more. Their bodies must be attached again.
    Stale {
        /// The transactions.
        ids: Vec<TxId>,
    },
    /// A validator signed two contradicting statements. The store keeps the evidence.
    Equivocated {
        /// The validator.
        author: Author,
        /// The round of the later one.
        round: Round,
    },
    /// Consensus safety was violated. This node signs nothing more, and keeps its data.
    Alarm {
        /// The cause.
        cause: String,
    },
    /// A key became known. Transactions that waited for it can be verified.
    KeyKnown(KeyId),
    /// A peer committed a fault.
    Blamed {
        /// The peer.
        peer: NodeId,
        /// The fault.
        fault: Fault,
    },
}

/// Reason why a local submission was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitRefusal {
    /// The transaction breaks a stateless rule.
    #[error("{0}")]
    Refused(#[from] crate::admit::Refusal),
    /// A parent is unknown.
    #[error("unknown parent {parent}; get new tips and attach the transaction again")]
    UnknownParent {
        /// The parent.
        parent: TxId,
    },
    /// The issuer's key is unknown.
    #[error(
        "unknown key {key}; submit the account's transaction with sequence 0 first, or supply the \
        key of an older account with POST /v1/accounts/ADDRESS/key"
    )]
    UnknownKey {
        /// The key.
        key: KeyId,
    },
    /// The node is syncing.
    #[error("node is syncing; submit to another node or retry later")]
    Behind,
    /// The anchor does not fit those of the parents.
    #[error(
        "the transaction refers to a commit out of range: its anchor must be at or above those of \
        its parents, which must not be stale; get new tips and attach it again"
    )]
    AnchorOrder,
    /// The body has enough live attachments.
    #[error("this transaction was submitted {limit} times, the limit; wait a minute and retry")]
    EnoughAttachments {
        /// The limit.
        limit: usize,
    },
    /// The first proposal of a network, before a quorum of its validators signs.
    #[error("no quorum of the validators signs yet; start them and retry")]
    QuorumNeeded,
    /// Before the first proposal, a governance payload of an account that is no governor.
    #[error("the transaction is not signed by a governor; `weft committee` lists the governors")]
    NotGovernor,
    /// The admission queue is full, and the issuer exceeds its share of it.
    #[error("node overloaded: this account sends more than its share; retry in {} ms",
        .retry_after.as_millis())]
    Crowded {
        /// Estimated time until its share has room.
        retry_after: Span,
    },
}

impl SubmitRefusal {
    /// Stable name of the reason, for programs and metrics.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Refused(refusal) => refusal.code(),
            Self::UnknownParent { .. } => "unknown_parent",
            Self::UnknownKey { .. } => "unknown_key",
            Self::Behind => "behind",
            Self::AnchorOrder => "anchor_order",
            Self::EnoughAttachments { .. } => "enough_attachments",
            Self::QuorumNeeded => "quorum_needed",
            Self::NotGovernor => "not_governor",
            Self::Crowded { .. } => "crowded",
        }
    }
}
