//! Reader of backup files.
//!
//! Invariant: digest and names are checked before the first write. Only plain files and folders
//! are created, so no link can lead out of a target.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, BufReader, Read, Seek as _, SeekFrom},
    path::{Component, Path, PathBuf},
};

use tar::{Archive, Entry, EntryType};
use weft_sdk::Error;

use super::{
    BackupKey, DigestWriter, FILES, FORMAT, MANIFEST, Manifest,
    encryption::{Content, decrypt, is_encrypted},
    is_below,
};

const DIGEST_BYTES: u64 = 32;

/// Maximum size of the manifest, in bytes.
const MANIFEST_BYTES_MAX: u64 = 16 << 20;

/// A backup file with the right digest and valid names.
pub struct CheckedBackup {
    pub manifest: Manifest,
    /// Digest of each place that is a file, by its name.
    digests: BTreeMap<String, [u8; 32]>,
    file: File,
    /// The key of an encrypted file.
    key: Option<BackupKey>,
}

impl CheckedBackup {
    /// Opens a file that can be encrypted. A file without encryption ignores `key`.
    pub fn open(path: &Path, key: Option<&BackupKey>) -> Result<Self, Error> {
        let name = path.display();
        let file = File::open(path).map_err(|error| {
            Error::usage(format!("cannot read {name}: {error}")).next("check the name of the file")
        })?;
        Self::check(file, key).map_err(|error| match (error.kind(), key) {
            (io::ErrorKind::PermissionDenied, None) => Error::usage(format!("{name} is encrypted"))
                .next("pass its backup key with --backup-key FILE; nothing was changed"),
            (io::ErrorKind::PermissionDenied, Some(key)) => {
                Error::usage(format!("the backup key {} does not open {name}", key.public())).next(
                    "pass the key that was in use at the time of the backup; if this is that \
                     key, the file is damaged; nothing was changed",
                )
            }
            _ => Error::usage(format!("cannot use {name}: {error}"))
                .next("use another copy of the file that `weft backup` wrote; nothing was changed"),
        })
    }

    /// Closes the file, which Windows would not rename otherwise.
    pub(crate) fn into_manifest(self) -> Manifest {
        self.manifest
    }

    pub(crate) const fn is_encrypted(&self) -> bool {
        self.key.is_some()
    }

    /// Whether the file at `path` has the content of the place `name`.
    pub(super) fn equals(&self, name: &str, path: &Path) -> bool {
        let is_same =
            |known: &[u8; 32]| File::open(path).and_then(digest).is_ok_and(|it| it == *known);
        path.is_file() && self.digests.get(name).is_some_and(is_same)
    }

    /// Writes and syncs each place that `targets` names. The paths must not exist.
    pub(super) fn extract(&self, targets: &BTreeMap<&str, PathBuf>) -> io::Result<()> {
        for entry in Archive::new(content(&self.file, self.key.as_ref())?).entries()?.skip(1) {
            let mut entry = entry?;
            let (place, rest) = split_name(&entry)?;
            let Some(target) = targets.get(place.as_str()) else { continue };
            let path = PathBuf::from_iter(target.components().chain(rest.components()));
            let mode = entry.header().mode()? & 0o777;
            if entry.header().entry_type() == EntryType::Directory {
                fs::create_dir(&path)?;
                set_mode(&path, mode | 0o700)?;
            } else {
                let mut file = File::create_new(&path)?;
                // Before the content, which can be a secret key.
                set_mode(&path, mode)?;
                io::copy(&mut entry, &mut file)?;
                file.sync_all()?;
            }
            weft_durable::sync_parent(&path)?;
        }
        Ok(())
    }

    /// A missing or wrong key gives the kind `PermissionDenied`.
    pub(super) fn check(file: File, key: Option<&BackupKey>) -> io::Result<Self> {
        let key = match (is_encrypted(&file)?, key) {
            (true, None) => return Err(io::ErrorKind::PermissionDenied.into()),
            (true, Some(key)) => Some(key.clone()),
            (false, _) => None,
        };
        let checked = content(&file, key.as_ref()).and_then(check_digest);
        checked.map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                io::Error::other("the file is truncated, changed, or no backup")
            }
            _ => error,
        })?;
        let mut archive = Archive::new(content(&file, key.as_ref())?);
        let mut entries = archive.entries_with_seek()?;
        let manifest = read_manifest(entries.next().transpose()?)?;
        let mut digests = BTreeMap::new();
        let mut roots = BTreeSet::new();
        for entry in entries {
            let entry = entry?;
            let (place, rest) = split_name(&entry)?;
            if rest.as_os_str().is_empty() {
                roots.insert(place.clone());
                if entry.header().entry_type() == EntryType::Regular {
                    digests.insert(place, digest(entry)?);
                }
            }
        }
        for place in &manifest.places {
            let mut parts = place.path.components();
            let is_plain = place.path.is_absolute() && parts.all(|it| it != Component::ParentDir);
            if !is_plain || place.path.file_name().is_none() || !roots.remove(&place.name) {
                return Err(io::Error::other(format!("invalid place {:?}", place.path)));
            }
        }
        drop(archive);
        Ok(Self { manifest, digests, file, key })
    }
}

/// The archive with its digest, from the start.
fn content<'a>(mut file: &'a File, key: Option<&BackupKey>) -> io::Result<Box<dyn Content + 'a>> {
    if let Some(key) = key {
        return Ok(Box::new(decrypt(file, key)?));
    }
    file.rewind()?;
    Ok(Box::new(BufReader::new(file)))
}

fn check_digest(mut content: impl Content) -> io::Result<()> {
    let length = content.seek(SeekFrom::End(0))?.saturating_sub(DIGEST_BYTES);
    content.rewind()?;
    let actual = digest((&mut content).take(length))?;
    let mut stated = [0; 32];
    content.read_exact(&mut stated)?;
    if actual == stated { Ok(()) } else { Err(io::ErrorKind::InvalidData.into()) }
}

fn read_manifest(entry: Option<Entry<'_, impl Read>>) -> io::Result<Manifest> {
    let entry = entry.filter(|entry| *entry.path_bytes() == *MANIFEST.as_bytes());
    let entry = entry.ok_or_else(|| io::Error::other("the file has no manifest"))?;
    let value: serde_json::Value = serde_json::from_reader(entry.take(MANIFEST_BYTES_MAX))?;
    if value.get("format").is_none_or(|format| *format != FORMAT) {
        return Err(io::Error::other("unsupported format; run a newer version"));
    }
    Ok(serde_json::from_value(value)?)
}

/// Returns the place of a file or folder, and its path below that place.
fn split_name(entry: &Entry<'_, impl Read>) -> io::Result<(String, PathBuf)> {
    let path = entry.path()?;
    let is_plain = matches!(entry.header().entry_type(), EntryType::Regular | EntryType::Directory);
    let split = path.strip_prefix(FILES).ok().filter(|_| is_plain && is_below(&path));
    let split = split.and_then(|name| {
        let mut parts = name.components();
        Some((parts.next()?.as_os_str().to_str()?.to_owned(), parts.as_path().to_owned()))
    });
    split.ok_or_else(|| io::Error::other(format!("invalid entry {path:?}")))
}

fn digest(mut bytes: impl Read) -> io::Result<[u8; 32]> {
    let mut writer = DigestWriter::new(io::sink());
    io::copy(&mut bytes, &mut writer)?;
    Ok(writer.hasher.finish())
}

pub(super) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    cfg_select! {
        unix => fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode)),
        _ => {
            let _ = (path, mode);
            Ok(())
        }
    }
}
