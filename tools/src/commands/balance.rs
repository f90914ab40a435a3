//! `weft balance`: prints the balance and the locks of an account as of the last commit.

use serde::Serialize;
use weft_api::{
    Account,
    locks::{AccountLocks, Lock, LockKind},
};
use weft_core::{time::Time, units::Amount};
use weft_sdk::account::report_open;
use weft_text::{
    format::{grouped, lock_text, minute},
    labels::labelled,
};

use crate::{account::AccountArgs, failure::Failure, output::Output, target::Target};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    account: AccountArgs,
    #[command(flatten)]
    target: Target,
}

#[derive(Serialize)]
struct Balance {
    #[serde(flatten)]
    account: Account,
    locked: AccountLocks,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.account.client(&args.target, output)?;
    let node = client.node();
    let address = client.internal().selected_account(args.account.named()).await?;
    let account = node.account(&address).await?;
    if args.account.named().is_none() {
        report_open(client.settings().key.as_deref(), node, output.notes()).await?;
    }
    let locked = node.locks(&account.address).await?;
    let balance = Balance { account, locked };
    let locked = &balance.locked;
    let is_customer = !locked.complete
        && args.account.named().is_none()
        && node.currency().await.account.is_some_and(|shop| shop != locked.address);
    let locks = locks_text(locked, if is_customer { Scope::Market } else { Scope::All });
    output.show(&balance, || text(&balance.account) + &locks)
}

/// The locks about which the text speaks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    All,
    /// A shop shows its customers only these, and lets them make no others.
    Market,
}

fn locks_text(locked: &AccountLocks, scope: Scope) -> String {
    if locked.locks.is_empty() && (locked.complete || scope == Scope::Market) {
        return String::new();
    }
    let total = grouped(Amount(locked.total));
    let mut text = format!("\nlocked   {total} beside the balance");
    if scope == Scope::Market {
        text += ", in the market";
    } else if !locked.complete {
        text += ", or more: the node cut the list, or needs a reader token for agreements";
    }
    for Lock { kind, id, amount, until, name, .. } in &locked.locks {
        let (purpose, event) = lock_text(*kind);
        let amount = grouped(Amount(*amount));
        let end = until.map_or_else(|| event.to_owned(), |end| minute(Time::from_millis(end)));
        let object = match (kind, name) {
            (LockKind::Recovery, _) => String::new(),
            (LockKind::Device, None) => format!(" {}", labelled(id)),
            (LockKind::Device, Some(name)) => format!(" {name}"),
            (LockKind::Selector, _) => format!(" {id:.15}"),
            (_, Some(name)) => format!(" {name} ({id:.8})"),
            (_, None) => format!(" {id:.8}"),
        };
        text += &format!("\n         {amount:>0$}  {purpose}{object}, until {end}", total.len());
    }
    if locked.locks.iter().any(|lock| lock.until.is_some()) {
        text += "\n         a halt of the ledger delays these ends";
    }
    text
}

fn text(account: &Account) -> String {
    let Account { address, next, ledger, .. } = account;
    let address = labelled(address);
    if !ledger.exists {
        let commit = ledger.commit;
        return format!(
            "0  {address}: no account as of commit {commit}; the first payment or the first post \
             creates it"
        );
    }
    let gaps: Vec<_> =
        ledger.gaps.iter().map(|gap| format!("{}..{}", gap.first, gap.end)).collect();
    let gaps = if gaps.is_empty() { "none".to_owned() } else { gaps.join(" ") };
    format!(
        "{}\naddress  {address}\nnext     sequence {next} ({} used, gaps {gaps})\nkey      {}\n\
         as of    commit {}",
        ledger.balance, ledger.consumed, ledger.key, ledger.commit
    )
}
