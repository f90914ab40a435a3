//! Old entries of a log: the first cursor and the deletions, which no checkpoint keeps.
//!
//! Other engines delete old entries, by default after 30 days. Each result says what is unknown.

use std::{collections::HashSet, ops::Range};

use weft_formats::history::HistoryPosition;

use super::{
    DeltaLog,
    action::{Txn, decode_path},
};
use crate::{failure::Failure, source::Feed};

/// Operations that remove files without selecting rows: a rollback, and the cleanup of lost files.
const LOSSES: [&str; 2] = ["RESTORE", "FSCK"];

/// The commits whose rows another engine may have deleted or updated.
#[derive(Debug, Default)]
pub(crate) struct Deletions {
    /// The commits of each file that was removed with a change of its rows.
    logged: Vec<Range<u64>>,
    /// The entries that added the rows of earlier commits are deleted.
    known_from: u64,
}

impl Deletions {
    pub(crate) fn is_logged(&self, commit: u64) -> bool {
        self.logged.iter().any(|commits| commits.contains(&commit))
    }

    /// Whether the log can no longer tell.
    pub(crate) const fn is_unknown(&self, commit: u64) -> bool {
        commit < self.known_from
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.logged.is_empty() && self.known_from == 0
    }
}

impl DeltaLog {
    /// The first `txn` of an application; `None` if the first entries are deleted.
    pub(crate) async fn first_txn(&self, app_id: &str) -> Result<Option<Txn>, Failure> {
        for version in 0..self.next {
            let Some((_, actions)) = self.read_entry(version).await? else { break };
            let mut txns = actions.into_iter().filter_map(|action| action.txn);
            if let Some(txn) = txns.find(|txn| txn.app_id == app_id) {
                return Ok(Some(txn));
            }
        }
        Ok(None)
    }

    /// Reads all entries that still exist, the newest first.
    pub(crate) async fn deletions(&self) -> Result<Deletions, Failure> {
        let app_id = Feed::Ledger.app_id();
        let mut found = Deletions::default();
        let mut removed = HashSet::new();
        let mut oldest_cursor = self.cursor(&app_id);
        for version in (0..self.next).rev() {
            let Some((_, actions)) = self.read_entry(version).await? else {
                found.known_from = oldest_cursor.map_or(0, |it| HistoryPosition(it).commit().0 + 1);
                break;
            };
            let operation = actions.iter().find_map(|it| it.commit_info.as_ref()?.get("operation"));
            let is_loss = operation.is_some_and(|name| LOSSES.iter().any(|loss| name == loss));
            let removes = actions.iter().filter_map(|it| it.remove.as_ref()).filter(|_| !is_loss);
            removed.extend(removes.filter(|it| it.data_change).map(|it| decode_path(&it.path)));
            for action in actions {
                let add = action.add.filter(|add| removed.contains(&decode_path(&add.path)));
                found.logged.extend(add.map(|add| add.bounds("commit")));
                let cursor = action.txn.filter(|txn| txn.app_id == app_id);
                oldest_cursor = cursor.map(|txn| txn.version).or(oldest_cursor);
            }
        }
        Ok(found)
    }
}
