//! Session of one reader or owner at a gateway.
//!
//! Invariant: each chunk is sent after an access check with a view of the ledger that is at most
//! 2 s old, and that was read after the chunk was sealed. So a reader gets no reading that arrived
//! after the end of its Grant.

use std::{ops::Range, time::Duration};

use tokio::{
    sync::mpsc,
    time::{Instant, timeout_at},
};
use weft_core::time::Time;

use super::{
    AccessService, ChunkQuery, Denial, LedgerView, PrivateStream, Query, ReceiptLog, Response,
    SignedRequest, TokenQuery, permit::Permit, response::SPANS_MAX, store::ReaderKind,
    token::Claims,
};
use crate::store::StoreError;

/// Maximum age of a view. A session reads the ledger again after this time.
const VIEW_AGE_MAX: Duration = Duration::from_secs(2);

/// Number of idle sessions that read the ledger within that time. Further ones wait longer.
const IDLE_CHECKS_MAX: usize = 32;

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
    kind: ReaderKind,
    /// The erased spans that the reader knows.
    erased: Vec<Range<Time>>,
}

impl<'a> Session<'a> {
    /// Reads the view for a request.
    pub(super) async fn open(
        service: &'a AccessService,
        signed: &'a SignedRequest,
        out: &'a mpsc::Sender<Response>,
    ) -> Result<Self, Denial> {
        service.host.admit(signed)?;
        let view = service.view(&signed.request).await?;
        Ok(Self { service, signed, out, view, expiry: Instant::now() + VIEW_AGE_MAX })
    }

    /// Sends the requested data. The error ends the session.
    pub(super) async fn run(mut self) -> Result<(), Denial> {
        match &self.signed.request.query {
            Query::Chunks(query) => self.send_chunks(query, ReaderKind::Whole).await,
            Query::Readings(query) => self.send_chunks(query, ReaderKind::Remaining).await,
            Query::Copy(query) => self.send_chunks(query, ReaderKind::Copy).await,
            Query::Signed(query) => self.send_chunks(query, ReaderKind::Signed).await,
            Query::Receipts => self.send_receipts().await,
            Query::Token(query) => self.send_token(query).await,
        }
    }

    async fn send_chunks(&mut self, query: &ChunkQuery, kind: ReaderKind) -> Result<(), Denial> {
        let store = &self.service.store;
        let fleet = PrivateStream::fleet();
        let stream = self.permit(query)?.stream().clone();
        let source = store.source_of(&stream).await?;
        let length = store.length(&source).await?;
        // An exporter can start before the first fleet chunk.
        if length == 0 && stream != fleet {
            return Err(Denial::NoStream);
        }
        self.send(Response::Accepted { gateway: self.service.account }).await?;
        if source == fleet && query.next > length {
            return Err(Denial::NoChunk);
        }
        let mut finished = match kind {
            ReaderKind::Whole | ReaderKind::Remaining | ReaderKind::Signed => store.follow(&source),
            ReaderKind::Copy => store.follow_for_copy(&source),
        };
        let mut selection = Selection { query, kind, stream, source, erased: Vec::new() };
        let mut next = self.send_readable(&mut selection, query.next).await?;
        self.send(Response::UpToDate { next }).await?;
        if !query.follow {
            return Ok(());
        }
        loop {
            // A timeout only repeats the access check, which precedes each release anyway.
            let further =
                u32::try_from(self.service.session_count() / IDLE_CHECKS_MAX).unwrap_or(0);
            let _ = timeout_at(self.expiry + VIEW_AGE_MAX * further, finished.changed()).await;
            next = self.send_readable(&mut selection, next).await?;
        }
    }

    /// Sends the readable chunks from `next` on. Returns the sequence after them.
    async fn send_readable(
        &mut self,
        selection: &mut Selection<'_>,
        mut next: u64,
    ) -> Result<u64, Denial> {
        let store = &self.service.store;
        let end = store.length(&selection.source).await?;
        self.refresh().await?;
        loop {
            let permit = self.check(selection).await?;
            let mut release =
                store.release(permit, &selection.source, next..end, selection.kind).await?;
            release.erased.truncate(SPANS_MAX);
            if selection.kind.knows_cuts() && selection.erased != release.erased {
                self.send(Response::Erased(release.erased.clone())).await?;
                selection.erased = release.erased;
            }
            for frame in release.frames {
                // A slow reader can take longer for one release than its Grant lasts.
                self.check(selection).await?;
                self.send(frame).await?;
            }
            if release.next == next {
                return Ok(next);
            }
            next = release.next;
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
        let store = &self.service.store;
        let request = &self.signed.request;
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

    async fn send_token(&self, query: &TokenQuery) -> Result<(), Denial> {
        let store = &self.service.store;
        let account = self.signed.request.account;
        let device = self.view.device.as_ref().ok_or(Denial::NoDevice)?.reference();
        let claims = Claims { account, key: self.signed.key.id(), device, query: query.clone() };
        self.view.check_token(&claims, self.service.host.now())?;
        // Each account can claim a device, which must not get it a token of each gateway.
        if store.streams_of(device, None).await?.is_empty()
            && store.length(&PrivateStream::fleet()).await? == 0
        {
            return Err(Denial::NoStream);
        }
        let group =
            super::TokenGroup { account, device, login: self.service.host.admit(self.signed)? };
        let secret = store.issuing_secret(&group, query.replaces).await?;
        // The login may have ended, with its tokens, before this secret existed.
        if let Err(denial) = self.service.host.admit(self.signed) {
            store.end_tokens(&group).await?;
            return Err(denial);
        }
        let edition = match self.service.host.token_rules() {
            Some(rules) if claims.is_wide() => rules.issue_edition().map_err(|error| {
                tracing::error!(%error, "cannot issue a query token");
                Denial::Storage
            })?,
            _ => 0,
        };
        let secret = self.service.token_key(secret, device.address, edition);
        self.send(Response::Accepted { gateway: self.service.account }).await?;
        self.send(Response::Token(Box::new(claims.seal(&secret)))).await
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
