//! `weft bench transfers`: measures final transfers per second among many accounts.
//!
//! The accounts pay in turn, so each transfer has another key than the one before. The load is that
//! of the saturation step of `weft bench network`. Funding, the first transfer of each account,
//! which carries its key, and all signing precede the measurement.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    time::Instant,
};

use bytes::Bytes;
use clap::value_parser;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use weft_api::machine_time;
use weft_benches::cpu::process_time;
use weft_cli::{failure::Failure, output::Output};
use weft_core::{
    address::Address,
    params::OUTPUTS_MAX,
    tx::{self, Payload, SealedBody, Transfer},
    units::Amount,
};

use super::{SetupArgs, counted, sum_over_nodes};
use crate::{
    account::Account,
    generator::{Injector, LoadMode, send_load},
    issuers::Issuers,
    network::{WINDOW, open_injectors},
    stats::{by_name, split, tenths},
    testnet::Testnet,
    usage::{GROUPS, cores, each_us},
};

/// Most transfers of a run. Each signed transfer takes about 3 kB of memory.
const COUNT_MAX: u64 = 1_000_000;
/// Largest amount of a transfer, in base units.
const AMOUNT_MAX: u64 = 9;
/// First balance of each account, in base units.
const FUNDS: u64 = 5_000_000;

// Each of only two accounts can pay its transfers in any order.
const _: () = assert!((COUNT_MAX / 2 + 1) * AMOUNT_MAX <= FUNDS);

/// Requests for balances in flight.
const LOOKUPS_AT_ONCE: usize = 8;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of accounts, each of which pays
    #[arg(long, value_name = "N", default_value_t = 10_000,
        value_parser = value_parser!(u32).range(2..=100_000))]
    accounts: u32,
    /// Number of measured transfers
    #[arg(long, value_name = "N", default_value_t = 40_000,
        value_parser = value_parser!(u32).range(1..=COUNT_MAX as i64))]
    count: u32,
    #[command(flatten)]
    setup: SetupArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.setup.folder.create("transfers")?;
    let accounts = args.accounts as usize;
    let count = args.count as usize;
    let net = args.setup.start_network(folder.path()).await?;

    output.note(&format!("funding and registering {accounts} accounts"));
    let issuers = Issuers::generate(&net.network().genesis, accounts)?;
    let injectors = open_injectors(&net, 0).await?;
    let mut bench = Bench { net, injectors, addresses: issuers.addresses(), issuers };
    bench.fund().await?;
    let first_transfers = bench.sign(accounts)?;
    bench.apply(first_transfers).await?;

    output.note(&format!("signing and sending {count} transfers"));
    let value = bench.measure(count).await?;
    output.note("checking each balance on each node");
    bench.check_balances(accounts + count).await?;
    output.show(&value, || text(&value))?;
    drop(bench);
    folder.remove_if_temporary();
    Ok(())
}

/// Result as text.
pub(crate) fn text(value: &Value) -> String {
    format!(
        "{} on {}, {} transfers among {} accounts\n\
         final      {} transfers per second\n\
         CPU time   {} us per transfer and node: {}\n\
         generator  {} us of CPU time per transfer\n\
         checked    each balance on each node\n",
        counted(&value["nodes"], "node"),
        counted(&value["cores"], "core"),
        value["transfers"],
        value["accounts"],
        value["final_per_second"],
        value["cpu_us"],
        split(&value["cpu_split_us"], &GROUPS),
        value["generator_us"],
    )
}

struct Bench {
    net: Testnet,
    injectors: Vec<Injector>,
    issuers: Issuers,
    addresses: Vec<Address>,
}

impl Bench {
    async fn fund(&mut self) -> Result<(), Failure> {
        let mut faucet = Account::load(self.net.network(), "faucet.key")?;
        self.apply(vec![faucet.reading("registers")?]).await?;
        let mut bodies = Vec::new();
        for receivers in self.addresses.chunks(OUTPUTS_MAX) {
            let outputs = receivers.iter().map(|to| tx::Output { to: *to, amount: Amount(FUNDS) });
            let transfer = Transfer::new(outputs.collect(), Bytes::new());
            bodies.push(faucet.sign(Payload::Transfer(transfer.map_err(Failure::failed)?))?);
        }
        self.apply(bodies).await
    }

    /// Signs the next `count` transfers.
    fn sign(&mut self, count: usize) -> Result<Vec<SealedBody>, Failure> {
        self.issuers.sign_drafts(count, |place, builder, sequence| {
            let outputs = vec![planned_output(&self.addresses, place)];
            Ok(builder.transfer(sequence, outputs, "")?.time(machine_time()))
        })
    }

    /// Returns when all `bodies` have taken effect on all nodes.
    async fn apply(&mut self, bodies: Vec<SealedBody>) -> Result<(), Failure> {
        let net = &self.net;
        let result = send_load(net, &mut self.injectors, bodies, LoadMode::Window(WINDOW)).await?;
        let applied = result.finals() - result.refused;
        if applied < result.sent {
            let cause = format!("only {applied} of {} transactions took effect", result.sent);
            return Err(net.failure(&cause));
        }
        let commit = net.client(net.nodes.len() - 1).status().await?.finality.committed;
        for node in &net.nodes {
            let has_commit = async || Ok(node.client.status().await?.finality.committed >= commit);
            net.wait_for("the last commit of the load", has_commit).await?;
        }
        Ok(())
    }

    async fn measure(&mut self, count: usize) -> Result<Value, Failure> {
        let bodies = self.sign(count)?;
        let before = self.net.read().await?;
        let own_before = process_time();
        let start = Instant::now();
        self.apply(bodies).await?;
        let seconds = start.elapsed().as_secs_f64();
        let generator = process_time().saturating_sub(own_before);
        let after = self.net.read().await?;

        let executions = count * after.len();
        let cpu_us = sum_over_nodes(&after, &before, |now, then| now.cpu_us(then, executions));
        let group_us =
            |at| sum_over_nodes(&after, &before, |now, then| now.group_us(then, at, executions));
        Ok(json!({
            "event": "transfers", "nodes": after.len(), "cores": cores(),
            "accounts": self.addresses.len(), "transfers": count,
            "final_per_second": tenths(count as f64 / seconds),
            "cpu_us": tenths(cpu_us), "cpu_split_us": by_name(&GROUPS, group_us),
            "generator_us": tenths(each_us(generator, count)),
        }))
    }

    /// Compares each balance on each node with the result of the first `transfers`.
    async fn check_balances(&self, transfers: usize) -> Result<(), Failure> {
        let net = &self.net;
        let mut balances = BTreeMap::new();
        for (place, payer) in self.addresses.iter().cycle().take(transfers).enumerate() {
            let tx::Output { to, amount } = planned_output(&self.addresses, place);
            *balances.entry(*payer).or_insert(FUNDS) -= amount.0;
            *balances.entry(to).or_insert(FUNDS) += amount.0;
        }
        let check = |(address, expected)| async move {
            for node in 0..net.nodes.len() {
                net.check_balance(node, address, expected).await?;
            }
            Ok(())
        };
        stream::iter(balances).map(Ok).try_for_each_concurrent(LOOKUPS_AT_ONCE, check).await
    }
}

/// Receiver and amount of the transfer at `place`. Both vary, so that the balances differ at the
/// end. The receiver is never the payer.
fn planned_output(addresses: &[Address], place: usize) -> tx::Output {
    let random = BuildHasherDefault::<DefaultHasher>::new().hash_one(place);
    let distance = 1 + (random >> 32) as usize % (addresses.len() - 1);
    let to = addresses.get((place + distance) % addresses.len());
    let to = *to.expect("a remainder is below its divisor");
    tx::Output { to, amount: Amount(1 + random % AMOUNT_MAX) }
}
