//! Sealed reader: receives the chunks of one stream in a session with a gateway.

use std::{path::Path, sync::Arc, time::Duration};

use tokio::time::timeout;
use weft_api::NodeClient;
use weft_core::{
    address::{Address, NetworkKind},
    device::AccountRef,
    digest::{BodyId, KeyId, NodeId},
    keys::KeyError,
    message::PeerAddress,
    tx::StreamName,
};
use weft_job::SealedStream;
use weft_keys::{Fault, Key};
use weft_readings::BuyerEndpoint;
use weft_sealed::access::{
    AccessClient, AccessClientError, ChunkEvent, ChunkQuery, Denial, FLEET_DEVICE, Query, Request,
};

use super::{
    Feed, Record,
    history::HistoryGuard,
    locator::{ChunkLocator, end_of_gap},
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    retry::Retry,
};

/// Time after which a reader without a new chunk returns, so that its consumer can close a file.
const IDLE_TIME: Duration = Duration::from_secs(20);

pub(super) struct SealedReader {
    pub(super) feed: Feed,
    dialer: Dialer,
    locator: ChunkLocator,
    session: Option<AccessClient>,
    /// Sequence of the next chunk.
    next: u64,
    /// Whether the consumer has a cursor, so that deleted chunks are a gap.
    has_begun: bool,
    output: Output,
}

/// Opens sessions with the gateway.
struct Dialer {
    socket: Arc<BuyerEndpoint>,
    endpoint: PeerAddress,
    key: Key,
    account: Address,
    device: Address,
    query: ChunkQuery,
}

impl SealedReader {
    pub(super) async fn open(
        node: &NodeClient,
        kind: NetworkKind,
        job: &SealedStream,
        committee: Option<&Path>,
        once: bool,
        output: Output,
    ) -> Result<Self, Failure> {
        let stream = StreamName::parse(&job.stream).map_err(Failure::usage)?;
        let dialer = Dialer {
            socket: BuyerEndpoint::open().await.map_err(Failure::failed)?,
            endpoint: PeerAddress { id: NodeId(job.endpoint), address: job.address },
            key: weft_keys::open(&job.key).map_err(Failure::usage)?,
            account: Address::of(KeyId(job.account)),
            device: Address::of(KeyId(job.device)),
            query: ChunkQuery { grant: job.grant.map(BodyId), stream, next: 0, follow: !once },
        };
        // A request beyond all chunks returns the account, and leaves no receipt.
        let issuer = dialer.connect(u64::MAX).await?.gateway();
        let generation = match dialer.device {
            FLEET_DEVICE => 0,
            device => node.device(&device.text(kind)).await?.generation,
        };
        let stream = &dialer.query.stream;
        let feed = Feed::sealed(issuer, AccountRef { address: dialer.device, generation }, stream);
        let locator = ChunkLocator::new(node, committee, issuer, stream.clone(), output)?;
        Ok(Self { feed, dialer, locator, session: None, next: 0, has_begun: false, output })
    }

    pub(super) fn seek(&mut self, cursor: Option<u64>) {
        self.session = None;
        self.next = cursor.unwrap_or(0);
        self.has_begun = cursor.is_some();
    }

    pub(super) async fn next(
        &mut self,
        guard: &mut HistoryGuard,
    ) -> Result<Option<Vec<Record>>, Failure> {
        let mut retry = Retry::new(self.output);
        loop {
            match self.receive().await {
                Ok(Some(ChunkEvent::Chunk(chunk, _))) => {
                    let record = self.locator.locate(*chunk, guard).await?;
                    self.next += 1;
                    self.has_begun = true;
                    return Ok(Some(vec![record]));
                }
                Ok(Some(ChunkEvent::Pruned(first))) => {
                    let from = self.next;
                    let last = first - 1;
                    self.output.note(&format!(
                        "note: gap: the gateway has deleted the chunks {from} to {last}, or lost \
                         them in a restore"
                    ));
                    self.next = first;
                    if self.has_begun {
                        return Ok(Some(vec![end_of_gap(first)]));
                    }
                }
                Ok(Some(ChunkEvent::UpToDate)) if !self.dialer.query.follow => return Ok(None),
                Ok(Some(ChunkEvent::UpToDate) | None) => return Ok(Some(Vec::new())),
                Ok(Some(_)) => {
                    let cause = format!("{} is part of fleet chunks", self.dialer.query.stream);
                    return Err(
                        Failure::usage(cause).next("omit --private, or use `weft grant read`")
                    );
                }
                // The key has signed before, so its agent or token can return.
                Err(error)
                    if error.is_transient() || matches!(error, AccessClientError::Key(_)) =>
                {
                    self.session = None;
                    retry.wait(Failure::from(error)).await?;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Returns `None` after [`IDLE_TIME`].
    async fn receive(&mut self) -> Result<Option<ChunkEvent>, AccessClientError> {
        let session = match &mut self.session {
            Some(session) => session,
            none => none.insert(self.dialer.connect(self.next).await?),
        };
        timeout(IDLE_TIME, session.next_event()).await.ok().transpose()
    }
}

impl Dialer {
    async fn connect(&self, next: u64) -> Result<AccessClient, AccessClientError> {
        let query = Query::Chunks(ChunkQuery { next, ..self.query.clone() });
        let request = Request { account: self.account, device: self.device, query };
        AccessClient::connect(&*self.socket, self.endpoint, request, &self.key).await
    }
}

impl From<AccessClientError> for Failure {
    fn from(error: AccessClientError) -> Self {
        let (exit, next) = match &error {
            AccessClientError::Key(KeyError::Backend(failure)) => {
                let exit = match failure.fault {
                    Fault::Setup => Exit::Usage,
                    Fault::Unavailable => Exit::Failed,
                    Fault::Refused => Exit::Refused,
                };
                return Self::new(exit, &failure.cause).next(&failure.next);
            }
            AccessClientError::Unreachable(_) => {
                (Exit::Unreachable, "check that the gateway runs, and id and address in --gateway")
            }
            AccessClientError::Denied(Denial::NoChunk) => {
                (Exit::NotFound, "restore the data of the gateway, or give the gateway a new key")
            }
            AccessClientError::Denied(_) => {
                (Exit::Refused, "pass the key of the gateway or owner with --key, or use --grant")
            }
            _ => (Exit::NotProven, "tell the operator of the gateway"),
        };
        Self::new(exit, error).next(next)
    }
}
