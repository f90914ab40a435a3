//! Join: conditions for a node whose store is empty or can be an old copy.

use alloc::{collections::BTreeMap, vec::Vec};

use crate::{
    commit::CommitRecord,
    digest::NodeId,
    machine::interface::RequestId,
    time::{Span, Time},
    units::{CommitIndex, Round},
};

/// Length limit of an inventory, in bytes. A certificate of 100 validators has at most 600 kB.
const INVENTORY_BYTES_MAX: usize = 1 << 20;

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

/// Comparison of the own chain with those of the configured peers or the members, at each start.
///
/// The resume rule asks validators alone. Their answers show no loss if this validator is a quorum
/// alone, or if the others were restored too.
///
/// Invariant: only data that the committee has signed extends the patience without a limit.
#[derive(Debug, Default)]
pub(crate) struct PeerCheck {
    /// Whether this validator is a quorum alone in the current epoch.
    pub(crate) is_quorum_alone: bool,
    /// Whether the peers are members of a network of sites. No operator has vouched for them, so
    /// their claims expire.
    pub(crate) has_members: bool,
    pub(crate) store: StoreAge,
    /// The links of a restored site, until it has caught up or has ended an epoch itself. The
    /// ledger that it lacks can have made it a quorum alone.
    undecided_links: Option<Vec<NodeId>>,
    /// The highest own round whose signature a peer has shown.
    pub(crate) signed: Round,
    /// The snapshot that peers have offered and not supplied.
    pub(crate) withheld_offer: CommitIndex,
    /// The peer whose proof state sync follows. No other peer is asked, because one that holds a
    /// request open would use up the patience.
    pub(crate) prover: Option<NodeId>,
    /// The lowest offered snapshot that waits for a nearer source.
    deferred: Option<CommitIndex>,
    /// Whether the patience has been over once. Silent peers then defer no offer.
    has_waited: bool,
    peers: BTreeMap<NodeId, Peer>,
    patience: Span,
    began: Time,
    /// End of the patience. `None` without a check.
    until: Option<Time>,
    progress: Progress,
    /// Whether the claims of members have expired. Later claims then count for nothing.
    pub(crate) has_expired: bool,
    request_count: u64,
}

/// Knowledge about the store of a site's validator that is a quorum alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StoreAge {
    /// Nothing suggests that the store lacks a signed round.
    #[default]
    Current,
    /// The store is a copy.
    Unknown,
    /// The store has lacked a signed round.
    Outdated,
}

/// The wait for a peer that has not answered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Wait {
    #[default]
    None,
    Limited,
    Unlimited,
}

/// Values that change only when data arrives that the committee has signed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) accepted: Round,
    pub(crate) commit: CommitIndex,
    /// The target of state sync.
    pub(crate) target: CommitIndex,
    /// Bodies that the fetched commits lack.
    pub(crate) missing_bodies: usize,
    /// Parts that the ledger of a snapshot lacks.
    pub(crate) missing_parts: usize,
}

#[derive(Debug, Default)]
struct Peer {
    wait: Wait,
    has_answered: bool,
    /// Whether its answer has extended the patience since the last progress.
    has_extended: bool,
    /// The last commit by its first report.
    claim: Option<CommitIndex>,
    /// Whether the claim also stops a validator that is no quorum alone.
    is_claim_awaited: bool,
    /// Whether the peer answers, and has no checkpoints for its newest commits.
    lacks_checkpoints: bool,
    /// The commit of its last valid proof.
    proven: Option<CommitRecord>,
    /// Whether the peer has proved a commit and not supplied it.
    has_withheld: bool,
    /// Whether the peer has shown a signature that no other peer had shown.
    has_shown: bool,
    /// Whether an offer has waited a whole patience for the checkpoints of this peer.
    is_passed_over: bool,
    /// The open request for its inventory, with the bytes so far.
    open: Option<(RequestId, Vec<u8>)>,
}

impl Peer {
    /// Whether the peer can supply checkpoints that end after `own` and before `snapshot`.
    fn is_nearer(&self, own: CommitIndex, snapshot: CommitIndex) -> bool {
        let is_between = self.claim.is_some_and(|claim| own < claim && claim < snapshot);
        is_between && self.has_answered && !self.lacks_checkpoints && !self.is_passed_over
    }
}

impl PeerCheck {
    pub(crate) fn begin(
        &mut self,
        peers: impl Iterator<Item = (NodeId, Wait)>,
        patience: Span,
        now: Time,
    ) {
        self.peers = peers.map(|(id, wait)| (id, Peer { wait, ..Peer::default() })).collect();
        self.patience = patience;
        self.began = now;
        self.until = Some(now + patience);
    }

    /// Keeps the check of a copied store open, in case the site becomes a quorum alone.
    pub(crate) fn await_role(&mut self, links: &[NodeId]) {
        self.undecided_links = Some(links.to_vec());
    }

    pub(crate) const fn awaits_role(&self) -> bool {
        self.undecided_links.is_some() && !self.is_quorum_alone
    }

    /// Notes the role in an epoch. A copy that becomes a quorum alone can have signed in that
    /// epoch, so it begins the same check as a copy that starts in that role.
    pub(crate) fn enter_epoch(&mut self, is_quorum_alone: bool, now: Time) {
        let was_alone = core::mem::replace(&mut self.is_quorum_alone, is_quorum_alone);
        if is_quorum_alone
            && !was_alone
            && let Some(links) = &self.undecided_links
        {
            let wait =
                |id: &NodeId| if links.contains(id) { Wait::Unlimited } else { Wait::Limited };
            let peers = Vec::from_iter(self.peers.keys().map(|id| (*id, wait(id))));
            self.begin(peers.into_iter(), self.patience, now);
            self.store = StoreAge::Unknown;
            self.has_waited = false;
        }
    }

    /// Notes the last commit. A new one shows that the ledger runs without this site.
    pub(crate) fn note_commit(&mut self, index: CommitIndex, time: Time) {
        // The time alone would not do on a machine whose clock is behind. The lowest claim counts,
        // so that no single member keeps the site a copy.
        let claim = self.peers.values().filter_map(|peer| peer.claim).min();
        if time > self.began && Some(index) > claim {
            self.end_role_wait();
        }
    }

    pub(crate) fn end_role_wait(&mut self) {
        self.undecided_links = None;
    }

    /// Whether `peer` is part of the check and has not answered.
    pub(crate) fn is_silent(&self, peer: &NodeId) -> bool {
        self.peers.get(peer).is_some_and(|peer| !peer.has_answered)
    }

    /// Notes the last commit of a peer. Only its first report counts.
    pub(crate) fn note_claim(&mut self, peer: &NodeId, commit: CommitIndex) {
        if let Some(peer) = self.peers.get_mut(peer)
            && peer.claim.is_none()
            && !self.has_expired
        {
            peer.claim = Some(commit);
            peer.is_claim_awaited = peer.wait != Wait::None;
        }
    }

    /// Notes that a peer has told all that it has.
    pub(crate) fn note_answer(&mut self, peer: &NodeId, now: Time) {
        let Some(peer) = self.peers.get_mut(peer).filter(|peer| !peer.has_answered) else { return };
        peer.has_answered = true;
        // The patience can be over for long, and the peer needs time to supply its commits.
        if peer.wait == Wait::Unlimited && !peer.has_extended {
            peer.has_extended = true;
            self.extend(now);
        }
    }

    /// Notes the highest own round so far, which `peer` has shown and the key has signed at `time`.
    /// Old signatures extend the patience once per peer. A new one shows a second machine.
    pub(crate) fn note_signature(&mut self, peer: &NodeId, round: Round, time: Time, now: Time) {
        self.signed = round;
        let Some(peer) = self.peers.get_mut(peer) else { return };
        if !core::mem::replace(&mut peer.has_shown, true) || time > self.began {
            self.extend(now);
        }
    }

    /// Returns whether the offer of `snapshot` must wait, for a validator at commit `own`.
    ///
    /// State sync cannot return to checkpoints. If it stalled on its way, a member between the own
    /// commit and the snapshot would be cut off, because its newest commits have no proof.
    pub(crate) fn defer_offer(&mut self, own: CommitIndex, snapshot: CommitIndex) -> bool {
        let is_deferred = self.has_nearer_source(own, snapshot);
        if is_deferred {
            self.deferred = Some(self.deferred.map_or(snapshot, |before| before.min(snapshot)));
        }
        is_deferred
    }

    /// Returns whether a deferred offer can now be followed.
    pub(crate) fn resume_offers(&mut self, own: CommitIndex, now: Time) -> bool {
        let is_due = self.deferred.is_some_and(|snapshot| !self.has_nearer_source(own, snapshot));
        if is_due {
            self.deferred = None;
            self.extend(now);
        }
        is_due
    }

    /// Lets a deferred offer wait no longer for the silent peers, or else for the nearest one.
    pub(crate) fn pass_over_source(&mut self, own: CommitIndex, now: Time) {
        let Some(snapshot) = self.deferred else { return };
        if !self.awaits_first_answers() {
            let nearer = self.peers.values_mut().filter(|peer| peer.is_nearer(own, snapshot));
            if let Some(nearest) = nearer.min_by_key(|peer| peer.claim) {
                nearest.is_passed_over = true;
            }
        }
        self.extend(now);
    }

    fn has_nearer_source(&self, own: CommitIndex, snapshot: CommitIndex) -> bool {
        let is_nearer = |peer: &Peer| peer.is_nearer(own, snapshot);
        self.is_quorum_alone
            && self.has_members
            && (self.awaits_first_answers() || self.peers.values().any(is_nearer))
    }

    fn awaits_first_answers(&self) -> bool {
        !self.has_waited && self.awaited_peer().is_some()
    }

    /// Notes the commit that a peer has proved.
    pub(crate) fn note_proof(&mut self, peer: &NodeId, record: CommitRecord) {
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.lacks_checkpoints |= peer.claim <= Some(record.index);
            peer.proven = Some(record);
        }
    }

    /// Notes that a peer is in state sync, and has shown its inventory.
    pub(crate) fn note_syncing(&mut self, peer: &NodeId) {
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.lacks_checkpoints = true;
        }
    }

    /// Extends the patience if `progress` is new.
    pub(crate) fn note_progress(&mut self, progress: Progress, now: Time) {
        if core::mem::replace(&mut self.progress, progress) != progress {
            self.peers.values_mut().for_each(|peer| peer.has_extended = false);
            self.extend(now);
        }
    }

    fn extend(&mut self, now: Time) {
        self.until = self.until.map(|_| now + self.patience);
    }

    /// The end of the patience, if it lies ahead.
    pub(crate) fn deadline(&self, now: Time) -> Option<Time> {
        self.until.filter(|until| *until > now)
    }

    pub(crate) fn is_patience_over(&self, now: Time) -> bool {
        self.until.is_some_and(|until| until <= now)
    }

    /// Ends the limited waits for silent peers. A validator that needs others also stops waiting
    /// for the commits of members.
    pub(crate) fn end_limited_waits(&mut self) {
        self.has_waited = true;
        for peer in self.peers.values_mut() {
            if peer.wait == Wait::Limited {
                peer.wait = Wait::None;
            }
            peer.is_claim_awaited &= !self.has_members;
        }
    }

    /// Whether a configured peer claims a commit above `own` that it may still supply.
    pub(crate) fn has_lasting_claim(&self, own: CommitIndex) -> bool {
        let is_lasting = |peer: &Peer| peer.claim > Some(own) && !peer.lacks_checkpoints;
        !self.has_members && self.peers.values().any(is_lasting)
    }

    /// Stops waiting for the commits that peers have claimed.
    pub(crate) fn drop_claims(&mut self) {
        self.has_expired = self.has_members;
        for peer in self.peers.values_mut() {
            peer.claim = peer.claim.map(|_| CommitIndex::ZERO);
            peer.proven = None;
        }
    }

    /// The lowest proved commit above `own`, and its peer.
    pub(crate) fn next_proven(&self, own: CommitIndex) -> Option<(NodeId, CommitRecord)> {
        let supplying = self.peers.iter().filter(|(_, peer)| !peer.has_withheld);
        let proven = supplying.filter_map(|(id, peer)| Some((*id, peer.proven.as_ref()?)));
        let ahead = proven.filter(|(_, record)| record.index > own);
        ahead.min_by_key(|(_, record)| record.index).map(|(id, record)| (id, record.clone()))
    }

    /// Gives `peer` the whole patience to supply the commits that it has proved.
    pub(crate) fn follow_prover(&mut self, peer: NodeId, now: Time) {
        self.prover = Some(peer);
        self.extend(now);
    }

    /// Ignores the proofs of the present prover from now on. Those of other peers still count.
    pub(crate) fn drop_prover(&mut self) {
        if let Some(peer) = self.prover.take().and_then(|prover| self.peers.get_mut(&prover)) {
            peer.has_withheld = true;
        }
    }

    /// Stops waiting for a peer that the site no longer admits.
    pub(crate) fn remove(&mut self, peer: &NodeId) {
        self.peers.remove(peer);
    }

    /// Lets each absent peer that is ahead of the commit `own` answer again.
    pub(crate) fn note_absent(&mut self, own: CommitIndex, is_absent: impl Fn(&NodeId) -> bool) {
        for (id, peer) in &mut self.peers {
            if peer.claim > Some(own) && is_absent(id) {
                peer.has_answered = false;
                peer.lacks_checkpoints = false;
            }
        }
    }

    pub(crate) fn handle_disconnect(&mut self, peer: &NodeId) {
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.open = None;
        }
    }

    pub(crate) fn awaited_peer(&self) -> Option<NodeId> {
        let is_awaited = |peer: &Peer| !peer.has_answered && peer.wait != Wait::None;
        self.peers.iter().find(|(_, peer)| is_awaited(peer)).map(|(id, _)| *id)
    }

    /// The commit that a node at commit `own` must reach before it signs. An old copy can become a
    /// quorum alone while it catches up, and then all claims count.
    pub(crate) fn awaited_commit(&self, own: CommitIndex) -> Option<CommitIndex> {
        let peers = self.peers.values().filter(|it| self.is_quorum_alone || it.is_claim_awaited);
        peers.filter_map(|peer| peer.claim).max().filter(|claim| *claim > own)
    }

    /// Opens a request for the inventory of a peer of the check, unless one is open.
    pub(crate) fn open_request(&mut self, peer: &NodeId) -> Option<RequestId> {
        let peer = self.peers.get_mut(peer).filter(|peer| peer.open.is_none())?;
        let id = RequestId::Inventory(self.request_count);
        self.request_count += 1;
        peer.open = Some((id, Vec::new()));
        Some(id)
    }

    /// Adds bytes of an answer. Bytes beyond the limit are dropped, which invalidates the answer.
    pub(crate) fn add_bytes(&mut self, peer: &NodeId, id: RequestId, bytes: &[u8]) {
        if let Some(Peer { open: Some((open, answer)), .. }) = self.peers.get_mut(peer)
            && *open == id
            && answer.len() < INVENTORY_BYTES_MAX
        {
            answer.extend_from_slice(bytes);
        }
    }

    /// Closes a request. Returns the received bytes.
    pub(crate) fn close_request(&mut self, peer: &NodeId, id: RequestId) -> Option<Vec<u8>> {
        self.peers.get_mut(peer)?.open.take_if(|(open, _)| *open == id).map(|(_, bytes)| bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEERS: [NodeId; 2] = [NodeId([1; 32]), NodeId([2; 32])];

    const fn at(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    /// A check with a patience of 10 ms.
    fn check(is_quorum_alone: bool, wait: Wait) -> PeerCheck {
        let mut check = PeerCheck { is_quorum_alone, ..PeerCheck::default() };
        check.begin(PEERS.into_iter().map(|peer| (peer, wait)), Span::from_millis(10), at(0));
        check
    }

    fn answer(check: &mut PeerCheck, peer: &NodeId, commit: u64) {
        check.note_claim(peer, CommitIndex(commit));
        check.note_answer(peer, at(0));
    }

    #[test]
    fn a_copy_that_becomes_a_quorum_alone_asks_its_links_again_unless_it_has_caught_up() {
        for (index, time, awaited) in
            [(10, 0, Some(PEERS[1])), (9, 1, Some(PEERS[1])), (10, 1, None)]
        {
            let mut check = check(true, Wait::Unlimited);
            check.await_role(&PEERS[1..]);
            answer(&mut check, &PEERS[0], 99);
            answer(&mut check, &PEERS[1], 9);
            check.enter_epoch(false, at(20));
            check.store = StoreAge::Current;
            check.note_commit(CommitIndex(index), at(time));
            check.enter_epoch(true, at(30));
            check.end_limited_waits();
            assert_eq!(check.awaited_peer(), awaited);
            assert_eq!(check.store == StoreAge::Unknown, awaited.is_some());
            assert!(!check.awaits_role());
        }
    }

    #[test]
    fn each_configured_peer_must_report_and_the_highest_commit_counts() {
        let mut check = check(true, Wait::Unlimited);
        answer(&mut check, &NodeId([3; 32]), 99);
        answer(&mut check, &PEERS[0], 9);
        check.end_limited_waits();
        assert_eq!(check.awaited_peer(), Some(PEERS[1]));
        answer(&mut check, &PEERS[1], 5);
        answer(&mut check, &PEERS[1], 99);
        assert_eq!(check.awaited_peer(), None);
        assert_eq!(check.awaited_commit(CommitIndex(8)), Some(CommitIndex(9)));
        assert_eq!(check.awaited_commit(CommitIndex(9)), None);
    }

    #[test]
    fn the_end_of_the_wait_keeps_the_commit_of_a_configured_peer_and_not_that_of_a_member() {
        for has_members in [false, true] {
            let mut check = PeerCheck { has_members, ..check(false, Wait::Limited) };
            answer(&mut check, &PEERS[0], 9);
            assert_eq!([9, 10].map(|now| check.is_patience_over(at(now))), [false, true]);
            check.end_limited_waits();
            assert_eq!(check.awaited_peer(), None);
            assert_eq!(check.awaited_commit(CommitIndex(1)).is_none(), has_members);
            assert_eq!(check.has_lasting_claim(CommitIndex(1)), !has_members);
        }
    }

    #[test]
    fn a_peer_that_is_not_awaited_stops_only_a_quorum_of_one() {
        let mut check = check(false, Wait::None);
        answer(&mut check, &PEERS[0], 9);
        assert_eq!(check.awaited_commit(CommitIndex(1)), None);
        check.is_quorum_alone = true;
        assert_eq!(check.awaited_commit(CommitIndex(1)), Some(CommitIndex(9)));
    }

    #[test]
    fn only_new_signed_data_and_a_required_answer_extend_the_patience() {
        let mut limited = check(true, Wait::Limited);
        limited.note_answer(&PEERS[0], at(5));
        assert_eq!(limited.deadline(at(5)), Some(at(10)));
        let progress = Progress { commit: CommitIndex(1), ..Progress::default() };
        [6, 7].into_iter().for_each(|now| limited.note_progress(progress, at(now)));
        assert_eq!(limited.deadline(at(7)), Some(at(16)));
        let mut unlimited = check(true, Wait::Unlimited);
        unlimited.note_claim(&PEERS[0], CommitIndex(9));
        for now in [50, 55] {
            unlimited.note_absent(CommitIndex(1), |_| true);
            unlimited.note_answer(&PEERS[0], at(now));
        }
        assert_eq!(unlimited.deadline(at(55)), Some(at(60)));
    }

    #[test]
    fn old_signatures_extend_the_patience_once_per_peer_and_new_ones_always() {
        let mut check = check(true, Wait::Limited);
        for now in [3, 6] {
            check.note_signature(&PEERS[0], Round(now), at(0), at(now));
        }
        assert_eq!(check.deadline(at(6)), Some(at(13)));
        check.note_signature(&PEERS[0], Round(7), at(1), at(7));
        assert_eq!(check.deadline(at(7)), Some(at(17)));
    }

    #[test]
    fn an_offer_waits_for_silent_members_and_then_for_each_nearer_one() {
        let mut check = PeerCheck { has_members: true, ..check(true, Wait::Unlimited) };
        let own = CommitIndex(1);
        answer(&mut check, &PEERS[0], 5);
        assert!(check.defer_offer(own, CommitIndex(9)));
        let mut end_patience = |now| {
            check.pass_over_source(own, at(now));
            check.end_limited_waits();
            (check.resume_offers(own, at(now)), check.defer_offer(own, CommitIndex(5)))
        };
        assert_eq!(end_patience(10), (false, false), "the member's own offer no longer waits");
        assert_eq!(end_patience(20), (true, false));
    }

    #[test]
    fn a_peer_that_the_site_no_longer_admits_is_not_awaited() {
        let mut check = check(true, Wait::Unlimited);
        answer(&mut check, &PEERS[0], 9);
        PEERS.iter().for_each(|peer| check.remove(peer));
        assert_eq!(check.awaited_peer(), None);
        assert_eq!(check.awaited_commit(CommitIndex(1)), None);
    }

    #[test]
    fn a_required_peer_that_leaves_with_newer_commits_is_awaited_again() {
        let mut check = check(true, Wait::Unlimited);
        answer(&mut check, &PEERS[0], 5);
        answer(&mut check, &PEERS[1], 9);
        check.note_absent(CommitIndex(5), |_| true);
        assert_eq!(check.awaited_peer(), Some(PEERS[1]));
    }
}
