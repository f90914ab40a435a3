//! `weft agree save`: downloads the proof of an agreement.

use std::path::PathBuf;

use serde_json::json;
use weft_client::host::codes;
use weft_core::codec::Encode as _;
use weft_sdk::{agreements::step_text::missing_text, files::text_file};

use super::{
    AgreementId,
    session::{connect, find},
};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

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
    let (bytes, steps, missing) = match ledger.node.agreement_proof(&id).await {
        Err(error) if error.has_code(codes::PRUNED) => {
            let (proof, missing) = ledger.node.partial_agreement_proof(&id).await?;
            (proof.to_bytes(), proof.steps.len(), missing)
        }
        proof => proof.map(|proof| (proof.to_bytes(), proof.steps.len(), 0))?,
    };
    let file = args.file.display();
    text_file::create(&args.file, &bytes)?;
    let value = json!({
        "agreement": id.to_string(), "file": file.to_string(), "bytes": bytes.len(), "steps": steps,
        "missing_steps": missing,
    });
    output.show(&value, || {
        let content = match missing {
            0 => format!("{steps} steps"),
            _ => format!("the certified state and {steps} steps; {}", missing_text(&(0..missing))),
        };
        format!("saved      {content}; run `weft verify {file} --committee GENESIS`")
    })
}
