//! `weft agree door-code`: decrypts a door code with the key that the landlord stated.

use std::path::PathBuf;

use data_encoding::HEXLOWER_PERMISSIVE;
use serde_json::json;
use weft_client::host::codes;
use weft_core::{
    agreement::{Action, Event},
    codec::Decode as _,
    market::batch::SealedBatch,
};
use weft_market::seal;
use weft_sdk::{
    agreements::{
        rules::clean,
        step_text::missing_text,
        stored_steps::{self, Stored},
    },
    files::text_file,
};

use super::{
    AgreementId,
    session::{connect, find},
};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// The file FILE.sealed, from the landlord
    file: PathBuf,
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
    let mut key = None;
    let mut pruned = None;
    stored_steps::visit(&ledger.node, &agreement, |entry| {
        match entry {
            Stored::Pruned(numbers) => pruned = Some(numbers),
            Stored::Step(_, step) => {
                if let Action::Run { event: Event::Statement { text, .. }, .. } = &step.action {
                    key = key.or_else(|| stated_key(text));
                }
            }
        }
        Ok::<_, Failure>(())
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
