//! Archive queries on epochs: handovers, proposals, and proofs for an earlier committee.

use alloc::vec::Vec;
use core::iter;

use super::{
    super::ledger::governance::{network_state, open_proposals},
    Archive,
};
use crate::{
    commit::Certificate,
    digest::TxId,
    epoch::{EpochProof, Handover, Horizons, NetworkConfig, OpenProposal},
    genesis::Genesis,
    machine::interface::{Epoch, Records, Tables},
    params::ORDER_LAG,
    time::Time,
    units::Round,
};

/// Reason why a node has no proof for a verifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoProof {
    /// No usable certificate covers the transaction.
    #[error("the transaction is not certified yet; retry later")]
    NotCertified,
    /// No signatures lead from the trusted committee to the certificate.
    #[error(
        "no chain of handovers leads to epoch {0}; after a committee recovery, get the recovery \
         file from the operators, and run `weft committee trust FILE`"
    )]
    NotLinked(u32),
}

impl Archive<'_> {
    /// The epoch with this number, if this node knows it.
    pub fn epoch(&self, number: u32, genesis: &Genesis) -> Option<Epoch> {
        self.with_tables(|tables| tables.epoch(number, genesis))
    }

    /// The handover that starts an epoch.
    pub fn handover(&self, epoch: u32) -> Option<Handover> {
        self.with_tables(|tables| tables.handover(epoch))
    }

    /// The handovers of all epochs after `epoch`, ascending.
    pub fn handovers_after(&self, epoch: u32) -> impl Iterator<Item = Handover> {
        let after = |epoch| self.with_tables(|tables| tables.handover_after(epoch));
        iter::successors(after(epoch), move |last| after(last.config.number))
    }

    /// The horizons of all known epochs. Reads each handover.
    pub fn horizons(&self) -> Horizons {
        self.with_tables(|tables| tables.horizons())
    }

    /// Whether no leader from `round` on can order a transaction with this anchor.
    pub fn is_stale(&self, anchor: Round, round: Round) -> bool {
        // The shortest limit needs no reads.
        anchor.is_older(ORDER_LAG, round) && self.horizons().at(round).is_stale(anchor, round)
    }

    /// Whether the governors have ever approved a config.
    pub fn has_approved_config(&self) -> bool {
        self.with_tables(network_state).is_some_and(|state| state.approved.is_some())
    }

    /// The proposals that are open at the ledger time `time` under `config`, oldest first.
    pub fn proposals(&self, config: &NetworkConfig, time: Time) -> Vec<OpenProposal> {
        self.with_tables(|tables| open_proposals(config, time, tables))
    }

    /// Proof that transaction `id` was ordered, for a verifier that trusts the committee of an
    /// epoch. Uses the stored or `recent` certificate that needs the fewest handovers.
    pub fn epoch_proof(
        &self,
        id: &TxId,
        trusted: &Epoch,
        recent: &[&Certificate],
    ) -> Result<EpochProof, NoProof> {
        let from = self.place(id).ok_or(NoProof::NotCertified)?.index.max(trusted.first_commit);
        let recent = recent.iter().copied().filter(|one| one.vote.index >= from).cloned();
        let mut best = Err(NoProof::NotCertified);
        for certificate in self.certificate(from).into_iter().chain(recent) {
            let epoch = certificate.epoch();
            let Some(proof) = self.proof_under(id, certificate) else { continue };
            let later = self.handovers_after(trusted.number());
            let later: Vec<_> = later.take_while(|one| one.config.number <= epoch).collect();
            let linked = EpochProof::link(proof, &trusted.config, &later);
            best = match (linked, best) {
                (Some(linked), _) if linked.handovers.is_empty() => return Ok(linked),
                (Some(linked), Ok(before)) => {
                    Ok(core::cmp::min_by_key(before, linked, |one| one.handovers.len()))
                }
                (None, Ok(before)) => Ok(before),
                (linked, Err(_)) => linked.ok_or(NoProof::NotLinked(epoch)),
            };
        }
        best
    }

    pub(super) fn with_tables<T>(&self, read: impl FnOnce(&Tables<'_>) -> T) -> T {
        read(&Tables { pending: &mut Records::default(), store: self.0 })
    }
}
