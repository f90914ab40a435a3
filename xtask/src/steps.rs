//! Steps of the checks, with their tiers, their prerequisites and their load.

use anyhow::Result;

use crate::schedule::Load;
use crate::shell::Shell;
use crate::{
    alerts, artefacts, bare, behaviours, book, compat, counts, data, deny, guides, js, lints,
    mutants, nextest, reference, scripts, semver, stories, suites, tidy, tiny, unit, wasm,
    workflows, year,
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

/// A named check, or a build that checks need.
pub(crate) struct Step {
    pub(crate) name: &'static str,
    about: &'static str,
    pub(crate) tier: Tier,
    /// Steps that must have ended. An artefact among them is built for this step; any other step is
    /// awaited only if it runs anyway.
    after: &'static [&'static str],
    pub(crate) load: Load,
    /// Whether the step builds in `target/debug`, which Cargo locks meanwhile.
    pub(crate) locks_target: bool,
    pub(crate) run: Run,
}

/// The most frequent occasion on which a step runs.
#[derive(Clone, Copy)]
pub(crate) enum Tier {
    /// Whenever another step needs this build.
    Artefact,
    /// Each commit: `./check`.
    Commit,
    /// Each submission that changes these inputs: `./check --since COMMIT`.
    Submission(Inputs),
    /// Each release: `./check --release`.
    Release,
}

type Run = fn(&Shell) -> Result<Passed>;

impl Step {
    pub(crate) const fn is_artefact(&self) -> bool {
        matches!(self.tier, Tier::Artefact)
    }

    /// Whether this step waits for the end of `other`. Steps of a release wait for all lower tiers,
    /// because they replace some artefacts.
    pub(crate) fn follows(&self, other: &Self) -> bool {
        let is_release = |step: &Self| matches!(step.tier, Tier::Release);
        self.after.contains(&other.name) || (is_release(self) && !is_release(other))
    }

    const fn after(self, after: &'static [&'static str]) -> Self {
        Self { after, ..self }
    }

    const fn share(self, percent: u32) -> Self {
        Self { load: Load::Share(percent), ..self }
    }

    const fn locking_target(self) -> Self {
        Self { locks_target: true, ..self }
    }
}

const fn commit(name: &'static str, about: &'static str, run: Run) -> Step {
    let load = Load::Background;
    Step { name, about, tier: Tier::Commit, after: &[], load, locks_target: false, run }
}

const fn artefact(name: &'static str, about: &'static str, run: Run) -> Step {
    Step { tier: Tier::Artefact, ..commit(name, about, run) }
}

const fn submission(name: &'static str, about: &'static str, inputs: Inputs, run: Run) -> Step {
    Step { tier: Tier::Submission(inputs), ..commit(name, about, run) }
}

const fn release(name: &'static str, about: &'static str, run: Run) -> Step {
    Step { tier: Tier::Release, load: Load::ALL, ..commit(name, about, run) }
}

/// Steps in the order of their precedence. The cheapest are first, so that a small error costs
/// seconds. The longest follow, so that no step runs alone at the end. A step without a share runs
/// in the background.
pub(crate) const STEPS: &[Step] = &[
    commit("fmt", "every file is formatted", lints::fmt).share(50),
    commit("tidy", "sizes, language, layers, links, dead files, commit messages", tidy::step)
        .share(50),
    artefact("js-tools", "compiler and linter for TypeScript", artefacts::js_tools).share(50),
    commit("scripts", "linters and types of files in Python and JavaScript", scripts::step)
        .after(&["js-tools"])
        .share(50),
    submission("tiny", "the C client builds without an allocator", inputs::CLIENT, tiny::step)
        .share(50),
    // The step `tiny` builds other features at the same path.
    artefact("c-library", "the tiny client for this machine", artefacts::c_library)
        .after(&["tiny"])
        .share(50),
    submission(
        "portable",
        "the generated C builds and signs alike",
        inputs::CLIENT,
        tiny::portable,
    )
    .after(&["c-library"])
    .share(50),
    artefact("npm-archive", "the TypeScript package", artefacts::npm_archive).after(&["js-tools"]),
    artefact("test-build", "the tests of all packages", nextest::build).share(100).locking_target(),
    artefact("programs", "weft, weft-bench and the examples", artefacts::programs)
        .share(100)
        .locking_target(),
    commit("test", "`cargo test`: the program and its libraries", nextest::step)
        .after(&["test-build"])
        .share(60)
        .locking_target(),
    commit("compat", "files and programs of users of released versions work", compat::step)
        .after(&["programs", "c-library"])
        .share(10),
    commit("long", "long tests, and tests with other programs", nextest::long_step)
        .after(&["test-build", "c-library", "test"])
        .share(60),
    // After `test`, because nodes use CPU time for as long as other tests delay them.
    submission("year", "one validator and its users run for a year", inputs::YEAR, year::step)
        .after(&["programs", "js-tools", "test"])
        .share(30),
    submission("stories", "sites keep their promises", inputs::STORIES, stories::step)
        .after(&["programs", "c-library", "test"])
        .share(60),
    submission(
        "slow",
        "the slow tests, except the simulator's",
        inputs::TESTED,
        nextest::slow_step,
    )
    .after(&["test-build", "test"])
    .share(60),
    submission("guides", "the commands of the short guides work", inputs::GUIDES, guides::step)
        .after(&["programs"])
        .share(20),
    submission("python", "the Python package works with a node", inputs::PYTHON, python::step)
        .after(&["programs"])
        .share(20),
    submission("console", "an owner's jobs work in Chromium", inputs::CONSOLE, suites::console)
        .after(&["programs"])
        .share(40),
    submission("js", "the TypeScript package works with a node", inputs::JS, js::step)
        .after(&["programs", "npm-archive"])
        .share(20),
    submission("behaviours", "all four clients behave alike", inputs::BEHAVIOURS, behaviours::step)
        .after(&["programs", "npm-archive"])
        .share(20),
    commit("reference", "the generated pages of docs/reference are up to date", reference::step)
        .after(&["programs"])
        .share(20),
    commit("clippy", "no warning, with all features", lints::clippy)
        .after(&["test"])
        .locking_target(),
    artefact("data-build", "weft-data, with its lints and unit tests", data::build)
        .after(&["test"])
        .locking_target(),
    submission("data", "weft-data works with a node", inputs::DATA, data::step)
        .after(&["programs", "data-build"])
        .share(40),
    commit("workspace", "tests of the other packages", nextest::workspace_step)
        .after(&["test-build", "test"])
        .share(70),
    submission(
        "campaigns",
        "the simulator's slow tests",
        inputs::SIMULATOR,
        nextest::campaigns_step,
    )
    .after(&["test-build", "test"])
    .share(50),
    submission("doc", "rustdoc has no warning about any item", inputs::RUST, lints::doc)
        .after(&["clippy"])
        .locking_target(),
    submission("features", "no warning with fewer features", inputs::CLIENT, lints::features)
        .after(&["clippy"])
        .locking_target(),
    submission("bare", "weft-core builds without std", inputs::CORE, bare::step),
    submission("wasm", "the committed WebAssembly matches the sources", inputs::WASM, wasm::step)
        .after(&["programs", "npm-archive"]),
    submission("deny", "licences, sources and advisories", inputs::ALL, deny::step),
    submission("unit", "systemd accepts the units", inputs::ALL, unit::step),
    submission("alerts", "each alert rule can fire", inputs::ALL, alerts::step),
    submission("book", "the manual builds as a book", inputs::ALL, book::step),
    submission("workflows", "hosted workflows and release scripts", inputs::ALL, workflows::step),
    release("sql", "weft-data passes with the feature sql", data::sql_step).after(&["programs"]),
    release("counts", "the hot paths take no more instructions", counts::step),
    release("seeds", "all tests pass with other random inputs", nextest::seeds_step).after(&[
        "test-build",
        "programs",
        "c-library",
    ]),
    release("engines", "V8 and wasmi agree on random modules", suites::engines),
    release("delivery", "clients lose no reading or event in a crash", suites::delivery),
    release("wheel", "Python programs outlast kills, and pass mypy", suites::python),
    release("mdns", "devices find each other by multicast DNS", suites::mdns),
    release("hsm", "node, gateway and commands sign through PKCS #11", suites::hsm),
    release("firmware", "the tiny client runs on emulated microcontrollers", suites::firmware),
    release("openapi", "a node answers as its OpenAPI document says", suites::openapi),
    release("fuzz", "no parser fails within a minute of fuzzing", suites::fuzz),
    release("browser", "explorer and console work in Chromium", suites::browser),
    release("npm", "TypeScript programs outlast kills, and run in Chromium", suites::js),
    release("proxy", "results are true whichever request fails", behaviours::full_step)
        .after(&["programs", "npm-archive"]),
    release("history", "real engines and servers read tables and messages", suites::history),
    release("influx", "queries and imported values match InfluxDB", suites::influx),
    release("all-guides", "the commands of all guides work", guides::all_step),
    release("operators", "operators, partners, members and payments", suites::operators),
    release("upgrade", "a running network of each release upgrades", suites::upgrade),
    release("reach", "browsers, sensors and partners reach a site", suites::reach)
        .after(&["upgrade"]),
    release("full-year", "four validators and their users run for a year", year::full_step)
        .after(&["js-tools"]),
    release("new-stories", "sites keep their promises with new seeds", stories::search_step)
        .after(&["c-library"]),
    release("package", "all packages work, also those for ARM", suites::package),
    release("semver", "the released Rust API is unchanged", semver::step),
    // In a build folder of its own, beside the other steps of a release.
    release("mutants", "a test fails for each rule that is broken on purpose", mutants::step)
        .share(0),
];

/// Returns `selected` and the artefacts that those steps need, in the order of [`STEPS`].
pub(crate) fn with_artefacts(selected: &[&Step]) -> Vec<&'static Step> {
    let mut steps: Vec<&Step> = Vec::new();
    for step in STEPS.iter().rev() {
        let is_needed = steps.iter().any(|later| later.after.contains(&step.name));
        if (step.is_artefact() && is_needed) || selected.iter().any(|it| it.name == step.name) {
            steps.insert(0, step);
        }
    }
    steps
}

/// The step of that name.
pub(crate) fn find(name: &str) -> Option<&'static Step> {
    STEPS.iter().find(|step| step.name == name)
}

/// All steps with their tiers and what they check, one per line.
pub(crate) fn list() -> String {
    let line = |step: &Step| {
        let tier = match step.tier {
            Tier::Artefact => "artefact",
            Tier::Commit => "commit",
            Tier::Submission(_) => "submission",
            Tier::Release => "release",
        };
        format!("  {:<11}  {tier:<10}  {}\n", step.name, step.about)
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
    fn each_prerequisite_is_an_earlier_step() {
        let place = |name| STEPS.iter().position(|step| step.name == name).expect(name);
        for step in STEPS {
            assert!(step.after.iter().all(|name| place(name) < place(step.name)), "{}", step.name);
        }
    }

    #[test]
    fn a_single_step_gets_its_artefacts_and_no_other_check() {
        let steps = with_artefacts(&[find("js").unwrap()]);
        let names = Vec::from_iter(steps.iter().map(|step| step.name));
        assert_eq!(names, ["js-tools", "npm-archive", "programs", "js"]);
    }

    #[test]
    fn the_contributor_guide_names_each_step() {
        let page = include_str!("../../CONTRIBUTING.md");
        for step in STEPS {
            assert!(page.contains(&format!("\n| {} |", step.name)), "{}", step.name);
        }
    }
}
