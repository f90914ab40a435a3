//! Checks of the whole repository: `cargo xtask check`.
//!
//! A laptop and the build server run the same steps, side by side. The steps have three tiers
//! ([`steps::Tier`]). The last lines of a run name each check that failed or did not run.
//!
//! Left out on purpose: checks that change the sources. Separate commands do that.

use std::env;
use std::process::ExitCode;

use crate::check::Scope;
use crate::shell::Shell;

mod alerts;
mod artefacts;
mod bare;
mod behaviours;
mod book;
mod check;
mod compat;
mod counts;
mod data;
mod deny;
mod guides;
mod inputs;
mod js;
mod links;
mod lints;
mod lock;
mod mutants;
mod nextest;
mod progress;
mod python;
mod reference;
mod report;
mod schedule;
mod scripts;
mod setup;
mod shell;
mod steps;
mod stories;
mod suites;
mod templates;
mod tidy;
mod tiny;
mod unit;
mod wasm;
mod workflows;
mod year;

const HELP: &str = "\
usage: cargo xtask <command>

  check          run the steps of the commit tier, and start no step after a failure
  check --since <commit>
                 also the steps of the submission tier whose inputs differ from that commit
  check --all    also each step of the submission tier that has not passed with its present inputs;
                 with CHECK_MINUTES, no such step starts after that many minutes
  check --release
                 run each step that has not passed with its present inputs (hours)
  check --list   name the steps
  test <package> [name..]
                 run the tests of one package that are not slow, in the build of the checks
  setup          install missing tools of the checks
  mutants <name,name..>
                 break these rules on purpose and check that tests fail
  mutants --seeds [name,name..]
                 search for them with the simulator's campaign
  counts --bless write the present instruction counts as the baseline
  reference      write the OpenAPI document and the generated pages of docs/reference
  guides <program> [page..]
                 run the commands of docs/guide with this build of weft (minutes)
  <step>         run one step after the builds that it needs, with the output on the terminal
";

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let result = match args.as_slice() {
        ["check"] => check::run(Scope::Commit),
        ["check", "--since", base] => check::run(Scope::Since(base)),
        ["check", "--all"] => check::run(Scope::All),
        ["check", "--release"] => check::run(Scope::Release),
        ["check", "--list"] => {
            print!("{}", steps::list());
            Ok(())
        }
        ["test", package, names @ ..] => nextest::run_package(package, names),
        ["setup"] => setup::all(),
        ["counts", "--bless"] => counts::bless(),
        ["reference"] => reference::write(),
        ["guides", program, pages @ ..] => {
            Shell::streaming().and_then(|shell| guides::run(&shell, program, pages))
        }
        ["mutants", "--seeds"] => mutants::hunt(""),
        ["mutants", "--seeds", name] => mutants::hunt(name),
        ["mutants", name] => {
            Shell::streaming().and_then(|shell| mutants::run(&shell, name).map(drop))
        }
        [name] if let Some(step) = steps::find(name) => check::one(step),
        _ => {
            eprint!("{HELP}\n{}", steps::list());
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("\n{error:#}");
            ExitCode::FAILURE
        }
    }
}
