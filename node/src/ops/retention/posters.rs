//! Posters: the accounts whose transactions take the space of the newest part of the ledger.

use std::collections::BTreeMap;

use weft_core::{
    address::Address, codec::Decode as _, machine::Archive, tx::SealedBody, units::Position,
};
use weft_storage::Store;

/// The newest transactions that count: two months of a site that proves readings each minute.
const RECENT_TRANSACTIONS: u64 = 100_000;

/// Transactions that are read, at equal distances.
const SAMPLES_MAX: u64 = 1_000;

/// Estimates the stored bytes of each account. The posts of a device count for its owner.
pub(crate) fn recent_bytes(store: &dyn Store) -> BTreeMap<Address, u64> {
    let end = store.next_position().0;
    let first = store.log(Position::ZERO, 1).first().map_or(end, |entry| entry.position.0);
    let first = first.max(end.saturating_sub(RECENT_TRANSACTIONS));
    let step = end.saturating_sub(first).div_ceil(SAMPLES_MAX).max(1);
    let mut by_account = BTreeMap::new();
    for sample in 0..end.saturating_sub(first) / step {
        // The offset varies, or a poster in step with the samples would get all of them or none.
        let position = Position(first + sample * step + sample % step);
        let Some(entry) = store.log(position, 1).pop() else { continue };
        let Some(bytes) = store.sealed_body(&entry.body) else { continue };
        let Ok(SealedBody { body, .. }) = SealedBody::from_bytes(&bytes) else { continue };
        let account = Archive::new(store).device(&body.issuer).map_or(body.issuer, |it| it.owner);
        *by_account.entry(account).or_default() += u64::from(store.stored_bytes(&entry)) * step;
    }
    by_account
}
