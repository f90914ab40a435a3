//! Archive queries on a network for members: whether the network admits a body.

use super::Archive;
use crate::{
    address::Address, digest::TxId, epoch::NetworkConfig, machine::execution::ledger::Ledger,
    outcome::Outcome, time::Time, tx::Body,
};

impl Archive<'_> {
    /// Whether the network admits all bodies of `account` at the ledger time `now` under `config`.
    pub fn is_member(&self, account: &Address, config: &NetworkConfig, now: Time) -> bool {
        config.members.is_none()
            || self.with_tables(|tables| Ledger::admits_account(account, config, now, tables))
    }

    /// Whether the network admits a body, by the outcomes of its `attachments`. Until the ledger
    /// has checked one attachment, the members at the ledger time `now` under `config` decide.
    pub fn admits(
        &self,
        body: &Body,
        attachments: &[TxId],
        config: &NetworkConfig,
        now: Time,
    ) -> bool {
        // Read first: a commit between the reads can execute the body and end the membership.
        let is_admitted = config.members.is_none()
            || self.with_tables(|tables| Ledger::admits(body, config, now, tables));
        let outcomes = attachments.iter().filter_map(|id| Some(self.verdict(id)?.outcome));
        let checked = outcomes.filter(|outcome| !outcome.is_void() && *outcome != Outcome::BadKey);
        // The attachment that used the sequence decides.
        let decisive = checked.min_by_key(|outcome| !outcome.consumes_sequence());
        decisive.map_or(is_admitted, |outcome| {
            !matches!(outcome, Outcome::NotMember | Outcome::NotMemberFinal)
        })
    }
}
