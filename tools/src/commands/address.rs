//! `weft address`: prints the address of a key's account. Also works without a node.

use std::path::PathBuf;

use serde_json::json;
use weft_core::address::NetworkKind;

use crate::{
    account::selected_kind, devices::SignerArgs, failure::Failure, output::Output, target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Key file of the account [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Write the address as on public networks, with weft1 [default: as on the selected network;
    /// without one as on test networks, with tweft1]
    #[arg(long)]
    public: bool,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let address = SignerArgs { key: args.key.clone(), target: args.target.clone() }.address()?;
    let kind = if args.public {
        NetworkKind::Public
    } else {
        selected_kind(&args.target.settings(), output.notes()).await?.unwrap_or(NetworkKind::Test)
    };
    let address = address.text(kind);
    output.show(&json!({ "address": address }), || address.clone())
}
