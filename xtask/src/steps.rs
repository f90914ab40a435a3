//! Steps of the checks, with their tiers and their order.

use anyhow::Result;

use crate::shell::Shell;
use crate::{
    alerts, bare, behaviours, compat, counts, data, deny, guides, js, lints, mutants, nextest,
    reference, scripts, semver, suites, tidy, tiny, unit, wasm, workflows, year,
};
use crate::{
    inputs::{self, Inputs},
    python,
};

/// Result of a step that passed.
#[derive(Default)]
pub(crate) struct Passed {
    /// Shown at the end of the step's line; may be empty.
    pub(crate) note: String,
    /// Missing checks with the reason; repeated in the last lines of the run.
    pub(crate) unchecked: Option<String>,
}

/// A named check.
pub(crate) struct Step {
    pub(crate) name: &'static str,
    about: &'static str,
    pub(crate) tier: Tier,
    pub(crate) run: fn(&Shell) -> Result<Passed>,
}

/// The most frequent occasion on which a step runs.
#[derive(Clone, Copy)]
pub(crate) enum Tier {
    /// Each commit: `./check`.
    Commit,
    /// Each submission that changes these inputs: `./check --since COMMIT`.
    Submission(Inputs),
    /// Each release: `./check --release`.
    Release,
}

const fn commit(name: &'static str, about: &'static str, run: Run) -> Step {
    Step { name, about, tier: Tier::Commit, run }
}

const fn submission(name: &'static str, about: &'static str, inputs: Inputs, run: Run) -> Step {
    Step { name, about, tier: Tier::Submission(inputs), run }
}

const fn release(name: &'static str, about: &'static str, run: Run) -> Step {
    Step { name, about, tier: Tier::Release, run }
}

type Run = fn(&Shell) -> Result<Passed>;

/// The cheapest steps of a tier are first, so that a small error costs seconds, not minutes.
pub(crate) const STEPS: &[Step] = &[
    commit("fmt", "every file is formatted", lints::fmt),
    commit("tidy", "sizes, language, layers, links, dead files, commit messages", tidy::step),
    commit("scripts", "linters and types of files in Python and JavaScript", scripts::step),
    commit("clippy", "no warning, with all features", lints::clippy),
    commit("test", "`cargo test`: the program and its libraries", nextest::step),
    commit("workspace", "other packages, and tests with other programs", nextest::workspace_step),
    commit("compat", "files and programs of users of released versions work", compat::step),
    commit("reference", "the generated pages of docs/reference are up to date", reference::step),
    submission("unit", "systemd accepts the units", inputs::DEPLOY, unit::step),
    submission("alerts", "each alert rule can fire", inputs::DEPLOY, alerts::step),
    submission("workflows", "the hosted workflows are valid", inputs::HOSTED, workflows::step),
    submission("guides", "the commands of the short guides work", inputs::GUIDES, guides::step),
    submission("python", "the Python package works with a node", inputs::PYTHON, python::step),
    submission("js", "the TypeScript package works with a node", inputs::JS, js::step),
    submission("behaviours", "all four clients behave alike", inputs::BEHAVIOURS, behaviours::step),
    submission("bare", "weft-core builds without std", inputs::CORE, bare::step),
    submission("tiny", "the C client builds without an allocator", inputs::CLIENT, tiny::step),
    submission("wasm", "the committed WebAssembly matches the sources", inputs::WASM, wasm::step),
    submission("features", "no warning with fewer features", inputs::CLIENT, lints::features),
    submission("doc", "docs of all items build without a warning", inputs::RUST, lints::doc),
    submission("deny", "licences, sources and advisories", inputs::DEPENDENCIES, deny::step),
    submission("data", "weft-data passes lints and tests", inputs::DATA, data::step),
    submission("year", "one validator and its users run for a year", inputs::YEAR, year::step),
    submission("slow", "the slow tests", inputs::TESTED, nextest::slow_step),
    release("sql", "weft-data passes with the feature sql", data::sql_step),
    release("counts", "the hot paths take no more instructions", counts::step),
    release("seeds", "all tests pass with other random inputs", nextest::seeds_step),
    release("engines", "V8 and wasmi agree on random modules", suites::engines),
    release("delivery", "clients lose no reading or event in a crash", suites::delivery),
    release("wheel", "Python programs outlast kills, and pass mypy", suites::python),
    release("mdns", "devices find each other by multicast DNS", suites::mdns),
    release("hsm", "node, gateway and commands sign through PKCS #11", suites::hsm),
    release("firmware", "the tiny client runs on emulated microcontrollers", suites::firmware),
    release("openapi", "a node answers as its OpenAPI document says", suites::openapi),
    release("fuzz", "no parser fails within a minute of fuzzing", suites::fuzz),
    release("browser", "the explorer works in Chromium", suites::browser),
    release("npm", "TypeScript programs outlast kills, and run in Chromium", suites::js),
    release("proxy", "results are true whichever request fails", behaviours::full_step),
    release("history", "real engines and servers read tables and messages", suites::history),
    release("influx", "a node answers queries as InfluxDB does", suites::influx),
    release("all-guides", "the commands of all guides work", guides::all_step),
    release("operators", "four operators, and two partners, on their own hosts", suites::operators),
    release("upgrade", "a running network of each release upgrades", suites::upgrade),
    release("full-year", "four validators and their users run for a year", year::full_step),
    release("package", "all packages work, also those for ARM", suites::package),
    release("semver", "the released Rust API is unchanged", semver::step),
    release("mutants", "a test fails for each rule that is broken on purpose", mutants::step),
];

/// Steps that run beside others, each with the step at which it starts. The first three mostly wait
/// for timers. The year starts after the steps that time a network, and ends before the slow tests.
/// The mutants have their own build.
pub(crate) const BACKGROUND: [(&str, &str); 4] =
    [("guides", "compat"), ("python", "compat"), ("year", "bare"), ("mutants", "sql")];

/// The step of that name.
pub(crate) fn find(name: &str) -> Option<&'static Step> {
    STEPS.iter().find(|step| step.name == name)
}

/// All steps with their tiers and what they check, one per line.
pub(crate) fn list() -> String {
    let line = |step: &Step| {
        let tier = match step.tier {
            Tier::Commit => "commit",
            Tier::Submission(_) => "submission",
            Tier::Release => "release",
        };
        format!("  {:<10}  {tier:<10}  {}\n", step.name, step.about)
    };
    STEPS.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn each_suite_of_testing_has_a_step() -> Result<()> {
        for entry in fs::read_dir(Shell::streaming()?.root().join("testing"))? {
            let name = entry?.file_name().display().to_string();
            assert!(name == "support" || find(&name).is_some(), "add testing/{name} to STEPS");
        }
        Ok(())
    }

    #[test]
    fn a_step_in_the_background_starts_before_its_turn() {
        let place = |name| STEPS.iter().position(|step| step.name == name).unwrap();
        assert!(BACKGROUND.iter().all(|(step, start)| place(*start) < place(*step)));
    }

    #[test]
    fn the_contributor_guide_names_each_step() {
        let page = include_str!("../../CONTRIBUTING.md");
        for step in STEPS {
            assert!(page.contains(&format!("\n| {} |", step.name)), "{}", step.name);
        }
    }
}
