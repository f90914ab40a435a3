//! `weft bench report`: runs all benchmarks that need only this machine and writes a report.
//!
//! ```text
//! DIR/report.json   machine, version and all results
//! DIR/report.txt    the same as text
//! DIR/report.svg    CPU time by stage, with the lower bounds of the same run
//! ```
//! Each benchmark is a separate process, so that none inherits the memory of another.
//!
//! Invariant: results are written after each benchmark, so they survive a failure of the next one.
//!
//! Left out on purpose: `load`, `market` and the kills of `gateway`, which need a running network,
//! or hours.

mod chart;
mod machine;

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use clap::builder::PossibleValuesParser;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use self::machine::Machine;
use crate::{gateway, growth, network, overload, pipeline, signatures, sync};
use weft_cli::{failure::Failure, output::Output, time::now_ms};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// New folder for the report [default: weft-report-TIME]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Run for two minutes only; the results are rough
    #[arg(long)]
    short: bool,
    /// Run only these benchmarks
    #[arg(
        long,
        value_name = "BENCH,BENCH..",
        value_delimiter = ',',
        value_parser = PossibleValuesParser::new(BENCHES.map(|bench| bench.name)),
    )]
    only: Vec<String>,
}

/// A benchmark of the report.
struct Bench {
    name: &'static str,
    /// Arguments for a short run.
    short: &'static [&'static str],
    text: fn(&Value) -> String,
}

const BENCHES: [Bench; 7] = [
    Bench { name: "signatures", short: &["--rounds", "3"], text: signatures::text },
    Bench { name: "pipeline", short: &["--count", "5000", "--rounds", "1"], text: pipeline::text },
    Bench { name: "network", short: &["--count", "4000", "--seconds", "3"], text: network::text },
    Bench { name: "overload", short: &["--count", "4000", "--seconds", "5"], text: overload::text },
    Bench { name: "growth", short: &["--sizes", "5000"], text: growth::text },
    Bench { name: "sync", short: &["--count", "5000", "--busy-seconds", "1"], text: sync::text },
    Bench { name: "gateway", short: &["--seconds", "3"], text: gateway::text },
];

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let dir = args.dir.unwrap_or_else(|| format!("weft-report-{}", now_ms()).into());
    let failed = |error| Failure::failed(format!("cannot create {}: {error}", dir.display()));
    fs::create_dir(&dir).map_err(failed)?;
    let mut report = Report { machine: Machine::look()?, is_short: args.short, parts: Vec::new() };
    let is_asked =
        |bench: &&Bench| args.only.is_empty() || args.only.iter().any(|asked| asked == bench.name);
    for bench in BENCHES.iter().filter(is_asked) {
        output.note(&format!("# weft bench {}", bench.name));
        let args = if args.short { bench.short } else { &[] };
        let values = spawn_blocking(move || measure(bench.name, args)).await;
        report.parts.push((bench, values.map_err(Failure::failed)??));
        report.write(&dir)?;
    }
    let shown = ["report.txt", "report.json", "report.svg"].map(|name| dir.join(name));
    let value = json!({ "event": "report", "files": shown });
    output.show(&value, || report.text())
}

/// Runs a benchmark and returns its results.
fn measure(name: &str, args: &[&str]) -> Result<Vec<Value>, Failure> {
    let mode: &[&str] = if name == "gateway" { &["--throughput"] } else { &[] };
    let args = [mode, args].concat();
    let failed = |what: &str| {
        let command = format!("weft bench {name} {}", args.join(" "));
        Failure::failed(format!("weft bench {name} {what}")).next(format!("run {command}"))
    };
    let program = std::env::current_exe().map_err(Failure::failed)?;
    let mut command = Command::new(program);
    command.args(["--json", name]).args(&args).stdin(Stdio::null());
    let ended = command.stderr(Stdio::inherit()).output().map_err(Failure::failed)?;
    if !ended.status.success() {
        return Err(failed(&format!("ended with {}", ended.status)));
    }
    let lines = String::from_utf8_lossy(&ended.stdout);
    let values: Result<Vec<Value>, _> = lines.lines().map(serde_json::from_str).collect();
    values.map_err(|error| failed(&format!("printed invalid JSON: {error}")))
}

struct Report {
    machine: Machine,
    is_short: bool,
    parts: Vec<(&'static Bench, Vec<Value>)>,
}

impl Report {
    fn write(&self, dir: &Path) -> Result<(), Failure> {
        let values: Vec<&Value> = self.parts.iter().flat_map(|(_, values)| values).collect();
        let picture = chart::svg(&chart::rows(&values)).map_err(Failure::failed)?;
        let value = json!({
            "weft": env!("CARGO_PKG_VERSION"), "machine": self.machine, "short": self.is_short,
            "benches": values,
        });
        let value = serde_json::to_string_pretty(&value).map_err(Failure::failed)?;
        let files =
            [("report.json", value + "\n"), ("report.txt", self.text()), ("report.svg", picture)];
        for (name, text) in files {
            let file = dir.join(name);
            let failed =
                |error| Failure::failed(format!("cannot write {}: {error}", file.display()));
            fs::write(&file, text).map_err(failed)?;
        }
        Ok(())
    }

    fn text(&self) -> String {
        let mut text = format!("weft {}\n{}\n", env!("CARGO_PKG_VERSION"), self.machine);
        if self.is_short {
            text.push_str("Short run: the results are rough.\n");
        }
        for (bench, values) in &self.parts {
            text.push_str(&format!("\n# weft bench {}\n", bench.name));
            for value in values {
                text.push_str(&format!("\n{}", (bench.text)(value)));
            }
        }
        text
    }
}
