//! Subtrees of the state trie: a ledger part of any size is sent in pages that verify on arrival.
//!
//! A page has the objects of the leftmost subtree that fits, and the right siblings on the path
//! from there to the requested root. Each sibling is the root of a further request.
//!
//! Invariant: the range of a page and those of its siblings partition the requested range.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{Part, part_root};
use crate::{
    digest::DIGEST_BYTES,
    object::ObjectKey,
    trie::{Step, branch, leaf, root},
};

/// Leading bits of a key by which ranges differ. Keys are hashes, so nobody fills an answer with
/// keys that share so many bits.
const RANGE_BITS: u16 = 56;

/// The keys whose leading [`RANGE_BITS`] bits, as a number, are `first` to `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyRange {
    pub(crate) first: u64,
    pub(crate) last: u64,
}

impl KeyRange {
    /// The keys with this first byte.
    pub(crate) fn of_part(part: u8) -> Self {
        let width = 1 << (RANGE_BITS - 8);
        Self { first: u64::from(part) * width, last: (u64::from(part) + 1) * width - 1 }
    }

    /// The part that contains the range, if one does.
    pub(crate) fn part(self) -> Option<u8> {
        let part = u8::try_from(self.first >> (RANGE_BITS - 8)).ok()?;
        (self.last <= Self::of_part(part).last).then_some(part)
    }

    /// A prefix that no key of the range is below.
    pub(super) fn start(self) -> [u8; 8] {
        (self.first << (64 - RANGE_BITS)).to_be_bytes()
    }

    pub(super) fn contains(self, key: &ObjectKey) -> bool {
        (self.first..=self.last).contains(&leading_bits(key))
    }
}

fn leading_bits(key: &ObjectKey) -> u64 {
    key.0.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes) >> (64 - RANGE_BITS))
}

/// A range of keys with the certified root of its objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Subtree {
    pub(crate) range: KeyRange,
    pub(crate) root: [u8; DIGEST_BYTES],
}

/// The first objects of a subtree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SubtreePage {
    /// The right siblings, from the root down.
    pub(crate) rest: Vec<Step>,
    pub(crate) objects: Part,
}

impl SubtreePage {
    /// The first page of `all`, which ascend by key. It has at least one object, and further ones
    /// up to `bytes_max`. Of later objects, memory holds the hashes only.
    pub(crate) fn of(all: impl Iterator<Item = (ObjectKey, Bytes)>, bytes_max: u64) -> Self {
        let mut objects = Part::new();
        let mut leaves = Vec::new();
        let mut bytes = 0;
        for (key, value) in all {
            leaves.push((key, leaf(&key, &value)));
            bytes += (key.0.len() + value.len()) as u64;
            if bytes <= bytes_max
                || objects.first().is_none_or(|(first, _)| first.common_bits(&key) >= RANGE_BITS)
            {
                objects.push((key, value));
            }
        }
        let mut rest = Vec::new();
        while leaves.len() > objects.len()
            && let [(first, _), .., (last, _)] = leaves[..]
        {
            let depth = first.common_bits(&last);
            let right = leaves.split_off(leaves.partition_point(|(key, _)| !key.bit(depth)));
            rest.push(Step { depth, sibling: root(&right) });
        }
        objects.truncate(leaves.len());
        Self { rest, objects }
    }

    /// Verifies the page. Returns the range of its objects, and the subtrees that remain.
    pub(crate) fn verify(&self, subtree: &Subtree) -> Option<(KeyRange, Vec<Subtree>)> {
        let up = |node, step: &Step| branch(step.depth, &node, &step.sibling);
        if self.rest.iter().rfold(part_root(&self.objects), up) != subtree.root {
            return None;
        }
        let mut range = subtree.range;
        let mut remaining = Vec::new();
        let lowest = leading_bits(&self.objects.first()?.0);
        for Step { depth, sibling } in &self.rest {
            let below = (RANGE_BITS - 1).checked_sub(*depth)?;
            let first = (lowest >> below | 1) << below;
            remaining.push(Subtree { range: KeyRange { first, ..range }, root: *sibling });
            range.last = first - 1;
        }
        let is_inside = self.objects.iter().all(|(key, _)| range.contains(key))
            && remaining.iter().all(|one| one.range.first <= one.range.last);
        is_inside.then_some((range, remaining))
    }
}
