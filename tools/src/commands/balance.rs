//! `weft balance`: prints the balance of an account as of the last commit.

use weft_client::host::Account;

use crate::{
    account::AccountArgs, failure::Failure, files::labels::labelled, output::Output, target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    account: AccountArgs,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let node = args.target.client()?;
    let account = node.account(&args.account.address(&node).await?).await?;
    output.show(&account, || text(&account))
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
