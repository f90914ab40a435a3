//! Proof keeper: stores the proofs of a seller's batches, and hands them to buyers.
//!
//! The oldest chunks get their proofs first, because nodes prune them first. Beyond the limit of
//! bytes, newer chunks wait for room, and the seller's node supplies their proofs on request. That
//! limit rises once the node prunes a chunk for sale, because it will prune the newer ones too.
//!
//! Invariant: a buyer gets only proofs of the chunks that this seller stores.

use std::{ops::Range, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{Mutex as AsyncMutex, Semaphore, watch},
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use weft_core::{digest::BodyId, tx::Offer};
use weft_market::{
    frame::{InquiryAnswer, PROOF_BYTES_MAX},
    store::{SellerRecords, StoreError, WriteBatch},
};
use weft_sealed::{ledger_error::LedgerError, store::group_commit::GroupCommitWriter};

use super::stopped;
use crate::{MarketError, ledger::Ledger};

/// Maximum number of proofs per write.
const ROUND_MAX: usize = 64;

/// Pause after a new chunk, in which its commit is certified and further chunks can follow.
const GATHER_PAUSE: Duration = Duration::from_secs(2);

/// Pause after a request that the node could not answer.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// Pause between two looks for the start of pruning, while proofs wait for room.
const FULL_PAUSE: Duration = Duration::from_secs(600);

/// Time in which a stopping seller stores its last proofs, and the pause between two attempts.
const FINISH_TIME: Duration = Duration::from_secs(5);
const FINISH_PAUSE: Duration = Duration::from_millis(200);

/// Time for which a search for pruned batches stays valid. A node with a longer history can replace
/// the present one.
const SEARCH_LIFETIME: Duration = Duration::from_secs(30);

/// Chunks whose batches the node has pruned, with the time of the search.
type PrunedChunks = Option<(Range<u64>, Instant)>;

/// The proofs of one stream.
pub(super) struct ProofKeeper {
    pub(super) records: SellerRecords,
    pub(super) ledger: Arc<dyn Ledger>,
    pub(super) offer: Offer,
    /// Limits the requests to the node, for all streams of a process.
    pub(super) permits: Arc<Semaphore>,
    /// Length of all stored proofs from which no further one is stored, in bytes.
    pub(super) bytes_max: u64,
    /// The same while the node prunes chunks that are for sale.
    pub(super) pruned_bytes_max: u64,
    pub(super) pruned: Mutex<PrunedChunks>,
    /// Held during a round, because each write includes the cursor.
    pub(super) storing: AsyncMutex<()>,
}

/// Result of a round of requests.
enum Round {
    Advanced,
    Idle,
    /// Proofs wait for more room, which they get once the node prunes.
    Full,
    Failed,
}

impl ProofKeeper {
    /// Runs until the service stops. All chunks below the value of `published` are final.
    pub(super) async fn run(
        self: Arc<Self>,
        writer: GroupCommitWriter,
        mut published: watch::Receiver<u64>,
    ) -> Result<(), MarketError> {
        loop {
            let end = *published.borrow_and_update();
            match self.store_next(&writer, end).await? {
                Round::Advanced => {}
                Round::Failed => sleep(RETRY_PAUSE).await,
                // A stream that has ended publishes nothing that would begin the next round.
                Round::Full => match timeout(FULL_PAUSE, published.changed()).await {
                    Ok(Err(_)) => return Ok(()),
                    _ => sleep(GATHER_PAUSE).await,
                },
                Round::Idle if published.changed().await.is_ok() => sleep(GATHER_PAUSE).await,
                Round::Idle => return Ok(()),
            }
        }
    }

    /// Stores the missing proofs below `end` before a stop. The node can prune them before the next
    /// start, and nobody could buy their chunks then.
    pub(super) async fn finish(&self, writer: &GroupCommitWriter, end: u64) {
        let rounds = async {
            loop {
                match self.store_next(writer, end).await {
                    Ok(Round::Advanced) => {}
                    Ok(Round::Failed) => sleep(FINISH_PAUSE).await,
                    Ok(Round::Idle | Round::Full) | Err(_) => return,
                }
            }
        };
        if timeout(FINISH_TIME, rounds).await.is_err() {
            tracing::debug!("the node has not supplied the proofs of the newest chunks");
        }
    }

    /// Answers a buyer's request for the proof of chunk `sequence`. `None` if the store or the node
    /// has failed.
    pub(super) async fn answer(&self, sequence: u64) -> Option<InquiryAnswer> {
        let found = self.read(move |records| {
            Ok((records.chunks_from(sequence, 1)?.pop(), records.proof_from(sequence)?))
        });
        let (chunk, stored) = found.await.ok()?;
        let Some(chunk) = chunk else { return Some(InquiryAnswer::NoProof { next: u64::MAX }) };
        if chunk.batch.chunk > sequence {
            return Some(InquiryAnswer::NoProof { next: chunk.batch.chunk });
        }
        let next_stored = match stored {
            Some((first, proof)) if first == sequence => return Some(InquiryAnswer::Proof(proof)),
            Some((first, _)) => first,
            None => u64::MAX,
        };
        if let Some(proof) = self.fetch(chunk.body).await.ok()? {
            return Some(InquiryAnswer::Proof(proof.into()));
        }
        let at_node = self.first_unpruned(sequence).await.ok()?;
        // The node of this seller gives no proofs if it has the batch.
        let next = if at_node > sequence { at_node.min(next_stored) } else { next_stored };
        Some(InquiryAnswer::NoProof { next })
    }

    /// A search waits for the next commit, which takes seconds in an idle network, and a buyer asks
    /// several times for the same proof.
    async fn first_unpruned(&self, from: u64) -> Result<u64, LedgerError> {
        let _permit = self.permits.acquire().await;
        let known = self.pruned().clone();
        if let Some((chunks, searched)) = known
            && chunks.contains(&from)
            && searched.elapsed() < SEARCH_LIFETIME
        {
            return Ok(chunks.end);
        }
        let first = self.ledger.first_unpruned(&self.offer, from).await?;
        // Without any batch at the node, the next one would change the result.
        if first > from && first < u64::MAX {
            *self.pruned() = Some((from..first, Instant::now()));
        }
        Ok(first)
    }

    fn pruned(&self) -> MutexGuard<'_, PrunedChunks> {
        self.pruned.lock()
    }

    /// Deletes the proofs of deleted chunks, and stores those of some chunks below `end`.
    async fn store_next(&self, writer: &GroupCommitWriter, end: u64) -> Result<Round, MarketError> {
        let _storing = self.storing.lock().await;
        let read = self.read(|records| {
            let before = records.proof_cursor()?;
            let mut cursor = before;
            let mut writes = WriteBatch::default();
            records.sweep_proofs(&mut cursor, &mut writes)?;
            Ok((before, cursor, writes, records.chunks_from(cursor.next, ROUND_MAX)?))
        });
        let (before, mut cursor, mut writes, chunks) = read.await?;
        let is_full = cursor.bytes >= self.bytes_max && !chunks.is_empty();
        let bytes_max = if is_full { self.room_for_more().await? } else { self.bytes_max };
        let mut has_failed = false;
        for chunk in chunks {
            let sequence = chunk.batch.chunk;
            if sequence >= end || cursor.bytes >= bytes_max {
                break;
            }
            match self.fetch(chunk.body).await {
                Ok(Some(proof)) => cursor.put_proof(&mut writes, sequence, proof),
                Ok(None) => {}
                Err(error) => {
                    tracing::debug!(%error, sequence, "cannot fetch the proof of a batch");
                    has_failed = true;
                    break;
                }
            }
            cursor.next = sequence + 1;
        }
        if cursor == before {
            return Ok(if has_failed {
                Round::Failed
            } else if is_full && bytes_max < self.pruned_bytes_max {
                Round::Full
            } else {
                Round::Idle
            });
        }
        cursor.put(&mut writes);
        writer.write(writes).await?;
        Ok(Round::Advanced)
    }

    /// The limit for the proofs, by whether the node still proves the oldest chunk for sale.
    async fn room_for_more(&self) -> Result<u64, MarketError> {
        if self.pruned_bytes_max > self.bytes_max {
            let oldest = self.read(|records| records.chunks_from(records.dropped_below()?, 1));
            if let Some(oldest) = oldest.await?.pop()
                && matches!(self.fetch(oldest.body).await, Ok(None))
            {
                return Ok(self.pruned_bytes_max);
            }
        }
        Ok(self.bytes_max)
    }

    async fn fetch(&self, body: BodyId) -> Result<Option<Vec<u8>>, LedgerError> {
        let _permit = self.permits.acquire().await;
        let proof = self.ledger.batch_proof(body).await?;
        Ok(proof.filter(|proof| proof.len() <= PROOF_BYTES_MAX))
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&SellerRecords) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, MarketError> {
        let records = self.records.clone();
        Ok(spawn_blocking(move || read(&records)).await.map_err(|_| stopped())??)
    }
}

#[cfg(test)]
mod tests {
    use std::{
        future::pending,
        sync::atomic::{AtomicU8, Ordering::Relaxed},
    };

    use weft_core::{
        address::Address,
        digest::{KeyId, NodeId},
        market::{
            batch::{Chunk, Reading, SealLevel},
            objects::Listing,
            terms::{Sample, Unit},
        },
        time::Time,
        tx::{ContentType, Data, NetworkId, Payload, SealedBody, StreamName, Title},
        units::Amount,
    };

    use super::*;
    use weft_market::{
        ledger::OpenChannel,
        seal,
        store::{MemoryStore, StoredChunk, finish_chunk},
    };
    use weft_sealed::ledger_error::LedgerFuture;

    /// Gives proofs, and nothing else. Each byte of a body's id is the number of its chunk.
    #[derive(Default)]
    struct ProvingNode {
        pruned_below: AtomicU8,
        highest_asked: AtomicU8,
    }

    impl Ledger for ProvingNode {
        fn network(&self) -> NetworkId {
            NetworkId([0; 4])
        }
        fn account(&self) -> Address {
            Address::of(KeyId([1; 32]))
        }
        fn seal(&self, _: Payload) -> LedgerFuture<'_, SealedBody> {
            Box::pin(pending())
        }
        fn send<'a>(&'a self, _: &'a SealedBody) -> LedgerFuture<'a, ()> {
            Box::pin(pending())
        }
        fn finish(&self, _: BodyId) -> LedgerFuture<'_, ()> {
            Box::pin(pending())
        }
        fn listing(&self, _: BodyId) -> LedgerFuture<'_, Option<Listing>> {
            Box::pin(pending())
        }
        fn channel(&self, _: BodyId) -> LedgerFuture<'_, Option<Box<OpenChannel>>> {
            Box::pin(pending())
        }
        fn data(&self, _: BodyId) -> LedgerFuture<'_, Option<(Address, Data)>> {
            Box::pin(pending())
        }
        fn is_proving(&self) -> bool {
            true
        }
        fn committed(&self, _: Time) -> LedgerFuture<'_, Time> {
            Box::pin(pending())
        }
        fn batch_proof(&self, BodyId([chunk, ..]): BodyId) -> LedgerFuture<'_, Option<Vec<u8>>> {
            self.highest_asked.fetch_max(chunk, Relaxed);
            let proof = (chunk >= self.pruned_below.load(Relaxed)).then(|| vec![0; 100]);
            Box::pin(async { Ok(proof) })
        }
    }

    fn offer(source: Address) -> Offer {
        Offer {
            stream: StreamName::parse("van/air").unwrap(),
            source,
            title: Title::parse("Air").unwrap(),
            unit: Unit::Chunk,
            price: Amount(1),
            sample: Sample { readings: 0, delay_s: 0 },
            endpoint: NodeId([1; 32]),
            addresses: Vec::new(),
            terms: [0; 32],
            expiry: Time::ZERO,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_that_has_ended_gets_its_further_proofs_once_the_node_prunes() {
        let node = Arc::new(ProvingNode::default());
        let offer = offer(node.account());
        let store = Arc::new(MemoryStore::default());
        let records = SellerRecords::new(store.clone());
        let secret = records.open(&offer.stream, [7; 32]).unwrap();
        let reading = Reading { time: Time::ZERO, content_type: ContentType::RAW, bytes: vec![1] };
        let chunk = Chunk::new(vec![reading]).unwrap();
        let mut writes = WriteBatch::default();
        for number in 0..3 {
            let batch = seal::seal(&secret, number.into(), SealLevel::Gateway, &chunk).batch;
            let body = BodyId([number; 32]);
            finish_chunk(&mut writes, &mut StoredChunk { batch, length: 1, body, waiting: None });
        }
        records.store().write(&writes).unwrap();
        let keeper = Arc::new(ProofKeeper {
            records,
            ledger: node.clone(),
            offer,
            permits: Arc::new(Semaphore::new(1)),
            bytes_max: 100,
            pruned_bytes_max: 1_000,
            pruned: Mutex::default(),
            storing: AsyncMutex::default(),
        });
        let writer = GroupCommitWriter::start(store);
        // The paused clock does not wait for the thread of the writer.
        while matches!(keeper.store_next(&writer, 3).await.unwrap(), Round::Advanced) {}
        let (_published, end) = watch::channel(3);
        tokio::spawn(keeper.run(writer, end));

        sleep(2 * FULL_PAUSE).await;
        assert_eq!(node.highest_asked.load(Relaxed), 0);
        node.pruned_below.store(1, Relaxed);
        sleep(2 * FULL_PAUSE).await;
        assert_eq!(node.highest_asked.load(Relaxed), 2);
    }
}
