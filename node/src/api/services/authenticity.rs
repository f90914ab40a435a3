//! Authenticity in answers: the next sequence of an account, and lists in the order of the log.
//!
//! A reading under a new key can arrive before this node executes the change of the key. A cursor
//! that passed the reading would lose it. So a list waits at an unordered body whose key is not in
//! force, until the body has an outcome. The same holds for an issuer that is not a member yet.
//!
//! Invariant: any number of foreign bodies delays a list by at most twice [`OUTCOME_WAIT`].

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_core::{
    account::Account,
    address::Address,
    authenticity::Authentic,
    codec::Decode as _,
    digest::{BodyId, TxId},
    machine::{Archive, LogEntry, Status},
    object::{Object, ObjectKey},
    outcome::Outcome,
    replay::SequenceRestart,
    tx::{Body, Payload, SealedBody},
    units::{Position, Sequence},
};
use weft_storage::Store;

/// Shortest wait for an outcome. A working committee commits within a second.
const OUTCOME_WAIT: Duration = Duration::from_secs(2);
/// Interval at which a waiting list reads the store again.
pub(crate) const OUTCOME_POLL: Duration = Duration::from_millis(20);
/// Bodies that the search for the next sequence reads. Beyond, only the ledger counts.
const SEARCHED_MAX: usize = 1_024;

/// A list must wait for the outcome of a body.
pub(crate) struct Undecided;

/// The filter of all lists, with their shared time limit.
#[derive(Debug, Default)]
pub(crate) struct ListFilter(Mutex<WaitState>);

#[derive(Debug, Default)]
struct WaitState {
    /// No list waits below this position.
    released: Position,
    /// The start of the running wait, and the end of the log at that time.
    running: Option<(Instant, Position)>,
}

impl ListFilter {
    /// Checks the body of a log entry for a list. `None` for a foreign body, and for one that
    /// the ledger refuses.
    pub(crate) fn check<'b>(
        &self,
        store: &dyn Store,
        status: &Status,
        entry: &LogEntry,
        body: &'b Body,
    ) -> Result<Option<Authentic<'b>>, Undecided> {
        let archive = Archive::new(store);
        let verdict = archive.verdict(&entry.id);
        let is_ordered = verdict.is_some();
        let attachments = store.attachments(&entry.body);
        let is_applied = verdict.is_some_and(|it| it.outcome == Outcome::Applied);
        if !is_applied && is_refused(store, entry, body, &attachments) {
            return Ok(None);
        }
        let (_, time) = status.committed;
        let is_admitted = archive.admits(body, &attachments, &status.epoch.current.config, time);
        match archive.authenticate(body, &attachments) {
            Some(authentic) if is_admitted => Ok(Some(authentic)),
            _ if is_ordered => Ok(None),
            _ if self.waits_at(entry.position, store.next_position()) => Err(Undecided),
            // The issuer knows a commit that this node lacks, and that commit can admit it.
            authentic => Ok(authentic
                .filter(|_| entry.attachment.anchor.round.count() > status.anchor.round.count())),
        }
    }

    fn waits_at(&self, position: Position, end: Position) -> bool {
        let mut state = self.0.lock();
        if let Some((_, end)) = state.running.take_if(|(since, _)| since.elapsed() >= OUTCOME_WAIT)
        {
            state.released = end;
        }
        if position >= state.released {
            state.running.get_or_insert_with(|| (Instant::now(), end));
        }
        position >= state.released
    }
}

/// Whether the ledger has refused a body, or has given its sequence to another body.
fn is_refused(store: &dyn Store, entry: &LogEntry, body: &Body, attachments: &[TxId]) -> bool {
    let archive = Archive::new(store);
    let is_refusal = |id: &TxId| {
        archive
            .verdict(id)
            .is_some_and(|it| !it.outcome.is_void() && it.outcome != Outcome::Applied)
    };
    // First, because a commit between the two reads can give a further attachment `seq_used`.
    let has_refusal = attachments.iter().any(is_refusal);
    match archive.consumer(&body.issuer, body.sequence) {
        Some(id) => is_refusal(&id) || store.entry(&id).is_some_and(|it| it.body != entry.body),
        None => has_refusal,
    }
}

/// Decodes the body of a log entry. The store contains valid bodies only.
pub(crate) fn stored_body(store: &dyn Store, entry: &LogEntry) -> Option<SealedBody> {
    SealedBody::from_bytes(&store.sealed_body(&entry.body)?).ok()
}

/// Checks a stored body.
pub(crate) fn authenticate<'b>(
    store: &dyn Store,
    id: &BodyId,
    body: &'b Body,
) -> Option<Authentic<'b>> {
    Archive::new(store).authenticate(body, &store.attachments(id))
}

/// The sequences that changes of the key have reopened for the account at `address`.
pub(crate) fn sequence_restart(archive: Archive<'_>, address: &Address) -> Option<SequenceRestart> {
    match archive.object(&ObjectKey::sequence_restart(address))? {
        Object::SequenceRestart(restart) => Some(restart),
        _ => None,
    }
}

/// One above the highest sequence that the ledger has used, or that a stored body has under the key
/// of `account` or under a key to which that key rotates. Bodies from before a restart of the
/// sequences do not count: their key can be in force again.
pub(crate) fn next_sequence(
    store: &dyn Store,
    address: &Address,
    mut account: Account,
) -> Sequence {
    let archive = Archive::new(store);
    let mut next = account.next();
    let restart = sequence_restart(archive, address);
    let mut highest = Vec::new();
    for id in store.highest_bodies(address, next, SEARCHED_MAX) {
        let Some(sealed) = archive.kept_body(&id) else { continue };
        if restart.as_ref().is_some_and(|restart| !restart.admits(&sealed.body, |_| true)) {
            continue;
        }
        let is_last = Authentic::under(&sealed.body, Some(&account)).is_some();
        highest.push((id, sealed.body));
        if is_last {
            break;
        }
    }
    for (id, body) in highest.iter().rev() {
        let Some(body) = Authentic::under(body, Some(&account)) else { continue };
        next = Sequence(body.sequence.0 + 1);
        let has_failed = |tx: &_| {
            archive
                .verdict(tx)
                .is_some_and(|it| !it.outcome.is_void() && it.outcome != Outcome::Applied)
        };
        if let Payload::KeyRotate(rotation) = &body.payload
            && !store.attachments(id).iter().any(has_failed)
        {
            account.rotate(address, rotation.key.id());
        }
    }
    next
}
