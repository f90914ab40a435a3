//! `weft agree save`: downloads the proof of an agreement.

use std::path::PathBuf;

use serde_json::json;
use weft_core::codec::Encode as _;

use super::{
    AgreementId,
    session::{connect, find},
};
use crate::{devices::SignerArgs, failure::Failure, files::text_file, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// New file for the proof
    file: PathBuf,
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let ledger = connect(signer, output).await?;
    let id = find(&args.agreement.id, signer, &ledger).await?.id;
    let proof = ledger.node.agreement_proof(&id).await?;
    let (bytes, steps, file) = (proof.to_bytes(), proof.steps.len(), args.file.display());
    text_file::create(&args.file, &bytes)?;
    let value = json!({
        "agreement": id.to_string(), "file": file.to_string(), "bytes": bytes.len(), "steps": steps,
    });
    output.show(&value, || {
        format!("saved      {steps} steps; run `weft verify {file} --committee GENESIS`")
    })
}
