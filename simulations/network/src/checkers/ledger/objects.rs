//! C3: compares the objects of a node with those of the reference ledger.

use weft_core::machine::Archive;

use super::{Account, ReferenceLedger, Rule, Violation, expect};

impl ReferenceLedger {
    /// Compares owners of devices, accounts, offers, channels and counts.
    pub(super) fn compare(&self, archive: Archive<'_>) -> Result<(), Violation> {
        for (address, owner) in self.devices.owners() {
            let kept = archive.device(address).map(|kept| kept.owner);
            expect(Rule::C3Conservation, kept == Some(owner), || {
                format!("{address:?} belongs to {kept:?} instead of {owner:?}")
            })?;
        }
        for (address, Account { balance, sequences, .. }) in &self.accounts {
            let next = sequences.high_next();
            let kept = archive.account(address).map(|it| (it.balance.0, next.map(|_| it.next())));
            expect(Rule::C3Conservation, kept == Some((*balance, next)), || {
                format!("{address:?} has {kept:?} instead of {balance} and the sequence {next:?}")
            })?;
        }
        for outsider in self.refused.values().filter(|one| !self.accounts.contains_key(one)) {
            expect(Rule::C3Conservation, archive.account(outsider).is_none(), || {
                format!("the refused outsider {outsider:?} has an account")
            })?;
        }
        self.market.compare(archive)?;
        self.counts.compare(archive)
    }
}
