//! Takeover of an event stream from another node: resumes after a commit in place of a cursor.
//!
//! Commits are equal at all nodes. The subscriber replays the log from a position before all
//! readings that the commit has not ordered, and skips the others.

use std::time::Duration;

use axum::http::StatusCode;
use weft_core::{
    digest::BodyId,
    machine::Archive,
    units::{CommitIndex, Position},
};
use weft_storage::Store;

use super::resume::{CommitProgress, Resume};
use crate::api::{
    context::Api,
    http::{
        params::Cursor,
        problem::{ApiResult, Problem},
    },
};

/// Log entries that are searched for unordered transactions.
const LOOK_BACK: u64 = 1 << 15;

/// Commits and transactions that one takeover reads. An older commit is refused.
const READS_MAX: usize = 1 << 19;

/// Parses `@COMMIT`; `None` for other event ids.
pub(super) fn parse(after: &str) -> Option<CommitIndex> {
    after.strip_prefix('@')?.parse().ok().map(CommitIndex)
}

/// Returns the event id of this node from which a stream continues after commit `floor`.
pub(super) async fn resume(api: &Api, floor: CommitIndex) -> ApiResult<Resume> {
    // Read before the last commit: a transaction is then ordered by `last`, or among the newest.
    let newest = Position(api.checks.store.next_position().0.saturating_sub(LOOK_BACK));
    let last = api.feed.progress().borrow().committed;
    if floor > last {
        let detail = format!("this node is at commit {last}, before commit {floor}; retry later");
        let behind = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "behind", detail);
        return Err(behind.retry_after(Duration::from_secs(1)));
    }
    let start = api.read(move |store| first_position(store, floor, last, newest)).await?;
    let is_stored = api.pruned_at().is_none_or(|pruned| pruned <= floor.0);
    let start = start.filter(|_| is_stored).ok_or_else(|| {
        let detail = format!(
            "cannot resume after commit {floor}, which is pruned or too far before commit {last}; \
             query the missed readings by time, and start a new stream"
        );
        Problem::new(StatusCode::BAD_REQUEST, "cursor", detail)
    })?;
    Ok(Resume {
        cursor: Cursor::newest(start),
        members: 0,
        shown: Some(CommitProgress::all_of(floor)),
    })
}

/// Whether a commit up to `floor` contains the body.
pub(super) fn is_ordered_by(store: &dyn Store, body: &BodyId, floor: CommitIndex) -> bool {
    let archive = Archive::new(store);
    let attachments = store.attachments(body);
    attachments.iter().filter_map(|id| archive.place(id)).any(|place| place.index <= floor)
}

/// Lowers `start` to the first attachment of each body in the commits after `floor`.
fn first_position(
    store: &dyn Store,
    floor: CommitIndex,
    last: CommitIndex,
    mut start: Position,
) -> Option<Position> {
    let mut budget = READS_MAX;
    for before in floor.0..last.0 {
        let leaves = Archive::new(store).leaves(CommitIndex(before + 1))?;
        budget = budget.checked_sub(leaves.len() + 1)?;
        let entries =
            leaves.iter().filter_map(|leaf| store.entry(store.attachments(&leaf.body).first()?));
        start = entries.map(|entry| entry.position).fold(start, Ord::min);
    }
    Some(start)
}
