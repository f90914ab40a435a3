//! `weft read`: prints the final readings of a stream at a time or in a range.

use weft_client::host::TimeQuery;
use weft_core::tx::StreamName;

use crate::{
    failure::{Exit, Failure},
    files::labels::labelled,
    output::Output,
    print::describe,
    query::{Query, QueryArgs},
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the stream; `weft streams` lists the names
    #[arg(value_parser = StreamName::parse)]
    stream: StreamName,
    /// The newest reading at or before this time, such as "2026-12-15 14:00"
    #[arg(long, value_name = "TIME", conflicts_with = "until", allow_hyphen_values = true)]
    at: Option<String>,
    #[command(flatten)]
    query: QueryArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut query = Query::new(args.stream, &args.query, args.at.as_deref())?;
    let TimeQuery { at, since, until, .. } = query.selection;
    if at.is_some() || (since.is_none() && until.is_none()) {
        query.selection.last.get_or_insert(1);
    }
    let (mut oldest, mut count, mut pruned_before) = (None, 0, None);
    while let Some(page) = query.next_page(output).await? {
        for reading in &page.readings {
            output.show(reading, || {
                let time = query.format(reading.decoded.time);
                let values = describe::values(&reading.decoded);
                match page.issuer {
                    Some(_) => format!("{time}  {values}"),
                    None => format!("{time}  {}  {values}", labelled(&reading.issuer)),
                }
            })?;
            oldest.get_or_insert(reading.decoded.time);
        }
        (count, pruned_before) = (count + page.readings.len(), page.pruned_before);
    }
    let has_all = query.selection.last.is_some_and(|last| last as usize == count);
    let start = oldest.filter(|_| has_all).unwrap_or(since.unwrap_or_default().as_millis());
    if let Some(before) = pruned_before.filter(|before| start < *before) {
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
