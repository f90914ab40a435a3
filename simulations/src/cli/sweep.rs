//! `sweep`: runs a scenario over a parameter grid, as a whole or in shards.

use std::path::PathBuf;

use crate::{
    cli::{
        execute::{Order, execute},
        exit::Failure,
        run::{Change, folder},
    },
    scenario::{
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
        scenario = without_sweep(&before)?;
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

/// `scenario` without its sweep. A parameter that is swept over one value keeps that value: the
/// result folders of 0.4.0 state `load.saturate` and others only in this way.
fn without_sweep(scenario: &Scenario) -> Result<Scenario, Failure> {
    let mut constants = Vec::new();
    for (path, values) in &scenario.sweep {
        if let [value] = values.as_slice() {
            constants.push((path.clone(), value.clone()));
        }
    }
    let mut scenario = overrides::set_all(scenario, &constants)?;
    scenario.sweep.clear();
    Ok(scenario)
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
    let swept: Vec<String> = scenario.sweep.keys().cloned().collect();
    let is_number = |value: &toml::Value| value.is_integer() || value.is_float();
    let is_axis = |values: &[toml::Value]| values.iter().all(is_number);
    let axes = scenario.sweep.iter().filter(|(_, values)| is_axis(values));
    let x = axes.min_by_key(|(_, values)| values.len() == 1).map(|(path, _)| path.clone());
    let is_kept = |spec: &FigureSpec| spec.view != View::Sweep || swept.contains(&spec.x);
    scenario.figures.retain(|spec| is_kept(spec) && !spec.id.starts_with("grid-"));
    let Some(x) = x else { return };
    let drawn: &[(&str, &[&str])] = match scenario.scenario.engine {
        Engine::Node if scenario.fleet.is_some() => &[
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

#[cfg(test)]
mod tests {
    use super::*;

    /// A `config.toml` of 0.4.0, without the values that are defaults.
    const STORED: &str = r#"
[scenario]
name = "stored"

[net]
loss = 0.01

[sweep]
"load.saturate" = [true]
"net.link_bytes_per_ms" = [250]
"net.loss_burst" = [4]
"net.queue_ms" = [50]
"net.window" = [false]
"net.window_budget_bytes" = [0]
"nodes.protocol" = [2]
"nodes.validators" = [4, 7]
"#;

    #[test]
    fn a_result_folder_of_0_4_0_keeps_its_points_and_parameters() {
        let stored = read::parse("config.toml", STORED).unwrap();
        let tables = "[scenario]\nname = 'stored'\n[load]\nsaturate = true\n\
                      [nodes]\nprotocol = 2\n[net]\nloss = 0.01\nlink_bytes_per_ms = 250\n\
                      loss_burst = 4\nqueue_ms = 50\nwindow = false\nwindow_budget_bytes = 0";
        let expected = read::parse("my.toml", tables).unwrap();
        assert_eq!(without_sweep(&stored).unwrap(), expected);

        let plan = Plan::of_stored(stored).unwrap();
        let [first, second] = plan.points.as_slice() else { panic!("{:?}", plan.points) };
        assert_eq!(Scenario { sweep: expected.sweep.clone(), ..first.scenario.clone() }, expected);
        assert!(second.name().ends_with("nodes.protocol=2 nodes.validators=7"));
    }
}
