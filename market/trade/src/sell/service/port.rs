//! Port of a seller service: opens sessions for any transport, and answers requests for periods.
//!
//! Invariant: the actor receives `Up` first and `Down` last, each once per session. A ciphertext is
//! read from the store when its chunk is next to be sent. The queue of a slow buyer therefore holds
//! a few words per chunk, and not its bytes.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use tokio::{
    runtime::Handle,
    sync::{mpsc, oneshot},
    time::{Instant, timeout_at},
};
use weft_core::{codec::Encode as _, digest::BodyId};
use weft_market::{
    frame::{
        Inquiry, InquiryAnswer, PeriodQuote, PeriodRequest, Refusal, Sample, SealedChunk, ToBuyer,
        ToSeller,
    },
    hello::Exporter,
    seller::{Connection, Input},
};

use super::{
    ciphertext_cache::CiphertextCache, proof_keeper::ProofKeeper, stopped, task_event::TaskEvent,
};
use crate::MarketError;

/// Maximum number of queued commands. A full queue means that the buyer does not read, and ends the
/// session.
const QUEUE_MAX: usize = 256;

/// Size above which an exchange takes no further frame, in bytes.
const EXCHANGE_BYTES: usize = 1 << 20;

/// Command to the transport of a session.
#[derive(Debug)]
pub(super) enum ConnectionCommand {
    Frame(ToBuyer),
    Chunk {
        sequence: u64,
        ticks: u32,
        end: u32,
        batch: BodyId,
    },
    Sample {
        sequence: u64,
        batch: BodyId,
        key: [u8; 32],
    },
    /// Close the connection after all frames are sent.
    Close(Refusal),
}

/// Access of transports to one seller service. Cheap to clone.
#[derive(Clone)]
pub struct SellerPort {
    pub(super) offer: BodyId,
    pub(super) events: mpsc::Sender<TaskEvent>,
    pub(super) ciphertexts: Arc<CiphertextCache>,
    pub(super) proofs: Arc<ProofKeeper>,
    pub(super) next_connection: Arc<AtomicU64>,
}

/// One session at the seller. Dropping it ends the session.
pub struct SellerSession {
    pub(super) inbound: Inbound,
    pub(super) outbound: Outbound,
    /// The channel of the first hello.
    channel: Option<BodyId>,
    /// The highest index that the welcome or a key has confirmed.
    paid: Option<u32>,
}

/// The half of a session that takes the frames of the buyer.
pub(super) struct Inbound {
    connection: Connection,
    events: mpsc::Sender<TaskEvent>,
}

/// The half of a session that gives the frames for the buyer.
pub(super) struct Outbound {
    queue: mpsc::Receiver<ConnectionCommand>,
    ciphertexts: Arc<CiphertextCache>,
}

impl SellerPort {
    /// Id of the offer.
    pub const fn offer(&self) -> BodyId {
        self.offer
    }

    /// Whether the service has stopped.
    pub fn is_closed(&self) -> bool {
        self.events.is_closed()
    }

    /// Opens a session in which a hello must sign `exporter`.
    pub async fn open(&self, exporter: Exporter) -> Result<SellerSession, MarketError> {
        let connection = Connection(self.next_connection.fetch_add(1, Ordering::Relaxed));
        let (commands, queue) = mpsc::channel(QUEUE_MAX);
        let up = self.events.send(TaskEvent::Up { connection, exporter, commands }).await;
        up.map_err(|_| stopped())?;
        Ok(SellerSession {
            inbound: Inbound { connection, events: self.events.clone() },
            outbound: Outbound { queue, ciphertexts: self.ciphertexts.clone() },
            channel: None,
            paid: None,
        })
    }

    /// The chunks for sale with readings in a period, by the times of their batches.
    pub async fn quote(&self, request: PeriodRequest) -> Result<PeriodQuote, MarketError> {
        let (sender, quote) = oneshot::channel();
        // After an error, the sender is dropped.
        let _ = self.events.send(TaskEvent::Period(request, sender)).await;
        quote.await.map_err(|_| stopped())
    }

    /// As [`Self::quote`], by the times of the measurements.
    pub async fn quote_measured(&self, request: PeriodRequest) -> Result<PeriodQuote, MarketError> {
        let (sender, quote) = oneshot::channel();
        // After an error, the sender is dropped.
        let _ = self.events.send(TaskEvent::MeasuredPeriod(request, sender)).await;
        quote.await.map_err(|_| stopped())
    }

    /// `None` if the seller cannot answer at present.
    pub async fn answer(&self, inquiry: Inquiry) -> Option<InquiryAnswer> {
        match inquiry {
            Inquiry::Proof { chunk, .. } => self.proofs.answer(chunk).await,
            Inquiry::Measured(request) => {
                self.quote_measured(request).await.ok().map(InquiryAnswer::Measured)
            }
            Inquiry::Supply(_) => {
                let (sender, supply) = oneshot::channel();
                self.events.send(TaskEvent::Supply(sender)).await.ok()?;
                supply.await.ok().map(InquiryAnswer::Supply)
            }
        }
    }
}

impl SellerSession {
    /// Whether an exchange has returned the welcome, so that the buyer has proved its channel.
    pub const fn is_welcomed(&self) -> bool {
        self.paid.is_some()
    }

    /// The channel of a session with a welcome, and the highest payment that the seller has stored.
    pub fn stored_payment(&self) -> Option<(BodyId, u32)> {
        self.channel.zip(self.paid)
    }

    /// Whether the seller has ended the session.
    pub fn is_closed(&self) -> bool {
        self.outbound.queue.is_closed()
    }

    /// Passes `frames` to the seller. Returns the encoded frames for the buyer, and whether the
    /// session continues. Waits at most `patience` for the answer: the key of a payment, the quote
    /// of a request for terms, and otherwise any frame.
    pub async fn exchange(&mut self, frames: Vec<ToSeller>, patience: Duration) -> (Vec<u8>, bool) {
        let mut deadline = Instant::now() + patience;
        let mut bytes = Vec::new();
        let takes_any = !frames.iter().any(|it| matches!(it, ToSeller::Tick(_) | ToSeller::Ask(_)));
        let is_terms = frames.iter().any(|frame| matches!(frame, ToSeller::Ask(_)));
        for frame in frames {
            if let ToSeller::Hello(hello) = &frame {
                self.channel.get_or_insert(hello.channel);
            }
            self.inbound.send(Some(frame)).await;
        }
        // A session with a request for terms has no second exchange.
        while bytes.len() < EXCHANGE_BYTES || is_terms {
            let Ok(command) = timeout_at(deadline, self.outbound.queue.recv()).await else { break };
            let Some(command) = command else { return (bytes, false) };
            self.paid = self.paid.max(match &command {
                ConnectionCommand::Frame(ToBuyer::Welcome(welcome)) => Some(welcome.paid),
                ConnectionCommand::Frame(ToBuyer::Key(key)) => Some(key.index),
                _ => None,
            });
            let is_answer = takes_any || matches!(command, ConnectionCommand::Frame(_));
            let Some(parts) = self.outbound.encode(command).await else { return (bytes, false) };
            parts.iter().for_each(|part| bytes.extend_from_slice(part));
            if is_answer {
                if self.outbound.queue.is_empty() {
                    break;
                }
                deadline = Instant::now();
            }
        }
        (bytes, true)
    }
}

impl Inbound {
    /// Passes on a frame, or `None` for bytes that are no frame. False if the service has stopped.
    pub(super) async fn send(&self, frame: Option<ToSeller>) -> bool {
        let connection = self.connection;
        let input = frame
            .map_or(Input::Malformed { connection }, |frame| Input::Frame { connection, frame });
        self.events.send(TaskEvent::Input(input)).await.is_ok()
    }
}

impl Drop for Inbound {
    fn drop(&mut self) {
        let events = self.events.clone();
        let connection = self.connection;
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move {
                // The service may have stopped.
                let _ = events.send(TaskEvent::Input(Input::Down { connection })).await;
            });
        }
    }
}

impl Outbound {
    /// The parts of the next frame; `None` at the end of the session.
    pub(super) async fn next(&mut self) -> Option<Vec<Bytes>> {
        let command = self.queue.recv().await?;
        self.encode(command).await
    }

    /// Encodes a frame without copying its ciphertext. `None` if the connection is to be closed, or
    /// if the ciphertext was deleted.
    async fn encode(&self, command: ConnectionCommand) -> Option<Vec<Bytes>> {
        match command {
            ConnectionCommand::Frame(frame) => Some(vec![frame.to_bytes().into()]),
            ConnectionCommand::Chunk { sequence, ticks, end, batch } => {
                let ciphertext = self.ciphertexts.read(sequence).await?;
                let chunk = SealedChunk { sequence, ticks, end, batch, ciphertext };
                Some(vec![chunk.frame_head().into(), chunk.ciphertext])
            }
            ConnectionCommand::Sample { sequence, batch, key } => {
                let ciphertext = self.ciphertexts.read(sequence).await?;
                let sample = Sample { sequence, batch, key, ciphertext };
                Some(vec![sample.frame_head().into(), sample.ciphertext])
            }
            ConnectionCommand::Close(refusal) => {
                tracing::debug!(%refusal, "closing a session");
                None
            }
        }
    }
}
