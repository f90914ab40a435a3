//! Restores of a market directory: the months in which a lost copy can have traded.
//!
//! Each span is an empty file `restored/FIRST_LAST`, such as `restored/2027-01_2027-03`, so
//! concurrent writers need no lock.

use std::{fs, ops::RangeInclusive, path::Path};

use weft_api::machine_time;
use weft_core::time::Time;
use weft_market::bill::Month;
use weft_text::{Error, Notes, files::replace_private_file};

const FOLDER: &str = "restored";

/// Records that `directory` has just been restored from a backup of the time `backup`.
pub fn record(directory: &Path, backup: Time) -> Result<(), Error> {
    let now = machine_time();
    // The clocks of the two hosts can differ.
    store(directory, &(Month::of(backup.min(now))..=Month::of(backup.max(now))))
}

/// Records that the ledger shows sales of another copy, at some time since the last restore.
pub(crate) fn record_other_copy(directory: &Path) -> Result<(), Error> {
    let last = spans(directory).map(|span| span.end().start()).max();
    record(directory, last.unwrap_or(Time::ZERO))
}

/// The warning for a bill of `month`, or of all months.
pub(crate) fn describe_for_bill(directory: &Path, month: Option<Month>) -> Option<String> {
    lacks_trades(directory, month).then(|| {
        format!(
            "{} was restored or replaced, so trades of the lost copy can be missing or have no \
             month; `weft statement --cause channel` and the partner's bill list their payments",
            directory.display()
        )
    })
}

/// Warns a buyer in the month of a restore.
pub(crate) fn warn_buyer(directory: &Path, notes: Notes) {
    if lacks_trades(directory, Some(Month::of(machine_time()))) {
        notes.note(&format!(
            "warning: {} was restored or replaced this month; purchases of the lost copy through \
             channels that have ended do not count towards the limit, and can be paid again; \
             `weft statement --cause channel` lists them",
            directory.display()
        ));
    }
}

fn store(directory: &Path, months: &RangeInclusive<Month>) -> Result<(), Error> {
    let folder = directory.join(FOLDER);
    fs::create_dir_all(&folder)
        .and_then(|()| weft_durable::sync_parent(&folder))
        .map_err(|error| Error::failed(error).during(folder.display()))?;
    let name = format!("{}_{}", months.start(), months.end());
    replace_private_file(&folder.join(name), "")
}

fn lacks_trades(directory: &Path, month: Option<Month>) -> bool {
    spans(directory).any(|span| month.is_none_or(|month| span.contains(&month)))
}

fn spans(directory: &Path) -> impl Iterator<Item = RangeInclusive<Month>> {
    let files = fs::read_dir(directory.join(FOLDER)).into_iter().flatten().flatten();
    files.filter_map(|file| parse_span(file.file_name().to_str()?))
}

fn parse_span(name: &str) -> Option<RangeInclusive<Month>> {
    let (first, last) = name.split_once('_')?;
    Some(first.parse().ok()?..=last.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn month(number: u32) -> Month {
        format!("2027-{number:02}").parse().unwrap()
    }

    fn incomplete_months(directory: &Path) -> Vec<u32> {
        (1..=12).filter(|number| lacks_trades(directory, Some(month(*number)))).collect()
    }

    #[test]
    fn exactly_the_months_between_a_backup_and_its_restore_are_incomplete() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(describe_for_bill(folder.path(), None), None);
        store(folder.path(), &(month(2)..=month(4))).unwrap();
        store(folder.path(), &(month(9)..=month(9))).unwrap();
        assert_eq!(incomplete_months(folder.path()), [2, 3, 4, 9]);
        assert!(describe_for_bill(folder.path(), None).is_some());

        let samples = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testing/compat/files");
        assert_eq!(incomplete_months(Path::new(samples)), [1, 2, 3]);
    }
}
