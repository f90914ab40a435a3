//! `throughput`: the scenario `throughput-nodes`, with options in the units of an operator.

use std::path::PathBuf;

use toml::Value;

use crate::{
    cli::{
        execute::{Order, execute},
        exit::Failure,
        run::{Change, folder},
    },
    scenario::{
        config::Scenario,
        heading::{self, BYTES_PER_MS_OF_MBIT},
        overrides,
        plan::{Plan, Shard},
        read,
    },
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Sizes of the committee [default: 4,7]
    #[arg(long, value_name = "N,..", value_delimiter = ',')]
    validators: Vec<u32>,
    /// Upload bandwidths of a validator, in Mbit/s [default: 20,100]
    #[arg(long, value_name = "MBIT,..", value_delimiter = ',', value_parser = bytes_per_ms)]
    uplink_mbit: Vec<u32>,
    /// One-way delays of all links [default: those between ten regions on all continents]
    #[arg(long, value_name = "MS,..", value_delimiter = ',')]
    delay_ms: Vec<u32>,
    /// Shares of lost packets, as 0.01 [default: 0]
    #[arg(long, value_name = "SHARE,..", value_delimiter = ',')]
    loss: Vec<f64>,
    /// Sizes of the reading in a transaction [default: 64]
    #[arg(long, value_name = "BYTES,..", value_delimiter = ',')]
    bytes: Vec<u32>,
    #[command(flatten)]
    change: Change,
    /// Output folder [default: out/throughput]
    #[arg(long)]
    out: Option<PathBuf>,
}

pub(super) fn run(args: &Args) -> Result<(), Failure> {
    let plan = Plan::new(scenario(args)?)?;
    let out = folder(args.out.as_ref(), &plan.scenario);
    execute(&plan, Order { out: &out, shard: Shard::WHOLE, twice: false })
}

fn scenario(args: &Args) -> Result<Scenario, Failure> {
    let mut scenario = read::open("throughput-nodes")?;
    scenario.scenario.name = "throughput".into();
    if !args.delay_ms.is_empty() {
        scenario = overrides::set(&scenario, "net.rtt", &"".into())?;
        let purpose = &mut scenario.scenario.purpose;
        *purpose = purpose.replace("in the regions of {net.rtt}", "{net.delay_ms} ms apart");
    }
    if !args.uplink_mbit.is_empty() {
        scenario.scenario.purpose.push_str(" Uplinks have {net.uplink_bytes_per_ms:mbit} Mbit/s.");
    }
    let mut scenario = args.change.apply(&scenario)?;
    let sets = args.change.sets()?;
    let mut changed = Vec::new();
    for (path, values) in [
        ("nodes.validators", values(&args.validators)),
        ("net.uplink_bytes_per_ms", values(&args.uplink_mbit)),
        ("net.delay_ms", values(&args.delay_ms)),
        ("net.loss", values(&args.loss)),
        ("load.bytes", values(&args.bytes)),
    ] {
        if values.is_empty() {
            continue;
        }
        if sets.iter().any(|(set, _)| overrides::resolve(&scenario, set).is_ok_and(|it| it == path))
        {
            return Err(Failure::usage(format!(
                "an option and --set both give {path}; give it once"
            )));
        }
        scenario.sweep.insert(path.to_owned(), values);
        changed.push(path.to_owned());
    }
    heading::cite_changes(&mut scenario, changed.iter());
    Ok(scenario)
}

fn values<T: Copy + Into<Value>>(numbers: &[T]) -> Vec<Value> {
    numbers.iter().map(|number| (*number).into()).collect()
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "within the range")]
fn bytes_per_ms(mbit: &str) -> Result<u32, &'static str> {
    let mbit = mbit.parse::<f64>().ok().filter(|mbit| (0.1..=1e6).contains(mbit));
    let mbit = mbit.ok_or("write Mbit/s as a number from 0.1 to 1000000")?;
    Ok((mbit * BYTES_PER_MS_OF_MBIT).round() as u32)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::{Cli, Command};

    fn plan(options: &str) -> Result<Plan, Failure> {
        let words = ["sim", "throughput"].into_iter().chain(options.split_whitespace());
        let command = Cli::try_parse_from(words).map_err(Failure::usage)?.command;
        let Some(Command::Throughput(args)) = command else { panic!("{command:?}") };
        Ok(Plan::new(scenario(&args)?)?)
    }

    #[test]
    fn options_become_the_points_and_the_heading() {
        let stated = plan("--validators 4,7 --uplink-mbit 20,100").unwrap().scenario;
        assert_eq!(plan("").unwrap().scenario.sweep, stated.sweep, "the defaults of the help");
        assert_eq!(stated.costs.unwrap().slowdown(), 1.0);
        let changed = plan("--validators 7 --uplink-mbit 2.4 --delay-ms 5,50").unwrap();
        let net = changed.points[1].scenario.net.as_ref().unwrap();
        assert_eq!((net.delay_ms, net.uplink_bytes_per_ms), ([50, 50], 300));
        assert!(heading::purpose(&changed.scenario).contains("7 validators 5 or 50 ms apart"));
        let mixed = plan("--uplink-mbit 2 --loss 0.01 --set load.posters=60").unwrap();
        let purpose = heading::purpose(&mixed.scenario);
        let end = "Uplinks have 2 Mbit/s. Changed: load.posters = 60; net.loss = 0.01.";
        assert!(purpose.ends_with(end), "{purpose}");
        for wrong in ["--validators 0", "--uplink-mbit 0", "--loss 2", "--loss 0 --set loss=0.1"] {
            assert!(plan(wrong).is_err(), "{wrong}");
        }
    }
}
