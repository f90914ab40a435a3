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

mod commits;
mod filter;
mod kinds;
mod ordered;
mod resume;
mod subscriber;
mod takeover;

use std::{collections::VecDeque, time::Duration};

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
use serde::Deserialize;
use weft_core::units::CommitIndex;
use weft_routes::{audiences::READINGS, routes};

use self::{
    commits::LeafStart,
    filter::Filter,
    kinds::Kinds,
    subscriber::{Phase, Subscriber},
};
#[cfg(test)]
use super::agreements::StepView;
use super::{
    Routes,
    events::resume::{CommitProgress, Resume},
};
#[cfg(test)]
use crate::api::views::Reading;
use crate::api::{
    context::{Api, SharedApi},
    http::{
        ClientProtocol,
        params::{Cursor, Params},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    services::reader::Reader,
};

/// Interval of comments that keep an idle connection open.
const HEARTBEAT: Duration = Duration::from_secs(15);

pub(super) fn routes() -> Routes {
    routes! {
        tag "events";

        /// Streams server-sent events. `attached`: a reading, each body once. `committed`: a
        /// transaction of any kind with its commit and outcome. `certified`, with `{"commit": N}`:
        /// a quorum signed commit N and thereby all earlier ones; some N are skipped. `lagged`,
        /// with `{"resume": ID}`: sent before a slow client is disconnected. A reader token
        /// restricts `attached` and `committed` to the readings of its streams. `epochs`, with
        /// `{"epoch": N}`: the epoch in force, at the start of the stream and after each change.
        /// `devices`: an applied change of a device or of Grants. `agreements`: a step of an
        /// agreement, once its commit is certified; the code `pruned` refuses a cursor that would
        /// leave a gap. These two kinds need a token for all content, and exclude each other and
        /// `committed`.
        ///
        /// `readings`: the decoded readings of a transaction that took effect, in ledger order.
        /// This kind excludes the other kinds of commits, follows a reader token, and leaves no gap
        /// either. Without `attached`, the event ids after `0` or `0.COMMIT` are valid at every
        /// node.
        ///
        /// Each member of a bundle has its own `attached` and `readings` event. It also has its own
        /// `committed` event if the request has `attached`, a stream, a device, or a token for some
        /// streams. Without `protocol=8`, `leaf` counts members like transactions in `readings`,
        /// and in `committed` beside `attached`, so that no two of these events share a position.
        ///
        /// A body under a key that the ledger does not authorise for its issuer appears only as
        /// `committed` in a stream without a filter.
        ///
        /// An event id is a cursor, or `CURSOR.COMMIT` or `CURSOR.COMMIT.LEAVES` in streams with
        /// other kinds than `attached`. Each of the three can resume a stream. A cursor alone does
        /// not select a commit: then commits start with the next one, or with the first one after
        /// cursor 0. Inside of a bundle, `-MEMBERS` follows the cursor.
        get "/v1/events" => events, Rule::streams(&READINGS), (
            params(EventParams, ("Last-Event-ID" = Option<String>, Header)),
            responses(
                (status = 200, body = EventData, content_type = "text/event-stream"),
                (status = 400, body = Problem),
                (status = 404, description = "`pruned`", body = Problem),
                (status = 409, description = "`ambiguous`", body = Problem),
                (status = 503, body = Problem),
            ),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct EventParams {
    /// Stream name, or `OWNER/DEVICE/STREAM` with the address of the owner.
    stream: Option<String>,
    /// Address of the issuer, a published name as `DEVICE` or `OWNER/DEVICE`, or `all`. A name
    /// follows changes of its signer. Default: the sensor that `stream` means, as in
    /// `/v1/readings`; without `stream`, all issuers.
    issuer: Option<String>,
    /// Address of the owner who has published the device of `stream` or `issuer`.
    owner: Option<String>,
    /// Up to four addresses, separated by commas, whose devices and readings take precedence.
    caller: Option<String>,
    /// Address that the agreements of `agreements` events name as a party, an arbiter, a device, or
    /// the account of a source.
    account: Option<String>,
    /// Kinds of events, separated by commas: `attached`, `committed`, `certified`, `readings`,
    /// `epochs`, `devices`, `agreements`. Default `attached`.
    kinds: Option<String>,
    /// Id of the last received event; missing for new events only. The header `Last-Event-ID` takes
    /// precedence. `@COMMIT` continues the stream of another node after its last `certified` event:
    /// with all readings that this commit has not ordered, some of which the client may know.
    after: Option<String>,
}

/// Data of an event, by kind.
#[cfg(test)]
#[derive(utoipa::ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "describes the events for the OpenAPI document")]
enum EventData {
    /// `attached`.
    Attached(Box<Reading>),
    /// `committed`.
    Committed(weft_api::Committed),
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
    Devices(Box<weft_api::devices::DeviceEvent>),
    /// `agreements`.
    Agreements(Box<StepView>),
    /// `readings`.
    Readings(Box<weft_api::FinalReadings>),
}

async fn events(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Params(query): Params<EventParams>,
    protocol: ClientProtocol,
    headers: HeaderMap,
) -> ApiResult<Sse<impl Stream<Item = Result<Event, !>> + Send>> {
    let kinds = Kinds::parse(query.kinds.as_deref().unwrap_or("attached"))?;
    let filter = Filter::new(&api, reader, &query, kinds).await?;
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
        _ => CommitProgress::all_of(kinds.last_commit(last)),
    };
    let shown = if kinds.is_gapless() { without_gap(&api, shown)? } else { shown };
    let is_ahead = kinds.commits.is_some() && shown.commit > last.committed;
    // Replayed transactions can be in the store shortly before the status includes them.
    let stored = Cursor::newest(api.checks.store.next_position());
    if is_ahead || cursor.is_some_and(|cursor| cursor > stored) {
        let shown = kinds.shown(CommitProgress::all_of(last.committed), last.certified);
        return Err(ahead(Resume { cursor: stored, members: 0, shown }));
    }
    let replays = cursor.is_some() && kinds.attached;
    let subscriber = Subscriber {
        next: cursor.unwrap_or(newest).begin(),
        resumed: after,
        shown,
        unread: LeafStart::default(),
        protocol,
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

/// Refuses a cursor after which events may be pruned. Cursor 0 means the oldest stored commit.
fn without_gap(api: &Api, shown: CommitProgress) -> ApiResult<CommitProgress> {
    let Some(pruned) = api.pruned_at().filter(|pruned| *pruned > shown.commit.0) else {
        return Ok(shown);
    };
    if shown == CommitProgress::all_of(CommitIndex::ZERO) {
        return Ok(CommitProgress::all_of(CommitIndex(pruned)));
    }
    let detail = format!(
        "the events after commit {} are pruned up to commit {pruned}; ask an archive node, or \
         start again with after=0",
        shown.commit
    );
    Err(api.pruned_problem(StatusCode::NOT_FOUND, detail))
}

/// The error for a cursor that is ahead of this node. Waiting would leave a gap.
fn ahead(newest: Resume) -> Problem {
    let detail = format!(
        "cursor ahead of this node, which is at {newest}: the cursor is from another node, or this \
         node lost data; start again with after=0 or with a cursor of this node"
    );
    Problem::new(StatusCode::BAD_REQUEST, "cursor", detail)
}
