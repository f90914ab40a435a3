//! `weft backup key`: saves the secret that opens backups, and gives the site its public half.

use std::path::PathBuf;

use serde_json::json;

use super::select_site;
use crate::{failure::Failure, files::backup_key, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// File for the new secret. A file that has a backup key is used as it is
    file: PathBuf,
    /// Take the place of the site's present key, which the earlier backups still need
    #[arg(long)]
    replace: bool,
    /// Folder of the site [default: the site of the context, or the one site of this user]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Only create the file, for `weft backup gateway` or `weft backup market`
    #[arg(long, conflicts_with_all = ["replace", "dir"])]
    no_site: bool,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let Args { file, replace, dir, no_site } = args;
    let (key, effect, verb) = if no_site {
        (backup_key::create(&file)?.public(), "created the backup key", "Copy")
    } else {
        let key = backup_key::install(&file, replace, &select_site(dir)?, output).await?;
        (key, "the site now encrypts each backup for", "Move")
    };
    let file = file.display().to_string();
    output.show(&json!({ "file": file, "key": key }), || {
        format!(
            "{effect} {key}\n\
             {file} has the secret, without which nobody can restore a backup. {verb} it off this \
             machine, for example into a password manager"
        )
    })
}
