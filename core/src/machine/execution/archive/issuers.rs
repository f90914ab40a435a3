//! Archive queries on issuers: authenticity of stored bodies, and refused registrations.

use alloc::vec::Vec;

use super::Archive;
use crate::{address::Address, authenticity::Authentic, digest::TxId, outcome::Outcome, tx::Body};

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
