//! Follower: reads the stream of one source from its gateway into the trace store.
//!
//! A gateway reports the end of its stored chunks once per session. So a refresh opens a new one.
//!
//! Invariant: a refresh reports [`SourceState::Following`] only if the store has each chunk that
//! was readable when the refresh began.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};
use weft_api::SourceState;
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::BodyId,
    message::PeerAddress,
    time::{Backoff, Time},
};
use weft_keys::{Key, Location};
use weft_readings::BuyerEndpoint;
use weft_registry::{DeviceName, SourceTarget};
use weft_sealed::{
    access::{
        AccessClient, AccessClientError, ChunkEvent, ChunkQuery, Denial, Query, ReleasedChunk,
        Request,
    },
    seal,
};

use super::{
    Context, EpcisError, blocking,
    prover::StreamProver,
    source_status::SourceStatus,
    store::{FinalChunk, Origin, PostedBatch, TraceStore},
};
use crate::upload::delivery_key;

/// Pause after a failed session. It doubles with each failure, and a refresh ends it.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Pause between two requests for a stream without chunks.
const EMPTY_PAUSE: Duration = Duration::from_secs(2);

/// Timeout of a refresh; and the shorter one for a source that was unreachable before.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Interval at which a follower without new chunks stores the time of the contact.
const CONTACT_PERIOD: Duration = Duration::from_secs(600);

/// Running follower. Dropping the follower ends its task.
pub(super) struct Follower {
    pub(super) target: SourceTarget,
    /// Number of the last requested refresh.
    requests: watch::Sender<u64>,
    progress: watch::Receiver<Progress>,
    _task: JoinSet<()>,
}

#[derive(Default)]
struct Progress {
    status: SourceStatus,
    /// Number of the last refresh that `status` answers.
    answered: u64,
}

/// The task of a follower.
struct SourceReader {
    target: SourceTarget,
    prover: StreamProver,
    progress: watch::Sender<Progress>,
}

/// End of a session: the new state and its cause.
struct Interruption(SourceState, String);

impl Follower {
    pub(super) fn start(
        context: Arc<Context>,
        store: Arc<TraceStore>,
        name: &DeviceName,
        target: SourceTarget,
    ) -> Self {
        let SourceTarget { endpoint, device, ref stream, grant, .. } = target;
        let origin = Origin { device, stream: stream.clone(), name: name.to_string() };
        // Chunks begin at 0 again under a new owner, who gives a new Grant, and at a new gateway.
        let grant = grant.unwrap_or(BodyId::ZERO);
        let cursor_id = delivery_key(&[&endpoint.0, &device.to_bytes(), &stream.id().0, &grant.0]);
        let prover = StreamProver { context, store, origin, cursor_id };
        let reader = SourceReader { target: target.clone(), prover, progress: Default::default() };
        let requests = watch::Sender::new(0);
        let progress = reader.progress.subscribe();
        let task = JoinSet::from_iter([reader.run(requests.subscribe())]);
        Self { target, requests, progress, _task: task }
    }

    pub(super) fn status(&self) -> SourceStatus {
        self.progress.borrow().status.clone()
    }

    /// Brings the store up to date, and returns the status afterwards.
    pub(super) async fn refresh(&self) -> SourceStatus {
        self.requests.send_modify(|number| *number += 1);
        let request = *self.requests.borrow();
        let mut progress = self.progress.clone();
        let is_unreachable = self.status().state == SourceState::Unreachable;
        let limit = if is_unreachable { UNREACHABLE_TIMEOUT } else { REFRESH_TIMEOUT };
        let is_late = timeout(limit, progress.wait_for(|it| it.answered >= request)).await.is_err();
        let status = self.status();
        if is_late && matches!(status.state, SourceState::Following | SourceState::Empty) {
            let cause = Some(format!("no complete answer within {} s", limit.as_secs()));
            return SourceStatus { state: SourceState::Connecting, cause, ..status };
        }
        status
    }
}

impl SourceReader {
    async fn run(self, requests: watch::Receiver<u64>) {
        let cause = tokio::select! {
            cause = self.follow(requests) => cause,
            cause = self.prover.retry_proofs() => cause,
        };
        let cause = format!("{cause}; tell the operator of the source, then restart this gateway");
        self.report(SourceState::Stopped, Some(cause), u64::MAX);
    }

    /// Opens one session after the other. Returns the cause for which the source stops.
    async fn follow(&self, mut requests: watch::Receiver<u64>) -> String {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            let request = *requests.borrow_and_update();
            let Err(Interruption(state, cause)) = self.read(request, &mut requests).await else {
                continue;
            };
            if self.progress.borrow().status.state != state {
                backoff.reset();
            }
            let pause = match state {
                SourceState::Stopped => return cause,
                SourceState::Empty => EMPTY_PAUSE,
                _ => backoff.next_pause(),
            };
            self.report(state, Some(cause), request);
            // A timeout begins the next session, too.
            let _ = timeout(pause, requests.changed()).await;
        }
    }

    /// Answers the refresh `request` in a new session, and follows until the next refresh.
    async fn read(
        &self,
        request: u64,
        requests: &mut watch::Receiver<u64>,
    ) -> Result<(), Interruption> {
        let cursor = self.prover.cursor().await?;
        self.touch(cursor.contact);
        let (mut client, mut gap_end) = self.resume(cursor.next_chunk).await?;
        let mut is_up_to_date = false;
        loop {
            let event = tokio::select! {
                event = client.next_event() => Some(event),
                Ok(()) = requests.changed(), if is_up_to_date => None,
                () = sleep(CONTACT_PERIOD) => {
                    self.prover.note_contact().await?;
                    continue;
                }
            };
            // QUIC ends a silent connection within seconds.
            self.touch(self.prover.context.now());
            let event = event.transpose()?;
            // Only the next frame shows whether the gap is one of this stream, or one of a fleet.
            if matches!(event, Some(ChunkEvent::Chunk(..) | ChunkEvent::UpToDate))
                && let Some(next) = gap_end.take()
            {
                self.prover.skip(next).await?;
            }
            match event {
                None => return Ok(()),
                Some(ChunkEvent::Pruned(next)) => gap_end = Some(next),
                Some(ChunkEvent::Chunk(chunk, _)) => self.store(client.gateway(), *chunk).await?,
                Some(ChunkEvent::UpToDate) => {
                    is_up_to_date = true;
                    self.report(SourceState::Following, None, request);
                    let age = self.prover.context.now().since(cursor.contact);
                    if Duration::from_millis(age.as_millis()) > CONTACT_PERIOD {
                        self.prover.note_contact().await?;
                    }
                }
                // A gateway offers its fleet chunks in place of a missing stream.
                Some(_) => return Err(Interruption::no_stream(cursor.next_chunk)),
            }
        }
    }

    /// Opens a session after the `received` chunks, or at chunk 0 if the source lacks the last one
    /// without a gap in its place. Also returns the end of such a gap.
    async fn resume(&self, received: u64) -> Result<(AccessClient, Option<u64>), Interruption> {
        if let Some(last) = received.checked_sub(1) {
            let mut client = self.connect(last, received).await?;
            let body = match client.next_event().await? {
                ChunkEvent::Chunk(chunk, _) => Some(chunk.body),
                ChunkEvent::UpToDate => None,
                ChunkEvent::Pruned(next) => return Ok((client, Some(next))),
                _ => return Err(Interruption::no_stream(received)),
            };
            if self.prover.can_resume(body).await? {
                return Ok((client, None));
            }
            let cause = "the source has lost chunks; reading its stream again".to_owned();
            let answered = self.progress.borrow().answered;
            self.report(SourceState::Connecting, Some(cause), answered);
        }
        Ok((self.connect(0, received).await?, None))
    }

    /// Tries the address that the site knows for the source, and then the stored one.
    async fn connect(&self, next: u64, received: u64) -> Result<AccessClient, Interruption> {
        let stored = &self.target.host;
        let find = self.prover.context.find_endpoint.as_ref();
        if let Some(host) = find.and_then(|find| find(self.target.endpoint))
            && host != *stored
        {
            match self.connect_at(&host, next, received).await {
                Err(Interruption(SourceState::Unreachable, _)) => {}
                answered => return answered,
            }
        }
        self.connect_at(stored, next, received).await
    }

    async fn connect_at(
        &self,
        host: &str,
        next: u64,
        received: u64,
    ) -> Result<AccessClient, Interruption> {
        let SourceTarget { endpoint, device, ref stream, grant, account, .. } = self.target;
        let unreachable = |cause| Interruption(SourceState::Unreachable, cause);
        let key = self.open_key().await?;
        let socket = self.prover.context.socket.get_or_try_init(BuyerEndpoint::open).await;
        let socket = socket.map_err(|error| unreachable(error.to_string()))?;
        let address = BuyerEndpoint::resolve(host).await;
        let address = address.ok_or_else(|| unreachable(format!("{host} has no IP address")))?;
        let query = Query::Chunks(ChunkQuery { grant, stream: stream.clone(), next, follow: true });
        let peer = PeerAddress { id: endpoint, address };
        let request = Request { account, device, query };
        AccessClient::connect(&**socket, peer, request, &key).await.map_err(|error| match error {
            AccessClientError::Denied(Denial::NoStream) => Interruption::no_stream(received),
            error => error.into(),
        })
    }

    /// Opens the key for one session, so a rotated key needs no restart.
    async fn open_key(&self) -> Result<Key, Interruption> {
        let uri = match Location::of(&self.target.key) {
            Location::File(path) => self.prover.context.registry.with_file_name(path),
            _ => self.target.key.clone(),
        };
        let key = blocking(move || Ok(weft_keys::open(&uri))).await?;
        key.map_err(|error| Interruption(SourceState::Refused, error.to_string()))
    }

    async fn store(&self, issuer: Address, chunk: ReleasedChunk) -> Result<(), Interruption> {
        if self.prover.context.is_disk_full() {
            let cause = "the disk of the following gateway is full".to_owned();
            return Err(Interruption(SourceState::Unreachable, cause));
        }
        // The client drops the blinding, which Merkle paths need.
        let opened = seal::open(&chunk.batch, &chunk.key, &chunk.ciphertext);
        let readings = opened.map_err(AccessClientError::from)?.into_readings();
        let posted = PostedBatch { issuer, body: chunk.body, batch: chunk.batch };
        let proof = self.prover.prove(&posted).await;
        let proof = proof.map_err(|error| Interruption(SourceState::Stopped, error.to_string()))?;
        Ok(self.prover.append(FinalChunk { posted, readings, proof }).await?)
    }

    /// Advances the time of the last contact.
    fn touch(&self, time: Time) {
        let time = Some(time).filter(|time| *time != Time::ZERO);
        self.progress.send_modify(|it| it.status.contact = it.status.contact.max(time));
    }

    fn report(&self, state: SourceState, cause: Option<String>, answered: u64) {
        let Origin { name, stream, .. } = &self.prover.origin;
        let before = self.progress.borrow().status.clone();
        match state {
            _ if state == before.state && state != SourceState::Connecting => {}
            SourceState::Following | SourceState::Empty => {
                tracing::info!(name, %stream, ?state, "source connected");
            }
            _ => tracing::warn!(name, %stream, ?state, cause, "cannot follow a source"),
        }
        let status = SourceStatus { state, cause, ..before };
        self.progress.send_replace(Progress { status, answered });
    }
}

impl Interruption {
    fn no_stream(received_chunks: u64) -> Self {
        match received_chunks {
            0 => Self(SourceState::Empty, "no event is shared yet".to_owned()),
            _ => Self(SourceState::Refused, Denial::NoStream.to_string()),
        }
    }
}

impl From<AccessClientError> for Interruption {
    fn from(error: AccessClientError) -> Self {
        let state = match error {
            _ if error.is_transient() => SourceState::Unreachable,
            AccessClientError::Denied(_) | AccessClientError::Key(_) => SourceState::Refused,
            _ => SourceState::Stopped,
        };
        Self(state, error.to_string())
    }
}

impl From<EpcisError> for Interruption {
    fn from(error: EpcisError) -> Self {
        Self(SourceState::Unreachable, error.to_string())
    }
}
