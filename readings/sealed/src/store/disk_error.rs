//! Describes failures of the database: cause, directory and next step.

use std::path::Path;

use weft_durable::{full_disk_text, is_disk_full, out_of_files_text};

/// Describes the failed operation `what` on the database in `dir`.
pub(super) fn describe(what: &str, error: &fjall::Error, dir: &Path) -> String {
    if let Some(cause) = out_of_files_text(error) {
        return format!("{what} in {}: {cause}", dir.display());
    }
    if is_disk_full(error, dir) {
        return full_disk_text(dir);
    }
    let dir = dir.display();
    match error {
        fjall::Error::Poisoned => format!(
            "{what} in {dir}: an earlier write in the background failed; check the disk and start \
             the command again"
        ),
        error => format!("{what} in {dir}: {error}; check the disk and start the command again"),
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    fn describe_in_seller(error: &fjall::Error) -> String {
        describe("cannot write a batch", error, Path::new("/seller"))
    }

    #[test]
    fn a_full_disk_is_reported_with_directory_and_next_step() {
        let full = || io::Error::from(io::ErrorKind::StorageFull);
        let errors = [fjall::Error::Io(full()), fjall::Error::Storage(full().into())];
        for error in errors {
            let text = describe_in_seller(&error);
            assert!(text.starts_with("the disk with /seller is full; make room"), "{text}");
            assert!(!text.contains("Poisoned"), "{text}");
        }
    }

    #[test]
    fn other_failures_are_not_reported_as_a_full_disk() {
        let denied = fjall::Error::Io(io::Error::from(io::ErrorKind::PermissionDenied));
        for error in [denied, fjall::Error::Poisoned] {
            let text = describe_in_seller(&error);
            assert!(text.starts_with("cannot write a batch in /seller: "), "{text}");
            assert!(text.contains("check the disk") && !text.contains("Poisoned"), "{text}");
        }
    }
}
