//! `weft market proofs`: saves the proofs of a customer's payments, and checks them.

use weft_text::format::{date, quote};

use crate::{
    args::market::ContextArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.context.client(output)?;
    let proofs = client.internal().payment_proofs(args.context.dir()).await?;
    for proof in &proofs {
        output.show(proof, || {
            let state = match proof.on_ledger {
                Some(true) => "",
                Some(false) => "; MISSING from the shop's ledger",
                None => "; older than the shop's statement",
            };
            format!("{}  {}{state}\n  {}", date(proof.time), proof.summary, proof.file.display())
        })?;
    }
    let Some(first) = proofs.first() else {
        output.note("this account has no payments at this shop");
        return Ok(());
    };
    let verify = format!("weft verify FILE --committee {}", quote(first.genesis.display()));
    output.note(&format!("all proofs are valid; anybody can check one with `{verify}`"));
    match proofs.iter().filter(|proof| proof.on_ledger == Some(false)).count() {
        0 => Ok(()),
        count => {
            let cause = format!("proven payments that the shop's ledger lacks: {count}");
            Err(Failure::new(Exit::Refused, cause).next(
                "the shop was probably restored from a backup; unless it has made these payments \
                 again, send their files to the seller",
            ))
        }
    }
}
