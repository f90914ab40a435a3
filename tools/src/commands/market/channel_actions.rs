//! `weft market claim`, `close`, `withdraw` and `top-up`: change one channel on the ledger.
//!
//! Each command returns after its transaction is final.

use clap::value_parser;
use serde_json::json;
use weft_client::host::{
    ChannelState, NodeClient,
    market::{close as close_from, post},
};
use weft_core::{
    digest::BodyId,
    time::{Span, Time},
    tx::{ChannelTopUp, Payload, StreamName},
    units::Amount,
};
use weft_sdk::{
    files::labels::labelled,
    ids::{IdKind, ShortId},
    market::{offers::claim_payments, period, sell_options::DAYS_MAX},
    text::date,
};

use crate::{
    args::market::ContextArgs,
    failure::{Exit, Failure},
    output::Output,
    time::now_ms,
};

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
        value_parser = value_parser!(u32).range(..=i64::from(DAYS_MAX) * 24),
    )]
    hours: u32,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn claim(args: ClaimArgs, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    let mut all = Vec::new();
    let result = claim_payments(&market, args.channel.as_ref(), &mut all, output.notes()).await;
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
        output.note("no payments found in this directory; --dir DIR selects another");
    }
    Ok(())
}

pub(crate) async fn close(args: CloseArgs, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    // The payments are in one directory of the seller. A close without them would lose them.
    let node = market.node.clone();
    let channel = node.channel(market.resolve(&args.channel, IdKind::Channel).await?).await?;
    let offer = node.offer(channel.terms.offer).await;
    let stream = offer.ok().and_then(|offer| StreamName::parse(&offer.offer.stream).ok());
    let dir = match stream {
        Some(name) if market.seller_dir(&name).exists() => Some(market.seller_dir(&name)),
        Some(name) => market.shared_mark(&name).exists().then(|| market.shared_seller_dir()),
        None => market.seller_dir_of(&channel)?,
    };
    let Some(dir) = dir.filter(|dir| dir.exists()) else {
        let cause = "the payments of this channel are not in this directory";
        return Err(Failure::new(Exit::NotFound, cause)
            .next("name the seller's directory with --dir DIR; otherwise its payments are lost"));
    };
    let context = market.open(output.notes()).await?;
    close_from(&dir, channel.id, &context.ledger).await?;
    let closed = context.node.channel(channel.id).await?;
    output.show(&closed, || {
        let id = closed.id;
        let paid_out = closed.paid_out;
        let rest = closed.rest;
        format!("{id}  closed: {paid_out} paid out, {rest} refunded to {}", labelled(&closed.payer))
    })
}

pub(crate) async fn withdraw(args: WithdrawArgs, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    let channel = market.resolve(&args.channel, IdKind::Channel).await?;
    period::withdraw(&market, channel, output.notes()).await?;
    show(&market.node, channel, output).await
}

pub(crate) async fn top_up(args: TopUpArgs, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    let context = market.open(output.notes()).await?;
    let channel = market.resolve(&args.channel, IdKind::Channel).await?;
    let hours = Span::from_secs(u64::from(args.hours) * 3_600);
    let expiry = Time::from_millis(now_ms()) + hours;
    let top_up = ChannelTopUp { channel, amount: Amount(args.amount), expiry };
    post(&context.ledger, Payload::ChannelTopUp(top_up)).await?;
    show(&context.node, channel, output).await
}

async fn show(node: &NodeClient, channel: BodyId, output: Output) -> Result<(), Failure> {
    let channel = node.channel(channel).await?;
    output.show(&channel, || {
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
