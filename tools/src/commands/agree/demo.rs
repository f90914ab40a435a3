//! `weft agree demo`: plays a cold-chain trip with the funded accounts of `weft dev`.
//!
//! Invariant: the demo runs the commands that it prints.

use std::path::PathBuf;

use clap::{FromArgMatches as _, Subcommand as _};
use weft_text::ids::short;

use super::{Action, execute, propose};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

/// Temperatures of the trip in °C. The last one is above the limit.
const TEMPERATURES: [&str; 5] = ["4.1", "4.4", "5.9", "7.6", "8.3"];

const BUYER: &str = "demo1.key";
const SELLER: &str = "demo2.key";
const SENSOR: &str = "demo0.key";
const ARBITER: &str = "faucet.key";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Folder of `weft dev`, with the keys of its accounts
    #[arg(long, value_name = "DIR", default_value = "weft-dev")]
    dir: PathBuf,
}

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let kind = signer.client(output)?.internal().agreement_network().await?;
    let signer_of = |key: &str| signer.with_key(args.dir.join(key));
    let address = |key| {
        let next = "run this command beside the folder of `weft dev`, or pass --dir";
        signer_of(key).address().map(|it| it.text(kind)).map_err(|failure| failure.next(next))
    };
    let seller = address(SELLER)?;
    let sensor = address(SENSOR)?;
    let arbiter = address(ARBITER)?;
    let announce = |line: &str, key: &str| {
        output.note(&format!("\n$ weft agree {line} --key {}", args.dir.join(key).display()));
        parse(line)
    };
    let proposal = format!(
        "new cold-chain --profile gdp-2-8 --pay 120000 --arrival-by 3d --to {seller} \
         --sensor {sensor}/box-7/temp --arbiter {arbiter} --yes"
    );
    let Action::New(proposal) = announce(&proposal, BUYER) else { unreachable!("the line is new") };
    let id = propose::run(&proposal.args, &signer_of(BUYER), output).await?;
    let id = short(id.expect("the buyer proposes"));
    let readings = TEMPERATURES.map(|degrees| (format!("report {id} {degrees}"), SENSOR));
    for (line, key) in [(format!("accept {id} --yes"), SELLER)].into_iter().chain(readings) {
        Box::pin(execute(announce(&line, key), &signer_of(key), output)).await?;
    }
    Ok(())
}

fn parse(line: &str) -> Action {
    let command = Action::augment_subcommands(clap::Command::new("agree").no_binary_name(true));
    let matches = command.try_get_matches_from(line.split(' '));
    matches.and_then(|matches| Action::from_arg_matches(&matches)).expect("a line of the demo")
}
