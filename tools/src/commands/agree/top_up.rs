//! `weft agree top-up`: adds to the deposit of a party.

use weft_core::{
    agreement::Member,
    epoch::PROTOCOL_CORRECTIONS,
    tx::{AgreementTopUp, Payload},
    units::Amount,
};
use weft_sdk::text::parse_amount;

use super::{AgreementId, session::AgreementSession};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    agreement: AgreementId,
    /// Amount in base units; the remainder returns at the end of the agreement
    #[arg(allow_negative_numbers = true, value_parser = parse_amount)]
    amount: u64,
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let mut open = AgreementSession::open(&args.agreement.id, signer, output).await?;
    open.session.ledger.require("top-ups", PROTOCOL_CORRECTIONS)?;
    let member = open.agreement.spec.member(&open.session.account.address());
    if !matches!(member, Member::Party(index) if open.agreement.has_accepted(index)) {
        return Err(Failure::new(Exit::Refused, "only a party that has accepted can top up")
            .next("check --key and `weft agree show`"));
    }
    let more = AgreementTopUp { agreement: open.agreement.id, amount: Amount(args.amount) };
    open.post(Payload::AgreementTopUp(more), output).await
}
