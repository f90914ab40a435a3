//! Shared steps of the commands: connects, finds or opens an agreement, and prints its changes.

use serde_json::{Value, json};
use weft_core::agreement::Agreement;
use weft_sdk::{
    AgreementChange, Applied,
    agreements::session::{self, AGREEMENTS, AgreementSession},
    devices::Ledger,
};

use crate::{devices::SignerArgs, failure::Failure, output::Output};

/// Connects to a node of a network with agreements.
pub(super) async fn connect(signer: &SignerArgs, output: Output) -> Result<Ledger, Failure> {
    signer.connect(AGREEMENTS, None, output).await
}

/// Finds an agreement by its id, or by its first digits. Those of the signer come first.
pub(super) async fn find(
    id: &str,
    signer: &SignerArgs,
    ledger: &Ledger,
) -> Result<Agreement, Failure> {
    Ok(session::find(id, signer.key.as_deref(), ledger).await?)
}

/// Opens the account of `signer`, and an agreement that has not ended.
pub(super) async fn open(
    id: &str,
    signer: &SignerArgs,
    output: Output,
) -> Result<AgreementSession, Failure> {
    Ok(AgreementSession::open(id, connect(signer, output).await?, signer.key.as_deref()).await?)
}

/// Prints the steps of a change.
pub(super) fn show_change(change: &AgreementChange, output: Output) -> Result<(), Failure> {
    let text = String::from_iter(change.lines.iter().map(|line| format!("{line}\n")));
    show_applied(&change.applied, json!(change), &text, output)
}

/// Prints `text` with the commit in its first line; or as JSON the transaction with `fields`.
pub(super) fn show_applied(
    applied: &Applied,
    mut fields: Value,
    text: &str,
    output: Output,
) -> Result<(), Failure> {
    if let (Some(all), Some(transaction)) = (fields.as_object_mut(), applied.value.as_object()) {
        all.extend(transaction.clone());
    }
    let (first, further) = text.split_once('\n').unwrap_or(("posted", ""));
    output.show(&fields, || format!("{first}, final in commit {}\n{further}", applied.commit))
}
