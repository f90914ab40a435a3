//! Restore check: compares the queue with the gateway's account before the first body is sealed.
//!
//! Sequences that the ledger has and the queue lacks belong to a lost run, or to another program
//! with the same key. The history of the account shows their chunks, roots and readings. Each
//! sequence that the node has pruned or withholds can be a chunk of any stream.
//!
//! Invariant: no chunk gets a sequence that the ledger has for its stream. A waiting message is
//! removed only if the history shows its reading; without the history, the message is posted. The
//! private store keeps such a reading of a private stream, although the key of its chunk is lost.

mod history;
mod waiting;

use std::{collections::BTreeMap, ops::Range};

use tokio::task::spawn_blocking;
use weft_api::ClientError;
use weft_core::{digest::BodyId, tx::StreamName, units::Sequence};
use weft_registry::DeviceName;
use weft_sealed::{
    access::{PrivateStream, ReceiptRoot},
    store::StoreError as ChunkError,
};

use super::Sender;
use crate::{
    live::journal_stream,
    private::chunk_stream,
    queue::{Entry, NextChunk, StoreError, WriteBatch},
    receipt::{Receipt, Stage},
};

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
    /// Waiting messages that are final already, by body or member.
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

    /// Stores the consequences of `bodies` with one write, so that a crash repeats the check.
    async fn adopt(&self, bodies: UnknownBodies, unknown: Range<u64>) -> Result<(), RestoreError> {
        if !bodies.roots.is_empty() {
            self.chunks.open().await?.adopt_roots(bodies.roots.clone()).await?;
        }
        let next_chunks = self.next_chunks(&bodies).await?;
        let count = bodies.shown + bodies.hidden;
        let mut writes = self.store.write_batch();
        next_chunks.iter().for_each(|(name, next)| writes.set_next_chunk(name, *next));
        writes.set_first_chunk(self.store.first_chunk()?.saturating_add(bodies.hidden));
        bodies.finals.iter().for_each(|(body, entries)| complete(*body, entries, &mut writes));
        if count > 0 {
            writes.skip_messages(self.clock.date(self.clock.now()));
        }
        writes.mark_checked();
        writes.commit(Some(Sequence(unknown.end - 1)))?;
        bodies.finals.iter().for_each(|(_, entries)| self.backlog.lock().remove(entries));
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
        let chunks = self.chunks.open().await?;
        let queue = self.store.clone();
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
        if let Some(journal) = journal_stream(name.as_str()) {
            return Some(journal);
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
    let stage = Stage::applied(body, None);
    Receipt::per_device(entries, &stage).iter().for_each(|receipt| writes.keep_receipt(receipt));
}
