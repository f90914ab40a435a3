//! `weft renew`: replaces the secrets that a backup of the site contains.
//!
//! Invariants: the site gets its confirmation only after a checked backup has the new keys. From
//! then on, the site takes each step by itself, and this command only watches.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::json;
use tokio::time::{Instant, sleep};
use weft_core::keys::Scheme;
use weft_keys::Seed;
use weft_sdk::site::finder;
use weft_site::{
    archive::BackupKey,
    backup::{self, BackupStatus, Erased, Waivers},
    renewal::{CreatedKeys, Plan, Progress, Request, Secret},
};
use weft_site_api::SiteClient;
use weft_text::format::{hex, rows};

use crate::{
    failure::{Exit, Failure},
    files::backup_key::{self, SelectedSite},
    output::Output,
};

/// Pause between two looks at the site.
const POLL: Duration = Duration::from_millis(300);

/// Longest wait for a commit after the last restart. A validator waits 30 s for an absent member.
const COMMIT_TIME: Duration = Duration::from_secs(40);

const AFTER_HELP: &str = "\
Run this on the site's machine while the site runs, with sudo for the system service. The site
restarts by itself, and continues after each interruption. Exit code 4 means that a step waits for
somebody, such as the other validators; repeat the command to follow that renewal to its end.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
#[expect(clippy::struct_excessive_bools, reason = "each one is a flag")]
pub(crate) struct Args {
    /// File for the backup with the new keys. An earlier backup is replaced
    file: PathBuf,
    /// Folder of the site [default: the one site of this user, or the system service]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Encrypt backups for a new key from now on, and save its secret in this file
    #[arg(long, value_name = "FILE")]
    backup_key: Option<PathBuf>,
    /// Go on encrypting for the present backup key, which nobody else has
    #[arg(long, conflicts_with = "backup_key")]
    keep_backup_key: bool,
    /// If the site has no backup key: write the new keys in plain text
    #[arg(long, conflicts_with = "backup_key")]
    unencrypted: bool,
    /// Keep the certificate authority, so that TLS sensors and remote logins continue
    #[arg(long)]
    keep_authority: bool,
    /// Keep the keys of the node and of the readers' endpoint, so that the committee stays
    #[arg(long)]
    keep_node_key: bool,
    /// Install this key of the owner, which is in force already, as after a key recovery
    #[arg(long, value_name = "FILE")]
    owner_key: Option<PathBuf>,
    /// Renew the other secrets again, although a step of the last renewal still waits
    #[arg(long)]
    again: bool,
    /// How long to wait for the site
    #[arg(long, value_name = "SECONDS", default_value_t = 180)]
    patience: u32,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = select_folder(args.dir.clone())?;
    let site = finder::client_of(&folder).map_err(|error| {
        error.next("start the site, and run this on its machine; the system service needs sudo")
    })?;
    let before: Progress = site.get(&["renewal"]).await?;
    let plan = if before.open.is_empty() || args.again {
        begin(&site, &args, output).await?
    } else {
        if !args.unencrypted {
            backup::require_key(&site).await?;
        }
        output.note("note: this continues the open renewal; --again begins a further one");
        if args.backup_key.is_some() {
            output.note("note: the backup key stays as it is");
        }
        Plan { renews: before.open, ..Plan::default() }
    };
    let (site, progress) = follow(&folder, args.patience).await?;
    await_commit(&site).await;
    // The first backup has the old ledger, so its restore would have to repeat the renewal.
    let waivers = Waivers { erased: Erased::Purge, unencrypted: args.unencrypted };
    backup::download(&site, &args.file, waivers).await.map_err(|error| {
        Failure::from(error).during("the keys have changed, but the final backup has failed").next(
            "run `weft backup site FILE`; the first backup has the new keys, but \
             can have erased readings",
        )
    })?;
    show(&args.file, plan, &progress, output)
}

fn select_folder(dir: Option<PathBuf>) -> Result<PathBuf, Failure> {
    let mut folders = dir.map_or_else(finder::folders, |dir| vec![dir]);
    if folders.len() > 1 {
        return Err(Failure::usage("there are several sites").next("select one with --dir DIR"));
    }
    folders.pop().ok_or_else(|| {
        Failure::usage("this user can open the folder of no site")
            .next("run this on the site's machine; the system service needs sudo")
    })
}

/// Asks the owner, and lets the site use new keys once a backup has them.
async fn begin(site: &SiteClient, args: &Args, output: Output) -> Result<Plan, Failure> {
    let request = Request {
        keep_authority: args.keep_authority,
        keep_node_key: args.keep_node_key,
        owner_seed: args.owner_key.as_deref().map(read_seed).transpose()?,
    };
    let mut plan: Plan = site.post(&["renewal", "plan"], &request).await?;
    add_backup_key(&mut plan, site, args).await?;
    let preview = [
        rows("renews", [names(&plan.renews)]),
        rows("effect", &plan.effects),
        rows("remains", &plan.remains),
        rows("warning", &plan.warnings),
    ];
    output.require_consent(args.yes, &preview.concat(), "Renew these secrets?")?;
    // Before the new keys exist, so that no backup for a stolen backup key has them.
    if let Some(file) = &args.backup_key {
        backup_key::install(file, true, &SelectedSite::Running(site.clone()), output).await?;
    }
    let keys: CreatedKeys = site.post(&["renewal"], &request).await?;
    // A purge that fails must not leave stolen keys in force. The final backup replaces this one.
    let waivers = Waivers { erased: Erased::Keep, unencrypted: args.unencrypted };
    let written = backup::download(site, &args.file, waivers).await;
    written.map_err(|error| Failure::from(error).during("nothing was renewed"))?;
    match site.post::<Progress>(&["renewal", "confirmation"], &keys).await {
        Ok(_) => Ok(plan),
        Err(error) => Err(Failure::from(error)
            .next(format!("keep {}, and repeat this command", args.file.display()))),
    }
}

/// A thief who has read an encrypted backup has its key, so the owner decides about that key.
async fn add_backup_key(plan: &mut Plan, site: &SiteClient, args: &Args) -> Result<(), Failure> {
    let present = site.get::<BackupStatus>(&["backups"]).await?.key;
    let given = args.backup_key.as_deref().filter(|file| file.exists()).map(BackupKey::load);
    let is_same = given.transpose()?.is_some_and(|key| Some(key.public()) == present);
    match (&args.backup_key, present) {
        (Some(file), _) if !is_same => plan.effects.push(format!(
            "only {} opens the backups from now on; move that file off this machine",
            file.display()
        )),
        (_, Some(key)) if is_same || args.keep_backup_key => {
            plan.remains.push(format!("the backup key {key} also opens the new backups"));
        }
        (_, Some(key)) => {
            return Err(Failure::usage(format!(
                "the backup key {key} would open the new keys too"
            ))
            .next("replace it with --backup-key NEW_FILE, or add --keep-backup-key"));
        }
        (_, None) if args.unencrypted => {
            plan.effects.push("the new backup has the keys in plain text".to_owned());
        }
        (_, None) => {
            let next = "add --backup-key NEW_FILE, or --unencrypted";
            return Err(backup::no_key().next(next).into());
        }
    }
    Ok(())
}

fn read_seed(file: &Path) -> Result<String, Failure> {
    let seed = Seed::load(file)?;
    if seed.scheme != Scheme::MlDsa44 {
        return Err(Failure::usage(format!("{} has no key of ML-DSA-44", file.display()))
            .next("first move the account to a key of `weft key new`, with `weft rotate`"));
    }
    Ok(hex(&seed.bytes))
}

/// Waits through the restarts of the site, until the renewal has ended or needs somebody.
async fn follow(folder: &Path, patience_s: u32) -> Result<(SiteClient, Progress), Failure> {
    let deadline = Instant::now() + Duration::from_secs(patience_s.into());
    loop {
        let is_late = Instant::now() > deadline;
        // Each look reads the login of this machine again, because the renewal replaces it.
        if let Ok(site) = finder::client_of(folder)
            && let Ok(progress) = site.get::<Progress>(&["renewal"]).await
            && (progress.open.is_empty() || progress.needs_people || is_late)
        {
            return Ok((site, progress));
        }
        if is_late {
            return Err(Failure::new(Exit::Unreachable, "the site has stopped during the renewal")
                .next("keep the backup, and start the site, which then continues"));
        }
        sleep(POLL).await;
    }
}

/// Gives the restarted site a moment to meet its members, so that the next command finds a ledger.
async fn await_commit(site: &SiteClient) {
    let last = async || site.node().network().await.ok().map(|info| info.last_commit.index);
    let before = last().await;
    let deadline = Instant::now() + COMMIT_TIME;
    while last().await <= before && Instant::now() < deadline {
        sleep(POLL).await;
    }
}

fn show(file: &Path, plan: Plan, progress: &Progress, output: Output) -> Result<(), Failure> {
    let Progress { open, lost, obstacle, .. } = progress;
    let mut renewed = plan.renews;
    renewed.retain(|secret| !open.contains(secret) && !lost.contains(secret));
    let file = file.display().to_string();
    let value = json!({ "renewed": renewed, "open": open, "lost": lost, "obstacle": obstacle,
        "remains": plan.remains, "warnings": plan.warnings, "backup": file });
    output.show(&value, || {
        let renewed = (!renewed.is_empty()).then(|| names(&renewed));
        rows("renewed", renewed) + &rows("backup", [format!("{file}; keep it on another disk")])
    })?;
    // The preview has these too, but its many lines hide them.
    for warning in &plan.warnings {
        output.note(&format!("warning: {warning}"));
    }
    if !lost.is_empty() {
        let cause = format!("somebody else has replaced {} first", names(lost));
        return Err(Failure::new(Exit::Refused, cause)
            .next("ask the guardians of that account, if it has any; see `weft recovery --help`"));
    }
    if open.is_empty() {
        return Ok(());
    }
    let obstacle = obstacle.as_deref().unwrap_or("the site has not finished");
    Err(Failure::new(Exit::Refused, format!("the renewal of {} waits: {obstacle}", names(open)))
        .next("the site continues by itself; afterwards, make a new backup"))
}

fn names(secrets: &[Secret]) -> String {
    Vec::from_iter(secrets.iter().map(|secret| secret.name())).join(", ")
}
