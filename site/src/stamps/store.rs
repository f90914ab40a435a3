//! Stamp store: the folder `stamps`, with the segments of each month, such as `2027-01.000.stamps`.
//!
//! Invariant: no stored byte is changed. A segment that a kill has cut, or that is damaged, stays
//! as it is, and the next stamp begins another one.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use weft_core::digest::BodyId;
use weft_report::{
    stamp_list::{STAMPS_MAX, StampList},
    text::Clock,
};
use weft_sdk::Error;
use weft_site_api::stamps::StampSearch;
use weft_stamp::{Segment, StoredStamp};

use crate::folder::{Folder, cannot_use};

const EXTENSION: &str = "stamps";

/// Stamps that a search returns from the first that seems to end it on. That one can be of a
/// history which the site has left, and only a proof shows that.
const SPARE_STAMPS: usize = 24;

/// All methods block.
#[derive(Clone)]
pub(crate) struct StampStore {
    folder: PathBuf,
}

impl StampStore {
    pub(crate) fn of(site: &Folder) -> Self {
        Self { folder: site.path().join("stamps") }
    }

    pub(super) fn append(&self, stamp: &StoredStamp) -> Result<(), Error> {
        self.write(stamp).map_err(|error| cannot_use(&self.folder, &error))
    }

    /// The last stamp of the last segment.
    pub(crate) fn newest(&self) -> Result<Option<StoredStamp>, Error> {
        for path in self.segments(0)?.iter().rev() {
            let mut last = None;
            Segment::read(&read(path)?, |stamp| last = Some(stamp.clone()));
            if last.is_some() {
                return Ok(last);
            }
        }
        Ok(None)
    }

    /// The first stamp from the time `since` on.
    pub(crate) fn first(&self, since: u64) -> Result<Option<StoredStamp>, Error> {
        let mut first = None;
        self.scan(since, |stamp| {
            first = Some(stamp.clone());
            false
        })?;
        Ok(first)
    }

    /// The stamps that a report can need.
    pub(crate) fn search(&self, search: &StampSearch) -> Result<StampList, Error> {
        let count: BodyId = search.count.parse().map_err(Error::usage)?;
        let mut list = StampList::default();
        let mut spare = 0;
        // An authority states whole seconds, so a stamp of the period can seem to precede it.
        self.scan(search.since.saturating_sub(1_000), |stored| {
            if let Some(stamp) = stored.of_count(&count) {
                spare += usize::from(search.ends_with(&stamp));
                list.push(stamp, &stored.signer);
            }
            spare < SPARE_STAMPS && list.stamps.len() < STAMPS_MAX
        })?;
        list.stamps.sort_by_key(|stamp| stamp.time);
        Ok(list)
    }

    /// Takes over the stamps that the `replaced` folder has got since a backup. Partners can bring
    /// the ledger back, but no authority stamps the past.
    pub(crate) fn adopt(&self, replaced: &Self) -> Result<(), Error> {
        // The owner restores because of damage, so an unreadable folder is no error.
        for from in replaced.segments(0).unwrap_or_default() {
            let to = self.folder.join(from.file_name().unwrap_or_default());
            let Ok(later) = fs::read(&from) else { continue };
            if !to.exists() || later.starts_with(&read(&to)?) {
                self.create(&to, &later).map_err(|error| cannot_use(&to, &error))?;
            }
        }
        Ok(())
    }

    /// Passes the stamps from the time `since` on to `visit`, for as long as that returns true.
    fn scan(&self, since: u64, mut visit: impl FnMut(&StoredStamp) -> bool) -> Result<(), Error> {
        let mut goes_on = true;
        for path in self.segments(since)? {
            Segment::read(&read(&path)?, |stamp| {
                goes_on = goes_on && (stamp.time < since || visit(stamp));
            });
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    /// The segments from the month of `since` on, ascending.
    fn segments(&self, since: u64) -> Result<Vec<PathBuf>, Error> {
        let entries = match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>),
        };
        let entries = entries.map_err(|error| cannot_use(&self.folder, &error))?;
        let first = self.path(since, 0);
        let mut paths = Vec::from_iter(entries.iter().map(fs::DirEntry::path));
        paths.retain(|path| *path >= first && path.extension().is_some_and(|it| it == EXTENSION));
        paths.sort();
        Ok(paths)
    }

    fn write(&self, stamp: &StoredStamp) -> io::Result<()> {
        let mut number = 0;
        loop {
            let path = self.path(stamp.time, number);
            if !path.try_exists()? {
                return self.create(&path, &Segment::default().record(stamp));
            }
            let bytes = fs::read(&path)?;
            if let Some(segment) = Segment::read(&bytes, |_| {}) {
                let mut file = File::options().append(true).open(&path)?;
                let written = file.write_all(&segment.record(stamp)).and_then(|()| file.sync_all());
                // A full disk must not leave one cut segment per attempt.
                return written.inspect_err(|_| drop(file.set_len(bytes.len() as u64)));
            }
            number += 1;
        }
    }

    fn create(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        fs::create_dir_all(&self.folder)?;
        weft_durable::sync_parent(&self.folder)?;
        weft_durable::replace_private_file(path, bytes)
    }

    fn path(&self, time: u64, number: u32) -> PathBuf {
        let day = Clock::default().day(time);
        self.folder.join(format!("{day:.7}.{number:03}.{EXTENSION}"))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Error> {
    fs::read(path).map_err(|error| cannot_use(path, &error))
}

#[cfg(test)]
mod tests {
    use weft_stamp::{Batch, Request};

    use super::*;

    const ANSWER: &[u8] = include_bytes!("../../../data/stamp/samples/openssl-ecdsa.tsr");
    const DECEMBER: u64 = 1_796_083_200_000;
    const DAY_MS: u64 = 86_400_000;

    fn store_with(days: &[u64]) -> (tempfile::TempDir, StampStore) {
        let folder = tempfile::tempdir().unwrap();
        let store = StampStore::of(&Folder::at(folder.path()).unwrap());
        days.iter().for_each(|day| add(&store, *day));
        (folder, store)
    }

    fn add(store: &StampStore, day: u64) {
        let token = Request::new(b"sample", [1; 8]).accept(ANSWER).unwrap();
        let mut stamp = StoredStamp::new(Batch::default(), &token);
        stamp.time = DECEMBER + day * DAY_MS;
        store.append(&stamp).unwrap();
    }

    fn days(store: &StampStore, since: u64) -> Vec<u64> {
        let mut days = Vec::new();
        let visit = |stamp: &StoredStamp| {
            days.push((stamp.time - DECEMBER) / DAY_MS);
            true
        };
        store.scan(DECEMBER + since * DAY_MS, visit).unwrap();
        days
    }

    #[test]
    fn a_cut_segment_keeps_its_whole_stamps_and_is_not_written_again() {
        let (_folder, store) = store_with(&[0, 1, 2]);
        let path = store.path(DECEMBER, 0);
        let mut cut = fs::read(&path).unwrap();
        cut.pop();
        fs::write(&path, &cut).unwrap();
        [3, 4, 40].into_iter().for_each(|day| add(&store, day));

        assert_eq!(fs::read(&path).unwrap(), cut);
        assert_eq!(days(&store, 0), [0, 1, 3, 4, 40]);
        assert_eq!(days(&store, 4), [4, 40]);
        assert_eq!(store.newest().unwrap().unwrap().time, DECEMBER + 40 * DAY_MS);
    }

    #[test]
    fn a_restore_keeps_the_later_stamps_and_loses_none_of_the_backup() {
        let (_restored, restored) = store_with(&[0, 40, 41]);
        let (_replaced, replaced) = store_with(&[0, 1, 40, 70]);
        restored.adopt(&replaced).unwrap();
        assert_eq!(days(&restored, 0), [0, 1, 40, 41, 70]);
    }
}
