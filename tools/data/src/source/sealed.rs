//! Sealed reader: receives chunks from a gateway, and looks up their batches on the ledger.
//!
//! Invariant: a record names a commit only if the account of the gateway posted its batch there.

use std::{path::Path, sync::Arc, time::Duration};

use data_encoding::HEXLOWER;
use tokio::time::timeout;
use weft_client::host::{NodeClient, codes, machine_time, market::BuyerEndpoint};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Encode as _,
    digest::{BodyId, Hasher, KeyId, NodeId, TxId},
    epoch::{InclusionProof, Trust},
    keys::HostVerifier,
    message::PeerAddress,
    outcome::Outcome,
    proof::Proof,
    time::{Span, Time},
    tx::StreamName,
};
use weft_job::{CommitMark, SealedStream};
use weft_keys::{Fault, Key, Seed, committee_file};
use weft_market::{
    access::{
        AccessClient, AccessClientError, ChunkEvent, ChunkQuery, Denial, FLEET_DEVICE, Query,
        ReleasedChunk, Request,
    },
    seal,
};

use super::{Content, Feed, OpenedChunk, Record, ask_node, history::HistoryGuard};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    retry::Retry,
};

/// Time after which a reader without a new chunk returns, so that its consumer can close a file.
const IDLE_TIME: Duration = Duration::from_secs(20);

/// Number and interval of requests for a proof that is not certified yet.
const PROOF_TRIES: u32 = 3_000;
const PROOF_INTERVAL: Duration = Duration::from_millis(200);

/// A node answers alike for a body that has not arrived yet, and for one that it has pruned or lost
/// in a restore. So a batch counts as lost only at this age by the ledger time of the node, and the
/// first one only after these requests, because its readings can be a backlog.
const LOST_AGE: Span = Span::from_secs(60);
const LOST_TRIES: u32 = 50;

pub(super) struct SealedReader {
    node: NodeClient,
    trust: Option<Trust>,
    dialer: Dialer,
    /// Account of the gateway.
    issuer: Address,
    /// Ownership generation of the device; a new owner's chunks begin at 0.
    generation: u32,
    session: Option<AccessClient>,
    /// Sequence of the next chunk.
    next: u64,
    /// Whether the consumer has a cursor, so that deleted chunks are a gap.
    has_begun: bool,
    /// Whether the node has deleted or lost the batch of the previous chunk.
    is_unproved: bool,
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
        key: Option<&Path>,
        once: bool,
        output: Output,
    ) -> Result<Self, Failure> {
        let stream = StreamName::parse(&job.stream).map_err(Failure::usage)?;
        let dialer = Dialer {
            socket: BuyerEndpoint::open().await.map_err(Failure::failed)?,
            endpoint: PeerAddress { id: NodeId(job.endpoint), address: job.address },
            key: open_key(job, key)?,
            account: Address::of(KeyId(job.account)),
            device: Address::of(KeyId(job.device)),
            query: ChunkQuery { grant: job.grant.map(BodyId), stream, next: 0, follow: !once },
        };
        // A request beyond all chunks returns the account, and leaves no receipt.
        let issuer =
            dialer.connect(u64::MAX).await.map_err(|error| dialer.explain(error))?.gateway();
        let generation = match dialer.device {
            FLEET_DEVICE => 0,
            device => node.device(&device.text(kind)).await?.generation,
        };
        let node = node.clone();
        let trust = trusted_committee()?;
        Ok(Self {
            node,
            trust,
            dialer,
            issuer,
            generation,
            session: None,
            next: 0,
            has_begun: false,
            is_unproved: false,
            output,
        })
    }

    pub(super) fn feed(&self) -> Feed {
        let digest = Hasher::personal(b"weft.fed")
            .chain(&self.issuer.to_bytes())
            .chain(&self.dialer.device.to_bytes())
            .chain(&self.generation.to_le_bytes())
            .chain(self.dialer.query.stream.as_str().as_bytes())
            .finish();
        Feed::Sealed(HEXLOWER.encode(digest.split_at(16).0))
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
                    let record = self.locate(*chunk, guard).await?;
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
                    retry.wait(self.dialer.explain(error)).await?;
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

    /// Opens a chunk. The gateway has the only copy, so a chunk whose batch the node lacks
    /// becomes a record too.
    async fn locate(
        &mut self,
        released: ReleasedChunk,
        guard: &mut HistoryGuard,
    ) -> Result<Record, Failure> {
        let ReleasedChunk { body, batch, key, ciphertext } = released;
        guard.confirm().await?;
        let proof = self.proof(body, batch.last).await?;
        if proof.is_none() && !self.is_unproved {
            self.output.note(&format!(
                "note: the node has deleted or lost the batch of chunk {}; such rows are not \
                 proved, and have the commit 0",
                batch.chunk
            ));
        }
        self.is_unproved = proof.is_none();
        let issuer = self.issuer;
        let stream = self.dialer.query.stream.clone();
        let (mark, leaf, committed) = match proof {
            Some(proof) => {
                let data = proof.body.payload.reading().filter(|data| data.stream == stream);
                let is_posted = (proof.body.issuer, proof.outcome) == (issuer, Outcome::Applied);
                if !is_posted || data.and_then(|it| it.sealed_batch()).as_ref() != Some(&batch) {
                    let cause =
                        format!("chunk {} differs from its batch on the ledger", batch.chunk);
                    let next = "tell the gateway's operator";
                    return Err(Failure::new(Exit::NotProven, cause).next(next));
                }
                guard.follow(&proof.record)?;
                (Some(CommitMark::of(&proof.record)), proof.leaf, proof.record.time)
            }
            // The column `leaf` has 31 bits.
            None => (None, (batch.chunk & 0x7fff_ffff) as u32, batch.last),
        };
        let chunk = seal::open(&batch, &key, &ciphertext).map_err(AccessClientError::from)?;
        let position = batch.chunk + 1;
        let content = Content::Chunk(Box::new(OpenedChunk { issuer, stream, batch, chunk }));
        Ok(Record { position, cursor: position, mark, leaf, committed, content })
    }

    /// Returns `None` if the node has deleted or lost the batch, whose readings end at `last`.
    async fn proof(&self, body: BodyId, last: Time) -> Result<Option<Proof>, Failure> {
        let mut tries = 0;
        loop {
            // Without a trusted committee, the node decides, as for public readings.
            let request = async || {
                let epoch = match &self.trust {
                    Some(trust) => trust.config.number,
                    None => self.node.status().await?.finality.epoch,
                };
                self.node.inclusion_proof(TxId(body.0), epoch).await
            };
            let error = match ask_node(self.output, request).await {
                Ok(found) => return self.verify(found, body).map(Some),
                Err(error) => error,
            };
            tries += 1;
            let has_waited = self.is_unproved || tries >= LOST_TRIES;
            if (error.has_code(codes::PRUNED) || error.has_code(codes::NOT_FOUND))
                && has_waited
                && self.node.status().await?.finality.time > (last + LOST_AGE).as_millis()
                && self.node.readiness().await?.ready
            {
                return Ok(None);
            }
            if tries == LOST_TRIES {
                self.output.note(&format!("waiting: the node has no proof of batch {body} yet"));
            }
            if tries > PROOF_TRIES || error.problem().is_none_or(|problem| problem.status != 404) {
                return Err(error.into());
            }
            tokio::time::sleep(PROOF_INTERVAL).await;
        }
    }

    /// The client has checked that `found` claims the id `body`.
    fn verify(&self, found: InclusionProof, body: BodyId) -> Result<Proof, Failure> {
        let verdict = self.trust.as_ref().map(|trust| found.verify(trust, &HostVerifier).map(drop));
        let Some(Err(cause)) = verdict else { return Ok(found.linked.proof) };
        let cause = format!("the node's proof of batch {body} does not hold: {cause}");
        Err(Failure::new(Exit::NotProven, cause).next("use another node of the network"))
    }
}

/// A record without content after deleted chunks, so that their gap needs no further chunk.
fn end_of_gap(cursor: u64) -> Record {
    let committed = machine_time();
    let content = Content::Empty;
    Record { position: cursor + 1, cursor, mark: None, leaf: 0, committed, content }
}

/// The committee that `weft` passes in the variable.
fn trusted_committee() -> Result<Option<Trust>, Failure> {
    let file = std::env::var_os(committee_file::VARIABLE).filter(|file| !file.is_empty());
    file.map(|file| committee_file::load(file.as_ref())).transpose().map_err(Failure::usage)
}

fn open_key(job: &SealedStream, uri: Option<&Path>) -> Result<Key, Failure> {
    if let Some(uri) = uri {
        return weft_keys::open(uri).map_err(Failure::usage);
    }
    let scheme = job.scheme.parse().map_err(Failure::usage)?;
    Key::from_seed(&Seed { scheme, bytes: job.seed }).map_err(Failure::usage)
}

impl Dialer {
    async fn connect(&self, next: u64) -> Result<AccessClient, AccessClientError> {
        let query = Query::Chunks(ChunkQuery { next, ..self.query.clone() });
        let request = Request { account: self.account, device: self.device, query };
        AccessClient::connect(&*self.socket, self.endpoint, request, &self.key).await
    }

    /// Replaces the error of a failed signature by the cause that the agent or the token gave.
    fn explain(&self, error: AccessClientError) -> Failure {
        let (AccessClientError::Key(_), Some(actual)) = (&error, self.key.last_failure()) else {
            return error.into();
        };
        let exit = match actual.fault {
            Fault::Setup => Exit::Usage,
            Fault::Unavailable => Exit::Failed,
            Fault::Refused => Exit::Refused,
        };
        Failure::new(exit, actual.cause).next(actual.next)
    }
}

impl From<AccessClientError> for Failure {
    fn from(error: AccessClientError) -> Self {
        let (exit, next) = match &error {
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
