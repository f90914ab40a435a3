//! Checks of the whole repository: `cargo xtask check`.
//!
//! A laptop and the build server run the same steps in the same order, the cheapest first. They
//! stop at the first failure with the command that reproduces it. The last lines name everything
//! that could not be checked.
//!
//! Left out on purpose: checks that change the sources. Separate commands do that.

use std::env;
use std::process::ExitCode;

mod alerts;
mod bare;
mod compat;
mod counts;
mod data;
mod deny;
mod guides;
mod header;
mod lock;
mod mutants;
mod reference;
mod report;
mod scripts;
mod setup;
mod shell;
mod steps;
mod templates;
mod tidy;
mod tiny;
mod unit;
mod wasm;

const HELP: &str = "\
usage: cargo xtask <command>

  check          run every step, in order, and stop at the first failure
  check --data   also check weft-data
  check --all    also check weft-data with SQL
  check --list   name the steps
  setup          install missing tools of the checks
  mutants [name,name..] break rules on purpose and check that tests fail (minutes)
  mutants --seeds [name,name..]
                 search for them with the simulator's campaign
  counts --bless write the present instruction counts as the baseline
  tidy --lower   lower the limits in style.toml to the old places that are left
  reference      write the generated pages of docs/reference
  reference --check
                 fail if one of them is outdated
  guides <program> [page..]
                 run the commands of docs/guide with this build of weft (minutes)
  <step>         run one step, its output straight to the terminal
";

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let result = match args.as_slice() {
        ["check"] => steps::check(0),
        ["check", "--data"] => steps::check(1),
        ["check", "--all"] => steps::check(2),
        ["check", "--list"] => {
            print!("{}", steps::list());
            Ok(())
        }
        ["setup"] => setup::all(),
        ["tidy", "--lower"] => shell::Shell::streaming().and_then(|shell| tidy::lower(&shell)),
        ["counts", "--bless"] => counts::bless(),
        ["reference"] => reference::write(),
        ["reference", "--check"] => steps::one("reference"),
        ["guides", program, pages @ ..] => {
            shell::Shell::streaming().and_then(|shell| guides::run(&shell, program, pages))
        }
        ["mutants"] => mutants::run(""),
        ["mutants", "--seeds"] => mutants::hunt(""),
        ["mutants", "--seeds", name] => mutants::hunt(name),
        ["mutants", name] => mutants::run(name),
        [step] if steps::find(step).is_some() => steps::one(step),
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
