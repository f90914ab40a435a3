//! Batch: the tallies of all counts of a site at one time, which one token covers.
//!
//! ```text
//! digest    H("weft.stp", genesis id | issuer | stream | start of the count | tally)
//! item      digest | as of 8
//! message   "weft.stp" | Merkle root of the items, ascending by the id of the count
//! ```
//!
//! Invariant: a batch has each running count, also one that has not grown. Otherwise nothing would
//! show that a stream had no reading in an hour.

use std::collections::BTreeMap;

use weft_core::{
    address::Address,
    codec::Encode as _,
    commit::{Path, merkle},
    count::CountedStream,
    digest::{BodyId, DIGEST_BYTES, GenesisId, Hasher},
    time::Time,
    tx::StreamName,
};
use weft_report::stamp_list::Stamp;

const LABEL: &[u8; 8] = b"weft.stp";

type Digest = [u8; DIGEST_BYTES];
type Item = [u8; DIGEST_BYTES + 8];

/// The counts of a site at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The tallies have each reading that the site had recorded before this time.
    pub as_of: u64,
    pub(crate) counts: BTreeMap<BodyId, CountState>,
}

/// One count in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CountState {
    pub(crate) digest: Digest,
    pub(crate) leaves: u64,
    /// The ledger time of the last leaf, or 0.
    pub(crate) committed: u64,
    pub(crate) end: Option<Time>,
}

/// The identity of a count. A lone validator could otherwise give a stamped tally another name.
#[derive(Clone, Copy)]
pub(crate) struct CountName<'a> {
    pub(crate) genesis: GenesisId,
    pub(crate) issuer: Address,
    pub(crate) stream: &'a StreamName,
    pub(crate) start: Time,
}

impl Batch {
    /// The batch after `previous`. An ended count is in one batch after its end.
    pub fn new(genesis: GenesisId, counts: &[CountedStream], as_of: u64, previous: &Self) -> Self {
        let is_open = |count: &&CountedStream| {
            let Some(end) = count.end else { return true };
            match previous.counts.get(&count.id) {
                Some(stamped) => stamped.end.is_none(),
                None => end.as_millis() > previous.as_of,
            }
        };
        let state = |count: &CountedStream| {
            let CountedStream { issuer, ref stream, start, ref tally, end, .. } = *count;
            CountState {
                digest: CountName { genesis, issuer, stream, start }.digest(&tally.to_bytes()),
                leaves: tally.count(),
                committed: tally.last_time().map_or(0, Time::as_millis),
                end,
            }
        };
        let counts = counts.iter().filter(is_open).map(|count| (count.id, state(count)));
        Self { as_of, counts: counts.collect() }
    }

    /// Number of the counts.
    pub fn size(&self) -> usize {
        self.counts.len()
    }

    /// The data that the authority stamps.
    pub fn message(&self) -> Vec<u8> {
        message(merkle::root(&self.items()))
    }

    /// The part of a stamp that leads from the tally of `count` to the message.
    pub(crate) fn stamp_of(&self, count: &BodyId) -> Option<Stamp> {
        let state = self.counts.get(count)?;
        let index = self.counts.range(..count).count();
        Some(Stamp {
            as_of: self.as_of(state),
            leaves: state.leaves,
            committed: state.committed,
            index: index.try_into().ok()?,
            size: self.size().try_into().ok()?,
            path: Path::to(&self.items(), index)?,
            ..Stamp::default()
        })
    }

    fn items(&self) -> Vec<Item> {
        self.counts.values().map(|state| item(state.digest, self.as_of(state))).collect()
    }

    /// Readings after the end of a count go elsewhere, so its tally says nothing about them.
    fn as_of(&self, state: &CountState) -> u64 {
        state.end.map_or(self.as_of, |end| self.as_of.min(end.as_millis()))
    }
}

impl CountName<'_> {
    pub(crate) fn digest(self, tally: &[u8]) -> Digest {
        Hasher::personal(LABEL)
            .chain(&self.genesis.to_bytes())
            .chain(&self.issuer.to_bytes())
            .chain(&self.stream.to_bytes())
            .chain(&self.start.to_bytes())
            .chain(tally)
            .finish()
    }
}

/// The message to which the path of `stamp` leads from `digest`.
pub(crate) fn message_of(stamp: &Stamp, digest: Digest) -> Option<Vec<u8>> {
    let leaf = merkle::leaf(&item(digest, stamp.as_of));
    stamp.path.root(leaf, stamp.index.into(), stamp.size.into()).map(message)
}

fn item(digest: Digest, as_of: u64) -> Item {
    let bytes = [digest.as_slice(), &as_of.to_le_bytes()].concat();
    bytes.try_into().expect("a digest and a time")
}

fn message(root: Digest) -> Vec<u8> {
    [LABEL.as_slice(), &root].concat()
}
