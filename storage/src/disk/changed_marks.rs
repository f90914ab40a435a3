//! A copy in memory of the table that marks changed objects.
//!
//! Each state root scans this table and empties it. In the tree, that scan would visit every
//! earlier mark and its tombstone, until a merge removes them.
//!
//! Invariant: when a write has returned, the copy equals the table. A load holds the lock of the
//! copy, so a batch that the load has missed is applied after it.

use std::{collections::BTreeMap, ops::Bound};

use bytes::Bytes;
use weft_core::machine::{Records, Table};

/// Number of marks above which scans go to the tree, until the table is small again.
const MARKS_MAX: usize = if cfg!(test) { 6 } else { 1 << 16 };

type Page = Vec<(Vec<u8>, Bytes)>;

/// The whole table, if a scan has returned it.
#[derive(Default)]
pub(super) struct ChangedMarks(Option<BTreeMap<Vec<u8>, Bytes>>);

impl ChangedMarks {
    /// Returns up to `limit` marks at or above `from`. `load` reads the same page from the tree.
    pub(super) fn scan<E>(
        &mut self,
        from: &[u8],
        limit: usize,
        load: impl FnOnce() -> Result<Page, E>,
    ) -> Result<Page, E> {
        if let Some(marks) = &self.0 {
            let page = marks.range::<[u8], _>((Bound::Included(from), Bound::Unbounded));
            return Ok(page.take(limit).map(|(key, mark)| (key.clone(), mark.clone())).collect());
        }
        let page = load()?;
        if from.is_empty() && page.len() < limit.min(MARKS_MAX) {
            self.0 = Some(page.iter().cloned().collect());
        }
        Ok(page)
    }

    /// Applies records that the tree has now.
    pub(super) fn apply(&mut self, records: &Records) {
        let Some(marks) = &mut self.0 else { return };
        for (_, key, mark) in records.iter().filter(|(table, ..)| *table == Table::Changed) {
            match mark {
                Some(mark) => marks.insert(key.to_vec(), mark.clone()),
                None => marks.remove(key),
            };
        }
        self.0.take_if(|marks| marks.len() > MARKS_MAX);
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn scans_equal_those_of_the_table(
            steps in vec((0..12_u8, any::<[bool; 2]>(), vec(0..12_u8, 0..2), 0..9_usize), 0..200),
        ) {
            let mut marks = ChangedMarks::default();
            let mut table = BTreeMap::new();
            for (key, [is_set, scans_meanwhile], from, limit) in steps {
                let mark = is_set.then(Bytes::new);
                let mut records = Records::default();
                records.set(Table::Changed, &[key], mark.clone());
                records.set(Table::Object, &[key + 1], Some(Bytes::new()));
                table.insert(vec![key], mark);
                let stored = table.range(from.clone()..);
                let stored = stored.filter_map(|(key, mark)| Some((key.clone(), mark.clone()?)));
                let page: Result<Page, ()> = Ok(stored.take(limit).collect());
                if scans_meanwhile {
                    marks.scan(&from, limit, || page.clone()).unwrap();
                }
                marks.apply(&records);
                prop_assert_eq!(marks.scan(&from, limit, || page.clone()), page);
            }
        }
    }

    #[test]
    fn a_small_table_is_read_once() {
        let mut marks = ChangedMarks::default();
        assert_eq!(marks.scan(&[], 1, || Err(())), Err(()));
        marks.scan::<()>(&[], 1, || Ok(Vec::new())).unwrap();
        assert_eq!(marks.scan(&[], 1, || Err(())), Ok(Vec::new()));
    }
}
