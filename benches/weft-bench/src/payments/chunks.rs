//! `weft bench chunks`: measures the paid chunks per second of one seller, for one and many buyers.
//!
//! The seller is `weft market sell` with its default chunks, so each reading has a payment of
//! its own. The buyers are those of [`market`](crate::market). All chunks are for sale, and all
//! buyers are connected, before the measurement.

use std::{
    fs::{self, File},
    path::PathBuf,
    pin::pin,
    time::{Duration, Instant},
};

use clap::value_parser;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::timeout;
use weft_benches::cpu::process_time;
use weft_cli::{failure::Failure, output::Output};
use weft_core::digest::BodyId;

use super::{SetupArgs, counted, sum_over_nodes};
use crate::{
    account::Account,
    market::{Order, Purchase},
    process::{Service, weft},
    stats::{split, tenths},
    testnet::Testnet,
    usage::{Usage, cores, each_us},
};

/// Price of a chunk, in base units.
const PRICE: u64 = 3;
/// Size of a reading.
const READING_BYTES: usize = 32;

/// Limits of the default run: chunks per buyer, and paid chunks of all buyers.
const DEFAULT_CHUNKS_MAX: u32 = 3_000;
const DEFAULT_PAYMENTS_MAX: u32 = 200_000;

const SELLER_KEY: &str = "demo0.key";
const BUYER_KEY: &str = "demo1.key";
/// The buyers use the last node.
const SELLER_NODE: usize = 0;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Numbers of buyers; each number gets a run with a new network and a new seller
    #[arg(long, value_name = "N,N..", value_delimiter = ',', default_value = "1,1000",
        value_parser = value_parser!(u32).range(1..=2_000))]
    buyers: Vec<u32>,
    /// Chunks per buyer [default: 3000, but at most 200000 for all buyers together]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=10_000))]
    chunks: Option<u32>,
    #[command(flatten)]
    setup: SetupArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.setup.folder.create("chunks")?;
    for (run, buyers) in args.buyers.iter().copied().enumerate() {
        let chunks = args.chunks.unwrap_or(DEFAULT_CHUNKS_MAX.min(DEFAULT_PAYMENTS_MAX / buyers));
        let net = args.setup.start_network(&folder.path().join(format!("run{run}"))).await?;
        let value = measure(&net, buyers, chunks, output).await?;
        output.show(&value, || text(&value))?;
    }
    folder.remove_if_temporary();
    Ok(())
}

/// Result of one run as text.
pub(crate) fn text(value: &Value) -> String {
    format!(
        "buyers     {}, with {} chunks each; {} on {}\n\
         paid       {} chunks per second\n\
         CPU time   us per paid chunk: {}\n\
         seller     {} MiB of memory, {} bytes written per paid chunk\n\
         checked    {} delivered bytes, and {} base units in the seller's balance\n",
        value["buyers"],
        value["chunks"],
        counted(&value["nodes"], "node"),
        counted(&value["cores"], "core"),
        value["paid_per_second"],
        split(&value["cpu_us"], &["seller", "buyers", "nodes"]),
        value["seller_memory_mib"],
        value["seller_written_bytes"],
        value["delivered_bytes"],
        value["revenue"],
    )
}

async fn measure(
    net: &Testnet,
    buyers: u32,
    chunks: u32,
    output: Output,
) -> Result<Value, Failure> {
    output.note(&format!("publishing {chunks} chunks"));
    let readings = Vec::from_iter((0..chunks).map(|number| format!("{number:x>READING_BYTES$}")));
    let mut seller = Seller::start(net, &readings)?;
    let order = Order {
        offers: vec![seller.wait_for_chunk(net, chunks - 1).await?],
        buyers,
        readings: chunks.into(),
        from: Some(0),
        exposure: None,
        dir: net.path("buyers").into(),
        key: Some(net.path(BUYER_KEY).into()),
    };
    let mut purchase = Purchase::open(&order, net.client(net.nodes.len() - 1), output).await?;
    seller.watch_during(purchase.connect()).await?;
    let payee = Account::load(net.network(), SELLER_KEY)?.address();
    let balance_before = net.balance(SELLER_NODE, payee).await?;

    let nodes_before = net.read().await?;
    let seller_before = Usage::of(seller.process.id())?;
    let own_before = process_time();
    let start = Instant::now();
    let tally = seller.watch_during(purchase.run(output)).await?;
    let seconds = start.elapsed().as_secs_f64();
    let own = process_time().saturating_sub(own_before);
    let seller_after = Usage::of(seller.process.id())?;
    let nodes_after = net.read().await?;

    output.note("checking the readings, and collecting the payments");
    let payments = buyers as usize * chunks as usize;
    let revenue = payments as u64 * PRICE;
    tally.check_readings(&readings).map_err(|cause| net.failure(&cause))?;
    // The seller claims all payments before it ends.
    seller.process.stop().await?;
    net.check_balance(SELLER_NODE, payee, balance_before + revenue).await?;

    let nodes_us =
        sum_over_nodes(&nodes_after, &nodes_before, |now, then| now.cpu_us(then, payments));
    let written = seller_after.written_bytes.saturating_sub(seller_before.written_bytes);
    Ok(json!({
        "event": "chunks", "nodes": net.nodes.len(), "cores": cores(),
        "buyers": buyers, "chunks": chunks,
        "paid_per_second": tenths(payments as f64 / seconds),
        "cpu_us": {
            "seller": tenths(seller_after.cpu_us(&seller_before, payments)),
            "buyers": tenths(each_us(own, payments)),
            "nodes": tenths(nodes_us),
        },
        "seller_memory_mib": seller_after.memory_bytes >> 20,
        "seller_written_bytes": written / payments as u64,
        "delivered_bytes": payments * READING_BYTES, "revenue": revenue,
    }))
}

/// A running `weft market sell`. Killed when dropped.
struct Seller {
    process: Service,
    /// File with its standard output, one event per line.
    events: PathBuf,
}

impl Seller {
    fn start(net: &Testnet, readings: &[String]) -> Result<Self, Failure> {
        let dir = net.network().dir();
        let input = dir.join("readings.txt");
        let events = dir.join("seller.jsonl");
        let failed = |error| {
            Failure::failed(format!("cannot start the seller: {error}")).next("check --dir")
        };
        fs::write(&input, readings.join("\n")).map_err(failed)?;
        // A description would lock a further bond between the two readings of the balance.
        let line = format!(
            "market sell bench/chunks - --json --price {PRICE} --listen 127.0.0.1:0 \
             --no-describe --dir seller --key {SELLER_KEY} --node {}",
            net.client(SELLER_NODE).url()
        );
        let mut command = weft();
        // The seller must find neither the site nor the context of the user.
        command.current_dir(dir).env("XDG_CONFIG_HOME", dir.join("config")).env("WEFT_CONTEXT", "");
        command.args(line.split(' ')).stdin(File::open(input).map_err(failed)?);
        command.stdout(File::create(&events).map_err(failed)?);
        let process = Service::spawn("the seller", &mut command, &dir.join("seller.log"))?;
        Ok(Self { process, events })
    }

    /// Waits until the chunk `last` is for sale, and returns the offer.
    async fn wait_for_chunk(&mut self, net: &Testnet, last: u32) -> Result<BodyId, Failure> {
        let mut events = String::new();
        net.wait_for("the chunks of the seller", async || {
            self.process.check_running()?;
            events = fs::read_to_string(&self.events).map_err(Failure::failed)?;
            Ok(events.lines().rev().find_map(|line| field(line, "chunk")) == Some(last))
        })
        .await?;
        let offer = events.lines().find_map(|line| field::<String>(line, "offer")?.parse().ok());
        offer.ok_or_else(|| net.failure("the seller has printed no offer"))
    }

    /// Fails if the seller ends during `work`, whose buyers would reconnect for ever.
    async fn watch_during<T>(
        &mut self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let mut work = pin!(work);
        loop {
            if let Ok(result) = timeout(Duration::from_secs(1), &mut work).await {
                return result;
            }
            self.process.check_running()?;
        }
    }
}

/// The field `name` of an event; `None` also for a line that is not complete yet.
fn field<T: DeserializeOwned>(line: &str, name: &str) -> Option<T> {
    let event: Value = serde_json::from_str(line).ok()?;
    T::deserialize(event.get(name)?).ok()
}
