//! `weft bench report`: runs all benchmarks that need only this machine and writes a report.
//!
//! ```text
//! DIR/report.json   machine, version and all results
//! DIR/report.txt    the same as text
//! DIR/report.svg    CPU time by stage, with the lower bounds of the same run
//! ```
//! Each benchmark is a separate process, so that none inherits the memory of another.
//!
//! Invariant: results are written after each benchmark, and a failed benchmark stops no other one.
//!
//! Left out on purpose: `load`, `market` and the kills of `gateway`, which need a running network,
//! or hours, and `calibrate`, which checks the simulator and measures no performance.

mod chart;
mod list;
mod machine;

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Instant,
};

use clap::builder::PossibleValuesParser;
use serde_json::{Value, json};
use tokio::task::block_in_place;

use self::{
    list::{BENCHES, Bench},
    machine::Machine,
};
use crate::process::require;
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
        value_parser = PossibleValuesParser::new(BENCHES.iter().map(|bench| bench.name)),
    )]
    only: Vec<String>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let dir = args.dir.unwrap_or_else(|| format!("weft-report-{}", now_ms()).into());
    let failed = |error| Failure::failed(format!("cannot create {}: {error}", dir.display()));
    fs::create_dir(&dir).map_err(failed)?;
    let mut report = Report { machine: Machine::look()?, is_short: args.short, parts: Vec::new() };
    let is_named = |bench: &Bench| args.only.iter().any(|name| name == bench.name);
    let is_default = |bench: &Bench| args.only.is_empty() && !(args.short && bench.is_extra);
    let mut result = Ok(());
    for bench in BENCHES.iter().filter(|bench| is_named(bench) || is_default(bench)) {
        output.note(&format!("# weft bench {}", bench.name));
        let arguments = if args.short { bench.short } else { bench.full };
        let start = Instant::now();
        let measured = match bench.needs.map(require) {
            Some(Err(missing)) if !is_named(bench) => Err(missing.cause().to_owned()),
            _ => block_in_place(|| measure(bench.name, arguments)).map_err(|failure| {
                let cause = failure.cause().to_owned();
                result = Err(failure);
                cause
            }),
        };
        report.parts.push(Part { bench, arguments, seconds: start.elapsed().as_secs(), measured });
        report.write(&dir)?;
    }
    result?;
    let shown = ["report.txt", "report.json", "report.svg"].map(|name| dir.join(name));
    let value = json!({ "event": "report", "files": shown });
    output.show(&value, || report.text())
}

/// Runs a benchmark and returns its results.
fn measure(name: &str, args: &str) -> Result<Vec<Value>, Failure> {
    let failed = |what: &str| {
        let command = format!("weft bench {name} {args}");
        Failure::failed(format!("weft bench {name} {what}")).next(format!("run {command}"))
    };
    let program = std::env::current_exe().map_err(Failure::failed)?;
    let mut command = Command::new(program);
    command.args(["--json", name]).args(args.split_whitespace()).stdin(Stdio::null());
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
    parts: Vec<Part>,
}

/// One run of a benchmark.
struct Part {
    bench: &'static Bench,
    arguments: &'static str,
    seconds: u64,
    /// The results, or the reason for their absence.
    measured: Result<Vec<Value>, String>,
}

impl Report {
    fn write(&self, dir: &Path) -> Result<(), Failure> {
        let values: Vec<&Value> =
            self.parts.iter().flat_map(|part| &part.measured).flatten().collect();
        let runs = self.parts.iter().map(|Part { bench, arguments, seconds, measured }| {
            let name = bench.name;
            let error = measured.as_ref().err();
            json!({ "name": name, "arguments": arguments, "seconds": seconds, "error": error })
        });
        let picture = chart::svg(&chart::rows(&values)).map_err(Failure::failed)?;
        let value = json!({
            "weft": env!("CARGO_PKG_VERSION"), "machine": self.machine, "short": self.is_short,
            "benches": values, "runs": Vec::from_iter(runs),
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
        for Part { bench, arguments, seconds, measured } in &self.parts {
            let arguments = if arguments.is_empty() { "the defaults" } else { arguments };
            text.push_str(&format!(
                "\n# weft bench {}\n{seconds} s with {arguments}\n",
                bench.name
            ));
            let results = match measured {
                Ok(values) => values.iter().map(bench.text).collect(),
                Err(cause) => vec![format!("not measured: {cause}")],
            };
            text.extend(results.iter().map(|result| format!("\n{}\n", result.trim_end())));
        }
        text
    }
}
