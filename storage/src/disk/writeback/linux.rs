//! Watcher: reports each file that has grown by one step since its last report.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::File,
    io,
    mem::MaybeUninit,
    os::{fd::OwnedFd, unix::ffi::OsStrExt as _},
    path::{Path, PathBuf},
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

use rustix::{
    fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags},
    io::{Errno, retry_on_intr},
};

/// Growth of a file between two syncs, in bytes: 3 ms of a disk with 350 MB/s.
const STEP_BYTES: u64 = 1 << 20;

/// Pause after each group of events. The kernel merges the writes of one pause into one event.
const PAUSE: Duration = Duration::from_millis(2);

/// Size of the buffer for events, in bytes: 128 events with the short names of fjall's files.
const EVENT_BUFFER_BYTES: usize = 4_096;

/// A thread that watches directories.
pub(super) struct Watcher {
    inotify: Arc<OwnedFd>,
    watches: Vec<i32>,
    thread: Option<JoinHandle<()>>,
}

impl Watcher {
    /// Starts a thread that calls `report` for the growing files in `directories`.
    pub(super) fn start(
        directories: impl Iterator<Item = PathBuf>,
        report: impl FnMut(&Path) + Send + 'static,
    ) -> io::Result<Self> {
        let inotify = Arc::new(inotify::init(CreateFlags::CLOEXEC)?);
        let flags = WatchFlags::MODIFY | WatchFlags::CLOSE_WRITE;
        let watch = |path: PathBuf| Ok((inotify::add_watch(&*inotify, &path, flags)?, path));
        let directories = directories.map(watch).collect::<io::Result<BTreeMap<_, _>>>()?;
        let watches = directories.keys().copied().collect();
        let shared = inotify.clone();
        let files = OpenFiles { directories, ..OpenFiles::default() };
        let thread = thread::Builder::new().name("weft-writeback".into()).spawn(move || {
            if let Err(error) = files.follow(&shared, report) {
                tracing::warn!(%error, "incremental writeback stopped; flushes delay commits");
            }
        })?;
        Ok(Self { inotify, watches, thread: Some(thread) })
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        for watch in &self.watches {
            // The kernel has removed the watch of a deleted directory already.
            let _removed = inotify::remove_watch(&*self.inotify, *watch);
        }
        // A panic of the thread is printed at its origin.
        let _ended = self.thread.take().map(JoinHandle::join);
    }
}

/// State of the thread.
#[derive(Default)]
struct OpenFiles {
    /// Watched directories, by watch descriptor.
    directories: BTreeMap<i32, PathBuf>,
    /// Files that are open for writing, with their length at the last report.
    reported_bytes: BTreeMap<PathBuf, u64>,
}

impl OpenFiles {
    /// Runs until the last watch is removed.
    fn follow(mut self, inotify: &OwnedFd, mut report: impl FnMut(&Path)) -> Result<(), Errno> {
        let mut buffer = [MaybeUninit::uninit(); EVENT_BUFFER_BYTES];
        let mut events = Reader::new(inotify, &mut buffer);
        while !self.directories.is_empty() {
            retry_on_intr(|| self.handle_event(&events.next()?))?;
            if events.is_buffer_empty() {
                self.report_grown(&mut report);
                thread::sleep(PAUSE);
            }
        }
        Ok(())
    }

    fn handle_event(&mut self, event: &inotify::Event<'_>) -> Result<(), Errno> {
        let flags = event.events();
        let watch = event.wd();
        if flags.contains(ReadFlags::QUEUE_OVERFLOW) {
            // An overflow can hide the removal of a watch, for which `Watcher::drop` would wait.
            return Err(Errno::OVERFLOW);
        }
        if flags.contains(ReadFlags::IGNORED) {
            self.directories.remove(&watch);
        }
        if let Some((directory, name)) = self.directories.get(&watch).zip(event.file_name()) {
            let path = directory.join(OsStr::from_bytes(name.to_bytes()));
            if flags.contains(ReadFlags::CLOSE_WRITE) {
                self.reported_bytes.remove(&path);
            } else {
                self.reported_bytes.entry(path).or_default();
            }
        }
        Ok(())
    }

    fn report_grown(&mut self, report: &mut impl FnMut(&Path)) {
        for (path, reported) in &mut self.reported_bytes {
            let bytes = path.metadata().map_or(0, |metadata| metadata.len());
            if bytes >= *reported + STEP_BYTES {
                *reported = bytes;
                report(path);
            }
        }
    }
}

/// Syncs the data of a file. The writer of the file handles errors.
pub(super) fn sync(path: &Path) {
    if let Err(error) = File::open(path).and_then(|file| file.sync_data()) {
        tracing::debug!(%error, path = %path.display(), "incremental sync failed");
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, iter, sync::mpsc};

    use super::*;

    fn watch(directory: &Path) -> (Watcher, mpsc::Receiver<PathBuf>) {
        let (sender, reports) = mpsc::sync_channel(8);
        let report = move |path: &Path| sender.send(path.to_path_buf()).unwrap();
        (Watcher::start(iter::once(directory.to_path_buf()), report).unwrap(), reports)
    }

    #[test]
    fn an_open_file_is_reported_once_per_step() {
        let directory = tempfile::tempdir().unwrap();
        let (watcher, reports) = watch(directory.path());
        let [short, long] = ["short", "long"].map(|name| directory.path().join(name));
        let [short_file, long_file] = [&short, &long].map(|path| File::create(path).unwrap());
        for steps in 1..=3 {
            short_file.set_len(STEP_BYTES - steps).unwrap();
            long_file.set_len(steps * STEP_BYTES).unwrap();
            assert_eq!(reports.recv().unwrap(), long);
        }
        long_file.set_len(4 * STEP_BYTES - 1).unwrap();
        drop(watcher);
        assert_eq!(reports.iter().count(), 0);
    }

    #[test]
    fn the_thread_ends_with_its_directory() {
        let directory = tempfile::tempdir().unwrap();
        let (_watcher, reports) = watch(directory.path());
        fs::remove_dir(directory.path()).unwrap();
        assert_eq!(reports.recv(), Err(mpsc::RecvError));
    }
}
