//! Router: finds the seller service for a buyer, among those that share one socket.
//!
//! The QUIC connection of a buyer answers periods and inquiries, and then carries one session.

use std::{any::Any, collections::HashMap, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use quinn::{Connection, SendStream, VarInt};
use tokio::{sync::Semaphore, time::timeout};
use weft_core::{codec::Encode as _, digest::BodyId};
use weft_market::{
    frame::{Code, Inquiry, PeriodRequest, Refusal, ToBuyer, ToSeller},
    hello::{EXPORTER_LABEL, Exporter},
    seller::RETRY,
};
use weft_sealed::link::{EitherFrame, LinkError, Receiver};

use super::port::{Inbound, Outbound, SellerPort, SellerSession};
use crate::ledger::Ledger;

/// Maximum number of channel lookups in flight.
const LOOKUPS_MAX: usize = 32;

/// Timeout for the stream that the buyer opens.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the requests for periods, the first frame of the session and its service.
const ROUTE_TIMEOUT: Duration = Duration::from_secs(20);

/// Timeout for a frame that the buyer does not read.
const WRITE_TIMEOUT: Duration = Duration::from_secs(600);

/// Timeout for the last frames of a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of requests for periods and of inquiries per connection.
const PERIODS_MAX: u64 = 16;

/// Send window of QUIC, in bytes. Further chunks are not read from the store yet.
const SEND_BYTES: u64 = 512 * 1024;

/// QUIC error code of a regular close.
const CLOSED: VarInt = VarInt::from_u32(0);

/// The services at one socket, by offer.
pub(crate) struct SellerRouter {
    ports: Mutex<HashMap<BodyId, SellerPort>>,
    /// Tells the offer of a channel. `None` for a socket with one service, which gets all buyers.
    ledger: Option<Arc<dyn Ledger>>,
    lookups: Semaphore,
}

impl SellerRouter {
    /// A router for one service.
    pub(crate) fn for_one() -> Self {
        Self { ports: Mutex::default(), ledger: None, lookups: Semaphore::new(LOOKUPS_MAX) }
    }

    /// A router for services that start and stop at any time.
    pub(crate) fn for_many(ledger: Arc<dyn Ledger>) -> Self {
        Self { ledger: Some(ledger), ..Self::for_one() }
    }

    /// Adds a service, and forgets those that have stopped.
    pub(crate) fn add(&self, port: SellerPort) {
        let mut ports = self.ports();
        ports.retain(|_, port| !port.is_closed());
        ports.insert(port.offer(), port);
    }

    /// The running service of an offer.
    pub(crate) fn find(&self, offer: &BodyId) -> Option<SellerPort> {
        self.ports().get(offer).filter(|port| !port.is_closed()).cloned()
    }

    /// The service for a session about `offer`. A refusal is temporary: it may be starting.
    fn route_offer(&self, offer: &BodyId) -> Result<SellerPort, Refusal> {
        let only = || self.ports().values().next().filter(|_| self.ledger.is_none()).cloned();
        self.find(offer).or_else(only).ok_or(Refusal::until(Code::NoSuchOffer, 0, RETRY))
    }

    /// The service for a session in which `channel` pays.
    async fn route_channel(&self, channel: BodyId) -> Result<SellerPort, Refusal> {
        let Some(ledger) = &self.ledger else { return self.route_offer(&BodyId::ZERO) };
        let _permit = self.lookups.acquire().await;
        match ledger.channel(channel).await {
            Ok(Some(found)) => self.route_offer(&found.channel.terms.offer),
            Ok(None) | Err(_) => Err(Refusal::until(Code::NoSuchChannel, 0, RETRY)),
        }
    }

    fn ports(&self) -> MutexGuard<'_, HashMap<BodyId, SellerPort>> {
        self.ports.lock()
    }
}

impl SellerRouter {
    /// Serves a connection of [`ALPN`](weft_market::ALPN), and drops `guard` at its end.
    pub(crate) async fn serve(&self, quic: Connection, guard: Box<dyn Any + Send>) {
        quic.set_send_window(SEND_BYTES);
        quic.set_max_concurrent_bi_streams(VarInt::from_u32(1));
        let mut exporter = Exporter::default();
        let exported = quic.export_keying_material(&mut exporter, EXPORTER_LABEL, &[]);
        let opened = timeout(OPEN_TIMEOUT, quic.accept_bi()).await;
        let (Ok(()), Ok(Ok((mut sender, receiver)))) = (exported, opened) else {
            return quic.close(CLOSED, b"no stream was opened");
        };
        let mut receiver = Receiver::new(receiver);
        let routed = timeout(ROUTE_TIMEOUT, self.route(&mut sender, &mut receiver)).await;
        let session = match routed.unwrap_or(Err(Refusal::new(Code::Silent, 0))) {
            Ok((port, first)) => match port.open(exporter).await {
                Ok(session) => Ok((session, first)),
                Err(_) => Err(Refusal::new(Code::Stopping, 0)),
            },
            Err(refusal) => Err(refusal),
        };
        match session {
            Ok((SellerSession { inbound, outbound, .. }, first)) => {
                let writer = tokio::spawn(write(quic.clone(), sender, outbound));
                read(first, receiver, &inbound).await;
                // After the end of the buyer's half, the writer may still send the reason.
                quic.closed().await;
                writer.abort();
            }
            Err(refusal) => {
                let frame = ToBuyer::Error(refusal).to_bytes();
                let _ = timeout(CLOSE_TIMEOUT, sender.write_all(&frame)).await;
                close(&quic, sender).await;
            }
        }
        drop(guard);
    }

    /// Returns the service of the session, with the first frame.
    async fn route(
        &self,
        sender: &mut SendStream,
        receiver: &mut Receiver,
    ) -> Result<(SellerPort, ToSeller), Refusal> {
        let stopping = Refusal::new(Code::Stopping, 0);
        for _ in 0..PERIODS_MAX {
            let frame =
                receiver.next::<EitherFrame<PeriodRequest, EitherFrame<Inquiry, _>>>().await;
            let frame = match frame.ok().flatten().ok_or(Refusal::new(Code::Malformed, 0))? {
                EitherFrame::First(request) => {
                    let port = self.find(&request.offer);
                    let port = port.ok_or(Refusal::until(Code::NoSuchOffer, 0, RETRY))?;
                    let quote = port.quote(request).await.map_err(|_| stopping)?;
                    sender.write_all(&quote.to_bytes()).await.map_err(|_| stopping)?;
                    continue;
                }
                EitherFrame::Second(EitherFrame::First(inquiry)) => {
                    let port = self.find(&inquiry.offer());
                    let port = port.ok_or(Refusal::until(Code::NoSuchOffer, 0, RETRY))?;
                    let answer = port.answer(inquiry).await;
                    let answer = answer.ok_or(Refusal::until(Code::Busy, 0, RETRY))?;
                    sender.write_all(&answer.to_bytes()).await.map_err(|_| stopping)?;
                    continue;
                }
                EitherFrame::Second(EitherFrame::Second(frame)) => frame,
            };
            let port = match &frame {
                ToSeller::Ask(ask) => self.route_offer(&ask.offer)?,
                ToSeller::Hello(hello) => self.route_channel(hello.channel).await?,
                _ => return Err(Refusal::new(Code::OutOfOrder, 0)),
            };
            return Ok((port, frame));
        }
        Err(Refusal::until(Code::Busy, PERIODS_MAX, RETRY))
    }
}

async fn read(first: ToSeller, mut receiver: Receiver, inbound: &Inbound) {
    let mut frame = first;
    while inbound.send(Some(frame)).await {
        frame = match receiver.next().await {
            Ok(Some(frame)) => frame,
            Err(LinkError::Frame(_) | LinkError::Malformed(_)) => {
                inbound.send(None).await;
                return;
            }
            Ok(None) | Err(LinkError::Lost(_) | LinkError::Ended) => return,
        };
    }
}

async fn write(quic: Connection, mut stream: SendStream, mut outbound: Outbound) {
    while let Some(mut parts) = outbound.next().await {
        if !matches!(timeout(WRITE_TIMEOUT, stream.write_all_chunks(&mut parts)).await, Ok(Ok(())))
        {
            break;
        }
    }
    close(&quic, stream).await;
}

async fn close(quic: &Connection, mut stream: SendStream) {
    let _ = stream.finish();
    let _ = timeout(CLOSE_TIMEOUT, stream.stopped()).await;
    quic.close(CLOSED, b"done");
}
