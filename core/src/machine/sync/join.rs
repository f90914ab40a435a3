//! Join: conditions for a node whose store is empty or can be an old copy.

use alloc::collections::BTreeSet;

use crate::{digest::NodeId, time::Time, units::CommitIndex};

/// The conditions that a node must meet before it takes submissions.
#[derive(Debug, Default)]
pub(crate) struct Join {
    /// The commit to reach: the lowest that a peer reported, so no single peer blocks the node.
    pub(crate) target: CommitIndex,
    /// Whether the node is a quorum alone and may have lost a chain. It then signs nothing before
    /// its first commit.
    pub(crate) needs_chain: bool,
    pub(crate) peers: PeerCheck,
}

/// Comparison of the own chain with those of the configured peers, once per start.
///
/// The resume rule asks validators alone. Their answers show no loss if this validator is a quorum
/// alone, or if the others were restored too.
#[derive(Debug, Default)]
pub(crate) struct PeerCheck {
    /// Whether this validator is a quorum alone in the current epoch.
    pub(crate) is_quorum_alone: bool,
    /// Configured peers without a report.
    silent: BTreeSet<NodeId>,
    /// Silent peers for which the validator waits.
    awaited: BTreeSet<NodeId>,
    /// End of that wait.
    until: Option<Time>,
    /// The highest commit that an awaited peer reported.
    target: CommitIndex,
    /// The highest commit that any configured peer reported. An old copy can become a quorum alone
    /// while it catches up.
    newest: CommitIndex,
}

impl PeerCheck {
    pub(crate) fn begin(
        &mut self,
        configured: BTreeSet<NodeId>,
        awaited: BTreeSet<NodeId>,
        until: Option<Time>,
    ) {
        self.silent = configured;
        self.awaited = awaited;
        self.until = until;
    }

    pub(crate) fn is_silent(&self, peer: &NodeId) -> bool {
        self.silent.contains(peer)
    }

    /// Notes the last commit of a peer. Only its first report counts.
    pub(crate) fn note(&mut self, peer: &NodeId, commit: CommitIndex) {
        if self.silent.remove(peer) {
            self.newest = self.newest.max(commit);
        }
        if self.awaited.remove(peer) {
            self.target = self.target.max(commit);
        }
    }

    /// Ends the wait for silent peers if its time is over. Returns whether it has ended now.
    pub(crate) fn expire(&mut self, now: Time) -> bool {
        self.until.is_some_and(|until| until <= now)
            && !core::mem::take(&mut self.awaited).is_empty()
    }

    pub(crate) fn awaited_peer(&self) -> Option<NodeId> {
        self.awaited.first().copied()
    }

    /// The commit that a node at commit `own` must reach before it signs.
    pub(crate) fn awaited_commit(&self, own: CommitIndex) -> Option<CommitIndex> {
        Some(if self.is_quorum_alone { self.newest } else { self.target }).filter(|to| *to > own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEERS: [NodeId; 2] = [NodeId([1; 32]), NodeId([2; 32])];

    fn check(is_quorum_alone: bool, awaited: &[NodeId], until: Option<Time>) -> PeerCheck {
        let mut check = PeerCheck { is_quorum_alone, ..PeerCheck::default() };
        check.begin(PEERS.into(), awaited.iter().copied().collect(), until);
        check
    }

    #[test]
    fn each_configured_peer_must_report_and_the_highest_commit_counts() {
        let mut check = check(true, &PEERS, None);
        check.note(&NodeId([3; 32]), CommitIndex(99));
        check.note(&PEERS[0], CommitIndex(9));
        assert!(!check.expire(Time::from_millis(u64::MAX)));
        assert_eq!(check.awaited_peer(), Some(PEERS[1]));
        check.note(&PEERS[1], CommitIndex(5));
        check.note(&PEERS[1], CommitIndex(99));
        assert_eq!(check.awaited_peer(), None);
        assert_eq!(check.awaited_commit(CommitIndex(8)), Some(CommitIndex(9)));
        assert_eq!(check.awaited_commit(CommitIndex(9)), None);
    }

    #[test]
    fn the_end_of_the_wait_keeps_a_reported_commit() {
        let mut check = check(true, &PEERS, Some(Time::from_millis(10)));
        check.note(&PEERS[0], CommitIndex(9));
        let ended = [9, 10, 11].map(|now| check.expire(Time::from_millis(now)));
        assert_eq!((ended, check.awaited_peer()), ([false, true, false], None));
        assert_eq!(check.awaited_commit(CommitIndex(1)), Some(CommitIndex(9)));
    }

    #[test]
    fn a_peer_that_is_not_awaited_stops_only_a_quorum_of_one() {
        let mut check = check(false, &[], None);
        check.note(&PEERS[0], CommitIndex(9));
        assert_eq!(check.awaited_commit(CommitIndex(1)), None);
        check.is_quorum_alone = true;
        assert_eq!(check.awaited_commit(CommitIndex(1)), Some(CommitIndex(9)));
    }
}
