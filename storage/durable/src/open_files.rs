//! Budget of open files: divides the limit of the process among stores and connections.
//!
//! ```text
//! limit = other files + outgoing connections + stores + accepted connections
//!              96         1/8, up to 1,024     1/8, up to 4,096    the rest
//! ```
//!
//! The first use raises the soft limit to the hard limit. All nodes and gateways of a process share
//! one budget.
//!
//! Invariant: accepted connections leave room for each open database, and for one more. Only a
//! quarter of the limit is theirs in any case, so that a process with many databases still serves.

use std::{
    error::Error,
    fs::File,
    io, iter,
    sync::{
        LazyLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

/// Highest limit that a process asks for: the default maximum of Linux.
const LIMIT_MAX: usize = 1 << 20;

/// Files for standard streams, listeners, health checks, settings, merges and submissions.
const OTHER_FILES: usize = 96;

/// Largest reserves for outgoing connections and for stores.
const OUTGOING_MAX: usize = 1_024;
const STORES_MAX: usize = 4_096;

/// Smallest and largest cache of files of a database. fjall rounds up to 32 shards at most.
const CACHED_MIN: usize = 32;
#[cfg(any(feature = "database", test))]
const CACHED_MAX: usize = 896;

/// Files of a database outside its cache: lock, journal and the output of a flush.
const UNCACHED: usize = 8;

/// Next step for a limit that is too low.
const REMEDY: &str = "raise the hard limit (LimitNOFILE of the systemd unit, `ulimit -Hn`, or \
    `--ulimit nofile` of a container) and start again";

/// The limit of open files, and its use.
#[derive(Debug)]
pub struct OpenFiles {
    limit: usize,
    /// Files that the open databases can use.
    stores: AtomicUsize,
    connections: AtomicUsize,
}

/// Part of the budget, returned when dropped.
#[derive(Debug)]
pub struct FilePermit<'a> {
    counter: &'a AtomicUsize,
    files: usize,
}

impl OpenFiles {
    /// Returns the budget of this process.
    pub fn of_process() -> &'static Self {
        static BUDGET: LazyLock<OpenFiles> = LazyLock::new(|| OpenFiles::new(raise_limit()));
        &BUDGET
    }

    const fn new(limit: usize) -> Self {
        Self { limit, stores: AtomicUsize::new(0), connections: AtomicUsize::new(0) }
    }

    /// Returns the limit of open files.
    pub const fn limit(&self) -> usize {
        self.limit
    }

    /// Returns the number of connections that all listeners together may keep open.
    pub fn connections_max(&self) -> usize {
        let stores = self.store_reserve().max(self.stores.load(Relaxed) + CACHED_MIN + UNCACHED);
        let reserved = OTHER_FILES + self.outgoing_reserve() + stores;
        self.limit.saturating_sub(reserved).max(self.limit / 4)
    }

    /// Returns the number of accepted connections that are open.
    pub fn connections(&self) -> usize {
        self.connections.load(Relaxed)
    }

    /// Takes the file of an accepted connection; `None` if fewer than `spare` would remain.
    pub fn take_connection(&self, spare: usize) -> Option<FilePermit<'_>> {
        let most = self.connections_max().saturating_sub(spare);
        let take = |open: usize| (open < most).then_some(open + 1);
        self.connections.try_update(Relaxed, Relaxed, take).ok()?;
        Some(FilePermit { counter: &self.connections, files: 1 })
    }

    /// Reduces a limit of concurrent outgoing requests by as much as their reserve is reduced. The
    /// `wanted` limits of a program must add up to at most 1,024 connections.
    pub fn outgoing(&self, wanted: usize) -> usize {
        (wanted * self.outgoing_reserve() / OUTGOING_MAX).max(1)
    }

    /// Cause and next step for connections that find no file.
    pub fn shortage_text(&self) -> String {
        let limit = self.limit;
        let most = self.connections_max();
        format!("the limit of {limit} open files leaves room for {most} connections; {REMEDY}")
    }

    /// Takes the files of a database, and returns the size of its cache. Each database gets a
    /// quarter of the remaining reserve, because a gateway opens one for each company.
    #[cfg(any(feature = "database", test))]
    pub(crate) fn take_database(&self) -> (FilePermit<'_>, usize) {
        let quarter = self.store_reserve().saturating_sub(self.stores.load(Relaxed)) / 4;
        let cached = (quarter - quarter % CACHED_MIN).clamp(CACHED_MIN, CACHED_MAX);
        self.stores.fetch_add(cached + UNCACHED, Relaxed);
        (FilePermit { counter: &self.stores, files: cached + UNCACHED }, cached)
    }

    fn store_reserve(&self) -> usize {
        (self.limit / 8).min(STORES_MAX)
    }

    fn outgoing_reserve(&self) -> usize {
        (self.limit / 8).min(OUTGOING_MAX)
    }
}

impl Drop for FilePermit<'_> {
    fn drop(&mut self) {
        self.counter.fetch_sub(self.files, Relaxed);
    }
}

/// Returns cause and next step if a limit of open files caused `error`.
pub fn out_of_files_text(error: &(dyn Error + 'static)) -> Option<String> {
    /// ENFILE and EMFILE, which have these numbers on each Unix.
    const SYSTEM_FULL: i32 = 23;
    const PROCESS_FULL: i32 = 24;
    let code = iter::successors(Some(error), |error| (*error).source())
        .find_map(|cause| cause.downcast_ref::<io::Error>()?.raw_os_error())
        .or_else(|| is_hidden(error).then(open_some_files).flatten());
    match code.filter(|_| cfg!(unix))? {
        PROCESS_FULL => {
            let limit = OpenFiles::of_process().limit;
            Some(format!("too many open files: the limit of this process is {limit}; {REMEDY}"))
        }
        SYSTEM_FULL => Some(
            "too many open files on this machine; stop other programs, or raise fs.file-max \
             (kern.maxfiles on macOS)"
                .to_owned(),
        ),
        _ => None,
    }
}

/// Whether `error` stands for a failure of fjall's worker, whose cause fjall does not return.
fn is_hidden(_error: &(dyn Error + 'static)) -> bool {
    cfg_select! {
        feature = "database" => matches!(_error.downcast_ref(), Some(fjall::Error::Poisoned)),
        _ => false,
    }
}

/// Opens as many files as a failed merge has closed. Returns the code of a failure.
fn open_some_files() -> Option<i32> {
    let files: io::Result<Vec<_>> = (0..CACHED_MIN).map(|_| File::open("/dev/null")).collect();
    files.err()?.raw_os_error()
}

/// Raises the soft limit as far as the system allows, and returns the limit in force.
#[cfg(unix)]
fn raise_limit() -> usize {
    // A sandbox can forbid the change.
    let limit = rlimit::increase_nofile_limit(LIMIT_MAX as u64)
        .or_else(|_| rlimit::Resource::NOFILE.get_soft())
        .expect("a process can read its own limits");
    usize::try_from(limit).map_or(LIMIT_MAX, |limit| limit.min(LIMIT_MAX))
}

#[cfg(not(unix))]
const fn raise_limit() -> usize {
    LIMIT_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_room_for_all_databases_and_one_more() {
        for (limit, databases) in [(512, 3), (1_024, 8), (4_096, 40), (10_240, 3), (65_536, 500)] {
            let files = OpenFiles::new(limit);
            let stores = Vec::from_iter((0..databases).map(|_| files.take_database()));
            let links = Vec::from_iter(iter::from_fn(|| files.take_connection(0)));
            let late = files.take_database();
            let cached: usize = stores.iter().chain([&late]).map(|it| it.1 + UNCACHED).sum();
            let used = links.len() + cached + files.outgoing(OUTGOING_MAX) + OTHER_FILES;
            assert!(used <= limit && links.len() > limit / 3, "{used} of {limit}");
            drop((stores, links, late));
            assert_eq!((files.connections(), files.stores.load(Relaxed)), (0, 0));
        }
    }

    #[test]
    fn the_limit_of_the_units_reduces_no_default() {
        let files = OpenFiles::new(65_536);
        assert_eq!((files.take_database().1, files.outgoing(256)), (CACHED_MAX, 256));
        assert!(files.connections_max() > 2 * (16_384 + 4_096));
    }

    #[test]
    #[cfg(all(unix, feature = "database"))]
    fn a_lack_of_files_is_found_below_the_errors_of_fjall() {
        let text = |code| {
            let error = fjall::Error::Storage(io::Error::from_raw_os_error(code).into());
            out_of_files_text(&error).unwrap_or_default()
        };
        assert!(text(24).contains("LimitNOFILE") && text(23).contains("fs.file-max"));
        assert_eq!((text(5), out_of_files_text(&fjall::Error::Poisoned)), (String::new(), None));
    }
}
