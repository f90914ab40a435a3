//! `weft agree accept`: shows a proposal with its warnings, and accepts it after a confirmation.

use weft_sdk::agreements::accept::Acceptance;

use super::{
    AgreementId,
    lock::LockArgs,
    session::{open, show_change},
};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// Do not ask, even after a warning
    #[arg(long, short)]
    yes: bool,
    /// Continue although a source would not count now
    #[arg(long, global = true)]
    unchecked: bool,
    #[command(flatten)]
    lock: LockArgs,
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let mut open = open(&args.agreement.id, signer, output).await?;
    let Acceptance { role, payment, payload, .. } = open.review(args.unchecked).await?;
    let devices = open.agreement.spec.devices.iter();
    let devices = devices.map(|one| one.device.text(open.session.ledger.kind)).collect();
    args.lock
        .check(open.rules.template.map(|template| template.name), devices, signer, output)
        .await;
    let payment = payment.map(|payment| format!("You are the {role}, and {payment}. "));
    let question = format!("{}Accept as {role}?", payment.unwrap_or_default());
    if !args.yes && !output.confirm(&question) {
        return Err(Failure::usage("not confirmed").next("answer y, or add --yes"));
    }
    show_change(&open.post(payload).await?, output)
}
