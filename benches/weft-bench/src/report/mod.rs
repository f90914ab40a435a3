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
//! Left out on purpose: `load` and `market`, which need a running network, and `calibrate`, which
//! checks the simulator and measures no performance.

mod chart;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{fmt, fs};

use clap::builder::PossibleValuesParser;
use serde::Serialize;
use serde_json::{Value, json};
use sysinfo::{CpuRefreshKind, MemoryRefreshKind, System};
use tokio::task::block_in_place;
use weft_cli::failure::Failure;
use weft_cli::output::Output;
use weft_cli::time::now_ms;

use crate::payments::{chunks, transfers};
use crate::process::require;
use crate::simulator::SIMULATOR;
use crate::{
    epochs, export, gateway, growth, handshake, network, overload, pipeline, regions, signatures,
    sync, usage, wide_area,
};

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

/// A benchmark of the report.
struct Bench {
    name: &'static str,
    /// Arguments of a full run and of a short one, separated by spaces.
    full: &'static str,
    short: &'static str,
    text: fn(&Value) -> String,
    /// Whether a short report omits the benchmark, unless `--only` names the benchmark.
    is_extra: bool,
    /// A further program that the benchmark runs.
    needs: Option<&'static str>,
}

const BENCHES: &[Bench] = &[
    basic("signatures", ["", "--rounds 3"], signatures::text),
    basic("pipeline", ["", "--count 5000 --rounds 1"], pipeline::text),
    basic("network", ["--seconds 10", "--count 4000 --seconds 3"], network::text),
    extra("transfers", ["", "--accounts 1000 --count 4000"], transfers::text),
    extra("chunks", ["", "--buyers 1,100 --chunks 200"], chunks::text),
    extra("wide-area", ["", "--seconds 3"], wide_area::text),
    basic("overload", ["--seconds 30", "--count 4000 --seconds 5"], overload::text),
    basic("growth", ["--sizes 10000,100000,1000000", "--sizes 5000"], growth::text),
    basic("sync", ["", "--count 5000 --busy-seconds 1"], sync::text),
    extra("committee", ["--changes 20", "--changes 2 --rate 50"], epochs::changes_text),
    basic("gateway", ["", "--seconds 3"], gateway::text),
    extra("devices", ["", "--sessions 5 --disables 5 --seconds 2"], gateway::disable::text),
    extra("handshake", ["", "--rounds 3"], handshake::text),
    extra("export", ["", "--readings 20000"], export::text).with("weft-data"),
    extra("regions", ["", "--validators 4 --memory 256"], regions::text).with(SIMULATOR),
];

impl Bench {
    const fn with(self, program: &'static str) -> Self {
        Self { needs: Some(program), ..self }
    }
}

/// Processor, memory and operating system.
#[derive(Debug, Serialize)]
struct Machine {
    processor: String,
    cores: usize,
    memory_mib: u64,
    system: String,
}

impl Machine {
    /// Describes this machine.
    fn look() -> Result<Self, Failure> {
        let mut system = System::new().map_err(Failure::failed)?;
        system.refresh_cpu_list(CpuRefreshKind::nothing());
        system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
        let brand = system.cpus().first().map(|cpu| cpu.brand().trim().to_owned());
        Ok(Self {
            processor: brand.filter(|brand| !brand.is_empty()).unwrap_or_else(|| "unknown".into()),
            cores: usage::cores(),
            memory_mib: system.total_memory() >> 20,
            system: System::long_os_version().unwrap_or_else(|_| "unknown".into()),
        })
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { processor, cores, memory_mib, system } = self;
        write!(f, "{processor}, {cores} cores, {memory_mib} MiB, {system}")
    }
}

const fn basic(name: &'static str, args: [&'static str; 2], text: fn(&Value) -> String) -> Bench {
    let [full, short] = args;
    Bench { name, full, short, text, is_extra: false, needs: None }
}

const fn extra(name: &'static str, args: [&'static str; 2], text: fn(&Value) -> String) -> Bench {
    Bench { is_extra: true, ..basic(name, args, text) }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn each_benchmark_accepts_its_arguments() {
        for Bench { name, full, short, .. } in BENCHES {
            for args in [full, short] {
                let line = format!("weft-bench {name} {args}");
                crate::Args::try_parse_from(line.split_whitespace()).expect(&line);
            }
        }
    }
}
