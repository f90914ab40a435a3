//! Retention floor as a time, for answers about deleted data.

use weft_core::{machine::Archive, units::CommitIndex};
use weft_storage::Store;

/// Ledger time of the oldest stored commit, in ms since the Unix epoch. `None` if the node has all
/// commits.
pub(crate) fn pruned_before(store: &dyn Store) -> Option<u64> {
    let archive = Archive::new(store);
    loop {
        let lowest = Some(archive.lowest()).filter(|lowest| *lowest > CommitIndex(1))?;
        let record = archive.record(lowest);
        // Pruning can remove the commit between the two reads.
        if record.is_some() || archive.lowest() == lowest {
            return record.map(|record| record.time.as_millis());
        }
    }
}
