//! Access client: the side of a reader or owner in a session with a gateway.
//!
//! Invariant: chunks are returned in the order of their sequences, with readings that match their
//! batch. A [`CutChunk`] has no such proof. Only [`ChunkEvent::Pruned`] and [`ChunkEvent::Skipped`]
//! skip chunks.

use std::{ops::Range, time::Duration};

use quinn::{Connection, VarInt};
use tokio::time::timeout;
use weft_core::{
    address::Address,
    codec::Encode as _,
    keys::{KeyError, Sign},
    market::batch::Reading,
    message::PeerAddress,
    time::Time,
};

use super::{
    CutChunk, Denial, Excerpt, Query, QueryToken, ReceiptPage, ReleasedChunk, Request, Response,
};
use crate::{
    dial::Dial,
    frame::{EXPORTER_LABEL, Exporter},
    link::{LinkError, Receiver},
    seal::OpenError,
};

/// Timeout for each response, except for new chunks after the stored ones.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Failure of a session.
#[derive(Debug, thiserror::Error)]
pub enum AccessClientError {
    /// The connection failed, or the gateway does not respond.
    #[error("cannot reach the gateway: {0}")]
    Unreachable(String),
    /// The gateway refused the request, or ended the session.
    #[error(transparent)]
    Denied(#[from] Denial),
    /// The key did not sign.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// A chunk does not match its batch.
    #[error("the gateway sent an invalid chunk: {0}")]
    Chunk(#[from] OpenError),
    /// A frame is invalid, or not allowed in this state.
    #[error("the gateway sent an invalid or unexpected frame")]
    Protocol,
}

/// Part of the response to [`Query::Receipts`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReceiptEvent {
    /// The next receipts.
    Page(ReceiptPage),
    /// The end of the log, with the number of the next receipt.
    End(u64),
}

/// Part of the response to [`Query::Chunks`] or [`Query::Readings`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChunkEvent {
    /// A whole chunk with its readings.
    Chunk(Box<ReleasedChunk>, Vec<Reading>),
    /// The readings of the requested stream in a fleet chunk.
    Excerpt(Box<Excerpt>),
    /// The gateway lacks the chunks up to this sequence: it has deleted old fleet chunks, or has
    /// lost chunks in a restore.
    Pruned(u64),
    /// All stored chunks were sent. Occurs once.
    UpToDate,
    /// All spans in which the owner has erased readings. Occurs before the chunks, and after each
    /// change.
    Erased(Vec<Range<Time>>),
    /// The readings of a chunk whose other readings are erased, or earlier than the Grant allows.
    Cut(Box<CutChunk>),
    /// All readings of the chunks up to this sequence are erased, or earlier than the Grant allows.
    Skipped(u64),
    /// The chunk with this sequence, which comes next, has imported readings. Occurs only for
    /// [`Query::Copy`].
    Imported(u64),
}

/// Accepted session. Dropping the client ends the session.
#[derive(Debug)]
pub struct AccessClient {
    quic: Connection,
    receiver: Receiver,
    gateway: Address,
    /// Sequence of the next chunk.
    next: u64,
    is_up_to_date: bool,
}

impl AccessClient {
    /// Connects to a gateway, and sends `request` with the signature of `key`.
    pub async fn connect(
        dial: &dyn Dial,
        gateway: PeerAddress,
        request: Request,
        key: &dyn Sign,
    ) -> Result<Self, AccessClientError> {
        Self::connect_with(dial, gateway, request, |it, exporter| it.sign(key, exporter)).await
    }

    /// As [`Self::connect`], for a signer that must see the request.
    pub async fn connect_with(
        dial: &dyn Dial,
        gateway: PeerAddress,
        request: Request,
        sign: impl FnOnce(Request, &Exporter) -> Result<super::SignedRequest, KeyError> + Send,
    ) -> Result<Self, AccessClientError> {
        let quic = dial.dial(gateway.id, gateway.address).await;
        let quic = quic.map_err(|error| AccessClientError::Unreachable(error.cause))?;
        let mut exporter = Exporter::default();
        let exported = quic.export_keying_material(&mut exporter, EXPORTER_LABEL, &[]);
        exported.map_err(|_| AccessClientError::Protocol)?;
        let next = match &request.query {
            Query::Chunks(query)
            | Query::Readings(query)
            | Query::Copy(query)
            | Query::Signed(query) => query.next,
            Query::Receipts | Query::Token(_) => 0,
        };
        let frame = sign(request, &exporter)?.to_bytes();
        let (mut sender, receiver) = quic.open_bi().await.map_err(LinkError::from)?;
        sender.write_chunk(frame.into()).await.map_err(LinkError::from)?;
        let mut receiver = Receiver::new(receiver);
        let Response::Accepted { gateway } = receive(&mut receiver, RESPONSE_TIMEOUT).await? else {
            return Err(AccessClientError::Protocol);
        };
        Ok(Self { quic, receiver, gateway, next, is_up_to_date: false })
    }

    /// The account that posts the batches and roots of the gateway.
    pub const fn gateway(&self) -> Address {
        self.gateway
    }

    /// Returns the next chunk of a private stream with its readings. Returns `None` once, after the
    /// stored chunks. Fleet chunks and gaps need [`Self::next_event`].
    pub async fn next_chunk(
        &mut self,
    ) -> Result<Option<(ReleasedChunk, Vec<Reading>)>, AccessClientError> {
        match self.next_event().await? {
            ChunkEvent::Chunk(chunk, readings) => Ok(Some((*chunk, readings))),
            ChunkEvent::UpToDate => Ok(None),
            _ => Err(AccessClientError::Protocol),
        }
    }

    /// Returns the next part of the response. Cancel safe.
    pub async fn next_event(&mut self) -> Result<ChunkEvent, AccessClientError> {
        let limit = if self.is_up_to_date { Duration::MAX } else { RESPONSE_TIMEOUT };
        match receive(&mut self.receiver, limit).await? {
            Response::Chunk(chunk) if chunk.batch.chunk == self.next => {
                let readings = chunk.open()?;
                self.next = self.next.saturating_add(1);
                Ok(ChunkEvent::Chunk(chunk, readings))
            }
            Response::Excerpt(excerpt)
                if excerpt.batch.chunk == self.next
                    && excerpt.readings.iter().all(|one| one.is_in(&excerpt.batch)) =>
            {
                self.next = self.next.saturating_add(excerpt.is_last.into());
                Ok(ChunkEvent::Excerpt(excerpt))
            }
            Response::Pruned { first } if first > self.next => {
                self.next = first;
                Ok(ChunkEvent::Pruned(first))
            }
            Response::Erased(spans) => Ok(ChunkEvent::Erased(spans)),
            Response::Cut(chunk) if chunk.batch.chunk == self.next => {
                self.next = self.next.saturating_add(1);
                Ok(ChunkEvent::Cut(chunk))
            }
            Response::Skipped { next } if next > self.next => {
                self.next = next;
                Ok(ChunkEvent::Skipped(next))
            }
            Response::Imported { chunk } if chunk == self.next => Ok(ChunkEvent::Imported(chunk)),
            Response::UpToDate { next } if next == self.next && !self.is_up_to_date => {
                self.is_up_to_date = true;
                Ok(ChunkEvent::UpToDate)
            }
            _ => Err(AccessClientError::Protocol),
        }
    }

    /// Returns the response to [`Query::Token`].
    pub async fn token(mut self) -> Result<QueryToken, AccessClientError> {
        match receive(&mut self.receiver, RESPONSE_TIMEOUT).await? {
            Response::Token(token) => Ok(*token),
            _ => Err(AccessClientError::Protocol),
        }
    }

    /// Returns the next receipts, for a [`ReceiptAudit`](super::ReceiptAudit).
    pub async fn next_receipts(&mut self) -> Result<ReceiptEvent, AccessClientError> {
        match receive(&mut self.receiver, RESPONSE_TIMEOUT).await? {
            Response::Receipts(page) => Ok(ReceiptEvent::Page(page)),
            Response::UpToDate { next } => Ok(ReceiptEvent::End(next)),
            _ => Err(AccessClientError::Protocol),
        }
    }
}

impl Drop for AccessClient {
    fn drop(&mut self) {
        self.quic.close(VarInt::from_u32(0), b"done");
    }
}

async fn receive(receiver: &mut Receiver, limit: Duration) -> Result<Response, AccessClientError> {
    let late = |_| AccessClientError::Unreachable(format!("no response in {} s", limit.as_secs()));
    match timeout(limit, receiver.next()).await.map_err(late)??.ok_or(LinkError::Ended)? {
        Response::Denied(denial) => Err(denial.into()),
        response => Ok(response),
    }
}

impl AccessClientError {
    /// Whether a new connection may succeed.
    pub const fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable(_) => true,
            Self::Denied(denial) => denial.is_transient(),
            Self::Key(_) | Self::Chunk(_) | Self::Protocol => false,
        }
    }
}

impl From<LinkError> for AccessClientError {
    fn from(error: LinkError) -> Self {
        match error {
            LinkError::Frame(_) | LinkError::Malformed(_) => Self::Protocol,
            LinkError::Lost(_) | LinkError::Ended => Self::Unreachable(error.to_string()),
        }
    }
}
