//! Open bodies on disk.
//!
//! The log marks own attachments, so a body that settles in time costs no further write. A body
//! that stays open gets a copy, which lets pruning pass.
//!
//! Invariant: each open body has a copy, or an own attachment at or above [`StateKey::OpenFrom`].
//! Pruning stops at that position.

use alloc::collections::BTreeMap;

use super::{BodyKey, OpenBodies, OpenBody, Progress};
use crate::{
    codec::Decode as _,
    digest::BodyId,
    machine::{
        execution::Archive,
        interface::{Context, LogEntry, Reads, StateKey, Table, Tables, scan},
    },
    time::{Span, Time},
    tx::SealedBody,
    units::{Position, Round},
};

/// Time after which an open body gets a copy.
const COPY_AFTER: Span = Span::from_secs(10);
/// Limit of copies per review: 8 MiB at most.
const COPIES_AT_ONCE: usize = 256;
/// Log entries that are searched in a store without [`StateKey::OpenFrom`]. Its program gave older
/// bodies up, so their issuers may have repeated them with other sequences.
const LOOK_BACK: u64 = 1 << 15;
/// Log entries per read.
const PAGE: usize = 1_024;

impl Archive<'_> {
    /// A body of the log, or an acknowledged body that is kept until it has a settled outcome.
    pub fn kept_body(&self, id: &BodyId) -> Option<SealedBody> {
        let copy = || self.reads().record(Table::State, &StateKey::OpenBody(*id).to_bytes());
        SealedBody::from_bytes(&self.reads().sealed_body(id).or_else(copy)?).ok()
    }
}

impl OpenBodies {
    /// Reads the open bodies of a store. `round` is that of its last commit.
    pub(crate) fn restore(now: Time, round: Round, tables: &mut Tables<'_>) -> Self {
        let reads = tables.store;
        let archive = Archive::new(tables.store);
        let open_from = tables.read_state(StateKey::OpenFrom).unwrap_or_else(|| {
            let last = reads.newest(1).pop().map_or(0, |entry| entry.position.0);
            let from = Position(last.saturating_sub(LOOK_BACK));
            tables.write_state(StateKey::OpenFrom, &from);
            from
        });
        let waiting = OpenBody::new(None, Progress::Waiting(now));
        let mut found: BTreeMap<_, _> = copies(reads).map(|id| (id, waiting)).collect();
        for LogEntry { position, id, attachment, body, is_own, .. } in log(open_from, reads) {
            if is_own {
                found.entry(body).or_insert(OpenBody { logged: Some((position, now)), ..waiting });
            }
            let Some(open) = found.get_mut(&body) else { continue };
            match archive.verdict(&id) {
                None => open.progress = Progress::Attached(id, attachment.anchor.round.min(round)),
                // A copy leaves with the outcome, so this one is of a later acknowledgement.
                Some(verdict) if verdict.outcome.is_void() || open.logged.is_none() => {}
                Some(_) => drop(found.remove(&body)),
            }
        }
        let keyed = |(id, open)| Some((BodyKey::new(&archive.kept_body(&id)?.body, id), open));
        let mut restored = Self { open_from, ..Self::default() };
        // Sorted, so that a registration precedes the bodies behind it.
        for (key, open) in BTreeMap::from_iter(found.into_iter().filter_map(keyed)) {
            let until = tables.read_state(StateKey::OpenUntil(key.id));
            restored.insert(key, OpenBody { until, ..open }, tables);
        }
        restored
    }

    /// The position from which the log must stay.
    pub(crate) const fn keep_from(&self) -> Position {
        self.open_from
    }

    /// Copies old bodies, and raises [`StateKey::OpenFrom`] at most to `next`.
    pub(super) fn copy_old(&mut self, next: Position, cx: &mut Context<'_>) {
        let mut open_from = next;
        let mut room = COPIES_AT_ONCE;
        for (key, open) in &mut self.bodies {
            let Some((position, since)) = open.logged else { continue };
            if room > 0
                && since + COPY_AFTER <= cx.now
                && let Some(sealed) = cx.reads.sealed_body(&key.id)
            {
                cx.out.writes.records.set_state(StateKey::OpenBody(key.id), Some(sealed));
                open.logged = None;
                room -= 1;
            } else {
                open_from = open_from.min(position);
            }
        }
        if open_from != self.open_from {
            self.open_from = open_from;
            cx.tables().write_state(StateKey::OpenFrom, &open_from);
        }
    }
}

/// Ids of the bodies with a copy.
fn copies(reads: &dyn Reads) -> impl Iterator<Item = BodyId> {
    scan(Table::State, StateKey::OpenBody(BodyId::ZERO).to_bytes(), reads).map_while(|(key, _)| {
        let id = BodyId(*key.last_chunk()?);
        (StateKey::OpenBody(id).to_bytes() == key).then_some(id)
    })
}

fn log(from: Position, reads: &dyn Reads) -> impl Iterator<Item = LogEntry> {
    let first = Some(reads.log(from, PAGE));
    core::iter::successors(first, |page| {
        Some(reads.log(page.last()?.position.checked_add(1)?, PAGE))
    })
    .flatten()
}
