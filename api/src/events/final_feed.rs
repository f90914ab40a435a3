//! Feed of final readings: follows the ledger order, which is equal at every node.
//!
//! Invariant: each transaction is returned once, also across the crash of a node and a failover.
//! The feed uses no cursor of a node's own log, which a crash can reorder.

use std::collections::VecDeque;

use reqwest::Response;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};
use weft_core::{
    address::NetworkKind,
    commit::{CommitRecord, Leaf},
    digest::{BodyId, TxId},
    time::Backoff,
    tx::{Body, BodyReading},
    units::CommitIndex,
};
use weft_formats::{Decoded, history::HistoryPosition};

use super::{BACKOFF_MAX, BACKOFF_MIN, EventFilter, SILENCE_MAX, read};
use crate::{
    ClientError, NodeClient, Problem, codes,
    http::ANSWER_BYTES_MAX,
    sse::{Parser, ServerEvent},
    text,
};

/// Decoded readings of a transaction that took effect, or of one member of a bundle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ReadingsEvent))]
#[non_exhaustive]
pub struct FinalReadings {
    /// Index of the commit.
    pub commit: u64,
    /// Index of the transaction in the commit.
    pub leaf: u32,
    /// The index if each member of a bundle counts as a transaction, as it does in event ids.
    /// Missing if it equals `leaf`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// Ledger time of the commit, in ms since the Unix epoch.
    pub committed: u64,
    /// Stream name.
    pub stream: String,
    /// Address of the issuer.
    pub issuer: String,
    /// Transaction id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Sequence of the body.
    sequence: u64,
    /// The readings, with the times that a query by time returns.
    pub decoded: Vec<Decoded>,
}

impl FinalReadings {
    /// Describes one reading of `body`, which `leaf` orders at `index` of a commit.
    #[doc(hidden)]
    pub fn new(
        record: &CommitRecord,
        index: u32,
        leaf: &Leaf,
        body: &Body,
        reading: &BodyReading<'_>,
        decoded: Vec<Decoded>,
        kind: NetworkKind,
    ) -> Self {
        Self {
            commit: record.index.0,
            leaf: index,
            number: None,
            committed: record.time.as_millis(),
            stream: reading.data.stream.to_string(),
            issuer: body.issuer.text(kind),
            id: leaf.tx.member(reading.member),
            body: leaf.body.member(reading.member),
            sequence: body.sequence.0,
            decoded,
        }
    }

    /// Sequence of the body.
    #[doc(hidden)]
    pub const fn sequence(&self) -> u64 {
        self.sequence
    }
}

/// Place of a reading in the ledger, which is the same at every node.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LedgerCursor {
    pub commit: u64,
    /// Index of the transaction in the commit, where each member of a bundle counts as one.
    pub number: u32,
    /// Index of the reading in the transaction.
    pub row: u32,
}

impl LedgerCursor {
    /// Returns the place of the first of `readings`.
    pub fn first_of(readings: &FinalReadings) -> Self {
        Self { commit: readings.commit, number: readings.number.unwrap_or(readings.leaf), row: 0 }
    }

    /// Returns the place of the first reading after `commit`.
    pub const fn after_commit(commit: u64) -> Self {
        Self { commit: commit.saturating_add(1), number: 0, row: 0 }
    }

    /// Returns the start of a feed that includes this place. The caller skips earlier readings.
    pub fn feed_position(self) -> HistoryPosition {
        let commit = CommitIndex(self.commit);
        // A commit with bundles can have more members than positions.
        HistoryPosition::new(commit, self.number).min(HistoryPosition::end_of(commit))
    }
}

/// Event of a [`FinalFeed`].
#[derive(Debug)]
pub enum FeedEvent {
    /// A transaction took effect.
    Readings(FinalReadings),
    /// The connection was lost. The feed reconnects after a pause, and resumes without a gap.
    Cut(ClientError),
}

/// Open feed of final readings.
pub struct FinalFeed {
    nodes: NodeClient,
    query: Vec<(&'static str, String)>,
    /// Id of the last returned event.
    last: String,
    connection: Option<(NodeClient, Response, Parser)>,
    ready: VecDeque<ServerEvent>,
    backoff: Backoff,
}

impl NodeClient {
    /// Follows the final readings of a stream and an issuer, or of all, from position `first` on.
    /// Position 0 stands for the oldest stored commit; another pruned one gives the code `pruned`.
    /// The leaf of the position is a [`FinalReadings::number`].
    pub async fn final_feed(
        &self,
        stream: Option<String>,
        issuer: Option<String>,
        first: HistoryPosition,
    ) -> Result<FinalFeed, ClientError> {
        let mut query = EventFilter { stream, issuer, ..EventFilter::default() }.query();
        // The ids of `certified` keep the position of a quiet stream ahead of pruning.
        query.push(("kinds", "readings,certified".to_owned()));
        let mut feed = FinalFeed {
            nodes: self.clone(),
            query,
            last: format!("0.{}.{}", first.commit().0.saturating_sub(1), first.leaf()),
            connection: None,
            ready: VecDeque::new(),
            backoff: Backoff::new(BACKOFF_MIN, BACKOFF_MAX),
        };
        feed.connect().await?;
        Ok(feed)
    }
}

impl FinalFeed {
    /// Waits for the next event. An error is permanent.
    pub async fn next(&mut self) -> Result<FeedEvent, ClientError> {
        loop {
            if let Some(event) = self.next_or_progress().await? {
                return Ok(event);
            }
        }
    }

    /// As [`Self::next`], and returns `None` when only [`Self::complete_commit`] may have changed.
    /// A caller that stores its position needs that to stay ahead of pruning in a quiet stream.
    pub async fn next_or_progress(&mut self) -> Result<Option<FeedEvent>, ClientError> {
        let event = loop {
            if let Some(event) = self.ready.pop_front() {
                break event;
            }
            if let Err(error) = self.receive().await {
                self.connection = None;
                return if error.is_transient() {
                    Ok(Some(FeedEvent::Cut(error)))
                } else {
                    Err(error)
                };
            }
        };
        if let Some(id) = event.id.filter(|id| !id.is_empty()) {
            self.last = id;
        }
        let readings = (event.kind == "readings").then(|| serde_json::from_str(&event.data));
        readings.transpose().map(|readings| readings.map(FeedEvent::Readings)).map_err(|error| {
            ClientError::NotANode { url: self.nodes.url().to_owned(), reason: error.to_string() }
        })
    }

    /// Returns a commit up to which the feed has no further readings.
    pub fn complete_commit(&self) -> u64 {
        self.last.split('.').nth(1).and_then(|commit| commit.parse().ok()).unwrap_or(0)
    }

    async fn receive(&mut self) -> Result<(), ClientError> {
        let Some((node, response, parser)) = &mut self.connection else {
            sleep(self.backoff.next_pause()).await;
            return self.connect().await;
        };
        read(node, response, parser, &mut self.ready).await?;
        self.backoff.reset();
        Ok(())
    }

    async fn connect(&mut self) -> Result<(), ClientError> {
        let query = &self.query;
        let last = Some(self.last.as_str());
        let opened = self.nodes.fail_over(|node| async move {
            let opened = timeout(SILENCE_MAX, node.open_events(query, last)).await;
            let opened = opened.map_err(|_| node.unreachable("timeout: no response"))?;
            Ok((node, opened.map_err(explain)?, Parser::with_limit(ANSWER_BYTES_MAX)))
        });
        self.connection = Some(opened.await?);
        Ok(())
    }
}

fn explain(error: ClientError) -> ClientError {
    match error {
        // Transient: the node may still fetch the commit, and another node may have it.
        ClientError::Refused(problem) if problem.code == codes::CURSOR => {
            let detail = "the node has not reached this position; retry, or check the network";
            Problem { status: 503, detail: detail.to_owned(), ..problem }.into()
        }
        error => error,
    }
}
