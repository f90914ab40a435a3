//! Inputs of the machine: transactions, checkpoints, messages, connections and time.
//!
//! Invariant: only inputs change a machine, and each carries everything that its handling needs.

use alloc::sync::Arc;
use core::net::SocketAddr;

use bytes::Bytes;

use super::Recovery;
use crate::{
    admit::{Refusal, Verified},
    checkpoint::{CheckpointRefusal, VerifiedCheckpoint},
    codec::DecodeError,
    digest::{KeyId, NodeId, TxId},
    keys::PublicKey,
    message::{End, Message},
    units::Position,
};

/// An event from outside.
#[derive(Clone, Debug)]
pub enum Input {
    /// A transaction passed every stateless check.
    Admitted {
        /// Its origin.
        source: Source,
        /// The transaction.
        tx: Arc<Verified>,
        /// The store held all positions below this one when it had no attachment of this body. Zero
        /// if the caller did not search: then the machine does.
        absent_below: Position,
    },
    /// A checkpoint passed every stateless check.
    Checkpoint {
        /// Its origin.
        source: Source,
        /// The checkpoint.
        checkpoint: Arc<VerifiedCheckpoint>,
    },
    /// A peer sent the bytes of a transaction that had been received before.
    Repeated {
        /// The peer.
        from: NodeId,
        /// The transaction.
        id: TxId,
    },
    /// A peer sent a transaction with an unknown key. The caller holds it until
    /// [`Event::KeyKnown`](super::Event::KeyKnown) reports the key.
    KeyMissing {
        /// The peer.
        from: NodeId,
        /// The key.
        key: KeyId,
    },
    /// A peer sent a further attachment of an unknown body.
    BodyMissing {
        /// The peer.
        from: NodeId,
        /// The transaction.
        id: TxId,
    },
    /// A peer sent data of an epoch whose config is unknown. The data was dropped unchecked.
    UnknownEpoch {
        /// The origin.
        source: Source,
        /// The epoch.
        epoch: u32,
        /// Whether the data was a checkpoint, not a transaction.
        is_checkpoint: bool,
    },
    /// The operator gave a recovery command. [`Event::Recovery`](super::Event::Recovery) answers.
    Recover(Recovery),
    /// A peer did something that an honest node never does.
    Misbehaved {
        /// The peer.
        from: NodeId,
        /// The fault.
        fault: Fault,
    },
    /// A peer sent a message that needs no answer, or a key that an own request asked for.
    Message {
        /// The peer.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// The next bytes of a long answer to an own request arrived.
    Part {
        /// The peer that was asked.
        from: NodeId,
        /// The request.
        ticket: Ticket,
        /// The bytes.
        bytes: Bytes,
    },
    /// A peer sent a request. The answer is a [`ToNet::Answer`](super::ToNet::Answer).
    Request {
        /// The peer.
        from: NodeId,
        /// The stream that waits for the answer.
        ticket: Ticket,
        /// The request.
        message: Message,
    },
    /// An own request ended. Everything that it brought was an input before.
    Answered {
        /// The peer that was asked.
        from: NodeId,
        /// The request.
        ticket: Ticket,
        /// The end that the peer sent. `None` if the stream broke or timed out.
        end: Option<End>,
    },
    /// A connection to a peer is established.
    PeerUp {
        /// The peer.
        peer: NodeId,
        /// The address at which it accepts connections, if known.
        address: Option<SocketAddr>,
        /// Whether the operator configured it. Such a peer is disconnected for a fault, but never
        /// banned.
        fixed: bool,
    },
    /// The connection to a peer is closed.
    PeerDown {
        /// The peer.
        peer: NodeId,
    },
    /// A connection that the machine requested failed.
    DialFailed {
        /// The peer.
        peer: NodeId,
    },
    /// The time of [`Machine::deadline`](super::super::Machine::deadline) has come.
    Tick,
}

impl Input {
    /// The sender of inputs that a client causes. No key has this id, so no peer has.
    pub(crate) const CLIENT: NodeId = NodeId::ZERO;

    /// A client needs a key. The machine asks its peers if the ledger needs the key too.
    pub const fn key_needed(key: KeyId) -> Self {
        Self::KeyMissing { from: Self::CLIENT, key }
    }

    /// A client supplied a key, which passed
    /// [`Archive::refers_to_key`](super::super::Archive::refers_to_key). The machine stores it.
    pub const fn key_supplied(key: PublicKey) -> Self {
        Self::Message { from: Self::CLIENT, message: Message::Key(key) }
    }
}

/// Origin of a transaction or checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// A user of this node, who waits until it is durable.
    Local,
    /// A peer, by gossip.
    Gossip(NodeId),
    /// A peer, in answer to an own request.
    Answer(NodeId),
}

impl Source {
    /// The peer, if any.
    pub const fn peer(&self) -> Option<NodeId> {
        match self {
            Self::Local => None,
            Self::Gossip(peer) | Self::Answer(peer) => Some(*peer),
        }
    }
}

/// Id of a request between two nodes, unique per connection and direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// A fault of a peer: something that an honest node never does.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// Bytes that are not a message.
    #[error("malformed message: {0}")]
    Malformed(#[from] DecodeError),
    /// A frame longer than any message.
    #[error("frame too long: at most {limit} bytes, actual {actual}")]
    Oversized {
        /// The limit, in bytes.
        limit: usize,
        /// The announced length, in bytes.
        actual: usize,
    },
    /// A message on the wrong stream.
    #[error("message {name} on the wrong stream")]
    Misplaced {
        /// The message.
        name: &'static str,
    },
    /// A transaction that breaks a stateless rule.
    #[error("transaction refused: {0}")]
    Refused(#[from] Refusal),
    /// A checkpoint that breaks a stateless rule.
    #[error("checkpoint refused: {0}")]
    BadCheckpoint(#[from] CheckpointRefusal),
    /// A key that was not requested.
    #[error("key was not requested")]
    UnwantedKey,
    /// More concurrent requests than allowed.
    #[error("too many concurrent requests: at most {limit}")]
    TooManyRequests {
        /// The limit.
        limit: usize,
    },
    /// An answer without the items that the peer had announced.
    #[error("answer lacks the requested items")]
    EmptyAnswer,
    /// An answer whose hashes or signatures do not match the request.
    #[error("invalid answer: hashes or committee signatures do not match the request")]
    BadAnswer,
}
