//! Writer of backup files.
//!
//! Invariant: the file has mode 0600 from its creation on, and gets its name only when complete.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Read, Seek as _, Write},
    path::{self, Path, PathBuf},
};

use tar::{Builder, EntryType, Header};
use tempfile::NamedTempFile;
use weft_api::machine_time;
use weft_durable::{OpenFiles, SnapshotEntry, snapshot_files};
use weft_sdk::Error;
use weft_text::files::canonical_path;
use weft_trade::folders;

use super::{
    BackupKey, CheckedBackup, DigestWriter, FILES, FORMAT, MANIFEST, MARKET_KIND, Manifest, Place,
    PublicBackupKey, encryption,
};
use crate::folder::write_secret;

/// Tries of a snapshot while files appear in its folder.
const LISTINGS_MAX: u32 = 10;

/// The files of a service at one instant.
pub struct Backup {
    pub manifest: Manifest,
    entries: Vec<SnapshotEntry>,
    records: Option<CopiedRecords>,
}

/// A folder with many small files, which are copied one by one into a file without a name.
struct CopiedRecords {
    /// The folders and the files with their lengths, below the only place. Parents come first.
    entries: Vec<(PathBuf, Option<u64>)>,
    content: File,
}

/// A backup file that has no name yet. The drop removes it.
pub(crate) struct Draft {
    file: NamedTempFile,
    path: PathBuf,
}

impl Backup {
    /// Takes a snapshot of `paths`. A restore creates them in this order.
    pub fn take(kind: &str, paths: &[PathBuf]) -> Result<Self, Error> {
        let paths = paths.iter().map(|path| resolve(path)).collect::<io::Result<Vec<_>>>();
        let paths = paths.map_err(unreadable)?;
        let mut places = Vec::<Place>::new();
        for path in &paths {
            let is_inside = paths.iter().any(|other| other != path && path.starts_with(other));
            if is_inside || places.iter().any(|place| place.path == *path) {
                continue;
            }
            let mut name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            while name.is_empty() || places.iter().any(|place| place.name == name) {
                name.insert(0, '_');
            }
            places.push(Place { name, path: path.clone(), is_registry: false });
        }
        let roots = Vec::from_iter(places.iter().map(|place| place.path.clone()));
        // Raises the limit of open files, because a snapshot keeps each file open.
        OpenFiles::of_process();
        let entries = snapshot_files(&roots).map_err(unreadable)?;
        let kind = kind.to_owned();
        let time = machine_time().as_millis();
        let manifest = Manifest { format: FORMAT, kind, time, places };
        Ok(Self { manifest, entries, records: None })
    }

    /// Takes the records of all accounts of this user, unless the user has `named` a folder.
    pub fn take_market(named: &Path) -> Result<Self, Error> {
        let dirs = folders::of_user(named, None);
        let entries = dirs.iter().flat_map(|dir| dir.read_dir().into_iter().flatten().flatten());
        let mut names = entries.map(|entry| entry.file_name());
        let is_record = |name: &str| {
            ["sell-", "buy-", "subscribe-", "web-"].iter().any(|it| name.starts_with(it))
        };
        if !names.any(|name| is_record(&name.to_string_lossy())) {
            return Err(Error::usage("found no records of a sale or purchase")
                .next("pass the --dir of the seller or buyer"));
        }
        Self::take(MARKET_KIND, &dirs)
    }

    /// Takes a snapshot of `folder`, and then copies its entry `records`, which can be newer.
    /// Leaves out the entry `omitted`.
    ///
    /// A snapshot keeps each file open, and needs a pause between their changes.
    pub(crate) fn take_with_records(
        kind: &str,
        folder: &Path,
        records: &Path,
        omitted: &Path,
    ) -> Result<Self, Error> {
        let path = resolve(folder).map_err(unreadable)?;
        let name = path.file_name().map_or("_".into(), |name| name.to_string_lossy().into_owned());
        OpenFiles::of_process();
        let entries = snapshot_without(&path, &[records, omitted]).map_err(unreadable)?;
        let time = machine_time().as_millis();
        let records = CopiedRecords::of(&path, records).map_err(unreadable)?;
        let places = vec![Place { name, path, is_registry: false }];
        let manifest = Manifest { format: FORMAT, kind: kind.to_owned(), time, places };
        Ok(Self { manifest, entries, records: Some(records) })
    }

    /// Omits the file `name` below the folder.
    pub(crate) fn leave_out(&mut self, name: &Path) {
        self.entries.retain(|entry| entry.name != name);
    }

    /// Replaces the folder `name` by the one that `rewrite` makes of a copy of it. Both lie in the
    /// new folder `scratch`, which the caller can remove afterwards.
    pub(crate) fn rewrite(
        &mut self,
        name: &Path,
        scratch: &Path,
        rewrite: impl FnOnce(&Path, &Path) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let from = scratch.join("from");
        let to = scratch.join("to");
        let extract = |entry: &SnapshotEntry| {
            let Ok(rest) = entry.name.strip_prefix(name) else { return Ok(()) };
            let path = from.join(rest);
            let Some((_, mut bytes)) = entry.content()? else { return fs::create_dir_all(path) };
            io::copy(&mut bytes, &mut File::create(path)?).map(drop)
        };
        self.entries.iter().try_for_each(extract).map_err(unreadable)?;
        rewrite(&from, &to)?;
        self.entries.retain(|entry| !entry.name.starts_with(name));
        // The snapshot keeps the files open, so they outlast their folder.
        for mut entry in snapshot_files(&[to]).map_err(unreadable)? {
            entry.name = name.join(&entry.name);
            self.entries.push(entry);
        }
        Ok(())
    }

    /// Replaces the text of the file `name`, if there is one. The caller can remove the new file
    /// `scratch` afterwards.
    pub(crate) fn rewrite_text(
        &mut self,
        name: &Path,
        scratch: &Path,
        rewrite: impl FnOnce(&str) -> Result<String, Error>,
    ) -> Result<(), Error> {
        let Some(entry) = self.entries.iter_mut().find(|entry| entry.name == name) else {
            return Ok(());
        };
        let content = entry.content().map_err(unreadable)?;
        let text = content.map(|(_, bytes)| io::read_to_string(bytes)).transpose();
        write_secret(scratch, &rewrite(&text.map_err(unreadable)?.unwrap_or_default())?)?;
        let mut new = snapshot_files(&[scratch.to_owned()]).map_err(unreadable)?.remove(0);
        new.name = name.to_owned();
        *entry = new;
        Ok(())
    }

    /// The size of the files together, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        let files = self.entries.iter().filter_map(|entry| Some(entry.content().ok()??.0));
        let records = self.records.iter().flat_map(|records| &records.entries);
        files.chain(records.filter_map(|(_, length)| *length)).sum()
    }

    /// Marks the places at `paths` as the files of the registry.
    pub fn mark_registry(&mut self, paths: &[PathBuf]) {
        let paths = Vec::from_iter(paths.iter().filter_map(|path| resolve(path).ok()));
        self.manifest.places.iter_mut().for_each(|it| it.is_registry = paths.contains(&it.path));
    }

    /// Creates `file`, or replaces an earlier backup. Encrypts for `key` if there is one, and reads
    /// the whole file back before it gets its name. Returns the size in bytes.
    pub fn write(&self, file: &Path, key: Option<&PublicBackupKey>) -> Result<u64, Error> {
        let check_key = BackupKey::generate();
        let keys = key.map(|key| vec![key.clone(), check_key.public()]).unwrap_or_default();
        let mut draft = Draft::create(file)?;
        draft.require_outside(&self.manifest)?;
        draft.append(|file| self.pack_for(&keys, file).and_then(|()| file.sync_all()))?;
        draft.check(&check_key).map_err(|error| {
            Error::failed(format!("the check of {} failed: {error}", file.display()))
                .next("check that disk, or select another folder")
        })?;
        draft.finish()
    }

    /// Writes the backup so that each of `keys` opens it, and without a key unencrypted.
    pub(crate) fn pack_for(
        &self,
        keys: &[PublicBackupKey],
        output: &mut dyn Write,
    ) -> io::Result<()> {
        if keys.is_empty() {
            return self.pack(output);
        }
        encryption::encrypt(keys, output, |output| self.pack(output))
    }

    fn pack(&self, output: &mut dyn Write) -> io::Result<()> {
        let mut archive = Builder::new(DigestWriter::new(BufWriter::new(output)));
        let header = |kind, mode, size| {
            let mut header = Header::new_gnu();
            header.set_entry_type(kind);
            header.set_mode(mode);
            header.set_size(size);
            header.set_mtime(self.manifest.time / 1_000);
            header
        };
        let manifest = serde_json::to_vec_pretty(&self.manifest)?;
        let mut first = header(EntryType::Regular, 0o600, manifest.len() as u64);
        archive.append_data(&mut first, MANIFEST, manifest.as_slice())?;
        for (records, place) in self.records.iter().zip(&self.manifest.places) {
            let mut content = &records.content;
            content.rewind()?;
            for (name, length) in &records.entries {
                let name = Path::new(FILES).join(&place.name).join(name);
                let mut header = match length {
                    Some(length) => header(EntryType::Regular, 0o600, *length),
                    None => header(EntryType::Directory, 0o700, 0),
                };
                let name = PathBuf::from_iter(name.components());
                archive.append_data(&mut header, name, content.take(length.unwrap_or(0)))?;
            }
        }
        for entry in &self.entries {
            let place = self.manifest.places.get(entry.root).expect("each root is a place");
            let name = Path::new(FILES).join(&place.name).join(&entry.name);
            let name = PathBuf::from_iter(name.components());
            let Some((size, bytes)) = entry.content()? else {
                let mut folder = header(EntryType::Directory, entry.mode, 0);
                archive.append_data(&mut folder, name, io::empty())?;
                continue;
            };
            let mut bytes = bytes.take(size);
            archive.append_data(
                &mut header(EntryType::Regular, entry.mode, size),
                &name,
                &mut bytes,
            )?;
            // The header already states the size, so a shorter content would corrupt the rest of
            // the archive.
            if bytes.limit() > 0 {
                return Err(io::Error::other(format!("{} has shrunk; try again", name.display())));
            }
        }
        let DigestWriter { mut inner, hasher } = archive.into_inner()?;
        inner.write_all(&hasher.finish())?;
        inner.flush()
    }
}

impl CopiedRecords {
    fn of(folder: &Path, records: &Path) -> io::Result<Self> {
        let content = tempfile::tempfile_in(folder).or_else(|_| tempfile::tempfile())?;
        let mut copied = Self { entries: vec![(PathBuf::new(), None)], content };
        copied.add(folder, records.to_owned())?;
        Ok(copied)
    }

    fn add(&mut self, folder: &Path, name: PathBuf) -> io::Result<()> {
        let path = folder.join(&name);
        if !path.is_dir() {
            match File::open(&path) {
                Ok(mut file) => {
                    let length = io::copy(&mut file, &mut self.content)?;
                    self.entries.push((name, Some(length)));
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
            return Ok(());
        }
        self.entries.push((name.clone(), None));
        // A record moves from `open` to `done`, so the reverse order misses none.
        let children = children(&path)?;
        children.iter().rev().try_for_each(|child| self.add(folder, name.join(child)))
    }
}

impl Draft {
    /// Begins the backup `file`, which may replace an earlier one.
    pub(crate) fn create(file: &Path) -> Result<Self, Error> {
        let path = resolve(file).map_err(|error| unwritable(file, &error))?;
        // A mistyped name must not destroy another file, such as a key.
        if !is_replaceable(&path) {
            return Err(Error::usage(format!("{} exists, and is no backup", file.display()))
                .next("select another name"));
        }
        let folder = path.parent().unwrap_or(&path);
        let draft = tempfile::Builder::new().prefix(&draft_prefix(&path)).tempfile_in(folder);
        Ok(Self { file: draft.map_err(|error| unwritable(file, &error))?, path })
    }

    /// Removes the drafts of `file` that a kill has left. A failure only costs space.
    pub(crate) fn remove_abandoned(file: &Path) {
        let prefix = draft_prefix(file);
        let entries = file.parent().and_then(|folder| fs::read_dir(folder).ok());
        for entry in entries.into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with(&prefix) {
                let _ = fs::remove_file(entry.path());
            }
        }
    }

    /// Refuses a file that would be in the next backup, and be lost with the service.
    pub(crate) fn require_outside(&self, manifest: &Manifest) -> Result<(), Error> {
        let around = manifest.places.iter().find(|place| self.path.starts_with(&place.path));
        let Some(place) = around else { return Ok(()) };
        let file = self.path.display();
        Err(Error::usage(format!("{file} would be a part of {}", place.path.display()))
            .next("select a file outside of the service's files"))
    }

    pub(crate) fn append(
        &mut self,
        write: impl FnOnce(&mut File) -> io::Result<()>,
    ) -> Result<(), Error> {
        write(self.file.as_file_mut()).map_err(|error| unwritable(&self.path, &error))
    }

    /// Reads the content, which must be a whole backup.
    pub(crate) fn check(&self, key: &BackupKey) -> io::Result<CheckedBackup> {
        CheckedBackup::check(self.file.reopen()?, Some(key))
    }

    /// Gives the file its name. Returns the size in bytes.
    pub(crate) fn finish(self) -> Result<u64, Error> {
        let Self { file, path } = self;
        let finish = || {
            file.as_file().sync_all()?;
            // Also removes the attribute "temporary" on Windows.
            let (written, draft) = file.keep()?;
            weft_durable::rename(&draft, &path).inspect_err(|_| drop(fs::remove_file(&draft)))?;
            Ok(written.metadata()?.len())
        };
        finish().map_err(|error| unwritable(&path, &error))
    }
}

/// A snapshot of all entries of `folder` but one, without an entry for the folder itself.
fn snapshot_without(folder: &Path, omitted: &[&Path]) -> io::Result<Vec<SnapshotEntry>> {
    for _ in 0..LISTINGS_MAX {
        let mut names = children(folder)?;
        let listed = names.clone();
        names.retain(|name| !omitted.contains(&name.as_path()));
        let entries = snapshot_files(&Vec::from_iter(names.iter().map(|name| folder.join(name))));
        // The snapshot covers only the listed names, so it would lack a file that has appeared
        // meanwhile.
        if children(folder)? != listed {
            continue;
        }
        let mut entries = entries?;
        for entry in &mut entries {
            let root = names.get(entry.root).expect("each root has a name");
            entry.name = root.join(&entry.name);
            entry.root = 0;
        }
        return Ok(entries);
    }
    Err(io::Error::other("the files change without a pause; try again"))
}

/// The sorted names in a folder, without drafts. Only an administrator may read `lost+found`.
fn children(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = PathBuf::from(entry?.file_name());
        let is_draft = name.extension().is_some_and(|it| it.to_string_lossy().starts_with("new-"));
        if !is_draft && name != Path::new("lost+found") {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}

fn draft_prefix(file: &Path) -> String {
    format!(".{}.draft-", file.file_name().unwrap_or_default().display())
}

fn unreadable(error: io::Error) -> Error {
    Error::failed(format!("cannot read the files: {error}"))
        .next("run this as the user of the service; a large store needs a high `ulimit -n`")
}

fn unwritable(file: &Path, error: &io::Error) -> Error {
    Error::failed(format!("cannot write {}: {error}", file.display()))
        .next("select a writable folder with free space")
}

/// Returns the absolute path without `..`. Keeps a link that is the last part.
fn resolve(path: &Path) -> io::Result<PathBuf> {
    let path = path::absolute(path)?;
    match path.parent().zip(path.file_name()) {
        Some((parent, name)) => Ok(canonical_path(parent)?.join(name)),
        None => canonical_path(path),
    }
}

/// Whether `path` is missing, an empty file, or a backup.
fn is_replaceable(path: &Path) -> bool {
    let Ok(found) = path.symlink_metadata() else { return true };
    let mut start = [0; MANIFEST.len()];
    let mut is_backup = || {
        let read = File::open(path).and_then(|mut file| file.read_exact(&mut start));
        read.is_ok() && start == MANIFEST.as_bytes()
    };
    found.is_file() && (found.len() == 0 || is_backup() || encryption::has_label(path))
}
