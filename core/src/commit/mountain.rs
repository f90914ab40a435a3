//! Merkle mountain range over commit ids: commits to all earlier commits in one root at little
//! cost.
//!
//! Mountains are perfect trees, the highest first, one for each set bit of the count. Appending
//! merges mountains of equal height. The peaks, joined from right to left, give the tree of
//! [`merkle`](super::merkle) over all ids; the root is `H(0x02 | count | tree)`. Paths are
//! therefore those of such a tree, and nodes never change after their creation: with the stored
//! nodes, any commit can be proved under the root of any later one.
//!
//! Invariant: the number of peaks equals the number of set bits of the count.
//!
//! Left out on purpose: the storage of nodes (`Table::Mountain` in the machine).

use alloc::vec::Vec;

use super::merkle::{Path, leaf, node};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{CommitId, DIGEST_BYTES, Domain, Hasher},
    units::CommitIndex,
};

/// A node with its position: the root over the `1 << height` commits from `number << height` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placed {
    /// Levels above the leaves.
    pub height: u8,
    /// The index among the nodes of this height.
    pub number: u64,
    /// The node's digest.
    pub digest: [u8; DIGEST_BYTES],
}

/// The peaks of a mountain range: sufficient state for appending.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mountain {
    count: u64,
    /// Highest first.
    peaks: Vec<[u8; DIGEST_BYTES]>,
}

impl Mountain {
    /// The number of commits in the range; also the index of the next commit, since the genesis is
    /// commit 0.
    pub const fn next(&self) -> CommitIndex {
        CommitIndex(self.count)
    }

    /// Restores the range over the first `count` commits. `node` looks up results of
    /// [`Self::append`] by height and number. Returns `None` if a node is missing.
    pub fn at(
        count: CommitIndex,
        node: impl Fn(u8, u64) -> Option<[u8; DIGEST_BYTES]>,
    ) -> Option<Self> {
        let places = peaks(count.0);
        let peaks = places.map(|(height, number)| node(height, number)).collect::<Option<_>>()?;
        Some(Self { count: count.0, peaks })
    }

    /// The peaks with their positions: the nodes of these commits that paths of later commits need.
    pub fn placed(&self) -> impl Iterator<Item = Placed> {
        let placed = peaks(self.count).zip(&self.peaks);
        placed.map(|((height, number), digest)| Placed { height, number, digest: *digest })
    }

    /// Appends the next commit. Returns the new nodes: the leaf and the merged nodes above it.
    pub fn append(&mut self, id: &CommitId) -> Vec<Placed> {
        self.append_node(0, leaf(id.as_bytes()))
    }

    /// Appends the root of a perfect tree. The count must be a multiple of its leaves.
    pub(crate) fn append_node(&mut self, height: u8, digest: [u8; DIGEST_BYTES]) -> Vec<Placed> {
        let mut new = Placed { height, number: self.count >> height, digest };
        let mut placed = Vec::from([new]);
        while new.number % 2 == 1 {
            let left = self.peaks.pop().expect("a peak for each bit of the count");
            let digest = node(&left, &new.digest);
            new = Placed { height: new.height + 1, number: new.number / 2, digest };
            placed.push(new);
        }
        self.peaks.push(new.digest);
        self.count += 1 << height;
        placed
    }

    /// The root, which the record of the next commit contains.
    pub fn root(&self) -> [u8; DIGEST_BYTES] {
        let tree = join(self.peaks.iter().copied());
        with_count(self.count, &tree.unwrap_or_default())
    }
}

/// Heights and numbers of the mountains over `count` commits, the highest first.
fn peaks(count: u64) -> impl Iterator<Item = (u8, u64)> {
    let heights = (0..64_u8).rev().filter(move |height| count >> height & 1 == 1);
    // The commits before a mountain: all higher bits of the count.
    heights.map(move |height| (height, count >> height ^ 1))
}

/// Joins peaks, the highest first, from right to left.
fn join(peaks: impl DoubleEndedIterator<Item = [u8; DIGEST_BYTES]>) -> Option<[u8; DIGEST_BYTES]> {
    peaks.rev().reduce(|right, peak| node(&peak, &right))
}

fn with_count(count: u64, tree: &[u8; DIGEST_BYTES]) -> [u8; DIGEST_BYTES] {
    Hasher::new(Domain::Tree).chain(&[2]).chain(&count.to_le_bytes()).chain(tree).finish()
}

/// The path from commit `index` to the root in the record of commit `later`. `node` looks up
/// results of [`Mountain::append`] by height and number. Returns `None` if a node is missing or
/// `later` is not later.
pub fn path(
    index: CommitIndex,
    later: CommitIndex,
    node: impl Fn(u8, u64) -> Option<[u8; DIGEST_BYTES]>,
) -> Option<Path> {
    let count = later.0;
    let mut at = index.0;
    let mut last = count.checked_sub(1)?;
    if at > last {
        return None;
    }
    let mut digests = Vec::new();
    let mut height = 0;
    while last > 0 {
        let beside = at ^ 1;
        if beside <= last {
            digests.push(subtree(height, beside, count, &node)?);
        }
        at /= 2;
        last /= 2;
        height += 1;
    }
    Some(Path::of(digests))
}

/// The root over the commits from `number << height` on: at most `1 << height` of them, and only
/// those below `count`.
fn subtree(
    height: u8,
    number: u64,
    count: u64,
    node: &impl Fn(u8, u64) -> Option<[u8; DIGEST_BYTES]>,
) -> Option<[u8; DIGEST_BYTES]> {
    let start = number << height;
    let present = count - start;
    if present >> height > 0 {
        return node(height, number);
    }
    // The right end of the range consists of mountains lower than the subtree.
    let heights = (0..height).rev().filter(|bit| present >> bit & 1 == 1);
    let peaks: Option<Vec<_>> = heights
        .map(|low| {
            // The commits before this mountain: all higher bits of the count.
            let before = count >> low ^ 1;
            node(low, before)
        })
        .collect();
    join(peaks?.into_iter())
}

/// The root in the record of commit `later`, if `path` leads to it from commit `index`.
pub fn root(
    path: &Path,
    (index, id): (CommitIndex, &CommitId),
    later: CommitIndex,
) -> Option<[u8; DIGEST_BYTES]> {
    let tree = path.root(leaf(id.as_bytes()), index.0, later.0)?;
    Some(with_count(later.0, &tree))
}

impl Encode for Mountain {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.count.to_le_bytes());
        self.peaks.iter().for_each(|peak| out.extend_from_slice(peak));
    }
}

impl Decode for Mountain {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = reader.u64()?;
        let peaks = (0..count.count_ones()).map(|_| reader.array()).collect::<Result<_, _>>()?;
        Ok(Self { count, peaks })
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;
    use crate::commit::merkle;

    fn id(number: u64) -> CommitId {
        let mut bytes = [9; DIGEST_BYTES];
        bytes[..8].copy_from_slice(&number.to_le_bytes());
        CommitId(bytes)
    }

    #[test]
    fn every_earlier_commit_is_proved_under_every_later_root() {
        let mut mountain = Mountain::default();
        let mut kept = BTreeMap::new();
        let mut ids = Vec::new();
        let mut roots = BTreeMap::from([(0, mountain.root())]);
        for number in 0..40 {
            for new in mountain.append(&id(number)) {
                assert_eq!(kept.insert((new.height, new.number), new.digest), None);
            }
            ids.push(id(number));
            roots.insert(number + 1, mountain.root());
            let find = |height, number| kept.get(&(height, number)).copied();
            assert_eq!(Mountain::at(mountain.next(), find).as_ref(), Some(&mountain));
            for Placed { height, number, digest } in mountain.placed() {
                assert_eq!(find(height, number), Some(digest));
            }
            assert_eq!(mountain.next(), CommitIndex(number + 1));
            assert_eq!(mountain.root(), with_count(number + 1, &merkle::root(&ids)));
            assert_eq!(Mountain::from_bytes(&mountain.to_bytes()).as_ref(), Ok(&mountain));
        }
        let find = |height, number| kept.get(&(height, number)).copied();
        for later in 0..=40 {
            for index in 0..later {
                let path = path(CommitIndex(index), CommitIndex(later), find).unwrap();
                let place = |number| usize::try_from(number).unwrap();
                assert_eq!(Path::to(&ids[..place(later)], place(index)), Some(path.clone()));
                let shown = |at, id| root(&path, (CommitIndex(at), &id), CommitIndex(later));
                assert_eq!(shown(index, id(index)).as_ref(), roots.get(&later));
                for other in (0..=later).filter(|other| *other != index) {
                    assert_ne!(shown(other, id(index)).as_ref(), roots.get(&later));
                    assert_ne!(shown(index, id(other)).as_ref(), roots.get(&later));
                }
                for count in (0..=41).filter(|count| *count != later) {
                    let shown = root(&path, (CommitIndex(index), &id(index)), CommitIndex(count));
                    assert_ne!(shown.as_ref(), roots.get(&later), "the root commits to the count");
                }
            }
            assert_eq!(path(CommitIndex(later), CommitIndex(later), find), None);
        }
        assert_eq!(path(CommitIndex(0), CommitIndex(40), |_, _| None), None);
    }
}
