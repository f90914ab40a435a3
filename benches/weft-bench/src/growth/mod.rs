//! `weft bench growth`: measures how the cost of a node grows with the number of transactions.
//!
//! Fills a single validator with gossiped transactions and measures it at each size ([`measure`]).
//! Each result has a reference of the same run: bare libraries for the same transactions, a request
//! that does not read the store, or the empty node.
//!
//! Invariant: the memory of this process does not grow with the number of stored transactions,
//! except for the ids of one in [`SAMPLE`] at the smallest size.
//!
//! Left out on purpose: a measurement of pruning. A node removes whole transactions by age and
//! never signatures alone. The report calculates both from the size of a transaction.

mod devices;
mod measure;
mod queries;
mod report;

use std::{collections::HashMap, time::Duration};

use bytes::Bytes;
use clap::value_parser;
use weft_api::machine_time;
use weft_core::{
    codec::Decode as _,
    digest::{KeyId, TxId},
    keys::PublicKey,
    params::PAYLOAD_BYTES_MAX,
    time::Span,
    tx::Transaction,
};

pub(crate) use self::report::text;
use self::{
    measure::{IngestCost, Measurement},
    report::{growth, seals},
};
use crate::{
    bound::{self, Bare},
    issuers::Timeline,
    node::{self, Node},
    peer::GossipPeer,
    process::FolderArgs,
    workload::{ReadingSize, Workload},
};
use weft_cli::{failure::Failure, network::Network, output::Output};

/// Transactions that are created and sent at once, some ten megabytes.
const PORTION: usize = 10_000;

/// Number of transactions before a size for which the cost is measured. Twice the amount that a
/// store collects before a merge: with less, the cost of a merge would be included fully or not at
/// all. Short readings take half a gigabyte.
const COST_RANGE: usize = 200_000;

/// Number of stored ids at the smallest size, for later reads.
const SAMPLE: usize = 1_000;

/// Maximum number of readings: 25 years at one per second. Nodes replace times before 2000.
const READINGS_MAX: u64 = 800_000_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Numbers of stored transactions at which to measure, ascending
    #[arg(
        long,
        value_name = "N,N..",
        value_delimiter = ',',
        default_value = "10000,100000",
        value_parser = value_parser!(u32).range(100..=100_000_000),
    )]
    sizes: Vec<u32>,
    /// Instead, compare the cost with this many claimed devices to the cost with 10,000
    #[arg(
        long,
        value_name = "N",
        conflicts_with_all = ["sizes", "batch", "export"],
        value_parser = value_parser!(u32).range(100..=10_000_000),
    )]
    devices: Option<u32>,
    #[command(flatten)]
    size: ReadingSize,
    /// Readings per transaction
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        value_parser = value_parser!(u16).range(1..=256),
    )]
    batch: u16,
    /// Also export all readings at each size, after a restart, and check the rows
    #[arg(long)]
    export: bool,
    /// Duration of the measurement of the idle node, in seconds
    #[arg(
        long,
        value_name = "S",
        default_value_t = 10,
        value_parser = value_parser!(u16).range(1..=600),
    )]
    idle_seconds: u16,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    if !args.sizes.is_sorted_by(|before, after| before < after) {
        return Err(
            Failure::usage("the sizes must be in ascending order").next("--sizes 10000,100000")
        );
    }
    let timeline = timeline(&args)?;
    let idle = Duration::from_secs(args.idle_seconds.into());
    let folder = args.folder.create("growth")?;
    if let Some(count) = args.devices {
        devices::run(count as usize, args.size.bytes(), &folder.path().join("net"), output).await?;
        folder.remove_if_temporary();
        return Ok(());
    }
    let network = node::network(&folder.path().join("net"), 0)?;
    let dir = folder.path().join("node");
    let (mut node, empty) = measure::start_empty(&network, &dir).await?;
    let smallest = args.sizes.first().map_or(1, |size| *size as usize);
    let bare = Bare::open(&folder.path().join("bare"))?;
    let mut filler = Filler::new(&network, args.size.bytes(), timeline, smallest)?;
    for size in args.sizes {
        let size = size as usize;
        output.note(&format!("filling the node up to {size}"));
        let cost = filler.fill_to(size, &node, &network, &bare).await?;
        output.note(&format!("measuring the node with {size} transactions"));
        let measured = Measurement::take(&mut filler, node, cost, idle, &network, &dir).await?;
        let readings = size * timeline.batch;
        let file = folder.path().join("export.csv");
        let read_at = queries::read_at(&measured.node, timeline, readings)?;
        let export = if args.export {
            Some(queries::export(&measured.node, timeline, readings, &file).await?)
        } else {
            None
        };
        let value = growth(size, &measured, &empty, &read_at, export.as_ref());
        output.show(&value, || text(&value))?;
        node = measured.node;
    }
    let value = seals(args.size.bytes());
    output.show(&value, || text(&value))?;
    node.stop().await?;
    folder.remove_if_temporary();
    Ok(())
}

/// A timeline that ends now at the largest size.
fn timeline(args: &Args) -> Result<Timeline, Failure> {
    let readings = args.sizes.last().map_or(0, |size| u64::from(*size) * u64::from(args.batch));
    let batch = usize::from(args.batch);
    if readings > READINGS_MAX || batch * args.size.bytes() > PAYLOAD_BYTES_MAX {
        let cause = format!(
            "--batch {batch} gives more than {READINGS_MAX} readings or {PAYLOAD_BYTES_MAX} bytes \
             per transaction"
        );
        return Err(Failure::usage(cause).next("select a smaller batch"));
    }
    Ok(Timeline { start: machine_time().before(Span::from_secs(readings)), batch })
}

/// Transactions that were sent so far.
struct Filler {
    workload: Workload,
    keys: HashMap<KeyId, PublicKey>,
    work_bits: u8,
    count: usize,
    bytes: u64,
    /// The part of `bytes` that earlier processes received.
    bytes_before: u64,
    /// Sampling interval of ids.
    one_in: usize,
    sample: Vec<TxId>,
}

impl Filler {
    fn new(
        network: &Network,
        bytes: usize,
        timeline: Timeline,
        smallest: usize,
    ) -> Result<Self, Failure> {
        let workload = Workload::new(&network.genesis, bytes)?.with_timeline(timeline);
        Ok(Self {
            keys: workload.keys(),
            workload,
            work_bits: network.genesis.params.work_bits,
            count: 0,
            bytes: 0,
            bytes_before: 0,
            one_in: smallest.div_ceil(SAMPLE),
            sample: Vec::new(),
        })
    }

    /// Sends transactions until `node` stores `size`, and writes the same to `bare`.
    async fn fill_to(
        &mut self,
        size: usize,
        node: &Node,
        network: &Network,
        bare: &Bare,
    ) -> Result<IngestCost, Failure> {
        let peer = node.connect_peer(network).await?;
        if self.count == 0 {
            let registrations = self.workload.registrations()?;
            self.take(&registrations, &peer, node).await?;
        }
        // At most half of the new transactions, so that the measurement does not include the start.
        let last = COST_RANGE.min((size - self.count).div_ceil(2));
        while self.count < size - last {
            bare.store(&self.send_portion(size - last, &peer, node).await?)?;
        }
        // Indexes and merges lag behind a load. That work is part of its cost.
        let before = node.wait_until_idle().await?;
        let mut measured = Vec::with_capacity(last);
        while self.count < size {
            measured.extend(self.send_portion(size, &peer, node).await?);
        }
        let after = node.wait_until_idle().await?;
        let store = bare.store(&measured)?;
        let bound = bound::measure_with(store, &measured, &self.keys, self.work_bits)?;
        Ok(IngestCost { count: last, before, after, bound })
    }

    /// Sends the next portion, up to `size` stored transactions. Each portion gets a new anchor: on
    /// a slow host, one anchor expires before [`COST_RANGE`] transactions are ordered.
    async fn send_portion(
        &mut self,
        size: usize,
        peer: &GossipPeer,
        node: &Node,
    ) -> Result<Vec<Bytes>, Failure> {
        self.workload.update_tips(&node.client().tips().await?);
        let portion = self.workload.readings(PORTION.min(size - self.count))?;
        self.take(&portion, peer, node).await?;
        Ok(portion)
    }

    async fn take(
        &mut self,
        portion: &[Bytes],
        peer: &GossipPeer,
        node: &Node,
    ) -> Result<(), Failure> {
        node.ingest(portion, peer).await?;
        for bytes in portion {
            if self.count.is_multiple_of(self.one_in) {
                let tx = Transaction::from_bytes(bytes).map_err(Failure::failed)?;
                self.sample.push(tx.id());
            }
            self.count += 1;
            self.bytes += bytes.len() as u64;
        }
        Ok(())
    }
}
