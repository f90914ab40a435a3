//! `shrink`: minimizes a failing run and writes it as a plan.

use std::path::PathBuf;

use weft_sim_network::dst::Shrunk;

use crate::cli::{
    exit::{Failure, say},
    replay::{Which, text_of},
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    which: Which,
    /// Output file
    #[arg(long, default_value = "repro.toml")]
    out: PathBuf,
    /// Maximum number of runs
    #[arg(long, default_value_t = 300)]
    runs: usize,
}

pub(super) fn run(args: &Args) -> Result<(), Failure> {
    let plan = args.which.plan()?;
    let shrunk = plan.shrink(args.runs, |plan| {
        let faults = plan.faults.len();
        let nodes = plan.nodes;
        let load = plan.load.as_millis();
        say(format!("still fails with {faults} faults, {nodes} nodes, {load} ms"));
    });
    let Some(Shrunk { plan, runs }) = shrunk else {
        return Err(Failure::usage("this run passes: there is nothing to shrink"));
    };
    std::fs::write(&args.out, text_of(&plan)?)
        .map_err(|error| Failure::usage(format!("cannot write {:?}: {error}", args.out)))?;
    let out = args.out.display();
    say(format!("{runs} runs; minimized plan: {out}; run it with: replay {out}"));
    Ok(())
}
