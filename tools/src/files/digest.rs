//! File digests: the reading that anchors a large file, and the hashing of files and folders.
//!
//! ```text
//! {"size":1048576,"sha256":HEX}                  with "name" on request
//! {"sha256_blinded":HEX}                         SHA-256 of (salt 32 | SHA-256 of the file 32)
//! ```
//!
//! A blinded digest has no size, which could tell two guesses apart. Its salt lies in `FILE.salt`.
//! A user who has not asked for a salt can move the file without it. So `DATA/weft/salts/SHA256`
//! then has a copy, which the content of the file finds.
//!
//! Invariant: a file is read in pieces, and one that changes meanwhile gives an error.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use aws_lc_rs::digest::{Context, SHA256, digest};
use data_encoding::HEXLOWER_PERMISSIVE;
use rayon::prelude::*;
use serde::{Deserialize, Serialize};
use weft_sdk::site::finder;
use weft_text::{
    files::{beside, create_file, is_taken},
    format::hex,
};

use crate::failure::Failure;

/// Bytes per read.
const PIECE_BYTES: usize = 256 << 10;

/// Maximum number of files of one command.
const FILES_MAX: usize = 1_000_000;

/// Ending of the file with the salt of a blinded digest.
const SALT_ENDING: &str = ".salt";

/// Maximum length of that file. A longer one is content.
const SALT_BYTES_MAX: usize = 128;

/// The content of a reading that anchors a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileDigest {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sha256: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sha256_blinded: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
}

/// A file that was read.
#[derive(Clone, Debug)]
pub(crate) struct HashedFile {
    pub(crate) path: PathBuf,
    /// The file name; for a file of a folder, its path below that folder with `/`.
    pub(crate) name: String,
    pub(crate) size: u64,
    pub(crate) sha256: Vec<u8>,
}

impl FileDigest {
    /// Returns the digest in a reading; `None` for each other content.
    pub(crate) fn parse(reading: &[u8]) -> Option<Self> {
        let mut parsed: Self = serde_json::from_slice(reading).ok()?;
        let digests = [&mut parsed.sha256, &mut parsed.sha256_blinded];
        digests.into_iter().flatten().for_each(|digest| digest.make_ascii_lowercase());
        (parsed.sha256.is_some() != parsed.sha256_blinded.is_some()).then_some(parsed)
    }
}

impl HashedFile {
    /// Returns the blinded digests with the salt beside the file, and with the user's copy.
    pub(crate) fn blinded(&self) -> Vec<String> {
        let paths = [Some(self.salt_path()), self.copy_path()].into_iter().flatten();
        paths.filter_map(|path| read_salt(&path)).map(|salt| self.digest_with(&salt)).collect()
    }

    /// Returns the user's copy of the salt, if the file has no salt beside it.
    pub(crate) fn only_copy(&self) -> Option<PathBuf> {
        self.copy_path().filter(|copy| !is_taken(&self.salt_path()) && copy.is_file())
    }

    /// Returns the blinded digest once its salt is on disk. An existing salt is kept, because an
    /// earlier digest needs it. A salt that `is_asked` for gets no copy, so its deletion is final.
    pub(crate) fn blind(&self, is_asked: bool) -> Result<String, Failure> {
        let path = self.salt_path();
        let copy = if is_asked { None } else { self.copy_path() };
        let has_salt = is_taken(&path);
        let salt = if has_salt {
            read_salt(&path).ok_or_else(|| {
                Failure::usage(format!("{} is no salt of 64 hexadecimal digits", path.display()))
                    .next("restore that file, or move it away to get a new salt")
            })?
        } else if let Some(kept) = copy.as_deref().and_then(read_salt) {
            kept
        } else {
            let mut salt = vec![0; 32];
            getrandom::fill(&mut salt).map_err(Failure::failed)?;
            salt
        };
        if let Some(copy) = &copy {
            write_copy(copy, &salt);
        }
        // The copy is enough for a file in a read-only folder.
        if !has_salt
            && let Err(failure) = write_salt(&path, &salt)
            && copy.as_deref().and_then(read_salt).as_ref() != Some(&salt)
        {
            let next = "post a copy in a writable folder; for a public file, use --no-blind";
            return Err(failure.next(next));
        }
        Ok(self.digest_with(&salt))
    }

    fn digest_with(&self, salt: &[u8]) -> String {
        hex(digest(&SHA256, &[salt, self.sha256.as_slice()].concat()).as_ref())
    }

    fn salt_path(&self) -> PathBuf {
        beside(&self.path, SALT_ENDING)
    }

    fn copy_path(&self) -> Option<PathBuf> {
        Some(finder::default_folder()?.with_file_name("salts").join(hex(&self.sha256)))
    }
}

/// Hashes the files in `paths`, and all files below its folders in the order of their names.
pub(crate) fn hash_all(paths: &[PathBuf]) -> Result<Vec<HashedFile>, Failure> {
    let mut found = Vec::new();
    for path in paths {
        if fs::metadata(path).map_err(|error| unreadable(path, &error))?.is_dir() {
            list(path, "", &mut found)?;
        } else if !is_salt(path) || paths.len() == 1 {
            found.push((
                path.clone(),
                path.file_name().unwrap_or_default().to_string_lossy().into(),
            ));
        }
    }
    let hash = |(path, name): (PathBuf, String)| {
        let (size, sha256) = hash_file(&path).map_err(|error| unreadable(&path, &error))?;
        Ok(HashedFile { path, name, size, sha256 })
    };
    found.into_par_iter().map(hash).collect()
}

/// Omits salts. Follows links to files, and refuses those to folders, which could form a circle.
fn list(folder: &Path, prefix: &str, found: &mut Vec<(PathBuf, String)>) -> Result<(), Failure> {
    let entries = fs::read_dir(folder).and_then(|entries| entries.collect::<io::Result<Vec<_>>>());
    let mut entries = entries.map_err(|error| unreadable(folder, &error))?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let path = entry.path();
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            list(&path, &format!("{name}/"), found)?;
        } else if path.is_dir() {
            return Err(Failure::usage(format!("{} is a link to a folder", path.display()))
                .next("remove the link, or name the files and folders one by one"));
        } else if path.is_file() && !is_salt(&path) {
            found.push((path, name));
        }
        if found.len() > FILES_MAX {
            let cause = format!("{} has more than {FILES_MAX} files", folder.display());
            return Err(Failure::usage(cause).next("select one folder below it at a time"));
        }
    }
    Ok(())
}

pub(crate) fn hash_file(path: &Path) -> io::Result<(u64, Vec<u8>)> {
    let mut file = File::open(path)?;
    let before = file.metadata()?;
    let mut context = Context::new(&SHA256);
    let mut piece = vec![0; PIECE_BYTES];
    let mut size = 0;
    loop {
        match file.read(&mut piece) {
            Ok(0) => break,
            Ok(count) => {
                context.update(piece.get(..count).unwrap_or_default());
                size += count as u64;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    let after = file.metadata()?;
    if before.is_file() && (before.len() != size || before.modified().ok() != after.modified().ok())
    {
        return Err(io::Error::other("it changed while it was read"));
    }
    Ok((size, context.finish().as_ref().to_vec()))
}

fn write_salt(path: &Path, salt: &[u8]) -> Result<(), Failure> {
    Ok(create_file(path, &format!("{}\n", hex(salt)))?)
}

/// Leaves an existing copy as it is, because an earlier digest needs it.
fn write_copy(path: &Path, salt: &[u8]) {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    // A service can lack a writable home folder. It then has only `FILE.salt`.
    if let Some(folder) = path.parent()
        && builder.recursive(true).create(folder).is_ok()
    {
        let _ = write_salt(path, salt);
    }
}

pub(crate) fn is_salt(path: &Path) -> bool {
    path.to_string_lossy().ends_with(SALT_ENDING) && read_salt(path).is_some()
}

fn read_salt(path: &Path) -> Option<Vec<u8>> {
    let text = io::read_to_string(File::open(path).ok()?.take(SALT_BYTES_MAX as u64 + 1)).ok();
    let text = text.filter(|text| text.len() <= SALT_BYTES_MAX)?;
    HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).ok().filter(|salt| salt.len() == 32)
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot read {}: {error}", path.display()))
        .next("check the name and the permissions, and that no program still writes the file")
}
