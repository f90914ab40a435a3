//! Event source: one connection to the events of commits, whose ids are valid at every node.

use std::collections::VecDeque;

use reqwest::Response;
use tokio::time::timeout;

use super::NodeClient;
use crate::{
    ClientError,
    events::SILENCE_MAX,
    sse::{Parser, ServerEvent},
};

/// An open event stream.
pub(super) struct EventSource {
    /// The node that sends the events.
    pub(super) node: NodeClient,
    response: Response,
    parser: Parser,
    /// Events of the last chunk that were not returned yet.
    ready: VecDeque<ServerEvent>,
}

impl NodeClient {
    /// Opens a stream after the event id `last`, at the first available node.
    pub(super) async fn event_source(
        &self,
        query: &[(&'static str, String)],
        last: &str,
    ) -> Result<EventSource, ClientError> {
        let opened = self.fail_over(|node| async move {
            let response = timeout(SILENCE_MAX, node.open_events(query, Some(last))).await;
            Ok((response.map_err(|_| node.disconnected())??, node))
        });
        let (response, node) = opened.await?;
        Ok(EventSource { node, response, parser: Parser::default(), ready: VecDeque::new() })
    }

    fn disconnected(&self) -> ClientError {
        let reason = "the event stream ended or is silent".to_owned();
        self.unreachable(reason)
    }
}

impl EventSource {
    /// Returns the next event. Fails at a disconnect.
    pub(super) async fn next(&mut self) -> Result<ServerEvent, ClientError> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Ok(event);
            }
            let Ok(Ok(Some(chunk))) = timeout(SILENCE_MAX, self.response.chunk()).await else {
                return Err(self.node.disconnected());
            };
            let fed = self.parser.feed(&chunk, &mut self.ready);
            fed.map_err(|error| self.node.invalid(format!("event: {error}")))?;
        }
    }
}
