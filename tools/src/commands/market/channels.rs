//! `weft market channels`: lists the payment channels of an account with deposit and claims.

use weft_client::host::{ChannelState, LedgerChannel, NodeClient};
use weft_sdk::{files::labels::labelled, text::date};

use crate::{account::AccountArgs, failure::Failure, output::Output};

/// Number of channels per request.
const PAGE: u16 = 200;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    whose: AccountArgs,
    #[command(flatten)]
    target: crate::target::Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let node = args.target.client()?;
    let address = args.whose.address(&node).await?;
    let channels = list_all(&node, &address).await?;
    for channel in &channels {
        output.show(channel, || describe(channel, &address))?;
    }
    if channels.is_empty() {
        output.note(&format!("{address} has no open channel"));
    }
    Ok(())
}

/// Lists all channels of an account that have not ended.
pub(super) async fn list_all(
    node: &NodeClient,
    address: &str,
) -> Result<Vec<LedgerChannel>, Failure> {
    let mut channels = Vec::new();
    let mut after = None;
    loop {
        let page = node.channels(address, after.as_deref(), PAGE).await?;
        channels.extend(page.items);
        if after.as_ref() == Some(&page.next) || (after.is_none() && page.next == "0") {
            return Ok(channels);
        }
        after = Some(page.next);
    }
}

fn describe(channel: &LedgerChannel, address: &str) -> String {
    let LedgerChannel { id, payer, terms, claimed, paid_out, rest, .. } = channel;
    let state = match channel.state {
        ChannelState::Open => "open",
        ChannelState::Due => "due",
        ChannelState::Closed => "closed",
        ChannelState::Expired => "expired",
    };
    let other = if payer == address {
        format!("to {}", labelled(&terms.payee))
    } else {
        format!("from {}", labelled(payer))
    };
    let deposit = terms.deposit;
    let price = terms.price;
    let expiry = date(terms.expiry);
    format!(
        "{id}  {state}, {other}\n  {claimed} paid units of {price} collected: paid out {paid_out} \
         of {deposit}, rest {rest}, expires {expiry}"
    )
}
