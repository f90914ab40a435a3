//! Buyer session: one payment channel, one connection at a time; reconnects after a failure.
//!
//! All work happens inside [`BuyerSession::next`]. A call of `next` also confirms that the caller
//! has processed the previous event. Only then does the session record that the readings have
//! arrived. A crash before that delivers the readings again, without a new payment.
//!
//! Invariant: at most one write is in flight, and a payment is sent after its write.

use std::{
    collections::VecDeque,
    hash::{BuildHasher as _, Hasher as _, RandomState},
    pin::Pin,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{StreamExt as _, future::pending, stream::FuturesUnordered};
use quinn::VarInt;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, sleep_until, timeout},
};
use weft_core::{
    codec::Encode as _,
    digest::BodyId,
    keys::Sign,
    market::{
        batch::SealedBatch,
        objects::{Channel, Listing},
    },
    time::Backoff,
};
use weft_market::{
    buyer::{Buyer, Counter, Event, Input, Out, PurchaseOptions, Settings, Ticket},
    frame::ToBuyer,
    hello::{EXPORTER_LABEL, Exporter},
    store::{StoreError, progress, put_released},
};
use weft_sealed::{
    dial::{self, Dial},
    ledger_error::LedgerError,
    link::{LinkError, Receiver, Sender},
    store::group_commit::GroupCommitWriter,
};

use super::{channel::BuyerChannel, inquirer::Inquirer, session_bill::BuyerBill};
use crate::{
    MarketError, clock,
    ledger::{Ledger, retry_transient},
};

/// Interval between two lookups of the channel, which detect a top-up.
const CHANNEL_LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

/// Maximum time between two ticks of the state machine.
const TICK_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Pause after the first failed connection. Each further pause is twice as long.
const REDIAL_MIN: Duration = Duration::from_millis(250);

/// Longest pause between two connections.
const REDIAL_MAX: Duration = Duration::from_secs(15);

/// Timeout for the last frames of a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// QUIC error code of a regular close.
const CLOSED: VarInt = VarInt::from_u32(0);

/// Event of a buyer session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BuyerSessionEvent {
    /// Event of the state machine. [`Event::Ended`] is the last one.
    Event(Event),
    /// The connection failed or was lost. The session reconnects after the pause.
    Apart {
        /// Cause of the failure.
        cause: String,
        /// Time until the next attempt.
        pause: Duration,
    },
}

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Result of a batch lookup on the ledger.
type BatchResult = Result<Option<Box<SealedBatch>>, LedgerError>;

/// Session of a buyer with one seller.
pub struct BuyerSession {
    pub(super) buyer: Buyer,
    channel: BodyId,
    seller: Arc<Inquirer>,
    ledger: Arc<dyn Ledger>,
    dial: Arc<dyn Dial>,
    bill: BuyerBill,
    /// Events that the caller has not taken yet. The next write waits for them.
    events: VecDeque<Event>,
    next_write: Option<(Ticket, Counter)>,
    current_write: Option<BoxFuture<(Ticket, Result<(), StoreError>)>>,
    batch_lookups: FuturesUnordered<BoxFuture<(BodyId, BatchResult)>>,
    channel_lookup: BoxFuture<Result<Option<Box<Channel>>, LedgerError>>,
    connection: ConnectionState,
    redial: Backoff,
    has_ended: bool,
}

/// State of the connection to the seller.
enum ConnectionState {
    /// Not connected. The next attempt starts at this time, or never.
    Disconnected(Option<Instant>),
    Connecting(BoxFuture<Result<Connection, String>>),
    Connected(Box<Connection>),
}

/// Established connection with its one stream.
struct Connection {
    quic: quinn::Connection,
    exporter: Exporter,
    receiver: Receiver,
    sender: Sender,
    writer: JoinHandle<Result<(), LinkError>>,
}

impl Connection {
    /// Closes the connection after all frames are sent, or after a timeout.
    async fn close(self) {
        drop(self.sender);
        let _ = timeout(CLOSE_TIMEOUT, self.writer).await;
        self.quic.close(CLOSED, b"done");
    }
}

impl BuyerSession {
    /// Creates a session with the seller of `wanted.listing`. `key` signs for the channel. Nothing
    /// happens before the first call of [`Self::next`].
    pub fn new(
        wanted: PurchaseOptions,
        channel: BuyerChannel,
        key: Arc<dyn Sign>,
        ledger: Arc<dyn Ledger>,
        dial: Arc<dyn Dial>,
        writer: GroupCommitWriter,
    ) -> Self {
        let BuyerChannel { channel, chain, counter } = channel;
        let id = channel.id;
        let seller = Arc::new(Inquirer::new(wanted.listing.clone()));
        let settings = Settings { network: ledger.network(), channel, wanted };
        Self {
            bill: BuyerBill::new(&settings, &counter, writer),
            buyer: Buyer::new(settings, chain, key, counter),
            channel: id,
            seller,
            channel_lookup: look_up_channel_later(ledger.clone(), id),
            ledger,
            dial,
            events: VecDeque::new(),
            next_write: None,
            current_write: None,
            batch_lookups: FuturesUnordered::new(),
            connection: ConnectionState::Disconnected(Some(Instant::now())),
            redial: Backoff::new(REDIAL_MIN, REDIAL_MAX),
            has_ended: false,
        }
    }

    /// Stops paying. The session still waits for the keys of paid chunks, and then reports
    /// [`Event::Ended`].
    pub fn stop(&mut self) {
        self.handle(Input::Stop);
    }

    /// As [`Buyer::count_net_readings`].
    pub const fn count_net_readings(&mut self) {
        self.buyer.count_net_readings();
        self.bill.count_net_readings();
    }

    /// Ends the session at once, as the end of its channel does.
    pub(super) fn interrupt(&mut self) {
        self.handle(Input::Channel(None));
    }

    /// Returns the next event; `None` after the end. The call confirms that the previous event was
    /// processed. Dropping the future loses nothing. A failure is permanent, but the payments are
    /// on disk, so a new session can resume.
    pub async fn next(&mut self) -> Option<Result<BuyerSessionEvent, MarketError>> {
        loop {
            if let Err(error) = self.bill.flush(self.buyer.counter()).await {
                return Some(Err(self.fail(error.into())));
            }
            if let Some(event) = self.events.pop_front() {
                self.has_ended |= matches!(event, Event::Ended(_));
                return Some(Ok(BuyerSessionEvent::Event(event)));
            }
            if self.has_ended && self.next_write.is_none() && self.current_write.is_none() {
                return None;
            }
            match self.step().await {
                Ok(None) => {}
                Ok(Some(event)) => return Some(Ok(event)),
                Err(error) => return Some(Err(self.fail(error))),
            }
        }
    }

    /// Ends the session without a further write.
    fn fail(&mut self, error: MarketError) -> MarketError {
        self.has_ended = true;
        self.next_write = None;
        self.current_write = None;
        error.in_channel()
    }

    /// Waits for one event and handles it. All outputs are processed or started on return.
    async fn step(&mut self) -> Result<Option<BuyerSessionEvent>, MarketError> {
        self.start_write();
        let latest = Instant::now() + TICK_INTERVAL_MAX;
        let tick = self.buyer.deadline().map_or(latest, |due| clock::until(due).min(latest));
        tokio::select! {
            biased;
            (ticket, written) = await_write(&mut self.current_write) => {
                self.current_write = None;
                written?;
                self.handle(Input::Synced { ticket });
            }
            event = self.connection.next() => return Ok(self.handle_connection_event(event)),
            Some((body, found)) = self.batch_lookups.next() => {
                let found = found?;
                self.handle(Input::Batch { body, found });
            }
            channel = &mut self.channel_lookup => {
                self.channel_lookup = look_up_channel_later(self.ledger.clone(), self.channel);
                self.handle(Input::Channel(channel?));
            }
            () = sleep_until(tick) => self.handle(Input::Tick),
        }
        Ok(None)
    }

    fn start_write(&mut self) {
        if self.current_write.is_some() {
            return;
        }
        let Some((ticket, counter)) = self.next_write.take() else { return };
        let mut batch = progress(&self.channel, &counter);
        put_released(&mut batch, &self.channel, self.buyer.released());
        let write = self.bill.write_counter(batch, counter);
        self.current_write = Some(Box::pin(async move { (ticket, write.await) }));
    }

    fn handle_connection_event(&mut self, event: ConnectionEvent) -> Option<BuyerSessionEvent> {
        match event {
            ConnectionEvent::Due => {
                let dial = self.dial.clone();
                let listing = self.seller.listing.clone();
                self.connection = ConnectionState::Connecting(Box::pin(connect(dial, listing)));
                None
            }
            ConnectionEvent::Established(connection) => {
                let exporter = connection.exporter;
                self.connection = ConnectionState::Connected(Box::new(connection));
                self.handle(Input::Up { exporter });
                None
            }
            ConnectionEvent::Failed(cause) => {
                let pause = jittered(self.redial.next_pause());
                self.connection = ConnectionState::Disconnected(Some(Instant::now() + pause));
                Some(BuyerSessionEvent::Apart { cause, pause })
            }
            ConnectionEvent::Frame(frame) => {
                self.redial.reset();
                self.handle(Input::Frame(frame));
                None
            }
            ConnectionEvent::Malformed => {
                self.handle(Input::Malformed);
                None
            }
            ConnectionEvent::Lost(cause) => {
                self.connection = ConnectionState::Disconnected(None);
                self.handle(Input::Down);
                let ConnectionState::Disconnected(Some(next)) = &self.connection else {
                    return None;
                };
                let pause = next.saturating_duration_since(Instant::now());
                Some(BuyerSessionEvent::Apart { cause, pause })
            }
        }
    }

    /// Passes an input to the state machine, and processes the outputs.
    fn handle(&mut self, input: Input) {
        self.bill.handle_input(&input);
        let mut out = Out::default();
        self.buyer.handle(clock::steady(), input, &mut out);
        let Out { write, frames, looks, events, close, redial } = out;
        self.next_write = write.or(self.next_write.take());
        events.iter().for_each(|event| self.bill.handle_event(event));
        self.events.extend(events);
        if let ConnectionState::Connected(connection) = &self.connection {
            for frame in frames {
                // The deadlines of the state machine detect a seller that does not read.
                let _ = connection.sender.send([Bytes::from(frame.to_bytes())]);
            }
        }
        for body in looks {
            let Some(sequence) = self.buyer.sequence_of(body) else { continue };
            let ledger = self.ledger.clone();
            let dial = self.dial.clone();
            let seller = self.seller.clone();
            let lookup =
                async move { (body, seller.look_up_batch(&*ledger, &*dial, sequence, body).await) };
            self.batch_lookups.push(Box::pin(lookup));
        }
        if let Some(after) = redial {
            let pause = jittered(Duration::from_millis(after.as_millis()));
            self.connection = ConnectionState::Disconnected(Some(Instant::now() + pause));
        }
        if close.is_some() && matches!(self.connection, ConnectionState::Connected(_)) {
            let disconnected = ConnectionState::Disconnected(None);
            let connection = std::mem::replace(&mut self.connection, disconnected);
            if let ConnectionState::Connected(connection) = connection {
                tokio::spawn(connection.close());
            }
            self.handle(Input::Down);
        }
    }
}

/// Event of the connection to the seller.
enum ConnectionEvent {
    /// The pause before the next attempt is over.
    Due,
    Established(Connection),
    Failed(String),
    Frame(ToBuyer),
    Malformed,
    Lost(String),
}

impl ConnectionState {
    async fn next(&mut self) -> ConnectionEvent {
        match self {
            Self::Disconnected(Some(next)) => {
                sleep_until(*next).await;
                ConnectionEvent::Due
            }
            Self::Disconnected(None) => pending().await,
            Self::Connecting(attempt) => match attempt.await {
                Ok(connection) => ConnectionEvent::Established(connection),
                Err(cause) => ConnectionEvent::Failed(cause),
            },
            Self::Connected(connection) => match connection.receiver.next().await {
                Ok(Some(frame)) => ConnectionEvent::Frame(frame),
                Ok(None) => ConnectionEvent::Lost("the seller closed the session".to_owned()),
                Err(LinkError::Frame(_) | LinkError::Malformed(_)) => ConnectionEvent::Malformed,
                Err(error) => ConnectionEvent::Lost(error.to_string()),
            },
        }
    }
}

async fn connect(dial: Arc<dyn Dial>, listing: Listing) -> Result<Connection, String> {
    let quic = dial::connect(&*dial, &listing).await.map_err(|error| error.to_string())?;
    let (sender, receiver) = quic.open_bi().await.map_err(|error| error.to_string())?;
    let mut exporter = Exporter::default();
    quic.export_keying_material(&mut exporter, EXPORTER_LABEL, &[])
        .map_err(|_| "TLS exports no keying material".to_owned())?;
    let (sender, writer) = Sender::start(sender);
    Ok(Connection { quic, exporter, receiver: Receiver::new(receiver), sender, writer })
}

/// Looks up the channel after [`CHANNEL_LOOKUP_INTERVAL`].
fn look_up_channel_later(
    ledger: Arc<dyn Ledger>,
    id: BodyId,
) -> BoxFuture<Result<Option<Box<Channel>>, LedgerError>> {
    Box::pin(async move {
        sleep(CHANNEL_LOOKUP_INTERVAL).await;
        let found = retry_transient(|| ledger.channel(id)).await?;
        Ok(found.map(|found| Box::new(found.channel)))
    })
}

/// Waits for the write in flight, or forever without one.
async fn await_write<T>(write: &mut Option<BoxFuture<T>>) -> T {
    match write {
        Some(write) => write.await,
        None => pending().await,
    }
}

/// Returns a random duration between half of `pause` and `pause`, so that disconnected buyers do
/// not reconnect at the same time.
fn jittered(pause: Duration) -> Duration {
    // Each `RandomState` has other keys, which is random enough for this purpose.
    let random = RandomState::new().build_hasher().finish() % 1_024;
    let half = pause / 2;
    half + half.mul_f64(f64::from(u16::try_from(random).unwrap_or(0)) / 1_023.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_is_between_half_and_all_of_the_pause() {
        let pause = Duration::from_secs(8);
        let pauses: Vec<_> = (0..64).map(|_| jittered(pause)).collect();
        assert!(pauses.iter().all(|jittered| (pause / 2..=pause).contains(jittered)));
        assert!(pauses.windows(2).any(|pair| pair[0] != pair[1]), "they differ");
        assert_eq!(jittered(Duration::ZERO), Duration::ZERO);
    }
}
