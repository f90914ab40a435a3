//! Notes that say what the tables of a history lack, and where they end.

use weft_formats::history::HistoryPosition;

use super::{Coverage, Gap};
use crate::{output::format_time, rows::Table, source::Feed};

/// Number of gaps per table that get a note each.
const LISTED_MAX: usize = 10;

/// One note per gap that `is_selected`. The others are counted.
pub(crate) fn describe_gaps(
    table: Table,
    feeds: &[Coverage],
    is_selected: impl Fn(&Gap) -> bool,
) -> Vec<String> {
    let all = feeds.iter().flat_map(|it| it.missing().map(|gap| (&it.feed, gap)));
    let (selected, others): (Vec<_>, Vec<_>) = all.partition(|(_, gap)| is_selected(gap));
    let name = table.name();
    let listed = selected.iter().take(LISTED_MAX);
    let mut notes = Vec::from_iter(listed.map(|(feed, gap)| describe(name, feed, gap)));
    if let Some(more @ 1..) = selected.len().checked_sub(LISTED_MAX) {
        notes.push(format!("note: further gaps of the table {name}: {more}"));
    }
    // A late reading has an earlier time than its commit.
    if let count @ 1.. = others.iter().filter(|(_, gap)| gap.first() > 0).count() {
        notes.push(format!("note: gaps of the table {name} outside of the range: {count}"));
    }
    notes
}

/// One note for the ledger and one for all sealed feeds, unless they end after `until`.
pub(crate) fn describe_ends(table: Table, feeds: &[Coverage], until: u64) -> Vec<String> {
    let name = table.name();
    let time = |coverage: &Coverage| coverage.mark.map(|mark| mark.time);
    let end = |coverage: &Coverage| {
        let position = coverage.cursor?;
        let time = time(coverage);
        let end = match coverage.feed {
            Feed::Ledger => format!("commit {}", HistoryPosition(position).commit()),
            Feed::Sealed(_) => coverage.feed.name(position),
        };
        match time {
            Some(time) if time >= until => None,
            Some(time) => Some(format!("{end}, final at {}", format_time(time))),
            None => Some(end),
        }
    };
    let (ledger, sealed): (Vec<_>, Vec<_>) = feeds.iter().partition(|it| it.feed == Feed::Ledger);
    let of_ledger = match ledger.first() {
        Some(ledger) => end(ledger).map(|end| format!("note: the table {name} ends with {end}")),
        None => Some(format!("note: the table {name} has no export of the ledger")),
    };
    let of_gateways = sealed.iter().min_by_key(|it| time(it)).and_then(|it| end(it)).map(|end| {
        let count = sealed.len();
        format!("note: feeds of gateways in the table {name}: {count}; the oldest ends with {end}")
    });
    of_ledger.into_iter().chain(of_gateways).collect()
}

fn describe(table: &str, feed: &Feed, gap: &Gap) -> String {
    let next = feed.name(gap.last() + 1);
    let until = format_time(gap.until);
    let place = match gap.first() {
        0 => format!("begins with {next}"),
        first => format!("has a gap at {}, and continues with {next}", feed.name(first)),
    };
    let times = match gap.since {
        0 => format!("before {until}"),
        since => format!("between {} and {until}", format_time(since)),
    };
    format!("note: the table {table} {place}; the missing data became final {times}")
}
