//! Key files: the secret 32-byte seed of a node, an account or a device.
//!
//! ```text
//! scheme = "ml-dsa-44"
//! seed = "64 hexadecimal digits"
//! ```
//! A file of exactly 32 bytes is a seed of ML-DSA-44, as the C and Python clients store it. A
//! key of Dilithium2 has no seed: its file has the public and then the secret key, as the bytes of
//! `pqcrypto-dilithium`. Only [`crate::open`] reads that form.
//!
//! Invariant: a key file is never partly written and never readable by other users. It is written
//! under another name with mode 0600, synced, and then linked to its path, which must not exist.
//!
//! Left out on purpose: encryption at rest, a task for the disk, the service manager or a token
//! ([`crate::open`]).

mod content;

use std::{
    fmt, fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use weft_core::{
    digest::NodeId,
    keys::{HostKey, KeyError, Scheme, Sign as _},
};

/// A secret seed and the scheme of its key. `Debug` prints `Seed(..)` only.
#[derive(Clone, PartialEq, Eq)]
pub struct Seed {
    /// The scheme.
    pub scheme: Scheme,
    /// The secret. Anyone who has it controls the key.
    pub bytes: [u8; Scheme::SEED_BYTES],
}

/// Reason why a key file cannot be used. The operator can fix it.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The file cannot be read.
    #[error("cannot read the key file {path}: {cause}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// The file cannot be created.
    #[error("cannot create the file {path}: {cause}")]
    Unwritable {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// The path exists already.
    #[error("{path} already exists and is not overwritten, since a lost key cannot be replaced")]
    Exists {
        /// The file.
        path: PathBuf,
    },
    /// Other users can read the file.
    #[error("other users can read the key file {path} (mode {mode:03o}); run: chmod 600 {path}")]
    Open {
        /// The file.
        path: PathBuf,
        /// The permission bits.
        mode: u32,
    },
    /// The content is not a key file.
    #[error("{path} is not a key file: {cause}")]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The reason.
        cause: String,
    },
    /// The operating system provides no randomness.
    #[error("the operating system provides no randomness: {cause}")]
    NoRandomness {
        /// The error of the operating system.
        cause: getrandom::Error,
    },
    /// The scheme rejects the seed.
    #[error("cannot derive a key from the seed: {0}")]
    Key(#[from] KeyError),
}

impl Seed {
    /// Generates a seed with the randomness of the operating system.
    pub fn generate(scheme: Scheme) -> Result<Self, KeyFileError> {
        let mut bytes = [0; Scheme::SEED_BYTES];
        getrandom::fill(&mut bytes).map_err(|cause| KeyFileError::NoRandomness { cause })?;
        Ok(Self { scheme, bytes })
    }

    /// Reads a key file. Rejects a file that other users can read.
    pub fn load(path: &Path) -> Result<Self, KeyFileError> {
        Self::parse(path, &load(path)?)
    }

    /// Reads the `content` of the key file at `path`.
    pub(crate) fn parse(path: &Path, content: &[u8]) -> Result<Self, KeyFileError> {
        let (scheme, bytes) = content::parse(content)
            .map_err(|cause| KeyFileError::Malformed { path: path.into(), cause })?;
        Ok(Self { scheme, bytes })
    }

    /// Creates a key file. Never overwrites a file.
    pub fn store(&self, path: &Path) -> Result<(), KeyFileError> {
        create(path, content::to_text(self.scheme, self.bytes).as_bytes())
    }

    /// Creates a file with a new seed in the form of the C and Python clients.
    pub fn create_raw(path: &Path) -> Result<(), KeyFileError> {
        create(path, &Self::generate(Scheme::MlDsa44)?.bytes)
    }

    /// Derives the key.
    pub fn key(&self) -> Result<HostKey, KeyFileError> {
        Ok(HostKey::from_seed(self.scheme, &self.bytes)?)
    }

    /// The id of the node with this seed.
    pub fn node_id(&self) -> Result<NodeId, KeyFileError> {
        Ok(self.key()?.public_key().id().into())
    }
}

impl fmt::Debug for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seed(..)")
    }
}

/// Reads the content of a key file. Rejects a file that other users can read.
pub(crate) fn load(path: &Path) -> Result<Vec<u8>, KeyFileError> {
    let unreadable = |cause| KeyFileError::Unreadable { path: path.into(), cause };
    refuse_open(path, &fs::metadata(path).map_err(unreadable)?)?;
    read(path)
}

/// Reads the content of a key file, whatever its permissions.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, KeyFileError> {
    weft_durable::read_file(path)
        .map_err(|cause| KeyFileError::Unreadable { path: path.into(), cause })
}

/// Creates a key file with this content. Never overwrites a file.
pub(crate) fn create(path: &Path, content: &[u8]) -> Result<(), KeyFileError> {
    create_new(path, content, 0o600).map_err(|cause| match cause.kind() {
        io::ErrorKind::AlreadyExists => KeyFileError::Exists { path: path.into() },
        _ => KeyFileError::Unwritable { path: path.into(), cause },
    })
}

#[cfg(unix)]
pub(crate) fn refuse_open(path: &Path, metadata: &fs::Metadata) -> Result<(), KeyFileError> {
    use std::os::unix::fs::PermissionsExt as _;

    let mode = metadata.permissions().mode() & 0o777;
    if mode & 0o077 == 0 {
        return Ok(());
    }
    Err(KeyFileError::Open { path: path.into(), mode })
}

#[cfg(not(unix))]
pub(crate) fn refuse_open(_: &Path, _: &fs::Metadata) -> Result<(), KeyFileError> {
    Ok(())
}

/// Creates a file with all of `bytes` or not at all, and its missing directories. Never overwrites
/// a file.
pub fn create_new(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = parent.unwrap_or(Path::new("."));
    fs::create_dir_all(directory)?;
    let draft = weft_durable::draft_of(path);
    // A link fails if the path exists, while a rename would replace the key there.
    let written = write_private(&draft, bytes, mode).and_then(|()| fs::hard_link(&draft, path));
    let removed = fs::remove_file(&draft);
    written.and(removed)?;
    weft_durable::sync_parent(path)
}

fn write_private(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    // The mode is set at the creation, because another user could open the file before a later
    // change of the mode.
    let mut options = fs::OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    #[cfg(not(unix))]
    let _ = mode;
    let mut file = options.open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

#[cfg(all(test, unix))]
mod tests {
    use std::{assert_matches, os::unix::fs::PermissionsExt as _};

    use super::*;

    #[test]
    fn reads_what_it_wrote_and_never_overwrites() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/er/node.key");
        let seed = Seed::generate(Scheme::MlDsa44).unwrap();
        seed.store(&path).unwrap();
        assert_eq!(Seed::load(&path).unwrap(), seed);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let other = Seed::generate(Scheme::MlDsa65).unwrap();
        assert_matches!(other.store(&path), Err(KeyFileError::Exists { .. }));
        assert_eq!(Seed::load(&path).unwrap(), seed);
        assert_eq!(fs::read_dir(path.parent().unwrap()).unwrap().count(), 1, "no draft is left");
    }

    #[test]
    fn of_concurrent_writers_only_the_one_whose_bytes_are_stored_succeeds() {
        let dir = tempfile::tempdir().unwrap();
        for round in 0..20 {
            let path = &dir.path().join(format!("{round}.key"));
            let winners: Vec<u8> = std::thread::scope(|scope| {
                let write = |byte: u8| move || create_new(path, &[byte], 0o600).map(|()| byte);
                let writers = [1, 2, 3, 4].map(|byte| scope.spawn(write(byte)));
                writers.into_iter().filter_map(|writer| writer.join().unwrap().ok()).collect()
            });
            assert_eq!(fs::read(path).unwrap(), winners);
        }
    }

    #[test]
    fn refuses_a_file_that_others_may_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.key");
        Seed::generate(Scheme::MlDsa44).unwrap().store(&path).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        let error = Seed::load(&path).unwrap_err().to_string();
        assert!(error.contains("644") && error.contains("chmod 600"), "{error}");
    }

    #[test]
    fn a_malformed_file_is_refused_without_showing_it() {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("empty", String::new()),
            ("short", "scheme = \"ml-dsa-44\"\nseed = \"5ec7e7\"".into()),
            ("scheme", format!("scheme = \"rsa\"\nseed = \"{}\"", "5e".repeat(32))),
            ("more", format!("scheme = \"ml-dsa-44\"\nseed = \"{}\"\nx = 1", "5e".repeat(32))),
            ("bare", "5e".repeat(32)),
        ] {
            let path = dir.path().join(name);
            create_new(&path, text.as_bytes(), 0o600).unwrap();
            let error = Seed::load(&path).unwrap_err().to_string();
            assert!(error.contains("is not a key file") && !error.contains("5e"), "{error}");
        }
    }
}
