//! Target folder: a folder of the machine into which a schedule writes.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use weft_sdk::{Error, site::finder::SERVICE_FOLDER};
use weft_text::files::canonical_path;

use crate::folder::Folder;

/// Code of the refusal of a folder that the unit of the system service must allow first.
pub const FOLDER_NOT_ALLOWED: &str = "folder_not_allowed";

/// The folders that the unit replaces or hides. A file in its `/tmp` would end with the process.
const HIDDEN_FROM_SERVICE: [&str; 6] = ["/tmp", "/var/tmp", "/dev", "/run", "/home", "/root"];

pub(crate) struct TargetFolder<'a> {
    pub(crate) site: &'a Folder,
    pub(crate) path: &'a Path,
    /// The command that selects the folder, up to its path.
    pub(crate) command: String,
}

impl TargetFolder<'_> {
    /// Creates a missing folder, but not its parent, which can be a disk that is not mounted.
    /// Returns the path without links. Blocks.
    pub(crate) fn prepare(&self) -> Result<PathBuf, Error> {
        let Self { site, path, .. } = *self;
        if !path.is_absolute() {
            return Err(Error::usage(format!("{} is no absolute path", path.display()))
                .next("name the whole path on the machine of the site"));
        }
        let failed = |error| self.unusable(&error);
        let resolved = match (canonical_path(path), path.parent().zip(path.file_name())) {
            (Ok(resolved), _) => resolved,
            (Err(_), Some((parent, name))) => match canonical_path(parent) {
                Ok(parent) => parent.join(name),
                Err(_) => path.to_owned(),
            },
            (Err(error), None) => return Err(failed(error)),
        };
        let refuse = |cause: &str| {
            Error::usage(format!("{} is {cause}", path.display()))
                .next("select a folder on another disk, such as /mnt/backups/weft")
        };
        if canonical_path(site.path()).is_ok_and(|own| resolved.starts_with(own)) {
            return Err(refuse("a part of the site"));
        }
        if self.is_of_service() && HIDDEN_FROM_SERVICE.iter().any(|it| resolved.starts_with(it)) {
            return Err(refuse("hidden from the system service"));
        }
        if !resolved.is_dir() {
            fs::create_dir(&resolved).map_err(failed)?;
            weft_durable::sync_parent(&resolved).map_err(failed)?;
        }
        tempfile::NamedTempFile::new_in(&resolved).map_err(failed)?;
        Ok(resolved)
    }

    /// The error for a failed write.
    pub(crate) fn unusable(&self, error: &io::Error) -> Error {
        let folder = self.path.display();
        let command = &self.command;
        // No right helps here, so this error has no code.
        if let Some(parent) = self.path.parent()
            && parent.try_exists().is_ok_and(|exists| !exists)
        {
            let cause = format!("cannot write to {folder}: {} does not exist", parent.display());
            return Error::usage(cause)
                .next(format!("check that its disk is mounted, or run `{command} FOLDER`"));
        }
        let error = Error::usage(format!("cannot write to {folder}: {error}"));
        if !self.is_of_service() {
            return error
                .next(format!("check that its disk is mounted, or run `{command} FOLDER`"));
        }
        error.with_code(FOLDER_NOT_ALLOWED).next(format!(
            "check that its disk is mounted, and run `sudo {command} {folder}` on the machine of \
             the site"
        ))
    }

    fn is_of_service(&self) -> bool {
        self.site.path() == Path::new(SERVICE_FOLDER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_disk_is_named_and_needs_no_sudo() {
        let dir = tempfile::tempdir().unwrap();
        let site = Folder::at(Path::new(SERVICE_FOLDER)).unwrap();
        let path = dir.path().join("disk/weft");
        let target = TargetFolder { site: &site, path: &path, command: "weft".to_owned() };

        let missing = target.unusable(&io::ErrorKind::NotFound.into());
        assert!(missing.cause().ends_with("/disk does not exist"), "{missing}");
        assert!(missing.code().is_none() && !missing.next_step().unwrap().contains("sudo"));

        fs::create_dir(dir.path().join("disk")).unwrap();
        let forbidden = target.unusable(&io::ErrorKind::ReadOnlyFilesystem.into());
        assert_eq!(forbidden.code(), Some(FOLDER_NOT_ALLOWED));
    }
}
