//! `weft token`: manages the reader tokens of a site, or those in the data directories of nodes.
//!
//! Invariant: a token is printed once, after all selected nodes have its digest.
//!
//! A network folder, a configuration file or a data directory selects the nodes.

mod site;

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use jiff::tz::TimeZone;
use serde_json::{Value, json};
use weft_api::{StreamPattern, machine_time, time_text};
use weft_core::time::Time;
use weft_node::Config;
use weft_node::tokens::{ReaderToken, Scope, TokenFileError, TokenName, TokenStore};
use weft_text::parse::parse_token_pattern;

use crate::args::environment;
use crate::failure::{Exit, Failure};
use crate::output::Output;
use crate::print::list::List;

const COLUMNS: [&str; 4] = ["TOKEN", "VALID", "READS", "NODES"];
const NO_TOKENS: &str = "no tokens; create one with `weft token new NAME --read PATTERN`";

/// The folder of `weft dev`.
const DEV_FOLDER: &str = "weft-dev";

const NEXT: &str = "select the folder of `weft dev` or `weft init` with --dir DIR, or one node \
                    with --config FILE or --data-dir DIR";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a token and print it; running nodes accept it at once
    New(NewToken),
    /// List the tokens, without their secrets
    List(NodeSelection),
    /// Remove a token; its event streams end within 5 seconds
    Remove {
        /// Name of the token
        name: TokenName,
        #[command(flatten)]
        nodes: NodeSelection,
    },
}

#[derive(Debug, clap::Args)]
struct NewToken {
    /// Name of the person or program that gets the token
    name: TokenName,
    /// Streams that the token opens, such as 'hall/*'; * matches any characters
    #[arg(long, value_name = "PATTERN", num_args = 1.., required_unless_present = "all")]
    #[arg(value_parser = parse_token_pattern)]
    read: Vec<StreamPattern>,
    /// Open all content, for operators: also transactions, histories, proofs and the explorer
    #[arg(long, conflicts_with = "read")]
    all: bool,
    /// Expiry: a span from now (90d, 12h), or a date or time in UTC [default: valid until removed]
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    #[command(flatten)]
    nodes: NodeSelection,
}

pub(crate) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let (Action::New(NewToken { nodes, .. }) | Action::List(nodes) | Action::Remove { nodes, .. }) =
        &args.action;
    if let Some(client) = site::select(nodes, output) {
        return site::run(&args.action, &client, output).await;
    }
    let dirs = nodes.data_dirs()?;
    let stores: Vec<_> = dirs.iter().map(|dir| TokenStore::new(dir)).collect();
    match &args.action {
        Action::New(new) => create(new, &stores, output)?,
        Action::List(_) => list(&stores, output)?,
        Action::Remove { name, .. } => remove(name, &stores, output)?,
    }
    note_open_nodes(&dirs, output);
    Ok(())
}

fn create(new: &NewToken, stores: &[TokenStore], output: Output) -> Result<(), Failure> {
    let name = &new.name;
    let until = new.until.as_deref().map(expiry).transpose()?;
    let scope = Scope { read: new.read.clone(), all: new.all, until };
    let token = ReaderToken::generate(name.clone())?;
    for (done, store) in stores.iter().enumerate() {
        let Err(error) = store.add(&token, &scope) else { continue };
        stores.iter().take(done).try_for_each(|store| store.remove(name).map(drop))?;
        return Err(match error.cause.kind() {
            ErrorKind::AlreadyExists => Failure::usage(format!("token {name} already exists"))
                .next(format!("choose another name, or first run `weft token remove {name}`")),
            _ => error.into(),
        });
    }
    let files: Vec<_> = stores.iter().map(|store| store.file(name).display().to_string()).collect();
    let token = token.as_str();
    let value = json!({ "name": name.to_string(), "token": token, "read": scope.read,
        "all": scope.all, "until": until, "files": files });
    output.show(&value, || {
        let read = read_text(&scope);
        let until = until_text(&scope);
        let files = files.join("\n        ");
        format!(
            "token   {token}  (shown only once)\nreads   {read}\nuntil   {until}\ndigest  {files}"
        )
    })
}

fn expiry(text: &str) -> Result<u64, Failure> {
    let now = machine_time();
    let until = time_text::parse_future(text, now, &TimeZone::UTC);
    let until = until.map_err(|error| Failure::usage(error).during("--until"))?;
    if until <= now {
        let cause = format!("--until {text} is not in the future");
        return Err(Failure::usage(cause).next("give a later date, or a span such as 90d"));
    }
    Ok(until.as_millis())
}

/// Prints one line per name and scope. A damaged file does not hide the other tokens.
fn list(stores: &[TokenStore], output: Output) -> Result<(), Failure> {
    let mut names = BTreeSet::new();
    for store in stores {
        names.extend(store.names()?);
    }
    if names.is_empty() {
        output.note(NO_TOKENS);
    }
    let mut list = List::new(COLUMNS, output);
    let mut result = Ok(());
    for name in &names {
        let mut scopes = Vec::new();
        for store in stores {
            match store.scope(name) {
                Ok(scope) => scopes.extend(scope),
                Err(error) => result = Err(error.into()),
            }
        }
        for equal in scopes.chunk_by(PartialEq::eq) {
            let Some(scope) = equal.first() else { continue };
            let (value, cells) = row(&name.to_string(), scope, equal.len(), stores.len());
            list.add(&value, || cells)?;
        }
    }
    list.finish()?;
    result
}

fn row(name: &str, scope: &Scope, nodes: usize, selected: usize) -> (Value, [String; 4]) {
    let is_expired = scope.is_expired(machine_time());
    let value = json!({ "name": name, "read": scope.read, "all": scope.all,
        "until": scope.until, "expired": is_expired, "nodes": nodes });
    let state = if is_expired { "expired" } else { "until" };
    let valid = format!("{state} {}", until_text(scope));
    let places =
        if nodes < selected { format!("(at {nodes} of {selected} nodes)") } else { String::new() };
    (value, [name.to_owned(), valid, read_text(scope), places])
}

fn remove(name: &TokenName, stores: &[TokenStore], output: Output) -> Result<(), Failure> {
    // An error at one node must not leave the token valid at the others.
    let results: Vec<_> = stores.iter().map(|store| store.remove(name)).collect();
    let nodes = results.into_iter().map(|found| found.map(usize::from));
    let nodes = nodes.sum::<Result<usize, _>>()?;
    if nodes == 0 {
        let failure = Failure::new(Exit::NotFound, format!("no token with the name {name}"));
        return Err(failure.next("list the tokens with `weft token list`"));
    }
    show_removed(name, nodes, output)
}

fn show_removed(name: &TokenName, nodes: usize, output: Output) -> Result<(), Failure> {
    let value = json!({ "removed": name.to_string(), "nodes": nodes });
    output.show(&value, || format!("removed token {name}"))
}

fn note_open_nodes(dirs: &[PathBuf], output: Output) {
    let open = dirs.iter().filter(|dir| !TokenStore::new(dir).is_required());
    let open: Vec<_> = open.map(|dir| dir.display().to_string()).collect();
    if !open.is_empty() {
        output.note(&format!(
            "still open to all readers: {}\ntokens take effect once a node starts with \
             `readers = \"tokens\"` in section [api], or with --set api.readers=tokens",
            open.join(", ")
        ));
    }
}

fn read_text(scope: &Scope) -> String {
    let patterns: Vec<_> = scope.read.iter().map(ToString::to_string).collect();
    if scope.all { "all content".to_owned() } else { patterns.join(", ") }
}

fn until_text(scope: &Scope) -> String {
    let format = |until| time_text::format(Time::from_millis(until), &TimeZone::UTC);
    scope.until.map_or_else(|| "removed".to_owned(), format)
}

impl From<TokenFileError> for Failure {
    fn from(error: TokenFileError) -> Self {
        let next = match error.cause.kind() {
            ErrorKind::InvalidData => {
                "remove the token with `weft token remove`, and create it again"
            }
            _ => "check the folder and the disk, and run the command as the user of the node",
        };
        Self::failed(error).next(next)
    }
}

#[derive(Debug, clap::Args)]
#[group(multiple = false)]
struct NodeSelection {
    /// Folder of `weft dev` or `weft init`: selects all its nodes [default: your site, or else
    /// weft-dev]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Configuration file of one node
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Data directory of one node
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

impl NodeSelection {
    /// Whether no flag selects a node.
    const fn is_empty(&self) -> bool {
        self.dir.is_none() && self.config.is_none() && self.data_dir.is_none()
    }

    /// Returns the data directories of the selected nodes; at least one.
    fn data_dirs(&self) -> Result<Vec<PathBuf>, Failure> {
        let dirs = match (&self.config, &self.data_dir) {
            (Some(file), _) => {
                vec![Config::load(Some(file), environment(), &[])?.node.data_dir]
            }
            (None, Some(dir)) => vec![dir.clone()],
            (None, None) => network_dirs(self.dir.as_deref().unwrap_or(DEV_FOLDER.as_ref()))?,
        };
        let is_of_node = |dir: &Path| dir.join("store").exists() || dir.join("node.key").exists();
        if let Some(dir) = dirs.iter().find(|dir| !is_of_node(dir)) {
            let cause = format!("cannot find the store or key of a node in {}", dir.display());
            return Err(Failure::usage(cause).next(format!("start the node once, or {NEXT}")));
        }
        Ok(dirs)
    }
}

/// Returns the data directories of all files `nodeN.toml` in a folder.
fn network_dirs(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let missing = |cause: String| {
        Failure::usage(format!("no nodes in {}: {cause}", dir.display())).next(NEXT)
    };
    let mut dirs = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| missing(error.to_string()))? {
        let entry = entry.map_err(|error| missing(error.to_string()))?;
        let name = entry.file_name();
        let index = name.to_str().and_then(|name| name.strip_prefix("node")?.strip_suffix(".toml"));
        if index.is_some_and(|index| index.bytes().all(|byte| byte.is_ascii_digit())) {
            dirs.push(Config::load(Some(&entry.path()), [], &[])?.node.data_dir);
        }
    }
    dirs.sort();
    dirs.dedup();
    if dirs.is_empty() { Err(missing("node0.toml is missing".to_owned())) } else { Ok(dirs) }
}
