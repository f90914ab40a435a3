//! `weft send`: transfers value to an address.
//!
//! Invariant: the command succeeds only if the transfer took effect, unless `--wait attached` is
//! set.

use std::{
    io::{IsTerminal as _, stdin},
    path::PathBuf,
};

use weft_sdk::Transfer;
use weft_text::parse::parse_amount;

use crate::{failure::Failure, output::Output, target::Target};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Address, label, member or device name of the receiver
    address: String,
    /// Amount in base units, the smallest amount: a whole number
    #[arg(allow_negative_numbers = true, value_parser = parse_amount)]
    amount: u64,
    /// Key file of the account that pays [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Payment reference, at most 64 bytes
    #[arg(long, value_name = "TEXT", default_value = "")]
    reference: String,
    /// When to return: once the node has stored the payment (attached), or once the payment is
    /// final (committed)
    #[arg(long, value_enum, default_value_t = Wait::Committed)]
    wait: Wait,
    #[command(flatten)]
    target: Target,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Wait {
    Attached,
    Committed,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.target.library(args.key.as_deref(), output)?;
    if stdin().is_terminal()
        && let Some(member) = client.internal().unconfirmed_receiver(&args.address).await?
    {
        output.note(&member.introduction());
        if !output.confirm("Pay this member, for the first time?") {
            return Err(Failure::usage("the receiver was not confirmed; nothing was sent")
                .next("answer y, or write the address of the receiver"));
        }
        client.internal().confirm_receiver(&member).await?;
    }
    let transfer = Transfer::new(args.address, args.amount).with_reference(args.reference);
    if args.wait == Wait::Committed {
        return output.paid(&client.send(&transfer).await?);
    }
    let stored = client.internal().submit_payment(&transfer).await?;
    output.show(&stored.value, || stored.id.to_string())
}
