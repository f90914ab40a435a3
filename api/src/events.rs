//! Event stream: follows attached and final transactions of a node across reconnects and failovers.
//!
//! Input: a filter, event kinds and a cursor. Output: each reading after the cursor once, in the
//! node's order, and each ordered transaction once, in the order of the ledger.
//!
//! Invariant: after a disconnect, the stream resumes after the last returned event, without gaps or
//! repeats. This also holds for the first connection: a follower without a cursor requests the
//! newest cursor of the node before it subscribes.
//!
//! Left out on purpose: a limit on reconnects. Callers drop the stream to end it;
//! [`NodeEvent::Cut`] reports each disconnect.

mod final_feed;
mod handover;

use std::{collections::VecDeque, time::Duration};

use futures_util::{Stream, TryStreamExt as _, stream};
use reqwest::Response;
use serde::Deserialize;
use tokio::time::{Instant, sleep, timeout};
use weft_core::time::Backoff;

use self::handover::Handover;
use super::{
    ClientError, Committed, Cursor, NodeClient, Reading,
    sse::{Parser, ServerEvent},
};

pub use self::final_feed::{FeedEvent, FinalFeed, FinalReadings, LedgerCursor};

/// Silence after which a connection counts as dead: three heartbeat periods.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(45);

/// Delay before a reconnect. It doubles after each failure, from the minimum to the maximum.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// Time for which the first connection is retried: the node may be starting.
const START_PATIENCE: Duration = Duration::from_secs(5);

/// Filter of an event stream.
#[derive(Clone, Debug, Default)]
pub struct EventFilter {
    /// Stream name; `None` for all streams.
    pub stream: Option<String>,
    /// Address of the issuer, or `all`. `None` selects the sensor that `stream` means, and all
    /// issuers without a stream.
    pub issuer: Option<String>,
    /// Cursor of the same node to start after; `None` for new events only.
    pub after: Option<Cursor>,
    /// Requested kinds of events.
    pub kinds: EventKinds,
}

/// Kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventKinds {
    /// Attached readings.
    pub attached: bool,
    /// Ordered transactions, with their outcomes.
    pub committed: bool,
    /// Commits certified by a quorum.
    pub certified: bool,
}

impl Default for EventKinds {
    /// Attached readings only.
    fn default() -> Self {
        Self { attached: true, committed: false, certified: false }
    }
}

impl EventKinds {
    /// All kinds of events.
    pub const ALL: Self = Self { attached: true, committed: true, certified: true };

    const fn is_default(self) -> bool {
        self.attached && !self.committed && !self.certified
    }

    fn names(self) -> String {
        let all = [
            (self.attached, "attached"),
            (self.committed, "committed"),
            (self.certified, "certified"),
        ];
        let wanted = all.into_iter().filter(|(wanted, _)| *wanted).map(|(_, name)| name);
        wanted.collect::<Vec<_>>().join(",")
    }
}

impl EventFilter {
    /// Selects new events of one stream.
    pub fn stream(name: &str) -> Self {
        Self { stream: Some(name.to_owned()), ..Self::default() }
    }

    fn query(&self) -> Vec<(&'static str, String)> {
        let stream = self.stream.iter().map(|stream| ("stream", stream.clone()));
        let issuer = self.issuer.iter().map(|issuer| ("issuer", issuer.clone()));
        let kinds = (!self.kinds.is_default()).then(|| ("kinds", self.kinds.names()));
        stream.chain(issuer).chain(kinds).collect()
    }
}

/// Event of a node, or a disconnect.
#[derive(Clone, Debug)]
pub enum NodeEvent {
    /// A reading was attached.
    Reading(Box<Reading>),
    /// A transaction was ordered. A stream with readings has one event for each member of a bundle.
    Committed(Box<Committed>),
    /// A quorum certified this commit and all earlier ones.
    Certified(u64),
    /// The connection was lost. The stream reconnects and resumes without a gap.
    Cut {
        /// Cause.
        reason: String,
        /// Id of the last event before the disconnect.
        resume: Option<String>,
        /// Delay before the reconnect.
        pause: Duration,
    },
}

impl NodeClient {
    /// Follows the events of the node. The stream ends after a permanent error, or if the first
    /// connection fails for 5 s.
    ///
    /// A client with several addresses continues at another node without gaps or repeats, and
    /// reports the change as [`NodeEvent::Cut`]. The cursor of the filter must be one of the
    /// current node, and its stored readings are replayed by that node alone.
    pub fn events(
        &self,
        filter: EventFilter,
    ) -> impl Stream<Item = Result<NodeEvent, ClientError>> + Send + use<> {
        self.follow(filter, None).map_ok(|(event, _)| event)
    }

    /// As [`Self::events`], and says of each reading whether a further member of its bundle
    /// follows. The members share a cursor, so a caller that saves cursors stops after the last.
    pub fn events_with_continuation(
        &self,
        filter: EventFilter,
    ) -> impl Stream<Item = Result<(NodeEvent, bool), ClientError>> + Send + use<> {
        self.follow(filter, None)
    }

    /// Follows the events after a commit, beginning with the readings that the commit has not
    /// ordered. So each later `committed` event of a reading follows its `attached` event. The
    /// cursor of the filter is ignored.
    pub fn events_after_commit(
        &self,
        filter: EventFilter,
        commit: u64,
    ) -> impl Stream<Item = Result<NodeEvent, ClientError>> + Send + use<> {
        self.follow(EventFilter { after: None, ..filter }, Some(commit)).map_ok(|(event, _)| event)
    }

    fn follow(
        &self,
        filter: EventFilter,
        floor: Option<u64>,
    ) -> impl Stream<Item = Result<(NodeEvent, bool), ClientError>> + Send + use<> {
        let state = Follower {
            nodes: self.clone(),
            node: self.pin(),
            filter,
            last: None,
            floor,
            handover: self.can_fail_over().then(Handover::default),
            state: FollowerState::Begin,
            ready: VecDeque::new(),
            backoff: Backoff::new(BACKOFF_MIN, BACKOFF_MAX),
        };
        stream::unfold(state, |mut follower| async move {
            let next = follower.next().await?;
            if next.is_err() {
                follower.state = FollowerState::Ended;
            }
            // An event id inside of a bundle has the form `CURSOR-MEMBERS`.
            let continues = follower.last.as_ref().is_some_and(|id| id.contains('-'));
            Some((next.map(|event| (event, continues)), follower))
        })
    }
}

struct Follower {
    nodes: NodeClient,
    /// The node at which `last` is valid.
    node: NodeClient,
    filter: EventFilter,
    /// Id of the last returned event.
    last: Option<String>,
    /// Commit after which the stream began, or `node` took over from another node.
    floor: Option<u64>,
    /// `None` without further nodes.
    handover: Option<Handover>,
    state: FollowerState,
    /// Received events that were not returned yet.
    ready: VecDeque<ServerEvent>,
    backoff: Backoff,
}

enum FollowerState {
    /// Before the first connection.
    Begin,
    /// Before a reconnect.
    Paused(Duration),
    Open(Box<Response>, Parser),
    Ended,
}

impl Follower {
    async fn next(&mut self) -> Option<Result<NodeEvent, ClientError>> {
        loop {
            while let Some(event) = self.ready.pop_front() {
                match self.take(event) {
                    Ok(Some(followed)) if self.admit(&followed) => return Some(Ok(followed)),
                    Ok(_) => {}
                    Err(error) => return Some(Err(error)),
                }
            }
            let first = matches!(self.state, FollowerState::Begin);
            let step = match &mut self.state {
                FollowerState::Ended => return None,
                FollowerState::Begin => self.begin().await,
                FollowerState::Paused(pause) => {
                    sleep(*pause).await;
                    match self.reconnect().await {
                        Ok(Some(moved)) => return Some(Ok(moved)),
                        result => result.map(drop),
                    }
                }
                FollowerState::Open(response, parser) => {
                    let read = read(&self.node, response, parser, &mut self.ready).await;
                    if read.is_ok() {
                        self.backoff.reset();
                    }
                    read
                }
            };
            match step {
                Ok(()) => {}
                Err(error) if first || !error.is_transient() => return Some(Err(error)),
                Err(error) => return Some(Ok(self.cut(&error))),
            }
        }
    }

    /// Returns whether an event is new and requested.
    fn admit(&mut self, event: &NodeEvent) -> bool {
        let Some(handover) = &mut self.handover else { return true };
        let is_requested = self.filter.kinds.certified || !matches!(event, NodeEvent::Certified(_));
        handover.record(event) && is_requested
    }

    fn take(&mut self, event: ServerEvent) -> Result<Option<NodeEvent>, ClientError> {
        if let Some(id) = event.id.filter(|id| !id.is_empty()) {
            self.last = Some(id);
        }
        let reason = |error: serde_json::Error| self.not_a_node(error.to_string());
        match event.kind.as_str() {
            "committed" => {
                let committed = serde_json::from_str(&event.data).map_err(reason)?;
                Ok(Some(NodeEvent::Committed(Box::new(committed))))
            }
            "certified" => {
                #[derive(Deserialize)]
                struct Certified {
                    commit: u64,
                }
                let Certified { commit } = serde_json::from_str(&event.data).map_err(reason)?;
                Ok(Some(NodeEvent::Certified(commit)))
            }
            "attached" => {
                let reading: Reading = serde_json::from_str(&event.data).map_err(reason)?;
                Ok(Some(NodeEvent::Reading(Box::new(reading))))
            }
            "lagged" => {
                #[derive(Deserialize)]
                struct Lagged {
                    resume: String,
                }
                let lagged: Lagged = serde_json::from_str(&event.data).map_err(reason)?;
                self.last = Some(lagged.resume);
                self.ready.clear();
                let slow =
                    "the node disconnected this client because it reads too slowly".to_owned();
                Ok(Some(self.paused(slow)))
            }
            // Events that this version does not know are ignored.
            _ => Ok(None),
        }
    }

    fn cut(&mut self, error: &ClientError) -> NodeEvent {
        self.paused(error.to_string())
    }

    fn paused(&mut self, reason: String) -> NodeEvent {
        let pause = self.backoff.next_pause();
        self.state = FollowerState::Paused(pause);
        NodeEvent::Cut { reason, resume: self.last.clone(), pause }
    }

    fn not_a_node(&self, reason: String) -> ClientError {
        ClientError::NotANode { url: self.node.url().to_owned(), reason }
    }

    /// Opens the first connection.
    async fn begin(&mut self) -> Result<(), ClientError> {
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
    async fn reconnect(&mut self) -> Result<Option<NodeEvent>, ClientError> {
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
                return Err(node.unreachable("the event stream is unavailable"));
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
        opened.map_err(|_| node.unreachable("timeout: no response"))?
    }
}

/// Reads the next bytes and parses the events that end in them.
async fn read(
    node: &NodeClient,
    response: &mut Response,
    parser: &mut Parser,
    ready: &mut VecDeque<ServerEvent>,
) -> Result<(), ClientError> {
    let url = || node.url().to_owned();
    let cut = |reason: &str| node.unreachable(reason);
    let chunk = async {
        timeout(SILENCE_MAX, response.chunk()).await.map_err(|_| cut("timeout: no heartbeat"))
    };
    let chunk = node.unless_hanging(chunk).await?;
    let bytes = chunk.map_err(|error| node.broken(&error))?;
    let bytes = bytes.ok_or_else(|| cut("the connection was closed"))?;
    let fed = parser.feed(&bytes, ready);
    fed.map_err(|long| ClientError::NotANode { url: url(), reason: long.to_string() })
}
