//! Checkpoints: signed vertices of validators in the Tangle, one per validator and round.
//!
//! References name checkpoints of earlier rounds, tips name transactions. Consensus uses the
//! references only; the order of transactions follows from both. Votes name the commits that the
//! author has executed.
//!
//! The signature covers the core, which has a fixed size and contains the digests of all lists. A
//! certificate therefore needs only a core, one list and a signature per signer. Invariant: the
//! lists of a decoded checkpoint match the digests in its core, ascend, and are within their
//! limits.
//!
//! Left out on purpose: all rules that depend on other objects (`machine/consensus`).

mod verified;

use alloc::vec::Vec;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    committee::{Author, Committee, VALIDATORS_MAX},
    digest::{CheckpointId, CommitId, DIGEST_BYTES, Domain, TxId, digest},
    keys::{KeyError, Sign, Signature},
    params::{CHECKPOINT_BYTES_MAX, TIPS_MAX, VOTES_MAX},
    time::Time,
    tx::NetworkId,
    units::{CommitIndex, Round},
};

pub use self::verified::{CheckpointCandidate, CheckpointRefusal, VerifiedCheckpoint};

const TAG: [u8; 4] = *b"wcp1";

/// Exclusive upper limit of checkpoint times, in milliseconds: the year 10889.
const TIME_LIMIT_MS: u64 = 1 << 48;

/// Reference to a checkpoint, with its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckpointRef {
    /// The round.
    pub round: Round,
    /// The author.
    pub author: Author,
    /// The id.
    pub id: CheckpointId,
}

impl Encode for CheckpointRef {
    fn encode(&self, out: &mut Vec<u8>) {
        self.round.encode(out);
        self.author.encode(out);
        self.id.encode(out);
    }
}

impl Decode for CheckpointRef {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            round: Round::decode(reader)?,
            author: Author::decode(reader)?,
            id: CheckpointId::decode(reader)?,
        })
    }
}

/// A vote: the author has executed this commit and stored it durably.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vote {
    /// The index of the commit.
    pub index: CommitIndex,
    /// The id of the commit.
    pub id: CommitId,
}

impl Encode for Vote {
    fn encode(&self, out: &mut Vec<u8>) {
        self.index.encode(out);
        self.id.encode(out);
    }
}

impl Decode for Vote {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { index: CommitIndex::decode(reader)?, id: CommitId::decode(reader)? })
    }
}

/// The signed part of a checkpoint. 160 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointCore {
    /// The network.
    pub network: NetworkId,
    /// The round; above zero.
    pub round: Round,
    /// The author.
    pub author: Author,
    /// The author's clock, later than in its previous checkpoint. Below 2^48 ms.
    pub time: Time,
    /// The digest of the references.
    pub refs: [u8; DIGEST_BYTES],
    /// The digest of the tips.
    pub tips: [u8; DIGEST_BYTES],
    /// The digest of the votes.
    pub votes: [u8; DIGEST_BYTES],
}

impl CheckpointCore {
    /// Length on the wire, in bytes.
    pub const BYTES: usize = 160;

    /// The checkpoint id. A digest over the core alone, so a second signature does not create a
    /// second checkpoint.
    pub fn id(&self) -> CheckpointId {
        CheckpointId(digest(Domain::Checkpoint, &self.to_bytes()))
    }
}

/// Reserved bytes, which verifiers of protocol 1 require to be zero. The round names the epoch.
const EPOCH_AND_FLAGS: [u8; 6] = [0; 6];
/// The digest of extensions: version 1 has none.
const NO_EXTENSIONS: [u8; DIGEST_BYTES] = [0; DIGEST_BYTES];

impl Encode for CheckpointCore {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&TAG);
        out.extend_from_slice(&self.network.0);
        out.extend_from_slice(&EPOCH_AND_FLAGS);
        self.round.encode(out);
        self.author.encode(out);
        out.extend_from_slice(&self.time.as_millis().to_le_bytes());
        out.extend_from_slice(&self.refs);
        out.extend_from_slice(&self.tips);
        out.extend_from_slice(&self.votes);
        out.extend_from_slice(&NO_EXTENSIONS);
    }
}

impl Decode for CheckpointCore {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let broken = |rule| DecodeError::NotCanonical { field: "checkpoint", rule };
        if reader.array()? != TAG {
            return Err(broken("starts with its tag"));
        }
        let network = NetworkId(reader.array()?);
        if reader.array()? != EPOCH_AND_FLAGS {
            return Err(broken("epoch and flags are zero in version 1"));
        }
        let core = Self {
            network,
            round: Round::decode(reader)?,
            author: Author::decode(reader)?,
            time: Time::from_millis(reader.u64()?),
            refs: reader.array()?,
            tips: reader.array()?,
            votes: reader.array()?,
        };
        if reader.array()? != NO_EXTENSIONS {
            return Err(broken("no extensions in version 1"));
        }
        if core.round == Round::ZERO || core.time.as_millis() >= TIME_LIMIT_MS {
            return Err(broken("a round above zero, a time below 2^48 ms"));
        }
        Ok(core)
    }
}

/// A signed checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The signed core.
    pub core: CheckpointCore,
    /// Earlier checkpoints, at most one per author, ascending by author. Empty in the first
    /// round of an epoch.
    pub refs: Vec<CheckpointRef>,
    /// Cited transactions, ascending.
    pub tips: Vec<TxId>,
    /// Executed commits, then signals, ascending by index.
    pub votes: Vec<Vote>,
    /// The signature over the core.
    pub signature: Signature,
}

/// The lists of a checkpoint before it is signed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// See [`Checkpoint::refs`]; sorted on signing.
    pub refs: Vec<CheckpointRef>,
    /// See [`Checkpoint::tips`]; sorted on signing.
    pub tips: Vec<TxId>,
    /// See [`Checkpoint::votes`]; sorted on signing.
    pub votes: Vec<Vote>,
}

impl Checkpoint {
    /// Signs `content` for a slot.
    pub fn sign(
        network: NetworkId,
        (round, author): (Round, Author),
        time: Time,
        mut content: Content,
        key: &dyn Sign,
    ) -> Result<Self, KeyError> {
        content.refs.sort_unstable_by_key(|reference| reference.author);
        content.tips.sort_unstable();
        content.votes.sort_unstable();
        let Content { refs, tips, votes } = content;
        let core = CheckpointCore {
            network,
            round,
            author,
            time,
            refs: list_digest(&refs),
            tips: list_digest(&tips),
            votes: list_digest(&votes),
        };
        let signature = key.sign(&core.to_bytes())?;
        Ok(Self { core, refs, tips, votes, signature })
    }

    /// The checkpoint id.
    pub fn id(&self) -> CheckpointId {
        self.core.id()
    }

    /// The reference with the slot.
    pub fn reference(&self) -> CheckpointRef {
        CheckpointRef { round: self.core.round, author: self.core.author, id: self.id() }
    }

    /// The reference to the author's own previous checkpoint, if any.
    pub fn self_reference(&self) -> Option<CheckpointRef> {
        self.refs.iter().find(|reference| reference.author == self.core.author).copied()
    }
}

/// The digest of a list, as a core contains it.
pub fn list_digest<T: Encode>(list: &[T]) -> [u8; DIGEST_BYTES] {
    let mut bytes = Vec::new();
    encode_list(list, &mut bytes);
    digest(Domain::Checkpoint, &bytes)
}

impl Encode for Checkpoint {
    fn encode(&self, out: &mut Vec<u8>) {
        self.core.encode(out);
        encode_list(&self.refs, out);
        encode_list(&self.tips, out);
        encode_list(&self.votes, out);
        out.push(self.signature.scheme().tag());
        out.extend_from_slice(self.signature.as_bytes());
    }
}

impl Decode for Checkpoint {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let core = CheckpointCore::decode(reader)?;
        let refs: Vec<CheckpointRef> = reader.list("references", VALIDATORS_MAX)?;
        let tips: Vec<TxId> = reader.list("tips", TIPS_MAX)?;
        let votes: Vec<Vote> = reader.list("votes", VOTES_MAX)?;
        let scheme = crate::keys::Scheme::decode(reader)?;
        let bytes = reader.bytes("signature", scheme.signature_bytes())?;
        let wrong =
            |_| DecodeError::NotCanonical { field: "signature", rule: "sizes of its scheme" };
        let signature = Signature::new(scheme, bytes).map_err(wrong)?;
        let checkpoint = Self { core, refs, tips, votes, signature };
        checkpoint.check_shape()?;
        Ok(checkpoint)
    }
}

impl Checkpoint {
    fn check_shape(&self) -> Result<(), DecodeError> {
        let Self { core, refs, tips, votes, .. } = self;
        let broken = |rule| Err(DecodeError::NotCanonical { field: "checkpoint", rule });
        if !refs.is_sorted_by(|a, b| a.author < b.author) {
            return broken("references ascend by author");
        }
        if !tips.is_sorted_by(|a, b| a < b) || !votes.is_sorted_by(|a, b| a.index < b.index) {
            return broken("tips and votes ascend");
        }
        if list_digest(refs) != core.refs
            || list_digest(tips) != core.tips
            || list_digest(votes) != core.votes
        {
            return broken("its lists are those its core names");
        }
        Ok(())
    }
}

// The longest checkpoint is within the limit.
const _: () = assert!(
    CheckpointCore::BYTES + VALIDATORS_MAX * 42 + TIPS_MAX * 32 + VOTES_MAX * 40 + 3_309 + 64
        <= CHECKPOINT_BYTES_MAX
);

/// The total weight of the authors in `refs`.
pub fn weight_of(refs: &[CheckpointRef], committee: &Committee) -> u64 {
    committee.weigh(refs.iter().map(|reference| reference.author))
}
