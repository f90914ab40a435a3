//! Settings of the user: TOML files beside the default key, which commands change under a lock.

use std::{
    fmt::Display,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use serde::{Serialize, de::DeserializeOwned};

use super::private_file;
use crate::{
    Error,
    account::{beside, default_key_file},
};

/// The file `NAME.toml`.
pub(super) struct SettingsFile {
    /// The content, as a noun in the plural.
    pub(super) name: &'static str,
    /// The next step after a syntax error.
    pub(super) remedy: &'static str,
}

impl SettingsFile {
    /// Reads the file. Without the file or a home folder, the content is the default.
    pub(super) fn load<T: DeserializeOwned + Default>(&self) -> Result<T, Error> {
        let Ok(file) = self.path() else { return Ok(T::default()) };
        let unusable = |error: &dyn Display| {
            Error::usage(format!("cannot read the {} in {}: {error}", self.name, file.display()))
                .next(self.remedy)
        };
        match weft_durable::read_text(&file) {
            Ok(text) => toml::from_str(&text).map_err(|error| unusable(&error)),
            // A service can inherit a home folder that is closed to its user.
            Err(_) if !file.exists() => Ok(T::default()),
            Err(error) => Err(unusable(&error)),
        }
    }

    /// Applies `change` atomically. Concurrent changes wait for each other.
    pub(super) fn update<T: Serialize + DeserializeOwned + Default, R>(
        &self,
        change: impl FnOnce(&mut T) -> Result<R, Error>,
    ) -> Result<R, Error> {
        let file = self.path()?;
        let failed = |error| Error::failed(format!("cannot lock {}: {error}", file.display()));
        let _lock = lock(&file).map_err(failed)?;
        let mut content = self.load()?;
        let result = change(&mut content)?;
        private_file::replace(&file, &toml::to_string(&content).map_err(Error::failed)?)?;
        Ok(result)
    }

    fn path(&self) -> Result<PathBuf, Error> {
        let key = default_key_file().map_err(|_| {
            Error::usage(format!("cannot find the {}: HOME is not set", self.name))
                .next("set HOME or XDG_CONFIG_HOME")
        })?;
        Ok(key.with_file_name(format!("{}.toml", self.name)))
    }
}

fn lock(file: &Path) -> io::Result<File> {
    file.parent().map(fs::create_dir_all).transpose()?;
    let lock = File::create(beside(file, ".lock"))?;
    lock.lock()?;
    Ok(lock)
}
