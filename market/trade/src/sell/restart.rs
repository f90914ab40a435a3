//! Restart of a seller: finds the next chunk, also after a restore from an older copy.
//!
//! A batch uses one sequence of the seller's account, and pruning keeps the count of these
//! sequences. Each sequence that neither store nor node can explain therefore counts as one chunk,
//! or as all that a bundle can have of one stream.
//!
//! Invariant: the next chunk is above each chunk that any copy of the store has sold. A key follows
//! from the number of its chunk, so no sold key is used again.

use std::{ops::Range, sync::Arc, time::Duration};

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use weft_api::{LedgerAccount, machine_time};
use weft_core::{
    digest::BodyId,
    market::{batch::SealedBatch, objects::Listing},
    time::{Span, Time},
    tx::Offer,
    units::Sequence,
};
use weft_market::store::{SellerRecords, StoreError, StoredChunk};
use weft_sealed::ledger_error::LedgerError;

use super::{
    STREAM_BATCHES_MAX, UNKNOWN_SALES, directory_mark::DirectoryMark, lost_chunks::LostChunks,
    options::SellOptions,
};
use crate::{
    MarketError, blocking,
    ledger::{
        HttpLedger, Ledger as _,
        history::{BatchSearch, Coverage, POLL, indexed_batches, newest_batches},
    },
};

/// Age of the newest commit up to which a node is current, if the account has nothing in flight.
const LAG_MAX: Span = Span::from_secs(10);

/// Timeout for the outcome of a transaction that was in flight before the start.
const OUTCOME_TIME: Duration = Duration::from_secs(10);

/// Interval at which a running seller records the sequences of its account: below each retention.
const RECORD_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// Time per skipped number after a restore of the ledger, in ms. A live stream is slower.
const ROLLBACK_CHUNK_MS: u64 = 100;

/// Findings at the start of a sale.
#[derive(Default)]
pub(super) struct SaleStart {
    /// Sequence of the next chunk.
    pub(super) next: u64,
    /// Chunks that the store lacks: a newer copy has sealed them or may have done so, or their
    /// batches cannot become final. Buyers report them as gaps.
    pub(super) gaps: Vec<Range<u64>>,
    /// Time of the last reading that a newer copy of the store has sealed, if the node shows it.
    pub(super) sealed_until: Option<Time>,
    /// Other listed offers of this account and stream, which this sale does not serve.
    pub(super) other_offers: Vec<BodyId>,
    /// Warnings for the operator: lapsed payments, open channels, and readings sold again.
    pub(super) warnings: Vec<String>,
    /// The chunks of another copy above all stored ones, also if an earlier start has found them.
    pub(super) lost: LostChunks,
    /// Whether the node was up to date, so that no further batch of another copy can appear.
    pub(super) is_certain: bool,
}

/// What a seller knows about the earlier sales of a stream, apart from its store.
#[derive(Default)]
pub(super) struct EarlierSales {
    /// Whether the source has stored readings, which another directory may have sold.
    repeats_readings: bool,
    /// Whether the store is a copy, or another store has sold the stream since its last sale.
    pub(super) is_moved: bool,
    /// The time up to which stored readings count as sold, unless the node shows what was sold.
    sold_until: Option<Time>,
    /// The time of a backup from which both the store and the ledger may be restored.
    restored_from: Option<Time>,
}

impl EarlierSales {
    pub(super) fn new(options: &SellOptions, repeats_readings: bool, mark: &DirectoryMark) -> Self {
        let is_moved = repeats_readings && mark.is_moved();
        let is_restored = is_moved && !mark.has_followed(options.restored_from);
        let restored_from = if is_restored { options.restored_from } else { None };
        // The lost seller can have sold each reading of the backup.
        let sold_until = options.sold_until.max(restored_from);
        Self { repeats_readings, is_moved, sold_until, restored_from }
    }
}

/// Finds and stores the next chunk of `offer`. `listed` are the account's offers of that stream.
/// `is_shared`: the records are in a store with many streams.
pub(super) async fn find_start(
    ledger: &HttpLedger,
    records: &SellerRecords,
    offer: &Offer,
    earlier: &EarlierSales,
    listed: &[Listing],
    is_shared: bool,
) -> Result<SaleStart, MarketError> {
    let stream = offer.stream.as_str();
    let StoredStart { mut waiting, end, next: stored_next, known, mut lost } =
        blocking(records, |records| StoredStart::read(&records)).await?;
    let address = ledger.poster().address();
    let was_sold = known.is_some() || !listed.is_empty() || earlier.is_moved;
    // No buyer depends on the numbers of a new stream, and the history of the account is long.
    if is_shared && !was_sold && is_new(ledger, stream).await? {
        let known = ledger.node().account(&address).await?.ledger.consumed;
        blocking(records, move |records| records.put_known_until(known)).await?;
        let lost = LostChunks::default().ending_at(earlier.sold_until);
        return Ok(SaleStart { lost, is_certain: true, ..SaleStart::default() });
    }
    let restart = ledger.node().sequence_restart(&address, Sequence(known.unwrap_or(0))).await?;
    let consumed = match &restart {
        Some(_) => ledger.node().account(&address).await?.ledger.consumed,
        None => u64::MAX,
    };
    // A change of the key has lowered the sequences, so each one since then can be a lost batch.
    let known = restart.filter(|_| known > Some(consumed)).map(|it| it.floor.0).or(known);
    // A refused batch keeps its sequence, of which a new key knows nothing.
    let sequences = waiting.iter().filter_map(|chunk| Some(chunk.waiting.as_ref()?.body.sequence));
    let after_waiting = sequences.max().and_then(|last| last.checked_add(1));
    let mut are_void =
        join_all(waiting.iter().map(|chunk| is_void(ledger, chunk))).await.into_iter();
    waiting.retain(|_| are_void.next() == Some(true));
    let void_sequences =
        waiting.iter().filter_map(|chunk| Some(chunk.waiting.as_ref()?.body.sequence.0));
    let from = known.into_iter().chain(void_sequences).min().unwrap_or(0);
    let found = search(ledger, stream, from).await?;
    ledger.poster().count_from(after_waiting.unwrap_or(Sequence(0))).await;
    // A new store has a new secret. Only buyers of an earlier sale depend on pruned numbers.
    let unknown = if was_sold { found.unknown } else { 0 };
    let mut newest = found.batches.newest;
    newest.retain(|batch| batch.chunk >= stored_next);
    let stated_end = if newest.is_empty() { earlier.sold_until } else { None };
    let mut warnings = Vec::new();
    if earlier.repeats_readings && newest.is_empty() && unknown > 0 && stated_end.is_none() {
        if earlier.is_moved || known.is_none() {
            return Err(describe_unknown_sales(stream));
        }
        // Other commands use the account too, and a stop must not need an operator.
        warnings.push(describe_possible_repeat(stream));
    }
    let above = newest.iter().map(|batch| batch.chunk.saturating_add(1)).max();
    let above = above.unwrap_or(stored_next);
    // Only a shared store posts bundles, but a new store can replace one of either kind.
    let chunks_per_body = if is_shared || known.is_none() { STREAM_BATCHES_MAX } else { 1 };
    let skipped = unknown.saturating_mul(chunks_per_body);
    let next = above.saturating_add(skipped).max(after_rollback(stored_next, earlier));
    let known_until = found.end.max(known.unwrap_or(0));
    let void: Vec<u64> = waiting.iter().map(|chunk| chunk.batch.chunk).collect();
    let gaps = void.iter().map(|chunk| *chunk..chunk.saturating_add(1));
    let gaps = gaps.chain(Some(stored_next..next).filter(|gap| !gap.is_empty())).collect();
    let is_same_sale = earlier.repeats_readings
        || known.is_some()
        || listed.iter().any(|listing| listing.offer.endpoint == offer.endpoint);
    let has_lost = is_same_sale && !newest.is_empty();
    if has_lost {
        lost.extend(newest);
    }
    let lost = LostChunks::new(end, lost).ending_at(stated_end);
    let batches = lost.batches().to_vec();
    blocking(records, move |records| {
        // First, because no later start finds the batches below `next` again.
        if has_lost {
            records.put_lost_batches(&batches)?;
        }
        records.continue_at(next, known_until, &void)
    })
    .await?;
    let sealed_until = lost.until();
    let is_certain = found.is_current;
    Ok(SaleStart { next, gaps, sealed_until, warnings, lost, is_certain, ..SaleStart::default() })
}

/// The records that decide where a sale continues.
struct StoredStart {
    /// Chunks whose batches were in flight.
    waiting: Vec<StoredChunk>,
    /// Sequence after the stored chunks.
    end: u64,
    /// Sequence of the next chunk, which is above `end` after skipped numbers.
    next: u64,
    known: Option<u64>,
    lost: Vec<SealedBatch>,
}

impl StoredStart {
    fn read(records: &SellerRecords) -> Result<Self, StoreError> {
        let chunks = records.chunks()?;
        let after_offer = records.offer()?.map(|offer| offer.body.sequence.0.saturating_add(1));
        Ok(Self {
            end: chunks.last().map_or(0, |last| last.batch.chunk.saturating_add(1)),
            next: records.next_after(&chunks)?,
            waiting: chunks.into_iter().filter(|chunk| chunk.waiting.is_some()).collect(),
            known: records.known_until()?.or(after_offer),
            lost: records.lost_batches()?,
        })
    }
}

/// Whether the time index of the node shows no batch of the account for `stream`.
async fn is_new(ledger: &HttpLedger, stream: &str) -> Result<bool, MarketError> {
    let address = ledger.poster().address();
    match indexed_batches(ledger.node(), &address, stream, &(0..u64::MAX)).await {
        // The history decides at a node that lacks or withholds the index.
        Err(error) if !error.is_transient() => Ok(false),
        batches => Ok(batches?.is_empty()),
    }
}

/// The first chunk that no buyer can have from a ledger that a restore has rolled back. A buyer
/// would take a chunk with a used number for a bought one.
fn after_rollback(stored_next: u64, earlier: &EarlierSales) -> u64 {
    let lost_ms = earlier.restored_from.map_or(0, |time| machine_time().since(time).as_millis());
    stored_next.saturating_add(lost_ms.div_ceil(ROLLBACK_CHUNK_MS))
}

/// The refusal of a copied or empty directory that cannot learn which readings were sold.
fn describe_unknown_sales(stream: &str) -> MarketError {
    let cause = format!(
        "customers could pay again for readings of {stream}: another directory has sold this \
         stream, and the node does not show how far"
    );
    LedgerError::refused(UNKNOWN_SALES, cause).into()
}

/// The warning for a directory that shows no sign of a copy.
fn describe_possible_repeat(stream: &str) -> String {
    format!(
        "the node does not show all transactions of this account since the last sale of {stream}; \
         no action is needed, unless the disk was rolled back or another machine has sold this \
         stream since: then stop the seller now, because customers can pay again for readings"
    )
}

/// Records that no other copy of the store has used the present sequences of the account. Claims
/// and other commands then cause no gap at a start after their pruning.
pub(crate) async fn record_sequences(ledger: &HttpLedger, records: &SellerRecords) {
    let Ok(account) = ledger.node().account(&ledger.poster().address()).await else { return };
    let used = account.ledger.consumed;
    // A failure costs no more than skipped numbers.
    let _ = blocking(records, move |records| match records.known_until()? {
        Some(known) if known >= used => Ok(()),
        _ => records.put_known_until(used),
    })
    .await;
}

pub(crate) async fn keep_recording(ledger: Arc<HttpLedger>, records: SellerRecords) {
    loop {
        sleep(RECORD_INTERVAL).await;
        record_sequences(&ledger, &records).await;
    }
}

/// Sequences of the account that the store does not know.
struct SequenceSearch {
    batches: BatchSearch,
    /// Number of sequences after the newest batch whose transactions the node does not show.
    unknown: u64,
    /// End of the examined sequences.
    end: u64,
    is_current: bool,
}

async fn search(
    ledger: &HttpLedger,
    stream: &str,
    from: u64,
) -> Result<SequenceSearch, MarketError> {
    let node = ledger.node();
    let address = ledger.poster().address();
    let signed = ledger.poster().next_sequence().await.0;
    let mut account = node.account(&address).await?;
    // Other programs may use the key. Their later transactions are no batches of a lost run.
    let sent = account.next;
    let is_in_flight = signed.max(sent) > account.ledger.consumed;
    let time = if is_in_flight { machine_time() } else { machine_time().before(LAG_MAX) };
    let Coverage { is_current, is_complete } = Coverage::until(node, time).await?;
    let deadline = Instant::now() + OUTCOME_TIME;
    loop {
        account = node.account(&address).await?;
        if account.ledger.consumed >= sent || !is_current || Instant::now() >= deadline {
            break;
        }
        sleep(POLL).await;
    }
    let consumed = account.ledger.consumed;
    let end = consumed.max(if is_current { sent } else { sent.max(signed) });
    let batches = newest_batches(node, &address, stream, from..consumed).await?;
    // A node prunes its oldest transactions first, so it shows all after the newest batch.
    let is_covered = !batches.newest.is_empty() || (is_complete && !batches.is_partial);
    let pruned =
        if is_covered { 0 } else { count_used(&account.ledger, from).saturating_sub(batches.seen) };
    let unknown = pruned.saturating_add(end.saturating_sub(consumed.max(from)));
    Ok(SequenceSearch { batches, unknown, end, is_current })
}

/// Number of used sequences at or above `from`.
fn count_used(account: &LedgerAccount, from: u64) -> u64 {
    let unused = account.gaps.iter().map(|gap| gap.end.saturating_sub(gap.first.max(from)));
    unused.fold(account.consumed.saturating_sub(from), u64::saturating_sub)
}

/// Whether the batch of a chunk cannot become final: its sequence is used, either in pruned
/// history, or by a body after which the batch gets no new one. No buyer could verify the
/// chunk at this node.
async fn is_void(ledger: &HttpLedger, chunk: &StoredChunk) -> bool {
    let Some(sealed) = &chunk.waiting else { return false };
    let posted = async {
        ledger.send(sealed).await?;
        ledger.finish(chunk.body).await
    };
    let Ok(Err(error)) = timeout(OUTCOME_TIME, posted).await else { return false };
    error.is_pruned()
        || (error.is_resumable() && ledger.resume(sealed).await.is_ok_and(|it| it.is_none()))
}
