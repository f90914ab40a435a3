//! `weft bench agree`: measures the time from a reading to its webhook, while processes are killed.
//!
//! ```text
//! readings -> node 0 -> consensus -> node 1 -> weft agree watch -> webhook receiver
//! ```
//!
//! The other nodes and `weft agree watch` are killed in turn, and restart at once. A run fails if a
//! step is missing or out of order, if a balance is wrong, or if two nodes have different chains.

mod account;
mod delivery;
mod shipments;
mod webhooks;

use std::collections::HashMap;

use clap::value_parser;
use serde_json::{Value, json};
use tokio::time::{Duration, Instant, sleep_until};
use weft_cli::{failure::Failure, output::Output};
use weft_core::{digest::BodyId, epoch::PROTOCOL_AGREEMENTS};

pub(crate) use self::{
    account::Account,
    delivery::{Delivered, Delivery},
    shipments::Shipments,
};
use self::{shipments::PRICE, webhooks::Webhooks};
use crate::{process::FolderArgs, stats::latency_table, testnet::Testnet, usage::cores};

/// The node that receives all bodies, and the node that is watched. Neither is killed.
const ENTRY: usize = 0;
const WATCHED: usize = 1;

/// Steps before the first reading: proposal, two acceptances and start.
const START_STEPS: u64 = 4;

/// One of this many shipments ends with a reading outside of the limits.
const WARM_EVERY: usize = 10;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of validators
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = value_parser!(u16).range(4..=15))]
    nodes: u16,
    /// Number of agreements
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    #[arg(value_parser = value_parser!(u16).range(1..=10_000))]
    agreements: u16,
    /// Readings per second, for all agreements together
    #[arg(long, value_name = "N", default_value_t = 500)]
    #[arg(value_parser = value_parser!(u16).range(1..=3_000))]
    rate: u16,
    /// Duration of the load, in seconds; longer if an agreement would get no reading
    #[arg(long, value_name = "S", default_value_t = 60)]
    #[arg(value_parser = value_parser!(u16).range(1..=600))]
    seconds: u16,
    /// Interval between kills, of a node and of `weft agree watch` in turn, in seconds; 0 = never
    #[arg(long, value_name = "S", default_value_t = 20)]
    kill_every: u16,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("agree")?;
    let protocol = format!("machine.protocol_max={PROTOCOL_AGREEMENTS}");
    let mut net = Testnet::start(folder.path(), args.nodes, 0, &[&protocol]).await?;
    net.change(&["network", "upgrade"]).await?;
    let count = usize::from(args.agreements);
    output.note(&format!("starting {count} agreements"));
    let delivery = Delivery::start(net.client(ENTRY), net.client(WATCHED)).await?;
    let mut shipments = Shipments::start(net.network(), count, &delivery).await?;
    let [buyer, seller] = balances(&net, &shipments).await?;
    let mut webhooks = Webhooks::start(&net, WATCHED, shipments.buyer.address()).await?;
    webhooks.wait_for(START_STEPS * count as u64).await?;

    let readings = (usize::from(args.rate) * usize::from(args.seconds)).max(count);
    output.note(&format!("posting {readings} readings, {} per second", args.rate));
    let time = Duration::from_secs_f64(readings as f64 / f64::from(args.rate));
    let (due, kills) = tokio::try_join!(
        post(&mut shipments, &delivery, readings, args.rate),
        kill(&mut net, &mut webhooks, args.kill_every, time),
    )?;
    let delivered = delivery.finish().await?;
    delivery.apply((0..count).map(|at| shipments.end(at, at % WARM_EVERY == 0))).await?;

    let steps = (START_STEPS + 1) * count as u64 + readings as u64;
    webhooks.wait_for(steps).await?;
    let received = webhooks.finish(&due);
    let after = balances(&net, &shipments).await?;
    let warm = count.div_ceil(WARM_EVERY) as u64;
    let is_paid = after == [buyer + warm * PRICE, seller + (count as u64 - warm) * PRICE];
    let refunded = after[0].saturating_sub(buyer) / PRICE;
    let value = json!({
        "event": "agree", "nodes": args.nodes, "cores": cores(), "agreements": count,
        "rate": args.rate, "readings": readings, "kills": kills, "repeated": delivered.repeated,
        "commit": delivered.latencies.value(), "webhook": received.latencies.value(),
        "steps": steps, "missing": steps.abs_diff(received.steps),
        "disordered": received.disordered, "duplicates": received.duplicates,
        "refunded": refunded, "balances_correct": is_paid,
        "common_commit": net.check_one_chain().await?,
    });
    output.show(&value, || text(&value))?;
    if received.steps != steps || received.disordered > 0 || !is_paid {
        return Err(net.failure("steps are missing or out of order, or a balance is wrong"));
    }
    drop(net);
    folder.remove_if_temporary();
    Ok(())
}

/// Posts `count` readings. Returns the time at which each was due.
async fn post(
    shipments: &mut Shipments,
    delivery: &Delivery,
    count: usize,
    rate: u16,
) -> Result<HashMap<BodyId, Instant>, Failure> {
    let start = Instant::now();
    let mut posted = HashMap::new();
    for turn in 0..count {
        let due = start + Duration::from_secs_f64(turn as f64 / f64::from(rate));
        sleep_until(due).await;
        posted.insert(delivery.push(shipments.reading(turn)?, due), due);
    }
    Ok(posted)
}

/// Kills and restarts one process in each interval within `time`. Returns the number of kills.
async fn kill(
    net: &mut Testnet,
    webhooks: &mut Webhooks,
    every_s: u16,
    time: Duration,
) -> Result<usize, Failure> {
    let start = Instant::now();
    let every = Duration::from_secs(every_s.into());
    let mut victims = (WATCHED + 1..net.nodes.len()).cycle().flat_map(|node| [Some(node), None]);
    let mut kills = 0;
    let mut next = every;
    while every_s > 0 && next < time {
        sleep_until(start + next).await;
        match victims.next().flatten() {
            Some(node) => {
                net.kill(node);
                net.restart(node).await?;
            }
            None => webhooks.kill_and_restart()?,
        }
        kills += 1;
        next += every;
    }
    Ok(kills)
}

/// Balances of buyer and seller on the watched node.
async fn balances(net: &Testnet, shipments: &Shipments) -> Result<[u64; 2], Failure> {
    let balance = |account: &Account| net.balance(WATCHED, account.address());
    Ok([balance(&shipments.buyer).await?, balance(&shipments.seller).await?])
}

pub(crate) fn text(value: &Value) -> String {
    format!(
        "{} nodes on {} cores, {} agreements, {} readings at {} per second, {} kills\n\n{}\n\
         steps      {} expected, {} missing, {} out of order, {} delivered twice\n\
         balances   {}; {} shipments refunded\n\
         chain      one on all nodes up to commit {}\n",
        value["nodes"],
        value["cores"],
        value["agreements"],
        value["readings"],
        value["rate"],
        value["kills"],
        latency_table(["commit", "webhook"].map(|stage| (stage, &value[stage]))),
        value["steps"],
        value["missing"],
        value["disordered"],
        value["duplicates"],
        if value["balances_correct"] == true { "correct" } else { "WRONG" },
        value["refunded"],
        value["common_commit"],
    )
}
