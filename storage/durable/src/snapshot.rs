//! File snapshot: the files below some paths at one instant, while another process writes to them.
//!
//! Weft replaces a file atomically or writes it once, so an open file keeps its content. Journals
//! are the exception: they grow inside of preallocated zeros. A snapshot opens all files, finds the
//! end of each journal, and then checks that no name and no end has changed meanwhile.
//!
//! Invariant: a snapshot equals the files after a kill at one instant. The writer does not wait.

use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata},
    io::{self, ErrorKind, Read, Seek as _, SeekFrom},
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

/// Attempts to open all files, and the pause between two. Names change with each flush or merge.
const TRIES: u32 = 200;
const PAUSE: Duration = Duration::from_millis(20);

/// Looks at the journals in one attempt, until two in a row find the same ends.
const LOOKS_MAX: u32 = 1_000;

/// Bytes per read of a journal. A look at its end misses a write that begins with more zeros.
const WINDOW: usize = 64 << 10;

/// Depth of folders at which a link counts as a cycle.
const DEPTH_MAX: usize = 32;

/// A file or folder of a snapshot.
#[derive(Debug)]
pub struct SnapshotEntry {
    /// Index of the path below which the entry lies.
    pub root: usize,
    /// Path below that root; empty for the root itself.
    pub name: PathBuf,
    /// Permissions, as on Unix.
    pub mode: u32,
    /// The open file and the length of its content; `None` for a folder.
    content: Option<(File, u64)>,
}

/// End of each journal at an earlier attempt, by path and inode. The search for an end reads up to
/// 64 MiB. If each attempt repeated it, none would fit between two flushes of a busy store.
type JournalEnds = BTreeMap<(PathBuf, u64), u64>;

/// A name in a folder.
#[derive(PartialEq, Eq)]
struct Listed {
    root: usize,
    name: PathBuf,
    path: PathBuf,
    is_folder: bool,
    /// Changes when the file is replaced.
    inode: u64,
    mode: u32,
}

/// Takes a snapshot of the files and folders `roots`. Follows links. Parents precede their entries.
pub fn snapshot_files(roots: &[PathBuf]) -> io::Result<Vec<SnapshotEntry>> {
    let mut cause = io::Error::other("the files change without a pause; try again");
    let mut ends = JournalEnds::new();
    for _ in 0..TRIES {
        match try_snapshot(roots, &mut ends) {
            Ok(Some(entries)) => return Ok(entries),
            Ok(None) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => cause = error,
            Err(error) => return Err(error),
        }
        thread::sleep(PAUSE);
    }
    Err(cause)
}

impl SnapshotEntry {
    /// Returns the length and a reader of the content; `None` for a folder. The reader ends early
    /// only if the file was truncated.
    pub fn content(&self) -> io::Result<Option<(u64, impl Read)>> {
        let Some((file, length)) = &self.content else { return Ok(None) };
        let mut file: &File = file;
        file.rewind()?;
        Ok(Some((*length, file.take(*length))))
    }

    fn journal(&mut self) -> Option<&mut (File, u64)> {
        self.content.as_mut().filter(|_| self.name.extension() == Some("jnl".as_ref()))
    }
}

/// `None` if the files changed.
fn try_snapshot(
    roots: &[PathBuf],
    ends: &mut JournalEnds,
) -> io::Result<Option<Vec<SnapshotEntry>>> {
    let listed = list(roots)?;
    let mut entries = Vec::new();
    let mut window = vec![0; WINDOW];
    for Listed { root, name, path, is_folder, inode, mode } in &listed {
        let file = (!is_folder).then(|| File::open(path)).transpose().map_err(at(path))?;
        if let Some(file) = &file
            && identify(&file.metadata()?).0 != *inode
        {
            return Ok(None);
        }
        let content = file.map(|file| (file, 0));
        let mut entry = SnapshotEntry { root: *root, name: name.clone(), mode: *mode, content };
        if let Some((file, end)) = entry.journal() {
            *end = match ends.get(&(path.clone(), *inode)) {
                // A start of the service can cut the journal.
                Some(known) if *known <= file.metadata()?.len() => *known,
                _ => search_end(file, &mut window)?,
            };
            ends.insert((path.clone(), *inode), *end);
        }
        entries.push(entry);
    }
    let mut journals = Vec::from_iter(entries.iter_mut().filter_map(SnapshotEntry::journal));
    if !settle(&mut journals, &mut window)? {
        return Ok(None);
    }
    // A table is complete before a replaced file names it. An unnamed one is deleted at a start.
    for entry in &mut entries {
        if entry.journal().is_none()
            && let Some((file, length)) = &mut entry.content
        {
            *length = file.metadata()?.len();
        }
    }
    Ok((list(roots)? == listed).then_some(entries))
}

/// Advances the end of each journal, until a look finds no new bytes in any of them.
fn settle(journals: &mut [&mut (File, u64)], window: &mut [u8]) -> io::Result<bool> {
    for _ in 0..LOOKS_MAX {
        let mut has_grown = false;
        for (file, end) in journals.iter_mut().map(|journal| &mut **journal) {
            while let Some(further) = end_in_window(file, *end, window)? {
                *end = further;
                has_grown = true;
            }
        }
        if !has_grown {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the position after the last byte that is not zero. Each batch ends with such a byte.
fn search_end(file: &File, window: &mut [u8]) -> io::Result<u64> {
    for number in (0..file.metadata()?.len().div_ceil(WINDOW as u64)).rev() {
        if let Some(end) = end_in_window(file, number * WINDOW as u64, window)? {
            return Ok(end);
        }
    }
    Ok(0)
}

fn end_in_window(mut file: &File, start: u64, window: &mut [u8]) -> io::Result<Option<u64>> {
    static ZEROS: [u8; 256] = [0; 256];
    file.seek(SeekFrom::Start(start))?;
    let count = file.read(window)?;
    let mut pieces = window.split_at(count).0.chunks(ZEROS.len()).enumerate();
    let end = pieces.rfind(|(_, piece)| !ZEROS.starts_with(piece)).and_then(|(number, piece)| {
        Some(number * ZEROS.len() + piece.iter().rposition(|byte| *byte != 0)? + 1)
    });
    Ok(end.map(|end| start + end as u64))
}

fn list(roots: &[PathBuf]) -> io::Result<Vec<Listed>> {
    let mut listed = Vec::new();
    for (root, path) in roots.iter().enumerate() {
        add(root, PathBuf::new(), path.clone(), &mut listed)?;
    }
    Ok(listed)
}

fn add(root: usize, name: PathBuf, path: PathBuf, listed: &mut Vec<Listed>) -> io::Result<()> {
    let found = fs::metadata(&path).map_err(at(&path))?;
    let (inode, mode) = identify(&found);
    let is_folder = found.is_dir();
    // A socket has no content, and only the system's administrator may read `lost+found`.
    if !(is_folder || found.is_file()) || name == Path::new("lost+found") {
        return Ok(());
    }
    if name.components().count() > DEPTH_MAX {
        return Err(at(&path)(io::Error::other("a link forms a cycle; remove the link")));
    }
    let mut children = Vec::new();
    if is_folder {
        for entry in fs::read_dir(&path).map_err(at(&path))? {
            children.push(entry?.file_name());
        }
    }
    children.sort();
    listed.push(Listed { root, name: name.clone(), path: path.clone(), is_folder, inode, mode });
    children.iter().try_for_each(|child| add(root, name.join(child), path.join(child), listed))
}

/// Returns inode and permissions.
fn identify(found: &Metadata) -> (u64, u32) {
    cfg_select! {
        unix => {
            use std::os::unix::fs::MetadataExt as _;
            (found.ino(), found.mode() & 0o777)
        }
        _ => (0, if found.is_dir() { 0o700 } else { 0o600 }),
    }
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

#[cfg(test)]
#[cfg(feature = "database")]
mod tests {
    use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

    use fjall::{Keyspace, KeyspaceCreateOptions};

    use super::*;
    use crate::Database;

    /// Small, so that flushes and merges happen during the snapshots.
    const MEMTABLE_BYTES: u64 = 32 << 10;

    fn open(dir: &Path) -> (Database, Keyspace) {
        let options = KeyspaceCreateOptions::default().max_memtable_size(MEMTABLE_BYTES);
        Database::open(dir, ("test", options), 1 << 20, MEMTABLE_BYTES).unwrap()
    }

    /// Returns the number of records in each of the two databases of a snapshot.
    fn count_records(entries: Vec<SnapshotEntry>) -> [u64; 2] {
        let copy = tempfile::tempdir().unwrap();
        for entry in entries {
            let path = copy.path().join(entry.root.to_string()).join(&entry.name);
            match entry.content().unwrap() {
                Some((_, mut bytes)) => {
                    io::copy(&mut bytes, &mut File::create(path).unwrap()).unwrap();
                }
                None => fs::create_dir(path).unwrap(),
            }
        }
        ["0", "1"].map(|name| {
            let (database, _) = open(&copy.path().join(name));
            let keys = Vec::from_iter(database.prefix([]).map(|item| item.key().unwrap()));
            assert!((0_u64..).zip(&keys).all(|(number, key)| **key == number.to_be_bytes()));
            keys.len() as u64
        })
    }

    #[test]
    fn two_databases_under_load_are_copied_at_one_instant() {
        let dir = tempfile::tempdir().unwrap();
        let roots = ["first", "second"].map(|name| dir.path().join(name));
        let databases = roots.each_ref().map(|root| open(root));
        let written = AtomicU64::new(0);
        let is_done = AtomicBool::new(false);
        let snapshots = thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    let number = written.load(Ordering::Relaxed);
                    for (database, records) in &databases {
                        let mut batch = database.batch();
                        batch.insert(records, number.to_be_bytes(), [0; 500]);
                        database.write(batch).and_then(|()| database.sync()).unwrap();
                    }
                    written.store(number + 1, Ordering::Release);
                    thread::sleep(Duration::from_millis(1));
                }
            });
            let snapshots = [0, 100, 200, 300].map(|least| {
                while written.load(Ordering::Acquire) < least {
                    thread::sleep(Duration::from_millis(1));
                }
                (written.load(Ordering::Acquire), snapshot_files(&roots))
            });
            is_done.store(true, Ordering::Relaxed);
            snapshots
        });
        for (acknowledged, entries) in snapshots {
            let [first, second] = count_records(entries.unwrap());
            assert!(second >= acknowledged && (second..=second + 1).contains(&first));
        }
    }
}
