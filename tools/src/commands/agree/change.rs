//! `weft agree accept`, `say`, `top-up`, `settle` and `cancel`: changes, and their confirmation.

use std::{
    io::{self, IsTerminal as _},
    path::PathBuf,
};

use clap::ArgGroup;
use serde_json::{Value, json};
use weft_sdk::{
    AgreementChange, AgreementStatus, Applied, Client, Error, Settlement, commands::CommandGateway,
};
use weft_text::parse::{parse_amount, parse_expiry};

use super::{AgreementId, terms::read_voters};
use crate::{args::checked, devices::SignerArgs, failure::Failure, output::Output};

/// The template whose device is a lock.
const LEASE: &str = "rental-deposit";

#[derive(Debug, clap::Args)]
pub(super) struct AcceptArgs {
    #[command(flatten)]
    agreement: AgreementId,
    /// Do not ask, even after a warning
    #[arg(long, short)]
    yes: bool,
    /// Continue although a source would not count now
    #[arg(long, global = true)]
    unchecked: bool,
    #[command(flatten)]
    lock: LockArgs,
}

pub(super) async fn accept(
    args: &AcceptArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = signer.client(output)?;
    let review = client.internal().review(&args.agreement.id, args.unchecked).await?;
    args.lock.check(review.template, &review.devices, &client, output).await;
    let role = &review.acceptance.role;
    let payment = review.acceptance.payment.as_ref();
    let payment = payment.map(|payment| format!("You are the {role}, and {payment}. "));
    let question = format!("{}Accept as {role}?", payment.unwrap_or_default());
    if !args.yes && !output.confirm(&question) {
        return Err(Failure::usage("not confirmed").next("answer y, or add --yes"));
    }
    show_change(&review.accept().await?, output)
}

#[derive(Debug, clap::Args)]
pub(super) struct SayArgs {
    #[command(flatten)]
    agreement: AgreementId,
    /// The statement; `weft agree show` names those of a template
    #[arg(required = true, allow_negative_numbers = true)]
    words: Vec<String>,
    /// For `vote OPTION` in a ballot: the organiser's list of voters, which gives your proof
    #[arg(long, value_name = "FILE")]
    voters: Option<PathBuf>,
    #[command(flatten)]
    consent: ConsentArgs,
}

pub(super) async fn say(
    args: &SayArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.consent.client(signer, output)?;
    let voters = match &args.voters {
        Some(file) => Some(read_voters(file, client.internal().agreement_network().await?)?),
        None => None,
    };
    let text = args.words.join(" ");
    show_change(&client.internal().say(&args.agreement.id, &text, voters.as_deref()).await?, output)
}

#[derive(Debug, clap::Args)]
pub(super) struct TopUpArgs {
    #[command(flatten)]
    agreement: AgreementId,
    /// Amount in base units; the remainder returns at the end of the agreement
    #[arg(allow_negative_numbers = true, value_parser = parse_amount)]
    amount: u64,
    #[command(flatten)]
    consent: ConsentArgs,
}

pub(super) async fn top_up(
    args: &TopUpArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.consent.client(signer, output)?;
    show_change(&client.top_up(&args.agreement.id, args.amount).await?, output)
}

#[derive(Debug, clap::Args)]
#[command(
    group = ArgGroup::new("effects").required(true).multiple(true)
        .args(["pay", "transfer", "refund", "withdraw"]),
    after_help = "All parties, or the required arbiters, must vote for the same effects. The \
                  remaining deposits then return. A party is a role such as buyer, or a \
                  number from 0.",
)]
pub(super) struct SettleArgs {
    #[command(flatten)]
    agreement: AgreementId,
    /// Payment from a deposit, such as buyer:seller:60000
    #[arg(long, value_name = "FROM:TO:AMOUNT")]
    pay: Vec<String>,
    /// New owner of a device, such as 0:buyer; `weft agree show` numbers the devices
    #[arg(long, value_name = "DEVICE:TO")]
    transfer: Vec<String>,
    /// Only return all deposits; also cancels a proposal, or declines one that invites you
    #[arg(long, conflicts_with_all = ["pay", "transfer"])]
    refund: bool,
    /// End of the vote: a span from now, or a date or time in UTC. A payment by the agreement, or a
    /// statement of yours, ends the vote earlier [default: 24h]
    #[arg(long, value_name = "TIME", value_parser = checked(parse_expiry))]
    until: Option<String>,
    /// Withdraw your vote
    #[arg(long, conflicts_with_all = ["pay", "transfer", "refund", "until"])]
    withdraw: bool,
    #[command(flatten)]
    consent: ConsentArgs,
}

pub(super) async fn settle(
    args: &SettleArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.consent.client(signer, output)?;
    let mut vote = Settlement::default();
    vote.pay.clone_from(&args.pay);
    vote.transfer.clone_from(&args.transfer);
    vote.refund = args.refund;
    vote.until.clone_from(&args.until);
    vote.withdraw = args.withdraw;
    let change = client.settle(&args.agreement.id, &vote).await?;
    show_change(&change, output)?;
    if !args.withdraw && change.status != AgreementStatus::Ended && !output.is_json() {
        output.note("the settlement needs further votes with the same effects");
    }
    Ok(())
}

/// Runs `weft agree cancel` and `decline`.
pub(super) async fn cancel(
    AgreementId { id }: &AgreementId,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    show_change(&signer.client(output)?.cancel(id).await?, output)
}

#[derive(Debug, clap::Args)]
pub(super) struct ConsentArgs {
    /// Do not ask on a terminal
    #[arg(long, short, global = true)]
    yes: bool,
}

impl ConsentArgs {
    /// A client that asks a person at a terminal before it commits money. A script is not asked.
    pub(super) fn client(&self, signer: &SignerArgs, output: Output) -> Result<Client, Failure> {
        let client = signer.client(output)?;
        let has_terminal = io::stdin().is_terminal() && io::stderr().is_terminal();
        if !has_terminal || self.yes || output.is_json() {
            return Ok(client);
        }
        Ok(client.with_consent(|question| {
            if Output::selected().confirm(question) {
                return Ok(());
            }
            Err(Error::usage("not confirmed; nothing was sent").next("answer y, or add --yes"))
        }))
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct LockArgs {
    /// For a lease: URL of the gateway of the lock, which lists the commands for tenants [default:
    /// the gateway on this machine]
    #[arg(long, global = true, value_name = "URL")]
    lock_gateway: Option<String>,
}

impl LockArgs {
    /// Prints the commands for tenants of each device of a lease, or a warning.
    pub(super) async fn check(
        &self,
        template: Option<&str>,
        devices: &[String],
        client: &Client,
        output: Output,
    ) {
        if template != Some(LEASE) {
            return;
        }
        for lock in devices {
            let url = self.lock_gateway.as_deref();
            let marked = match CommandGateway::select(url, client.settings(), output.notes()) {
                Ok(gateway) => gateway.client().tenant_commands(lock).await.ok(),
                Err(_) => None,
            };
            output.note(&match marked.as_deref() {
                Some([]) => "warning: no command of the lock is marked for tenants, so the tenant \
                    cannot open it; its owner runs `weft command define LOCK NAME --tenants`"
                    .to_owned(),
                Some(names) => format!("tenant     can send {}", names.join(", ").escape_debug()),
                None => "warning: no gateway shows a command of the lock for tenants; name its \
                    gateway with --lock-gateway URL, or check that the lock runs `weft peer listen \
                    --tenant NAME`"
                    .to_owned(),
            });
        }
    }
}

/// Prints the steps of a change.
pub(super) fn show_change(change: &AgreementChange, output: Output) -> Result<(), Failure> {
    let text = String::from_iter(change.lines.iter().map(|line| format!("{line}\n")));
    show_applied(&change.applied, json!(change), &text, output)
}

/// Prints `text` with the commit in its first line; or as JSON the transaction with `fields`.
pub(super) fn show_applied(
    applied: &Applied,
    mut fields: Value,
    text: &str,
    output: Output,
) -> Result<(), Failure> {
    if let Some(all) = fields.as_object_mut()
        && let Some(transaction) = applied.value.as_object()
    {
        all.extend(transaction.clone());
    }
    let (first, further) = text.split_once('\n').unwrap_or(("posted", ""));
    output.show(&fields, || format!("{first}, final in commit {}\n{further}", applied.commit))
}
