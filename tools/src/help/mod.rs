//! Help texts: the first steps, the groups of commands, and the examples of each command.
//!
//! Invariant: each command has an example in `examples.txt`, and each example parses.

use std::{ffi::OsString, fmt::Write as _};

use clap::{Arg, ArgAction, Command};

use crate::failure::EXIT_CODES;

/// One command line per line. The help of a command shows the lines that begin with the command.
const EXAMPLES: &str = include_str!("examples.txt");

/// Examples in the help of a command that has commands below it.
const PARENT_EXAMPLES_MAX: usize = 4;

const FIRST_STEPS: &str = "  \
  weft up                          start your site; keep it running
  weft device new freezer          in a second terminal: add a sensor, and see what to enter in it
  weft read freezer/temp           show its newest reading
  weft dev                         or try Weft with a test network and a demo sensor
  weft help device new             show the options and examples of a command
  weft --help-all                  list all commands";

/// Terms of the command list, for readers who are new to Weft.
const TERMS: &str = "\
Terms:
  stream       named sequence of readings, like a topic of a message broker
  reading      one message in a stream: text, JSON or binary data up to 24 KiB
  transaction  signed ledger entry: a reading, a transfer or a market operation
  batch        several readings, posted as one transaction
  committee    nodes (validators) that order all transactions and make them final
  commit       numbered group of transactions that the committee made final together
  final        ordered by the committee; the outcome does not change any more
  genesis      file that defines a network: committee, parameters, first balances
  epoch        period with one committee and one set of parameters
  governor     account that approves changes of the network; at first the validators
  account      created with its key; the address of an account never changes
  base unit    smallest amount of the network's own currency; all amounts are base units";

/// The flag that lists all commands.
const ALL_FLAG: &str = "help-all";

/// The commands of the first screen, in the order in which a new user needs them.
const EVERYDAY: Groups =
    &[("", "up device read tail alarm import export invite share market proof backup doctor dev")];

/// Titles, each with the names of its commands.
type Groups = &'static [(&'static str, &'static str)];

/// The commands with a grouped list.
const GROUPS: [(&str, Groups); 2] = [
    (
        "weft",
        &[
            ("Start", "up login credentials journal dev faucet context completions"),
            (
                "Readings",
                "post streams value time-zone read tail watch alarm incident receiver import \
                 export forward sql",
            ),
            ("Devices", "device note command gateway peer firmware"),
            ("Sharing, sale and payment", "invite share grant token market agree"),
            ("Goods", "trace"),
            ("Accounts", "address balance send history statement label key rotate recovery org"),
            ("Transactions and proofs", "get count proof stamp schedule verify"),
            ("Backups", "backup restore renew"),
            ("Nodes and networks", "init node config status doctor clock committee network bench"),
        ],
    ),
    (
        "weft device",
        &[
            ("Daily use", "new import claim list show history rename off on replace remove"),
            ("At the gateway", "set token rights endpoint report retention erase"),
            ("Ownership", "name sell buy retire"),
            ("Devices with their own key", "key pair login presence batch"),
        ],
    ),
];

/// The commands that the help of `weft` itself lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listing {
    Everyday,
    All,
}

impl Listing {
    /// The parser prints the help itself, so the selection must precede it.
    pub(crate) fn selected_by(mut arguments: impl Iterator<Item = OsString>) -> Self {
        let flag = format!("--{ALL_FLAG}");
        if arguments.any(|argument| argument == *flag) { Self::All } else { Self::Everyday }
    }
}

/// The argument for [`Listing::All`].
pub(crate) fn all_flag() -> Arg {
    let help = "Print all commands, the terms and the exit codes";
    Arg::new(ALL_FLAG).long(ALL_FLAG).action(ArgAction::Help).help(help).display_order(1_000)
}

/// Adds first steps, groups and examples to the command `weft`.
pub(crate) fn complete(weft: Command, listing: Listing) -> Command {
    let first_steps = format!("{}\n{FIRST_STEPS}", heading(&weft, "First steps"));
    let examples = Vec::from_iter(EXAMPLES.lines());
    let weft = weft.mut_subcommands(|command| with_examples(command, "weft", &examples));
    let weft = weft.before_help(first_steps);
    match listing {
        Listing::Everyday => with_list(weft, "Everyday commands", EVERYDAY),
        Listing::All => with_groups(weft.after_help(format!("{TERMS}\n\n{EXIT_CODES}")), "weft"),
    }
}

fn with_examples(command: Command, parent: &str, examples: &[&str]) -> Command {
    let path = format!("{parent} {}", command.get_name());
    let is_own = |line: &&str| {
        line.strip_prefix(&path).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    let own = Vec::from_iter(examples.iter().copied().filter(is_own));
    let count = if command.has_subcommands() { PARENT_EXAMPLES_MAX } else { own.len() };
    let mut text = command.get_after_help().map_or_else(String::new, |text| format!("{text}\n\n"));
    text += &heading(&command, "Examples");
    text.extend(own.iter().take(count).flat_map(|line| ["\n  ", line]));
    let command = command.mut_subcommands(|below| with_examples(below, &path, &own));
    with_groups(command.after_help(text), &path)
}

fn with_groups(command: Command, path: &str) -> Command {
    match GROUPS.iter().find(|(known, _)| *known == path) {
        Some((_, groups)) => with_list(command, "Commands", groups),
        None => command,
    }
}

/// The list stays one paragraph with an indented line per command, as scripts expect.
fn with_list(command: Command, name: &str, groups: Groups) -> Command {
    let mut list = heading(&command, name);
    let bold = command.get_styles().get_literal();
    for (title, names) in groups {
        if !title.is_empty() {
            let _ = write!(list, "\n{title}");
        }
        for below in names.split(' ').filter_map(|name| command.find_subcommand(name)) {
            let name = below.get_name();
            let about = below.get_about().cloned().unwrap_or_default();
            let _ = write!(list, "\n  {bold}{name:<11}{bold:#}  {about}");
        }
    }
    let options = heading(&command, "Options");
    command.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{{before-help}}{list}\n\n\
         {options}\n{{options}}{{after-help}}"
    ))
}

fn heading(command: &Command, title: &str) -> String {
    let style = command.get_styles().get_header();
    format!("{style}{title}:{style:#}")
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, error::ErrorKind};
    use weft_core::{
        address::{Address, NetworkKind},
        digest::KeyId,
    };

    use super::*;
    use crate::cli::Cli;

    /// The command and all visible commands below it, with their paths.
    fn tree<'a>(command: &'a Command, path: &str) -> Vec<(String, &'a Command)> {
        let visible = command.get_subcommands().filter(|below| !below.is_hide_set());
        let below = visible.flat_map(|below| tree(below, &format!("{path} {}", below.get_name())));
        below.chain([(path.to_owned(), command)]).collect()
    }

    /// Splits a line like a shell. Examples have single quotes only.
    fn words(line: &str) -> Vec<&str> {
        let split = |(part, is_quoted)| {
            if is_quoted { vec![part] } else { str::split_whitespace(part).collect() }
        };
        line.split('\'').zip([false, true].into_iter().cycle()).flat_map(split).collect()
    }

    #[test]
    fn each_example_parses() {
        let (mut weft, address) =
            (Cli::command(), Address::of(KeyId([7; 32])).text(NetworkKind::Test));
        let first_steps = FIRST_STEPS.lines().filter_map(|line| line.trim().split("  ").next());
        let lines = EXAMPLES.lines().filter(|line| !line.is_empty()).chain(first_steps);
        let errors = String::from_iter(lines.filter_map(|line| {
            let line = line.replace("$ADDRESS", &address).replace("$KEY_ID", &"07".repeat(32));
            let error = weft.try_get_matches_from_mut(words(&line)).err()?;
            (error.kind() != ErrorKind::DisplayHelp).then(|| format!("{line}\n{error}\n"))
        }));
        assert!(errors.is_empty(), "{errors}");
    }

    #[test]
    fn each_command_shows_an_example() {
        let weft = complete(Cli::command(), Listing::All);
        let lacking = tree(&weft, "weft").into_iter().filter_map(|(path, command)| {
            let text = command.get_before_help().or(command.get_after_help()).unwrap().to_string();
            (!text.contains(&format!("\n  {path}"))).then_some(path)
        });
        assert_eq!(Vec::from_iter(lacking), [""; 0], "add lines to examples.txt");
    }

    #[test]
    fn the_first_screen_fits_a_terminal_and_has_each_everyday_command() {
        let help = complete(Cli::command(), Listing::Everyday).render_help().to_string();
        assert!(help.lines().count() <= 35, "{help}");
        for name in EVERYDAY.iter().flat_map(|(_, names)| names.split(' ')) {
            assert!(help.contains(&format!("\n  {name} ")), "{name} is no command");
        }
    }

    #[test]
    fn each_command_is_in_one_group() {
        let weft = Cli::command();
        for (path, groups) in GROUPS {
            let (_, command) =
                tree(&weft, "weft").into_iter().find(|(one, _)| one == path).unwrap();
            let mut all = Vec::from_iter(command.get_subcommands().map(Command::get_name));
            let mut grouped = Vec::from_iter(groups.iter().flat_map(|(_, names)| names.split(' ')));
            all.sort_unstable();
            grouped.sort_unstable();
            assert_eq!(grouped, all);
        }
    }
}
