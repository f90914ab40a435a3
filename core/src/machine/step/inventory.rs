//! Inventories: a validator that is a quorum alone asks its peers for its newest signatures.
//!
//! Invariant: nothing in an inventory counts without a valid signature of the current epoch.

use alloc::vec::Vec;

use super::super::{
    components::Components,
    consensus::Validator,
    execution::Archive,
    interface::{Context, Fault, RequestId, StateKey, Timer},
    sync::{CommitProof, Inventory, InventoryRequest, StoreAge},
};
use crate::{
    codec::Decode as _, commit::Signer, committee::Author, digest::NodeId, message::Message,
    units::Round,
};

impl Components {
    /// The inventory of this node for the validator `author`.
    pub(super) fn inventory(&self, author: Author, cx: &mut Context<'_>) -> Inventory {
        let last = self.execution.chain.last().index;
        let synced: Option<CommitProof> = cx.tables().read_state(StateKey::SyncProof);
        let certified = CommitProof::of_certified(last, &Archive::new(cx.reads));
        let proofs = Vec::from_iter(synced.into_iter().chain(certified));

        let engine = &self.consensus.engine;
        let held = engine.accepted().chain(engine.pending()).chain(self.sync.checkpoints());
        let held = held.filter(|one| one.author() == author).max_by_key(|one| one.round());
        let held = held.map(|one| Signer::from(one.checkpoint()));
        let certificates = proofs.iter().map(|proof| &proof.certificate);
        let certificates = certificates.chain(self.sync.offer().map(|offer| &offer.certificate));
        let signers = certificates.flat_map(|certificate| &certificate.signers).chain(&held);
        let signers = signers.filter(|signer| signer.core.author == author);
        let newest = signers.max_by_key(|signer| signer.core.round).cloned();

        let executed = proofs.into_iter().filter_map(|proof| proof.up_to(last));
        Inventory { newest, proof: executed.max_by_key(|proof| proof.record().index) }
    }

    /// Continues the check of a peer after its report: requests its inventory if that is needed.
    pub(super) fn request_inventory(&mut self, peer: NodeId, cx: &mut Context<'_>) {
        let Some(author) = self.sole_author(cx.shared) else {
            return self.join.peers.note_answer(&peer, cx.now);
        };
        if (self.join.peers.is_silent(&peer) || self.is_comparing_chains(cx.shared))
            // The peer knows a later epoch, in which the validator has to ask.
            && self.epochs.next.is_none()
            && let Some(id) = self.join.peers.open_request(&peer)
        {
            let request = InventoryRequest { author, round: self.consensus.engine.quorum_round() };
            cx.out.ask(peer, id, Message::GetCommits(request.message()));
        }
    }

    /// Handles the end of a request for an inventory.
    pub(super) fn end_inventory(
        &mut self,
        peer: NodeId,
        id: RequestId,
        is_whole: bool,
        cx: &mut Context<'_>,
    ) {
        let bytes = self.join.peers.close_request(&peer, id);
        let Some(bytes) = bytes.filter(|_| is_whole) else { return };
        // Earlier programs have no inventory. A member that comes too late has another history.
        if !bytes.is_empty()
            && !self.join.peers.has_expired
            && let Err(fault) = self.add_inventory(&peer, &bytes, cx)
        {
            self.network.report_fault(peer, fault, cx);
        }
        self.join.peers.note_answer(&peer, cx.now);
        self.advance_peer_check(cx);
        cx.timers.set(Timer::Pace, cx.now);
    }

    fn add_inventory(
        &mut self,
        peer: &NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Fault> {
        let Inventory { newest, proof } = Inventory::from_bytes(bytes)?;
        if let Some(signer) = &newest {
            self.request_rounds_up_to(signer.core.round, *peer, cx);
        }
        let shared = cx.shared;
        let own = self.consensus.validator.as_ref().map(Validator::author);
        let is_current = |signer: &Signer| signer.core.round.epoch() == shared.epoch.number();
        let check = &mut self.join.peers;
        if let Some(signer) = newest
            && is_current(&signer)
            && Some(signer.core.author) == own
            && signer.core.round > check.signed
        {
            let verified = signer.verify(&shared.committee, shared.network, &*shared.verify);
            verified.map_err(|_| Fault::BadAnswer)?;
            let round = signer.core.round;
            check.note_signature(peer, round, signer.core.time, cx.now);
            if check.has_members && !self.consensus.engine.has_reached(signer.core.author, round) {
                check.store = StoreAge::Outdated;
            }
        }
        if let Some(proof) = proof
            && proof.certificate.signers.iter().all(is_current)
            // An epoch can end only after the last commit of a leader.
            && proof.record().last
            && proof.record().index > self.execution.chain.last().index
        {
            if !proof.is_valid(&shared.committee, shared.network, &*shared.verify) {
                return Err(Fault::BadAnswer);
            }
            check.note_proof(peer, proof.record().clone());
        }
        if self.epochs.reports.recent(peer, cx.now).is_some_and(|report| report.is_syncing) {
            check.note_syncing(peer);
        }
        Ok(())
    }

    /// Requests all checkpoints that `peer` has shown. An inventory brings only two rounds, and
    /// their commits hide the standstill that would otherwise cause this request.
    fn request_rounds_up_to(&mut self, shown: Round, peer: NodeId, cx: &mut Context<'_>) {
        let is_current = shown.epoch() == cx.shared.epoch.number();
        if is_current && shown > self.consensus.engine.quorum_round() && !self.sync.is_active() {
            let due = self.consensus.requests.request_undecided(cx.now, peer);
            cx.timers.set(Timer::Catchup, due);
        }
    }
}
