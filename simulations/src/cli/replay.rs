//! `replay`: runs one seed or plan again and prints all details.

use std::path::{Path, PathBuf};

use weft_sim_network::{checkers::Rule, dst::Plan};

use crate::{
    cli::{
        dst::Campaign,
        exit::{Code, Failure, end, say},
    },
    scenario::campaign::hex,
};

/// Selection of a run.
#[derive(Debug, clap::Args)]
pub(super) struct Which {
    /// Plan file, as written by `shrink`
    plan: Option<PathBuf>,
    /// Seed instead of a file; 0x for hexadecimal digits
    #[arg(long, value_parser = number, conflicts_with = "plan", required_unless_present = "plan")]
    seed: Option<u64>,
    /// Campaign of the seed
    #[arg(long, value_enum, default_value_t = Campaign::Finality)]
    campaign: Campaign,
}

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    which: Which,
    /// Run it twice; end with code 4 if the deliveries differ
    #[arg(long)]
    twice: bool,
    /// Print only the digest of all deliveries
    #[arg(long)]
    trace: bool,
    /// Print the plan without running it
    #[arg(long)]
    plan_only: bool,
}

impl Which {
    /// The selected plan.
    pub(super) fn plan(&self) -> Result<Plan, Failure> {
        match (&self.plan, self.seed) {
            (Some(path), _) => read(path),
            (None, seed) => Ok(self.campaign.plan(seed.unwrap_or_default())),
        }
    }
}

fn read(path: &Path) -> Result<Plan, Failure> {
    let shown = path.display();
    let text = std::fs::read_to_string(path)
        .map_err(|error| Failure::usage(format!("cannot read {shown}: {error}")))?;
    let plan: Plan = toml::from_str(&text)
        .map_err(|error| Failure::usage(format!("{shown} is not a plan: {error}")))?;
    plan.check().map_err(|what| Failure::usage(format!("{shown}: {what}")))?;
    Ok(plan)
}

pub(super) fn run(args: &Args) -> Result<(), Failure> {
    let plan = args.which.plan()?;
    if args.plan_only {
        say(text_of(&plan)?);
        return Ok(());
    }
    match if args.twice { plan.end_twice() } else { plan.end() } {
        Ok(report) if args.trace => {
            say(hex(&report.trace));
            end(1, 0, Code::Unsafe)
        }
        Ok(report) => {
            say(format!("{report:#?}"));
            end(1, 0, Code::Unsafe)
        }
        Err(failed) => {
            let repeats = failed.outcome != Rule::C6Determinism.outcome();
            say(failed);
            end(0, 1, if repeats { Code::Unsafe } else { Code::Unrepeatable })
        }
    }
}

/// The plan as the text of a file.
pub(super) fn text_of(plan: &Plan) -> Result<String, Failure> {
    toml::to_string(plan).map_err(Failure::usage)
}

fn number(text: &str) -> Result<u64, String> {
    let parsed = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    parsed.map_err(|error| error.to_string())
}
