//! `weft bench calibrate`: runs the same shapes on real validators and in the simulator, and
//! compares the median times to final, or the rates of overloaded shapes.
//!
//! All real runs come first, each on a new network, so the simulator takes no CPU time from them.
//!
//! A file can keep the real results for later comparisons.
//!
//! Invariant: a result is reused only for exactly the shape and the setup that gave the result.

mod shapes;
mod verdict;

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::task::block_in_place;
use weft_cli::failure::Failure;
use weft_cli::output::Output;
use weft_core::epoch::PROTOCOL_NEWEST;

use self::shapes::{Setup, Shape, Table};
use self::verdict::{Comparison, Row, Verdict, invalidity};
use crate::process::{FolderArgs, require};
use crate::simulator::{SIMULATOR, Simulation, costs};
use crate::wide_area::{self, Measurement};

/// Readings that measure the costs of a node. Few, because the links decide the medians.
const COST_READINGS: usize = 5_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Compare only these shapes, or the groups fit, check and overloaded [default: all]
    #[arg(long, value_name = "NAME,NAME..", value_delimiter = ',')]
    only: Vec<String>,
    /// Write the results of the real validators to this file
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Use the real results in this file; with --save, missing and invalid ones are measured again
    #[arg(long, value_name = "FILE")]
    measured: Option<PathBuf>,
    /// Override a parameter of the simulator, such as net.window=false
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let Table { setup, shapes } = Table::shipped();
    let shapes = select(shapes, &args.only)?;
    let known = args.measured.as_deref().map(|path| Recording::load(path, setup)).transpose()?;
    require(SIMULATOR)?;
    let folder = args.folder.create("calibrate")?;
    let simulation = |shape: &Shape, name: &str, settings: &[String], costs: &Value| Simulation {
        scenario: include_str!("scenario.toml"),
        settings: [&costs::settings(costs)[..], settings, &args.set].concat(),
        dir: folder.path().join(&shape.name).join(name),
    };
    // A wrong setting must not show only after the minutes of the real runs.
    let checked = shapes.iter().try_for_each(|shape| {
        simulation(shape, "simulated", &shape.settings(setup), &Value::Null).check()
    });
    checked.inspect_err(|_| folder.remove_if_temporary())?;

    let recording = record(&args, setup, &shapes, known, folder.path(), output).await?;
    let mut rows = Vec::new();
    for shape in &shapes {
        let real = recording.get(shape).ok_or_else(|| {
            Failure::usage(format!("the file of --measured has no run of the shape {}", shape.name))
                .next("add --save FILE to measure the missing shapes, or select others with --only")
        })?;
        output.note(&format!("simulating the shape {}", shape.name));
        let simulate = |name, settings: Vec<String>| {
            let simulation = simulation(shape, name, &settings, &recording.costs);
            block_in_place(|| simulation.run(u64::MAX)).map(Option::unwrap_or_default)
        };
        let samples = simulate("simulated", shape.settings(setup))?;
        let saturated = match shape.throughput_settings() {
            Some(settings) => simulate("throughput", settings)?,
            None => Vec::new(),
        };
        rows.push(Row::new(shape, real, &samples, &saturated));
    }
    let comparison = Comparison { rows, set: args.set };
    output.show(&comparison.value(), || comparison.text())?;
    let step = match comparison.verdict() {
        Verdict::Agree => {
            folder.remove_if_temporary();
            return Ok(());
        }
        Verdict::Differ => format!("see the simulator's reports in {}", folder.path().display()),
        Verdict::Invalid => "measure again with release programs on an idle machine".to_owned(),
    };
    Err(Failure::failed(comparison.caption()).next(step))
}

#[derive(Serialize, Deserialize)]
struct Entry {
    shape: Shape,
    real: Measurement,
}

#[derive(Serialize, Deserialize)]
struct Recording {
    protocol: u16,
    setup: Setup,
    /// Costs of a node on the machine of the runs.
    costs: Value,
    runs: Vec<Entry>,
}

impl Recording {
    const fn new(setup: Setup, costs: Value) -> Self {
        Self { protocol: PROTOCOL_NEWEST, setup, costs, runs: Vec::new() }
    }

    fn load(path: &Path, setup: Setup) -> Result<Self, Failure> {
        let refuse = |cause: String| {
            Failure::usage(format!("cannot use {}: {cause}", path.display()))
                .next("write a new file with `weft bench calibrate --save FILE`")
        };
        let bytes = fs::read(path).map_err(|error| refuse(error.to_string()))?;
        let found: Self =
            serde_json::from_slice(&bytes).map_err(|error| refuse(error.to_string()))?;
        if (found.protocol, found.setup) != (PROTOCOL_NEWEST, setup) {
            return Err(refuse("its runs had another protocol or setup".into()));
        }
        match costs::NAMES.iter().find(|name| !found.costs.get(name).is_some_and(Value::is_number))
        {
            Some(name) => Err(refuse(format!("the cost {name} is missing"))),
            None => Ok(found),
        }
    }

    fn save(&self, path: &Path) -> Result<(), Failure> {
        let text = serde_json::to_string_pretty(self).map_err(Failure::failed)? + "\n";
        fs::write(path, text).map_err(|error| {
            Failure::failed(format!("cannot write {}: {error}", path.display()))
                .next("pass a file in a writable folder to --save")
        })
    }

    fn get(&self, shape: &Shape) -> Option<&Measurement> {
        self.runs.iter().find(|run| run.shape == *shape).map(|run| &run.real)
    }

    /// Replaces an earlier result with the name of `shape`.
    fn insert(&mut self, shape: &Shape, real: Measurement) {
        self.runs.retain(|run| run.shape.name != shape.name);
        self.runs.push(Entry { shape: shape.clone(), real });
    }
}

/// The shapes with one of these names or roles; all shapes without any.
fn select(mut shapes: Vec<Shape>, only: &[String]) -> Result<Vec<Shape>, Failure> {
    let matches = |shape: &Shape, name: &String| {
        shape.name == *name
            || shape.role.name() == name
            || name == "overloaded" && shape.overload.is_some()
    };
    if let Some(name) = only.iter().find(|name| !shapes.iter().any(|shape| matches(shape, name))) {
        let names = Vec::from_iter(shapes.iter().map(|shape| shape.name.as_str())).join(", ");
        return Err(Failure::usage(format!("unknown shape {name:?}"))
            .next(format!("pass fit, check, overloaded, or some of {names}")));
    }
    shapes.retain(|shape| only.is_empty() || only.iter().any(|name| matches(shape, name)));
    Ok(shapes)
}

/// Completes the `known` results by real runs, and saves them after each run.
async fn record(
    args: &Args,
    setup: Setup,
    shapes: &[Shape],
    known: Option<Recording>,
    dir: &Path,
    output: Output,
) -> Result<Recording, Failure> {
    let mut recording = match known {
        Some(known) if args.save.is_none() => return Ok(known),
        Some(known) => known,
        None => Recording::new(setup, costs::measure(dir, COST_READINGS, 1, output).await?),
    };
    let save = |recording: &Recording| args.save.as_ref().map_or(Ok(()), |it| recording.save(it));
    save(&recording)?;
    for shape in shapes {
        if recording.get(shape).is_some_and(|real| invalidity(shape, real).is_none()) {
            continue;
        }
        output.note(&format!("measuring the shape {}: {}", shape.name, shape.describe()));
        let dir = dir.join(&shape.name).join("real");
        recording.insert(shape, wide_area::measure(&dir, &shape.plan(setup), output).await?);
        save(&recording)?;
    }
    Ok(recording)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calibrate::shapes::Table;

    #[test]
    fn a_file_returns_a_result_only_for_the_same_shape_and_protocol() {
        let Table { setup, mut shapes } = Table::shipped();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("real.json");
        let mut recording =
            Recording::new(setup, costs::NAMES.map(|it| (it, 1)).into_iter().collect());
        let real = Measurement { p50_ms: 260.5, ..Measurement::default() };
        recording.insert(&shapes[2], Measurement::default());
        recording.insert(&shapes[2], real.clone());
        recording.save(&path).unwrap();
        let loaded = Recording::load(&path, setup).unwrap();
        assert_eq!(loaded.get(&shapes[2]), Some(&real));
        shapes[2].rate += 1;
        assert!(shapes.iter().all(|shape| loaded.get(shape).is_none()));
        Recording { protocol: 1, ..loaded }.save(&path).unwrap();
        assert!(Recording::load(&path, setup).err().unwrap().cause().contains("another protocol"));
    }
}
