//! `weft read`: prints the final readings of streams at a time or in a range, or their statistics.

use std::path::PathBuf;

use weft_api::{content::foreign, time_text};
use weft_core::time::Time;
use weft_sdk::{ALL_ISSUERS, Client, ReadOptions};
use weft_text::{
    format::selected_values,
    labels::labelled,
    parse::{time_zone, wildcard_filter},
};

use crate::{
    args::{query::QueryArgs, summary::Statistic},
    failure::Failure,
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
    /// At a site: include your private readings that are not proved yet; JSON then has `proved`
    /// [default: on for text without --committee]
    #[arg(long, conflicts_with = "committee")]
    live: bool,
    /// Key file whose devices come first, and that opens a private stream [default:
    /// ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    #[command(flatten)]
    query: QueryArgs,
}

impl Args {
    /// Released JSON has only final readings.
    const fn is_live(&self, output: Output) -> bool {
        self.live || (!output.is_json() && self.query.committee.is_none())
    }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut options = args.query.options()?;
    let client = args.query.target.library(args.key.as_deref(), output)?;
    let statistics = args.query.summary.statistics();
    if !statistics.is_empty() {
        return summarise(&client, &args, &options, &statistics, output).await;
    }
    let committee = args.query.committee.as_deref();
    options.at.clone_from(&args.at);
    if options.at.is_some() || (options.since.is_none() && options.until.is_none()) {
        // Released programs read one JSON value per stream. No proof covers the newest reading of
        // each series without the whole history.
        options.per_series = !output.is_json() && options.last.is_none() && committee.is_none();
        options.last.get_or_insert(1);
    }
    options.per_series |= args.per_series && options.last.is_some();
    let zone = time_zone(options.local)?;
    let has_all_issuers = options.issuer.as_deref() == Some(ALL_ISSUERS);
    let mut rows = if args.is_live(output) {
        client.internal().read_live(&args.stream, &options).await?
    } else {
        client.internal().read(&args.stream, &options, committee).await?
    };
    if rows.is_live() {
        let is_pattern = options.pattern || wildcard_filter(&args.stream).is_some();
        let mut count = 0;
        while let Some(reading) = rows.next_live().await? {
            count += 1;
            let unproved_mark =
                if rows.can_stay_unproved() { "(not proved)" } else { "(not proved yet)" };
            output.show(&reading, || {
                let mut cells =
                    vec![time_text::format(Time::from_millis(reading.decoded.time), &zone)];
                cells.extend(is_pattern.then(|| foreign::line(&reading.stream).into()));
                cells.push(selected_values(&reading.decoded, &options.series));
                cells.extend((!reading.proved).then(|| unproved_mark.to_owned()));
                cells.join("  ")
            })?;
        }
        note_if_empty(count, &options, output);
        return Ok(());
    }
    while let Some(reading) = rows.next().await? {
        output.show(&reading, || {
            let mut cells = vec![time_text::format(Time::from_millis(reading.decoded.time), &zone)];
            cells.extend(rows.is_pattern().then(|| foreign::line(&reading.stream).into()));
            cells.extend(has_all_issuers.then(|| labelled(&reading.issuer)));
            cells.push(selected_values(&reading.decoded, &options.series));
            cells.join("  ")
        })?;
    }
    note_if_empty(rows.finish()?, &options, output);
    Ok(())
}

fn note_if_empty(count: usize, options: &ReadOptions, output: Output) {
    if count == 0 {
        output.note(if options.series.is_all() {
            "note: no readings in this range"
        } else {
            NO_SUCH_READINGS
        });
    }
}

/// Prints one line per interval and series.
async fn summarise(
    client: &Client,
    args: &Args,
    options: &ReadOptions,
    statistics: &[Statistic],
    output: Output,
) -> Result<(), Failure> {
    let zone = time_zone(options.local)?;
    let every = args.query.summary.every.as_deref();
    let committee = args.query.committee.as_deref();
    let mut live = None;
    if args.is_live(output) {
        live = client.internal().series_live(&args.stream, every, options).await?;
    }
    let table = match live {
        Some(table) => table,
        None => client.internal().series(&args.stream, every, options, committee).await?,
    };
    for row in intervals::rows(&table.page.series) {
        output.show(&row, || {
            let mut cells = vec![time_text::format(Time::from_millis(row.interval.time), &zone)];
            cells.extend(table.is_pattern.then(|| row.stream.to_owned()));
            cells.extend((!row.tags.is_empty()).then(|| row.tags.to_string()));
            cells.push(row.field_with_unit());
            for Statistic { name, value } in statistics {
                let number = value(row.interval).map_or("overflow".to_owned(), intervals::rounded);
                cells.push(format!("{name}={number}"));
            }
            foreign::line(&cells.join("  ")).into()
        })?;
    }
    if table.page.series.is_empty() {
        output.note(NO_NUMBERS);
    }
    Ok(())
}
