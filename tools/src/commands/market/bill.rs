//! `weft market bill`: lists purchases and sales by month, partner and stream.

use std::{io, path::PathBuf};

use serde_json::json;
use weft_api::{Currency, content::foreign};
use weft_sdk::{Bill, BillOptions, BillRow, BillSide};
use weft_text::format::{columns, padded};

use crate::{
    failure::Failure, files::destination::Destination, output::Output,
    print::table::rows::io_error, target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Only this month of delivery, in UTC, such as 2027-01
    #[arg(long, value_name = "MONTH")]
    month: Option<String>,
    /// Only this partner: an address, a label, or the name of a site's partner
    #[arg(long, value_name = "ADDRESS")]
    partner: Option<String>,
    /// Write the rows to this CSV file; `-` = standard output
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
    /// Directory of the seller or buyer [default: those of your accounts, and your site's sales]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut options = BillOptions::default();
    options.directory = args.dir;
    options.month = args.month;
    options.partner = args.partner;
    let bill = args.target.library(None, output)?.bill(&options).await?;
    for warning in &bill.warnings {
        output.note(&format!("warning: {warning}"));
    }
    let Some(path) = args.csv else { return output.show(&bill, || describe(&bill)) };
    let Some(file) = write_csv(&bill, path)? else { return Ok(()) };
    let file = file.display().to_string();
    let rows = bill.rows.len();
    output.show(&json!({ "file": file, "rows": rows }), || format!("wrote {file}: {rows} rows"))
}

fn write_csv(bill: &Bill, path: PathBuf) -> Result<Option<PathBuf>, Failure> {
    let (destination, writer) = Destination::open(Some(path))?;
    let failed = |error: io::Error| destination.failure(&error);
    let mut table = csv::Writer::from_writer(writer);
    table.write_record(Bill::COLUMNS).map_err(io_error).map_err(failed)?;
    for cells in bill.cells() {
        table.write_record(cells).map_err(io_error).map_err(failed)?;
    }
    table.flush().map_err(failed)?;
    destination.complete()
}

fn describe(bill: &Bill) -> String {
    if bill.rows.is_empty() {
        return "no purchases or sales are recorded".to_owned();
    }
    let currency = Currency::new(bill.currency.as_deref().unwrap_or("base units"), "");
    let mut sections = Vec::new();
    for rows in bill.rows.chunk_by(|one, next| heading(one) == heading(next)) {
        let mut lines = Vec::from_iter(rows.first().map(heading));
        lines.extend(row_lines(rows));
        lines.extend(total_lines(rows, &currency));
        sections.push(lines.join("\n  "));
    }
    sections.join("\n\n")
}

fn heading(row: &BillRow) -> String {
    let month = row.month.as_deref().unwrap_or("month not recorded");
    let side = match row.side {
        BillSide::Bought => "bought from",
        BillSide::Sold => "sold to",
    };
    match &row.partner_name {
        Some(name) => format!("{month}: {side} {name} ({})", row.partner),
        None => format!("{month}: {side} {}", row.partner),
    }
}

fn row_lines(rows: &[BillRow]) -> Vec<String> {
    let mut table = vec![["STREAM", "QUANTITY", "UNIT", "PRICE", "AMOUNT"].map(str::to_owned)];
    for row in rows {
        table.push([
            foreign::line(&row.stream).into_owned(),
            row.quantity.to_string(),
            row.unit.clone(),
            row.unit_price.to_string(),
            row.amount.to_string(),
        ]);
    }
    let width = table.iter().map(|[stream, ..]| columns(stream)).max().unwrap_or(0);
    let line = |[stream, quantity, unit, price, amount]: [String; 5]| {
        let stream = padded(&stream, width);
        format!("{stream}  {quantity:>9}  {unit:<11}  {price:>7}  {amount:>11}")
    };
    table.into_iter().map(line).collect()
}

fn total_lines(rows: &[BillRow], currency: &Currency) -> Vec<String> {
    let sum = |part: fn(&BillRow) -> u128| rows.iter().map(part).fold(0, u128::saturating_add);
    let parts = [
        (sum(|row| row.undelivered), "paid, but the readings are missing or were refused"),
        (sum(|row| row.lapsed), "not claimed in time, and returned to the buyer"),
        (sum(|row| row.unconfirmed), "not claimed yet, or the node has pruned the claim"),
    ];
    let mut lines = vec![format!("total: {}", currency.amount(sum(|row| row.amount)))];
    for (amount, meaning) in parts.into_iter().filter(|(amount, _)| *amount > 0) {
        lines.push(format!("of that {amount}: {meaning}"));
    }
    lines
}
