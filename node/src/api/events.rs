//! Event stream: attached, committed and certified transactions as resumable server-sent events.
//!
//! A subscriber with a cursor first receives the stored events after it, then new ones, without a
//! gap or repetition. For readings, it subscribes before it reads the store, events follow their
//! write, and events below the replayed position are skipped. Commits are always read from the
//! store, so a subscriber cannot miss one. A transaction is reported as attached before it is
//! reported as committed.
//!
//! A subscriber that does not keep up loses its place in the buffer of readings. It is told where
//! to resume and disconnected; other subscribers are not delayed.

#![expect(unused_qualifications, reason = "utoipa's macro repeats the names of parameters")]

mod subscriber;
mod takeover;

use std::{collections::VecDeque, convert::Infallible, time::Duration};

use axum::{
    Extension,
    extract::State,
    http::{HeaderMap, StatusCode},
    response::{
        Sse,
        sse::{Event, KeepAlive},
    },
};
use futures_util::{Stream, stream};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Decode as _,
    commit::Leaf,
    digest::StreamId,
    time::Time,
    tx::{Body, SealedBody},
    units::CommitIndex,
};
use weft_storage::Store;

use self::subscriber::{Phase, Subscriber};
use super::{
    SharedApi,
    access::Reader,
    devices::DeviceEvent,
    params::{Cursor, Params, stream_name},
    problem::{ApiResult, Problem},
    resume::{CommitProgress, Resume},
    tx_status::OutcomeView,
    views::Reading,
};

/// Interval of comments that keep an idle connection open.
const HEARTBEAT: Duration = Duration::from_secs(15);

pub(super) fn routes() -> OpenApiRouter<SharedApi> {
    OpenApiRouter::new().routes(routes!(events))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct EventParams {
    /// Stream name.
    stream: Option<String>,
    /// Address of the issuer.
    issuer: Option<String>,
    /// Kinds of events, separated by commas: `attached`, `committed`, `certified`, `epochs`,
    /// `devices`. Default `attached`.
    kinds: Option<String>,
    /// Id of the last received event; missing for new events only. The header `Last-Event-ID` takes
    /// precedence. `@COMMIT` continues the stream of another node after its last `certified` event:
    /// with all readings that this commit has not ordered, some of which the client may know.
    after: Option<String>,
}

/// Commit of a transaction.
#[derive(Serialize, ToSchema)]
struct CommittedEvent {
    /// Index of the commit.
    commit: u64,
    /// Index of the transaction in the commit.
    leaf: u32,
    /// Ledger time of the commit, in ms since the Unix epoch.
    time: u64,
    /// Transaction id.
    id: String,
    /// Body id.
    body: String,
    /// Result of the execution.
    outcome: OutcomeView,
    /// Address of the issuer; only in filtered streams.
    #[serde(skip_serializing_if = "Option::is_none")]
    issuer: Option<String>,
    /// Sequence of the body; only in filtered streams.
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence: Option<u64>,
}

/// Data of an event, by kind.
#[derive(ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "describes the events for the OpenAPI document")]
enum EventData {
    /// `attached`.
    Attached(Box<Reading>),
    /// `committed`.
    Committed(CommittedEvent),
    /// `certified`: a quorum signed this commit and thereby all earlier ones.
    Certified {
        /// Index of the commit.
        commit: u64,
    },
    /// `lagged`: the client is too slow and disconnected; it can resume after this event id.
    Lagged {
        /// Event id.
        resume: String,
    },
    /// `epochs`: the node is in this epoch.
    Epochs {
        /// Number of the epoch.
        epoch: u32,
    },
    /// `devices`.
    Devices(Box<DeviceEvent>),
}

/// Streams server-sent events. `attached`: a reading, each body once. `committed`: a transaction of
/// any kind with its commit and outcome. `certified`, with `{"commit": N}`: a quorum signed commit
/// N and thereby all earlier ones; some N are skipped. `lagged`, with `{"resume": ID}`: sent before
/// a slow client is disconnected. A reader token restricts `attached` and `committed` to the
/// readings of its streams. `epochs`, with `{"epoch": N}`: the epoch in force, at the start of the
/// stream and after each change. `devices`: an applied change of a device or of Grants; needs a
/// token for all content, and excludes `committed`.
///
/// An event id is a cursor, or `CURSOR.COMMIT` or `CURSOR.COMMIT.LEAVES` in streams with other
/// kinds than `attached`. Each of the three can resume a stream. A cursor alone does not select a
/// commit: then commits start with the next one, or with the first one after cursor 0.
#[utoipa::path(
    get, path = "/v1/events", tag = "events",
    params(EventParams, ("Last-Event-ID" = Option<String>, Header)),
    responses(
        (status = 200, body = EventData, content_type = "text/event-stream"),
        (status = 400, body = Problem),
        (status = 503, body = Problem),
    )
)]
async fn events(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Params(query): Params<EventParams>,
    headers: HeaderMap,
) -> ApiResult<Sse<impl Stream<Item = Result<Event, Infallible>> + Send>> {
    let kinds = Kinds::parse(query.kinds.as_deref().unwrap_or("attached"))?;
    if kinds.devices { reader.require_all() } else { reader.require_no_grant() }?;
    let stream = query.stream.as_deref().map(stream_name).transpose()?;
    stream.iter().try_for_each(|name| reader.require_stream(name.as_str()))?;
    let filter = Filter {
        reader,
        stream: stream.map(|name| name.id()),
        issuer: query.issuer.map(|text| api.address(&text)).transpose()?,
    };
    let last = headers.get("last-event-id").map(|id| id.to_str().unwrap_or_default());
    let floor = query.after.as_deref().and_then(takeover::parse);
    let after = last.or(query.after.as_deref().filter(|_| floor.is_none()));
    let after = after.map(str::parse::<Resume>).transpose()?;
    let slot = api.subscribers.clone().try_acquire_owned();
    let slot = slot.map_err(|_| Problem::busy("too many open event streams"))?;
    let after = match (after, floor) {
        (None, Some(floor)) => Some(takeover::resume(&api, floor).await?),
        _ => after,
    };
    // Subscribe first: transactions attached from here on are not missed.
    let live = api.feed.subscribe();
    let reached = api.feed.progress();
    let last = *reached.borrow();
    // The status is published before the events, so no client is ahead of it.
    let newest = Cursor::newest(api.status.borrow().next);
    let cursor = after.map(|after| after.cursor);
    let shown = match after {
        Some(Resume { shown: Some(shown), .. }) => shown,
        Some(Resume { cursor: Cursor::START, .. }) => CommitProgress::all_of(CommitIndex::ZERO),
        _ => CommitProgress::all_of(last.committed),
    };
    let is_ahead = kinds.committed && shown.commit > last.committed;
    // Replayed transactions can be in the store shortly before the status includes them.
    let stored = Cursor::newest(api.checks.store.next_position());
    if is_ahead || cursor.is_some_and(|cursor| cursor > stored) {
        let shown = kinds.shown(CommitProgress::all_of(last.committed), last.certified);
        return Err(ahead(Resume { cursor: stored, shown }));
    }
    let replays = cursor.is_some() && kinds.attached;
    let subscriber = Subscriber {
        next: cursor.unwrap_or(newest).begin(),
        shown,
        // A resuming client learns the current progress at once.
        certified: if after.is_some() { CommitIndex::ZERO } else { last.certified },
        phase: if replays { Phase::Replay } else { Phase::Live { has_received: true } },
        epoch: None,
        stop: api.stopping.clone(),
        ready: VecDeque::new(),
        api,
        filter,
        floor,
        kinds,
        live,
        reached,
        _slot: slot,
    };
    let events = stream::unfold(subscriber, |mut subscriber| async move {
        let event = subscriber.next_event().await?;
        Some((Ok(event), subscriber))
    });
    Ok(Sse::new(events).keep_alive(KeepAlive::new().interval(HEARTBEAT).text("alive")))
}

/// Kinds of events that a subscriber receives.
#[derive(Clone, Copy, Default)]
struct Kinds {
    attached: bool,
    /// Whether the subscriber follows the leaves of commits, as `committed` or `devices` events.
    committed: bool,
    devices: bool,
    certified: bool,
    epochs: bool,
}

impl Kinds {
    fn parse(text: &str) -> ApiResult<Self> {
        let mut kinds = Self::default();
        for name in text.split(',') {
            match name {
                "attached" => kinds.attached = true,
                "committed" => kinds.committed = true,
                "certified" => kinds.certified = true,
                "epochs" => kinds.epochs = true,
                "devices" => kinds.devices = true,
                _ => {
                    let detail = "kinds must be attached, committed, certified, epochs or \
                                  devices, separated by commas";
                    return Err(Problem::parameter(detail));
                }
            }
        }
        // Two events of one leaf would have the same id.
        if kinds.committed && kinds.devices {
            return Err(Problem::parameter("committed and devices need one event stream each"));
        }
        Ok(Self { committed: kinds.committed || kinds.devices, ..kinds })
    }

    const fn of_finality(self) -> bool {
        self.committed || self.certified || self.epochs
    }

    /// The progress in commits that event ids contain.
    fn shown(self, shown: CommitProgress, last: CommitIndex) -> Option<CommitProgress> {
        let progress = if self.committed { shown } else { CommitProgress::all_of(last) };
        self.of_finality().then_some(progress)
    }
}

/// Filter of readings.
#[derive(Clone)]
struct Filter {
    reader: Reader,
    stream: Option<StreamId>,
    issuer: Option<Address>,
}

impl Filter {
    /// Returns `None` if a leaf is filtered out, and its body if the filter had to read the body.
    fn pass(&self, store: &dyn Store, leaf: &Leaf) -> Option<Option<SealedBody>> {
        if self.stream.is_none() && self.issuer.is_none() && self.reader.reads_all() {
            return Some(None);
        }
        let sealed = SealedBody::from_bytes(&store.sealed_body(&leaf.body)?).ok()?;
        self.matches(&sealed.body).then_some(Some(sealed))
    }

    /// Whether the subscriber has requested a body and may read it.
    fn matches(&self, body: &Body) -> bool {
        let is_selected = match body.payload.reading() {
            Some(data) => {
                self.stream.is_none_or(|stream| stream == data.stream.id())
                    && self.reader.reads(data.stream.as_str())
            }
            None => self.stream.is_none() && self.reader.reads_all(),
        };
        is_selected && self.issuer.is_none_or(|issuer| issuer == body.issuer)
    }
}

impl CommittedEvent {
    fn of(
        leaf: &Leaf,
        (index, number, time): (CommitIndex, u32, Time),
        sealed: Option<SealedBody>,
        kind: NetworkKind,
    ) -> Self {
        let body = sealed.map(|sealed| sealed.body);
        Self {
            commit: index.0,
            leaf: number,
            time: time.as_millis(),
            id: leaf.tx.to_string(),
            body: leaf.body.to_string(),
            outcome: leaf.outcome.into(),
            issuer: body.as_ref().map(|body| body.issuer.text(kind)),
            sequence: body.as_ref().map(|body| body.sequence.0),
        }
    }
}

/// The error for a cursor that is ahead of this node. Waiting would leave a gap.
fn ahead(newest: Resume) -> Problem {
    let detail = format!(
        "cursor ahead of this node, which is at {newest}: the cursor is from another node, or this \
         node lost data; start again with after=0 or with a cursor of this node"
    );
    Problem::new(StatusCode::BAD_REQUEST, "cursor", detail)
}
