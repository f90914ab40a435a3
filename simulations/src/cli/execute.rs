//! Shared steps of `run`, `sweep`, `merge` and `report`: run, keep samples, draw figures, check
//! expectations.
//!
//! Invariant: samples are written before figures are drawn, and a report uses written samples only.
//! So a report is the same if it is made later, or from shards.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};

use crate::{
    cli::{
        exit::{Code, Failure, end, say},
        progress::{Bar, stop_on_interrupt},
    },
    report::{
        figures::Figures,
        folder::{self, WriteError},
        meta::{Environment, Meta},
        scale::shown,
    },
    scenario::{
        campaign, chart,
        config::Scenario,
        plan::{Plan, Shard},
        points, read,
        sample::{Outcome, Sample},
        shipped,
    },
};

/// The samples of a run, or of one shard.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Kept {
    /// The scenario, as in `config.toml`.
    pub(super) config: String,
    /// Number of runs in all shards together.
    pub(super) planned: usize,
    /// Results of the runs, by point and seed.
    pub(super) samples: Vec<Sample>,
}

/// Options of a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Order<'a> {
    pub(super) out: &'a Path,
    pub(super) shard: Shard,
    /// Run everything twice and compare the results.
    pub(super) twice: bool,
}

/// Runs a plan, or one shard of it, and writes the results.
pub(super) fn execute(plan: &Plan, order: Order<'_>) -> Result<(), Failure> {
    let config = plan.scenario.text().map_err(Failure::usage)?;
    check_writable(order.out)?;
    if order.shard.is_whole() {
        announce_replacement(order.out, &config);
    }
    let stop = stop_on_interrupt();
    let jobs = plan.shard(order.shard);
    let bar = Bar::new(jobs.len() * if order.twice { 2 } else { 1 });
    let since = Instant::now();
    let samples = campaign::run(plan, &jobs, stop, &bar);
    let wall = since.elapsed();
    if order.twice {
        let again = campaign::run(plan, &jobs, stop, &campaign::Unwatched);
        bar.clear();
        same(&samples, &again, stop.is_asked())?;
    }
    bar.clear();
    if plan.journal {
        write_journal(&order.out.join("events.jsonl"), &samples)?;
    }
    let kept = Kept { config, planned: plan.jobs.len(), samples };
    if order.shard.is_whole() {
        keep(&order.out.join("samples.json"), &kept)?;
        return conclude(plan, &kept, order.out, Some(wall));
    }
    let name = format!("shard-{}.json", order.shard.to_string().replace('/', "-of-"));
    let path = order.out.join(name);
    keep(&path, &kept)?;
    say(format!("{} of {} runs in {}", kept.samples.len(), kept.planned, path.display()));
    say(format!("merge all shards with: merge {}", order.out.display()));
    Ok(())
}

/// Creates the folder `out`, and fails unless it takes files.
fn check_writable(out: &Path) -> Result<(), Failure> {
    // Shards can share the folder.
    let probe = out.join(format!(".probe-{}", std::process::id()));
    fs::create_dir_all(out).and_then(|()| fs::write(&probe, b"")).map_err(|error| {
        Failure::usage(format!("cannot write {}: {error}; choose another --out", out.display()))
    })?;
    // An empty file that stays does no harm.
    let _ = fs::remove_file(probe);
    Ok(())
}

/// Prints a line if `out` has the results of other settings than `config`.
pub(super) fn announce_replacement(out: &Path, config: &str) {
    if fs::read_to_string(out.join("config.toml")).is_ok_and(|earlier| earlier != config) {
        say(format!("replacing a different study in {}; --out keeps studies apart", out.display()));
    }
}

/// Writes the journal of the first run.
fn write_journal(path: &Path, samples: &[Sample]) -> Result<(), Failure> {
    let lines = samples.first().map_or(&[][..], |first| first.journal.as_slice());
    let text: String = lines.iter().flat_map(|line| [line.as_str(), "\n"]).collect();
    say(format!("{} events: {}", lines.len(), path.display()));
    Ok(folder::write(path, text.as_bytes())?)
}

/// Fails if a run gave different results the second time. An interrupted run proves nothing.
fn same(once: &[Sample], again: &[Sample], stopped: bool) -> Result<(), Failure> {
    let differs = once.iter().zip(again).find(|(one, other)| one != other);
    match differs {
        Some((one, _)) if !stopped => {
            let text = format!("seed {} at point {} did not repeat", one.seed, one.point);
            Err(Failure::new(Code::Unrepeatable, text))
        }
        _ => Ok(()),
    }
}

/// Writes samples.
pub(super) fn keep(path: &Path, kept: &Kept) -> Result<(), Failure> {
    let text = serde_json::to_vec(kept).map_err(WriteError::from)?;
    Ok(folder::write(path, &text)?)
}

/// Reads samples.
pub(super) fn kept(path: &Path) -> Result<Kept, Failure> {
    let text = fs::read(path);
    let text = text.map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
    let mut kept: Kept = serde_json::from_slice(&text)
        .map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
    migrate_metrics(&mut kept);
    Ok(kept)
}

/// Gives today's names to the metrics in results of 0.4.0 and before.
fn migrate_metrics(kept: &mut Kept) {
    let values = [
        ("turned_away", "rejected"),
        ("cover_p50_h", "coverage_p50_h"),
        ("cover_p95_h", "coverage_p95_h"),
        ("cover_p999_h", "coverage_p999_h"),
    ];
    for (former, name) in values {
        kept.config = kept.config.replace(former, name);
        for sample in &mut kept.samples {
            if let Some(value) = sample.values.remove(former) {
                sample.values.insert(name.to_owned(), value);
            }
        }
    }
    // Only in lists, because `cover` is also the name of a scenario.
    kept.config = kept.config.replace(r#""cover"]"#, r#""coverage"]"#);
    kept.config = kept.config.replace(r#""cover","#, r#""coverage","#);
    for sample in &mut kept.samples {
        if let Some(tail) = sample.tails.remove("cover") {
            sample.tails.insert("coverage".to_owned(), tail);
        }
    }
}

/// The plan of these samples.
pub(super) fn plan_of(kept: &Kept) -> Result<Plan, Failure> {
    Ok(Plan::of_stored(read::parse("config.toml", &kept.config)?)?)
}

/// Writes the report of samples and checks the expectations.
pub(super) fn conclude(
    plan: &Plan,
    kept: &Kept,
    out: &Path,
    wall: Option<Duration>,
) -> Result<(), Failure> {
    let figures = chart::figures(plan, &kept.samples, &reproduce_command(&plan.scenario));
    let page = write(plan, kept, &figures, out, wall)?;
    print(&figures, &kept.samples);
    say(format!("report: {}", page.display()));
    evaluate(plan, &figures, &kept.samples)
}

fn write(
    plan: &Plan,
    kept: &Kept,
    figures: &Figures,
    out: &Path,
    wall: Option<Duration>,
) -> Result<PathBuf, Failure> {
    let environment = Environment::detect();
    let wall_s = wall.unwrap_or_default().as_secs_f64();
    let events: u64 = kept.samples.iter().map(|sample| sample.events).sum();
    let first = plan.scenario.run.first_seed;
    let meta = Meta {
        seeds: (first..first + plan.scenario.run.seeds).collect(),
        runs: [kept.samples.len(), kept.planned],
        trace: campaign::trace(&kept.samples),
        commit: environment.commit,
        dirty: environment.dirty,
        rustc: environment.rustc,
        version: env!("CARGO_PKG_VERSION"),
        wall_s,
        events_per_s: if wall_s > 0.0 { events as f64 / wall_s } else { 0.0 },
        threads: rayon::current_num_threads(),
    };
    let points = points::table(plan, &kept.samples).map_err(WriteError::from)?;
    folder::write(&out.join("points.csv"), &points)?;
    Ok(folder::report(out, figures, &kept.config, &meta)?)
}

/// The command that reproduces a report.
fn reproduce_command(scenario: &Scenario) -> String {
    let name = &scenario.scenario.name;
    let run = &scenario.run;
    let program = "cargo run --release -p weft-simulations --";
    let as_shipped = read::open(name).is_ok_and(|mut shipped| {
        shipped.run = run.clone();
        shipped == *scenario
    });
    if as_shipped && shipped::is_shipped(name) {
        format!("{program} run {name} --seed {} --seeds {}", run.first_seed, run.seeds)
    } else {
        format!("{program} run config.toml")
    }
}

fn print_values(figures: &Figures) {
    let overloaded = figures.overloaded_points();
    let mut point = None;
    for value in &figures.values {
        if point != Some(&value.point) && !value.point.is_empty() {
            say(format!("  {}", value.point));
        }
        point = Some(&value.point);
        let spread = value.interval.map_or_else(String::new, |[low, high]| {
            format!("  ({} .. {})", shown(low), shown(high))
        });
        let unit = value.marked_unit(&overloaded);
        say(format!("    {:<20} {:>12} {unit:<8}{spread}", value.name, shown(value.mean)));
    }
}

/// Prints the values of each point, and the notes. The notes alone answer a saturating load.
fn print(figures: &Figures, samples: &[Sample]) {
    say(format!("{}: {}", figures.title, figures.purpose));
    if !figures.is_saturated() {
        print_values(figures);
    }
    for note in &figures.notes {
        say(format!("  {note}"));
    }
    for sample in samples.iter().filter(|sample| !sample.detail.is_empty()) {
        say(format!("  seed {}: {}: {}", sample.seed, sample.outcome.name(), sample.detail));
    }
}

/// Ends the command according to the expectations. Without an expected outcome, all runs must pass.
fn evaluate(plan: &Plan, figures: &Figures, samples: &[Sample]) -> Result<(), Failure> {
    let expected = plan.scenario.expect.get("outcome").map_or("pass", String::as_str);
    for expectation in figures.expectations.iter().filter(|expectation| !expectation.is_met) {
        say(format!("missed: {}: {}", expectation.text, expectation.found));
    }
    let missed = figures.expectations.iter().filter(|expectation| !expectation.is_met).count();
    let held = figures.expectations.len() - missed;
    let is_unsafe = |sample: &Sample| {
        sample.outcome == Outcome::CheckerFailed && expected != Outcome::CheckerFailed.name()
    };
    let code = if samples.iter().any(is_unsafe) { Code::Unsafe } else { Code::Missed };
    end(held, missed, code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_results_get_the_present_names_of_their_metrics() {
        let present = include_str!("../../scenarios/cover.toml");
        let config =
            present.replace("coverage_p", "cover_p").replace(r#"["coverage"]"#, r#"["cover"]"#);
        let mut sample = Sample::default();
        sample.values.insert("cover_p50_h".to_owned(), 9.0);
        sample.tails.insert("cover".to_owned(), Vec::new());
        let mut kept = Kept { config, planned: 1, samples: vec![sample] };
        assert!(plan_of(&kept).is_err());

        migrate_metrics(&mut kept);

        assert_eq!(kept.config, present);
        let sample = kept.samples.first().unwrap();
        assert!(sample.values.keys().eq(["coverage_p50_h"]));
        assert!(sample.tails.keys().eq(["coverage"]));
    }
}
