//! `weft committee trust` and `save`: the files with the committee that verifies proofs.
//!
//! Invariant: `trust` takes only a file that the user has named and confirmed. A node only
//! checks that the file belongs to its chain.
//!
//! Invariant: `save` replaces only a committee file of the same network, and never by an
//! older committee.

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Map, Value, json};
use weft_api::{NodeClient, network::TrustError};
use weft_core::epoch::{Handover, Trust};
use weft_keys::committee_file::VARIABLE;
use weft_readings::trusted;
use weft_sdk::{
    devices::names::is_url,
    files::{committee_file, contexts},
    network::fetch,
    site::finder,
};
use weft_site::{Folder, governance::effect::list};
use weft_text::{
    files::{create_file, is_taken, replace_file},
    format::rows,
    ids::short,
};

use super::recovery_file;
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

const AFTER_HELP: &str = "\
Without an option, the committee applies to the commands and libraries of the current context, and
to the gateway of this machine, which needs no restart. Restart other programs that are running.
WEFT_COMMITTEE=FILE selects a file for one program.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// Recovery file, committee file or genesis file [default: show the trusted committee]
    file: Option<PathBuf>,
    /// Set it only for the gateway with this registry file
    #[arg(long, value_name = "FILE", conflicts_with = "out")]
    devices: Option<PathBuf>,
    /// Set it only in this file, which a service gets as `WEFT_COMMITTEE`
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Also replace a committee of another network, a later epoch, or a damaged file
    #[arg(long, requires = "file")]
    replace: bool,
    /// Do not ask for confirmation
    #[arg(long, requires = "file")]
    yes: bool,
}

pub(super) async fn run(args: &Args, node: &NodeClient, output: Output) -> Result<(), Failure> {
    let site = local_site(node);
    let files = args.files(site.as_ref(), output)?;
    let Some(source) = &args.file else { return show_all(&files, output) };
    let mut present = Vec::new();
    for file in files.iter().filter(|file| is_taken(file)) {
        match load_present(file) {
            Ok(trust) => present.push((file, trust)),
            Err(_) if args.replace && args.out.is_none() => {}
            Err(failure) => return Err(failure),
        }
    }
    let (trust, id) = if recovery_file::is_one(source) {
        let genesis = Trust::from(&node.genesis().await?);
        let handover = recovery_file::load(source, genesis.network())?;
        let known = present.iter().map(|(_, trust)| trust);
        let known = known.filter(|trust| trust.genesis == genesis.genesis);
        let base = known.max_by_key(|trust| trust.config.number).unwrap_or(&genesis).clone();
        (recovered(base, genesis, &handover, node).await?, Some(recovery_file::id(&handover)))
    } else {
        (named(source, &present, node, output).await?, None)
    };
    if !args.replace {
        present.iter().try_for_each(|(file, old)| check_successor(file, old, &trust))?;
    }
    let is_current = |file: &&PathBuf| present.iter().any(|one| one.0 == *file && one.1 == trust);
    let outdated = Vec::from_iter(files.iter().filter(|file| !is_current(file)));
    if !outdated.is_empty() {
        let file = id.map(|id| format!("{}, id {id}", source.display()));
        let preview = rows("file", file) + &describe(&trust);
        let question = "Compare this with what the operators of the network have published. Trust?";
        output.require_consent(args.yes, &preview, question)?;
    }
    for file in &outdated {
        match &site {
            Some(site) if file.starts_with(site.path()) => {
                site.as_owner(|| Ok(store(file, &trust)))??;
            }
            _ => store(file, &trust)?,
        }
    }
    let verb = if outdated.is_empty() { "in force" } else { "trusted" };
    let epoch = trust.config.number;
    let lines =
        files.iter().map(|file| format!("committee of epoch {epoch} in {}", file.display()));
    let mut value = fields(Some(&trust));
    value.extend([("files".into(), json!(files)), ("changed".into(), json!(!outdated.is_empty()))]);
    output.show(&value, || rows(verb, lines))
}

/// The folder of the site of `node`, if this user can open that folder.
fn local_site(node: &NodeClient) -> Option<Folder> {
    Folder::at(&finder::folder_at(node.url())?).ok()
}

impl Args {
    /// The files that the command reads and writes.
    fn files(&self, site: Option<&Folder>, output: Output) -> Result<Vec<PathBuf>, Failure> {
        match (&self.out, &self.devices) {
            (Some(file), _) => return Ok(vec![file.clone()]),
            (_, Some(url)) if is_url(url) => {
                return Err(Failure::usage("a gateway takes no committee over the network")
                    .next("run this command on its machine, with its registry file"));
            }
            (_, Some(registry)) => return Ok(vec![committee_file::of_gateway(registry)?]),
            (None, None) => {}
        }
        let own = committee_file::of_active_context()?;
        if let Some(other) = contexts::path(VARIABLE).filter(|other| *other != own) {
            output.note(&format!("warning: {VARIABLE} selects {} instead", other.display()));
        }
        if let Some(site) = site {
            return Ok(vec![own, committee_file::of_gateway(&site.registry())?]);
        }
        let gateway = committee_file::of_local_gateway(output.notes()).unwrap_or_else(|error| {
            output.note(&format!("warning: no gateway is included: {}", error.cause()));
            None
        });
        Ok([own].into_iter().chain(gateway).collect())
    }
}

/// Reads a file that the command may replace.
fn load_present(file: &Path) -> Result<Trust, Failure> {
    let other = || Failure::usage(format!("{} is no committee file", file.display()));
    let loaded = trusted::load_saved(file).map_err(Failure::from);
    let loaded = loaded.and_then(|trust| trust.ok_or_else(other));
    loaded.map_err(|failure| failure.next("add --replace, or with --out select another file"))
}

/// `base` after the recovery with `handover`.
async fn recovered(
    mut base: Trust,
    mut genesis: Trust,
    handover: &Handover,
    node: &NodeClient,
) -> Result<Trust, Failure> {
    let epoch = handover.config.number;
    let last = handover.last.vote();
    let same_start =
        base.replaced.iter().any(|one| (one.recovery_epoch, one.last) == (epoch, last));
    if same_start && (base.config.number > epoch || base.config == handover.config) {
        return Ok(base);
    }
    if !recovery_file::is_applied(handover, node).await? {
        let cause = format!("the node at {} has not applied this recovery file", node.url());
        return Err(Failure::new(Exit::Refused, cause)
            .next("select a node of the recovered network with --node, and check the file's id"));
    }
    if base.config.number < epoch {
        recovery_file::check_next(&base, handover, node).await?;
        base.recover(handover);
    } else if base.replaced.is_empty()
        && recovery_file::check_next(&genesis, handover, node).await.is_ok()
    {
        // A committee file of this or a later epoch, without the replaced committee.
        genesis.recover(handover);
        base.replaced = genesis.replaced;
    }
    Ok(base)
}

/// The committee of a committee file or a genesis file. It keeps the known replaced committees.
async fn named(
    source: &Path,
    present: &[(&PathBuf, Trust)],
    node: &NodeClient,
    output: Output,
) -> Result<Trust, Failure> {
    let mut trust = trusted::load(source)?;
    let genesis = trust.genesis;
    let epoch = trust.config.number;
    for (_, old) in present.iter().filter(|(_, old)| old.genesis == genesis) {
        for one in old.replaced.iter().filter(|one| one.recovery_epoch <= epoch) {
            if trust.replaced.iter().all(|known| known.recovery_epoch != one.recovery_epoch) {
                trust.replaced.push(one.clone());
            }
        }
    }
    trust.replaced.sort_by_key(|one| one.recovery_epoch);
    // The command also works without a node.
    if node.constants().await.is_ok_and(|shown| shown.genesis != genesis) {
        output.note(&format!("warning: the node at {} is of another network", node.url()));
    }
    Ok(trust)
}

fn check_successor(file: &Path, old: &Trust, new: &Trust) -> Result<(), Failure> {
    let content = if old.genesis != new.genesis {
        format!("a committee of another network, {:?}", old.label)
    } else if old.config.number > new.config.number {
        format!("the later committee of epoch {}", old.config.number)
    } else if old.config.number == new.config.number && old.config != new.config {
        format!("another committee for epoch {}", old.config.number)
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!("{} has {content}", file.display()))
        .next("check the file and the context; --replace gives up that committee"))
}

fn store(file: &Path, trust: &Trust) -> Result<(), Failure> {
    // A failure shows when the file is written.
    let _ = file.parent().map(fs::create_dir_all);
    let stored = replace_file(file, &trust.to_string());
    Ok(stored.map_err(|error| error.next("repeat this as a user who may write that folder"))?)
}

fn show_all(files: &[PathBuf], output: Output) -> Result<(), Failure> {
    files.iter().try_for_each(|file| {
        let trust = is_taken(file).then(|| trusted::load(file)).transpose()?;
        let mut value = fields(trust.as_ref());
        value.insert("file".into(), json!(file));
        let unset = rows("committee", ["none is set, so the genesis of the node is trusted"]);
        output.show(&value, || {
            rows("file", [file.display()]) + &trust.map_or(unset, |it| describe(&it))
        })
    })
}

/// The fields of the JSON; null if no committee is set.
fn fields(trust: Option<&Trust>) -> Map<String, Value> {
    let recoveries = |it: &Trust| Vec::from_iter(it.replaced.iter().map(|one| one.last.index.0));
    Map::from_iter([
        ("epoch".into(), json!(trust.map(|it| it.config.number))),
        ("genesis".into(), json!(trust.map(|it| it.genesis.to_string()))),
        ("config".into(), json!(trust.map(|it| it.config.id(it.network()).to_string()))),
        ("recovered_after".into(), json!(trust.map(recoveries))),
    ])
}

fn describe(trust: &Trust) -> String {
    let Trust { label, genesis, config, .. } = trust;
    let validators = list(config.committee.nodes().iter().map(short));
    let replaced = trust.replaced.iter().map(|one| {
        let epoch = one.recovery_epoch;
        let last = one.last.index;
        format!("the committees before epoch {epoch} prove the commits up to {last}")
    });
    rows("network", [format!("{label:?}, genesis {genesis}")])
        + &rows("committee", [format!("epoch {}: {validators}", config.number)])
        + &rows("config", [config.id(trust.network())])
        + &rows("replaced", replaced)
}

#[derive(Debug, clap::Args)]
pub(super) struct SaveArgs {
    /// New file, or a committee file to update
    file: PathBuf,
    /// Trusted genesis or committee file, from which the handovers are verified [default: the file
    /// to update, or that of `weft committee trust` if it is newer; else the genesis of the node]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Trust the committee of this recovery file, to which no signatures lead
    #[arg(long, value_name = "FILE")]
    recovery: Option<PathBuf>,
}

pub(super) async fn save(
    args: &SaveArgs,
    node: &NodeClient,
    output: Output,
) -> Result<(), Failure> {
    let file = args.file.display().to_string();
    let taken = |kind: &str| Failure::usage(format!("{file} is {kind}")).next("select a new file");
    let load = || trusted::load_saved(&args.file)?.ok_or_else(|| taken("no committee file"));
    let old = is_taken(&args.file).then(load).transpose()?;
    // Names the cause if the node has no epochs.
    fetch(node).await?;
    let mut trust = match (&args.committee, &old) {
        (Some(trusted), _) => trusted::load(trusted)?,
        (None, Some(old)) => committee_file::newer_than(old.clone())?,
        (None, None) => trusted::select_or_genesis(node, None).await?,
    };
    if let Some(recovery) = &args.recovery {
        let handover = recovery_file::load(recovery, trust.network())?;
        if recovery_file::check_next(&trust, &handover, node).await.is_ok() {
            trust.recover(&handover);
        } else if handover.config.number > trust.config.number {
            trust.assume(&handover);
        }
    }
    let from = trust.config.number;
    node.advance_trust(&mut trust).await.map_err(|error| match error {
        TrustError::Client(error) => error.into(),
        TrustError::Unsigned(_) => Failure::new(Exit::NotProven, error)
            .next("--recovery FILE trusts it only for this file"),
        _ => Failure::new(Exit::NotProven, error),
    })?;
    let epoch = trust.config.number;
    let genesis = trust.genesis.to_string();
    match old {
        None => create_file(&args.file, &trust.to_string())?,
        Some(old) if old.genesis == trust.genesis && old.config.number <= epoch => {
            replace_file(&args.file, &trust.to_string())?;
        }
        Some(_) => return Err(taken("the committee of another network or a later epoch")),
    }
    let config = trust.config.id(trust.network()).to_string();
    let value = json!({
        "file": file, "epoch": epoch, "config": config, "genesis": genesis, "verified_from": from,
    });
    output.show(&value, || {
        format!(
            "saved      committee of epoch {epoch} in {file}\nconfig     {config}\n\
             verified   from epoch {from} of genesis {genesis}"
        )
    })
}
