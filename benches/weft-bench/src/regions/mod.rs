//! `weft bench regions`: simulates committees in ten regions, with the costs of this machine.
//!
//! Each committee has one run at a low rate for the latency, and a search for its saturation.
//! The simulator keeps the stores of all nodes in memory, which limits the load of a large
//! committee.
//!
//! Invariant: only a steady throughput below the offered load is reported as the saturation.
//!
//! The search raises the load until the committee lags, and
//! lengthens that run until the throughput is steady.
//!
//! The admission window opens slowly in a large committee, so a short run can lag far below the
//! saturation.

use std::path::Path;

use clap::value_parser;
use serde_json::{Value, json};
use tokio::task::block_in_place;
use weft_cli::failure::Failure;
use weft_cli::output::Output;

use crate::process::{FolderArgs, require};
use crate::simulator::{SIMULATOR, Sample, Simulation, costs};
use crate::stats::split;

const LIGHT: Load = Load { per_second: 200, seconds: 4 };

/// Readings and rounds that measure the costs of a node.
const COST_READINGS: usize = 20_000;
const COST_ROUNDS: u8 = 3;

/// Offered transactions per second. The last rate is a third above the default admission limit.
const RATES: [u32; 3] = [1_000, 4_000, 16_000];

/// Durations of the runs at one rate, in seconds. Multiples of 4, so that quarters are whole.
const DURATIONS: [u32; 3] = [12, 24, 48];

/// A committee lags if less than this part of the posted transactions becomes final.
const LAGS_BELOW: f64 = 0.9;

/// A throughput is steady if the lower of its two halves reaches this part of the higher one.
const STEADY_FROM: f64 = 0.9;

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
    let costs = costs::measure(folder.path(), COST_READINGS, COST_ROUNDS, output).await?;
    let mut committees = Vec::new();
    let mut omitted = Vec::new();
    for validators in args.validators {
        let run = |load: Load| {
            let Load { per_second, seconds } = load;
            output.note(&format!(
                "simulating {validators} validators at {per_second} transactions/s for {seconds} s"
            ));
            block_in_place(|| simulate(folder.path(), &costs, validators, load, memory))
        };
        let Some(light) = run(LIGHT)? else {
            omitted.push(validators);
            continue;
        };
        let committee = summarize(validators, &light, saturate(run)?.as_ref());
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

/// Runs the simulator in `dir`. Returns `None` if the run needs more than `memory` bytes.
fn simulate(
    dir: &Path,
    costs: &Value,
    validators: u64,
    load: Load,
    memory: u64,
) -> Result<Option<Run>, Failure> {
    let Load { per_second, seconds } = load;
    let mut settings = Vec::from(costs::settings(costs));
    settings.extend([
        format!("nodes.validators={validators}"),
        format!("load.tps={per_second}"),
        format!("time.warmup={}s", load.warmup()),
        format!("time.duration={seconds}s"),
    ]);
    let dir = dir.join(format!("{validators}-{per_second}-{seconds}"));
    let simulation = Simulation { scenario: include_str!("scenario.toml"), settings, dir };
    let Some(samples) = simulation.run(memory)? else { return Ok(None) };
    let sample = samples.first().filter(|sample| sample.has_passed());
    let run = sample.and_then(|sample| Run::read(load, sample));
    run.map(Some).ok_or_else(|| simulation.failure("did not make all accepted transactions final"))
}

fn summarize(validators: u64, light: &Run, loaded: Option<&Run>) -> Value {
    json!({
        "validators": validators, "latency_posted_per_second": light.posted_per_second.round(),
        "p50_ms": light.p50_ms, "p99_ms": light.p99_ms,
        "offered_per_second": loaded.map(|run| run.posted_per_second.round()),
        "loaded_p50_ms": loaded.and_then(|run| run.p50_ms).map(f64::round),
        "final_per_second": loaded.map(|run| run.final_per_second().round()),
        "loaded_seconds": loaded.map(|run| run.load.seconds),
        "steady": loaded.map(Run::is_steady),
        "saturated": loaded.map(|run| run.lags() && run.is_steady()),
    })
}

pub(crate) fn text(value: &Value) -> String {
    let columns = [
        ("validators", "validators"),
        ("posted/s", "latency_posted_per_second"),
        ("p50 ms", "p50_ms"),
        ("p99 ms", "p99_ms"),
        ("offered/s", "offered_per_second"),
        ("for s", "loaded_seconds"),
        ("final/s", "final_per_second"),
        ("at p50 ms", "loaded_p50_ms"),
    ];
    let mut text = format!(
        "simulated in ten regions, uplinks of 1 Gbit/s; the second half of each run counts\n\
         costs of this machine: {}\n\n{}\n",
        split(&value["costs"], &costs::NAMES),
        columns.map(|(heading, _)| format!("{heading:>11}")).concat(),
    );
    for row in value["committees"].as_array().into_iter().flatten() {
        let figures =
            columns.map(|(_, name)| row[name].as_f64().map_or("-".into(), |it| it.to_string()));
        text.extend(figures.map(|figure| format!("{figure:>11}")));
        text.push_str(match (row["saturated"].as_bool(), row["steady"].as_bool()) {
            (None, _) => "  overload needs more --memory\n",
            (Some(true), _) => "  saturated\n",
            (_, Some(true)) => "  lower bound\n",
            _ => "  lower bound, not steady\n",
        });
    }
    let omitted = value["omitted"].as_array().into_iter().flatten();
    text.extend(omitted.map(|count| format!("{count} validators need more --memory\n")));
    text
}

/// Load of one run.
#[derive(Clone, Copy, Debug)]
struct Load {
    per_second: u32,
    seconds: u32,
}

impl Load {
    /// Initial part that is not measured, in seconds.
    const fn warmup(self) -> u32 {
        self.seconds / 2
    }
}

/// Figures of one run after its warm-up.
#[derive(Clone, Copy, Debug)]
struct Run {
    load: Load,
    posted_per_second: f64,
    /// Final transactions per second in the first and the second half of the measured time.
    halves: [f64; 2],
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
}

impl Run {
    fn read(load: Load, sample: &Sample) -> Option<Self> {
        let measured = sample.series.get("finality_rate")?.get(load.warmup() as usize..)?;
        let mean = |half: &[[f64; 2]]| {
            half.iter().map(|[_, rate]| rate).sum::<f64>() / half.len().max(1) as f64
        };
        Some(Self {
            load,
            posted_per_second: sample.value("posted_tps")?,
            halves: <[_; 2]>::from(measured.split_at(measured.len() / 2)).map(mean),
            p50_ms: sample.value("finality_p50_ms"),
            p99_ms: sample.value("finality_p99_ms"),
        })
    }

    /// Leaves out what a committee catches up from the warm-up.
    fn final_per_second(&self) -> f64 {
        let [first, second] = self.halves;
        first.midpoint(second).min(self.posted_per_second)
    }

    fn lags(&self) -> bool {
        self.final_per_second() < LAGS_BELOW * self.posted_per_second
    }

    fn is_steady(&self) -> bool {
        let [first, second] = self.halves;
        first.min(second) > STEADY_FROM * first.max(second)
    }
}

/// Returns the first run that lags, or else the highest load that fits into the memory. `simulate`
/// returns `None` for a load that does not fit.
fn saturate(
    simulate: impl Fn(Load) -> Result<Option<Run>, Failure>,
) -> Result<Option<Run>, Failure> {
    let mut highest = None;
    for per_second in RATES {
        match run_until_steady(&simulate, per_second)? {
            Some(run) if run.lags() => return Ok(Some(run)),
            Some(run) => highest = Some(run),
            None => return Ok(run_until_steady(&simulate, per_second / 2)?.or(highest)),
        }
    }
    Ok(highest)
}

/// Lengthens a run while it lags and is not steady.
fn run_until_steady(
    simulate: &impl Fn(Load) -> Result<Option<Run>, Failure>,
    per_second: u32,
) -> Result<Option<Run>, Failure> {
    let mut longest = None;
    for seconds in DURATIONS {
        let Some(run) = simulate(Load { per_second, seconds })? else { break };
        longest = Some(run);
        if !run.lags() || run.is_steady() {
            break;
        }
    }
    Ok(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_steady_throughput_below_the_load_is_the_saturation() {
        for (halves, shown, verdict) in [
            ([690.0, 710.0], 700, "saturated"),
            ([1_100.0, 1_100.0], 1_000, "lower bound"),
            ([500.0, 900.0], 700, "lower bound, not steady"),
        ] {
            let (p50_ms, p99_ms) = (Some(5.0), None);
            let run = Run { load: LIGHT, posted_per_second: 1e3, halves, p50_ms, p99_ms };
            let text = text(&json!({ "committees": [summarize(4, &run, Some(&run))] }));
            assert!(text.ends_with(&format!(" {shown}          5  {verdict}\n")), "{text}");
        }
    }

    /// Searches a committee whose throughput grows by `growth` per second up to `capacity`, in a
    /// simulator that holds `room` transactions. Returns rate, duration and throughput.
    fn search(capacity: u32, growth: u32, room: u32) -> Option<(u32, u32, String)> {
        let simulate = |load: Load| {
            let rate = |second: u32| capacity.min(load.per_second).min(growth * second).into();
            let rates = (0..load.seconds).map(|second| [second.into(), rate(second)]).collect();
            let sample = Sample {
                values: [("posted_tps".into(), load.per_second.into())].into(),
                series: [("finality_rate".into(), rates)].into(),
                ..Sample::default()
            };
            Ok(Run::read(load, &sample).filter(|_| load.per_second * load.seconds <= room))
        };
        let run = saturate(simulate).unwrap()?;
        let verdict = if run.is_steady() { "steady" } else { "rising" };
        let found = format!("{} {verdict}", run.final_per_second());
        Some((run.load.per_second, run.load.seconds, found))
    }

    #[test]
    fn a_slow_start_is_not_taken_for_the_saturation() {
        assert_eq!(search(6_000, 6_000, u32::MAX), Some((16_000, 12, "6000 steady".into())));
        assert_eq!(search(6_000, 250, u32::MAX), Some((16_000, 48, "6000 steady".into())));
        assert_eq!(search(3_000, 3_000, u32::MAX), Some((4_000, 12, "3000 steady".into())));
    }

    #[test]
    fn memory_limits_the_load_and_the_duration() {
        assert_eq!(search(9_000, 9_000, 100_000), Some((8_000, 12, "8000 steady".into())));
        assert_eq!(search(9_000, 9_000, 50_000), Some((4_000, 12, "4000 steady".into())));
        assert_eq!(search(9_000, 250, 50_000), Some((4_000, 12, "2125 rising".into())));
        assert_eq!(search(9_000, 9_000, 5_000), None);
    }
}
