//! Site reader: fetches the chunks of a site's private streams with a login, one feed per stream.
//!
//! Invariant: a stream has the feed and the positions that `--gateway --private` gives it, so the
//! two ways continue each other. An erasure is no gap, because no source has its readings.

use std::{collections::VecDeque, path::PathBuf, time::Duration};

use data_encoding::BASE64;
use serde::de::DeserializeOwned;
use weft_api::{
    GatewayClient, NodeClient, SiteRequest, machine_time,
    site_streams::{ChunkedStream, StreamList},
};
use weft_core::{
    address::Address, codec::Decode as _, device::AccountRef, genesis::Genesis, tx::StreamName,
};
use weft_sealed::access::{CutChunk, Response};

use super::{
    Content, CutReadings, Feed, Reader, Record, Source,
    history::HistoryGuard,
    locator::{ChunkLocator, end_of_gap, unproved_leaf},
    open_node,
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    remote::http_authorities,
    retry::Retry,
};

/// The note of each job that copies private readings.
pub(crate) const ERASURE_NOTE: &str = "note: this copy has private readings in plain text; \
                                       erasures and retentions at the site do not reach it";

/// Limit of a request. A flush waits up to 30 s for its proofs.
const REQUEST_TIME: Duration = Duration::from_secs(60);

/// The site that runs the node of a source.
#[derive(Clone)]
pub(crate) struct Site {
    client: GatewayClient,
    node: NodeClient,
    genesis: Genesis,
    committee: Option<PathBuf>,
    output: Output,
}

/// A private stream, as the site has listed it.
#[derive(Clone)]
pub(crate) struct SiteStream {
    pub(crate) name: StreamName,
    /// The number of its next chunk, which is the cursor of a feed that has all chunks.
    pub(crate) chunks: u64,
    pub(crate) feed: Feed,
    issuer: Address,
    device: AccountRef,
}

pub(super) struct SiteReader {
    site: Site,
    stream: SiteStream,
    locator: ChunkLocator,
    /// The rest of the last answer.
    frames: VecDeque<Response>,
    /// Sequence of the next chunk.
    next: u64,
    /// Whether the consumer has a cursor, so that deleted chunks are a gap.
    has_begun: bool,
}

impl Site {
    /// `None` unless the job takes private readings. For a job with `once`, the site first proves
    /// the readings that wait for the end of its proof interval.
    pub(crate) async fn open(
        job: &weft_job::Source,
        output: Output,
    ) -> Result<Option<Self>, Failure> {
        if !job.with_private {
            return Ok(None);
        }
        let client = client_of(&job.node)?;
        let (node, genesis) = open_node(&job.node).await?;
        // The list of the streams reports a missing login.
        if job.once
            && let Err(failure) = call::<()>(&client, "POST", &["flush"], &[]).await
            && failure.exit != Exit::Refused
        {
            output.note("note: readings that the site has not proved yet are left out");
        }
        Ok(Some(Self { client, node, genesis, committee: job.committee.clone(), output }))
    }

    /// The number of private streams that a job omits; 0 unless it has a login at a site.
    pub(crate) async fn count_streams(node: &weft_job::Node) -> usize {
        let Ok(client) = client_of(node) else { return 0 };
        let list = call::<StreamList>(&client, "GET", &["readings", "streams"], &[]).await;
        list.map_or(0, |list| list.streams.len())
    }

    pub(crate) async fn streams(&self) -> Result<Vec<SiteStream>, Failure> {
        let list: StreamList = self.get(&["readings", "streams"], &[]).await?;
        let issuer = Address::parse(&list.issuer, self.genesis.kind).map_err(invalid)?;
        let convert = |listed: ChunkedStream| {
            let name = StreamName::parse(&listed.name).map_err(invalid)?;
            let address = Address::of(listed.device);
            let device = AccountRef { address, generation: listed.generation };
            let feed = Feed::sealed(issuer, device, &name);
            Ok(SiteStream { name, chunks: listed.chunks, feed, issuer, device })
        };
        list.streams.into_iter().map(convert).collect()
    }

    /// The source of a stream. It ends at the chunk that was the last one in the list.
    pub(crate) fn source(&self, stream: &SiteStream) -> Result<Source, Failure> {
        let Self { node, genesis, committee, output, .. } = self;
        let name = stream.name.clone();
        let reader = SiteReader {
            site: self.clone(),
            stream: stream.clone(),
            locator: ChunkLocator::new(node, committee.as_deref(), stream.issuer, name, *output)?,
            frames: VecDeque::new(),
            next: 0,
            has_begun: false,
        };
        Ok(Source {
            node: node.clone(),
            genesis: genesis.clone(),
            feed: stream.feed.clone(),
            reader: Reader::Site(Box::new(reader)),
            guard: HistoryGuard::new(node, *output),
        })
    }

    /// Repeats the request during an outage.
    async fn get<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&'static str, String)],
    ) -> Result<T, Failure> {
        let mut retry = Retry::new(self.output);
        loop {
            match call(&self.client, "GET", path, query).await {
                Err(failure) if failure.exit == Exit::Unreachable => retry.wait(failure).await?,
                answer => return answer,
            }
        }
    }
}

impl SiteStream {
    /// Adds the name of the stream, because the name of a feed is a digest.
    pub(crate) fn explain(&self, mut failure: Failure) -> Failure {
        failure.cause = format!("{}: {}", self.name, failure.cause);
        failure
    }
}

impl SiteReader {
    pub(super) fn seek(&mut self, cursor: Option<u64>) {
        self.frames.clear();
        self.next = cursor.unwrap_or(0);
        self.has_begun = cursor.is_some();
    }

    pub(super) async fn next(
        &mut self,
        guard: &mut HistoryGuard,
    ) -> Result<Option<Vec<Record>>, Failure> {
        while let Some(frame) = self.next_frame().await? {
            let record = match frame {
                Response::Chunk(chunk) if chunk.batch.chunk == self.next => {
                    self.locator.locate(*chunk, guard).await?
                }
                Response::Cut(chunk) if chunk.batch.chunk == self.next => self.remains(*chunk),
                Response::Skipped { next } if next > self.next => Record {
                    position: self.next + 1,
                    cursor: next,
                    mark: None,
                    leaf: 0,
                    committed: machine_time(),
                    content: Content::Empty,
                },
                Response::Pruned { first } if first > self.next && !self.has_begun => {
                    self.next = first;
                    continue;
                }
                Response::Pruned { first } if first > self.next => end_of_gap(first),
                _ => return Err(invalid("a chunk is out of order")),
            };
            self.next = record.cursor;
            self.has_begun = true;
            return Ok(Some(vec![record]));
        }
        Ok(None)
    }

    /// `None` at the end of the listed chunks, and at a chunk that is not final yet.
    async fn next_frame(&mut self) -> Result<Option<Response>, Failure> {
        let SiteStream { name, device, chunks, .. } = &self.stream;
        if self.frames.is_empty() && self.next < *chunks {
            let query = [
                ("stream", name.to_string()),
                ("device", device.address.first_key().to_string()),
                ("generation", device.generation.to_string()),
                ("next", self.next.to_string()),
            ];
            for frame in self.site.get::<Vec<String>>(&["readings", "chunks"], &query).await? {
                let bytes = BASE64.decode(frame.as_bytes()).map_err(invalid)?;
                self.frames.push_back(Response::from_bytes(&bytes).map_err(invalid)?);
            }
        }
        Ok(self.frames.pop_front())
    }

    /// The readings that an erasure has left of a chunk. Nothing proves them.
    fn remains(&self, chunk: CutChunk) -> Record {
        let position = chunk.batch.chunk + 1;
        let leaf = unproved_leaf(&chunk.batch);
        let committed = chunk.batch.last;
        let stream = self.stream.name.clone();
        let cut = CutReadings { issuer: self.stream.issuer, stream, chunk };
        let content = Content::Cut(Box::new(cut));
        Record { position, cursor: position, mark: None, leaf, committed, content }
    }
}

fn client_of(node: &weft_job::Node) -> Result<GatewayClient, Failure> {
    let token = node.token.as_deref().ok_or_else(no_login)?;
    Ok(GatewayClient::new(&node.url, http_authorities(node.ca.as_deref())?)?.with_token(token))
}

async fn call<T: DeserializeOwned>(
    client: &GatewayClient,
    method: &'static str,
    path: &[&str],
    query: &[(&'static str, String)],
) -> Result<T, Failure> {
    let request = SiteRequest { method, path, query, body: None, timeout: Some(REQUEST_TIME) };
    let answer = client.site_request(request).await?;
    match answer.status() {
        200 => serde_json::from_slice(&answer.bytes().await?).map_err(invalid),
        401 | 403 | 404 => Err(no_login()),
        status @ (429 | 500..) => {
            let cause = format!("the site cannot read its private streams: status {status}");
            Err(Failure::new(Exit::Unreachable, cause).next("check it with `weft doctor`"))
        }
        status => Err(invalid(format!("status {status}"))),
    }
}

fn no_login() -> Failure {
    Failure::new(Exit::Refused, "--with-private needs a login at a site of this version")
        .next("run the command at the site, or after `weft login`; a gateway needs --gateway")
}

fn invalid(cause: impl std::fmt::Display) -> Failure {
    Failure::failed(format!("invalid answer of the site: {cause}"))
        .next("use `weft` and `weft-data` of the site's version")
}
