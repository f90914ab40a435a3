//! `weft address`: prints the address of a key's account. Needs no node.

use std::path::PathBuf;

use serde_json::json;
use weft_core::address::NetworkKind;
use weft_sdk::account::address_of;

use crate::{failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Key file of the account [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Write the address as on public networks, with weft1; test networks write the same address
    /// with tweft1
    #[arg(long)]
    public: bool,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let kind = if args.public { NetworkKind::Public } else { NetworkKind::Test };
    let address = address_of(args.key.as_deref())?.text(kind);
    output.show(&json!({ "address": address }), || address.clone())
}
