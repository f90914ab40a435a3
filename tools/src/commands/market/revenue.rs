//! `weft market revenue`: shows what the channels of an account have paid, and still owe.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_api::{LedgerChannel, statement::StatementQuery};
use weft_core::statement::{Cause, EntryKind};
use weft_sdk::{Client, StatementEntry};
use weft_text::format::date;
use weft_trade::{folders, sell::noted_payments};

use super::channels::open_channels;
use crate::{account::AccountArgs, failure::Failure, output::Output, target::Target};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    whose: AccountArgs,
    /// Directory of the seller, which has the unclaimed payments [default: that of the account]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

/// The channels that have paid the account and have ended.
#[derive(Default)]
struct Ended {
    channels: BTreeSet<String>,
    paid_out: u128,
    pruned_before: Option<u64>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.whose.client(&args.target, output)?;
    let address = client.internal().selected_account(args.whose.named()).await?;
    let channels = open_channels(client.node(), &address).await?;
    let sold: Vec<_> = channels.iter().filter(|one| one.terms.payee == address).collect();
    let sum = |amount: &dyn Fn(&LedgerChannel) -> u64| {
        sold.iter().map(|channel| u128::from(amount(channel))).sum::<u128>()
    };
    let paid_out = sum(&|channel| channel.paid_out);
    let locked = sum(&|channel| channel.rest);
    let ticks = sum(&|channel| channel.claimed.into());
    let open = sold.iter().map(|channel| channel.id.to_string()).collect();
    let ended = ended(&client, &address, &open).await?;
    let mut paid =
        noted_payments(&folders::of_user(args.dir.as_deref().unwrap_or(Path::new("")), None));
    let at_site = client.internal().paid_units_at_site().await?;
    let place = if at_site.is_empty() { "on this machine" } else { "by your site" };
    paid.extend(at_site);
    let unclaimed = sum(&|channel| {
        let ticks =
            paid.get(&channel.id.to_string()).map_or(0, |it| it.saturating_sub(channel.claimed));
        u64::from(ticks).saturating_mul(channel.terms.price).min(channel.rest)
    });
    let total = paid_out + ended.paid_out + unclaimed;
    let value = json!({ "address": address, "channels": sold.len(), "ticks": ticks.to_string(),
        "paid_out": paid_out.to_string(), "locked": locked.to_string(),
        "closed_channels": ended.channels.len(), "closed_paid_out": ended.paid_out.to_string(),
        "unclaimed": unclaimed.to_string(), "total": total.to_string(),
        "pruned_before": ended.pruned_before });
    let total = client.node().currency().await.amount(total);
    output.show(&value, || {
        let count = sold.len();
        let closed = ended.channels.len();
        let since = ended.pruned_before.map(|time| format!(", since {}", date(time)));
        format!(
            "revenue: {total}\n  paid out: {paid_out} for {ticks} units in {count} open channels; \
             still locked: {locked}\n  paid out: {} in {closed} closed channels{}\n  \
             unclaimed: {unclaimed}, as noted {place}",
            ended.paid_out,
            since.unwrap_or_default(),
        )
    })
}

async fn ended(client: &Client, address: &str, open: &BTreeSet<String>) -> Result<Ended, Failure> {
    let mut ended = Ended::default();
    let mut query = StatementQuery::default();
    query.cause = Some(Cause::Channel.name().to_owned());
    let add = |entry: StatementEntry| {
        if entry.kind == EntryKind::Credit.name() && !open.contains(&entry.id) {
            ended.paid_out += u128::from(entry.amount);
            ended.channels.insert(entry.id);
        }
        Ok::<_, Failure>(())
    };
    let statement = client.internal().scan_statement(address, query, add).await?;
    ended.pruned_before = statement.pruned_before;
    Ok(ended)
}
