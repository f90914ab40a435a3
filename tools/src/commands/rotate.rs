//! `weft rotate`: replaces the key of an account. The address stays the same.
//!
//! Invariant: the command succeeds only if the new key is active. The file that links the new key
//! to the account is on disk before the transaction is sent, so no active key is unusable.

use std::path::PathBuf;

use serde_json::json;
use weft_client::host::Attach;
use weft_core::{keys::Sign as _, time::Time};
use weft_sdk::{
    Error,
    account::Account,
    session::{
        change, expiry,
        journal::Journal,
        key_check::{OwnAccount, is_in_force, require_in_force},
        last_commit,
    },
};

use crate::{failure::Failure, output::Output, target::Target, time::now_ms};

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
    let node = args.target.client()?;
    let mut account = Account::open(args.key.as_deref(), output.notes())?;
    let mut next = account.successor(&args.to, output.notes())?;
    let kind = node.tips().await?.kind;
    if is_in_force(&next, &node, kind).await? {
        next.keep_address(&args.to, kind)?;
        return output.key_in_force(&next, kind);
    }
    let current = account.key().public_key().id();
    require_in_force(&node, &account.address().text(kind), current).await?;
    // After an earlier try, the rotation can still be on its way.
    let is_repeated = next.key().signs_for() == next.address();
    if !is_repeated && let Some(own) = OwnAccount::find(&next, &node, kind).await? {
        return Err(own.refusal().into());
    }
    let beacon = last_commit(&node).await;
    let expires = expiry(&node).await;
    let poster = account.poster(node.clone(), Attach::Here).await?;
    if poster.next_sequence().await.registers() {
        let cause =
            "the account has no transactions yet; the first one must be signed with its first key";
        return Err(
            Failure::usage(cause).next("run `weft post` or `weft send` with the current key first")
        );
    }
    next.keep_address(&args.to, kind)?;
    Journal::of(account.stem(), &poster).copy_to(&Journal::of(next.stem(), &poster))?;
    let sealed = poster.seal_draft(|builder, sequence| {
        let draft = builder.rotation(sequence, next.key())?;
        Ok(draft.time(Time::from_millis(now_ms())).beacon(beacon).expires(expires))
    });
    let sealed = sealed.await?;
    // Commands with the new key continue with this sequence number at any node.
    next.remember(&poster).await?;
    let mut applied = match change::apply(&mut account, &poster, sealed).await {
        Ok(applied) => applied,
        Err(_) if is_in_force(&next, &node, kind).await.unwrap_or(false) => {
            return output.key_in_force(&next, kind);
        }
        Err(error) => return Err(explain(error).into()),
    };
    let key = next.key().public_key().id();
    let address = poster.address();
    applied.describe(json!({ "account": address, "key": key.to_string() }));
    output.show(&applied.value, || {
        format!("{}\nkey {key} signs for {address}, final in commit {}", applied.id, applied.commit)
    })
}

/// Adds that a repeat is safe, since a rotation without an answer can still take effect.
fn explain(error: Error) -> Error {
    let repeat = "keep both keys, and repeat this command";
    let next = error.next_step().map_or(repeat.to_owned(), |step| format!("{repeat}; {step}"));
    error.next(next)
}
