//! `weft device batch`: publishes a manufacturer batch, and writes the proof of each device.

use std::path::PathBuf;

use weft_core::device::{Actions, Scope};
use weft_sdk::devices::parse_scope;

use crate::{
    devices::{SignerArgs, address_list::AddressList},
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// CSV file with up to 65,536 lines, each beginning with the address of a device; a first line
    /// that begins with `address` is skipped
    file: PathBuf,
    /// Model of the devices, such as acme/t100
    #[arg(long, value_parser = parse_scope)]
    model: Scope,
    /// New CSV file with address and proof of each device, for `weft device claim --proof`
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut session = args.signer.open(None, output).await?;
    let file = &args.file;
    let out = &args.out;
    let actions = Actions::MANUFACTURED;
    let batch = AddressList { file, out, actions, scope: args.model, expiry: None };
    batch.publish("batch", &mut session, output).await
}
