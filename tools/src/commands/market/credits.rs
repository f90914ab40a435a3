//! `weft market hook` and `credits`: the token of a payment provider, and the top-ups that wait.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use clap::Subcommand;
use serde::Deserialize;
use weft_sdk::{Error, ErrorKind};
use weft_site_api::{
    SiteClient,
    credentials::EndedCredential,
    credits::{
        CreditDecision, CreditStatus, GivenAmount, HOOK_NAME, HookChange, ListedCredit, NewCredit,
    },
};
use weft_text::{
    format::{date, url_host},
    parse::parse_amount,
};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    print::list::List,
    site::open_site,
};

#[derive(Debug, clap::Args)]
pub(crate) struct HookArgs {
    /// Base units that the hook may credit within 24 hours; further top-ups wait for you
    #[arg(long, value_name = "AMOUNT")]
    limit: Option<u64>,
    /// Replace the token; the present one ends at once
    #[arg(long)]
    renew: bool,
    /// End the token
    #[arg(long, conflicts_with_all = ["limit", "renew"])]
    end: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Credit waiting or declined top-ups
    Approve {
        /// Payment ids of the provider
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
    },
    /// Credit nothing for these top-ups, also if the provider repeats them
    Decline {
        /// Payment ids of the provider
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
    },
    /// Credit each payment of a list that is not credited yet, such as after a restore
    Replay {
        /// CSV file with the columns id, to and amount (in base units)
        file: PathBuf,
        /// Credit the missing payments without a question
        #[arg(long)]
        yes: bool,
    },
}

/// A row of a provider's list.
#[derive(Deserialize)]
struct Row {
    id: String,
    #[serde(alias = "address")]
    to: String,
    amount: String,
}

pub(crate) async fn hook(args: HookArgs, output: Output) -> Result<(), Failure> {
    let api = open_site(output)?;
    if args.end {
        let ended: EndedCredential = api.delete(&["credentials", "hook", HOOK_NAME], &[]).await?;
        return output.show(&ended, || ended.summary("the token of the payment hook"));
    }
    let site = api.status().await?;
    let change = HookChange { daily_limit: args.limit.map(GivenAmount::Number), renew: args.renew };
    let status: CreditStatus = api.post(&["hook"], &change).await?;
    let host = url_host(site.hosts.first().map_or("127.0.0.1", String::as_str));
    let url = site.public_url.clone().unwrap_or(format!("https://{host}:{}", site.ports.https));
    if let Some(end) = status.waits_until {
        output.note(&format!(
            "note: the site was restored, so each new top-up waits for you until {}; approve it \
             with `weft market credits approve ID`",
            date(end)
        ));
    }
    output.show(&status, || {
        let token = status.token.as_deref().unwrap_or("unchanged; --renew replaces it");
        let url = url.trim_end_matches('/');
        let body = r#"{"id": "PAYMENT_ID", "to": "ADDRESS", "amount": BASE_UNITS}"#;
        format!(
            "token     {token}\nlimit     {}\nrequest   POST {url}/site/v1/credits\n\
             header    Authorization: Bearer TOKEN\nbody      {body}",
            status.usage()
        )
    })
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    match args.action {
        None => list(&site, output).await,
        Some(Action::Approve { ids }) => {
            for id in ids {
                let listed = decide(&site, CreditDecision { id, approve: true }).await?;
                // The ledger has refused the credit.
                if listed.is_waiting() {
                    return Err(Failure::new(Exit::Refused, listed.summary()).next(
                        "check `weft balance`; or decline the top-up, and refund the customer",
                    ));
                }
                output.show(&listed, || listed.summary())?;
            }
            Ok(())
        }
        Some(Action::Decline { ids }) => {
            for id in ids {
                let listed = decide(&site, CreditDecision { id, approve: false }).await?;
                output.show(&listed, || listed.summary())?;
            }
            Ok(())
        }
        Some(Action::Replay { file, yes }) => replay(&site, &file, yes, output).await,
    }
}

async fn list(site: &SiteClient, output: Output) -> Result<(), Failure> {
    let status: CreditStatus = site.get(&["credits"]).await?;
    output.note(&match status.has_hook {
        true => format!("limit of the hook: {}", status.usage()),
        false => "note: the site has no payment hook; `weft market hook` creates one".to_owned(),
    });
    if status.held.is_empty() {
        output.note("no top-up waits; `weft journal --kind money` shows the credited ones");
    }
    let mut list = List::new(["ID", "SINCE", "AMOUNT", "TO", "STATE"], output);
    for held in &status.held {
        list.add(held, || {
            let since = held.since.map(date).unwrap_or_default();
            [held.id.clone(), since, held.amount.clone(), held.to.clone(), held.state_text()]
        })?;
    }
    list.finish()
}

/// Asks before it pays, because no site can tell a lost credit from a payment whose decline is
/// lost too, or whose id a spreadsheet has rewritten. A replay has no daily limit.
async fn replay(
    site: &SiteClient,
    file: &Path,
    is_yes: bool,
    output: Output,
) -> Result<(), Failure> {
    let rows = read_list(file)?;
    let mut missing = BTreeMap::new();
    for (row, amount) in &rows {
        let trial = NewCredit { dry_run: true, ..NewCredit::new(&row.id, &row.to, *amount) };
        match credit(site, trial).await {
            Ok(listed) if listed.is_missing() => {
                missing.entry(&row.id).or_insert((&row.to, *amount));
            }
            Err(error) if !is_of_row(&error) => return Err(error.into()),
            Ok(_) | Err(_) => {}
        }
    }
    if !missing.is_empty() {
        output.require_consent(is_yes, &preview(&missing, rows.len()), "Credit them?")?;
    }
    let mut open = 0;
    for (row, amount) in &rows {
        match credit(site, NewCredit::new(&row.id, &row.to, *amount)).await {
            Ok(listed) => {
                open += usize::from(listed.is_waiting());
                output.show(&listed, || listed.summary())?;
            }
            Err(error) if is_of_row(&error) => {
                open += 1;
                output.note(&format!("warning: {:?}: {}", row.id, error.cause()));
            }
            Err(error) => return Err(error.into()),
        }
    }
    if open == 0 {
        return Ok(());
    }
    Err(Failure::new(Exit::Refused, format!("payments that are not credited: {open}"))
        .next("see `weft market credits`, and correct the rows with a warning; a repeat is safe"))
}

async fn decide(site: &SiteClient, decision: CreditDecision) -> Result<ListedCredit, Error> {
    site.post(&["credits", "decisions"], &decision).await
}

async fn credit(site: &SiteClient, credit: NewCredit) -> Result<ListedCredit, Error> {
    site.post(&["credits"], &credit).await
}

/// One wrong row must not keep the other customers from their credit.
fn is_of_row(error: &Error) -> bool {
    error.kind() == ErrorKind::Usage || error.code() == Some("pruned")
}

/// `missing` has the address and the amount of each payment id.
fn preview(missing: &BTreeMap<&String, (&String, u64)>, rows: usize) -> String {
    let lines = missing.iter().map(|(id, (to, amount))| format!("  {id}: {amount} for {to}"));
    let total: u128 = missing.values().map(|(_, amount)| u128::from(*amount)).sum();
    format!(
        "{}\nThe site lacks these payments: {} of {rows}, with {total} base units in total.\n\
         Remove those that you have declined or refunded from the file. If more are missing than \
         you expect, compare the ids with `weft journal --kind money`, because a spreadsheet can \
         change them.",
        Vec::from_iter(lines).join("\n"),
        missing.len()
    )
}

/// Reads all rows with their amounts first, so that a damaged one credits nothing.
fn read_list(file: &Path) -> Result<Vec<(Row, u64)>, Failure> {
    let invalid = |cause: &dyn std::fmt::Display| {
        Failure::usage(format!("cannot read {}: {cause}", file.display()))
            .next("pass a CSV file whose first row is id,to,amount")
    };
    let reader = csv::ReaderBuilder::new().trim(csv::Trim::All).from_path(file);
    let mut credits = Vec::new();
    for row in reader.map_err(|error| invalid(&error))?.deserialize() {
        let row: Row = row.map_err(|error| invalid(&error))?;
        let amount = parse_amount(&row.amount);
        let amount = amount.map_err(|cause| invalid(&format!("{:?}: {cause}", row.id)))?;
        credits.push((row, amount));
    }
    if credits.is_empty() {
        return Err(invalid(&"it has no payments"));
    }
    Ok(credits)
}
