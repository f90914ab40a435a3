//! `weft backup key`: saves the secret that opens backups, and gives the site its public half.

use std::path::PathBuf;

use serde_json::json;
use weft_site::SiteClient;

use crate::{failure::Failure, files::backup_key, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// File for the new secret. A file that has a backup key is used as it is
    file: PathBuf,
    /// Take the place of the site's present key, which the earlier backups still need
    #[arg(long)]
    replace: bool,
}

pub(super) async fn run(args: Args, site: &SiteClient, output: Output) -> Result<(), Failure> {
    let Args { file, replace } = args;
    let key = backup_key::install(&file, replace, site, output).await?;
    let file = file.display().to_string();
    output.show(&json!({ "file": file, "key": key }), || {
        format!(
            "the site now encrypts each backup for {key}\n\
             {file} has the secret, without which nobody can restore a backup. Move it off this \
             machine, for example into a password manager"
        )
    })
}
