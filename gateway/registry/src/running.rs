//! Run files: texts by which commands find a running gateway, valid while their writer has a lock.
//!
//! Invariant: the file of an ended or killed process reads as missing. So no command sends the
//! operator token to a port that another program has taken.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Read as _, Write as _},
    path::Path,
};

/// Maximum length of a text, in bytes. A reader omits the rest.
const TEXT_BYTES_MAX: u64 = 1 << 16;

/// A run file, which is valid until the drop.
#[derive(Debug)]
pub struct RunFile {
    _lock: Option<File>,
}

impl RunFile {
    /// Creates or replaces the file at `path`.
    pub fn create(path: &Path, text: &str) -> io::Result<Self> {
        let mut lock = None;
        weft_durable::replace_with(path, false, |draft| {
            writeln!(draft, "{text}")?;
            // On Windows, an exclusive lock would prevent each read.
            if cfg!(windows) { draft.lock_shared() } else { draft.lock() }?;
            lock = Some(draft.try_clone()?);
            Ok(())
        })?;
        Ok(Self { _lock: lock })
    }

    /// Returns the text of the file at `path`, if its writer still runs.
    pub fn read(path: &Path) -> Option<String> {
        let file = File::open(path).ok()?;
        let probe = if cfg!(windows) { file.try_lock() } else { file.try_lock_shared() };
        if !matches!(probe, Err(TryLockError::WouldBlock)) {
            return None;
        }
        let mut text = String::new();
        file.take(TEXT_BYTES_MAX).read_to_string(&mut text).ok()?;
        text.strip_suffix('\n').map(str::to_owned)
    }

    /// As [`Self::create`], for a `url` that is valid only in this network namespace.
    pub fn create_local(path: &Path, url: &str) -> io::Result<Self> {
        Self::create(path, &format!("{url}\n{}", network_namespace()))
    }

    /// Returns the URL of [`Self::create_local`]. `None` if its writer runs in another namespace,
    /// such as a container: here, any user could listen on that port.
    pub fn read_local(path: &Path) -> Option<String> {
        let text = Self::read(path)?;
        let (url, namespace) = text.split_once('\n')?;
        (namespace == network_namespace()).then(|| url.to_owned())
    }
}

/// Empty on a system without namespaces.
fn network_namespace() -> String {
    fs::read_link("/proc/self/ns/net").unwrap_or_default().display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_of_another_namespace_reads_as_missing() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("run");
        let _own = RunFile::create_local(&path, "http://a").unwrap();
        assert_eq!(RunFile::read_local(&path).as_deref(), Some("http://a"));
        let _other = RunFile::create(&path, "http://a\nnet:[1]").unwrap();
        assert_eq!(RunFile::read_local(&path), None);
    }
}
