//! Batches in the history of a node: the oldest one for a buyer, the newest one for a seller.
//!
//! Invariant: a batch that a node lacks counts as never posted only if that node is up to date and
//! has all history.

use std::{ops::Range, time::Duration};

use tokio::time::{Instant, sleep};
use weft_api::{
    BodyView, ClientError, Cursor, HistoryEntry, NodeClient, TimeQuery, TxOutcome, machine_time,
    status::Status,
};
use weft_core::{codec::Decode as _, market::batch::SealedBatch, time::Time, tx::ContentType};
use weft_readings::ledger_error;
use weft_sealed::ledger_error::LedgerError;

/// Number of transactions per request.
const PAGE: u16 = 1_000;

/// Maximum number of requests in a search for the newest batch. Older sequences count as unknown.
const PAGES_MAX: usize = 64;

/// A batch that is signed again after a change of the key can follow its successors. A seller has
/// fewer batches in flight than this, so the highest chunk is among so many last ones.
pub(crate) const REORDERED_MAX: usize = 128;

/// Interval and time limit of polls for a recent commit.
pub(crate) const POLL: Duration = Duration::from_millis(200);
const CATCH_UP_TIME: Duration = Duration::from_secs(10);

/// State of a node's history.
pub(crate) struct Coverage {
    /// Whether the node has the commits up to the requested time.
    pub(crate) is_current: bool,
    /// Whether the node has all commits from the first one on.
    pub(crate) is_complete: bool,
}

impl Coverage {
    /// Waits for a limited time until the node has a commit at or after `time`.
    pub(crate) async fn until(node: &NodeClient, time: Time) -> Result<Self, ClientError> {
        let end = Instant::now() + CATCH_UP_TIME;
        loop {
            let status = node.status().await?;
            let is_current = !is_syncing(&status) && status.finality.time >= time.as_millis();
            if is_current || Instant::now() >= end {
                return Ok(Self { is_current, is_complete: node.lowest_commit().await? <= 1 });
            }
            node.end_rest().await;
            sleep(POLL).await;
        }
    }
}

/// Result of a search for the newest batches among some sequences of an account.
#[derive(Default)]
pub(crate) struct BatchSearch {
    /// In no order, and possibly repeated. The highest chunk is among them.
    pub(crate) newest: Vec<SealedBatch>,
    /// Number of searched transactions that the node has shown.
    pub(crate) seen: u64,
    /// Whether the search ended early, or the node withholds the history.
    pub(crate) is_partial: bool,
}

/// Searches the `sequences` of the account at `address` for the highest chunks of `stream`.
pub(crate) async fn newest_batches(
    node: &NodeClient,
    address: &str,
    stream: &str,
    mut sequences: Range<u64>,
) -> Result<BatchSearch, ClientError> {
    let mut search = BatchSearch::default();
    let wanted = sequences.clone();
    let mut is_indexed = false;
    for _ in 0..PAGES_MAX {
        if sequences.is_empty() || search.newest.len() == REORDERED_MAX {
            return Ok(search);
        }
        let start = sequences.end.saturating_sub(PAGE.into()).max(sequences.start);
        let Some((mut entries, _)) = page(node, address, Cursor(start)).await? else { break };
        entries.retain(|entry| entry.sequence < sequences.end);
        search.seen += entries.len() as u64;
        let batches = entries.iter().rev().filter_map(|entry| batch_of(entry, stream));
        search.newest.extend(batches.take(REORDERED_MAX - search.newest.len()));
        // The history omits the members of a bundle.
        if !is_indexed && entries.iter().any(|entry| entry.content.may_hide_readings()) {
            is_indexed = true;
            let indexed = indexed_batches(node, address, stream, &wanted).await?;
            if !indexed.is_empty() {
                search.newest.extend(indexed);
                return Ok(search);
            }
        }
        sequences.end = start;
    }
    // The index also reaches the batches before the examined transactions.
    match indexed_batches(node, address, stream, &wanted).await {
        Err(error) if !error.is_transient() => {}
        indexed => search.newest.extend(indexed?),
    }
    Ok(BatchSearch { is_partial: true, ..search })
}

/// The last batches of `stream` in the time index, as far as they are among the `sequences` of the
/// account at `address`.
pub(crate) async fn indexed_batches(
    node: &NodeClient,
    address: &str,
    stream: &str,
    sequences: &Range<u64>,
) -> Result<Vec<SealedBatch>, ClientError> {
    let last = TimeQuery { last: u32::try_from(REORDERED_MAX).ok(), ..of_issuer(address) };
    let mut readings = node.readings_by_time(stream, &last).await?.readings;
    readings.retain(|reading| sequences.contains(&reading.sequence));
    Ok(readings.iter().filter_map(|reading| reading.decoded.sealed_batch()).collect())
}

/// Whether one of the account's `sequences` has applied a batch of `chunk`. `None` if the node does
/// not show all of them.
pub(crate) async fn has_chunk(
    node: &NodeClient,
    address: &str,
    stream: &str,
    chunk: u64,
    sequences: Range<u64>,
) -> Result<Option<bool>, ClientError> {
    let mut after = Cursor(sequences.start);
    for index in 0..PAGES_MAX {
        let Some((entries, next)) = page(node, address, after).await? else { break };
        let is_pruned = index == 0 && entries.first().is_none_or(|it| it.sequence != after.0);
        let applied = entries.iter().filter(|it| it.fate.outcome.iter().any(TxOutcome::is_applied));
        if applied.filter_map(|entry| batch_of(entry, stream)).any(|batch| batch.chunk == chunk) {
            return Ok(Some(true));
        }
        if is_pruned {
            break;
        }
        if next.0 >= sequences.end || next <= after {
            return Ok(Some(false));
        }
        after = next;
    }
    Ok(None)
}

/// Implements [`super::Ledger::first_unpruned`] for the account at `source`.
pub(crate) async fn first_unpruned(
    node: &NodeClient,
    source: &str,
    stream: &str,
    from: u64,
) -> Result<u64, LedgerError> {
    let coverage = Coverage::until(node, machine_time()).await.map_err(ledger_error)?;
    if coverage.is_complete {
        return Ok(from);
    }
    if let Some(first) = first_indexed(node, source, stream, from).await? {
        return Ok(first);
    }
    let mut after = Cursor::START;
    loop {
        let Some((entries, next)) = page(node, source, after).await.map_err(ledger_error)? else {
            return Ok(from);
        };
        let mut chunks = entries.iter().filter_map(|entry| Some(batch_of(entry, stream)?.chunk));
        if let Some(first) = chunks.find(|chunk| *chunk >= from) {
            return Ok(first);
        }
        if next <= after {
            return if coverage.is_current { Ok(u64::MAX) } else { Err(behind(node)) };
        }
        after = next;
    }
}

/// The first batch at or after chunk `from` in the time index, which also has the members of
/// bundles. `None` also at a node without that index.
async fn first_indexed(
    node: &NodeClient,
    source: &str,
    stream: &str,
    from: u64,
) -> Result<Option<u64>, LedgerError> {
    let mut query = TimeQuery { since: Some(Time::ZERO), ..of_issuer(source) };
    loop {
        let page = match node.readings_by_time(stream, &query).await {
            Err(error) if !error.is_transient() => return Ok(None),
            page => page.map_err(ledger_error)?,
        };
        let chunks = page.readings.iter().filter_map(|it| Some(it.decoded.sealed_batch()?.chunk));
        let first = chunks.filter(|chunk| *chunk >= from).min();
        if first.is_some() || !page.more {
            return Ok(first);
        }
        query.after = Some(page.next);
    }
}

fn of_issuer(address: &str) -> TimeQuery {
    TimeQuery { issuer: Some(address.to_owned()), limit: Some(PAGE), ..TimeQuery::default() }
}

/// Whether the node fetches a snapshot or commits that it has missed.
pub(crate) fn is_syncing(status: &Status) -> bool {
    status.sync.is_some()
}

pub(crate) fn behind(node: &NodeClient) -> LedgerError {
    let cause = format!("the node at {} lacks the newest commits; retry later", node.url());
    LedgerError::passing(cause)
}

/// Transactions of an account with the next cursor; `None` without a token for all content.
async fn page(
    node: &NodeClient,
    address: &str,
    after: Cursor,
) -> Result<Option<(Vec<HistoryEntry>, Cursor)>, ClientError> {
    match node.history(address, after, PAGE).await {
        Err(error) if error.is_withheld() => Ok(None),
        page => page.map(|page| Some((page.items, page.next))),
    }
}

fn batch_of(entry: &HistoryEntry, stream: &str) -> Option<SealedBatch> {
    let BodyView::Data(content) = &entry.content else { return None };
    let data = &content.raw;
    let is_batch =
        data.stream == stream && ContentType(data.content_type) == ContentType::SEALED_BATCH;
    SealedBatch::from_bytes(&data.bytes().filter(|_| is_batch)?).ok()
}
