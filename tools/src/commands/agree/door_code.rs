//! Door codes of `rental-deposit`: encrypted for the tenant, and decrypted by the stated key.
//!
//! The file of the tenant is a sealed batch and its ciphertext, in hexadecimal. The chunk has a
//! random second reading, because the batch contains the digest of the chunk and codes are short.
//!
//! Invariant: both files are on disk before the proposal is posted.

use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER_PERMISSIVE;
use serde_json::json;
use weft_client::host::codes;
use weft_core::{
    agreement::{Action, Event},
    codec::{Decode as _, Encode as _},
    market::batch::{Chunk, Reading, SealLevel, SealedBatch},
    time::Time,
    tx::ContentType,
};
use weft_market::seal::{self, StreamSecret};
use weft_sdk::{
    account::{beside, is_taken},
    agreements::{rules::clean, step_text::missing_text},
    files::{private_file, text_file},
    text::hex,
};

use super::{
    AgreementId,
    session::{connect, find},
    stored_steps::{self, Stored},
};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// Maximum length of a door code, in bytes.
const CODE_BYTES_MAX: usize = 1_024;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// The file FILE.sealed, from the landlord
    file: PathBuf,
}

/// An encrypted door code with its key.
pub(super) struct SealedCode {
    pub(super) key: [u8; 32],
    sealed: Vec<u8>,
    /// The file with the plain code.
    file: PathBuf,
}

impl SealedCode {
    /// Encrypts the code in `file` with a new key.
    pub(super) fn new(file: &Path) -> Result<Self, Failure> {
        let code = text_file::load(file, "a door code", |text| {
            let code = text.trim_start_matches('\u{feff}').trim();
            let fits = (1..=CODE_BYTES_MAX).contains(&code.len());
            fits.then(|| code.into()).ok_or(format!("expected 1 to {CODE_BYTES_MAX} bytes"))
        })?;
        let mut random = [[0; 32]; 2];
        getrandom::fill(random.as_flattened_mut())
            .map_err(|error| Failure::failed(format!("cannot get random bytes: {error}")))?;
        let [secret, salt] = random;
        let reading = |bytes| Reading { time: Time::ZERO, content_type: ContentType::RAW, bytes };
        let chunk =
            Chunk::new(vec![reading(code), reading(salt.into())]).map_err(Failure::usage)?;
        let secret = StreamSecret::new(secret);
        let sealed = seal::seal(&secret, 0, SealLevel::Batch, &chunk);
        let sealed = [sealed.batch.to_bytes(), sealed.ciphertext.into()].concat();
        Ok(Self { key: secret.key(0), sealed, file: file.to_owned() })
    }

    /// Writes `FILE.key` and `FILE.sealed`. An earlier agreement may need existing files.
    pub(super) fn store(&self, output: Output) -> Result<(), Failure> {
        let [key, sealed] = [".key", ".sealed"].map(|ending| beside(&self.file, ending));
        if is_taken(&key) {
            return Err(Failure::usage(format!("{} already exists", key.display()))
                .next("give the file with the door code another name for each agreement"));
        }
        text_file::create(&sealed, &format!("{}\n", hex(&self.sealed)))?;
        private_file::replace(&key, &format!("{}\n", hex(&self.key)))?;
        let (key, sealed) = (key.display(), sealed.display());
        output.note(&format!(
            "send {sealed} to the tenant only; at the start of the lease, run \
             `weft agree say ID key $(cat {key})`"
        ));
        Ok(())
    }
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let (batch, ciphertext) = text_file::load(&args.file, "a sealed door code", |text| {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).unwrap_or_default();
        let parts = bytes.split_at_checked(SealedBatch::BYTES).and_then(|(batch, ciphertext)| {
            Some((SealedBatch::from_bytes(batch).ok()?, ciphertext.to_vec()))
        });
        parts.ok_or("ask the landlord for the file whose name ends with .sealed")
    })?;
    let ledger = connect(signer, output).await?;
    let agreement = find(&args.agreement.id, signer, &ledger).await?;
    let (mut key, mut pruned) = (None, None);
    stored_steps::visit(&ledger.node, &agreement, |entry| {
        match entry {
            Stored::Pruned(numbers) => pruned = Some(numbers),
            Stored::Step(_, step) => {
                if let Action::Run { event: Event::Statement { text, .. }, .. } = &step.action {
                    key = key.or_else(|| stated_key(text));
                }
            }
        }
        Ok(())
    })
    .await?;
    let key = key.ok_or_else(|| {
        if let Some(numbers) = &pruned {
            let cause = format!("no stored step states the key, and {}", missing_text(numbers));
            return Failure::new(Exit::NotFound, cause)
                .with_code(codes::PRUNED)
                .next("ask an archive node, or retry at the start of the lease");
        }
        Failure::new(Exit::NotFound, "the landlord has not stated the key")
            .next("retry at the start of the lease; `weft agree show` has the deadline")
    })?;
    let chunk = seal::open(&batch, &key, &ciphertext).map_err(|error| {
        Failure::new(Exit::Refused, format!("cannot decrypt {}: {error}", args.file.display()))
            .next("check the file; `weft agree say ID object` stops the payment")
    })?;
    let code = chunk.readings().first().map(|first| String::from_utf8_lossy(&first.bytes));
    let code = code.unwrap_or_default();
    output.show(&json!({ "door_code": code }), || format!("door code  {}", clean(&code)))
}

/// The argument of the statement `key HEX`. The module has compared the key with the terms.
fn stated_key(statement: &[u8]) -> Option<[u8; 32]> {
    let digits = statement.trim_ascii().rsplit(u8::is_ascii_whitespace).next()?;
    HEXLOWER_PERMISSIVE.decode(digits).ok()?.try_into().ok()
}
