//! Cosigning: adds late votes to recent certificates, after the committee has changed.
//!
//! A verifier with an earlier committee needs a quorum of the validators that stayed. The first
//! quorum of votes seldom consists of these alone.

use alloc::{collections::VecDeque, sync::Arc};

use crate::{
    commit::{Certificate, Signer},
    machine::interface::{Context, Event, Table},
};

/// Number of certificates that wait for late votes.
const WAITING_MAX: usize = 8;

/// Recent certificates that lack a signer, each with whether it is stored.
#[derive(Debug, Default)]
pub(super) struct Cosigner(VecDeque<(Certificate, bool)>);

impl Cosigner {
    pub(super) fn add(&mut self, certificate: Certificate, is_stored: bool) {
        self.0.push_back((certificate, is_stored));
    }

    /// Adds the votes of `signer`. Writes a stored certificate again when its wait ends.
    pub(super) fn count(&mut self, signer: &Signer, cx: &mut Context<'_>) {
        let mut excess = self.0.len().saturating_sub(WAITING_MAX);
        self.0.retain_mut(|(certificate, is_stored)| {
            if signer.votes.contains(&certificate.vote) && signer.join(&mut certificate.signers) {
                cx.out.events.push(Event::Cosigned { certificate: Arc::new(certificate.clone()) });
            }
            let waits = excess == 0 && certificate.signers.len() < cx.shared.committee.len();
            excess = excess.saturating_sub(1);
            if !waits && *is_stored {
                let index = certificate.vote.index.0.to_be_bytes();
                cx.tables().write(Table::Certificate, &index, certificate);
            }
            waits
        });
    }
}
