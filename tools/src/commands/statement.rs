//! `weft statement`: lists each credit, debit, lock and refund of an account.
//!
//! Invariant: without a filter, the opening balance and all changes give the closing balance.

use std::{io, path::PathBuf};

use serde_json::json;
use weft_api::{
    statement::StatementQuery,
    time_text::{self, TimeZone},
};
use weft_core::{time::Time, units::Amount};
use weft_sdk::{Client, Statement, StatementEntry, StatementOptions};
use weft_text::{format::grouped, parse::time_zone};

use crate::{
    account::AccountArgs,
    failure::Failure,
    files::destination::Destination,
    output::Output,
    print::{statement::entry_line, table::rows::io_error},
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    account: AccountArgs,
    /// Start of the period in ledger time, inclusive: 2026-12-01, or a span before now such as 30d
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// End of the period, exclusive
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Read and write times in the time zone of TZ or of this machine [default: UTC]
    #[arg(long)]
    local: bool,
    /// Only entries with this partner: an address, a label or a device name
    #[arg(long, value_name = "ADDRESS")]
    partner: Option<String>,
    /// Only entries with this cause: transfer, channel, agreement, or the object of a bond, such as
    /// offer, device or grant
    #[arg(long, value_name = "CAUSE")]
    cause: Option<String>,
    /// Write the entries to this CSV file; `-` = standard output
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.account.client(&args.target, output)?;
    let node = client.node();
    let zone = time_zone(args.local)?;
    let mut options = StatementOptions::default();
    options.since = args.since;
    options.until = args.until;
    options.partner = args.partner;
    options.cause = args.cause;
    let query = options.query(node, &zone).await?;
    let address = client.internal().selected_account(args.account.named()).await?;
    let mut count = 0_u64;
    let mut change = 0_i128;
    let mut add = |entry: &StatementEntry| {
        count += 1;
        change += entry.change;
    };
    let is_piped = args.csv.as_ref().is_some_and(|path| path.as_os_str() == "-");
    let statement = if let Some(path) = args.csv {
        write_csv(&client, &address, query, path, &zone, add).await?
    } else {
        let show = |entry: StatementEntry| {
            add(&entry);
            output.show(&entry, || format!("{}  {}", time(entry.time, &zone), entry_line(&entry)))
        };
        client.internal().scan_statement(&address, query, show).await?
    };
    let Statement { opening, closing, pruned_before, .. } = statement;
    if let Some(start) = pruned_before {
        output.note(&format!(
            "note: the statement begins at {}, because this node lacks earlier commits; a node \
             that keeps its history has them",
            time(start, &zone)
        ));
    }
    let currency = node.currency().await;
    let value = json!({ "event": "summary", "address": address, "entries": count,
        "opening": opening.to_string(), "change": change.to_string(),
        "closing": closing.to_string(), "pruned_before": pruned_before,
        "currency": currency.name });
    let opening = currency.amount(grouped(Amount(opening)));
    let closing = currency.amount(grouped(Amount(closing)));
    let text = format!(
        "opening balance {opening}; {count} entries: {change:+}; closing balance {closing}"
    );
    if is_piped {
        output.note(&text);
        return Ok(());
    }
    output.show(&value, || text)
}

async fn write_csv(
    client: &Client,
    address: &str,
    query: StatementQuery,
    path: PathBuf,
    zone: &TimeZone,
    mut add: impl FnMut(&StatementEntry),
) -> Result<Statement, Failure> {
    let (destination, writer) = Destination::open(Some(path))?;
    let failed = |error: io::Error| destination.failure(&error);
    let mut table = csv::Writer::from_writer(writer);
    table.write_record(StatementEntry::COLUMNS).map_err(io_error).map_err(failed)?;
    let write = |entry: StatementEntry| {
        add(&entry);
        table.write_record(entry.cells(zone)).map_err(io_error).map_err(failed)
    };
    let statement = client.internal().scan_statement(address, query, write).await?;
    table.flush().map_err(failed)?;
    destination.complete().map(|_| statement)
}

fn time(ms: u64, zone: &TimeZone) -> String {
    time_text::format(Time::from_millis(ms), zone)
}
