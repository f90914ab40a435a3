//! `weft read`: prints the final readings of streams at a time or in a range.

use std::path::PathBuf;

use weft_client::host::{TimeQuery, content::foreign};
use weft_sdk::{files::labels::labelled, query::MergedQuery, text::values};

use crate::{
    args::query::QueryArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the stream, OWNER/DEVICE/STREAM, or a pattern such as 'hall/*', 'hall/+/temp' or
    /// 'hall/#'; `weft streams` lists the names
    stream: String,
    /// The newest reading at or before this time, such as "2026-12-15 14:00"
    #[arg(long, value_name = "TIME", conflicts_with = "until", allow_hyphen_values = true)]
    at: Option<String>,
    /// Key file whose devices come first, and that opens a private stream [default:
    /// ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    #[command(flatten)]
    query: QueryArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut query = args.query.query(&args.stream, args.at, args.key).await?;
    let TimeQuery { at, since, until, .. } = query.selection;
    if at.is_some() || (since.is_none() && until.is_none()) {
        query.selection.last.get_or_insert(1);
    }
    let mut merged = MergedQuery::open(&query, output.notes()).await?;
    let has_all_issuers = query.selection.issuer.as_deref() == Some("all");
    let (mut oldest, mut count) = (None, 0);
    while let Some(reading) = merged.next_reading(output.notes()).await? {
        output.show(&reading, || {
            let mut cells = vec![query.format(reading.decoded.time)];
            cells.extend(merged.is_pattern.then(|| foreign::line(&reading.stream).into()));
            cells.extend(has_all_issuers.then(|| labelled(&reading.issuer)));
            cells.push(values(&reading.decoded));
            cells.join("  ")
        })?;
        oldest.get_or_insert(reading.decoded.time);
        count += 1;
    }
    let has_all =
        query.selection.last.is_some_and(|last| last as usize == count / merged.stream_count());
    let start = oldest.filter(|_| has_all).unwrap_or(since.unwrap_or_default().as_millis());
    if let Some(before) = merged.pruned_before.filter(|before| start < *before) {
        output.note(&format!("note: {}", query.describe_pruning(before)));
    }
    if let (0, Some(at)) = (count, at) {
        let cause = format!("no reading at or before {}", query.format(at.as_millis()));
        return Err(Failure::new(Exit::NotFound, cause).next("select later readings with --since"));
    }
    if count == 0 {
        output.note("note: no readings in this range");
    }
    Ok(())
}
