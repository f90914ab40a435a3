//! Restore check: compares the queue with the gateway's account before the first body is sealed.
//!
//! Sequences that the ledger has and the queue lacks belong to a lost run, or to another program
//! with the same key. The history of the account shows their chunks, roots and readings. Each
//! sequence that the node has pruned or withholds can be a chunk of any stream.
//!
//! Invariant: no chunk gets a sequence that the ledger has for its stream. A waiting message is
//! removed only if the history shows its reading; without the history, the message is posted.

mod waiting;

use std::{collections::BTreeMap, ops::Range, time::Duration};

use tokio::{task::spawn_blocking, time::sleep};
use weft_client::host::{BodyView, ClientError, Cursor, HistoryEntry, Page, TxOutcome};
use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    market::batch::{Chunk, SealedBatch},
    tx::{ContentType, StreamName},
    units::Sequence,
};
use weft_market::{
    access::{PrivateStream, ReceiptRoot},
    store::StoreError as ChunkError,
};

use self::waiting::WaitingMessages;
use super::{PAUSE_MIN, Sender};
use crate::{
    device::{DeviceName, EventStream},
    lock::lock,
    private::chunk_stream,
    queue::{Entry, NextChunk, StoreError, WriteBatch},
    receipt::{Receipt, Stage},
};

/// Bodies per request for the history.
const PAGE: u16 = 200;

/// Looks at the account, until the last bodies of a lost run are ordered: for about 20 s.
const SETTLE_TRIES: u32 = 100;

/// Pause after a temporary failure of a request for the history.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Error after which the check begins again.
#[derive(Debug, thiserror::Error)]
pub(super) enum RestoreError {
    #[error(transparent)]
    Node(#[from] ClientError),
    #[error(transparent)]
    Queue(#[from] StoreError),
    #[error(transparent)]
    Chunks(#[from] ChunkError),
}

/// The bodies of the account that the queue does not know.
#[derive(Default)]
struct UnknownBodies {
    /// Number of shown bodies with readings.
    shown: u64,
    /// Number of sequences whose body the node does not show.
    hidden: u64,
    /// By stream: the sequence after its highest chunk, and `hidden` at that chunk.
    chunks: BTreeMap<StreamName, (u64, u64)>,
    roots: Vec<ReceiptRoot>,
    /// Waiting messages that are final already, by body.
    finals: Vec<(BodyId, Vec<Entry>)>,
}

impl Sender {
    /// Continues all counters above the ledger, on which `next` is the next sequence of `account`.
    pub(super) async fn check_restore(
        &self,
        account: &str,
        next: Sequence,
    ) -> Result<(), RestoreError> {
        // The registration has sequence 0, and does not pass the queue.
        let unknown = self.store.next_sequence().0.max(1)..next.0;
        if !unknown.is_empty() {
            let bodies = self.read_history(account, unknown.clone()).await?;
            self.adopt(bodies, unknown).await?;
        } else if self.store.is_unchecked_copy()? {
            let mut writes = self.store.write_batch();
            writes.mark_checked();
            writes.commit(None)?;
        }
        // Public readings need no private store, and each new chunk repeats this step.
        if let Err(error) = self.mark_gaps().await {
            tracing::error!(%error, "cannot compare the private store with the queue");
        }
        self.chunks.mark_checked();
        Ok(())
    }

    /// Returns bodies from the sequence `from` on; `None` if the node withholds them.
    async fn history(
        &self,
        account: &str,
        from: u64,
    ) -> Result<Option<Page<HistoryEntry>>, ClientError> {
        let node = match &self.ingest.devices.trace_settings().reader_token {
            Some(token) => self.node.clone().with_token(token),
            None => self.node.clone(),
        };
        loop {
            match node.history(account, Cursor(from), PAGE).await {
                Err(error) if error.is_transient() => sleep(RETRY_PAUSE).await,
                Err(ClientError::Refused(problem)) if problem.status < 500 => return Ok(None),
                page => return page.map(Some),
            }
        }
    }

    async fn read_history(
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
        let (store, clock) = (self.store.clone(), self.clock.clone());
        let waiting = spawn_blocking(move || WaitingMessages::load(&store, &clock)).await;
        let mut waiting = waiting.unwrap_or(Err(StoreError::Stopped))?;
        let (mut bodies, mut from, mut expected) =
            (UnknownBodies::default(), unknown.start, unknown.start);
        while from < unknown.end
            && let Some(page) = self.history(account, from).await?
            && page.next.0 > from
        {
            for entry in page.items.iter().filter(|entry| entry.sequence < unknown.end) {
                bodies.hidden += entry.sequence.saturating_sub(expected);
                expected = expected.max(entry.sequence + 1);
                self.note_body(entry, &mut bodies, &mut waiting).await?;
            }
            from = page.next.0;
        }
        bodies.hidden += unknown.end - expected;
        let gaps = ledger.gaps.iter();
        let unused =
            gaps.map(|gap| gap.end.min(unknown.end).saturating_sub(gap.first.max(unknown.start)));
        if bodies.hidden <= unused.sum::<u64>() {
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
        let BodyView::Data(data) = &entry.content else { return Ok(()) };
        let (Ok(name), Some(bytes)) = (StreamName::parse(&data.stream), data.bytes()) else {
            return Ok(());
        };
        bodies.shown += 1;
        let content_type = ContentType(data.content_type);
        let batch = SealedBatch::from_bytes(&bytes).ok();
        let batch = batch.filter(|_| content_type == ContentType::SEALED_BATCH);
        if let Some(batch) = &batch {
            let (next, hidden) = bodies.chunks.entry(name.clone()).or_default();
            (*next, *hidden) = (batch.chunk.saturating_add(1).max(*next), bodies.hidden);
        }
        if !entry.fate.outcome.as_ref().is_some_and(TxOutcome::is_applied) {
            return Ok(());
        }
        if content_type == ContentType::ACCESS_RECEIPTS {
            bodies.roots.extend(ReceiptRoot::from_bytes(&bytes).ok());
        }
        let chunk = Chunk::from_bytes(&bytes).ok().filter(|_| content_type == ContentType::BATCH);
        let mut finals = match (batch, chunk) {
            (Some(batch), _) => self.take_chunk(waiting, &name, &batch, entry.body).await?,
            (None, Some(chunk)) => (chunk.readings().iter())
                .filter_map(|one| waiting.take_reading(&name, one.time.as_millis(), &one.bytes))
                .collect(),
            (None, None) => Vec::new(),
        };
        if finals.is_empty() {
            finals.extend(waiting.take_reading(&name, entry.time, &bytes));
        }
        if !finals.is_empty() {
            bodies.finals.push((entry.body, finals));
        }
        Ok(())
    }

    /// Takes the waiting messages of `batch`, and makes their chunk readable if the store has it.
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
            None => waiting.take_batch(name, batch),
        })
    }

    /// Stores the consequences of `bodies` with one write, so that a crash repeats the check.
    async fn adopt(&self, bodies: UnknownBodies, unknown: Range<u64>) -> Result<(), RestoreError> {
        if !bodies.roots.is_empty() {
            self.chunks.open().await?.adopt_roots(bodies.roots.clone()).await?;
        }
        let (next_chunks, count) = (self.next_chunks(&bodies).await?, bodies.shown + bodies.hidden);
        let mut writes = self.store.write_batch();
        next_chunks.iter().for_each(|(name, next)| writes.set_next_chunk(name, *next));
        writes.set_first_chunk(self.store.first_chunk()?.saturating_add(bodies.hidden));
        bodies.finals.iter().for_each(|(body, entries)| complete(*body, entries, &mut writes));
        if count > 0 {
            writes.skip_messages(self.clock.date(self.clock.now()));
        }
        writes.mark_checked();
        writes.commit(Some(Sequence(unknown.end - 1)))?;
        bodies.finals.iter().for_each(|(_, entries)| lock(&self.backlog).remove(entries));
        self.metrics.unknown_bodies(count);
        if count > 0 {
            tracing::warn!(
                bodies = count,
                already_final = bodies.finals.iter().map(|(_, all)| all.len()).sum::<usize>(),
                "the ledger has bodies that the queue lacks: the queue was restored from an older \
                 copy, or another program used its key; the gateway continues after them"
            );
        }
        if bodies.hidden > 0 {
            tracing::warn!(
                bodies = bodies.hidden,
                "the node has pruned or withholds such bodies: each private stream skips as many \
                 chunks, and a message that waited in the copy can be posted twice"
            );
        }
        Ok(())
    }

    /// Returns the next chunk of each stream that can have one in `bodies`.
    async fn next_chunks(
        &self,
        bodies: &UnknownBodies,
    ) -> Result<Vec<(StreamName, NextChunk)>, RestoreError> {
        let mut known = BTreeMap::new();
        if bodies.hidden > 0 {
            known.extend(
                self.store.next_chunks()?.into_iter().map(|(name, it)| (name, it.sequence)),
            );
        }
        if bodies.hidden > 0 && self.chunks.exists() {
            let store = self.chunks.open().await?;
            for stream in store.streams().await? {
                let length = store.length(&stream).await?;
                let next = known.entry(stream.name).or_insert(0);
                *next = length.max(*next);
            }
        }
        known.values_mut().for_each(|next| *next = next.saturating_add(bodies.hidden));
        for (name, (next, hidden)) in &bodies.chunks {
            known.insert(name.clone(), next.saturating_add(bodies.hidden.saturating_sub(*hidden)));
        }
        let with_device = |(name, sequence): (StreamName, u64)| {
            let device = self.current_stream(&name).map(|stream| stream.device);
            (name, NextChunk { sequence, device })
        };
        Ok(known.into_iter().map(with_device).collect())
    }

    /// Marks each chunk as lost that the queue has counted and the private store cannot release.
    async fn mark_gaps(&self) -> Result<(), RestoreError> {
        for (name, _) in self.store.next_chunks()? {
            // The chunks of a sold or retired device are erased on purpose.
            if device_of(&name).is_some_and(|device| !self.ingest.devices.is_enabled(&device)) {
                continue;
            }
            let Some(stream) = self.current_stream(&name) else { continue };
            self.chunks.skip_to(&stream, self.store.next_chunk(&stream)?).await?;
        }
        if !self.chunks.exists() {
            return Ok(());
        }
        let (chunks, queue) = (self.chunks.open().await?, self.store.clone());
        let mut orphans = chunks.pending_messages().await?;
        orphans.sort_unstable();
        let orphans = spawn_blocking(move || {
            let mut messages = queue.messages();
            while !orphans.is_empty()
                && let Some(entry) = messages.next().transpose()?
            {
                if let Ok(at) = orphans.binary_search(&entry.id.0)
                    && chunk_stream(&entry).is_some()
                {
                    orphans.remove(at);
                }
            }
            Ok(orphans)
        });
        let orphans = orphans.await.unwrap_or(Err(StoreError::Stopped))?;
        if !orphans.is_empty() {
            chunks.abandon(&orphans).await?;
            self.metrics.lost_chunks(orphans.len() as u64);
            tracing::warn!(chunks = orphans.len(), "gap: the queue lacks the messages of chunks");
        }
        Ok(())
    }

    /// Returns the stream that a new reading with this name would enter.
    fn current_stream(&self, name: &StreamName) -> Option<PrivateStream> {
        let fleet = PrivateStream::fleet();
        if *name == fleet.name {
            return Some(fleet);
        }
        let device = self.ingest.devices.claim(&device_of(name)?)?;
        Some(PrivateStream { device, name: name.clone() })
    }
}

/// The device of a private stream; `None` for the stream of a fleet.
fn device_of(name: &StreamName) -> Option<DeviceName> {
    let device = name.as_str().split('/').next().filter(|_| *name != PrivateStream::fleet().name);
    device?.parse().ok()
}

/// Removes messages that took effect in `body`, and stores their receipts.
fn complete(body: BodyId, entries: &[Entry], writes: &mut WriteBatch<'_>) {
    writes.remove_messages(entries);
    let stage = Stage::Final { body, tx: None, outcome: "applied".to_owned() };
    Receipt::per_device(entries, &stage).iter().for_each(|receipt| writes.keep_receipt(receipt));
}
