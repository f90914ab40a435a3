//! Series of private streams: runs the queries of readers with a query token.
//!
//! ```text
//! source    the streams that a token opens
//! view      the readings of one stream in a range; kept for one query
//! merge     orders the blocks of segments
//! outline   the segments that only the memory has; kept between queries
//! index     the segments in the private store
//! segment   consecutive chunks, with their times
//! pack      the values of a segment
//! catalog   tags and fields of some readings
//! scanner   decodes chunks, within the time of the query
//! ```
//!
//! The [live readings](crate::live) use all of these but `source`.
//!
//! Invariant: the result of a query, and also its error, leaves only after the ledger has allowed
//! each read again, and the access receipts are on disk.

mod catalog;
mod index;
mod merge;
mod outline;
mod pack;
mod scanner;
mod segment;
mod source;
mod view;

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use tokio::{
    sync::{Semaphore, watch},
    task::spawn_blocking,
    time::timeout,
};
use weft_sealed::{
    access::{AccessService, Denial, QueryToken, TokenQuery, TokenSession},
    store::StoreError,
};
use weft_series::SeriesError;

pub use self::scanner::FinalBatch;
pub(crate) use self::{
    catalog::NAME_BYTES,
    index::{index_all, maintain_index},
    outline::Outlines,
    scanner::{Found, Scanner, Scope},
    segment::Segment,
    source::PrivateSource,
    view::{LastView, StreamView, clip, erased_spans},
};
use super::ChunkStore;
use crate::{device::DeviceDirectory, hosted::HostedReader};

/// Number of queries that run at the same time. Further ones wait.
const QUERIES_MAX: usize = 2;

/// Longest time that a query reads, and that it waits for its turn.
const QUERY_TIME_MAX: Duration = Duration::from_secs(20);

/// Maximum size of the rows of one stream in a query, and of its tags and fields, in bytes.
pub(crate) const MEMORY_BYTES_MAX: usize = 64 << 20;

/// Failure of a query.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QueryError {
    #[error(
        "authentication failed: the query token is missing, mistyped, replaced, of another \
         gateway or of an earlier key; get one with `weft grant token --private`. Public streams \
         are at the node"
    )]
    Token,
    #[error("{0}; see `weft grant list`, or ask the owner")]
    Refused(Denial),
    #[error("the token does not open the stream {0:?}; get one with `weft grant token --private`")]
    NotOpened(String),
    #[error("{0}; retry later")]
    Temporary(Denial),
    #[error("this gateway serves no private streams, or is starting or stopping")]
    NoService,
    #[error("{0}; retry later")]
    Queue(String),
    #[error("the gateway runs too many queries; retry later")]
    Busy,
    #[error(
        "timeout: the query has read for {} s; select a shorter range or fewer streams. The first \
         query of a stream reads all its history, and a repeat continues that work",
        QUERY_TIME_MAX.as_secs()
    )]
    Timeout,
    #[error("the query needs more than {} MiB for {}", MEMORY_BYTES_MAX >> 20, .0)]
    TooLarge(&'static str),
    #[error(transparent)]
    Series(#[from] SeriesError),
}

/// The queries of all readers.
pub(crate) struct PrivateSeries {
    chunks: Arc<ChunkStore>,
    devices: Arc<DeviceDirectory>,
    stop: watch::Receiver<bool>,
    turns: Arc<Semaphore>,
    outlines: Arc<Outlines>,
}

impl PrivateSeries {
    pub(crate) fn new(
        chunks: Arc<ChunkStore>,
        devices: Arc<DeviceDirectory>,
        stop: watch::Receiver<bool>,
    ) -> Self {
        let turns = Arc::new(Semaphore::new(QUERIES_MAX));
        Self { chunks, devices, stop, turns, outlines: Arc::new(Outlines::new()) }
    }

    /// Checks a token against the ledger.
    pub(crate) async fn open(&self, token: Option<String>) -> Result<TokenSession, QueryError> {
        let token = token.as_deref().and_then(QueryToken::parse).ok_or(QueryError::Token)?;
        Ok(TokenSession::open(self.service()?, token).await?)
    }

    /// Checks the Grant of a reader against the ledger.
    pub(crate) async fn open_for(&self, reader: HostedReader) -> Result<TokenSession, QueryError> {
        let HostedReader { account, device, grant, streams } = reader;
        let query = TokenQuery::new(Some(grant), streams);
        Ok(TokenSession::open_authenticated(self.service()?, account, device, query).await?)
    }

    fn service(&self) -> Result<Arc<AccessService>, QueryError> {
        self.chunks.service.get().and_then(Weak::upgrade).ok_or(QueryError::NoService)
    }

    /// Runs `read` on the streams that the session opens, on a thread that may block.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        session: TokenSession,
        read: impl FnOnce(&PrivateSource) -> T + Send + 'static,
    ) -> Result<T, QueryError> {
        let turn = timeout(QUERY_TIME_MAX, self.turns.clone().acquire_owned()).await;
        let Ok(Ok(turn)) = turn else { return Err(QueryError::Busy) };
        let scanner = Scanner::new(session.store().clone(), self.stop.clone());
        let devices = self.devices.clone();
        let outlines = self.outlines.clone();
        let task = spawn_blocking(move || {
            let _turn = turn;
            let source = PrivateSource::new(session, scanner, devices, outlines);
            (read(&source), source.into_session())
        });
        let (result, session) = task.await.map_err(|_| QueryError::NoService)?;
        session.finish().await?;
        Ok(result)
    }
}

impl From<Denial> for QueryError {
    fn from(denial: Denial) -> Self {
        match denial {
            Denial::BadSignature => Self::Token,
            _ if denial.is_transient() => Self::Temporary(denial),
            _ => Self::Refused(denial),
        }
    }
}

impl From<StoreError> for QueryError {
    fn from(error: StoreError) -> Self {
        Denial::from(error).into()
    }
}
