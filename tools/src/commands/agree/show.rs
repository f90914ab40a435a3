//! `weft agree templates`, `list`, `show`, `save` and `door-code`: read agreements.

use std::path::PathBuf;

use data_encoding::HEXLOWER_PERMISSIVE;
use serde_json::json;
use weft_api::{codes, content::foreign};
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::ModuleId,
    market::batch::SealedBatch,
};
use weft_market::seal;
use weft_sdk::ListedAgreement;
use weft_templates::TEMPLATES;
use weft_text::{
    files::{create_file, load_file},
    format::missing_text,
};

use super::{AgreementId, stored_steps};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
    print::list::List,
};

#[derive(Debug, clap::Args)]
pub(super) struct ShowArgs {
    #[command(flatten)]
    agreement: AgreementId,
    /// List all steps instead: events, payments and notifications
    #[arg(long)]
    steps: bool,
}

pub(super) fn templates(output: Output) -> Result<(), Failure> {
    for template in &TEMPLATES {
        let name = template.name;
        let summary = template.summary;
        let roles = template.roles;
        let module = ModuleId::of(template.code).to_string();
        let value = json!({ "name": name, "summary": summary, "roles": roles, "module": module });
        output.show(&value, || format!("{name:<15} {summary} ({})", roles.join(", ")))?;
    }
    if !output.is_json() {
        output.note(
            "The first role signs the proposal; the second can prepare it with --as. \
             `weft agree new TEMPLATE --help` lists the terms.",
        );
    }
    Ok(())
}

pub(super) async fn list(
    account: Option<&str>,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let (account, agreements) = signer.client(output)?.internal().agreements(account).await?;
    if agreements.is_empty() {
        output.note(&format!("no agreement names {account}"));
    }
    let mut list = List::new(["AGREEMENT", "STATUS", "TEMPLATE", "ROLE"], output);
    for agreement in &agreements {
        let ListedAgreement { id, status, template, role, .. } = agreement;
        let name = template.unwrap_or("no template");
        let cells = || [id.to_string(), status.to_string(), name.to_owned(), role.to_string()];
        list.add(agreement, cells)?;
    }
    list.finish()
}

pub(super) async fn show(
    args: &ShowArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = signer.client(output)?;
    let id = &args.agreement.id;
    if args.steps {
        return stored_steps::lines(&client, id, |line| output.show(line, || line.dated())).await;
    }
    let summary = client.agreement(id).await?;
    output.show(&summary, || format!("agreement  {}\n{}", summary.id, summary.text))
}

#[derive(Debug, clap::Args)]
pub(super) struct SaveArgs {
    #[command(flatten)]
    agreement: AgreementId,
    /// New file for the proof
    file: PathBuf,
}

pub(super) async fn save(
    args: &SaveArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = signer.client(output)?;
    let id = client.internal().find_agreement(&args.agreement.id).await?.id;
    let (bytes, steps, missing) = match client.node().agreement_proof(&id).await {
        Err(error) if error.has_code(codes::PRUNED) => {
            let (proof, missing) = client.node().partial_agreement_proof(&id).await?;
            (proof.to_bytes(), proof.steps.len(), missing)
        }
        proof => proof.map(|proof| (proof.to_bytes(), proof.steps.len(), 0))?,
    };
    let file = args.file.display();
    create_file(&args.file, &bytes)?;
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

#[derive(Debug, clap::Args)]
pub(super) struct DoorCodeArgs {
    #[command(flatten)]
    agreement: AgreementId,
    /// The file FILE.sealed, from the landlord
    file: PathBuf,
}

pub(super) async fn door_code(
    args: &DoorCodeArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let (batch, ciphertext) = load_file(&args.file, "a sealed door code", |text| {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).unwrap_or_default();
        let parts = bytes.split_at_checked(SealedBatch::BYTES).and_then(|(batch, ciphertext)| {
            Some((SealedBatch::from_bytes(batch).ok()?, ciphertext.to_vec()))
        });
        parts.ok_or("ask the landlord for the file whose name ends with .sealed")
    })?;
    let key = stored_steps::door_key(&signer.client(output)?, &args.agreement.id).await?;
    let chunk = seal::open(&batch, &key, &ciphertext).map_err(|error| {
        Failure::new(Exit::Refused, format!("cannot decrypt {}: {error}", args.file.display()))
            .next("check the file; `weft agree say ID object` stops the payment")
    })?;
    let code = chunk.readings().first().map(|first| String::from_utf8_lossy(&first.bytes));
    let code = code.unwrap_or_default();
    output.show(&json!({ "door_code": code }), || format!("door code  {}", foreign::line(&code)))
}
