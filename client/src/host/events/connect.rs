//! Connections of an event stream: the first one, reconnects, and failover to another node.

use std::time::Duration;

use reqwest::Response;
use tokio::time::{Instant, sleep, timeout};

use super::{BACKOFF_MIN, Follower, FollowerState, NodeEvent, SILENCE_MAX};
use crate::host::{ClientError, Cursor, NodeClient, sse::Parser};

/// Time for which the first connection is retried: the node may be starting.
const START_PATIENCE: Duration = Duration::from_secs(5);

impl Follower {
    /// Opens the first connection.
    pub(super) async fn begin(&mut self) -> Result<(), ClientError> {
        let deadline = Instant::now() + START_PATIENCE;
        loop {
            match self.begin_once().await {
                Err(error) if error.is_transient() && Instant::now() < deadline => {
                    sleep(BACKOFF_MIN).await;
                }
                result => return result,
            }
        }
    }

    async fn begin_once(&mut self) -> Result<(), ClientError> {
        // Other cursors than the start are valid at one node only.
        let is_portable = self.filter.after.is_none_or(|cursor| cursor == Cursor::START);
        let nodes = if is_portable { &self.nodes } else { &self.node };
        let follower = &*self;
        let opened = nodes.fail_over(|node| async move {
            let (last, commit) = follower.start(&node).await?;
            let response = follower.open(&node, follower.floor, last.as_deref()).await?;
            Ok((node, last, commit, response))
        });
        let (node, last, commit, response) = opened.await?;
        if let (Some(handover), Some(commit)) = (&mut self.handover, commit) {
            handover.advance(commit);
        }
        self.node = node;
        self.last = last;
        self.state = FollowerState::Open(Box::new(response), Parser::default());
        Ok(())
    }

    /// Returns the event id and the commit after which the stream starts; at least one is known.
    async fn start(&self, node: &NodeClient) -> Result<(Option<String>, Option<u64>), ClientError> {
        if self.floor.is_some() {
            return Ok((None, self.floor));
        }
        if let Some(cursor) = self.filter.after {
            return Ok((Some(cursor.to_string()), None));
        }
        let status = node.status().await?;
        let position = status.position;
        let commit = status.finality.committed;
        let plain = self.filter.kinds.is_default();
        let id = if plain { position.to_string() } else { format!("{position}.{commit}") };
        Ok((Some(id), Some(commit)))
    }

    /// Reconnects to the same node, or else to another one. Returns an event if the node changes.
    pub(super) async fn reconnect(&mut self) -> Result<Option<NodeEvent>, ClientError> {
        let again = self.open(&self.node, self.floor, self.last.as_deref());
        let error = match self.node.unless_hanging(again).await {
            Ok(response) => {
                self.state = FollowerState::Open(Box::new(response), Parser::default());
                return Ok(None);
            }
            Err(error) => error,
        };
        let commit = self.handover.as_ref().and_then(|handover| handover.commit());
        if commit.is_none() || !error.is_transient() {
            return Err(error);
        }
        let follower = &*self;
        let opened = self.nodes.fail_over(|node| async move {
            if node.url() == follower.node.url() {
                return Err(unreachable(&node, "the event stream is unavailable"));
            }
            Ok((follower.open(&node, commit, None).await?, node))
        });
        let (response, node) = opened.await?;
        let reason = format!("{error}; continuing at {}, which has other cursors", node.url());
        self.node = node;
        self.floor = commit;
        self.last = None;
        self.state = FollowerState::Open(Box::new(response), Parser::default());
        Ok(Some(NodeEvent::Cut { reason, resume: None, pause: Duration::ZERO }))
    }

    async fn open(
        &self,
        node: &NodeClient,
        floor: Option<u64>,
        last: Option<&str>,
    ) -> Result<Response, ClientError> {
        let mut filter = self.filter.clone();
        filter.kinds.certified |= self.handover.is_some();
        let mut query = filter.query();
        query.extend(floor.map(|commit| ("after", format!("@{commit}"))));
        let opened = timeout(SILENCE_MAX, node.open_events(&query, last)).await;
        opened.map_err(|_| unreachable(node, "timeout: no response"))?
    }
}

pub(super) fn unreachable(node: &NodeClient, reason: &str) -> ClientError {
    ClientError::Unreachable { url: node.url().to_owned(), reason: reason.to_owned() }
}
