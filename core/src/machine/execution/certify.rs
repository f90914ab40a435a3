//! Certifier: collects votes of accepted checkpoints until a quorum certifies a commit.
//!
//! Input: the votes of each accepted checkpoint, and the commits that this node executed. Output:
//! each certificate once, evidence against validators that vote for two commits of one index, and
//! an alarm if the committee certifies another commit than this node executed.
//!
//! Invariant: per index, only the first vote of an author counts. Votes are stored for indexes up
//! to `WINDOW` below and above the last executed one. The signature of a checkpoint is stored once
//! for all its votes. A node that is further behind gets certificates from peers. Votes at or below
//! the last certified index are dropped, because a certificate covers all commits before it.
//!
//! Left out on purpose: checking signatures. Accepted checkpoints are verified.

use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};

use crate::{
    checkpoint::Vote,
    commit::{Certificate, Signer},
    committee::{Author, Committee},
    digest::CommitId,
    units::CommitIndex,
};

/// Distance from the last executed commit within which votes count: several seconds of commits.
const WINDOW: u64 = 64;

/// Votes of all authors for one index.
type Ballot = BTreeMap<Author, (CommitId, Arc<Signer>)>;

/// Votes and the certificates that follow from them.
#[derive(Debug)]
pub(crate) struct Certifier {
    ballots: BTreeMap<CommitIndex, Ballot>,
    /// Commits that this node executed, from the last certified one on.
    executed: BTreeMap<CommitIndex, CommitId>,
    last: CommitIndex,
    /// The highest certified commit.
    certified: Option<Vote>,
}

/// Result of counting the votes of one checkpoint.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Counted {
    /// New certificates, ascending.
    pub(crate) certificates: Vec<Certificate>,
    /// Authors that voted for two commits of one index.
    pub(crate) evidence: Vec<DoubleVote>,
    /// Present if a certificate contradicts the commit of this node.
    pub(crate) divergence: Option<Divergence>,
}

/// Proof that a validator voted for two commits of one index. Both signatures were checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DoubleVote {
    /// The index.
    pub(crate) index: CommitIndex,
    /// The vote that arrived first.
    pub(crate) first: Arc<Signer>,
    /// The contradicting vote.
    pub(crate) second: Arc<Signer>,
}

/// Violation of consensus safety: the committee certified another commit than this node executed.
/// The node must stop signing and keep its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "consensus safety violation: the committee certified {certified} as commit {index}, but this \
     node executed {own}"
)]
pub(crate) struct Divergence {
    /// The index.
    pub(crate) index: CommitIndex,
    /// The commit that this node executed.
    pub(crate) own: CommitId,
    /// The commit that a quorum executed.
    pub(crate) certified: CommitId,
}

impl Certifier {
    /// A certifier after the last executed commit. The genesis is commit 0.
    pub(crate) fn new(last: Vote) -> Self {
        Self {
            ballots: BTreeMap::new(),
            executed: BTreeMap::from([(last.index, last.id)]),
            last: last.index,
            certified: None,
        }
    }

    /// The highest certified commit.
    pub(crate) const fn certified(&self) -> Option<Vote> {
        self.certified
    }

    /// Drops the votes that have led to no certificate.
    pub(crate) fn drop_votes(&mut self) {
        self.ballots.clear();
    }

    /// Notes a commit that this node executed, or installed from a snapshot.
    pub(crate) fn note_executed(&mut self, own: Vote) -> Option<Divergence> {
        self.last = self.last.max(own.index);
        self.executed.insert(own.index, own.id);
        self.keep_window();
        self.compare()
    }

    /// Notes a verified certificate of a peer.
    pub(crate) fn note_certified(&mut self, vote: Vote) -> Option<Divergence> {
        if self.certified.is_some_and(|known| known.index >= vote.index) {
            return None;
        }
        self.certified = Some(vote);
        let divergence = self.compare();
        self.keep_window();
        divergence
    }

    /// Counts the votes of an accepted checkpoint, own ones included.
    pub(crate) fn vote(&mut self, signer: Signer, committee: &Committee) -> Counted {
        let mut counted = Counted::default();
        let author = signer.core.author;
        let signer = Arc::new(signer);
        for vote in &signer.votes {
            if !self.counts(vote.index) {
                continue;
            }
            let ballot = self.ballots.entry(vote.index).or_default();
            let (id, first) = ballot.entry(author).or_insert_with(|| (vote.id, signer.clone()));
            if *id != vote.id {
                let first = first.clone();
                let second = signer.clone();
                counted.evidence.push(DoubleVote { index: vote.index, first, second });
                continue;
            }
            if let Some(certificate) = complete(ballot, *vote, committee) {
                counted.certificates.push(certificate);
                counted.divergence = counted.divergence.or(self.note_certified(*vote));
            }
        }
        counted
    }

    /// Whether a vote for `index` can still lead to a certificate, and lies within the window.
    fn counts(&self, index: CommitIndex) -> bool {
        let certified = self.certified.map_or(CommitIndex::ZERO, |vote| vote.index);
        index > certified
            && index.0 > self.last.0.saturating_sub(WINDOW)
            && index.0 <= self.last.0.saturating_add(WINDOW)
    }

    /// Compares only the highest certified commit, because its id covers all commits before it.
    fn compare(&self) -> Option<Divergence> {
        let Vote { index, id: certified } = self.certified?;
        let own = *self.executed.get(&index)?;
        (own != certified).then_some(Divergence { index, own, certified })
    }

    fn keep_window(&mut self) {
        let certified = self.certified.map_or(CommitIndex::ZERO, |vote| vote.index);
        let lowest = certified.0.max(self.last.0.saturating_sub(WINDOW));
        self.ballots = self.ballots.split_off(&CommitIndex(lowest.saturating_add(1)));
        self.executed = self.executed.split_off(&CommitIndex(lowest));
    }
}

/// The certificate for `vote`, if its voters are a quorum.
fn complete(ballot: &Ballot, vote: Vote, committee: &Committee) -> Option<Certificate> {
    let same = || ballot.iter().filter(|(_, (id, _))| *id == vote.id);
    if committee.weigh(same().map(|(author, _)| *author)) < committee.quorum() {
        return None;
    }
    let signers = same().map(|(_, (_, signer))| Signer::clone(signer)).collect();
    Some(Certificate { vote, signers })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        commit::certificate_tests::{NETWORK, committee, key, signer, vote},
        keys::DeviceVerifier,
    };

    fn ids(counted: &Counted) -> Vec<Vote> {
        counted.certificates.iter().map(|certificate| certificate.vote).collect()
    }

    #[test]
    fn quorum_certifies_a_commit_once() {
        let (committee, keys) = committee(4);
        let mut certifier = Certifier::new(vote(0, 0));
        let mut count_votes = |author: u16, votes: &[Vote]| {
            certifier.vote(signer(author, &keys[usize::from(author)], votes), &committee)
        };
        assert_eq!(count_votes(0, &[vote(1, 1), vote(2, 2)]), Counted::default());
        assert_eq!(count_votes(2, &[vote(1, 1)]), Counted::default());
        assert_eq!(
            count_votes(2, &[vote(1, 1)]),
            Counted::default(),
            "a repeated vote does not count"
        );
        let counted = count_votes(1, &[vote(1, 1), vote(2, 2)]);
        assert_eq!(ids(&counted), [vote(1, 1)]);
        let certificate = &counted.certificates[0];
        assert_eq!(certificate.verify(&committee, NETWORK, &DeviceVerifier), Ok(3));
        assert_eq!(count_votes(3, &[vote(1, 1)]), Counted::default(), "already certified");
        assert_eq!(ids(&count_votes(2, &[vote(2, 2)])), [vote(2, 2)]);
        assert_eq!(certifier.certified(), Some(vote(2, 2)));
        assert!(certifier.ballots.is_empty());
    }

    #[test]
    fn only_the_first_vote_of_an_author_counts() {
        let (committee, _) = committee(4);
        let mut certifier = Certifier::new(vote(0, 0));
        let (first, second) =
            (signer(1, &key(1), &[vote(1, 1)]), signer(1, &key(1), &[vote(1, 2)]));
        assert_eq!(certifier.vote(first.clone(), &committee), Counted::default());
        let counted = certifier.vote(second.clone(), &committee);
        let (first, second) = (Arc::new(first), Arc::new(second));
        let expected = DoubleVote { index: CommitIndex(1), first, second };
        assert_eq!(counted.evidence, [expected]);
        for author in [0, 2] {
            let counted = certifier.vote(signer(author, &key(0), &[vote(1, 2)]), &committee);
            assert_eq!(counted, Counted::default(), "the second vote of 1 does not count");
        }
    }

    #[test]
    fn divergence_is_reported_in_either_order() {
        let (committee, keys) = committee(1);
        let certify = |certifier: &mut Certifier| {
            certifier.vote(signer(0, &keys[0], &[vote(1, 1)]), &committee).divergence
        };
        let expected = Divergence {
            index: CommitIndex(1),
            own: CommitId([7; 32]),
            certified: CommitId([1; 32]),
        };
        let mut ahead = Certifier::new(vote(0, 0));
        assert_eq!(ahead.note_executed(vote(1, 7)), None);
        assert_eq!(certify(&mut ahead), Some(expected));
        let mut behind = Certifier::new(vote(0, 0));
        assert_eq!(certify(&mut behind), None);
        assert_eq!(behind.note_executed(vote(1, 7)), Some(expected));
        let mut agreed = Certifier::new(vote(0, 0));
        assert_eq!((certify(&mut agreed), agreed.note_executed(vote(1, 1))), (None, None));
    }

    #[test]
    fn stored_votes_are_limited_to_the_window() {
        let (committee, _) = committee(4);
        let mut certifier = Certifier::new(vote(100, 0));
        for index in [0, 36, 37, 100, 164, 165, u64::MAX] {
            certifier.vote(signer(0, &key(0), &[vote(index, 1)]), &committee);
        }
        let indexes = |certifier: &Certifier| -> Vec<u64> {
            certifier.ballots.keys().map(|index| index.0).collect()
        };
        assert_eq!(indexes(&certifier), [37, 100, 164]);
        for index in 101..=300 {
            assert_eq!(certifier.note_executed(vote(index, 1)), None);
        }
        assert_eq!(indexes(&certifier), []);
        assert_eq!(certifier.executed.len() as u64, WINDOW + 1);
        assert_eq!(certifier.note_certified(vote(280, 1)), None);
        assert_eq!(certifier.executed.len(), 21);
        assert_eq!(certifier.note_certified(vote(270, 9)), None, "an older certificate is ignored");
    }
}
