//! Sealed reader: receives chunks from a gateway, and looks up their batches on the ledger.
//!
//! Invariant: a chunk becomes a record only if the account of the gateway posted its batch.

use std::{sync::Arc, time::Duration};

use data_encoding::HEXLOWER;
use tokio::time::timeout;
use weft_client::host::{NodeClient, codes, market::BuyerEndpoint};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Encode as _,
    digest::{BodyId, Hasher, KeyId, NodeId, TxId},
    epoch::{InclusionProof, Trust},
    keys::HostVerifier,
    message::PeerAddress,
    outcome::Outcome,
    proof::Proof,
    tx::StreamName,
};
use weft_formats::history::HistoryPosition;
use weft_job::SealedStream;
use weft_keys::{Fault, Key, Seed, committee_file};
use weft_market::{
    access::{
        AccessClient, AccessClientError, ChunkEvent, ChunkQuery, Denial, FLEET_DEVICE, Query,
        ReleasedChunk, Request,
    },
    seal,
};

use super::{Content, Feed, OpenedChunk, Record, ask_node};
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
        once: bool,
        output: Output,
    ) -> Result<Self, Failure> {
        let stream = StreamName::parse(&job.stream).map_err(Failure::usage)?;
        let dialer = Dialer {
            socket: BuyerEndpoint::open().await.map_err(Failure::failed)?,
            endpoint: PeerAddress { id: NodeId(job.endpoint), address: job.address },
            key: open_key(job)?,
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
        let (node, trust) = (node.clone(), trusted_committee()?);
        Ok(Self { node, trust, dialer, issuer, generation, session: None, next: 0, output })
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
        (self.session, self.next) = (None, cursor.unwrap_or(0));
    }

    pub(super) async fn next(&mut self) -> Result<Option<Vec<Record>>, Failure> {
        let mut retry = Retry::new(self.output);
        loop {
            match self.receive().await {
                Ok(Some(ChunkEvent::Chunk(chunk, _))) => {
                    let record = self.locate(*chunk).await?;
                    self.next += 1;
                    return Ok(Some(Vec::from_iter(record)));
                }
                Ok(Some(ChunkEvent::Pruned(first))) => {
                    let (from, last) = (self.next, first - 1);
                    self.output.note(&format!(
                        "note: gap: the gateway has deleted the chunks {from} to {last}, or lost \
                         them in a restore"
                    ));
                    self.next = first;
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

    /// Returns `None` if the node has deleted the batch.
    async fn locate(&self, released: ReleasedChunk) -> Result<Option<Record>, Failure> {
        let ReleasedChunk { body, batch, key, ciphertext } = released;
        let Some(proof) = self.proof(body).await? else {
            self.output.note(&format!("note: the node has deleted batch {}", batch.chunk));
            return Ok(None);
        };
        let (issuer, stream) = (self.issuer, self.dialer.query.stream.clone());
        let data = proof.body.payload.reading().filter(|data| data.stream == stream);
        let is_posted = (proof.body.issuer, proof.outcome) == (issuer, Outcome::Applied);
        if !is_posted || data.and_then(|data| data.sealed_batch()).as_ref() != Some(&batch) {
            let cause = format!("chunk {} differs from its batch on the ledger", batch.chunk);
            return Err(Failure::new(Exit::NotProven, cause).next("tell the gateway's operator"));
        }
        let chunk = seal::open(&batch, &key, &ciphertext).map_err(AccessClientError::from)?;
        let (position, at) =
            (batch.chunk + 1, HistoryPosition::new(proof.record.index, proof.leaf));
        let content = Content::Chunk(Box::new(OpenedChunk { issuer, stream, batch, chunk }));
        Ok(Some(Record { position, cursor: position, at, committed: proof.record.time, content }))
    }

    async fn proof(&self, body: BodyId) -> Result<Option<Proof>, Failure> {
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
            // A node that has pruned also reports a body as pruned that has not arrived yet.
            if error.has_code(codes::PRUNED) && self.node.readiness().await?.ready {
                return Ok(None);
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

/// The committee that `weft` passes in the variable.
fn trusted_committee() -> Result<Option<Trust>, Failure> {
    let file = std::env::var_os(committee_file::VARIABLE).filter(|file| !file.is_empty());
    file.map(|file| committee_file::load(file.as_ref())).transpose().map_err(Failure::usage)
}

fn open_key(job: &SealedStream) -> Result<Key, Failure> {
    if let Some(uri) = job.scheme.strip_prefix(SealedStream::KEY_PREFIX) {
        return weft_keys::open(uri.as_ref()).map_err(Failure::usage);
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
