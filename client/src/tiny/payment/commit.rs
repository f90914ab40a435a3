//! Commit records in a proof, and the Merkle paths that link them (docs/spec/ledger.md).

use weft_core::{
    codec::{Sink as _, SliceSink},
    digest::{DIGEST_BYTES, Domain, Hasher},
    params::LEAVES_MAX,
    time::Time,
    tx::NetworkId,
    units::Round,
};

use super::{
    PaymentError,
    source::{Source, Tee, require},
};

pub(super) type Digest = [u8; DIGEST_BYTES];
/// Index and id of a commit, or of a handover.
pub(super) type Vote = [u8; 8 + DIGEST_BYTES];

const VERSION: u8 = 1;
/// Length of the longest path from a transaction to its record, in bytes.
const ORDER_PATH_BYTES_MAX: usize = 1 + LEAVES_MAX.ilog2() as usize * DIGEST_BYTES;
const _: () = assert!(LEAVES_MAX.is_power_of_two());

/// The fields of a commit record that a proof needs.
#[derive(Clone, Copy)]
pub(super) struct Record {
    pub(super) id: Digest,
    pub(super) network: NetworkId,
    pub(super) index: u64,
    pub(super) round: Round,
    pub(super) time: Time,
    pub(super) is_last: bool,
    leaves: u32,
    order_root: Digest,
    history_root: Digest,
}

impl Record {
    #[inline(never)]
    pub(super) fn read(source: &mut dyn Source) -> Result<Self, PaymentError> {
        let mut hasher = Hasher::new(Domain::Commit);
        let source: &mut dyn Source = &mut Tee(source, &mut hasher);
        require(source.u8()? == VERSION)?;
        let network = NetworkId(source.array()?);
        let index = source.u64()?;
        // The previous commit, and author and id of the leader.
        source.skip(DIGEST_BYTES)?;
        let round = Round(source.u64()?);
        source.skip(2 + DIGEST_BYTES)?;
        let time = Time::from_millis(source.u64()?);
        let is_last = source.flag()?;
        let leaves = source.u32()?;
        let order_root = source.array()?;
        let history_root = source.array()?;
        let state_root = source.optional_digest()?;
        let window_root = source.optional_digest()?;
        require(index > 0 && round != Round::ZERO && leaves as usize <= LEAVES_MAX)?;
        require(is_last || state_root.or(window_root).is_none())?;
        let id = hasher.finish();
        Ok(Self { id, network, index, round, time, is_last, leaves, order_root, history_root })
    }

    pub(super) fn vote(&self) -> Vote {
        vote(self.index, &self.id)
    }

    /// Reads the path that leads from `earlier` to the history root of this record.
    pub(super) fn check_follows(
        &self,
        earlier: &Self,
        source: &mut dyn Source,
    ) -> Result<(), PaymentError> {
        let tree = read_root(source, hash(0, &[&earlier.id]), earlier.index, self.index)?;
        require(hash(2, &[&self.index.to_le_bytes(), &tree]) == self.history_root)
    }
}

pub(super) fn vote(index: u64, id: &Digest) -> Vote {
    let mut vote = [0; _];
    let mut out = SliceSink::new(&mut vote);
    out.put(&index.to_le_bytes());
    out.put(id);
    vote
}

/// Reads a path and a record, which must have ordered the parts of `leaf` at `index`.
#[inline(never)]
pub(super) fn read_ordering(
    source: &mut dyn Source,
    leaf: &[&[u8]],
    index: u32,
) -> Result<Record, PaymentError> {
    // The shape of the path depends on the number of leaves, which follows it.
    let mut path = [source.u8()?; ORDER_PATH_BYTES_MAX];
    let [count, digests @ ..] = &mut path;
    source.take(usize::from(*count) * DIGEST_BYTES, digests)?;
    let record = Record::read(source)?;
    let root = read_root(&mut path.as_slice(), hash(0, leaf), index.into(), record.leaves.into())?;
    require(root == record.order_root).map(|()| record)
}

/// Reads the path from `leaf` at `index` in a tree of `count` leaves, and returns the root.
fn read_root(
    source: &mut dyn Source,
    leaf: Digest,
    mut index: u64,
    count: u64,
) -> Result<Digest, PaymentError> {
    require(index < count)?;
    let mut reached = leaf;
    let mut last = count - 1;
    let mut unread = source.u8()?;
    while last > 0 {
        if index % 2 == 1 || index < last {
            unread = unread.checked_sub(1).ok_or(PaymentError::Invalid)?;
            let sibling: Digest = source.array()?;
            let pair: [&[u8]; 2] =
                if index % 2 == 1 { [&sibling, &reached] } else { [&reached, &sibling] };
            reached = hash(1, &pair);
        }
        index /= 2;
        last /= 2;
    }
    require(unread == 0).map(|()| reached)
}

/// Returns the digest of a leaf (prefix 0), a node (1) or a mountain range (2).
fn hash(prefix: u8, parts: &[&[u8]]) -> Digest {
    let mut hasher = Hasher::new(Domain::Tree);
    hasher.update(&[prefix]);
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finish()
}
