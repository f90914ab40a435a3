//! Amounts and locks for people.

use weft_client::host::locks::LockKind;
use weft_core::units::Amount;

/// An amount with commas between the thousands.
pub(crate) fn grouped(amount: Amount) -> String {
    match amount.0 {
        small @ ..1_000 => small.to_string(),
        large => format!("{},{:03}", grouped(Amount(large / 1_000)), large % 1_000),
    }
}

/// The purpose of a lock, and the event that ends the lock.
pub(crate) const fn lock_text(kind: LockKind) -> (&'static str, &'static str) {
    match kind {
        LockKind::Device => ("bond of the device", "it is retired"),
        LockKind::Name => ("bond of the name", "it is revoked"),
        LockKind::Grant => ("bond of the grant", "it ends"),
        LockKind::Recovery => ("bond of the recovery policy", "it ends"),
        LockKind::Offer => ("bond of the offer", "it ends"),
        LockKind::Channel => ("deposit of the channel", "it is spent or the channel ends"),
        LockKind::Module => ("bond of the module", "it expires or another account needs it longer"),
        LockKind::AgreementBond => ("bond of the agreement", "30 days after its end"),
        LockKind::AgreementDeposit => ("deposit of the agreement", "it is paid or returned"),
        _ => ("lock", "it ends"),
    }
}
