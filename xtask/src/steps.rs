//! Steps of the checks, with their tiers, their prerequisites and their load.

use anyhow::{Result, ensure};

use crate::inputs::{self, Inputs};
use crate::schedule::Load;
use crate::shell::Shell;
use crate::{
    alerts, artefacts, bare, behaviours, book, compat, counts, data, deny, guides, js, links,
    lints, mutants, nextest, python, reference, scripts, stories, suites, tidy, tiny, unit, wasm,
    workflows, year,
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
    pub(crate) inputs: Inputs,
    /// Steps that must have ended. An artefact among them is built for this step; any other step is
    /// awaited only if it runs anyway.
    after: &'static [&'static str],
    pub(crate) load: Load,
    /// Whether the step builds in `target/debug`, which Cargo locks meanwhile.
    pub(crate) locks_target: bool,
    /// The checks of one subject, in the order in which they run.
    checks: Checks,
}

/// The most frequent occasion on which a step runs.
#[derive(Clone, Copy)]
pub(crate) enum Tier {
    /// Whenever another step needs this build.
    Artefact,
    /// Each commit: `./check`.
    Commit,
    /// Each submission that changes the inputs: `./check --since COMMIT`.
    Submission,
    /// Each release: `./check --release`.
    Release,
}

type Checks = &'static [fn(&Shell) -> Result<Passed>];

impl Step {
    /// Runs all checks, also those after a failed one.
    pub(crate) fn run(&self, shell: &Shell) -> Result<Passed> {
        let (mut notes, mut unchecked, mut errors) = (Vec::new(), Vec::new(), Vec::new());
        for check in self.checks {
            match check(shell) {
                Ok(passed) => {
                    notes.push(passed.note);
                    unchecked.extend(passed.unchecked);
                }
                Err(error) => errors.push(format!("{error:#}")),
            }
        }
        ensure!(errors.is_empty(), errors.join("\n"));
        notes.retain(|note| !note.is_empty());
        let unchecked = (!unchecked.is_empty()).then(|| unchecked.join("\n"));
        Ok(Passed { note: notes.join("; "), unchecked })
    }

    pub(crate) const fn is_artefact(&self) -> bool {
        matches!(self.tier, Tier::Artefact)
    }

    /// Whether this step waits for the end of `other`. Steps of a release wait for all lower tiers,
    /// because they replace some artefacts.
    pub(crate) fn follows(&self, other: &Self) -> bool {
        let is_release = |step: &Self| matches!(step.tier, Tier::Release);
        self.after.contains(&other.name) || (is_release(self) && !is_release(other))
    }

    const fn inputs(self, inputs: Inputs) -> Self {
        Self { inputs, ..self }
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

const fn commit(name: &'static str, about: &'static str, checks: Checks) -> Step {
    let (tier, inputs, load) = (Tier::Commit, inputs::ALL, Load::Background);
    Step { name, about, tier, inputs, after: &[], load, locks_target: false, checks }
}

const fn artefact(name: &'static str, about: &'static str, checks: Checks) -> Step {
    Step { tier: Tier::Artefact, ..commit(name, about, checks) }
}

const fn submission(name: &'static str, about: &'static str, checks: Checks) -> Step {
    Step { tier: Tier::Submission, ..commit(name, about, checks) }
}

const fn release(name: &'static str, about: &'static str, checks: Checks) -> Step {
    let step = Step { tier: Tier::Release, load: Load::ALL, ..commit(name, about, checks) };
    step.inputs(inputs::TESTED).after(&["release-build"])
}

/// Steps in the order of their precedence. The cheapest are first, so that a small error costs
/// seconds. The longest follow, so that no step runs alone at the end. A step without a share runs
/// in the background.
pub(crate) const STEPS: &[Step] = &[
    commit("tidy", "format, sizes, layers, links, commits", &[lints::fmt, tidy::step, links::step])
        .share(50),
    artefact("js-tools", "compiler and linter for TypeScript", &[artefacts::js_tools]).share(50),
    commit("scripts", "linters and types of Python and JavaScript", &[scripts::step])
        .after(&["js-tools"])
        .share(50),
    submission(
        "tiny",
        "the C client, its headers and its portable C",
        &[tiny::step, tiny::portable],
    )
    .inputs(inputs::TINY)
    .share(50),
    // The step `tiny` builds other features at the same path.
    artefact("c-library", "the tiny client for this machine", &[artefacts::c_library])
        .after(&["tiny"])
        .share(50),
    artefact("npm-archive", "the TypeScript package", &[artefacts::npm_archive])
        .after(&["js-tools"]),
    artefact("test-build", "the tests of all packages", &[nextest::build])
        .share(100)
        .locking_target(),
    artefact("programs", "weft, weft-bench and the examples", &[artefacts::programs])
        .share(100)
        .locking_target(),
    commit("test", "`cargo test`: the program and its libraries", &[nextest::step])
        .after(&["test-build"])
        .share(60)
        .locking_target(),
    commit("compat", "the data of each release opens whole", &[compat::step])
        .after(&["programs"])
        .share(10),
    submission("data", "weft-data works with a node", &[data::step])
        .inputs(inputs::DATA)
        .after(&["programs", "test"])
        .share(40)
        .locking_target(),
    submission("long", "long tests, and those of the other packages", &[nextest::long_step])
        .after(&["test-build", "c-library", "test"])
        .share(60),
    submission("stories", "sites keep their promises", &[stories::step])
        .inputs(inputs::STORIES)
        .after(&["programs", "c-library", "test"])
        .share(60),
    submission("slow", "the slow tests, except the simulator's", &[nextest::slow_step])
        .inputs(inputs::TESTED)
        .after(&["test-build", "test"])
        .share(60),
    submission("clients", "all four clients work", &[python::step, js::step, behaviours::step])
        .inputs(inputs::CLIENTS)
        .after(&["programs", "npm-archive"])
        .share(20),
    // After `test`, because nodes use CPU time for as long as other tests delay them.
    submission("year", "two sites run for a year; wrong clocks destroy nothing", &[year::step])
        .inputs(inputs::YEAR)
        .after(&["programs", "js-tools", "test"])
        .share(30),
    submission("console", "an owner's jobs work in Chromium", &[suites::console])
        .inputs(inputs::CONSOLE)
        .after(&["programs"])
        .share(40),
    commit(
        "docs",
        "reference, short guides and book",
        &[reference::step, guides::step, book::step],
    )
    .after(&["programs"])
    .share(20),
    commit(
        "clippy",
        "no warning of clippy or rustdoc, with any features",
        &[lints::clippy, lints::doc, lints::features, bare::step],
    )
    .after(&["test", "data"])
    .locking_target(),
    submission("wasm", "the committed WebAssembly matches the sources", &[wasm::step])
        .inputs(inputs::WASM)
        .after(&["programs", "npm-archive"]),
    submission(
        "deploy",
        "licences, advisories, systemd units, alert rules, workflows",
        &[deny::step, unit::step, alerts::step, workflows::step],
    ),
    artefact("release-build", "the optimised programs", &[artefacts::release_programs]).share(100),
    release("counts", "the hot paths take no more instructions", &[counts::step]).after(&[]),
    release("seeds", "the campaigns, and all tests with new seeds", &[nextest::seeds_step])
        .after(&["test-build", "programs", "c-library"]),
    release("fuzz", "no parser fails on random input; V8 and wasmi agree", &[suites::fuzz]),
    release("openapi", "servers answer as their OpenAPI documents say", &[suites::openapi]),
    release("delivery", "clients lose no reading or event in a crash", &[suites::delivery]),
    release("libraries", "Python and TypeScript programs outlast kills", &[suites::libraries]),
    release("devices", "the tiny client runs in QEMU; devices find peers", &[suites::devices]),
    release("browser", "explorer and console work in Chromium", &[suites::browser]),
    release("proxy", "results are true whichever request fails", &[behaviours::full_step])
        .after(&["programs", "npm-archive"]),
    release("history", "SQL, real engines and InfluxDB agree", &[data::sql_step, suites::history])
        .after(&["programs", "release-build"]),
    release("all-guides", "the commands of all guides work", &[guides::all_step])
        .inputs(inputs::ALL),
    release("operators", "operators, partners, members, payments, HSMs", &[suites::operators]),
    release("upgrade", "all samples open; 0.4.0 upgrades", &[compat::all_samples, suites::upgrade]),
    release("reach", "browsers, sensors and partners reach a site", &[suites::reach])
        .after(&["release-build", "upgrade"]),
    release("full-year", "validators and their users run for a year", &[year::full_step])
        .after(&["js-tools", "release-build"]),
    release("new-stories", "sites keep their promises with new seeds", &[stories::search_step])
        .after(&["c-library", "release-build"]),
    release("package", "all packages work, also those for ARM", &[suites::package])
        .inputs(inputs::ALL),
    // In a build folder of its own, beside the other steps of a release.
    release("mutants", "a test fails for each rule that is broken on purpose", &[mutants::step])
        .after(&[])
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
            Tier::Submission => "submission",
            Tier::Release => "release",
        };
        format!("  {:<13}  {tier:<10}  {}\n", step.name, step.about)
    };
    STEPS.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_step_runs_each_suite_of_testing() -> Result<()> {
        let root = Shell::streaming()?.root().to_owned();
        let mut sources = String::new();
        for entry in fs::read_dir(root.join("xtask/src"))? {
            sources += &fs::read_to_string(entry?.path()).unwrap_or_default();
        }
        for entry in fs::read_dir(root.join("testing"))? {
            let name = entry?.file_name().display().to_string();
            let is_run = sources.contains(&format!("{name}/run.sh"))
                || sources.contains(&format!("python3 testing/{name} "));
            let is_library = ["scripted", "support"].contains(&name.as_str());
            assert!(is_library || is_run, "add testing/{name} to a step");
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
        let steps = with_artefacts(&[find("clients").unwrap()]);
        let names = Vec::from_iter(steps.iter().map(|step| step.name));
        assert_eq!(names, ["js-tools", "npm-archive", "programs", "clients"]);
    }

    #[test]
    fn the_contributor_guide_names_each_step() {
        let page = include_str!("../../CONTRIBUTING.md");
        for step in STEPS {
            assert!(page.contains(&format!("\n| {} |", step.name)), "{}", step.name);
        }
    }
}
