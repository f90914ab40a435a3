//! Start of a seller service: reads the records of an earlier run, and starts sealer and actor.

use std::{
    collections::HashMap,
    ops::Range,
    sync::{Arc, Mutex},
};

use tokio::{
    sync::{broadcast, mpsc, watch},
    task::{JoinHandle, spawn_blocking},
};
use weft_core::{digest::BodyId, keys::Verify, time::Time};
use weft_formats::signed::Signatures;

use super::{
    LedgerPermits, SellerPort, SellerService, SellerServiceError, SellerServiceSettings,
    actor::SellerActor, ciphertext_cache::CiphertextCache, ledger_tasks::LedgerTasks,
    pricing::Pricing, proof_keeper::ProofKeeper, supply::SupplyCounter, task_event::TaskEvent,
};
use crate::{
    drive::{
        chunk_eraser::ChunkEraser,
        chunk_sealer::{ChunkSealer, SealerEvent, SealerInput},
        clock,
        group_commit::GroupCommitWriter,
        ledger::Ledger,
        retention::Retention,
        shared_store::SharedStore,
    },
    seal::{Chunker, StreamSecret},
    seller::{self, Input, Out, Seller},
    store::{
        MeasuredChunk, Scope, SellerRecords, SharedRecords, StoreError, StoredChunk, WriteBatch,
    },
};

/// Maximum number of queued readings. Publishers wait while the queue is full.
const READINGS_MAX: usize = 256;

/// Maximum number of queued events of the chunk sealer.
const SEALER_EVENTS_MAX: usize = 64;

/// Maximum number of queued commands and task events. Connections are not read while the queue is
/// full.
const TASK_EVENTS_MAX: usize = 4_096;

/// Number of events that a slow subscriber can lag behind, and size of the ciphertext cache in
/// bytes: for a service with its own store, and for one of many.
const OWN_MEMORY: (usize, usize) = (4_096, 32 << 20);
const SHARED_MEMORY: (usize, usize) = (128, 16 << 10);

/// Room for proofs in a shared store, in bytes per chunk for sale. A stream with its own store has
/// as much room for proofs as for chunks.
const SHARED_PROOF_BYTES: u64 = 1_024;

/// Further settings of a seller service.
#[derive(Clone, Copy, Default)]
#[non_exhaustive]
pub struct ServiceOptions<'a> {
    /// Whether the offer is priced per net reading. Its chunks must be blinded.
    pub is_net: bool,
    /// The store that has the records of the service beside those of other streams.
    pub shared: Option<&'a SharedStore>,
    /// The erased spans of the stream. Their chunks are deleted before the first buyer is served.
    #[doc(hidden)]
    pub erased: &'a [Range<Time>],
    /// Without a receiver, a lapse is a [`Trouble`](super::SellerServiceEvent::Trouble).
    #[doc(hidden)]
    pub lapses: Option<&'a crate::drive::LapseReceiver>,
}

impl SellerService {
    /// As [`Self::open`], with further settings.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open_with(
        settings: SellerServiceSettings,
        ServiceOptions { is_net, shared, erased, lapses }: ServiceOptions<'_>,
        secret: StreamSecret,
        records: SellerRecords,
        ledger: Arc<dyn Ledger>,
        verify: Arc<dyn Verify>,
    ) -> Result<Self, SellerServiceError> {
        let mut chunker = Chunker::new(settings.cut)?;
        let eraser =
            ChunkEraser { records: records.clone(), secret: secret.clone(), spans: erased.into() };
        eraser.erase().await?;
        let state = StoredState::read(records.clone(), secret.clone()).await?;
        let offer = &settings.listing.offer;
        let blinded_from = state.blinded_from;
        if blinded_from.is_some() {
            chunker.reserve_blinding();
        }
        let writer = match shared {
            Some(shared) => join(shared, Scope::of(&offer.stream)).await?,
            None => GroupCommitWriter::start(records.store().clone()),
        };
        let (events_max, cache_bytes) = if shared.is_some() { SHARED_MEMORY } else { OWN_MEMORY };
        let (task_sender, task_events) = mpsc::channel(TASK_EVENTS_MAX);
        let (commands, command_queue) = mpsc::channel(TASK_EVENTS_MAX);
        let (events, _) = broadcast::channel(events_max);
        let pricing = Pricing { unit: offer.unit, is_net, blinded_from };
        let sealer = ChunkSealer {
            stream: offer.stream.clone(),
            secret: secret.clone(),
            level: settings.level,
            blinds: blinded_from.is_some(),
            chunker,
            signatures: Signatures::default(),
            net_count: is_net.then_some(settings.cut.count),
            writer: writer.clone(),
            ledger: ledger.clone(),
            bundler: shared.map(|shared| shared.queue_of(&offer.stream)),
            retention: state.retention(&settings, pricing),
            eraser,
            erasable_below: state.next,
            next: state.next,
        };
        let permits = shared.map_or_else(LedgerPermits::new, |shared| shared.permits.clone());
        let proofs = Arc::new(ProofKeeper {
            records: records.clone(),
            ledger: ledger.clone(),
            offer: offer.clone(),
            permits: permits.proofs.clone(),
            bytes_max: proof_bytes_max(&settings, shared),
            pruned_bytes_max: settings.retention_bytes,
            pruned: Mutex::default(),
            storing: tokio::sync::Mutex::default(),
        });
        let published = start_keeper(&proofs, &writer, state.first_unfinished(), &task_sender);
        let supply = SupplyCounter::new(state.unfinished_readings(pricing));
        let port = SellerPort {
            offer: settings.listing.id,
            events: task_sender.clone(),
            ciphertexts: Arc::new(CiphertextCache::new(records, cache_bytes)),
            proofs,
            next_connection: Arc::default(),
        };
        let network = ledger.network();
        let listing = settings.listing;
        let limits = settings.limits;
        let settings = seller::Settings { network, listing, secret, limits };
        let (seller, unfinished, out) = state.restore(settings, verify, pricing);
        let (inputs, sealer_events, sealer) = start_sealer(sealer, unfinished, task_sender.clone());
        let final_end = published.subscribe();
        let actor = SellerActor {
            seller,
            pricing,
            connections: HashMap::new(),
            unsynced_payments: Vec::new(),
            final_claims: HashMap::new(),
            written_claims: HashMap::new(),
            writer: writer.clone(),
            ledger_tasks: LedgerTasks::new(ledger, task_sender.clone(), permits),
            ciphertexts: port.ciphertexts.clone(),
            supply,
            published,
            task_events: task_sender,
            events: events.clone(),
            lapses: lapses.cloned(),
            waiting_for: None,
            stopping: None,
        };
        let actor = tokio::spawn(actor.run(out, command_queue, task_events, sealer_events, sealer));
        Ok(Self { port, commands, sealer: inputs, events, writer, final_end, actor })
    }
}

/// Notes that a shared store serves the stream of `scope`, and returns the writer for that stream.
async fn join(shared: &SharedStore, scope: Scope) -> Result<GroupCommitWriter, StoreError> {
    let mut batch = WriteBatch::default();
    SharedRecords::mark_served(&mut batch, scope);
    shared.writer.write(batch).await?;
    Ok(shared.writer.scoped(scope))
}

fn proof_bytes_max(settings: &SellerServiceSettings, shared: Option<&SharedStore>) -> u64 {
    let share = SHARED_PROOF_BYTES.saturating_mul(settings.limits.listed as u64);
    shared.map_or(settings.retention_bytes, |_| settings.retention_bytes.min(share))
}

/// Starts the proof keeper for the chunks below `published`. Returns the sender of later values,
/// with which the keeper ends.
fn start_keeper(
    keeper: &Arc<ProofKeeper>,
    writer: &GroupCommitWriter,
    published: u64,
    task_events: &mpsc::Sender<TaskEvent>,
) -> watch::Sender<u64> {
    let (sender, receiver) = watch::channel(published);
    let running = keeper.clone().run(writer.clone(), receiver);
    let task_events = task_events.clone();
    tokio::spawn(async move {
        tokio::select! {
            Err(error) = running => {
                let trouble = format!("no further proofs are stored for buyers: {error}");
                // The receiver may be closed during shutdown.
                let _ = task_events.send(TaskEvent::Trouble(trouble)).await;
            }
            () = task_events.closed() => {}
        }
    });
    sender
}

/// Starts the chunk sealer. Returns the queue for its inputs, the sealer's events and its task.
fn start_sealer(
    sealer: ChunkSealer,
    unfinished: Vec<StoredChunk>,
    task_events: mpsc::Sender<TaskEvent>,
) -> (mpsc::Sender<SealerInput>, mpsc::Receiver<SealerEvent>, JoinHandle<()>) {
    let (inputs, input_queue) = mpsc::channel(READINGS_MAX);
    let (sender, events) = mpsc::channel(SEALER_EVENTS_MAX);
    let task = tokio::spawn(async move {
        if let Err(error) = sealer.run(unfinished, input_queue, sender).await {
            let trouble = format!("publishing has stopped: {error}");
            // The receiver may be closed during shutdown.
            let _ = task_events.send(TaskEvent::Trouble(trouble)).await;
        }
    });
    (inputs, events, task)
}

/// Records of an earlier run.
struct StoredState {
    blinded_from: Option<u64>,
    chunks: Vec<StoredChunk>,
    measured: Vec<MeasuredChunk>,
    dropped_below: u64,
    next: u64,
    leaves: Vec<seller::ChannelLeaves>,
    counters: Vec<seller::Counter>,
    closing: Vec<BodyId>,
}

impl StoredState {
    async fn read(
        records: SellerRecords,
        secret: StreamSecret,
    ) -> Result<Self, SellerServiceError> {
        let read = move || {
            let chunks = records.chunks()?;
            let leaves = records.opened()?;
            Ok::<_, StoreError>(Self {
                blinded_from: records.blinded_from()?,
                dropped_below: records.dropped_below()?,
                next: records.next_after(&chunks)?,
                measured: records.measured(&chunks, &secret)?,
                chunks,
                leaves,
                counters: records.counters()?,
                closing: records.closing()?,
            })
        };
        let state = spawn_blocking(read).await.map_err(|_| SellerServiceError::Closed)?;
        Ok(state?)
    }

    /// The first chunk whose batch is not known to be final.
    fn first_unfinished(&self) -> u64 {
        let unfinished = self.chunks.iter().find(|chunk| chunk.waiting.is_some());
        unfinished.map_or(self.next, |chunk| chunk.batch.chunk)
    }

    fn unfinished_readings(&self, pricing: Pricing) -> u64 {
        let unfinished = self.chunks.iter().filter(|chunk| chunk.waiting.is_some());
        unfinished.map(|chunk| u64::from(pricing.listed(chunk).readings)).sum()
    }

    fn retention(&self, settings: &SellerServiceSettings, pricing: Pricing) -> Retention {
        let limits = settings.limits;
        let sample = settings.listing.offer.sample;
        let mut retention = Retention::new(settings.retention_bytes, limits.listed, sample);
        for chunk in &self.chunks {
            let (sequence, bytes) = chunk.extent();
            retention.add(sequence, bytes, pricing.listed(chunk).readings);
        }
        retention
    }

    /// Returns the state machine, the chunks whose batches are in flight, and the first outputs.
    fn restore(
        self,
        settings: seller::Settings,
        verify: Arc<dyn Verify>,
        pricing: Pricing,
    ) -> (Seller, Vec<StoredChunk>, Out) {
        let next = self.first_unfinished();
        let (unfinished, published): (Vec<_>, Vec<_>) =
            self.chunks.into_iter().partition(|chunk| chunk.waiting.is_some());
        let listed = published.iter().map(|chunk| pricing.listed(chunk)).collect();
        let mut seller = Seller::new(settings, verify, self.leaves, self.counters, listed);
        self.closing.into_iter().for_each(|channel| seller.restore_closing(channel));
        published.iter().for_each(|it| seller.set_first_time(it.batch.chunk, it.batch.first));
        published.iter().filter(|it| it.is_erased()).for_each(|it| seller.erase(it.batch.chunk));
        self.measured.into_iter().for_each(|(chunk, times)| seller.set_measured(chunk, times));
        seller.continue_at(next);
        unfinished.iter().filter(|it| it.is_erased()).for_each(|it| seller.erase(it.batch.chunk));
        let mut out = Out::default();
        seller.handle(clock::steady(), Input::Dropped { below: self.dropped_below }, &mut out);
        (seller, unfinished, out)
    }
}
