//! Encryption of backup files, in the format `age-encryption.org/v1` with X25519 keys.
//!
//! Invariant: the writer of a backup needs no secret of the owner. It checks the file with a
//! second key, which exists only in memory and only for that file.

#![expect(
    deprecated,
    reason = "the `age` of Debian opens only X25519; see decisions/cryptography.md"
)]

use std::{
    collections::HashSet,
    fmt,
    fs::File,
    io::{self, BufReader, Read, Seek, Write},
    path::Path,
    str::FromStr,
};

use age::{
    DecryptError, Decryptor, EncryptError, Encryptor, Recipient, secrecy::ExposeSecret as _, x25519,
};
use age_core::format::{FileKey, Stanza};
use serde::{Deserialize, Serialize};
use weft_sdk::Error;

/// The first bytes of each file in the format.
const MAGIC: &[u8] = b"age-encryption.org/";

/// Tag of an empty stanza in the header, which tells a backup from other encrypted files.
const LABEL: &str = "weft-backup";

/// Bytes that are read of a key file, and of a header in search of the label.
const KEY_FILE_BYTES_MAX: u64 = 64 << 10;
const HEADER_BYTES_MAX: u64 = 64 << 10;

/// The secret that opens backups.
#[derive(Clone)]
pub struct BackupKey(x25519::Identity);

/// The public half of a [`BackupKey`]. Its text begins with `age1`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(value_type = String))]
#[serde(try_from = "String", into = "String")]
pub struct PublicBackupKey(x25519::Recipient);

/// The archive in a backup file.
pub(super) trait Content: Read + Seek {}

impl<T: Read + Seek> Content for T {}

/// A recipient that adds [`LABEL`], and gets no key. Readers skip a stanza that they do not know.
struct Label;

impl BackupKey {
    pub fn generate() -> Self {
        Self(x25519::Identity::generate())
    }

    /// Reads a file of [`Self::file_text`], or of `age-keygen`.
    pub fn load(path: &Path) -> Result<Self, Error> {
        let name = path.display();
        let next = "pass the file that `weft backup key` or the console has saved";
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(KEY_FILE_BYTES_MAX).read_to_end(&mut bytes))
            .map_err(|error| Error::usage(format!("cannot read {name}: {error}")).next(next))?;
        let key = String::from_utf8_lossy(&bytes).lines().find_map(|it| it.trim().parse().ok());
        key.map(Self).ok_or_else(|| Error::usage(format!("{name} has no backup key")).next(next))
    }

    pub fn public(&self) -> PublicBackupKey {
        PublicBackupKey(self.0.to_public())
    }

    /// The content of a key file, with the secret.
    pub fn file_text(&self) -> String {
        format!(
            "# Backup key of Weft. No backup can be restored without it:\n\
             #   weft restore BACKUP --backup-key THIS-FILE\n\
             # public key: {}\n{}\n",
            self.public(),
            self.0.to_string().expose_secret()
        )
    }
}

impl fmt::Display for PublicBackupKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

impl FromStr for PublicBackupKey {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // The text stays out of the error, because it can be the secret half.
        text.parse().map(Self).map_err(|_| "expected the public half of a backup key, age1..")
    }
}

impl TryFrom<String> for PublicBackupKey {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<PublicBackupKey> for String {
    fn from(key: PublicBackupKey) -> Self {
        key.to_string()
    }
}

impl Recipient for Label {
    fn wrap_file_key(&self, _: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let stanza = Stanza { tag: LABEL.to_owned(), args: Vec::new(), body: Vec::new() };
        Ok((vec![stanza], HashSet::new()))
    }
}

/// Encrypts all that `write` writes, so that each of `keys` opens it.
pub(super) fn encrypt(
    keys: &[PublicBackupKey],
    output: &mut dyn Write,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let recipients = keys.iter().map(|key| &key.0 as &dyn Recipient).chain([&Label as _]);
    let encryptor = Encryptor::with_recipients(recipients).map_err(io::Error::other)?;
    let mut encrypted = encryptor.wrap_output(output)?;
    write(&mut encrypted)?;
    encrypted.finish()?.flush()
}

pub(super) fn is_encrypted(mut file: &File) -> io::Result<bool> {
    let mut start = Vec::new();
    file.rewind()?;
    file.take(MAGIC.len() as u64).read_to_end(&mut start)?;
    Ok(start == MAGIC)
}

/// Whether the file at `path` begins like an encrypted backup.
pub(super) fn has_label(path: &Path) -> bool {
    let Ok(file) = File::open(path) else { return false };
    Decryptor::new_buffered(BufReader::new(file.take(HEADER_BYTES_MAX)))
        .is_ok_and(|header| header.has_recipient_stanza_tag(LABEL) == Some(true))
}

/// Opens an encrypted file. A wrong key gives the kind `PermissionDenied`.
pub(super) fn decrypt<'a>(
    mut file: &'a File,
    key: &BackupKey,
) -> io::Result<impl Content + use<'a>> {
    file.rewind()?;
    let decryptor = Decryptor::new_buffered(BufReader::new(file));
    let opened = decryptor.and_then(|it| it.decrypt([&key.0 as _].into_iter()));
    opened.map_err(|error| match error {
        DecryptError::NoMatchingKeys => io::ErrorKind::PermissionDenied.into(),
        DecryptError::Io(error) => error,
        _ => io::ErrorKind::InvalidData.into(),
    })
}
