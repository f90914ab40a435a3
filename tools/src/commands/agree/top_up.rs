//! `weft agree top-up`: adds to the deposit of a party.

use weft_sdk::text::parse_amount;

use super::{
    AgreementId,
    session::{open, show_change},
};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// Amount in base units; the remainder returns at the end of the agreement
    #[arg(allow_negative_numbers = true, value_parser = parse_amount)]
    amount: u64,
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let mut open = open(&args.agreement.id, signer, output).await?;
    show_change(&open.top_up(args.amount).await?, output)
}
