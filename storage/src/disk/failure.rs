//! Error texts for a stopped store: the cause and the next step.

use std::{error::Error, path::Path};

use weft_durable::{is_disk_full, out_of_files_text};

use super::{damage::renewal, read::ReadError};
use crate::StoreError;

/// Describes a write that failed.
pub(super) fn of_write(what: &str, error: &(dyn Error + 'static), dir: &Path) -> String {
    if let Some(cause) = out_of_files_text(error) {
        return format!("{what}: {cause}");
    }
    if is_disk_full(error, dir) {
        return StoreError::Full { dir: dir.to_path_buf() }.to_string();
    }
    format!("{what}: {error}; check the disk and start the node again")
}

/// Describes a failed read of the node itself.
pub(super) fn of_read(error: &ReadError, dir: &Path) -> String {
    if let Some(cause) = out_of_files_text(error) {
        return format!("cannot read the store: {cause}");
    }
    format!("{error}; start the node again, and if it stops again: {}", renewal(dir))
}

/// Describes a database that does not open.
pub(crate) fn of_opening(source: Box<dyn Error + Send + Sync>, dir: &Path) -> StoreError {
    let dir = dir.to_path_buf();
    if let Some(cause) = out_of_files_text(&*source) {
        StoreError::Stopped { cause }
    } else if is_disk_full(&*source, &dir) {
        StoreError::Full { dir }
    } else {
        StoreError::Open { dir, source }
    }
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, io};

    use super::*;

    #[test]
    fn a_full_disk_is_named_whatever_the_database_wraps_around_it() {
        let dir = tempfile::tempdir().unwrap();
        let full = || io::Error::from(io::ErrorKind::StorageFull);
        let causes: [Box<dyn Error + Send + Sync>; 3] = [
            Box::new(fjall::Error::Io(full())),
            Box::new(fjall::Error::Storage(full().into())),
            Box::new(StoreError::File { path: "witness".into(), source: full() }),
        ];
        for cause in causes {
            let text = of_write("a sync failed", &*cause, dir.path());
            assert!(text.contains("is full"), "{cause} became {text}");
            assert_matches!(of_opening(cause, dir.path()), StoreError::Full { .. });
        }
        let other = fjall::Error::Io(io::Error::from(io::ErrorKind::PermissionDenied));
        assert!(of_write("a sync failed", &other, dir.path()).starts_with("a sync failed: "));
        assert_matches!(of_opening(other.into(), dir.path()), StoreError::Open { .. });
    }
}
