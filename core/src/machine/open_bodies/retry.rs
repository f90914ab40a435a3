//! Retry policy: selects the open bodies that need another attachment.
//!
//! Commits drive the review. Without a new commit, a new attachment would get no better anchor.
//!
//! Invariant: a review reads the store for a limited number of issuers, and once for each.

use alloc::vec::Vec;

use super::{BodyKey, OpenBodies, Progress};
use crate::{
    account::Account,
    address::Address,
    digest::TxId,
    machine::{
        execution::{Archive, account, consumed_key},
        interface::{Context, Reads, StateKey, Table, Tables},
    },
    time::{Span, Time},
    tx::SealedBody,
    units::{Position, Round},
};

/// Shortest time between two reviews.
const REVIEW_EVERY: Span = Span::from_millis(100);
/// Limit of bodies that one review finds due, of those that it removes, and of issuers.
const BODIES_AT_ONCE: usize = 256;
/// Shortest time that the host has for a submission, and between two looks for an account.
const RECHECK: Span = Span::from_secs(1);
/// Time between two looks for an account, per unregistered body: at most 100 looks per second.
const RECHECK_PER_BODY_MS: u64 = 10;
/// Ledger time for which a body waits for its account. A node that replays commits has the ledger
/// time of those commits, so an outage of the node ends no body.
const ACCOUNT_PATIENCE: Span = Span::from_secs(3_600);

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

/// The state of an issuer on the ledger.
enum Issuer {
    Registered(Account),
    /// The issuer will use its sequences again, so `no_account` is the last outcome of its bodies.
    Refused,
    Unknown,
}

impl Issuer {
    fn read(address: &Address, tables: &Tables<'_>) -> Self {
        match account(address, tables) {
            Some(account) => Self::Registered(account),
            None if Archive::new(tables.store).is_registration_refused(address) => Self::Refused,
            None => Self::Unknown,
        }
    }
}

impl OpenBodies {
    /// Reviews the bodies after the commit with this round and ledger time. `next` is the next
    /// position of the log.
    pub(crate) fn review(
        &mut self,
        round: Round,
        time: Time,
        next: Position,
        cx: &mut Context<'_>,
    ) {
        if cx.now < self.next_review {
            return;
        }
        self.next_review = cx.now + REVIEW_EVERY;
        self.select_due(round, time, cx);
        self.copy_old(next, cx);
    }

    fn select_due(&mut self, round: Round, time: Time, cx: &mut Context<'_>) {
        let now = cx.now;
        let horizon = cx.shared.horizon();
        let recheck = Span::from_millis(self.unregistered as u64 * RECHECK_PER_BODY_MS);
        let mut settled = Vec::new();
        let mut paused = None;
        let mut last = None::<(Address, Issuer)>;
        let mut issuers = 0;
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
            last.take_if(|(address, _)| *address != key.issuer);
            issuers += usize::from(last.is_none());
            if issuers > BODIES_AT_ONCE {
                break;
            }
            let read = || (key.issuer, Issuer::read(&key.issuer, &cx.tables()));
            let (_, issuer) = last.get_or_insert_with(read);
            let action = decide(key, issuer, &cx.tables());
            self.unregistered -= usize::from(open.is_unregistered);
            open.is_unregistered = matches!(action, Action::AwaitAccount);
            self.unregistered += usize::from(open.is_unregistered);
            match action {
                Action::Attach => {
                    open.progress = Progress::Waiting(now);
                    self.due.push(*key);
                }
                Action::AwaitAccount if open.until.is_none_or(|until| time < until) => {
                    open.progress = Progress::NoAccount(now + recheck.max(RECHECK));
                    open.until.get_or_insert_with(|| {
                        let until = time + ACCOUNT_PATIENCE;
                        cx.tables().write_state(StateKey::OpenUntil(key.id), &until);
                        until
                    });
                }
                Action::AwaitAccount | Action::Remove => settled.push(*key),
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

fn decide(key: &BodyKey, state: &Issuer, tables: &Tables<'_>) -> Action {
    let BodyKey { issuer, sequence, id, .. } = key;
    match state {
        Issuer::Refused | Issuer::Unknown if sequence.registers() => Action::Attach,
        Issuer::Refused => Action::Remove,
        Issuer::Unknown => Action::AwaitAccount,
        Issuer::Registered(account) if account.is_fresh(*sequence) => Action::Attach,
        // The commit that used the sequence can be pruned, or skipped by a snapshot. Only a body
        // that is known to have lost is attached again, for the outcome `seq_used`.
        Issuer::Registered(_) => {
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
