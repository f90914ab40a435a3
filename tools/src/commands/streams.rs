//! `weft streams`: lists streams with their newest reading, rate and issuers, or their series.

use std::{collections::BTreeMap, path::PathBuf, slice};

use weft_api::{StreamPage, StreamSummary, content::Decoded, series::SeriesPage};
use weft_sdk::ReadOptions;
use weft_site_api::api::ListedShare;
use weft_text::{
    format::{date, values},
    labels::labelled,
};

use crate::{
    failure::Failure,
    output::Output,
    print::{
        intervals::{self, IntervalRow},
        list::List,
    },
    target::Target,
    time::now_ms,
};

/// Maximum length of the newest reading in the table, in characters.
const VALUE_CHARACTERS_MAX: usize = 32;

/// Streams that sites and clients post by themselves: the roots of access receipts, the
/// registration of an account, and the description of a gateway.
const SYSTEM_STREAMS: [&str; 3] = ["access", "device", "weft-gateway"];

const HEADER: [&str; 6] = ["STREAM", "LAST READING", "VALUE", "RATE", "READINGS", "ISSUER"];

const SERIES_HEADER: [&str; 6] = ["STREAM", "TAGS", "FIELD", "LAST READING", "VALUE", "READINGS"];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Pattern such as 'hall/*', 'hall/+/temp', 'hall/#' or 'OWNER/hall/*' [default: all streams]
    pattern: Option<String>,
    /// List the series that have numbers, with the tags and fields for --tag and --field
    #[arg(long)]
    series: bool,
    /// Key file whose devices come first [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.target.library(args.key.as_deref(), output)?;
    let name = args.pattern.as_deref().unwrap_or("*");
    if args.series {
        client.internal().flush_streams(name).await;
        return list_series(&client.series(name, None, &ReadOptions::default()).await?, output);
    }
    let mut is_empty = true;
    let mut pruned_before = None;
    let mut list = List::with_fixed_header(HEADER, output);
    // The ledger has only sealed batches of a private stream, and none before the first proof.
    let mut live = BTreeMap::new();
    let mut received = Vec::<ListedShare>::new();
    if !output.is_json() {
        let newest = client.internal().newest_live(name).await?;
        live.extend(newest.into_iter().map(|it| (it.stream, it.decoded)));
        if let Some(site) = client.internal().site() {
            received = site.get(&["shares"]).await.unwrap_or_default();
        }
        received.retain(|share| share.received);
    }
    is_empty &= live.is_empty();
    let omits_system =
        !output.is_json() && args.pattern.is_none() && client.internal().site().is_some();
    let mut omitted = Vec::new();
    let show = |page: StreamPage| {
        for stream in &page.streams {
            if omits_system && SYSTEM_STREAMS.contains(&stream.name.as_str()) {
                omitted.push(stream.name.clone());
                continue;
            }
            let private = live.remove(&stream.name).filter(|private| {
                let last = stream.last.as_ref().map(|last| &last.decoded);
                last.is_none_or(|last| last.sealed_batch().is_some() || last.time < private.time)
            });
            // Several partners can have a device with this name.
            let device = stream.resolution.as_ref().and_then(|it| it.device.as_ref());
            let share = received.iter().find(|it| device == Some(&it.address));
            let row = || match (private, share) {
                (Some(private), _) => private_cells(&stream.name, &private),
                (None, Some(share)) => shared_cells(stream, &share.partner),
                (None, None) => cells(stream),
            };
            list.add(stream, row)?;
        }
        is_empty &= page.streams.is_empty();
        pruned_before = page.pruned_before;
        Ok::<_, Failure>(())
    };
    client.internal().streams(name, show).await?;
    live.iter().try_for_each(|(name, newest)| list.add(newest, || private_cells(name, newest)))?;
    list.finish()?;
    if is_empty && args.pattern.is_some() {
        output.note(&format!("note: no stream matches '{name}'; * stands for any characters"));
    } else if is_empty {
        output.note("note: this node has no streams");
    }
    if !omitted.is_empty() {
        let names = omitted.join(", ");
        output.note(&format!("note: `weft streams '*'` also lists the system streams: {names}"));
    }
    if let Some(before) = pruned_before {
        output.note(&format!("note: this node deleted readings before {}", date(before)));
    }
    Ok(())
}

fn list_series(page: &SeriesPage, output: Output) -> Result<(), Failure> {
    if page.series.is_empty() {
        output.note("note: no reading has a number");
    }
    let mut list = List::with_fixed_header(SERIES_HEADER, output);
    for row in page.series.iter().flat_map(|series| intervals::rows(slice::from_ref(series))) {
        list.add(&row, || series_cells(&row))?;
    }
    list.finish()
}

fn series_cells(row: &IntervalRow<'_>) -> [String; SERIES_HEADER.len()] {
    let tags = if row.tags.is_empty() { "-".to_owned() } else { row.tags.to_string() };
    let unit = row.unit.map(|unit| format!(" {unit}")).unwrap_or_default();
    [
        row.stream.to_owned(),
        tags,
        row.field.to_owned(),
        age(now_ms().saturating_sub(row.interval.last_time) / 1_000),
        format!("{}{unit}", row.interval.last),
        row.interval.count.to_string(),
    ]
}

fn cells(stream: &StreamSummary) -> [String; HEADER.len()] {
    let last = stream.last.as_ref().map(|last| &last.decoded);
    let others = stream.resolution.as_ref().map(|resolution| resolution.other_issuers);
    let issuer = match others.unwrap_or(stream.issuer_count.saturating_sub(1)) {
        0 => labelled(&stream.issuer),
        count if stream.issuer.is_empty() => format!("ambiguous: {count} accounts"),
        count => format!("{} and {count} more", labelled(&stream.issuer)),
    };
    [
        stream.name.clone(),
        last.map_or("-".to_owned(), |last| age(now_ms().saturating_sub(last.time) / 1_000)),
        last.map(short_values).unwrap_or_default(),
        stream.per_minute.map_or("-".to_owned(), rate),
        stream.readings.to_string(),
        issuer,
    ]
}

/// The ledger counts the batches of a private stream, but not its readings or their rate.
fn private_cells(name: &str, newest: &Decoded) -> [String; HEADER.len()] {
    let age = age(now_ms().saturating_sub(newest.time) / 1_000);
    let unknown = || "-".to_owned();
    [name.to_owned(), age, short_values(newest), unknown(), unknown(), "private".to_owned()]
}

fn shared_cells(stream: &StreamSummary, partner: &str) -> [String; HEADER.len()] {
    let [name, age, value, rate, readings, issuer] = cells(stream);
    let name = format!("{partner}/{name}");
    if stream.last.as_ref().is_some_and(|last| last.decoded.sealed_batch().is_some()) {
        let value = format!("shared by {partner}; see `weft read`");
        // The ledger counts the batches, and not their readings.
        return [name, age, value, "-".to_owned(), "-".to_owned(), issuer];
    }
    [name, age, value, rate, readings, issuer]
}

fn short_values(decoded: &Decoded) -> String {
    let text = values(decoded);
    if text.chars().count() <= VALUE_CHARACTERS_MAX {
        return text;
    }
    text.chars().take(VALUE_CHARACTERS_MAX - 1).chain(['…']).collect()
}

fn age(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s ago"),
        120..7_200 => format!("{} min ago", seconds / 60),
        7_200..172_800 => format!("{} h ago", seconds / 3_600),
        _ => format!("{} days ago", seconds / 86_400),
    }
}

/// Selects the shortest unit in which the rate rounds to at least 1.
fn rate(per_minute: f64) -> String {
    let scaled = [(per_minute / 60.0, "s"), (per_minute, "min"), (per_minute * 60.0, "h")];
    let found = scaled.into_iter().find(|(rate, _)| *rate >= 0.95);
    let (rate, unit) = found.unwrap_or((per_minute * 1_440.0, "day"));
    format!("{rate:.1}/{unit}")
}
