//! File operations that differ between Unix and Windows.

use std::{fs::File, io};

pub(crate) use weft_text::files::canonical_path;

/// Opens standard input as a file.
pub(crate) fn stdin_file() -> io::Result<File> {
    #[cfg(unix)]
    let owned = std::os::fd::AsFd::as_fd(&io::stdin()).try_clone_to_owned();
    #[cfg(windows)]
    let owned = std::os::windows::io::AsHandle::as_handle(&io::stdin()).try_clone_to_owned();
    owned.map(File::from)
}

/// Whether standard input is neither a terminal nor the null device.
pub(crate) fn has_input() -> bool {
    let Ok(file) = stdin_file() else { return false };
    cfg_select! {
        unix => {
            use std::os::unix::fs::FileTypeExt as _;
            file.metadata().is_ok_and(|found| !found.file_type().is_char_device())
        }
        windows => winapi_util::file::typ(&file).is_ok_and(|kind| !kind.is_char()),
    }
}

/// Whether `file` is a regular file, which can be read twice.
pub(crate) fn is_regular(file: &File) -> io::Result<bool> {
    cfg_select! {
        unix => Ok(file.metadata()?.is_file()),
        // There, a pipe has the metadata of a file.
        windows => Ok(winapi_util::file::typ(file)?.is_disk()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipe_is_no_regular_file() {
        let (reader, _writer) = io::pipe().unwrap();
        #[cfg(unix)]
        let reader = std::os::fd::OwnedFd::from(reader);
        #[cfg(windows)]
        let reader = std::os::windows::io::OwnedHandle::from(reader);
        assert!(!is_regular(&File::from(reader)).unwrap());
        assert!(is_regular(&tempfile::tempfile().unwrap()).unwrap());
    }

    #[test]
    fn a_canonical_path_has_no_verbatim_prefix() {
        let dir = tempfile::tempdir().unwrap();
        let path = canonical_path(dir.path()).unwrap();
        assert!(path.is_absolute() && !path.to_str().unwrap().starts_with(r"\\?\"));
    }
}
