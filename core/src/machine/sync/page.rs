//! Commit page: consecutive commits with records and leaves, without bodies.
//!
//! Invariant of a checked page: each record links to the one before, the leaves match their record,
//! and the last commit is the certified one or an ancestor of it. So pages may come from several
//! peers, in any order.

use alloc::vec::Vec;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    commit::{CommitRecord, Leaf, Path, merkle},
    machine::execution::Archive,
    message::GetCommits,
    params::LEAVES_MAX,
    units::CommitIndex,
};

/// Limit of commits in a page.
pub(crate) const COMMITS_MAX: usize = 64;

/// Length limit of a page, in bytes. The first commit is always included.
const BYTES_MAX: usize = 256 * 1024;

/// Consecutive commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Page {
    /// Path from the last commit to the certified one, unless both are the same.
    pub(super) path: Option<Path>,
    /// Commits in ascending order, at least one.
    pub(crate) commits: Vec<Commit>,
}

/// Record and leaves of a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Commit {
    pub(crate) record: CommitRecord,
    pub(crate) leaves: Vec<Leaf>,
}

impl Page {
    /// Stored commits of `request`. `None` if the first one is not stored.
    pub(crate) fn of(request: &GetCommits, archive: &Archive<'_>) -> Option<Self> {
        let mut commits = Vec::new();
        let mut bytes = 0;
        for index in (request.from.0..=request.to.0).take(COMMITS_MAX) {
            let index = CommitIndex(index);
            let Some((record, leaves)) = archive.record(index).zip(archive.leaves(index)) else {
                break;
            };
            bytes += record.to_bytes().len() + leaves.len() * Leaf::BYTES;
            if bytes > BYTES_MAX && !commits.is_empty() {
                break;
            }
            commits.push(Commit { record, leaves });
        }
        let last = commits.last()?.record.index;
        let path =
            if last == request.under { None } else { Some(archive.path(last, request.under)?) };
        Some(Self { path, commits })
    }

    /// The first commit of `request` after this page.
    pub(crate) fn rest_of(&self, request: &GetCommits) -> Option<CommitIndex> {
        let last = self.commits.last().map_or(request.from, |commit| commit.record.index);
        (last < request.to).then_some(CommitIndex(last.0 + 1))
    }

    /// Whether this page is a valid answer to `request`. `under` is the record of its certified
    /// commit.
    pub(crate) fn answers(&self, request: &GetCommits, under: &CommitRecord) -> bool {
        let (Some(first), Some(Commit { record: last, .. })) =
            (self.commits.first(), self.commits.last())
        else {
            return false;
        };
        let is_under = match &self.path {
            None => last.vote() == under.vote(),
            Some(path) => under.follows(last.vote(), path),
        };
        let follow = |pair: &[Commit]| match pair {
            [one, next] => {
                next.record.index.0 == one.record.index.0 + 1
                    && next.record.previous == one.record.id()
            }
            _ => true,
        };
        let whole = |Commit { record, leaves }: &Commit| {
            record.leaves as usize == leaves.len() && record.order_root == merkle::root(leaves)
        };
        first.record.index == request.from
            && last.index <= request.to
            && is_under
            && self.commits.windows(2).all(follow)
            && self.commits.iter().all(whole)
    }
}

impl Encode for Page {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.path.is_some().into());
        self.path.iter().for_each(|path| path.encode(out));
        out.push(u8::try_from(self.commits.len()).expect("a page has at most 64 commits"));
        for Commit { record, leaves } in &self.commits {
            record.encode(out);
            encode_list(leaves, out);
        }
    }
}

impl Decode for Page {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let path = match reader.u8()? {
            0 => None,
            1 => Some(Path::decode(reader)?),
            tag => return Err(DecodeError::UnknownTag { field: "path", actual: tag.into() }),
        };
        let commits = (0..reader.u8()?).map(|_| {
            let record = CommitRecord::decode(reader)?;
            Ok(Commit { record, leaves: reader.list("leaves", LEAVES_MAX)? })
        });
        Ok(Self { path, commits: commits.collect::<Result<_, _>>()? })
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::{
        checkpoint::CheckpointRef,
        commit::Mountain,
        committee::Author,
        digest::{BodyId, CheckpointId, CommitId, TxId},
        outcome::Outcome,
        time::Time,
        tx::NetworkId,
        units::Round,
    };

    /// A chain of `count` commits, and the ids of all but the last, beginning with the genesis.
    fn chain(count: u8) -> (Vec<Commit>, Vec<CommitId>) {
        let (mut mountain, mut ids) = (Mountain::default(), vec![CommitId([1; 32])]);
        mountain.append(&ids[0]);
        let mut commits = Vec::new();
        for number in 1..=count {
            let leaf = |at| Leaf {
                tx: TxId([number; 32]),
                body: BodyId([at; 32]),
                outcome: Outcome::Applied,
            };
            let leaves: Vec<Leaf> = (0..number % 3).map(leaf).collect();
            let id = CheckpointId([number; 32]);
            let record = CommitRecord {
                network: NetworkId([1; 4]),
                index: CommitIndex(number.into()),
                previous: ids[usize::from(number) - 1],
                leader: CheckpointRef { round: Round(number.into()), author: Author(1), id },
                time: Time::from_millis(number.into()),
                last: true,
                leaves: u32::try_from(leaves.len()).unwrap(),
                order_root: merkle::root(&leaves),
                history_root: mountain.root(),
                state_root: None,
                window_root: None,
            };
            mountain.append(&record.id());
            ids.push(record.id());
            commits.push(Commit { record, leaves });
        }
        ids.pop();
        (commits, ids)
    }

    fn request(from: u64, to: u64) -> GetCommits {
        GetCommits { from: CommitIndex(from), to: CommitIndex(to), under: CommitIndex(9) }
    }

    #[test]
    fn changing_any_byte_invalidates_a_page() {
        let (commits, ids) = chain(9);
        let under = commits[8].record.clone();
        let page = |from: usize, to: usize| Page {
            path: if to == 9 { None } else { Some(Path::to(&ids, to).unwrap()) },
            commits: commits[from - 1..to].to_vec(),
        };
        for (from, to) in [(1, 4), (3, 3), (5, 8), (6, 9), (9, 9)] {
            let good = page(from, to);
            let bytes = good.to_bytes();
            assert_eq!(Page::from_bytes(&bytes).as_ref(), Ok(&good));
            let asked = request(from as u64, 9);
            assert!(good.answers(&asked, &under), "{from} to {to}");
            for at in 0..bytes.len() {
                let mut bent = bytes.clone();
                bent[at] ^= 1;
                let taken = Page::from_bytes(&bent).is_ok_and(|page| page.answers(&asked, &under));
                assert!(!taken, "byte {at} of {} from {from} to {to}", bytes.len());
            }
        }
        assert!(!page(3, 6).answers(&request(3, 5), &under), "more than requested");
        assert!(!page(3, 6).answers(&request(2, 6), &under), "another first commit");
        let gap =
            Page { path: Path::to(&ids, 4), commits: vec![commits[1].clone(), commits[3].clone()] };
        assert!(!gap.answers(&request(2, 4), &under));
    }
}
