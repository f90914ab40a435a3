//! `weft bench access`: checks receipts while the gateway is killed repeatedly, and measures their
//! cost.
//!
//! Readers read one private stream again and again. The first part runs a gateway as a process. A
//! gateway cannot omit receipts, so the second part runs its access service in this process: on the
//! gateway's store, and alternately on the same store with all writes discarded.
//!
//! Invariant: a key without a receipt, or a missing number, makes the command fail.

mod fixture;
mod readers;
mod service;

use std::{sync::Arc, time::Duration};

use clap::value_parser;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};
use weft_cli::{failure::Failure, output::Output};
use weft_market::store::{FjallStore, Store};

use self::{
    fixture::Fixture,
    readers::Readers,
    service::{DiscardingStore, LocalService},
};
use crate::process::FolderArgs;

/// Maximum duration of a pair of runs, with receipts and without them, in seconds. Short runs share
/// the same speed of the host.
const PAIR_SECONDS: u32 = 6;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of readers, each with its own account and connection
    #[arg(long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = value_parser!(u8).range(1..=200))]
    readers: u8,
    /// Interval between kills of the gateway, in seconds; 0 = never
    #[arg(long, value_name = "S", default_value_t = 20)]
    kill_every: u32,
    /// Duration of each of the two parts, in seconds
    #[arg(long, value_name = "S", default_value_t = 70)]
    #[arg(value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Number of chunks in the stream, with one reading each
    #[arg(long, value_name = "N", default_value_t = 2_000)]
    #[arg(value_parser = value_parser!(u32).range(1..=100_000))]
    chunks: u32,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("access")?;
    output.note(&format!("posting {} chunks; files in {}", args.chunks, folder.path().display()));
    let fixture = Fixture::start(folder.path()).await?;
    let mut gateway = fixture.start_gateway().await?;
    fixture.publish(args.chunks).await?;

    let duration = Duration::from_secs(args.seconds.into());
    let period = Duration::from_secs(args.kill_every.into());
    let end = Instant::now() + duration;
    let mut kills = 0;
    let readers = Readers::start(&fixture, fixture.endpoint, args.readers).await?;
    while !period.is_zero() && Instant::now() + period < end {
        sleep(period).await;
        gateway.end();
        gateway = fixture.start_gateway().await?;
        kills += 1;
    }
    sleep_until(end).await;
    let received = readers.stop().await?;
    let keys = received.total();
    let audit = received.audit(&fixture).await?;
    drop(gateway);

    let [with, without] = compare(&fixture, args.readers, args.seconds).await?;
    let ratio = with / without;
    let value = json!({
        "readers": args.readers, "kills": kills, "keys": keys, "receipts": audit.receipts,
        "keys_without_receipt": audit.keys_without_receipt, "findings": audit.findings,
        "keys_per_second": with, "keys_per_second_without_receipts": without, "ratio": ratio,
    });
    output.show(&value, || text(&value))?;
    if keys == 0 || audit.keys_without_receipt > 0 || !audit.findings.is_empty() {
        return Err(fixture.net.failure(&format!("the check of the receipts failed: {value}")));
    }
    drop(fixture);
    folder.remove_if_temporary();
    Ok(())
}

pub(crate) fn text(value: &Value) -> String {
    let [with, without, ratio] = ["keys_per_second", "keys_per_second_without_receipts", "ratio"]
        .map(|name| value[name].as_f64().unwrap_or_default());
    format!(
        "{} readers, {} kills: {} keys, {} receipts, {} keys without a receipt\n\
         {with:.0} keys/s with receipts, {without:.0} without: ratio {ratio:.2}",
        value["readers"],
        value["kills"],
        value["keys"],
        value["receipts"],
        value["keys_without_receipt"],
    )
}

/// Returns the keys per second with receipts and without them.
async fn compare(fixture: &Fixture, readers: u8, seconds: u32) -> Result<[f64; 2], Failure> {
    let pairs = seconds.div_ceil(PAIR_SECONDS);
    let round = Duration::from_secs(seconds.into()) / (2 * pairs);
    let durable = Arc::new(FjallStore::open(&fixture.private_store()).map_err(Failure::failed)?);
    let stores: [Arc<dyn Store>; 2] = [durable.clone(), Arc::new(DiscardingStore(durable))];
    let mut rates = [0.0; 2];
    for _ in 0..pairs {
        for (store, rate) in stores.iter().zip(&mut rates) {
            let service = LocalService::start(store.clone(), fixture).await?;
            let running = Readers::start(fixture, service.endpoint, readers).await?;
            let start = Instant::now();
            sleep(round).await;
            let keys = running.stop().await?.total();
            if keys == 0 {
                let cause = format!("no reader got a key in {:.1} s", round.as_secs_f64());
                return Err(fixture.net.failure(&format!("{cause}; use fewer --readers")));
            }
            *rate += keys as f64 / start.elapsed().as_secs_f64() / f64::from(pairs);
        }
    }
    Ok(rates)
}
