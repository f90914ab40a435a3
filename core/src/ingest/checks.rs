//! Checks of arrivals, cheapest first: seen bytes, encoding, stored body, key, signature.
//!
//! [`Checks::classify`] runs all checks that need no signature. Its result is an input for the
//! machine, a signature to verify, or a rejection with a code. docs/spec/transactions.md lists the
//! rules.
//!
//! Invariant: a rejection depends on the bytes alone, so every node rejects the same transactions.
//! All other results depend on the state of this node, never on the sender. Only keys of the store
//! verify a transaction: peers that request the key from this node will get it.

use alloc::{boxed::Box, sync::Arc};

use bytes::Bytes;

use super::{Arrival, EpochRules, Held, HeldLimits, Memory, seen::Tag, seen::Tagger};
use crate::{
    admit::{self, Candidate, Refusal, Rules},
    checkpoint::{CheckpointCandidate, CheckpointCore, CheckpointRefusal},
    codec::{Decode as _, DecodeError, Reader},
    committee::Committee,
    digest::{BodyId, KeyId, NodeId, TxId},
    keys::{PublicKey, Verify},
    machine::{Fault, Input, Reads, Source},
    message::Message,
    params::RoundTime,
    tx::Attachment,
    units::{Position, Round},
};

/// State of a node that the checks read.
pub trait NodeState {
    /// The store.
    fn reads(&self) -> &dyn Reads;

    /// Gives access to the filter and the held pool. `work` must not call back.
    fn memory<T>(&self, work: impl FnOnce(&mut Memory) -> T) -> T;

    /// Position of the next transaction that is attached.
    fn next_position(&self) -> Position {
        let newest = self.reads().newest(1);
        newest.first().map_or(Position::ZERO, |entry| Position(entry.position.0.saturating_add(1)))
    }

    /// The key with this id, if the store holds it.
    fn key(&self, id: &KeyId) -> Option<Arc<PublicKey>> {
        self.reads().key(id).map(Arc::new)
    }

    /// Bytes of a stored body and its seal. A body that cannot be read counts as missing.
    fn sealed_body(&self, id: &BodyId) -> Option<Bytes> {
        self.reads().sealed_body(id)
    }

    /// Whether a transaction is attached here.
    fn is_attached(&self, id: &TxId) -> bool {
        if self.memory(|memory| memory.seen.is_attached(id)) {
            return true;
        }
        let is_stored = self.reads().entry(id).is_some();
        if is_stored {
            self.memory(|memory| memory.seen.add_attached(id));
        }
        is_stored
    }
}

/// Result of all checks that need no signature.
#[derive(Clone, Debug)]
pub enum Class {
    /// An input for the machine, or `None` if the arrival brings nothing new.
    Ready(Option<Input>),
    /// A signature must be verified first.
    Verify(Unverified),
    /// The transaction breaks a rule; [`Refusal::code`] names it.
    Rejected {
        /// The sender.
        source: Source,
        /// The rule.
        refusal: Refusal,
    },
}

/// Result of all checks, to be recorded by [`Memory::apply`].
#[derive(Clone, Debug)]
pub enum Checked {
    /// An input for the machine, or `None` if the arrival brings nothing new.
    Ready {
        /// The input.
        input: Option<Input>,
        /// Digest of the bytes that passed every check.
        tag: Option<Tag>,
    },
    /// The signing key is unknown.
    KeyMissing {
        /// The sender.
        source: Source,
        /// The key.
        key: KeyId,
        /// The transaction.
        id: TxId,
        /// The bytes of the transaction.
        bytes: Bytes,
        /// Digest of the bytes; none for a local submission.
        tag: Option<Tag>,
    },
    /// The transaction breaks a rule; [`Refusal::code`] names it.
    Rejected {
        /// The sender.
        source: Source,
        /// The rule.
        refusal: Refusal,
    },
}

/// An arrival that passed every check but the signature.
#[derive(Clone, Debug)]
pub struct Unverified {
    source: Source,
    tag: Option<Tag>,
    content: Content,
}

#[derive(Clone, Debug)]
enum Content {
    Transaction { candidate: Box<Candidate>, absent_below: Position },
    Checkpoint(Box<CheckpointCandidate>),
}

/// The checks of one network.
#[derive(Clone, Debug)]
pub struct Checks {
    genesis: Arc<EpochRules>,
    tagger: Tagger,
    secret: [u8; 32],
}

impl Checks {
    /// Creates the checks. `secret` keys the digests of the filter and must be random.
    pub fn new(rules: Rules, committee: Committee, secret: [u8; 32]) -> Self {
        let start = Round::ZERO;
        let round_time = RoundTime::MAX;
        let genesis = Arc::new(EpochRules { rules, committee, start, round_time });
        Self { genesis, tagger: Tagger::new(&secret), secret }
    }

    /// The rules of epoch 0.
    pub fn rules(&self) -> &Rules {
        &self.genesis.rules
    }

    /// The rules of an epoch, if this node knows its config.
    pub fn epoch(&self, epoch: u32, state: &impl NodeState) -> Option<Arc<EpochRules>> {
        if epoch == 0 { Some(self.genesis.clone()) } else { self.genesis.later(epoch, state) }
    }

    /// Runs all checks that need no key, under the rules of the anchor's epoch.
    pub fn parse(&self, bytes: Bytes, state: &impl NodeState) -> Result<Candidate, Refusal> {
        // The rules of any epoch reject bytes without an attachment.
        let attachment = Attachment::decode(&mut Reader::new(&bytes));
        let Ok(Attachment { anchor, .. }) = attachment else {
            return Candidate::parse(bytes, self.rules());
        };
        if let Some(epoch) = self.epoch(anchor.round.epoch(), state) {
            return Candidate::parse(bytes, &epoch.rules);
        }
        match Candidate::parse(bytes, self.rules()) {
            // A later epoch can have other parameters and further payloads.
            Ok(_)
            | Err(Refusal::Work { .. } | Refusal::Scheme { .. })
            | Err(Refusal::Malformed(DecodeError::UnknownTag {
                field: "payload kind" | "change",
                ..
            })) => Err(Refusal::Anchor { actual: anchor }),
            Err(refusal) => Err(refusal),
        }
    }

    /// Creates an empty filter of `seen_max` entries per generation, and an empty held pool.
    pub fn memory(&self, seen_max: usize, held: HeldLimits) -> Memory {
        Memory::new(self.secret, seen_max, held)
    }

    /// A message of the peer `from`; `source` tells gossip from answers.
    pub fn received(&self, from: NodeId, source: Source, message: Message) -> Arrival {
        match message {
            Message::Transaction(bytes) => {
                let tag = self.tagger.tag(&bytes);
                Arrival::Transaction { source, bytes, tag }
            }
            Message::Checkpoint(bytes) => {
                let tag = self.tagger.tag(&bytes);
                Arrival::Checkpoint { source, bytes, tag }
            }
            Message::Attachment { attachment, body } => {
                Arrival::Attachment { source, attachment, body }
            }
            message => Arrival::Plain(Input::Message { from, message }),
        }
    }

    /// A held transaction whose key became known.
    pub fn released(&self, Held { source, bytes }: Held) -> Arrival {
        let tag = self.tagger.tag(&bytes);
        Arrival::Released { source, bytes, tag }
    }

    /// Runs all checks.
    pub fn check(
        &self,
        arrival: Arrival,
        state: &impl NodeState,
        verifier: &dyn Verify,
    ) -> Checked {
        match self.classify(arrival, state) {
            Class::Ready(input) => Checked::Ready { input, tag: None },
            Class::Verify(unverified) => unverified.verify(state, verifier),
            Class::Rejected { source, refusal } => Checked::Rejected { source, refusal },
        }
    }

    /// Runs all checks that need no signature.
    pub fn classify(&self, arrival: Arrival, state: &impl NodeState) -> Class {
        match arrival {
            Arrival::Plain(input) => Class::Ready(Some(input)),
            Arrival::Transaction { source, bytes, tag } => {
                if let Some(id) = state.memory(|memory| memory.seen.transaction(&tag))
                    && (!is_answer(source) || state.is_attached(&id))
                {
                    return Class::Ready(repeated(source, id));
                }
                self.transaction(source, bytes, tag, state)
            }
            Arrival::Released { source, bytes, tag } => self.transaction(source, bytes, tag, state),
            Arrival::Checkpoint { source, bytes, tag } => {
                self.checkpoint(source, bytes, tag, state)
            }
            Arrival::Attachment { source, attachment, body } => {
                self.attachment(source, &attachment, &body, state)
            }
            // A seen copy does not spare the signature check: the submitter waits for its result.
            Arrival::Submission(candidate) => {
                let content = Content::Transaction { candidate, absent_below: Position::ZERO };
                Class::Verify(Unverified { source: Source::Local, tag: None, content })
            }
        }
    }

    fn transaction(&self, source: Source, bytes: Bytes, tag: Tag, state: &impl NodeState) -> Class {
        let candidate = match self.parse(bytes, state) {
            Ok(candidate) => Box::new(candidate),
            Err(Refusal::Anchor { actual }) if actual.round.epoch() > 0 && actual.index.0 > 0 => {
                return unknown_epoch(source, actual.round, false);
            }
            Err(refusal) => return Class::Rejected { source, refusal },
        };
        // Read before the lookup: a transaction attached after it has a higher position.
        let next = state.next_position();
        let is_new = !state.reads().has_body(&candidate.body_id());
        if !is_new && state.is_attached(&candidate.id()) {
            // Attached under other bytes, which an honest peer may send.
            return Class::Ready(None);
        }
        let absent_below = if is_new { next } else { Position::ZERO };
        let content = Content::Transaction { candidate, absent_below };
        Class::Verify(Unverified { source, tag: Some(tag), content })
    }

    fn checkpoint(&self, source: Source, bytes: Bytes, tag: Tag, state: &impl NodeState) -> Class {
        if !is_answer(source) && state.memory(|memory| memory.seen.has_checkpoint(&tag)) {
            return Class::Ready(None);
        }
        let core = CheckpointCore::decode(&mut Reader::new(&bytes));
        let round = core.map_or(Round::ZERO, |core| core.round);
        let Some(epoch) = self.epoch(round.epoch(), state) else {
            return unknown_epoch(source, round, true);
        };
        let EpochRules { rules, committee, start, round_time } = &*epoch;
        match CheckpointCandidate::parse_in(bytes, rules.network(), committee, *start, *round_time)
        {
            Ok(candidate) => {
                let content = Content::Checkpoint(Box::new(candidate));
                Class::Verify(Unverified { source, tag: Some(tag), content })
            }
            Err(refusal) => Class::Ready(bad_checkpoint(source, refusal)),
        }
    }

    /// The seal of the body was verified when the body was stored.
    fn attachment(
        &self,
        source: Source,
        attachment: &Attachment,
        body: &BodyId,
        state: &impl NodeState,
    ) -> Class {
        let id = attachment.id(body);
        if state.is_attached(&id) {
            return Class::Ready(repeated(source, id));
        }
        let Some(sealed) = state.sealed_body(body) else {
            return Class::Ready(source.peer().map(|from| Input::BodyMissing { from, id }));
        };
        let round = attachment.anchor.round;
        let Some(epoch) = self.epoch(round.epoch(), state) else {
            return unknown_epoch(source, round, false);
        };
        match admit::reattached(attachment, &sealed, &epoch.rules) {
            Ok(tx) => {
                let tx = Arc::new(tx);
                let absent_below = Position::ZERO;
                Class::Ready(Some(Input::Admitted { source, tx, absent_below }))
            }
            Err(refusal) => Class::Rejected { source, refusal },
        }
    }
}

impl Unverified {
    /// Verifies the signature.
    pub fn verify(self, state: &impl NodeState, verifier: &dyn Verify) -> Checked {
        let Self { source, tag, content } = self;
        match content {
            Content::Checkpoint(candidate) => match candidate.verify(verifier) {
                Ok(checkpoint) => {
                    let checkpoint = Arc::new(checkpoint);
                    Checked::Ready { input: Some(Input::Checkpoint { source, checkpoint }), tag }
                }
                Err(refusal) => {
                    Checked::Ready { input: bad_checkpoint(source, refusal), tag: None }
                }
            },
            Content::Transaction { candidate, absent_below } => {
                let key = candidate.signing_key();
                let own = candidate.own_key().cloned().map(Arc::new);
                let Some(public) = own.or_else(|| state.key(&key)) else {
                    let id = candidate.id();
                    let bytes = candidate.bytes().clone();
                    return Checked::KeyMissing { source, key, id, bytes, tag };
                };
                match candidate.verify(&public, verifier) {
                    Ok(tx) => {
                        let tx = Arc::new(tx);
                        Checked::Ready {
                            input: Some(Input::Admitted { source, tx, absent_below }),
                            tag,
                        }
                    }
                    Err(refusal) => Checked::Rejected { source, refusal },
                }
            }
        }
    }
}

/// An answer brings what this node requested: the filter may remember bytes that the node dropped.
const fn is_answer(source: Source) -> bool {
    matches!(source, Source::Answer(_))
}

/// Only repeated gossip matters to the machine: it prunes redundant links.
fn repeated(source: Source, id: TxId) -> Option<Input> {
    match source {
        Source::Gossip(from) => Some(Input::Repeated { from, id }),
        Source::Answer(_) | Source::Local => None,
    }
}

/// The sender can be ahead of this node, so data of an unknown epoch is no fault.
const fn unknown_epoch(source: Source, round: Round, is_checkpoint: bool) -> Class {
    Class::Ready(Some(Input::UnknownEpoch { source, epoch: round.epoch(), is_checkpoint }))
}

fn bad_checkpoint(source: Source, refusal: CheckpointRefusal) -> Option<Input> {
    let from = source.peer()?;
    Some(Input::Misbehaved { from, fault: Fault::BadCheckpoint(refusal) })
}
