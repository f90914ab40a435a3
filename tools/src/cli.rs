//! Command line of `weft`: the list of commands, the global options, and the environment.
//!
//! Invariant: the arguments of a command are defined in the module of that command.

use std::{env, ffi::OsString};

use clap::{Arg, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use weft_sdk::{advertise, devices::names::nearby_registry, files::contexts, site::finder};

use crate::{
    args::{environment, once::Once, receivers::SMTP_PASSWORD},
    commands::{
        address, agree, alarm, backup, balance, bench, clock, command, committee, completions,
        config, context, count, credentials, dev, device, doctor, export, faucet, firmware,
        forward, gateway, get, grant, history, import, incident, init, invite, journal, key, label,
        login, market, network, node, org, peer, post, proof, read, receiver, recovery, renew,
        restore, rotate, schedule, send, share, sql, stamp, statement, status, streams, tail,
        token, trace, up, value, verify, watch,
    },
    failure::Failure,
    help,
    output::Output,
    webhook::WEBHOOK_SECRET,
};

/// Verbs that mean the same in each group of commands.
const CREATING_VERBS: [&str; 3] = ["add", "new", "create"];

/// Variable with the password of `weft forward`, which `weft-data` reads.
const TARGET_PASSWORD: &str = "WEFT_TARGET_PASSWORD";

/// Run, use and inspect a Weft network, a distributed ledger for machines. Posting costs no money,
/// only a little computing time
#[derive(Debug, Parser)]
#[command(name = "weft", version, propagate_version = true, arg = help::all_flag())]
pub(crate) struct Cli {
    /// Print JSON, one value per line, instead of text
    #[arg(long, global = true, display_order = 900)]
    pub(crate) json: bool,

    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run your site: sensors, their private readings, proofs and partners, in one folder
    Up(up::Args),
    /// Log in to a site from another machine or user
    Login(login::Args),
    /// List all logins, links and tokens of your site, with creator and last use, or end one
    Credentials(credentials::Args),
    /// Add a partner to your site with one ticket, list the partners, or remove one
    Invite(invite::Args),
    /// Let a partner read a device, list the shares, or end one
    Share(share::Args),
    /// Run a local test network with a gateway and a demo sensor
    Dev(dev::Args),
    /// Create the files of a lasting network, or of a node that joins one; to try Weft, use `dev`
    Init(init::Args),
    /// Run a node, which stores the ledger and serves the HTTP API
    Node(node::Args),
    /// Check or print the settings of a node or a gateway
    Config(config::Args),
    /// Show the time of a site or node, or confirm that its system clock is right
    Clock(clock::Args),
    /// Show, change or recover the committee of validators
    Committee(committee::Args),
    /// Show or change protocol version, parameters and governors of the network
    Network(network::Args),
    /// Run a gateway that accepts readings from devices over MQTT, HTTP and CoAP
    Gateway(gateway::Args),
    /// Write all files of a running or stopped site, gateway, seller or buyer into one file
    Backup(backup::Args),
    /// Put the files of such a backup back, on this or on another host
    Restore(restore::Args),
    /// Replace the keys and tokens of a site, so that its earlier backups open nothing
    Renew(renew::Args),
    /// Let an outside authority time-stamp the record of your site each hour
    Stamp(stamp::Args),
    /// Add, claim, list, disable, replace and sell devices
    Device(device::Args),
    /// Define the commands of a relay or a lock, send them, and show who sent what
    #[expect(clippy::enum_variant_names, reason = "the variant is the word on the command line")]
    Command(command::Args),
    /// Request, give and revoke access to devices
    Grant(grant::Args),
    /// Manage the members of an organisation
    Org(org::Args),
    /// Let guardians replace the lost key of an account
    Recovery(recovery::Args),
    /// Connect devices to each other without a node
    Peer(peer::Args),
    /// Publish firmware releases, and check them as a device does
    Firmware(firmware::Args),
    /// Let sensor data decide about payments and devices
    Agree(agree::Args),
    /// Record supply-chain events, and trace where goods came from and went (EPCIS 2.0)
    Trace(trace::Args),
    /// Manage the tokens that let others read streams
    Token(token::Args),
    /// Create and show keys, or sign for other programs as an agent
    Key(key::Args),
    /// Sell streams, and buy streams of others
    Market(market::Args),
    /// Post readings to a stream
    Post(post::Args),
    /// List streams with their newest reading, rate and issuers
    Streams(streams::Args),
    /// Show the newest reading of a stream, the reading at a time, or a range of readings
    Read(read::Args),
    /// Write the readings of a stream as CSV, JSON Lines or Parquet, or all streams into tables
    Export(export::Args),
    /// Bring earlier readings into a private device: CSV, JSON Lines, or an export of InfluxDB
    Import(import::Args),
    /// Send readings to NATS, Kafka, MQTT, a webhook or Prometheus (needs the program weft-data)
    Forward(forward::Args),
    /// Query exported tables with SQL (needs the program weft-data)
    Sql(sql::Args),
    /// Follow a stream: print new readings, as text on a terminal and as JSON in a pipe
    Tail(tail::Args),
    /// Report values beyond a limit and silent sensors, in the terminal or to a webhook
    Watch(watch::Args),
    /// Let your site report limits, states and silent sensors by e-mail, chat or webhook
    Alarm(alarm::Args),
    /// List the incidents that the alarms of your site have opened, and acknowledge them
    Incident(incident::Args),
    /// Set up the e-mail addresses, chats and webhooks that get the alarms of your site
    Receiver(receiver::Args),
    /// Show who did what at your site: incidents, notes, and changes with their old and new values
    Journal(journal::Args),
    /// Add a note on a device to the journal, such as a calibration with its certificate
    Note(journal::NoteArgs),
    /// Give the values of your site names, units and words for their states
    Value(value::Args),
    /// Show or set the time zone of your site's messages and reports
    TimeZone(value::ZoneArgs),
    /// Let your site send reports each month, week or day, into a folder or by e-mail
    Schedule(schedule::Args),
    /// Show a transaction
    Get(get::Args),
    /// Show the address of an account
    Address(address::Args),
    /// Save --node, --key, --devices and your host under a name, in place of flags on each line
    Context(context::Args),
    /// Give names to addresses, on this machine
    Label(label::Args),
    /// Show the balance of an account
    Balance(balance::Args),
    /// Pay an amount to an address and wait until the payment is final
    Send(Once<send::Args>),
    /// Replace the key of an account and wait until the change is final
    Rotate(rotate::Args),
    /// List the transactions of an account with their outcomes
    History(history::Args),
    /// List each credit, debit, lock and refund of an account, also as CSV
    Statement(statement::Args),
    /// Get test money from the faucet of a test network
    Faucet(Once<faucet::Args>),
    /// Let the ledger count the readings of streams, so that a span can be proved complete
    Count(count::Args),
    /// Download a file that proves a final transaction, or all readings of a span, offline
    Proof(proof::Args),
    /// Verify such a proof file, a saved agreement or a trace file, offline
    Verify(verify::Args),
    /// Run benchmarks (needs the program weft-bench)
    Bench(bench::Args),
    /// Show node status
    Status(status::Args),
    /// Diagnose a site or a node, and print how to fix problems
    Doctor(doctor::Args),
    /// Print a completion script for a shell
    Completions(completions::Args),
}

impl Cli {
    /// Parses the arguments of this process, with the values of the context as defaults.
    pub(crate) fn from_process(commit: &str) -> Result<Self, clap::Error> {
        if !may_use_site(env::args_os().skip(1)) {
            finder::ignore_sites();
        }
        let mut command = Self::command();
        if !commit.is_empty() {
            command = command.version(&*format!("{} ({commit})", weft_node::VERSION).leak());
        }
        let listing = help::Listing::selected_by(env::args_os());
        let command = help::complete(with_synonyms(command), listing).mut_subcommands(|command| {
            // A default of its flags would override its configuration file.
            if command.get_name() == "gateway" { command } else { with_defaults(command) }
        });
        Self::from_arg_matches(&command.try_get_matches()?)
    }
}

impl Command {
    /// Warns a service of unknown variables, and fails if the command needs an unusable context.
    pub(crate) fn check_environment(&self, output: Output) -> Result<(), Failure> {
        if let Self::Node(_) | Self::Gateway(_) | Self::Config(_) | Self::Doctor(_) = self {
            warn_about_unknown_variables(output);
        }
        if self.uses_context() {
            contexts::active()?;
        }
        Ok(())
    }

    const fn uses_context(&self) -> bool {
        !matches!(self, Self::Context(_) | Self::Dev(_) | Self::Node(_) | Self::Gateway(_))
            && !matches!(self, Self::Backup(_) | Self::Restore(_) | Self::Up(_) | Self::Login(_))
            && !matches!(self, Self::Renew(_))
    }

    /// Whether a closed output ends the command. All others finish first, so that exit code 0 means
    /// that they took effect.
    pub(crate) const fn is_for_its_output(&self) -> bool {
        match self {
            Self::Agree(args) => args.is_watch(),
            Self::Market(args) => args.is_purchase(),
            Self::Watch(args) => !args.has_webhook(),
            Self::Dev(_) | Self::Export(_) | Self::Get(_) | Self::History(_) => true,
            Self::Peer(_) | Self::Read(_) | Self::Streams(_) | Self::Tail(_) => true,
            Self::Statement(_) => true,
            _ => false,
        }
    }
}

/// Whether the running site of the user can be the context. A service has settings of its own, and
/// a command with another node keeps the defaults that it had before the site.
fn may_use_site(arguments: impl Iterator<Item = OsString>) -> bool {
    let words = Vec::from_iter(arguments.map(|word| word.to_string_lossy().into_owned()));
    let command = words.iter().find(|word| !word.starts_with('-')).map(String::as_str);
    let is_own_choice = |word: &String| matches!(word.split('=').next(), Some("--node"));
    !matches!(command, Some("up" | "dev" | "init" | "node" | "gateway" | "context"))
        && !words.iter().any(is_own_choice)
}

/// Gives each command with one of [`CREATING_VERBS`], as its name or an alias, the other ones.
fn with_synonyms(command: clap::Command) -> clap::Command {
    let has_name = |verb: &&str| {
        command.get_name() == *verb || command.get_all_aliases().any(|alias| alias == *verb)
    };
    let (known, missing): (Vec<_>, Vec<_>) = CREATING_VERBS.into_iter().partition(has_name);
    let command = if known.is_empty() { command } else { command.aliases(missing) };
    command.mut_subcommands(with_synonyms)
}

fn with_defaults(command: clap::Command) -> clap::Command {
    let default = |argument: &Arg| {
        let variable = argument.get_env()?.to_str()?;
        // The commands that manage devices have no default, and search further.
        let has_default = !argument.get_default_values().is_empty();
        let nearby =
            || (variable == "WEFT_DEVICES" && has_default).then(|| nearby_registry().as_os_str());
        contexts::active().ok()?.value(variable).or_else(nearby)
    };
    command.mut_subcommands(with_defaults).mut_args(|argument| match default(&argument) {
        Some(value) => argument.default_value(value),
        None => argument,
    })
}

/// Names each `WEFT_*` variable that no command reads. Values may be secret and are not printed.
fn warn_about_unknown_variables(output: Output) {
    let command = Cli::command();
    for (name, _) in environment() {
        // The configuration validates names with `__`.
        let is_setting = name.starts_with("WEFT_") && !name.contains("__");
        let without_flag = [
            WEBHOOK_SECRET,
            SMTP_PASSWORD,
            TARGET_PASSWORD,
            contexts::VARIABLE,
            advertise::VARIABLE,
        ];
        if is_setting && !without_flag.contains(&name.as_str()) && !reads(&command, &name) {
            output.note(&format!(
                "warning: unknown environment variable {name} is ignored; settings have two \
                 underscores between section and key, as in WEFT_API__LISTEN"
            ));
        }
    }
}

fn reads(command: &clap::Command, name: &str) -> bool {
    command.get_arguments().any(|argument| argument.get_env().is_some_and(|known| known == name))
        || command.get_subcommands().any(|below| reads(below, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Flags with a value in the context, and the variables by which [`with_defaults`] finds them.
    const SAVED: [(&str, &str); 4] = [
        ("node", "WEFT_NODE"),
        ("key", "WEFT_KEY"),
        ("devices", "WEFT_DEVICES"),
        ("ca", "WEFT_CA_FILE"),
    ];

    /// Flags that select the key of a node, a gateway or a device instead of the user's.
    const OTHER_KEYS: [&str; 8] = [
        "node --key",
        "clock accept --key",
        "committee recover --key",
        "gateway --key",
        "backup gateway --key",
        "device pair --key",
        "device login --key",
        "trace follow --key",
    ];

    /// Flags whose command reads the context itself.
    const OWN_DEFAULTS: [&str; 4] =
        ["init --ca", "committee trust --devices", "gateway --devices", "backup gateway --devices"];

    fn without_context(command: &clap::Command, path: &str) -> Vec<String> {
        let own = command.get_arguments().filter_map(|argument| {
            let (flag, variable) =
                SAVED.iter().find(|(flag, _)| argument.get_long() == Some(flag))?;
            argument
                .get_env()
                .is_none_or(|read| read != *variable)
                .then(|| format!("{path}--{flag}"))
        });
        let below = command.get_subcommands().filter(|below| below.get_name() != "context");
        let below =
            below.flat_map(|below| without_context(below, &format!("{path}{} ", below.get_name())));
        own.chain(below).collect()
    }

    #[test]
    fn each_creating_verb_selects_the_same_command() {
        let weft = with_synonyms(Cli::command());
        let mut groups = Vec::new();
        for group in weft.get_subcommands() {
            let found = CREATING_VERBS.map(|verb| Some(group.find_subcommand(verb)?.get_name()));
            assert!(found.iter().all(|name| *name == found[0]), "{}", group.get_name());
            groups.extend(found[0].map(|_| group.get_name()));
        }
        for group in ["agree", "command", "context", "device", "grant", "key", "label", "token"] {
            assert!(groups.contains(&group), "{group}");
        }
        weft.debug_assert();
    }

    #[test]
    fn each_command_honours_the_context() {
        let mut flags = without_context(&Cli::command(), "");
        flags.retain(|flag| !OTHER_KEYS.iter().chain(&OWN_DEFAULTS).any(|known| known == flag));
        assert_eq!(flags, [""; 0], "give the flag its variable");
    }
}
