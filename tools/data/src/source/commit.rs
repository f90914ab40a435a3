//! Whole commit: joins the parts of a commit, and splits the commit into records.
//!
//! Invariant: a record has its position in the projection of its commit, where each member of a
//! bundle counts. Stored cursors use that numbering.

use std::{collections::HashMap, sync::Arc};

use weft_core::commit::CommitRecord;
use weft_formats::{
    BodyItems,
    history::{HistoryCommit, HistoryPage, HistoryPosition},
};
use weft_job::CommitMark;

use super::{Content, Record, Transaction, TransactionPart};

/// Collects the transactions of one commit, which can fill several pages.
#[derive(Default)]
pub(super) struct CommitBuffer(Vec<Transaction>);

impl CommitBuffer {
    /// Returns the records of the commits that `page` completes.
    pub(super) fn add(&mut self, page: HistoryPage) -> Vec<Record> {
        let keys: HashMap<_, _> = page.keys.into_iter().map(|key| (key.id(), key)).collect();
        let certified = page.certified.into_iter().map(|one| (one.record.index, Arc::new(one)));
        let certified: HashMap<_, _> = certified.collect();
        let mut records = Vec::new();
        for HistoryCommit { record, confirmed, first_leaf, link, transactions } in page.commits {
            // After a gap, the rest of the earlier commit never arrives.
            self.0.truncate(first_leaf as usize);
            let link = link.and_then(|link| Some((certified.get(&link.certified)?.clone(), link)));
            let mut commit = link.map(|(certified, link)| (record.clone(), link, certified));
            for ordered in transactions {
                let lacks_key = ordered.sealed.as_ref().is_some_and(|(_, seal)| seal.key.is_none());
                let body = ordered.body.as_ref().filter(|_| lacks_key);
                let key = body.and_then(|body| keys.get(&body.signing_key())).cloned();
                let items = ordered.applied().filter(|body| body.payload.has_readings());
                let items = items.cloned().map(BodyItems::new);
                self.0.push(Transaction { ordered, items, confirmed, key, commit: commit.take() });
            }
            if self.0.len() == record.leaves as usize {
                records.extend(split(&record, std::mem::take(&mut self.0)));
            }
        }
        records
    }
}

fn split(record: &CommitRecord, transactions: Vec<Transaction>) -> impl Iterator<Item = Record> {
    let mut contents = Vec::new();
    for (leaf, whole) in (0..).zip(transactions) {
        let whole = Arc::new(whole);
        for member in 0..whole.ordered.projected_count() {
            let part = TransactionPart { whole: Arc::clone(&whole), member };
            contents.push((leaf, Content::Transaction(part)));
        }
    }
    if contents.is_empty() {
        contents.push((0, Content::Empty));
    }
    let CommitRecord { index, time: committed, .. } = *record;
    let count = contents.len();
    let mark = Some(CommitMark::of(record));
    (0..).zip(contents).map(move |(number, (leaf, content))| {
        let position = HistoryPosition::new(index, number).0;
        let is_last = number as usize + 1 == count;
        let cursor = if is_last { HistoryPosition::end_of(index).0 } else { position };
        Record { position, cursor, mark, leaf, committed, content }
    })
}

#[cfg(test)]
mod tests {
    use weft_core::{address::NetworkKind, tx::Payload, units::CommitIndex};
    use weft_formats::Rules;

    use super::*;
    use crate::{
        rows::{RowBuffer, Table, readings},
        source::samples::{bundle, commit, data},
    };

    /// Position, leaf and item of each row of `readings`, and the number of rows of `proofs`.
    fn rows(records: &[Record]) -> (Vec<(u64, u32, u16)>, usize) {
        let mut proofs = RowBuffer::new(Table::Proofs, NetworkKind::Test, Rules::LATEST);
        let mut rows = Vec::new();
        for record in records {
            proofs.add(record);
            readings::for_each(record, NetworkKind::Test, Rules::LATEST, |row| {
                rows.push((record.position, row.leaf, row.item));
            });
        }
        assert!(records.is_sorted_by(|one, next| one.cursor + 1 == next.position));
        assert_eq!(records.last().unwrap().cursor, HistoryPosition::end_of(CommitIndex(0)).0);
        (rows, proofs.rows())
    }

    #[test]
    fn each_member_has_a_position_and_its_rows_keep_the_leaf() {
        let records = commit(0, vec![bundle(&[1, 2, 1]), Payload::Data(data(2))]);
        let expected = vec![(0, 0, 0), (1, 0, 1), (1, 0, 2), (2, 0, 3), (3, 1, 0), (3, 1, 1)];
        assert_eq!(rows(&records), (expected, 2));
    }

    #[test]
    fn a_commit_whose_members_fill_all_positions_keeps_each_row() {
        let row = |at, item| (u64::from(at * 512 + u32::from(item)), at, item);
        let expected = (0..8_u32).flat_map(|at| (0..512).map(move |item| row(at, item)));
        assert_eq!(rows(&commit(0, vec![bundle(&[1; 512]); 8])), (Vec::from_iter(expected), 8));
    }
}
