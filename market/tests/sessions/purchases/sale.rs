//! The seller's side: a real [`Seller`] with its directory, its connection, and its frauds.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
};

use bytes::Bytes;
use weft_core::{
    digest::BodyId,
    keys::{DeviceVerifier, Sign as _},
    market::{
        batch::{Chunk, Reading, SealLevel},
        objects::Listing,
    },
    time::{Span, Time},
    tx::ContentType,
};
use weft_market::{
    frame::{Code, PeriodQuote, PeriodRequest, Refusal, SealedChunk, ToBuyer, ToSeller},
    hello::Exporter,
    ledger::OpenChannel,
    seal::{StreamSecret, seal},
    seller::{
        ChannelLeaves, Connection, Counter, Input, LedgerRequest, Limits, ListedChunk, Out,
        OutboundFrame, Seller, Settings, Write, Writes,
    },
};

use super::{KEY, ledger::Ledger};
use crate::world::{NETWORK, batch_id};

pub(super) const EXPORTER: Exporter = [0xee; 32];

/// Time of the first reading of a right clock.
pub(super) const EPOCH: Time = Time::from_millis(1_700_000_000_000);

#[derive(Clone, Default)]
pub(super) struct Directory {
    pub(super) chunks: BTreeMap<u64, (ListedChunk, Bytes)>,
    leaves: BTreeMap<BodyId, ChannelLeaves>,
    counters: BTreeMap<BodyId, Counter>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fraud {
    WithholdsKeys,
    SendsWrongKeys,
    /// Claims each payment and closes its channel, instead of sending the key.
    TakesAndCloses,
    /// Deletes each paid chunk, instead of sending the key.
    TakesAndDeletes,
    /// Refuses with this code, instead of sending a chunk.
    Refuses(Code),
    /// Offers the stream from its start, whatever the buyer has.
    Repeats,
    Skips,
    /// Quotes half of the price.
    Understates,
    KeepsDeposits,
    /// Claims each payment and ends its offer, instead of sending the key.
    TakesAndUnlists,
    /// States half of the number of its next chunk.
    UnderstatesNext,
    /// States other times for each chunk, as if it had other readings.
    DisguisesChunks,
    /// Quotes no chunk.
    DeniesChunks,
}

#[derive(Default)]
pub(super) struct Sale {
    pub(super) ledger: Ledger,
    pub(super) directory: Directory,
    pub(super) fraud: Option<Fraud>,
    /// The readings of each batch.
    pub(super) sealed: Vec<Chunk>,
    /// The deleted chunks whose records stay.
    pub(super) erased: Vec<u64>,
    seller: Option<Seller>,
    writes: Option<Writes>,
    connections: u64,
    pub(super) connection: Option<Connection>,
    /// Frames in transit; `None` closes the connection.
    pub(super) to_buyer: VecDeque<Option<ToBuyer>>,
    pub(super) to_seller: VecDeque<ToSeller>,
}

impl Sale {
    /// Starts the seller of the listed offer above the newest batch, unless it runs.
    pub(super) fn start(&mut self) {
        let (None, Some(listing)) = (&self.seller, self.ledger.listed.clone()) else { return };
        let Directory { chunks, leaves, counters } = self.directory.clone();
        let mut seller = Seller::new(
            Settings { network: NETWORK, listing, secret: secret(), limits: Limits::default() },
            Arc::new(DeviceVerifier),
            leaves.into_values().collect(),
            counters.into_values().collect(),
            chunks.values().map(|(listed, _)| *listed).collect(),
        );
        seller.continue_at(self.ledger.stream.len() as u64);
        self.seller = Some(seller);
    }

    pub(super) fn crash(&mut self) {
        self.seller = None;
        self.writes = None;
        self.cut();
    }

    /// Whether a seller answers at the address in `listing`.
    pub(super) fn answers(&self, listing: &Listing) -> bool {
        self.seller.is_some() && self.ledger.listed.as_ref() == Some(listing)
    }

    pub(super) fn connect(&mut self) {
        self.connections += 1;
        let connection = *self.connection.insert(Connection(self.connections));
        self.handle(Input::Up { connection, exporter: EXPORTER });
    }

    pub(super) fn cut(&mut self) {
        self.to_buyer.clear();
        self.to_seller.clear();
        if let Some(connection) = self.connection.take() {
            self.handle(Input::Down { connection });
        }
    }

    /// The time of a right clock: one minute per batch, from [`EPOCH`] on.
    pub(super) fn now(&self) -> Time {
        minute(self.ledger.batches.len() as u64)
    }

    pub(super) fn publish(&mut self, readings: u16) {
        self.publish_at(self.now(), readings);
    }

    pub(super) fn publish_at(&mut self, time: Time, readings: u16) {
        let number = self.ledger.batches.len();
        let reading = |at| Reading {
            time,
            content_type: ContentType::RAW,
            bytes: format!("{number}.{at}").into_bytes(),
        };
        self.publish_chunk(Chunk::new((0..readings).map(reading).collect()).unwrap());
    }

    /// Seals the readings of the last `count` batches again, each without its first one.
    pub(super) fn seal_again(&mut self, count: usize) {
        for number in self.sealed.len().saturating_sub(count)..self.sealed.len() {
            let readings = self.sealed[number].readings();
            let rest = &readings[usize::from(readings.len() > 1)..];
            self.publish_chunk(Chunk::new(rest.to_vec()).unwrap());
        }
    }

    fn publish_chunk(&mut self, chunk: Chunk) {
        let sequence = self.ledger.stream.len() as u64;
        let number = self.ledger.batches.len() as u64;
        let readings = chunk.readings().len() as u16;
        let time = chunk.readings()[0].time;
        let sealed = seal(&secret(), sequence, SealLevel::Batch, &chunk);
        let batch = batch_id(number);
        let listed = ListedChunk { sequence, batch, ticks: readings.into(), readings, last: time };
        self.ledger.batches.insert(batch, sealed.batch);
        self.ledger.stream.push(batch);
        self.sealed.push(chunk);
        self.directory.chunks.insert(sequence, (listed, sealed.ciphertext));
        self.handle(Input::Published(listed));
    }

    pub(super) fn delete(&mut self, chunks: Range<u64>) {
        for sequence in chunks {
            if self.directory.chunks.remove(&sequence).is_some()
                && let Some(seller) = &mut self.seller
            {
                seller.erase(sequence);
            }
        }
    }

    pub(super) fn stock(&self) -> Range<u64> {
        let next = self.ledger.stream.len() as u64;
        self.directory.chunks.keys().next().copied().unwrap_or(next)..next
    }

    pub(super) fn stated_stock(&self) -> Range<u64> {
        let Range { start, end } = self.stock();
        if self.fraud == Some(Fraud::UnderstatesNext) { start / 2..end / 2 } else { start..end }
    }

    pub(super) fn quote(&self, times: Range<Time>, chunks: Range<u64>) -> PeriodQuote {
        let mut request = PeriodRequest::all(BodyId::ZERO);
        request.times = times;
        request.chunks = chunks;
        let mut quote = self.seller.as_ref().unwrap().quote_period(&request);
        match self.fraud {
            Some(Fraud::Understates) => quote.ticks /= 2,
            Some(Fraud::DisguisesChunks) => quote.last = self.ledger.now,
            Some(Fraud::DeniesChunks) => return PeriodQuote::default(),
            _ => {}
        }
        quote
    }

    /// Claims all payments and closes `channels`, if the seller runs and is willing.
    pub(super) fn close(&mut self, channels: &[BodyId]) {
        if self.seller.is_some() && self.fraud != Some(Fraud::KeepsDeposits) {
            self.handle(Input::Claim { channel: None });
            for id in channels {
                self.ledger.close(*id);
                self.look_up(*id);
            }
        }
    }

    pub(super) fn close_all(&mut self) {
        self.close(&Vec::from_iter(self.ledger.open.keys().copied()));
    }

    /// Completes the write of the last turn, and handles the frames that have arrived.
    pub(super) fn take_turn(&mut self) {
        self.handle(Input::Committed { time: self.ledger.now });
        if let Some(Writes { ticket, items }) = self.writes.take() {
            let Directory { leaves, counters, .. } = &mut self.directory;
            for item in items {
                match item {
                    Write::Opened(opened) => drop(leaves.insert(opened.channel, opened)),
                    Write::Counter(counter) => drop(counters.insert(counter.channel, counter)),
                    Write::Forget(channel) => drop(leaves.remove(&channel)),
                }
            }
            self.handle(Input::Synced { ticket });
        }
        while let Some(mut frame) = self.to_seller.pop_front()
            && let Some(connection) = self.connection
        {
            match (&mut frame, self.fraud) {
                (ToSeller::Hello(hello), Some(Fraud::Repeats)) => hello.next = 0,
                (ToSeller::Hello(hello), Some(Fraud::Skips)) => hello.next += 2,
                _ => {}
            }
            self.handle(Input::Frame { connection, frame });
        }
    }

    fn handle(&mut self, input: Input) {
        let Some(seller) = &mut self.seller else { return };
        let mut out = Out::default();
        seller.handle(self.ledger.now, input, &mut out);
        self.writes = out.writes.or(self.writes.take());
        out.frames.into_iter().for_each(|frame| self.send(frame));
        if !out.closes.is_empty() {
            self.to_buyer.push_back(None);
        }
        for request in out.asks {
            match request {
                LedgerRequest::Channel(id) => self.look_up(id),
                LedgerRequest::Claim(claim) => self.ledger.claim(claim.channel, &claim.claim),
            }
        }
    }

    fn look_up(&mut self, id: BodyId) {
        let payer_key = KEY.public_key().clone();
        let channel = self.ledger.open.get(&id).cloned();
        let found = channel.map(|channel| Box::new(OpenChannel { channel, payer_key }));
        self.handle(Input::Channel { id, found });
    }

    fn send(&mut self, frame: OutboundFrame) {
        let mut frame = match frame {
            OutboundFrame::Frame { frame, .. } => frame,
            OutboundFrame::Chunk { sequence, ticks, end, batch, .. } => {
                let Some((_, ciphertext)) = self.directory.chunks.get(&sequence).cloned() else {
                    return self.to_buyer.push_back(None);
                };
                ToBuyer::Chunk(SealedChunk { sequence, ticks, end, batch, ciphertext })
            }
            OutboundFrame::Sample { .. } => unreachable!("nobody asks for samples"),
        };
        match (&mut frame, self.fraud) {
            (ToBuyer::Key(_), Some(Fraud::WithholdsKeys)) => return,
            (ToBuyer::Key(key), Some(Fraud::SendsWrongKeys)) => key.key = [0; 32],
            (ToBuyer::Key(_), Some(Fraud::TakesAndCloses)) => return self.close_all(),
            (ToBuyer::Key(_), Some(Fraud::TakesAndUnlists)) => {
                self.close_all();
                self.ledger.listed = None;
                return self.crash();
            }
            (ToBuyer::Key(key), Some(Fraud::TakesAndDeletes)) => {
                let paid = self.stock().find(|chunk| secret().key(*chunk) == key.key);
                self.delete(0..paid.map_or(0, |chunk| chunk + 1));
                return self.to_buyer.push_back(None);
            }
            (ToBuyer::Chunk(_), Some(Fraud::Refuses(code))) => {
                frame = ToBuyer::Error(Refusal::new(code, 0));
            }
            _ => {}
        }
        self.to_buyer.push_back(Some(frame));
    }
}

pub(super) fn minute(number: u64) -> Time {
    EPOCH + Span::from_secs(60 * number)
}

fn secret() -> StreamSecret {
    StreamSecret::new([7; 32])
}
