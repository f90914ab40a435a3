//! `weft bench gateway --seal fleet`: one gateway of a million devices, with four validators.
//!
//! The benchmark measures one gateway, and multiplies its transactions and bytes by the number of
//! gateways. The validators then get that rate of transactions, because their CPU time is not
//! proportional to the rate.
//!
//! Invariant: each acknowledged reading is in exactly one chunk, in the order of its device, and
//! each chunk has one batch on the ledger. Otherwise the command fails.

use std::{collections::HashMap, fs, sync::atomic::Ordering, time::Duration};

use clap::value_parser;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until, timeout};
use weft_cli::{failure::Failure, output::Output, time::now_ms};
use weft_client::host::{NodeClient, content::history::HistoryPosition, market::BuyerEndpoint};
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::{BodyId, NodeId},
    keys::{Scheme, Sign as _},
    market::batch::SealedBatch,
    message::PeerAddress,
    outcome::Outcome,
};
use weft_gateway::PrivateDevices;
use weft_market::access::{
    AccessClient, ChunkQuery, FLEET_DEVICE, FLEET_STREAM, FleetReading, PrivateStream, Query,
    Request,
};
use weft_node::key_file::Seed;

use super::{
    devices::{self, Fleet, Plan},
    kill_time,
    process::{Files, Process},
    register,
};
use crate::{
    generator::{Injector, LoadMode, scheduled_within, send_load},
    issuers::Issuers,
    process::reserve_ports,
    stats::{hundredths, tenths},
    testnet::Testnet,
};

/// Number of gateways in the calculation.
const GATEWAYS: usize = 64;

/// Arguments of the fleet mode.
#[derive(Debug, clap::Args)]
#[group(id = "fleet_mode")]
pub(super) struct Args {
    /// Start four validators too, seal the readings of all devices together, and calculate the
    /// load of 64 such gateways
    #[arg(long, value_name = "MODE", value_parser = ["fleet"])]
    #[arg(conflicts_with_all = ["throughput", "messages", "one_by_one"])]
    pub(super) seal: Option<String>,
    /// With --seal: interval of each device, in seconds; the run lasts at least three intervals
    #[arg(long, value_name = "S", default_value_t = 60, requires = "seal")]
    #[arg(value_parser = value_parser!(u32).range(1..=600))]
    every: u32,
}

pub(super) async fn run(args: &super::Args, output: Output) -> Result<(), Failure> {
    let files = Files::make(args.dir.as_deref(), now_ms())?;
    let cluster = Testnet::start(&files.dir().join("net"), 4, 0, &[]).await?;
    let node = &cluster.nodes.first().expect("the network has four nodes").client;
    let tokens = register(&files, args.devices, true)?;
    let endpoint = write_endpoint(&files)?;
    let settings = [&["queue.seal=fleet".to_owned()], &args.set[..]].concat();
    let mut gateway = Process::start(&files, node.url(), &settings).await?;
    let every = args.fleet.every;
    let start = Instant::now() + Duration::from_secs(1);
    let messages = (args.seconds / every).max(3);
    let interval = Duration::from_secs(every.into());
    let plan = Plan { port: gateway.mqtt_port(), messages, is_paced: true, interval, start };
    let duration = interval * messages;
    let patience = Duration::from_secs(args.patience.into());
    output.note(&format!("{} devices send for {} s", args.devices, duration.as_secs()));
    let mut fleet = Fleet::start(tokens, plan);
    let mut kills = 0;
    let acknowledgements = loop {
        tokio::select! {
            ended = fleet.ended(start + duration + patience) => break ended,
            () = sleep_until(kill_time(args, Instant::now())) => {}
        }
        gateway.kill_and_start().await?;
        kills += 1;
    };
    let seconds = start.elapsed().as_secs_f64();
    if acknowledgements.acknowledged.iter().any(|count| count.load(Ordering::Relaxed) <= messages) {
        return Err(Failure::failed("the gateway has not acknowledged all messages in time"));
    }
    let late = |_| Failure::failed("acknowledged readings are missing in the fleet chunks");
    let chunks = timeout(patience, read_chunks(&files, endpoint, args.devices, plan)).await;
    let (chunks, chunk_bytes) = chunks.map_err(late)??;
    let (transactions, bytes) = check_ledger(node, &chunks).await?;
    drop(gateway);
    let rate = transactions as f64 / seconds;
    let readings = args.devices * (messages + 1);
    let per_day = |bytes: f64| hundredths(bytes * 86_400.0 / 1e9);
    let cpu = validator_cpu(&cluster, rate * GATEWAYS as f64, duration / 6).await?;
    let chunk_rate = chunk_bytes as f64 / f64::from(messages + 1) / f64::from(every);
    let value = json!({
        "bench": "fleet", "devices": args.devices, "readings": readings, "kills": kills,
        "lost": 0, "doubled": 0, "chunks": chunks.len(),
        "transactions_per_second": (rate * 1e3).round() / 1e3,
        "gateway_gb_per_day": per_day(chunk_rate), "gateways": GATEWAYS,
        "all_transactions_per_second": tenths(rate * GATEWAYS as f64),
        "all_ledger_gb_per_day": per_day(bytes as f64 / seconds * GATEWAYS as f64),
        "all_validator_cpu_percent": tenths(cpu),
    });
    output.show(&value, || text(&value))?;
    drop(cluster);
    files.remove_if_temporary();
    Ok(())
}

/// Gives the gateway an endpoint for readers on a free port.
fn write_endpoint(files: &Files) -> Result<PeerAddress, Failure> {
    let listen = reserve_ports()?.p2p_address();
    let seed = NodeId(Seed::generate(Scheme::MlDsa44)?.bytes);
    let text = format!("listen = '{listen}'\nseed = '{seed}'\ndevices = []\n");
    fs::write(PrivateDevices::path(&files.devices()), text).map_err(Failure::failed)?;
    Ok(PrivateDevices::load(&files.devices())?.expect("the file exists").endpoint()?)
}

/// Reads chunks until each device is complete. Returns the bodies of the chunks, and their size.
async fn read_chunks(
    files: &Files,
    endpoint: PeerAddress,
    devices: u32,
    plan: Plan,
) -> Result<(Vec<BodyId>, usize), Failure> {
    let key = Seed::load(&files.key())?.key()?;
    let socket = BuyerEndpoint::open().await?;
    let stream = PrivateStream::fleet().name;
    let query = Query::Chunks(ChunkQuery { grant: None, stream, next: 0, follow: true });
    let account = Address::of(key.public_key().id());
    let request = Request { account, device: FLEET_DEVICE, query };
    let mut client = AccessClient::connect(&*socket, endpoint, request, &key).await?;
    let mut expected: HashMap<_, _> = (0..devices).map(|one| (devices::stream(one), 0)).collect();
    let mut bodies = Vec::new();
    let mut bytes = 0;
    while !expected.is_empty() {
        let Some((chunk, readings)) = client.next_chunk().await? else { continue };
        bodies.push(chunk.body);
        bytes += chunk.ciphertext.len();
        for FleetReading { stream, reading, .. } in readings.iter().filter_map(FleetReading::parse)
        {
            let next = expected.get_mut(stream.as_str());
            let next = next.filter(|next: &&mut u32| next.to_string().as_bytes() == reading.bytes);
            let wrong = || Failure::failed(format!("a reading of {stream} is lost or doubled"));
            let next = next.ok_or_else(wrong)?;
            *next += 1;
            if *next > plan.messages {
                expected.remove(stream.as_str());
            }
        }
    }
    Ok((bodies, bytes))
}

/// Checks that the ledger has the batches of `chunks` and no other. Returns the number of all
/// transactions, and their size.
async fn check_ledger(node: &NodeClient, chunks: &[BodyId]) -> Result<(usize, usize), Failure> {
    let last = node.status().await?.finality.committed;
    let mut after = None;
    let mut batches = Vec::new();
    let mut count = 0;
    let mut bytes = 0;
    while after.is_none_or(|after: HistoryPosition| after.commit().0 < last) {
        for commit in node.history_page(after, true).await?.commits {
            after = Some(commit.last());
            for one in commit.transactions {
                count += 1;
                bytes += one.to_bytes().len();
                let data = one.body.as_ref().and_then(|body| body.payload.reading());
                let is_batch = data.is_some_and(|data| data.stream.as_str() == FLEET_STREAM);
                if is_batch && one.leaf.outcome == Outcome::Applied {
                    batches.push(one.leaf.body);
                }
            }
        }
    }
    if batches.len() != chunks.len() || !chunks.iter().all(|body| batches.contains(body)) {
        let cause = format!("{} chunks, but {} batches on the ledger", chunks.len(), batches.len());
        return Err(Failure::failed(cause));
    }
    Ok((count, bytes))
}

/// Sends transactions of the size of sealed batches at `rate`. Returns the CPU time of all
/// validators, in percent of one core.
async fn validator_cpu(cluster: &Testnet, rate: f64, time: Duration) -> Result<f64, Failure> {
    let genesis = &cluster.network().genesis;
    let mut injectors = Vec::new();
    for (name, node) in (0..).zip(&cluster.nodes) {
        injectors.push(Injector::open(genesis, node, [0, name]).await?);
    }
    let mut issuers = Issuers::generate(genesis, GATEWAYS)?;
    send_load(cluster, &mut injectors, issuers.register()?, LoadMode::Window(64)).await?;
    let bodies = issuers.sign(scheduled_within(time, rate).max(1), SealedBatch::BYTES)?;
    let before = cluster.read().await?;
    let began = Instant::now();
    send_load(cluster, &mut injectors, bodies, LoadMode::PerSecond(rate)).await?;
    let elapsed = began.elapsed();
    let after = cluster.read().await?;
    let used = after.iter().zip(&before).map(|(now, then)| now.usage.cpu - then.usage.cpu);
    Ok(100.0 * used.sum::<Duration>().div_duration_f64(elapsed))
}

fn text(value: &Value) -> String {
    let field = |name| value.get(name).unwrap_or(&Value::Null);
    format!(
        "{} readings in {} chunks, {} kills: none lost, none doubled\n\
         1 gateway: {} transactions/s, {} GB of chunks per day\n\
         {GATEWAYS} gateways: {} transactions/s, {} GB per day and node, four validators {} % of \
         one core",
        field("readings"),
        field("chunks"),
        field("kills"),
        field("transactions_per_second"),
        field("gateway_gb_per_day"),
        field("all_transactions_per_second"),
        field("all_ledger_gb_per_day"),
        field("all_validator_cpu_percent"),
    )
}
