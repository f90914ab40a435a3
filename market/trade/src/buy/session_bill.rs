//! Bill of a buyer session: adds entries to the writes of the counter, or writes them alone.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::sleep;
use weft_core::digest::BodyId;
use weft_market::{
    PaidChunk,
    bill::{Entry, Month, Side, Trade, payment_delay},
    buyer::{Counter, Event, Input, Settings},
    frame::ToBuyer,
    store::{StoreError, WriteBatch},
};
use weft_sealed::store::group_commit::GroupCommitWriter;

use crate::clock;

type PendingWrite = BoxFuture<'static, Result<(), StoreError>>;

/// The entries of one session that are not written yet.
pub(super) struct BuyerBill {
    channel: BodyId,
    writer: GroupCommitWriter,
    /// The trade and the paid index at the start, until the first write.
    opening: Option<(Trade, u32)>,
    claimed: u32,
    /// The chunks of the last written counter whose readings have not arrived.
    awaited: Vec<PaidChunk>,
    delivered: Vec<PaidChunk>,
    /// The seller's index, if its welcome lacks payments.
    resent_above: Option<u32>,
    /// A write without a counter, for which the session waits.
    own_write: Option<PendingWrite>,
}

impl BuyerBill {
    pub(super) fn new(settings: &Settings, counter: &Counter, writer: GroupCommitWriter) -> Self {
        let Settings { network, channel, wanted } = settings;
        let trade = Trade::new(*network, Side::Buyer, channel, &wanted.listing.offer);
        Self {
            channel: channel.id,
            writer,
            opening: Some((trade, counter.paid)),
            claimed: channel.claimed,
            awaited: counter.unkeyed.clone(),
            delivered: Vec::new(),
            resent_above: None,
            own_write: None,
        }
    }

    pub(super) const fn count_net_readings(&mut self) {
        if let Some((trade, _)) = &mut self.opening {
            trade.is_net = true;
        }
    }

    pub(super) fn handle_input(&mut self, input: &Input) {
        match input {
            Input::Channel(Some(channel)) => self.claimed = channel.claimed,
            Input::Frame(ToBuyer::Welcome(welcome)) => self.handle_welcome(welcome.paid),
            _ => {}
        }
    }

    /// The seller will see its missing payments now, however long ago the buyer has stored them.
    fn handle_welcome(&mut self, paid: u32) {
        let keyed = self.awaited.first().map_or(0, |first| first.index.saturating_sub(first.ticks));
        if self.awaited.iter().any(|chunk| chunk.index > paid) {
            self.resent_above = Some(paid.max(keyed));
        }
    }

    pub(super) fn handle_event(&mut self, event: &Event) {
        if let Event::Readings { index, .. } = event {
            self.delivered.extend(self.awaited.extract_if(.., |chunk| chunk.index == *index));
        }
    }

    /// Writes `batch`, which has `counter`, together with its entries.
    pub(super) fn write_counter(
        &mut self,
        mut batch: WriteBatch,
        counter: Counter,
    ) -> PendingWrite {
        self.awaited.clone_from(&counter.unkeyed);
        batch.extend(self.take_entries());
        self.write_dated(batch, move |month| Entry::Paid {
            index: counter.paid,
            chunks: counter.unkeyed,
            month,
        })
    }

    /// Writes the entries that no further payment of `counter` would take along. Cancel safe.
    pub(super) async fn flush(&mut self, counter: &Counter) -> Result<(), StoreError> {
        if self.own_write.is_none() {
            self.own_write = self.next_own_write(counter);
        }
        let Some(write) = &mut self.own_write else { return Ok(()) };
        let written = write.await;
        self.own_write = None;
        written
    }

    fn next_own_write(&mut self, counter: &Counter) -> Option<PendingWrite> {
        if let Some(above) = self.resent_above.take() {
            let batch = self.take_entries();
            return Some(self.write_dated(batch, move |month| Entry::Resent { above, month }));
        }
        if self.delivered.is_empty() || !counter.unkeyed.is_empty() {
            return None;
        }
        let batch = self.take_entries();
        let writer = self.writer.clone();
        Some(Box::pin(async move { writer.write(batch).await }))
    }

    fn take_entries(&mut self) -> WriteBatch {
        let mut batch = WriteBatch::default();
        if let Some((trade, paid)) = self.opening.take() {
            batch.bill(self.channel, Entry::Opened { trade, paid });
        }
        for chunk in self.delivered.drain(..) {
            batch.bill(self.channel, Entry::Delivered(chunk));
        }
        batch.bill(self.channel, Entry::Claimed(self.claimed));
        batch
    }

    /// A payment leaves after its write, so this write waits at the turn of a month.
    fn write_dated(
        &self,
        mut batch: WriteBatch,
        entry: impl FnOnce(Month) -> Entry + Send + 'static,
    ) -> PendingWrite {
        let channel = self.channel;
        let writer = self.writer.clone();
        Box::pin(async move {
            let delay = Duration::from_millis(payment_delay(clock::now()).as_millis());
            if !delay.is_zero() {
                sleep(delay).await;
            }
            batch.bill(channel, entry(Month::of(clock::now())));
            writer.write(batch).await
        })
    }
}
