//! Command line of `weft-simulations`: one file per command.
//!
//! Invariant: results go to standard output, everything else to standard error. A command that
//! checks something ends with `N passed, M failed` and an exit code for the severity. Left out on
//! purpose: functions that are useful without a terminal.

mod dst;
mod execute;
mod exit;
mod explain;
mod list;
mod merge;
mod progress;
mod replay;
mod report;
mod run;
mod shrink;
mod sweep;
mod throughput;
mod validate;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use weft_sim_network::world::reading::excuse_panics;

use self::exit::{CODES, Failure};

/// Simulate Weft networks of real nodes in virtual time, and the abstract Tangle
///
/// Without a command, a small network runs and the path of its report is printed.
#[derive(Debug, Parser)]
#[command(name = "weft-simulations", version, after_help = CODES)]
struct Cli {
    /// Number of threads, with one run each [default: all cores]
    #[arg(long, global = true, display_order = 900)]
    threads: Option<usize>,

    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Find the throughput of committees on given links, and the resource that limits it
    Throughput(throughput::Args),
    /// Run a scenario and write its report
    Run(run::Args),
    /// Run a scenario over a grid of parameters, or one shard of it
    Sweep(sweep::Args),
    /// Merge the shards of a sweep
    Merge(merge::Args),
    /// Compare both engines with published values
    Validate(validate::Args),
    /// Test the node under random faults, seed by seed
    Dst(dst::Args),
    /// Replay one seed of a campaign, or a plan
    Replay(replay::Args),
    /// Minimize a failing run and write it as a plan
    Shrink(shrink::Args),
    /// List the shipped scenarios
    List(list::Args),
    /// Write the report of a run again from its samples
    Report(report::Args),
    /// Explain a key, a fault, a value, a figure or a scenario
    Explain(explain::Args),
}

/// Parses the arguments and runs the command.
pub fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            // A closed output is ignored; the exit code is sufficient.
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    excuse_panics();
    let threads = cli.threads.unwrap_or(0);
    let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build();
    let ended = match pool {
        Ok(pool) => pool.install(|| dispatch(cli.command)),
        Err(error) => Err(Failure::usage(format!("cannot start threads: {error}"))),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

fn dispatch(command: Option<Command>) -> Result<(), Failure> {
    match command {
        None => run::first_look(),
        Some(Command::Throughput(args)) => throughput::run(&args),
        Some(Command::Run(args)) => run::run(&args),
        Some(Command::Sweep(args)) => sweep::run(&args),
        Some(Command::Merge(args)) => merge::run(&args),
        Some(Command::Validate(args)) => validate::run(&args),
        Some(Command::Dst(args)) => dst::run(&args),
        Some(Command::Replay(args)) => replay::run(&args),
        Some(Command::Shrink(args)) => shrink::run(&args),
        Some(Command::List(args)) => list::run(&args),
        Some(Command::Report(args)) => report::run(&args),
        Some(Command::Explain(args)) => explain::run(&args),
    }
}
