//! Index scan: pages of a whole ledger index, for lists that select no account.
//!
//! Invariant: the cost of a page depends on its limit alone.

use data_encoding::HEXLOWER;
use weft_core::{digest::DIGEST_BYTES, machine::Table};

use super::ledger_state::LedgerState;

/// Key of an index that groups ids by an account or a stream.
#[derive(Clone, Copy)]
pub(crate) struct IndexKey {
    pub(crate) group: [u8; DIGEST_BYTES],
    pub(crate) id: [u8; DIGEST_BYTES],
}

impl IndexKey {
    /// Length of a key, in bytes.
    pub(crate) const BYTES: usize = 2 * DIGEST_BYTES;

    pub(crate) fn from_bytes(bytes: impl AsRef<[u8]>) -> Option<Self> {
        let (group, id) = bytes.as_ref().split_first_chunk()?;
        Some(Self { group: *group, id: id.try_into().ok()? })
    }

    /// The cursor of the page after `last`.
    pub(crate) fn cursor(last: Option<Self>) -> String {
        last.map_or("0".to_owned(), |last| HEXLOWER.encode(&[last.group, last.id].concat()))
    }
}

impl LedgerState<'_> {
    /// At most `limit` keys of `index` after `after`, ascending.
    pub(crate) fn scan(
        &self,
        index: Table,
        after: Option<IndexKey>,
        limit: usize,
    ) -> Vec<IndexKey> {
        let from = after.map_or_else(Vec::new, |key| [&key.group[..], &key.id, &[0]].concat());
        let records = self.store.records(index, &from, limit);
        records.into_iter().filter_map(|(key, _)| IndexKey::from_bytes(key)).collect()
    }
}
