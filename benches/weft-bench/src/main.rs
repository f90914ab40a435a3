//! The program `weft-bench`, which `weft bench` starts: measures networks, nodes and gateways.
//!
//! Nodes and gateways run as processes of the program `weft`, so their CPU time does not include
//! the load generator. The library of `weft` provides arguments, output and exit codes.

#![forbid(unsafe_code)]

mod account;
mod attach;
mod bound;
mod calibrate;
mod cluster;
mod epochs;
mod export;
mod fleet;
mod gateway;
mod generator;
mod growth;
mod handshake;
mod issuers;
mod load;
mod market;
mod network;
mod node;
mod overload;
mod payments;
mod peer;
mod pipeline;
mod process;
mod regions;
mod report;
mod signatures;
mod simulator;
mod stats;
mod sync;
mod testnet;
mod usage;
mod wide_area;
mod workload;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use weft_cli::{
    failure::{EXIT_CODES, Failure},
    output::Output,
    program,
};

/// Measure a running network, or nodes and gateways that the benchmark starts itself
#[derive(Debug, Parser)]
#[command(
    name = "weft-bench",
    bin_name = "weft bench",
    version,
    after_help = EXIT_CODES,
    propagate_version = true,
)]
struct Args {
    /// Print JSON, one value per line, instead of text
    #[arg(long, global = true, display_order = 900)]
    json: bool,

    #[command(subcommand)]
    bench: Bench,
}

#[derive(Debug, Subcommand)]
enum Bench {
    /// Measure the latency of a running network at a fixed rate
    Load(load::Args),
    /// Measure the cost of one reading of many MQTT sensors, with default settings
    Fleet(fleet::Args),
    /// Measure the readings per second of a gateway, and the time until they are provable
    Gateway(gateway::Args),
    /// Measure the time from the disable of a device to its effect at gateways and nodes
    Devices(gateway::disable::Args),
    /// Compare the signature check of a node with aws-lc and Ed25519
    Signatures(signatures::Args),
    /// Compare the handshake between two devices with its signature and KEM operations
    Handshake(handshake::Args),
    /// Compare the CPU time of a node with bare libraries
    Pipeline(pipeline::Args),
    /// Measure throughput, latency and cost per transaction of a local network
    Network(network::Args),
    /// Measure validators whose links have delay, loss, jitter or a bottleneck
    WideArea(wide_area::Args),
    /// Run the same shapes of links and load on real validators and in the simulator, and compare
    Calibrate(calibrate::Args),
    /// Simulate latency and saturation of committees in ten regions, with the costs of this machine
    Regions(regions::Args),
    /// Overload a local network and measure the latency that honest clients see
    Overload(overload::Args),
    /// Run all benchmarks that need only this machine and write a report
    Report(report::Args),
    /// Measure how the cost of a node grows with the number of stored transactions
    Growth(growth::Args),
    /// Measure the export into tables
    Export(export::Args),
    /// Measure how fast a new node syncs, from a snapshot and as an archive
    Sync(sync::Args),
    /// Measure final transfers per second among many accounts, and check each balance
    Transfers(payments::transfers::Args),
    /// Measure the paid chunks per second of a seller, and check readings and revenue
    Chunks(payments::chunks::Args),
    /// Buy a stream with many buyers and check that each gets all readings
    Market(market::Args),
    /// Change the committee or replace disks under load, and measure the pause
    Committee(epochs::Args),
}

fn main() -> ExitCode {
    program::run(|args: &Args| args.json, run)
}

async fn run(args: Args, output: Output) -> Result<(), Failure> {
    program::warn_if_unoptimised(output);
    match args.bench {
        Bench::Load(args) => load::run(args, output).await,
        Bench::Fleet(args) => fleet::run(args, output).await,
        Bench::Gateway(args) => gateway::run(args, output).await,
        Bench::Devices(args) => gateway::disable::run(args, output).await,
        Bench::Signatures(args) => signatures::run(&args, output),
        Bench::Handshake(args) => handshake::run(&args, output),
        Bench::Pipeline(args) => pipeline::run(args, output).await,
        Bench::Network(args) => network::run(args, output).await,
        Bench::WideArea(args) => wide_area::run(args, output).await,
        Bench::Calibrate(args) => calibrate::run(args, output).await,
        Bench::Regions(args) => regions::run(args, output).await,
        Bench::Overload(args) => overload::run(args, output).await,
        Bench::Report(args) => report::run(args, output).await,
        Bench::Growth(args) => growth::run(args, output).await,
        Bench::Export(args) => export::run(args, output).await,
        Bench::Sync(args) => sync::run(args, output).await,
        Bench::Transfers(args) => payments::transfers::run(args, output).await,
        Bench::Chunks(args) => payments::chunks::run(args, output).await,
        Bench::Market(args) => market::run(args, output).await,
        Bench::Committee(args) => epochs::run(args, output).await,
    }
}
