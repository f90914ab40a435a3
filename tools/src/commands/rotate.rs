//! `weft rotate`: replaces the key of an account. The address stays the same.
//!
//! Invariant: the command succeeds only if the new key is active.

use std::path::PathBuf;

use serde_json::json;

use crate::{failure::Failure, output::Output, target::Target};

/// Last paragraph of `weft rotate --help`.
const AFTER_HELP: &str = "\
The address of the account stays the same. FILE.account beside the new key file links the key to the
account: keep both files. Once the change is final, transactions signed with the old key have no
effect, including earlier ones that are not final yet. After a failure, keep both keys and
repeat the command: it completes the change, or says that the new key is in force.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Key file with the current key [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Key file with the new key; `weft key new FILE` creates one
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.target.library(args.key.as_deref(), output)?;
    let rotation = client.internal().rotate(&args.to).await?;
    let address = rotation.address;
    let key = rotation.key;
    let Some(mut applied) = rotation.applied else { return output.key_in_force(&address, key) };
    applied.describe(json!({ "account": address, "key": key.to_string() }));
    output.show(&applied.value, || {
        format!("{}\nkey {key} signs for {address}, final in commit {}", applied.id, applied.commit)
    })
}
