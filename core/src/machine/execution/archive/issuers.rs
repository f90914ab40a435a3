//! Archive queries on issuers: authenticity of stored bodies, keys, and refused registrations.

use alloc::vec::Vec;

use super::Archive;
use crate::{
    address::Address,
    authenticity::Authentic,
    digest::{KeyId, TxId},
    machine::interface::{StateKey, Table},
    outcome::Outcome,
    tx::Body,
};

impl Archive<'_> {
    /// Checks a body by the outcomes of its `attachments`. Until the ledger has checked the key of
    /// one attachment, the key in force decides.
    pub fn authenticate<'b>(&self, body: &'b Body, attachments: &[TxId]) -> Option<Authentic<'b>> {
        // Read first: a commit between the reads can execute the body and replace its key.
        let account = self.account(&body.issuer);
        let outcomes = self.outcomes(attachments);
        let is_refused = outcomes.contains(&Outcome::BadKey);
        let executed = outcomes.into_iter().find_map(|outcome| Authentic::executed(body, outcome));
        executed.or_else(|| Authentic::under(body, account.as_ref()).filter(|_| !is_refused))
    }

    /// Whether the ledger refers to the key `id` for an account that has used a sequence: as its
    /// first key, its key in force, or the key of the disabled device. A node takes no other key
    /// from a client, so each stored key has cost a transaction.
    pub fn refers_to_key(&self, address: &Address, id: &KeyId) -> bool {
        self.account(address).is_some_and(|account| {
            !account.next().registers()
                && ([address.first_key(), account.key_in_force(address)].contains(id)
                    || self.device(address).is_some_and(|device| device.key == Some(*id)))
        })
    }

    /// Whether the ledger needs the key `id`, and this node has not fetched it yet.
    pub fn lacks_key(&self, id: &KeyId) -> bool {
        self.0.record(Table::State, &StateKey::missing_key(id).to_bytes()).is_some()
    }

    /// Whether the newest registration of an account has a settled outcome that used no sequence.
    /// Later bodies then have no effect, and the issuer starts again with sequence 0.
    pub fn is_registration_refused(&self, issuer: &Address) -> bool {
        let outcomes = self.outcomes(&self.0.registration_attachments(issuer));
        outcomes.iter().any(|outcome| matches!(outcome, Outcome::NotMember | Outcome::Expired))
            && !outcomes.iter().any(|outcome| outcome.consumes_sequence())
    }

    fn outcomes(&self, attachments: &[TxId]) -> Vec<Outcome> {
        attachments.iter().filter_map(|id| Some(self.verdict(id)?.outcome)).collect()
    }
}
