//! History of the account: finds the chunks, roots and readings of bodies that the queue lacks.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use tokio::{task::spawn_blocking, time::sleep};
use weft_api::{BodyView, ClientError, Cursor, HistoryEntry, NodeClient, ReadingView, TxOutcome};
use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    market::batch::SealedBatch,
    tx::{ContentType, Data, StreamName, Transaction},
};
use weft_registry::EventStream;
use weft_sealed::access::{PrivateStream, ReceiptRoot};

use super::{RestoreError, UnknownBodies, waiting::WaitingMessages};
use crate::{
    live::journal_stream,
    queue::{Entry, StoreError},
    send::{PAUSE_MIN, Sender},
};

/// Bodies per request for the history.
const PAGE: u16 = 200;

/// Looks at the account, until the last bodies of a lost run are ordered: for about 20 s.
const SETTLE_TRIES: u32 = 100;

/// Pause after a temporary failure of a request for the history.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Length above which a gap of sequences is a jump of another program.
const JUMP_MIN: u64 = 1 << 32;

/// A reading of the history.
struct ShownReading {
    /// Id of the body, or of the member of a bundle.
    id: BodyId,
    time_ms: u64,
    data: Data,
}

impl Sender {
    fn reader(&self) -> NodeClient {
        match &self.ingest.devices.trace_settings().reader_token {
            Some(token) => self.node.clone().with_token(token),
            None => self.node.clone(),
        }
    }

    pub(super) async fn read_history(
        &self,
        account: &str,
        unknown: Range<u64>,
    ) -> Result<UnknownBodies, RestoreError> {
        let mut ledger = self.node.account(account).await?.ledger;
        for _ in 0..SETTLE_TRIES {
            if ledger.consumed >= unknown.end {
                break;
            }
            sleep(PAUSE_MIN).await;
            ledger = self.node.account(account).await?.ledger;
        }
        let store = self.store.clone();
        let clock = self.clock.clone();
        let waiting = spawn_blocking(move || WaitingMessages::load(&store, &clock)).await;
        let mut waiting = waiting.unwrap_or(Err(StoreError::Stopped))?;
        let mut bodies = UnknownBodies::default();
        let mut from = unknown.start;
        let mut expected = unknown.start;
        // A restart of the sequences closes the one after a jump, which so has no body.
        let jumps = ledger.gaps.iter().filter(|gap| gap.end.saturating_sub(gap.first) > JUMP_MIN);
        let mut closed = BTreeSet::from_iter(jumps.map(|gap| gap.end));
        let node = self.reader();
        while from < unknown.end
            && let Some(page) = shown(|| node.history(account, Cursor(from), PAGE)).await?
            && page.next.0 > from
        {
            for entry in page.items.iter().filter(|entry| entry.sequence < unknown.end) {
                bodies.hidden += entry.sequence.saturating_sub(expected);
                expected = expected.max(entry.sequence + 1);
                closed.remove(&entry.sequence);
                self.note_body(entry, &mut bodies, &mut waiting).await?;
            }
            from = page.next.0;
        }
        bodies.hidden += unknown.end - expected;
        let gaps = ledger.gaps.iter();
        let unused =
            gaps.map(|gap| gap.end.min(unknown.end).saturating_sub(gap.first.max(unknown.start)));
        if bodies.hidden <= unused.sum::<u64>() + closed.range(unknown.clone()).count() as u64 {
            bodies.hidden = 0;
        }
        Ok(bodies)
    }

    async fn note_body(
        &self,
        entry: &HistoryEntry,
        bodies: &mut UnknownBodies,
        waiting: &mut WaitingMessages,
    ) -> Result<(), RestoreError> {
        let has_chunks = self.chunks.exists() || self.ingest.seals_readings();
        let readings = match &entry.content {
            BodyView::Data(view) => Vec::from_iter(data_of(&view.raw).map(|data| ShownReading {
                id: entry.body,
                time_ms: entry.time,
                data,
            })),
            content if !content.may_hide_readings() => Vec::new(),
            // Each bundle costs a request, and matters only for waiting public readings and for
            // chunks.
            _ if bodies.shown > 0 && !waiting.has_public() && !has_chunks => {
                bodies.shown += 1;
                return Ok(());
            }
            _ => {
                let readings = self.fetch_readings(entry).await?;
                bodies.hidden += u64::from(readings.is_none());
                readings.unwrap_or_default()
            }
        };
        bodies.shown += u64::from(!readings.is_empty());
        let is_applied = entry.fate.outcome.as_ref().is_some_and(TxOutcome::is_applied);
        for reading in readings {
            self.note_reading(reading, is_applied, bodies, waiting).await?;
        }
        Ok(())
    }

    /// Returns the readings in the bytes of a body; `None` if the node withholds them.
    async fn fetch_readings(
        &self,
        entry: &HistoryEntry,
    ) -> Result<Option<Vec<ShownReading>>, ClientError> {
        let node = self.reader();
        let bytes = shown(|| node.transaction_bytes(entry.id)).await?;
        Ok(bytes.and_then(|bytes| Transaction::from_bytes(&bytes).ok()).map(|tx| {
            let readings = tx.body.readings().map(|one| ShownReading {
                id: entry.body.member(one.member),
                time_ms: one.time.as_millis(),
                data: one.data.clone(),
            });
            readings.collect()
        }))
    }

    async fn note_reading(
        &self,
        ShownReading { id, time_ms, data }: ShownReading,
        is_applied: bool,
        bodies: &mut UnknownBodies,
        waiting: &mut WaitingMessages,
    ) -> Result<(), RestoreError> {
        let name = &data.stream;
        let batch = data.sealed_batch();
        if let Some(batch) = &batch {
            let (next, hidden) = bodies.chunks.entry(name.clone()).or_default();
            *next = batch.chunk.saturating_add(1).max(*next);
            *hidden = bodies.hidden;
        }
        if !is_applied {
            return Ok(());
        }
        if data.content_type == ContentType::ACCESS_RECEIPTS {
            bodies.roots.extend(ReceiptRoot::from_bytes(&data.bytes).ok());
        }
        let mut finals = match (batch, data.batch()) {
            (Some(batch), _) => {
                let taken = self.take_chunk(waiting, name, &batch, id).await?;
                if self.hides_loss(name, &batch, &taken).await? {
                    let (next, _) = bodies.chunks.entry(name.clone()).or_default();
                    *next = batch.chunk.saturating_add(2).max(*next);
                }
                taken
            }
            (None, Some(chunk)) => (chunk.readings().iter())
                .filter_map(|one| waiting.take_reading(name, one.time.as_millis(), &one.bytes))
                .collect(),
            (None, None) => Vec::new(),
        };
        if finals.is_empty() {
            finals.extend(waiting.take_reading(name, time_ms, &data.bytes));
        }
        if !finals.is_empty() {
            bodies.finals.push((id, finals));
        }
        Ok(())
    }

    /// Whether only a gap after `batch` can report its missing readings: a session gets the `taken`
    /// ones of a fleet as a cut chunk, which reports no loss.
    async fn hides_loss(
        &self,
        name: &StreamName,
        batch: &SealedBatch,
        taken: &[Entry],
    ) -> Result<bool, RestoreError> {
        let fleet = PrivateStream::fleet();
        // The last reading of a batch is its blinding.
        if *name != fleet.name || taken.is_empty() || taken.len() + 1 >= batch.count.into() {
            return Ok(false);
        }
        // The private store can be newer than the queue, and have the whole chunk.
        let lost = self.chunks.open().await?.lost(&fleet, batch.chunk).await?;
        Ok(lost.first().is_some_and(|run| run.contains(&batch.chunk)))
    }

    /// Takes the waiting messages of `batch`, and makes their readings readable.
    async fn take_chunk(
        &self,
        waiting: &mut WaitingMessages,
        name: &StreamName,
        batch: &SealedBatch,
        body: BodyId,
    ) -> Result<Vec<Entry>, RestoreError> {
        let Some((stream, first)) = waiting.first_sealed(name) else { return Ok(Vec::new()) };
        let store = self.chunks.open().await?;
        Ok(match store.pending(&stream, first).await? {
            Some(chunk) if chunk.batch == *batch => {
                store.finish(&stream, first, body).await?;
                waiting.take_messages(name, &chunk.messages)
            }
            Some(_) => Vec::new(),
            // A trace store counts a repeated event once, so no event needs to be given up.
            None if EventStream::parse(name.as_str()).is_some() => Vec::new(),
            // Nobody has a copy of the journal, so an entry that is sealed again appears once.
            None if journal_stream(name.as_str()).is_some() => Vec::new(),
            None => self.rescue(&waiting.take_batch(name, batch), body, batch.clone()).await?,
        })
    }

    /// Moves the readings of `taken` to the private store, because the queue has their last copy.
    async fn rescue(
        &self,
        taken: &[Entry],
        body: BodyId,
        batch: SealedBatch,
    ) -> Result<Vec<Entry>, StoreError> {
        let mut entries = self.store.members(taken.iter().map(|it| (it.flow(), it.id)))?;
        self.date(&mut entries, &[]);
        let chunks = self.chunks.clone();
        let queue = self.store.clone();
        let now = self.clock.date(self.clock.now());
        let rescued = spawn_blocking(move || chunks.rescue(&queue, entries, body, batch, now));
        rescued.await.unwrap_or(Err(StoreError::Stopped))
    }
}

fn data_of(view: &ReadingView) -> Option<Data> {
    let stream = StreamName::parse(&view.stream).ok()?;
    Some(Data { stream, content_type: ContentType(view.content_type), bytes: view.bytes()?.into() })
}

/// Repeats a request until the node answers; `None` if the node withholds the answer.
async fn shown<T, F>(request: impl Fn() -> F) -> Result<Option<T>, ClientError>
where
    F: Future<Output = Result<T, ClientError>>,
{
    loop {
        match request().await {
            Err(error) if error.is_transient() => sleep(RETRY_PAUSE).await,
            Err(ClientError::Refused(problem)) if problem.status < 500 => return Ok(None),
            answer => return answer.map(Some),
        }
    }
}
