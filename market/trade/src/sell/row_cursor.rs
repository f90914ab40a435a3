//! Row cursor: the digests of the rows that earlier sales have sold, so that none repeats.
//!
//! Invariant: all readings from chunk `from` on are the planned rows, in order. Each start of a
//! sale counts them, before it can publish another reading. Rows in chunks that the directory
//! lacks are known only by their times.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use weft_core::{
    digest::{Domain, digest},
    time::Time,
};
use weft_market::{purchase::Instants, store::SellerRecords};
use weft_text::{
    Error,
    argument::DIRECTORY,
    files::{beside, replace_private_file},
    format::hex,
};

use super::{lost_chunks::LostChunks, private_source::stored_readings, restart::SaleStart};
use crate::MarketError;

/// Maximum number of remembered rows that the present file lacks. The oldest are forgotten first.
const ABSENT_MAX: usize = 1 << 20;

/// The rows of a file, by their digests.
#[derive(Default)]
pub struct FileRows {
    first_row: String,
    digests: Vec<u64>,
    /// Empty unless the rows have their own times. Only then are equal rows of two files the same.
    times: Vec<Time>,
}

/// The cursor beside the store of a sale.
pub(super) struct RowCursor {
    path: PathBuf,
    stored: Stored,
}

#[derive(Default, Serialize, Deserialize)]
struct Stored {
    /// Digest of the first row, by which a cursor without `digests` recognises the file.
    first_row: String,
    /// Sold rows of that file in the chunks below `from`.
    rows: u64,
    /// Absent while the sale has another source.
    from: Option<u64>,
    /// Absent in the cursor of an earlier program.
    digests: Option<Digests>,
}

#[derive(Default, Serialize, Deserialize)]
struct Digests {
    /// Rows in the chunks below `from`, of all files.
    sold: Vec<u64>,
    planned: Vec<u64>,
}

impl FileRows {
    /// The number of rows.
    pub const fn count(&self) -> usize {
        self.digests.len()
    }

    /// Appends a row.
    pub fn add(&mut self, row: &[u8], time: Option<Time>) {
        if self.digests.is_empty() {
            self.first_row = hex(&digest(Domain::Content, row));
        }
        self.digests.push(short_digest(row));
        self.times.extend(time);
    }

    /// Whether the file had `row` at `index`.
    pub fn has(&self, index: usize, row: &[u8]) -> bool {
        self.digests.get(index) == Some(&short_digest(row))
    }

    const fn has_times(&self) -> bool {
        self.times.len() == self.digests.len()
    }

    /// Marks the rows that a buyer would call repeats as not new.
    fn omit_repeats(&self, are_new: &mut [bool]) {
        if !self.has_times() {
            return;
        }
        let mut instants = Instants::START;
        let mut first_instants = HashMap::new();
        for ((is_new, row), time) in are_new.iter_mut().zip(&self.digests).zip(&self.times) {
            let instant = instants.advance(*time);
            *is_new &= *first_instants.entry((row, time)).or_insert(instant) == instant;
        }
    }

    /// Marks the rows that the `lost` chunks can contain as not new.
    fn omit_lost(&self, lost: &LostChunks, are_new: &mut [bool]) -> Result<(), Error> {
        if lost.until().is_none() || !are_new.contains(&true) {
            return Ok(());
        }
        let obstacle = if !self.has_times() {
            "the rows have no times"
        } else if !lost.is_complete() && !self.times.is_sorted() {
            "the rows are not sorted by time"
        } else {
            for (is_new, time) in are_new.iter_mut().zip(&self.times) {
                *is_new &= !lost.may_contain(*time);
            }
            return Ok(());
        };
        Err(Error::usage(format!(
            "cannot tell the new rows of the file: this directory lacks chunks that were sold \
             before, and {obstacle}"
        ))
        .next(format!(
            "pass the earlier directory with {DIRECTORY}, or sell new rows with `--csv - < FILE`"
        )))
    }
}

impl RowCursor {
    /// Counts the rows of the last sale.
    pub(super) fn open(dir: &Path, records: &SellerRecords) -> Result<Self, Error> {
        let path = beside(dir, ".rows.json");
        let read =
            || Ok::<_, std::io::Error>(serde_json::from_str(&weft_durable::read_text(&path)?)?);
        let stored: Option<Stored> = path.exists().then(read).transpose().map_err(|error| {
            Error::usage(format!("cannot read {}: {error}", path.display()))
                .next("remove the file; the next sale then sells all rows again")
        })?;
        let mut stored = stored.unwrap_or_default();
        if let Some(from) = stored.from.take() {
            let chunks = stored_readings(records).map_err(MarketError::from)?;
            stored.add_sold(chunks.iter().filter(|it| it.chunk >= from).map(|it| it.count).sum());
            save(&path, &stored)?;
        }
        Ok(Self { path, stored })
    }

    /// Begins the sale of `file` at `start`. Returns for each row whether it is new.
    pub(super) fn begin(&self, file: &FileRows, start: &SaleStart) -> Result<Vec<bool>, Error> {
        let (stored, are_new) = self.stored.plan(file, start.next, &start.lost)?;
        save(&self.path, &stored).map(|()| are_new)
    }
}

impl Stored {
    /// Counts the first `count` planned rows as sold, and drops the others.
    fn add_sold(&mut self, count: u64) {
        self.rows += count;
        if let Some(Digests { sold, planned }) = &mut self.digests {
            sold.extend(planned.drain(..).take(usize::try_from(count).unwrap_or(usize::MAX)));
        }
    }

    /// The cursor for a sale of `file`, and for each row whether it is new.
    fn plan(
        &self,
        file: &FileRows,
        from: u64,
        lost: &LostChunks,
    ) -> Result<(Self, Vec<bool>), Error> {
        let earlier = match &self.digests {
            Some(digests) => digests.sold.as_slice(),
            None if self.first_row != file.first_row => &[],
            None => {
                let first = usize::try_from(self.rows).ok().and_then(|n| file.digests.get(..n));
                first.unwrap_or(&file.digests)
            }
        };
        // A sold row matches one row of the file, so equal rows all count.
        let mut unmatched = HashMap::<u64, usize>::new();
        earlier.iter().for_each(|row| *unmatched.entry(*row).or_default() += 1);
        let mut take = |row: &u64| {
            let left = unmatched.get_mut(row).filter(|left| **left > 0);
            left.map(|left| *left -= 1).is_some()
        };
        let mut are_new: Vec<bool> = file.digests.iter().map(|row| !take(row)).collect();
        file.omit_repeats(&mut are_new);
        file.omit_lost(lost, &mut are_new)?;
        let select = |is_wanted: bool| {
            let rows = file.digests.iter().zip(&are_new);
            Vec::from_iter(rows.filter(|(_, is_new)| **is_new == is_wanted).map(|(row, _)| *row))
        };
        let present = select(false);
        let planned = select(true);
        let mut sold: Vec<u64> = earlier.iter().copied().filter(take).collect();
        if !file.has_times() && !sold.is_empty() && !present.is_empty() {
            let known = present.len();
            let absent = sold.len();
            return Err(Error::usage(format!(
                "cannot tell the new rows of the file: it has {known} rows that equal sold ones, \
                 and lacks {absent} sold ones"
            ))
            .next("pass --time COLUMN, or sell all of its rows with `--csv - < FILE`"));
        }
        sold.drain(..sold.len().saturating_sub(if file.has_times() { ABSENT_MAX } else { 0 }));
        let first_row = file.first_row.clone();
        let rows = present.len() as u64;
        sold.extend(present);
        let digests = Some(Digests { sold, planned });
        Ok((Self { first_row, rows, from: Some(from), digests }, are_new))
    }
}

fn short_digest(row: &[u8]) -> u64 {
    u64::from_le_bytes(*digest(Domain::Content, row).first_chunk().expect("8 of 32 bytes"))
}

fn save(path: &Path, stored: &Stored) -> Result<(), Error> {
    replace_private_file(path, &serde_json::to_string(stored).map_err(Error::failed)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character of `rows` is a row.
    fn file(rows: &str, has_times: bool) -> FileRows {
        let mut file = FileRows::default();
        rows.bytes().for_each(|row| file.add(&[row], has_times.then_some(Time::ZERO)));
        file
    }

    /// Returns the new rows, of which the sale publishes at most `most` before a crash.
    fn sell(stored: &mut Stored, (rows, has_times): (&str, bool), most: usize) -> Option<String> {
        let (next, are_new) =
            stored.plan(&file(rows, has_times), 0, &LostChunks::default()).ok()?;
        let new = rows.chars().zip(are_new).filter_map(|(row, is_new)| is_new.then_some(row));
        let new: String = new.take(most).collect();
        *stored = serde_json::from_str(&serde_json::to_string(&next).unwrap()).unwrap();
        stored.add_sold(new.len() as u64);
        Some(new)
    }

    #[test]
    fn each_row_is_sold_once_wherever_it_is_inserted_and_the_sale_stops() {
        for has_times in [true, false] {
            for (at, most) in (0..=4).flat_map(|at| (0..=4).map(move |most| (at, most))) {
                let (mut stored, mut rows) = (Stored::default(), "abbc".to_owned());
                let mut sold = sell(&mut stored, (&rows, has_times), most).unwrap().into_bytes();
                rows.insert_str(at, "db");
                sold.extend(sell(&mut stored, (&rows, has_times), 9).unwrap().bytes());
                sold.sort_unstable();
                assert_eq!(sold, b"abbbcd");
            }
        }
    }

    #[test]
    fn a_file_that_lacks_sold_rows_needs_times_or_only_other_rows() {
        let run = |has_times| {
            let mut stored = Stored::default();
            ["abc", "bcd", "xy", "abz"].map(|rows| sell(&mut stored, (rows, has_times), 9))
        };
        assert_eq!(run(true).map(Option::unwrap), ["abc", "d", "xy", "z"]);
        assert_eq!(run(false).map(Option::unwrap_or_default), ["abc", "", "xy", "abz"]);
    }

    #[test]
    fn a_cursor_without_digests_continues_after_its_rows() {
        let text =
            format!(r#"{{"first_row":"{}","rows":2,"from":null}}"#, file("a", true).first_row);
        let mut stored = serde_json::from_str(&text).unwrap();
        assert_eq!(sell(&mut stored, ("abc", true), 9).unwrap(), "c");
        assert_eq!(sell(&mut stored, ("dabc", true), 9).unwrap(), "d");
    }
}
