//! `weft history`: lists the transactions that an account sent, or the payments it received.
//!
//! Text begins with the newest entry, and also has the entries of the statement that are no
//! transfers. JSON is always in ascending order, and has transactions only.
//!
//! A node serves lists in ascending order only.
//!
//! Cursors grow with the entries, so an exponential and then a binary search finds a cursor shortly
//! before the end. The number of requests is logarithmic in the length of the list.

use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;
use weft_api::{
    BodyView, ClientError, Cursor, HistoryEntry, IncomingTransfer, NodeClient, Page, machine_time,
    statement::StatementQuery,
};
use weft_core::{statement::Cause, time::Span, units::Sequence};
use weft_sdk::{Client, Error, StatementEntry, account::report_open};
use weft_text::{format::date, labels::labelled};

use crate::{
    account::AccountArgs,
    failure::Failure,
    output::Output,
    print::{
        describe::{OtherPayload, market_operation, summary},
        statement::entry_line,
    },
    target::Target,
};

/// Maximum number of entries in one response.
const PAGE_MAX: u16 = 1_000;

/// Periods before now in which the newest entries are searched first, in hours.
const RECENT_HOURS: [u64; 3] = [1, 24, 32 * 24];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    account: AccountArgs,
    /// List payments that the account received, instead of its own transactions
    #[arg(long)]
    received: bool,
    /// List oldest first, after this cursor; 0 = from the beginning [default: newest first; 0 with
    /// --json]
    #[arg(long, value_name = "CURSOR")]
    from: Option<Cursor>,
    /// Maximum number of entries
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    limit: u64,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = args.account.client(&args.target, output)?;
    let node = client.node();
    let address = client.internal().selected_account(args.account.named()).await?;
    if args.account.named().is_none() {
        report_open(client.settings().key.as_deref(), node, output.notes()).await?;
    }
    if args.received {
        let fetch = async |after, size| node.received(&address, after, size).await;
        if args.is_ascending(output) {
            return list_ascending(&args, fetch, received_line, output).await;
        }
        let keep = |entry: &IncomingTransfer| (entry.done.fate.commit, received_line(entry));
        let lines = newest(&fetch, args.limit, keep).await?.into();
        show_newest(&client, &address, &args, lines, output).await
    } else {
        let fetch = async |after, size| {
            Ok(describe(node, node.history(&address, after, size).await?).await)
        };
        if args.is_ascending(output) {
            return list_ascending(&args, fetch, line, output).await;
        }
        let consumed = Sequence(node.account(&address).await?.ledger.consumed);
        let lines = if node.sequence_restart(&address, consumed).await?.is_some() {
            newest_after_restart(fetch, consumed, args.limit).await?
        } else {
            newest(&fetch, args.limit, |entry| (entry.done.fate.commit, line(entry))).await?.into()
        };
        show_newest(&client, &address, &args, lines, output).await
    }
}

/// A text with the index of its commit.
type Line = (Option<u64>, String);

/// Prints the newest of `lines` and of the statement's entries.
async fn show_newest(
    client: &Client,
    address: &str,
    args: &Args,
    lines: Vec<Line>,
    output: Output,
) -> Result<(), Failure> {
    let limit = usize::try_from(args.limit).unwrap_or(usize::MAX);
    let selects = |entry: &StatementEntry| {
        entry.cause != Cause::Transfer.name() && (!args.received || entry.change > 0)
    };
    let entries = newest_entries(client, address, limit, selects).await?;
    let indent = if args.received { "" } else { "       " };
    let mut entries = entries.iter().rev().peekable();
    let text = |entry: &StatementEntry| {
        let when = date(entry.time);
        let commit = entry.commit;
        format!("{indent}{when}  commit {commit:<7} {}", entry_line(entry))
    };
    let mut all = Vec::new();
    for (commit, line) in lines {
        let is_newer = |entry: &&StatementEntry| commit.is_some_and(|commit| entry.commit > commit);
        all.extend(std::iter::from_fn(|| entries.next_if(is_newer)).map(text));
        all.push(line);
    }
    all.extend(entries.map(text));
    if all.is_empty() {
        output.note("no final transactions found");
    }
    all.iter().take(limit).try_for_each(|line| output.line(line))
}

impl Args {
    fn is_ascending(&self, output: Output) -> bool {
        self.from.is_some() || output.is_json()
    }
}

/// The newest entries of an account whose sequences a change of the key has lowered. The
/// entries from `consumed` on are then not the newest ones.
async fn newest_after_restart(
    fetch: impl AsyncFn(Cursor, u16) -> Result<Page<DescribedEntry>, ClientError>,
    consumed: Sequence,
    limit: u64,
) -> Result<Vec<Line>, Failure> {
    let below = async |after: Cursor, size| {
        let mut page = fetch(after, size).await?;
        page.items.retain(|entry| entry.done.sequence < consumed.0);
        page.next = page.next.min(Cursor(consumed.0)).max(after);
        Ok(page)
    };
    let keep =
        |entry: &DescribedEntry| ((entry.done.fate.commit, entry.done.sequence), line(entry));
    let mut lines = BTreeMap::from_iter(newest(&fetch, limit, keep).await?);
    lines.extend(newest(&below, limit, keep).await?);
    Ok(lines.into_iter().rev().map(|((commit, _), line)| (commit, line)).collect())
}

/// A transaction of the account, as the command prints it in JSON.
#[derive(Serialize)]
struct DescribedEntry {
    #[serde(flatten)]
    done: HistoryEntry,
    #[serde(flatten)]
    other: OtherPayload,
}

async fn describe(node: &NodeClient, page: Page<HistoryEntry>) -> Page<DescribedEntry> {
    let mut items = Vec::new();
    for done in page.items {
        let other = OtherPayload::fetch(node, done.id, &done.content).await;
        items.push(DescribedEntry { done, other });
    }
    Page { items, next: page.next }
}

async fn list_ascending<T: Serialize>(
    args: &Args,
    fetch: impl AsyncFn(Cursor, u16) -> Result<Page<T>, ClientError>,
    line: fn(&T) -> String,
    output: Output,
) -> Result<(), Failure> {
    let show = |entry| output.show(&entry, || line(&entry));
    scan(&fetch, args.from.unwrap_or(Cursor::START), args.limit, show).await.map(drop)
}

fn received_line(IncomingTransfer { from, amount, done }: &IncomingTransfer) -> String {
    let from = labelled(from);
    let reference = match &done.content {
        BodyView::Transfer { text: Some(text), .. } if !text.is_empty() => format!(" ({text:?})"),
        _ => String::new(),
    };
    let commit = done.fate.commit.unwrap_or_default();
    format!(
        "{}  commit {commit:<7} received {amount} from {from}{reference}\n       {}",
        when(done),
        done.id
    )
}

/// The time that the issuer's clock gave to the transaction.
fn when(done: &HistoryEntry) -> String {
    if done.time > 0 { date(done.time) } else { "no time".to_owned() }
}

fn line(DescribedEntry { done, other }: &DescribedEntry) -> String {
    let what = match &done.content {
        BodyView::Data(content) => {
            format!("posted to {:?}: {}", content.raw.stream, summary(&content.raw, done.time))
        }
        BodyView::Transfer { outputs, text, .. } => {
            let paid = outputs
                .iter()
                .map(|output| format!("sent {} to {}", output.amount, labelled(&output.to)));
            let paid = paid.collect::<Vec<_>>().join(", ");
            let reference = text.as_deref().filter(|text| !text.is_empty());
            reference.map_or(paid.clone(), |text| format!("{paid} ({text:?})"))
        }
        BodyView::KeyRotate { key, .. } => format!("changed to key {key}"),
        content => other.text().unwrap_or_else(|| market_operation(content)),
    };
    let when = when(done);
    let outcome = done.fate.outcome.as_ref().map_or("", |outcome| outcome.code.as_str());
    let commit = done.fate.commit.unwrap_or_default();
    format!(
        "#{:<5} {when}  {outcome:<12} commit {commit:<7} {what}\n       {}",
        done.sequence, done.id
    )
}

/// Passes at most `limit` entries after a cursor to `each`, oldest first. Returns their number.
async fn scan<T>(
    fetch: &impl AsyncFn(Cursor, u16) -> Result<Page<T>, ClientError>,
    mut after: Cursor,
    limit: u64,
    mut each: impl FnMut(T) -> Result<(), Failure>,
) -> Result<u64, Failure> {
    let mut count = 0;
    while count < limit {
        let size = u16::try_from(limit - count).unwrap_or(PAGE_MAX).min(PAGE_MAX);
        let page = fetch(after, size).await?;
        count += page.items.len() as u64;
        page.items.into_iter().try_for_each(&mut each)?;
        if page.next == after {
            break;
        }
        after = page.next;
    }
    Ok(count)
}

/// Returns the last `limit` entries, newest first, each converted by `keep`.
async fn newest<T, U>(
    fetch: &impl AsyncFn(Cursor, u16) -> Result<Page<T>, ClientError>,
    limit: u64,
    keep: impl Fn(&T) -> U,
) -> Result<VecDeque<U>, Failure> {
    let mut kept = VecDeque::new();
    let push = |entry| {
        kept.push_front(keep(&entry));
        kept.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
        Ok(())
    };
    scan(fetch, find_start(fetch, limit).await?, u64::MAX, push).await?;
    Ok(kept)
}

/// Finds a cursor that `limit` to twice as many entries follow, or the start of a shorter list.
async fn find_start<T>(
    fetch: &impl AsyncFn(Cursor, u16) -> Result<Page<T>, ClientError>,
    limit: u64,
) -> Result<Cursor, Failure> {
    let too_many = limit.saturating_mul(2).saturating_add(1);
    let mut low = 0;
    let mut high = u64::MAX;
    let mut probe = 0;
    loop {
        match scan(fetch, Cursor(probe), too_many, |_| Ok(())).await? {
            count if count < limit => high = probe,
            count if count < too_many => return Ok(Cursor(probe)),
            _ => low = probe,
        }
        probe = low.midpoint(high).min(low.saturating_mul(16).saturating_add(too_many));
        if probe == low {
            return Ok(Cursor(low));
        }
    }
}

/// The newest `count` entries that `selects` accepts, oldest first.
async fn newest_entries(
    client: &Client,
    address: &str,
    count: usize,
    selects: impl Fn(&StatementEntry) -> bool,
) -> Result<VecDeque<StatementEntry>, Error> {
    let recent =
        RECENT_HOURS.map(|hours| Some(machine_time().before(Span::from_secs(hours * 3_600))));
    let mut found = VecDeque::new();
    for since in recent.into_iter().chain([None]) {
        let mut query = StatementQuery::default();
        query.since = since;
        found.clear();
        let keep = |entry| {
            found.extend(Some(entry).filter(&selects));
            found.drain(..found.len().saturating_sub(count));
            Ok::<_, Error>(())
        };
        if client.internal().scan_statement(address, query, keep).await?.pruned_before.is_some()
            || found.len() == count
        {
            break;
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn finds_the_newest_entries_without_reading_the_list() {
        let dense: Vec<u64> = (1..=1_000_000).collect();
        let sparse = (1..5_000).map(|commit| commit * 4_096).chain([1 << 50]).collect();
        for cursors in [vec![], vec![1, 2, 3], dense, sparse] {
            for limit in [0, 1, 3, 100, 1_500] {
                let read = Cell::new(0);
                let fetch = async |after: Cursor, size: u16| {
                    let rest = &cursors[cursors.partition_point(|cursor| *cursor <= after.0)..];
                    let items: Vec<_> = rest.iter().copied().take(size.into()).collect();
                    read.set(read.get() + items.len());
                    Ok(Page { next: items.last().copied().map_or(after, Cursor), items })
                };
                let found = newest(&fetch, limit as u64, |cursor| *cursor).await.unwrap();
                assert!(found.iter().eq(cursors.iter().rev().take(limit)), "limit {limit}");
                assert!(read.get() <= 64 * (limit + 1), "{} for {limit}", read.get());
            }
        }
    }
}
