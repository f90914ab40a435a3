//! `run`: runs one scenario and writes its report.

use std::path::PathBuf;

use crate::{
    cli::{
        execute::{Order, execute},
        exit::{Failure, say},
    },
    scenario::{
        config::{Engine, Scenario},
        heading, overrides,
        plan::{Plan, Shard},
        read,
    },
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Scenario file, or the name of a shipped scenario
    scenario: String,
    #[command(flatten)]
    change: Change,
    /// Output folder [default: out/NAME]
    #[arg(long)]
    out: Option<PathBuf>,
    /// Run every seed twice; end with code 4 if the results differ
    #[arg(long)]
    twice: bool,
    /// Write the events of the first run to events.jsonl, one JSON object per line
    #[arg(long)]
    events: bool,
    /// Print the scenario with all defaults, without running it
    #[arg(long)]
    dump_config: bool,
}

/// Changes to the scenario file.
#[derive(Debug, clap::Args)]
pub(super) struct Change {
    /// Set a parameter, as net.loss=0.02; repeatable
    #[arg(long, value_name = "PATH=VALUE")]
    set: Vec<String>,
    /// First seed
    #[arg(long)]
    seed: Option<u64>,
    /// Number of seeds
    #[arg(long)]
    seeds: Option<u64>,
}

impl Change {
    /// The paths and values of `--set`.
    pub(super) fn sets(&self) -> Result<Vec<(String, toml::Value)>, Failure> {
        let parse = |set: &String| {
            let wrong = || Failure::usage(format!("--set {set}: write PATH=VALUE"));
            let (path, value) = set.split_once('=').ok_or_else(wrong)?;
            Ok((path.to_owned(), overrides::value(value)))
        };
        self.set.iter().map(parse).collect()
    }

    pub(super) fn apply(&self, scenario: &Scenario) -> Result<Scenario, Failure> {
        let sets = self.sets()?;
        let mut scenario = overrides::fix(scenario, &sets)?;
        heading::cite_changes(&mut scenario, sets.iter().map(|(path, _)| path));
        scenario.run.first_seed = self.seed.unwrap_or(scenario.run.first_seed);
        scenario.run.seeds = self.seeds.unwrap_or(scenario.run.seeds);
        Ok(scenario)
    }
}

/// The output folder: `out`, or the default one.
pub(super) fn folder(out: Option<&PathBuf>, scenario: &Scenario) -> PathBuf {
    out.cloned().unwrap_or_else(|| PathBuf::from("out").join(&scenario.scenario.name))
}

pub(super) fn run(args: &Args) -> Result<(), Failure> {
    let scenario = args.change.apply(&read::open(&args.scenario)?)?;
    if args.dump_config {
        say(scenario.text().map_err(Failure::usage)?);
        return Ok(());
    }
    let out = folder(args.out.as_ref(), &scenario);
    if args.events && scenario.scenario.engine == Engine::Tangle {
        return Err(Failure::usage("--events: the engine `tangle` has no journal"));
    }
    let plan = Plan { journal: args.events, ..Plan::new(scenario)? };
    execute(&plan, Order { out: &out, shard: Shard::WHOLE, twice: args.twice })
}

/// Runs a small network when the program is started without a command.
pub(super) fn first_look() -> Result<(), Failure> {
    say("a network of seven nodes in virtual time; `--help` lists all commands");
    let scenario = read::open("first-look")?;
    let out = folder(None, &scenario);
    let plan = Plan::new(scenario)?;
    execute(&plan, Order { out: &out, shard: Shard::WHOLE, twice: false })
}
