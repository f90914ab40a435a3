//! Retry policy: selects the open bodies that need another attachment.
//!
//! Commits drive the review. Without a new commit, a new attachment would get no better anchor.

use alloc::vec::Vec;

use super::{BodyKey, OpenBodies, OpenBody, Progress};
use crate::{
    digest::TxId,
    machine::{
        execution::{Archive, account, consumed_key},
        interface::{Context, Reads, Table, Tables},
    },
    time::{Span, Time},
    tx::SealedBody,
    units::{Position, Round},
};

/// Shortest time between two reviews.
const REVIEW_EVERY: Span = Span::from_millis(100);
/// Limit of bodies that one review finds due, and of those that it removes.
const BODIES_AT_ONCE: usize = 256;
/// Shortest time that the host has for a submission, and the interval of looks for an account.
const RECHECK: Span = Span::from_secs(1);

/// The pause before the next attachment. It doubles from 100 ms, after which an empty compute
/// budget admits most bodies, to 6.4 s.
pub(super) fn pause(attempts: u32) -> Span {
    Span::from_millis(100 << attempts.min(6))
}

/// The next step for a body without a live attachment.
enum Action {
    Attach,
    AwaitAccount,
    Remove,
}

impl OpenBodies {
    /// Reviews all bodies after the commit of `round`. `next` is the next position of the log.
    pub(crate) fn review(&mut self, round: Round, next: Position, cx: &mut Context<'_>) {
        if cx.now < self.next_review {
            return;
        }
        self.next_review = cx.now + REVIEW_EVERY;
        self.select_due(round, cx);
        self.copy_old(next, cx);
        let is_unregistered = |(key, open): &(&BodyKey, &OpenBody)| {
            matches!(open.progress, Progress::NoAccount(_)) && !self.has_registration(key.issuer)
        };
        self.unregistered = self.bodies.iter().filter(is_unregistered).count();
    }

    fn select_due(&mut self, round: Round, cx: &mut Context<'_>) {
        let (now, horizon) = (cx.now, cx.shared.horizon());
        let (mut settled, mut paused) = (Vec::new(), None);
        self.due.clear();
        for (key, open) in &mut self.bodies {
            let from = match open.progress {
                Progress::Attached(_, anchor) if horizon.is_stale(anchor, round) => now,
                Progress::Attached(..) => continue,
                Progress::Waiting(from) | Progress::NoAccount(from) => from,
            };
            if now < from || paused == Some(key.issuer) {
                paused = Some(key.issuer);
                continue;
            }
            match decide(key, &cx.tables()) {
                Action::Attach => {
                    open.progress = Progress::Waiting(now);
                    self.due.push(*key);
                }
                Action::AwaitAccount => open.progress = Progress::NoAccount(now + RECHECK),
                Action::Remove => settled.push(*key),
            }
            if self.due.len().max(settled.len()) == BODIES_AT_ONCE {
                break;
            }
        }
        settled.iter().for_each(|key| self.remove(key, cx));
    }

    /// Returns the due bodies. Each is due again after a pause, unless the host submits it.
    pub(crate) fn take_due(&mut self, now: Time, reads: &dyn Reads) -> Vec<SealedBody> {
        let take = |key: BodyKey| {
            let open = self.bodies.get_mut(&key)?;
            let Progress::Waiting(_) = open.progress else { return None };
            open.attempts = open.attempts.saturating_add(1);
            open.progress = Progress::Waiting(now + pause(open.attempts).max(RECHECK));
            Archive::new(reads).kept_body(&key.id)
        };
        self.due.drain(..).filter_map(take).collect()
    }
}

fn decide(key: &BodyKey, tables: &Tables<'_>) -> Action {
    let BodyKey { issuer, sequence, id } = key;
    match account(issuer, tables) {
        None if sequence.registers() => Action::Attach,
        // The issuer will use the sequence again, so `no_account` is the last outcome.
        None if Archive::new(tables.store).is_registration_refused(issuer) => Action::Remove,
        None => Action::AwaitAccount,
        Some(account) if account.is_fresh(*sequence) => Action::Attach,
        // The commit that used the sequence can be pruned, or skipped by a snapshot. Only a body
        // that is known to have lost is attached again, for the outcome `seq_used`.
        Some(_) => {
            let winner: Option<TxId> =
                tables.read(Table::Consumed, &consumed_key(issuer, *sequence));
            let has_lost = match winner {
                Some(tx) => tables.store.entry(&tx).is_none_or(|entry| entry.body != *id),
                None => Archive::new(tables.store).lowest().0 == 1,
            };
            if has_lost { Action::Attach } else { Action::Remove }
        }
    }
}
