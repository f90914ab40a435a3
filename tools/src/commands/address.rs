//! `weft address`: prints the address of a key's account. Also works without a node.

use std::{path::PathBuf, time::Duration};

use serde_json::json;
use tokio::time::timeout;
use weft_api::DEFAULT_NODES;
use weft_core::address::NetworkKind;

use crate::{
    account::{lacks_default_key, selected_kind},
    devices::SignerArgs,
    failure::Failure,
    output::Output,
    target::Target,
};

/// Wait for the top-up link of a shop. The address needs no answer.
const SHOP_TIME: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Key file of the account [default: ~/.config/weft/key, created if --node is given]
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
    let settings = args.target.settings();
    let has_node = args.target.node != DEFAULT_NODES;
    let signer = SignerArgs { key: args.key.clone(), target: args.target.clone() };
    // A new customer of a shop needs an address before anything else.
    let lacks_key = args.key.is_none() && lacks_default_key();
    if lacks_key && has_node {
        signer.client(output)?.address().await?;
    }
    let address = signer.address().map_err(|failure| match lacks_key {
        true => failure.next("pass a shop with --node URL, which creates a key; or `weft key new`"),
        false => failure,
    })?;
    let kind = match args.public {
        true => Some(NetworkKind::Public),
        false => selected_kind(&settings, output.notes()).await?,
    };
    if kind.is_none() && !has_node && output.is_for_terminal() {
        output.note(
            "note: this is the form of test networks; for a shop, pass --node URL or --public",
        );
    }
    let address = address.text(kind.unwrap_or(NetworkKind::Test));
    let mut value = json!({ "address": address });
    let client = signer.client(output).ok().filter(|it| has_node && it.internal().site().is_none());
    if let Some(client) = client
        && let Ok(currency) = timeout(SHOP_TIME, client.node().currency()).await
    {
        currency.top_up_advice(&address).iter().for_each(|advice| output.note(advice));
        if let Some((link, fields)) = currency.top_up_link(&address).zip(value.as_object_mut()) {
            fields.insert("top_up".to_owned(), link.into());
        }
    }
    output.show(&value, || address.clone())
}
