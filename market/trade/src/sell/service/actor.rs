//! Actor of the seller service: the task that owns the state machine and processes all events.

use std::{collections::HashMap, pin::pin, sync::Arc, time::Duration};

use tokio::{
    sync::{broadcast, mpsc, oneshot, watch},
    task::JoinHandle,
    time::{Instant, sleep_until},
};
use weft_core::{digest::BodyId, tx::ChannelClose};
use weft_market::{
    bill::Entry,
    seller::{
        Collected, Connection, Input, LedgerRequest, Out, OutboundFrame, Revenue, Seller, Ticket,
        Write, Writes,
    },
    store::{put_closing, put_collected, write_items},
};
use weft_sealed::store::group_commit::GroupCommitWriter;

use super::{
    SaleEvent, ServiceCommand, Trouble,
    chunk_sealer::SealerEvent,
    ciphertext_cache::CiphertextCache,
    ledger_tasks::{HELLOS_MAX, LedgerTasks},
    port::ConnectionCommand,
    pricing::Pricing,
    report_trouble,
    supply::SupplyCounter,
    task_event::TaskEvent,
};
use crate::{
    clock,
    sell::settlement::{Lapse, LapseReceiver},
};

/// Maximum number of events per group. The outputs of a group share one sync and one packet.
const GROUP_MAX: usize = 256;

/// Maximum time between two ticks of the state machine.
const TICK_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Owner of the seller state machine.
pub(super) struct SellerActor {
    pub(super) seller: Seller,
    pub(super) pricing: Pricing,
    pub(super) connections: HashMap<Connection, mpsc::Sender<ConnectionCommand>>,
    /// Payments that are not on disk yet, with the ticket of their write.
    pub(super) unsynced_payments: Vec<(Ticket, SaleEvent)>,
    /// The claimed ticks of settled channels, until the write that deletes their records.
    pub(super) final_claims: HashMap<BodyId, u32>,
    /// The claims that this run has written, so that a payment does not write them again.
    pub(super) written_claims: HashMap<BodyId, Collected>,
    pub(super) writer: GroupCommitWriter,
    pub(super) ledger_tasks: LedgerTasks,
    pub(super) ciphertexts: Arc<CiphertextCache>,
    pub(super) supply: SupplyCounter,
    /// One above the newest chunk for sale. The proof keeper ends with this sender.
    pub(super) published: watch::Sender<u64>,
    /// Sender for the tasks that the actor starts.
    pub(super) task_events: mpsc::Sender<TaskEvent>,
    pub(super) events: broadcast::Sender<Result<SaleEvent, Trouble>>,
    pub(super) lapses: Option<LapseReceiver>,
    /// The reported cause for which batches wait, until one is final.
    pub(super) waiting_for: Option<String>,
    /// During shutdown: the caller to notify after the last claim, and the deadline.
    pub(super) stopping: Option<(oneshot::Sender<()>, Instant)>,
}

impl SellerActor {
    /// Runs until the service has stopped. `out` has the outputs so far, and `sealer` is the task
    /// of the chunk sealer.
    pub(super) async fn run(
        mut self,
        mut out: Out,
        mut commands: mpsc::Receiver<ServiceCommand>,
        mut task_events: mpsc::Receiver<TaskEvent>,
        mut sealer_events: mpsc::Receiver<SealerEvent>,
        sealer: JoinHandle<()>,
    ) {
        let mut is_sealing = true;
        loop {
            self.seller.set_clock_offset(clock::offset_ms());
            self.dispatch(std::mem::take(&mut out));
            if self.is_stopped() {
                break;
            }
            let tick = pin!(sleep_until(self.next_tick()));
            tokio::select! {
                Some(command) = commands.recv() => self.handle_command(command, &mut out),
                Some(first) = task_events.recv() => {
                    self.handle_task_event(first, &mut out);
                    let more = std::iter::from_fn(|| task_events.try_recv().ok());
                    more.take(GROUP_MAX).for_each(|next| self.handle_task_event(next, &mut out));
                }
                event = sealer_events.recv(), if is_sealing => match event {
                    Some(event) => self.handle_sealer_event(event, &mut out),
                    None => is_sealing = false,
                },
                () = tick => self.seller.handle(clock::steady(), Input::Tick, &mut out),
            }
        }
        sealer.abort();
        if let Some((stopped, _)) = self.stopping.take() {
            // The caller may have dropped its future.
            let _ = stopped.send(());
        }
    }

    fn next_tick(&self) -> Instant {
        let deadline = self.seller.deadline().map(clock::until);
        let latest = Instant::now() + TICK_INTERVAL_MAX;
        let end = self.stopping.as_ref().map(|(_, end)| *end);
        [deadline, end].into_iter().flatten().fold(latest, Instant::min)
    }

    /// Whether all claims are final and on disk during shutdown, or the deadline has passed.
    fn is_stopped(&self) -> bool {
        let Some((_, end)) = &self.stopping else { return false };
        let is_claimed = |revenue: Revenue| {
            revenue.paid == 0
                || matches!(
                    (revenue.worth, revenue.claimed),
                    (Some(worth), Some(claimed)) if claimed >= worth
                )
        };
        *end <= Instant::now()
            || (self.seller.revenue().all(is_claimed) && self.seller.is_written())
    }

    fn handle_command(&mut self, command: ServiceCommand, out: &mut Out) {
        match command {
            ServiceCommand::Claim(channel) => {
                self.seller.handle(clock::steady(), Input::Claim { channel }, out);
            }
            ServiceCommand::UpdateListing(listing) => self.seller.update_listing(*listing),
            ServiceCommand::Announce(readings) => self.supply.announce(readings),
            ServiceCommand::Revenue(result) => {
                // The caller may have dropped its future.
                let _ = result.send(self.seller.revenue().collect());
            }
            ServiceCommand::Stop(stopped, patience) => {
                self.stopping = Some((stopped, Instant::now() + patience));
                self.seller.handle(clock::steady(), Input::Stop, out);
            }
        }
    }

    fn handle_sealer_event(&mut self, event: SealerEvent, out: &mut Out) {
        match event {
            SealerEvent::Sealed(sealed, measured) => {
                if let Some((sequence, times)) = measured {
                    self.seller.set_measured(sequence, times);
                }
                self.ciphertexts.insert(sealed.batch.chunk, sealed.ciphertext);
            }
            SealerEvent::Final(chunk) => {
                let listed = self.pricing.listed(&chunk);
                let sequence = listed.sequence;
                let readings = listed.readings;
                self.seller.handle(clock::steady(), Input::Published(listed), out);
                self.seller.set_first_time(sequence, chunk.batch.first);
                self.supply.add_published(readings);
                self.published.send_replace(sequence.saturating_add(1));
                self.waiting_for = None;
                self.emit(SaleEvent::Published { chunk: sequence, readings, batch: chunk.body });
            }
            SealerEvent::Dropped(below) => {
                self.seller.handle(clock::steady(), Input::Dropped { below }, out);
            }
            SealerEvent::Erased(sequences) => {
                for sequence in sequences {
                    self.seller.erase(sequence);
                    self.ciphertexts.remove(sequence);
                }
            }
            SealerEvent::Waiting(cause) => {
                if self.waiting_for.replace(cause.clone()).as_ref() != Some(&cause) {
                    let trouble = format!("new chunks wait on disk: {cause}");
                    report_trouble(&self.events, trouble);
                }
            }
        }
    }

    fn handle_task_event(&mut self, event: TaskEvent, out: &mut Out) {
        let now = clock::steady();
        self.seller.set_clock_offset(clock::offset_ms());
        match event {
            TaskEvent::Up { connection, exporter, commands } => {
                self.connections.insert(connection, commands);
                self.seller.handle(now, Input::Up { connection, exporter }, out);
            }
            TaskEvent::Period(request, result) => {
                // The caller may have dropped its future.
                let _ = result.send(self.seller.quote_period(&request));
            }
            TaskEvent::MeasuredPeriod(request, result) => {
                // The caller may have dropped its future.
                let _ = result.send(self.seller.quote_measured(&request));
            }
            TaskEvent::Supply(result) => {
                // The caller may have dropped its future.
                let _ = result.send(self.supply.supply());
            }
            TaskEvent::Input(input) => {
                if let Input::Down { connection } = &input {
                    self.connections.remove(connection);
                }
                self.seller.handle(now, input, out);
            }
            TaskEvent::Written(ticket, Ok(())) => {
                let synced = self.unsynced_payments.extract_if(.., |(of, _)| *of <= ticket);
                let payments: Vec<_> = synced.map(|(_, event)| event).collect();
                payments.into_iter().for_each(|event| self.emit(event));
                self.seller.handle(now, Input::Synced { ticket }, out);
            }
            // Without `Synced`, the seller acknowledges no further payment and sends no key. After
            // a restart it continues with the records on disk.
            TaskEvent::Written(_, Err(error)) => {
                report_trouble(&self.events, error.to_string());
            }
            TaskEvent::Closing(close) => self.ledger_tasks.close(*close),
            TaskEvent::Channel { id, found, claimed } => {
                if let (Some(index), Some(found)) = (claimed, &found) {
                    let amount = found.channel.paid().0;
                    self.emit(SaleEvent::Claimed { channel: id, ticks: index, amount });
                }
                self.seller.handle(now, Input::Channel { id, found }, out);
            }
            TaskEvent::Settled { id, claimed } => {
                if let Some((paid, collected)) = self.seller.earnings(&id)
                    && let Some(lapse) = Lapse::find(id, paid, collected, claimed)
                    && let Some(warning) = lapse.report(self.lapses.as_ref())
                {
                    report_trouble(&self.events, warning);
                }
                if let Some(claimed) = claimed
                    && self.seller.knows(&id)
                {
                    self.final_claims.insert(id, claimed);
                }
                self.seller.handle(now, Input::Channel { id, found: None }, out);
            }
            TaskEvent::Trouble(trouble) => report_trouble(&self.events, trouble),
        }
    }

    /// Processes the outputs of the state machine in their required order.
    fn dispatch(&mut self, mut out: Out) {
        if let Some(writes) = out.writes.take() {
            self.start_write(writes);
        }
        for request in std::mem::take(&mut out.asks) {
            self.start_request(request, &mut out);
        }
        for frame in out.frames {
            let (to, command) = match frame {
                OutboundFrame::Frame { to, frame } => (to, ConnectionCommand::Frame(frame)),
                OutboundFrame::Chunk { to, sequence, ticks, end, batch } => {
                    (to, ConnectionCommand::Chunk { sequence, ticks, end, batch })
                }
                OutboundFrame::Sample { to, sequence, batch, key } => {
                    (to, ConnectionCommand::Sample { sequence, batch, key })
                }
            };
            // A buyer that does not read loses its session after the queued frames.
            if self.connections.get(&to).is_some_and(|queue| queue.try_send(command).is_err()) {
                self.connections.remove(&to);
            }
        }
        self.seller.take_closes().into_iter().for_each(|close| self.start_close(close));
        for close in out.closes {
            if let Some(connection) = self.connections.remove(&close.connection) {
                // A full queue ends with the dropped sender.
                let _ = connection.try_send(ConnectionCommand::Close(close.refusal));
            }
        }
    }

    fn start_request(&mut self, request: LedgerRequest, out: &mut Out) {
        match request {
            LedgerRequest::Claim(claim) => self.ledger_tasks.claim(claim),
            LedgerRequest::Channel(id) if self.seller.knows(&id) => self.ledger_tasks.look_up(id),
            LedgerRequest::Channel(id) => {
                if !self.ledger_tasks.look_up_unknown(id) {
                    self.seller.refuse_hellos(id, HELLOS_MAX as u64, out);
                }
            }
        }
    }

    /// Stores the decision before the close leaves, so that no later run serves the channel.
    fn start_close(&self, close: ChannelClose) {
        let writer = self.writer.clone();
        let events = self.task_events.clone();
        tokio::spawn(async move {
            let event = match writer.write(put_closing(&close.channel)).await {
                Ok(()) => TaskEvent::Closing(Box::new(close)),
                Err(error) => TaskEvent::Trouble(error.to_string()),
            };
            // The receiver may be closed during shutdown.
            let _ = events.send(event).await;
        });
    }

    fn start_write(&mut self, Writes { ticket, items }: Writes) {
        let mut batch = write_items(&items);
        for item in &items {
            if let Write::Forget(channel) = item {
                self.written_claims.remove(channel);
                batch.bill(*channel, Entry::Ended(self.final_claims.remove(channel)));
            }
            let Write::Counter(counter) = item else { continue };
            let channel = counter.channel;
            for entry in self.seller.bill_entries(counter, self.pricing.is_net) {
                batch.bill(channel, entry);
            }
            if let Some((_, Some(collected))) = self.seller.earnings(&channel)
                && self.written_claims.insert(channel, collected) != Some(collected)
            {
                put_collected(&mut batch, &channel, collected);
            }
            if self.seller.has_new_payment(counter) {
                let payment = SaleEvent::Paid { channel, ticks: counter.index };
                self.unsynced_payments.push((ticket, payment));
            }
        }
        let writer = self.writer.clone();
        let events = self.task_events.clone();
        tokio::spawn(async move {
            let written = writer.write(batch).await;
            // The receiver may be closed during shutdown.
            let _ = events.send(TaskEvent::Written(ticket, written)).await;
        });
    }

    fn emit(&self, event: SaleEvent) {
        // An error means that nobody has subscribed.
        let _ = self.events.send(Ok(event));
    }
}
