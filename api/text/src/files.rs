//! Small files of the user: those that operators pass to each other, and settings in TOML.

use std::{
    env,
    fmt::Display,
    fs::{self, File},
    io::{self, ErrorKind, Read as _, Write as _},
    path::{Path, PathBuf},
};

use serde::{Serialize, de::DeserializeOwned};
use weft_keys::account_file::user_folder;

use crate::Error;

/// Bytes of a file that are read. The keys of 100 validators take 400 kB in hexadecimal digits.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The folder in which Weft keeps the data of this user. `None` without a home.
pub fn data_folder() -> Option<PathBuf> {
    let set = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let data = set("XDG_DATA_HOME").or_else(|| Some(set("HOME")?.join(".local/share")));
    Some(data.or_else(|| set("LOCALAPPDATA"))?.join("weft"))
}

/// Creates a file. Never overwrites a file.
pub fn create_file(file: &Path, content: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), Error> {
    let name = file.display();
    let failure = |error: io::Error| match error.kind() {
        ErrorKind::AlreadyExists => {
            Error::usage(format!("{name} already exists")).next("select a new file")
        }
        _ => Error::failed(format!("cannot write {name}: {error}")),
    };
    let mut created = File::create_new(file).map_err(failure)?;
    let written = created
        .write_all(content.as_ref())
        .and_then(|()| created.sync_all())
        .and_then(|()| weft_durable::sync_parent(file));
    written.or_else(|error| fs::remove_file(file).and(Err(error))).map_err(failure)
}

/// Replaces a file atomically and durably.
pub fn replace_file(file: &Path, content: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), Error> {
    weft_durable::replace_file(file, content.as_ref())
        .map_err(|error| Error::failed(format!("cannot write {}: {error}", file.display())))
}

/// Reads and parses a file. `kind` names the expected content, such as "a recovery file".
pub fn load_file<T, E: Display>(
    file: &Path,
    kind: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, Error> {
    let name = file.display();
    let text = File::open(file).and_then(|file| io::read_to_string(file.take(FILE_BYTES_MAX)));
    let text = text.map_err(|error| Error::usage(format!("cannot read {name}: {error}")))?;
    parse(&text).map_err(|error| Error::usage(format!("{name} is not {kind}: {error}")))
}

/// Replaces a file that only its owner may read. The caller excludes other writers by a lock.
pub fn replace_private_file(file: &Path, text: &str) -> Result<(), Error> {
    let written = weft_durable::replace_private_file(file, text.as_bytes());
    written.map_err(|error| Error::failed(format!("cannot write {}: {error}", file.display())))
}

/// The path of `file` with `ending` appended.
pub fn beside(file: &Path, ending: &str) -> PathBuf {
    let mut path = file.as_os_str().to_owned();
    path.push(ending);
    path.into()
}

/// As [`fs::canonicalize`], but without the prefix `\\?\` of Windows where the path needs none.
/// A path with that prefix does not compare equal to the path that a user writes.
pub fn canonical_path(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    let full = fs::canonicalize(path)?;
    let plain = full.to_str().and_then(|text| text.strip_prefix(r"\\?\")).map(PathBuf::from);
    let is_same = |plain: &PathBuf| fs::canonicalize(plain).is_ok_and(|found| found == full);
    Ok(plain.filter(is_same).unwrap_or(full))
}

/// Whether a file, a folder or a broken link exists at `path`.
pub fn is_taken(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok()
}

/// The file `NAME.toml` beside the default key.
pub struct SettingsFile {
    /// The content, as a noun in the plural.
    pub name: &'static str,
    /// The next step after a syntax error.
    pub remedy: &'static str,
}

impl SettingsFile {
    /// Reads the file. Without the file or a home folder, the content is the default.
    pub fn load<T: DeserializeOwned + Default>(&self) -> Result<T, Error> {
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
    pub fn update<T: Serialize + DeserializeOwned + Default, R, E: From<Error>>(
        &self,
        change: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<R, E> {
        let file = self.path()?;
        let failed = |error| Error::failed(format!("cannot lock {}: {error}", file.display()));
        let _lock = lock(&file).map_err(failed)?;
        let mut content = self.load()?;
        let result = change(&mut content)?;
        replace_private_file(&file, &toml::to_string(&content).map_err(Error::failed)?)?;
        Ok(result)
    }

    fn path(&self) -> Result<PathBuf, Error> {
        let folder = user_folder().ok_or_else(|| {
            Error::usage(format!("cannot find the {}: HOME is not set", self.name))
                .next("set HOME or XDG_CONFIG_HOME")
        })?;
        Ok(folder.join(format!("{}.toml", self.name)))
    }
}

fn lock(file: &Path) -> io::Result<File> {
    file.parent().map(fs::create_dir_all).transpose()?;
    let lock = File::create(beside(file, ".lock"))?;
    lock.lock()?;
    Ok(lock)
}
