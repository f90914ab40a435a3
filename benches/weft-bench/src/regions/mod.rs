//! `weft bench regions`: simulates committees in ten regions, with the costs of this machine.
//!
//! Each committee has one run at a low rate for the latency, and one under overload. The simulator
//! keeps the stores of all nodes in memory, which limits the load of a large committee.
//!
//! Invariant: a throughput that follows the offered load is reported as a lower bound.

mod costs;

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};

use clap::value_parser;
use serde_json::{Value, json};
use tokio::task::block_in_place;
use weft_cli::{failure::Failure, output::Output, program};

use crate::{
    process::{FolderArgs, require},
    stats::split,
};

pub(crate) const SIMULATOR: &str = "weft-simulations";

/// Load of one run.
#[derive(Clone, Copy)]
struct Load {
    per_second: u64,
    seconds: u64,
    /// Initial part that is not measured, in seconds.
    warmup: u64,
}

const LIGHT: Load = Load { per_second: 200, seconds: 4, warmup: 2 };

/// A third above the default admission limit. The admission window opens in the warm-up.
const OVERLOAD: Load = Load { per_second: 16_000, seconds: 7, warmup: 5 };

/// Lowest rate that justifies a second run, per second.
const OVERLOAD_MIN: u64 = 1_000;

impl Load {
    /// Lowers the rate until the run fits into `memory` bytes; `None` below the rate `min`.
    ///
    /// The factors are fitted to the peak memory of runs with 4, 20 and 50 validators.
    fn fit(self, validators: u64, memory: u64, min: u64) -> Option<Self> {
        const TRANSACTION_BYTES: u64 = 5_000;
        const SECONDS_WITHOUT_LOAD: u64 = 4;
        let checkpoint_bytes_per_s = validators.pow(2) * (40_000 + 850 * validators);
        let checkpoints = checkpoint_bytes_per_s * (self.seconds + SECONDS_WITHOUT_LOAD);
        let max =
            memory.checked_sub(checkpoints)? / (TRANSACTION_BYTES * validators * self.seconds);
        (max >= min).then_some(Self { per_second: self.per_second.min(max), ..self })
    }
}

/// A committee is saturated if less than this part of the posted transactions becomes final.
const SATURATED_BELOW: f64 = 0.9;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Sizes of the committees
    #[arg(long, value_name = "N,N..", value_delimiter = ',', default_value = "4,10,20,50,100")]
    #[arg(value_parser = value_parser!(u64).range(1..=100))]
    validators: Vec<u64>,
    /// Memory of the simulator, in MiB; limits the offered load [default: 60 % of the free memory]
    #[arg(long, value_name = "MIB", value_parser = value_parser!(u64).range(16..=1 << 20))]
    memory: Option<u64>,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    require(SIMULATOR)?;
    let memory = args.memory.map_or_else(default_memory, |mib| Ok(mib << 20))?;
    let folder = args.folder.create("regions")?;
    let costs = costs::measure(folder.path(), output).await?;
    let (mut committees, mut omitted) = (Vec::new(), Vec::new());
    for validators in args.validators {
        let run = |load: Load| {
            let rate = load.per_second;
            output.note(&format!("simulating {validators} validators at {rate} transactions/s"));
            block_in_place(|| simulate(folder.path(), &costs, validators, load))
        };
        let Some(light) = LIGHT.fit(validators, memory, LIGHT.per_second) else {
            omitted.push(validators);
            continue;
        };
        let light = run(light)?;
        let overload = OVERLOAD.fit(validators, memory, OVERLOAD_MIN).map(run).transpose()?;
        let committee = summarize(validators, &light, overload.as_ref());
        output.note(&committee.to_string());
        committees.push(committee);
    }
    let value = json!({
        "event": "regions", "costs": costs, "latency_at_per_second": LIGHT.per_second,
        "committees": committees, "omitted": omitted,
    });
    output.show(&value, || text(&value))?;
    folder.remove_if_temporary();
    Ok(())
}

fn default_memory() -> Result<u64, Failure> {
    let mut system = sysinfo::System::new().map_err(Failure::failed)?;
    system.refresh_memory();
    Ok(system.available_memory() / 5 * 3)
}

/// Runs the simulator in `dir`, and returns the values of the run.
fn simulate(dir: &Path, costs: &Value, validators: u64, load: Load) -> Result<Value, Failure> {
    let Load { per_second, seconds, warmup } = load;
    let (scenario, out) =
        (dir.join("scenario.toml"), dir.join(format!("{validators}-{per_second}")));
    fs::write(&scenario, include_str!("scenario.toml")).map_err(Failure::failed)?;
    let cost = |name| format!("--set=costs.{name}={}", costs[name].as_f64().unwrap_or_default());
    let mut command = Command::new(program::find(SIMULATOR));
    command.arg("run").arg(&scenario).arg("--out").arg(&out).args(costs::NAMES.map(cost)).args([
        format!("--set=nodes.validators={validators}"),
        format!("--set=load.tps={per_second}"),
        // The simulator checks the scenario after each setting.
        format!("--set=time.warmup={warmup}s"),
        format!("--set=time.duration={seconds}s"),
    ]);
    let ended = command.stdin(Stdio::null()).output().map_err(Failure::failed)?;
    if !ended.status.success() {
        let printed = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
        let cause = format!("{SIMULATOR} ended with {}: {}", ended.status, printed.trim());
        return Err(Failure::failed(cause).next(format!("check {}", out.display())));
    }
    let file = out.join("samples.json");
    let samples = fs::read(&file).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let values = samples.and_then(|all: Value| all.pointer("/samples/0/values").cloned());
    values.ok_or_else(|| Failure::failed(format!("{} has no run", file.display())))
}

fn summarize(validators: u64, light: &Value, overload: Option<&Value>) -> Value {
    let loaded = |name| overload?.get(name)?.as_f64().map(f64::round);
    let rates = loaded("posted_tps").zip(loaded("final_tps"));
    json!({
        "validators": validators,
        "p50_ms": light["finality_p50_ms"], "p99_ms": light["finality_p99_ms"],
        "offered_per_second": loaded("posted_tps"), "loaded_p50_ms": loaded("finality_p50_ms"),
        "final_per_second": rates.map(|(posted, finals)| finals.min(posted)),
        "saturated": rates.map(|(posted, finals)| finals < SATURATED_BELOW * posted),
    })
}

pub(crate) fn text(value: &Value) -> String {
    let mut text = format!(
        "simulated in ten regions, uplinks of 1 Gbit/s; time to final at {} transactions/s\n\
         costs of this machine: {}\n\n \
         validators     p50 ms     p99 ms  offered/s    final/s  at p50 ms\n",
        value["latency_at_per_second"],
        split(&value["costs"], &costs::NAMES),
    );
    let columns = [
        "validators",
        "p50_ms",
        "p99_ms",
        "offered_per_second",
        "final_per_second",
        "loaded_p50_ms",
    ];
    for row in value["committees"].as_array().into_iter().flatten() {
        let figures =
            columns.map(|name| row[name].as_f64().map_or("-".into(), |it| it.to_string()));
        text.extend(figures.map(|figure| format!("{figure:>11}")));
        text.push_str(match row["saturated"].as_bool() {
            Some(true) => "  saturated\n",
            Some(false) => "  lower bound\n",
            None => "  overload needs more --memory\n",
        });
    }
    let omitted = value["omitted"].as_array().into_iter().flatten();
    text.extend(omitted.map(|count| format!("{count} validators need more --memory\n")));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_lowers_the_load_of_large_committees() {
        let rate = |count| OVERLOAD.fit(count, 12 << 30, OVERLOAD_MIN).map(|load| load.per_second);
        assert!(matches!([4, 50, 100].map(rate), [Some(16_000), Some(5_000..7_000), None]));
    }

    #[test]
    fn a_throughput_that_follows_the_load_is_a_lower_bound() {
        for (finals, shown, verdict) in [(700, 700, "saturated"), (1_100, 1_000, "lower bound")] {
            let run = json!({ "posted_tps": 1_000, "final_tps": finals, "finality_p50_ms": 5 });
            let text = text(&json!({ "committees": [summarize(4, &run, Some(&run))] }));
            assert!(text.ends_with(&format!(" {shown}          5  {verdict}\n")), "{text}");
        }
    }
}
