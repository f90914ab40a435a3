//! Destination of an export: standard output, or a file that is replaced atomically.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use weft_api::content::foreign;

use crate::failure::Failure;

/// An open destination. Dropping the value removes an incomplete file.
pub(crate) struct Destination {
    /// `None` for standard output.
    path: Option<PathBuf>,
    /// `FILE.part`, until the export is complete. A pipe or a device has none.
    part: Option<(PathBuf, File)>,
}

impl Destination {
    pub(crate) fn open(path: Option<PathBuf>) -> Result<(Self, Box<dyn Write + Send>), Failure> {
        let mut destination = Self { path: path.filter(|it| it.as_os_str() != "-"), part: None };
        let writer = destination.create().map_err(|error| destination.failure(&error))?;
        Ok((destination, writer))
    }

    /// Creates a file without a name, in the output folder if there is one.
    pub(crate) fn temporary_file(&self) -> io::Result<File> {
        match self.part.as_ref().and_then(|(part, _)| part.parent()) {
            Some(folder) => tempfile::tempfile_in(Path::new(".").join(folder)),
            None => tempfile::tempfile(),
        }
    }

    /// Syncs the file and gives the file its name. Returns that name.
    pub(crate) fn complete(mut self) -> Result<Option<PathBuf>, Failure> {
        let (Some(path), Some((part, file))) = (&self.path, &self.part) else { return Ok(None) };
        let renamed = file.sync_all().and_then(|()| weft_durable::rename(part, path));
        renamed.map_err(|error| self.failure(&error))?;
        self.part = None;
        Ok(self.path.take())
    }

    pub(crate) fn failure(&self, error: &io::Error) -> Failure {
        let name = self.path.as_deref().unwrap_or(Path::new("the export")).display();
        let cause = format!("cannot write {name}: {error}");
        match error.kind() {
            io::ErrorKind::BrokenPipe => Failure::closed(),
            io::ErrorKind::InvalidData => Failure::usage(cause),
            _ => Failure::failed(cause).next("select a writable folder with free space"),
        }
    }

    fn create(&mut self) -> io::Result<Box<dyn Write + Send>> {
        let Some(path) = &self.path else { return Ok(Box::new(foreign::Stdout::default())) };
        // A rename would replace a pipe, a device or a link such as /dev/stdout.
        if path.symlink_metadata().is_ok_and(|found| !found.is_file()) {
            return Ok(Box::new(File::create(path)?));
        }
        let part = path.with_added_extension("part");
        let file = File::options().create(true).truncate(false).write(true).open(&part)?;
        if let Err(fs::TryLockError::WouldBlock) = file.try_lock() {
            return Err(io::Error::other("another export writes this file"));
        }
        file.set_len(0)?;
        self.part = Some((part, file.try_clone()?));
        Ok(Box::new(file))
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        if let Some((part, _)) = &self.part {
            // The command reports the error that ended the export.
            let _ = fs::remove_file(part);
        }
    }
}
