//! Session of one reader or owner at a gateway.
//!
//! Invariant: each chunk is sent after an access check with a view of the ledger that is at most
//! 2 s old, and that was read after the chunk was sealed. So a reader gets no reading that arrived
//! after the end of its Grant.

use std::time::Duration;

use tokio::{
    sync::mpsc,
    time::{Instant, timeout, timeout_at},
};

use super::{
    AccessService, ChunkQuery, Denial, LedgerView, PrivateStream, Query, ReceiptLog, Response,
    SignedRequest, permit::Permit,
};
use crate::store::StoreError;

/// Maximum age of a view. A session reads the ledger again after this time.
const VIEW_AGE_MAX: Duration = Duration::from_secs(2);

/// Timeout for a view.
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum time for which a client may read nothing. The session ends afterwards.
pub(super) const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// Session of a request with a valid signature.
pub(super) struct Session<'a> {
    service: &'a AccessService,
    signed: &'a SignedRequest,
    out: &'a mpsc::Sender<Response>,
    view: LedgerView,
    /// Time at which `view` becomes too old.
    expiry: Instant,
}

/// Readings that a session sends.
struct Selection<'a> {
    query: &'a ChunkQuery,
    /// The stream that the reader may read.
    stream: PrivateStream,
    /// The stream whose chunks contain the readings: the same stream, or that of the fleet.
    source: PrivateStream,
}

impl<'a> Session<'a> {
    /// Reads the view for a request.
    pub(super) async fn open(
        service: &'a AccessService,
        signed: &'a SignedRequest,
        out: &'a mpsc::Sender<Response>,
    ) -> Result<Self, Denial> {
        let view = timeout(VIEW_TIMEOUT, service.host.view(&signed.request)).await;
        let view = view.map_err(|_| Denial::Stale)?.map_err(|error| {
            tracing::warn!(%error, "cannot check a reader against the ledger");
            Denial::Stale
        })?;
        Ok(Self { service, signed, out, view, expiry: Instant::now() + VIEW_AGE_MAX })
    }

    /// Sends the requested data. The error ends the session.
    pub(super) async fn run(mut self) -> Result<(), Denial> {
        match &self.signed.request.query {
            Query::Chunks(query) => self.send_chunks(query).await,
            Query::Receipts => self.send_receipts().await,
        }
    }

    async fn send_chunks(&mut self, query: &ChunkQuery) -> Result<(), Denial> {
        let (store, fleet) = (&self.service.store, PrivateStream::fleet());
        let stream = self.permit(query)?.stream().clone();
        let source = if store.length(&stream).await? > 0 { stream.clone() } else { fleet.clone() };
        let length = store.length(&source).await?;
        // An exporter can start before the first fleet chunk.
        if length == 0 && stream != fleet {
            return Err(Denial::NoStream);
        }
        self.send(Response::Accepted { gateway: self.service.account }).await?;
        if source == fleet && query.next > length {
            return Err(Denial::NoChunk);
        }
        let mut finished = store.follow(&source);
        let selection = Selection { query, stream, source };
        let mut next = self.send_readable(&selection, query.next).await?;
        self.send(Response::UpToDate { next }).await?;
        if !query.follow {
            return Ok(());
        }
        loop {
            // A timeout only repeats the access check.
            let _ = timeout_at(self.expiry, finished.changed()).await;
            next = self.send_readable(&selection, next).await?;
        }
    }

    /// Sends the readable chunks from `next` on. Returns the sequence after them.
    async fn send_readable(
        &mut self,
        selection: &Selection<'_>,
        mut next: u64,
    ) -> Result<u64, Denial> {
        let (store, Selection { stream, source, .. }) = (&self.service.store, selection);
        let end = store.length(source).await?;
        self.refresh().await?;
        loop {
            let permit = self.check(selection).await?;
            let (after, frames): (_, Vec<_>) = if stream == source {
                let chunks = store.release(permit, next..end).await?;
                let after = chunks.last().map(|last| last.batch.chunk + 1);
                (after, chunks.into_iter().map(|one| Response::Chunk(Box::new(one))).collect())
            } else {
                let excerpts = store.release_excerpts(permit, next..end).await?;
                let after = excerpts.last().map(|last| last.batch.chunk + 1);
                (after, excerpts.into_iter().map(|one| Response::Excerpt(Box::new(one))).collect())
            };
            for frame in frames {
                // A slow reader can take longer for one release than its Grant lasts.
                self.check(selection).await?;
                self.send(frame).await?;
            }
            next = match after {
                Some(after) => after,
                None => {
                    let first = store.next_kept(source, next).await?;
                    if first == next {
                        return Ok(next);
                    }
                    self.send(Response::Pruned { first }).await?;
                    first
                }
            };
        }
    }

    async fn check(&mut self, selection: &Selection<'_>) -> Result<Permit, Denial> {
        if Instant::now() >= self.expiry {
            self.refresh().await?;
        }
        let permit = self.permit(selection.query)?;
        // A Grant for all devices of an owner holds again if the owner buys the device back.
        if *permit.stream() == selection.stream { Ok(permit) } else { Err(Denial::Void) }
    }

    fn permit(&self, query: &ChunkQuery) -> Result<Permit, Denial> {
        self.view.permit(self.signed, query, self.service.account, self.service.host.now())
    }

    async fn refresh(&mut self) -> Result<(), Denial> {
        *self = Self::open(self.service, self.signed, self.out).await?;
        Ok(())
    }

    /// Sends the log of the requesting account, so an earlier owner still gets its own receipts.
    async fn send_receipts(&self) -> Result<(), Denial> {
        self.view.authenticate(self.signed, self.service.host.now())?;
        let (store, request) = (&self.service.store, &self.signed.request);
        let log = ReceiptLog { device: request.device, owner: request.account };
        let extent = store.extent(log).await?;
        let is_owner = self.view.device.as_ref().is_some_and(|device| device.owner == log.owner);
        if extent.length == 0 && !is_owner {
            return Err(Denial::NotOwner);
        }
        self.send(Response::Accepted { gateway: self.service.account }).await?;
        let mut next = 0;
        while next < extent.length {
            let (page, end) = store.page(log, extent, next).await?;
            self.send(Response::Receipts(page)).await?;
            next = end;
        }
        self.send(Response::UpToDate { next }).await
    }

    async fn send(&self, response: Response) -> Result<(), Denial> {
        self.out.send_timeout(response, SEND_TIMEOUT).await.map_err(|_| Denial::Busy)
    }
}

impl From<StoreError> for Denial {
    /// Logs the cause, which the client does not learn.
    fn from(error: StoreError) -> Self {
        tracing::error!(%error, "cannot serve a reader");
        Self::Storage
    }
}
