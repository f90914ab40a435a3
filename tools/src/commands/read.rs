//! `weft read`: prints the final readings of streams at a time or in a range, or their statistics.

use std::path::PathBuf;

use weft_client::host::{TimeQuery, content::foreign};
use weft_sdk::{
    files::labels::labelled,
    query::{MergedQuery, Query, wildcard_filter},
    text::selected_values,
};

use crate::{
    args::{query::QueryArgs, summary::Statistic},
    failure::{Exit, Failure},
    output::Output,
    print::intervals::{self, NO_NUMBERS, NO_SUCH_READINGS},
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the stream, OWNER/DEVICE/STREAM, or a pattern such as 'hall/*', 'hall/+/temp' or
    /// 'hall/#'; `weft streams` lists the names
    stream: String,
    /// The newest reading at or before this time, such as "2026-12-15 14:00"
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["until", "summary"])]
    at: Option<String>,
    /// Show the newest reading, or the --last ones, of each set of tags [default: on for text
    /// without --last and --committee]
    #[arg(long, conflicts_with_all = ["committee", "summary"])]
    per_series: bool,
    /// Key file whose devices come first, and that opens a private stream [default:
    /// ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    #[command(flatten)]
    query: QueryArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut query = args.query.query(&args.stream, args.at, args.key).await?;
    let statistics = args.query.summary.statistics();
    if !statistics.is_empty() {
        return summarise(&query, args.query.summary.every.as_deref(), &statistics, output).await;
    }
    let TimeQuery { at, since, until, .. } = query.selection;
    if at.is_some() || (since.is_none() && until.is_none()) {
        // Released programs read one JSON value per stream. No proof covers the newest reading of
        // each series without the whole history.
        query.filter.per_series =
            !output.is_json() && query.selection.last.is_none() && args.query.committee.is_none();
        query.selection.last.get_or_insert(1);
    }
    query.filter.per_series |= args.per_series && query.selection.last.is_some();
    let mut merged = MergedQuery::open(&query, output.notes()).await?;
    let has_all_issuers = query.selection.issuer.as_deref() == Some("all");
    let mut oldest = None;
    let mut count = 0;
    while let Some(reading) = merged.next_reading(output.notes()).await? {
        output.show(&reading, || {
            let mut cells = vec![query.format(reading.decoded.time)];
            cells.extend(merged.is_pattern.then(|| foreign::line(&reading.stream).into()));
            cells.extend(has_all_issuers.then(|| labelled(&reading.issuer)));
            cells.push(selected_values(&reading.decoded, &query.filter.selector));
            cells.join("  ")
        })?;
        oldest.get_or_insert(reading.decoded.time);
        count += 1;
    }
    let has_all =
        query.selection.last.is_some_and(|last| last as usize <= count / merged.stream_count());
    let start = oldest.filter(|_| has_all).unwrap_or(since.unwrap_or_default().as_millis());
    if let Some(before) = merged.pruned_before.filter(|before| start < *before) {
        output.note(&format!("note: {}", query.describe_pruning(before)));
    }
    if let (0, Some(at)) = (count, at) {
        let cause = format!("no reading at or before {}", query.format(at.as_millis()));
        return Err(Failure::new(Exit::NotFound, cause).next("select later readings with --since"));
    }
    if count == 0 {
        output.note(if query.filter.selector.is_all() {
            "note: no readings in this range"
        } else {
            NO_SUCH_READINGS
        });
    }
    Ok(())
}

/// Prints one line per interval and series.
async fn summarise(
    query: &Query,
    every: Option<&str>,
    statistics: &[Statistic],
    output: Output,
) -> Result<(), Failure> {
    let page = query.summarise(every, output.notes()).await?;
    let is_pattern = wildcard_filter(query.stream.as_str()).is_some();
    for row in intervals::rows(&page.series) {
        output.show(&row, || {
            let mut cells = vec![query.format(row.interval.time)];
            cells.extend(is_pattern.then(|| row.stream.to_owned()));
            cells.extend((!row.tags.is_empty()).then(|| row.tags.to_string()));
            cells.push(row.field_with_unit());
            for Statistic { name, value } in statistics {
                let number = value(row.interval).map_or("overflow".to_owned(), intervals::rounded);
                cells.push(format!("{name}={number}"));
            }
            foreign::line(&cells.join("  ")).into()
        })?;
    }
    query.report_pruning(page.pruned_before, output.notes());
    if page.series.is_empty() {
        output.note(NO_NUMBERS);
    }
    Ok(())
}
