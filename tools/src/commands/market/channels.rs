//! `weft market channels`, `claim`, `close`, `withdraw` and `top-up`: list and change channels.
//!
//! Each change returns after its transaction is final.

use std::path::Path;

use serde_json::json;
use weft_api::{ChannelState, LedgerChannel, NodeClient, pages::collect};
use weft_core::{time::Span, tx::StreamName, units::Amount};
use weft_sdk::{Client, Error, ErrorKind, ids::IdKind};
use weft_text::{argument::DIRECTORY, format::date, ids::ShortId, labels::labelled};
use weft_trade::sell;

use crate::{account::AccountArgs, args::market::ContextArgs, failure::Failure, output::Output};

/// Number of channels per request.
const CHANNELS_PER_PAGE: u16 = 200;

#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    whose: AccountArgs,
    #[command(flatten)]
    target: crate::target::Target,
}

/// The channels of an account that have not ended.
pub(super) async fn open_channels(
    node: &NodeClient,
    address: &str,
) -> Result<Vec<LedgerChannel>, Failure> {
    let page = async |after: Option<String>| {
        node.channels(address, after.as_deref(), CHANNELS_PER_PAGE).await
    };
    Ok(collect(page).await?)
}

pub(crate) async fn list(args: ListArgs, output: Output) -> Result<(), Failure> {
    let client = args.whose.client(&args.target, output)?;
    let address = client.internal().selected_account(args.whose.named()).await?;
    let channels = open_channels(client.node(), &address).await?;
    for channel in &channels {
        output.show(channel, || describe(channel, &address))?;
    }
    if channels.is_empty() {
        output.note(&format!("{address} has no open channel"));
    }
    Ok(())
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

#[derive(Debug, clap::Args)]
pub(crate) struct ClaimArgs {
    /// Id of the channel [default: all channels]
    channel: Option<ShortId>,
    #[command(flatten)]
    context: ContextArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct CloseArgs {
    /// Id of the channel, as shown by `weft market channels`
    channel: ShortId,
    #[command(flatten)]
    context: ContextArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct WithdrawArgs {
    /// Id of the channel, as shown by `weft market channels`
    channel: ShortId,
    #[command(flatten)]
    context: ContextArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct TopUpArgs {
    /// Id of the channel, as shown by `weft market channels`
    channel: ShortId,
    /// Amount to add, in base units
    amount: u64,
    /// Time until the new expiry, in hours. An earlier expiry than the current one has no effect
    #[arg(
        long,
        value_name = "HOURS",
        default_value_t = 24,
        value_parser = super::sell::hours_of_a_sale(),
    )]
    hours: u32,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn claim(args: ClaimArgs, output: Output) -> Result<(), Failure> {
    let client = args.context.client(output)?;
    let mut all = Vec::new();
    let result = client.internal().claim(args.context.dir(), args.channel.as_ref(), &mut all).await;
    for claimed in &all {
        let channel = claimed.channel;
        let index = claimed.index;
        let paid_out = claimed.paid_out.map(|amount| amount.to_string());
        let value = json!({ "channel": channel.to_string(), "ticks": index,
                "paid_out": paid_out });
        output.show(&value, || match paid_out {
            Some(paid_out) => {
                format!("{channel}  {index} paid units collected, {paid_out} paid out")
            }
            None => format!("{channel}  already settled"),
        })?;
    }
    result?;
    if all.is_empty() {
        output.note("no payments found; a seller with --dir DIR needs that flag here too");
        if client.internal().sales().await.is_ok_and(|sales| !sales.is_empty()) {
            output.note("your site claims by itself: when a buyer leaves, and every six hours");
        }
    }
    Ok(())
}

pub(crate) async fn close(args: CloseArgs, output: Output) -> Result<(), Failure> {
    let client = args.context.client(output)?;
    let closed = close_channel(&client, args.context.dir(), &args.channel).await?;
    output.show(&closed, || {
        let id = closed.id;
        let paid_out = closed.paid_out;
        let rest = closed.rest;
        format!("{id}  closed: {paid_out} paid out, {rest} refunded to {}", labelled(&closed.payer))
    })
}

/// Collects the payments of a channel, and refunds its rest.
async fn close_channel(
    client: &Client,
    directory: &Path,
    channel: &ShortId,
) -> Result<LedgerChannel, Error> {
    let market = client.market_of_account(directory).await?;
    let node = &market.node;
    let channel = node.channel(IdKind::Channel.resolve(channel, node).await?).await?;
    // A seller closes the channels of an ended offer by itself.
    if channel.state == ChannelState::Closed {
        return Ok(channel);
    }
    // The payments are in one directory of the seller. A close without them would lose them.
    let offer = node.offer(channel.terms.offer).await;
    let stream = offer.ok().and_then(|offer| StreamName::parse(&offer.offer.stream).ok());
    let stores = stream.map(|name| {
        Vec::from_iter(market.in_each_folder().iter().filter_map(|it| it.store_of(&name)))
    });
    let dir = match stores {
        Some(mut stores) if stores.len() <= 1 => stores.pop(),
        _ => market.seller_dir_of(&channel)?,
    };
    let Some(dir) = dir.filter(|dir| dir.exists()) else {
        let cause = "the payments of this channel are not in this directory";
        return Err(Error::new(ErrorKind::NotFound, cause).next(format!(
            "name the seller's directory with {DIRECTORY:#}; otherwise its payments are lost"
        )));
    };
    sell::close(&dir, channel.id, &client.market_account().await?.ledger).await?;
    Ok(node.channel(channel.id).await?)
}

pub(crate) async fn withdraw(args: WithdrawArgs, output: Output) -> Result<(), Failure> {
    let client = args.context.client(output)?;
    show_rest(&client.internal().withdraw_channel(args.context.dir(), &args.channel).await?, output)
}

pub(crate) async fn top_up(args: TopUpArgs, output: Output) -> Result<(), Failure> {
    let client = args.context.client(output)?;
    let amount = Amount(args.amount);
    let lifetime = Span::from_secs(u64::from(args.hours) * 3_600);
    show_rest(&client.internal().top_up_channel(&args.channel, amount, lifetime).await?, output)
}

fn show_rest(channel: &LedgerChannel, output: Output) -> Result<(), Failure> {
    output.show(channel, || {
        let id = channel.id;
        let deposit = channel.terms.deposit;
        let rest = channel.rest;
        if channel.state == ChannelState::Closed {
            return format!("{id}  rest: {rest} of {deposit}, refunded to the payer");
        }
        let due = date(channel.due);
        format!("{id}  rest: {rest} of {deposit}, refunded to the payer after {due}")
    })
}
