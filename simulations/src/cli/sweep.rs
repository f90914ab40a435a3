//! `sweep`: runs a scenario over a parameter grid, as a whole or in shards.

use std::path::PathBuf;

use crate::{
    cli::{
        execute::{Order, execute},
        exit::Failure,
        run::{Change, folder},
    },
    scenario::{
        added,
        config::{Engine, FigureSpec, Scenario, View},
        heading, overrides,
        plan::{Plan, Shard},
        read,
    },
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Scenario file, or the name of a shipped scenario
    scenario: String,
    /// Values of a parameter, as nodes=4,10,20; repeatable, every combination is run
    #[arg(long, value_name = "PATH=VALUES")]
    grid: Vec<String>,
    #[command(flatten)]
    change: Change,
    /// Run one shard, as 0/4 for the first of four; `merge` combines them
    #[arg(long)]
    shard: Option<Shard>,
    /// Output folder [default: out/NAME]
    #[arg(long)]
    out: Option<PathBuf>,
}

pub(super) fn run(args: &Args) -> Result<(), Failure> {
    let before = args.change.apply(&read::open(&args.scenario)?)?;
    let mut scenario = before.clone();
    if !args.grid.is_empty() {
        scenario.retain_swept(|path, values| added::is_path(path) && values.len() == 1);
    }
    let full = |path: &str| overrides::resolve(&before, path).map_err(Failure::usage);
    let sets = args.change.sets()?;
    let mut given = sets.iter().map(|(path, _)| full(path)).collect::<Result<Vec<_>, _>>()?;
    for grid in &args.grid {
        let wrong = || Failure::usage(format!("--grid {grid}: write PATH=VALUE,VALUE"));
        let (path, values) = grid.split_once('=').ok_or_else(wrong)?;
        let path = full(path)?;
        if given.contains(&path) {
            let text = format!("--grid {grid} replaces another value of {path}; give it once");
            return Err(Failure::usage(text));
        }
        given.push(path.clone());
        scenario.sweep.insert(path, grid_values(values));
    }
    if !args.grid.is_empty() {
        heading::cite_changes(&mut scenario, given.iter());
        redraw(&mut scenario);
        overrides::narrow(&before, &mut scenario);
    }
    let out = folder(args.out.as_ref(), &scenario);
    let plan = Plan::new(scenario)?;
    execute(&plan, Order { out: &out, shard: args.shard.unwrap_or(Shard::WHOLE), twice: false })
}

/// The values of `--grid`. A comma within a range, as in `[10,40],[50,80]`, separates no values.
fn grid_values(text: &str) -> Vec<toml::Value> {
    match overrides::value(&format!("[{text}]")) {
        toml::Value::Array(values) => values,
        _ => text.split(',').map(overrides::value).collect(),
    }
}

/// Replaces plots over parameters that are no longer swept.
fn redraw(scenario: &mut Scenario) {
    let swept: Vec<String> = scenario.swept().map(|(path, _)| path.clone()).collect();
    let is_number = |value: &toml::Value| value.is_integer() || value.is_float();
    let is_axis = |values: &[toml::Value]| values.iter().all(is_number);
    let axes = scenario.swept().filter(|(_, values)| is_axis(values));
    let x = axes.min_by_key(|(_, values)| values.len() == 1).map(|(path, _)| path.clone());
    let is_kept = |spec: &FigureSpec| spec.view != View::Sweep || swept.contains(&spec.x);
    scenario.figures.retain(|spec| is_kept(spec) && !spec.id.starts_with("grid-"));
    let Some(x) = x else { return };
    let drawn: &[(&str, &[&str])] = match scenario.scenario.engine {
        Engine::Node if scenario.fleet().is_some() => &[
            ("use", &["cpu_use", "link_use", "disk_use", "gateway_use"]),
            ("latency", &["reading_p50_ms", "reading_p99_ms"]),
        ],
        Engine::Node => &[
            ("rate", &["offered_tps", "final_tps"]),
            ("latency", &["finality_p50_ms", "finality_p99_ms"]),
        ],
        Engine::Tangle => &[("tips", &["tips"]), ("orphan-rate", &["orphans"])],
    };
    for (name, y) in drawn {
        scenario.figures.push(FigureSpec {
            id: format!("grid-{name}"),
            title: format!("{} over {x}", name.replace('-', " ")),
            x: x.clone(),
            y: y.iter().map(|&name| name.to_owned()).collect(),
            ..FigureSpec::default()
        });
    }
}
