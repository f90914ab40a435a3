//! Door codes of `rental-deposit`: encrypted for the tenant.
//!
//! The file of the tenant is a sealed batch and its ciphertext, in hexadecimal. The chunk has a
//! random second reading, because the batch contains the digest of the chunk and codes are short.
//!
//! Invariant: both files are on disk before the proposal is posted.

use std::path::{Path, PathBuf};

use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading, SealLevel},
    time::Time,
    tx::ContentType,
};
use weft_market::seal::{self, StreamSecret};
use weft_text::{
    files::{beside, create_file, is_taken, load_file, replace_private_file},
    format::hex,
};

use crate::{Error, Notes};

/// Maximum length of a door code, in bytes.
const CODE_BYTES_MAX: usize = 1_024;

/// An encrypted door code with its key.
pub(crate) struct SealedCode {
    pub key: [u8; 32],
    sealed: Vec<u8>,
    /// The file with the plain code.
    file: PathBuf,
}

impl SealedCode {
    /// Encrypts the code in `file` with a new key.
    pub(crate) fn new(file: &Path) -> Result<Self, Error> {
        let code = load_file(file, "a door code", |text| {
            let code = text.trim_start_matches('\u{feff}').trim();
            let fits = (1..=CODE_BYTES_MAX).contains(&code.len());
            fits.then(|| code.into()).ok_or(format!("expected 1 to {CODE_BYTES_MAX} bytes"))
        })?;
        let mut random = [[0; 32]; 2];
        getrandom::fill(random.as_flattened_mut())
            .map_err(|error| Error::failed(format!("cannot get random bytes: {error}")))?;
        let [secret, salt] = random;
        let reading = |bytes| Reading { time: Time::ZERO, content_type: ContentType::RAW, bytes };
        let chunk = Chunk::new(vec![reading(code), reading(salt.into())]).map_err(Error::usage)?;
        let secret = StreamSecret::new(secret);
        let sealed = seal::seal(&secret, 0, SealLevel::Batch, &chunk);
        let sealed = [sealed.batch.to_bytes(), sealed.ciphertext.into()].concat();
        Ok(Self { key: secret.key(0), sealed, file: file.to_owned() })
    }

    /// Writes `FILE.key` and `FILE.sealed`. An earlier agreement may need existing files.
    pub(crate) fn store(&self, notes: Notes) -> Result<(), Error> {
        let [key, sealed] = [".key", ".sealed"].map(|ending| beside(&self.file, ending));
        if is_taken(&key) {
            return Err(Error::usage(format!("{} already exists", key.display()))
                .next("give the file with the door code another name for each agreement"));
        }
        create_file(&sealed, &format!("{}\n", hex(&self.sealed)))?;
        replace_private_file(&key, &format!("{}\n", hex(&self.key)))?;
        let key = key.display();
        let sealed = sealed.display();
        notes.note(&format!(
            "send {sealed} to the tenant only; at the start of the lease, run \
             `weft agree say ID key $(cat {key})`"
        ));
        Ok(())
    }
}
