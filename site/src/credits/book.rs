//! Book of credits: the content of `credits.toml`, and the rule that holds a credit for the owner.
//!
//! Invariants: the hook's credits of any 24 hours add up to at most the limit. Only the owner
//! releases a held credit. The signer, and not this book, knows all paid and declined ids.

use serde::{Deserialize, Serialize};
use weft_sdk::{Error, ErrorKind};

use crate::{owner::credit::Unpaid, state_file::State};

const DAY_MS: u64 = 86_400_000;

/// Time for which providers repeat a request, in ms.
const REPEAT_MS: u64 = 3 * DAY_MS;

/// Credits of the hook per day. Further ones wait for the owner.
const COUNTED_MAX: usize = 5_000;

/// Waiting credits. A further one is refused, and its provider repeats it.
const WAITING_MAX: usize = 1_000;

/// Declined credits. Beyond, the oldest one leaves the list until its id is reported again.
const DECLINED_MAX: usize = 1_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Book {
    pub(super) daily_limit: u64,
    /// The time of the last restore without the replaced folder. The declines from after its backup
    /// are lost, unless a partner has that part of the ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    declines_lost_at: Option<u64>,
    /// The credits that have used the limit.
    counted: Vec<Entry>,
    /// The oldest first.
    pub(super) held: Vec<Held>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry {
    pub(super) id: String,
    pub(super) to: String,
    pub(super) amount: u64,
    pub(super) time: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Held {
    pub(super) is_declined: bool,
    pub(super) cause: String,
    pub(super) entry: Entry,
}

/// The sender of a credit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    Hook,
    /// An owner, who can pay any amount anyway.
    Owner,
    /// An owner who only asks for the state of a payment.
    DryRun,
    /// An owner who releases a held credit.
    Approval,
}

impl State for Book {}

impl Book {
    /// Whether the site signs a credit whose id is unpaid. Otherwise the credit is held.
    pub(super) fn admit(
        &mut self,
        entry: &Entry,
        sender: Sender,
        unpaid: Unpaid,
    ) -> Result<bool, Error> {
        self.counted.retain(|counted| is_recent(counted, entry.time));
        let mut known = self.counted.iter().chain(self.held.iter().map(|held| &held.entry));
        if let Some(first) = known.find(|known| known.id == entry.id)
            && (first.to != entry.to || first.amount != entry.amount)
        {
            return Err(id_used(&entry.id));
        }
        if self.find(&entry.id).is_some() {
            // A provider repeats its requests, and a list has all payments. Neither may overrule
            // the owner, also when the limit has room again.
            return Ok(sender == Sender::Approval);
        }
        if sender == Sender::DryRun {
            return Ok(false);
        }
        if unpaid.is_declined && sender != Sender::Approval {
            // The entry lets the owner approve the payment after all.
            let cause = "you have declined it earlier".to_owned();
            self.counted.retain(|counted| counted.id != entry.id);
            self.held.push(Held { is_declined: true, cause, entry: entry.clone() });
            self.decline(&entry.id);
            return Ok(false);
        }
        // This also holds an owner's credit, because a replay would otherwise pay each such id
        // again.
        if let Some(doubt) = unpaid.doubt {
            return self.defer(entry, &format!("it may be paid already: {doubt}")).map(|()| false);
        }
        // The customer has paid, so a refusal would lose the top-up once the provider gives up.
        if let Some(obstacle) = unpaid.obstacle {
            return self.defer(entry, &obstacle).map(|()| false);
        }
        if sender != Sender::Hook {
            return Ok(true);
        }
        if self.may_lack_declines(entry.time) {
            let cause = "the site was restored, and you may have declined it after the backup";
            return self.defer(entry, cause).map(|()| false);
        }
        // An earlier try of this id has paid nothing, so the money counts from now, and only once.
        self.counted.retain(|counted| counted.id != entry.id);
        let left = self.daily_limit.saturating_sub(self.used(entry.time));
        if entry.amount > left || self.counted.len() >= COUNTED_MAX {
            return self.defer(entry, "it exceeds the daily limit of the hook").map(|()| false);
        }
        // Counted before the signature, so a crash can waste a part of the limit, but never exceed
        // it.
        self.counted.push(entry.clone());
        Ok(true)
    }

    /// Lets a credit wait, which then uses no part of the limit.
    pub(super) fn defer(&mut self, entry: &Entry, cause: &str) -> Result<(), Error> {
        self.release(&entry.id);
        // Dropping an older entry would lose a customer's payment, while the provider repeats a
        // refused request.
        if self.waiting() >= WAITING_MAX {
            let cause = format!("{WAITING_MAX} top-ups wait for the owner of the site");
            return Err(Error::new(ErrorKind::Unreachable, cause).next("repeat the request later"));
        }
        self.counted.retain(|counted| counted.id != entry.id);
        self.held.push(Held { is_declined: false, cause: cause.to_owned(), entry: entry.clone() });
        Ok(())
    }

    pub(super) fn decline(&mut self, id: &str) {
        for held in self.held.iter_mut().filter(|held| held.entry.id == id) {
            held.is_declined = true;
        }
        if self.held.len() - self.waiting() > DECLINED_MAX
            && let Some(oldest) =
                self.held.iter().position(|it| it.is_declined && it.entry.id != id)
        {
            self.held.remove(oldest);
        }
    }

    pub(super) fn release(&mut self, id: &str) {
        self.held.retain(|held| held.entry.id != id);
    }

    /// Takes over the limit, its use and the held credits of the folder that a restore replaces.
    /// Without that folder, any new id can be one that the owner has declined.
    pub(super) fn restore(&mut self, later: Option<&Self>, now: u64) {
        let Some(later) = later else {
            self.declines_lost_at = Some(now);
            return;
        };
        self.declines_lost_at = self.declines_lost_at.max(later.declines_lost_at);
        if !later.is_in_use() {
            return;
        }
        self.daily_limit = later.daily_limit;
        // The later credits return from partners or with a replay, so they still use the limit.
        self.counted.retain(|entry| later.counted.iter().all(|newer| newer.id != entry.id));
        self.counted.extend(later.counted.iter().cloned());
        self.held.retain(|held| later.find(&held.entry.id).is_none());
        self.held.extend(later.held.iter().cloned());
    }

    /// Whether a provider can still repeat a credit whose decline a restore has lost.
    pub(super) fn may_lack_declines(&self, now: u64) -> bool {
        self.waits_until(now).is_some()
    }

    /// The end of the time in which each new credit of the hook waits, unless it has passed.
    pub(super) fn waits_until(&self, now: u64) -> Option<u64> {
        let end = self.declines_lost_at?.saturating_add(REPEAT_MS);
        (now < end).then_some(end)
    }

    pub(super) const fn is_in_use(&self) -> bool {
        self.daily_limit > 0 || !self.counted.is_empty() || !self.held.is_empty()
    }

    pub(super) fn find(&self, id: &str) -> Option<&Held> {
        self.held.iter().find(|held| held.entry.id == id)
    }

    pub(super) fn waiting(&self) -> usize {
        self.held.iter().filter(|held| !held.is_declined).count()
    }

    pub(super) fn used(&self, now: u64) -> u64 {
        let recent = self.counted.iter().filter(|entry| is_recent(entry, now));
        recent.fold(0, |sum, entry| sum.saturating_add(entry.amount))
    }
}

const fn is_recent(entry: &Entry, now: u64) -> bool {
    now.saturating_sub(entry.time) < DAY_MS
}

pub(super) fn id_used(id: &str) -> Error {
    Error::usage(format!("the payment id {id:?} stands for another address or amount"))
        .with_code("id_used")
        .next("nothing was credited; give each payment an id of its own")
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::{collection::vec, prelude::*};

    use super::*;

    const LIMIT: u64 = 10;

    fn entry(number: u64, time: u64) -> Entry {
        Entry { id: number.to_string(), to: "buyer".to_owned(), amount: number + 1, time }
    }

    fn unpaid() -> Unpaid {
        Unpaid::default()
    }

    fn stored(book: &Book) -> Book {
        toml::from_str(&toml::to_string(book).unwrap()).unwrap()
    }

    proptest! {
        /// An admitted credit can stay unsigned, as after a kill, and is then admitted again.
        #[test]
        fn the_hook_stays_within_its_limit_and_releases_nothing(
            steps in vec((0..12_u64, 0..9_u64, any::<bool>()), 0..60),
        ) {
            let mut book = Book { daily_limit: LIMIT, ..Book::default() };
            let mut admitted = BTreeMap::new();
            let mut held = BTreeSet::new();
            let mut now = 0;
            for (number, hours, declines) in steps {
                now += hours * 3_600_000;
                admitted.retain(|_, time| now - *time < DAY_MS);
                let others = admitted.keys().filter(|it| **it != number);
                let others: u64 = others.map(|it| it + 1).sum();
                let fits = others + number < LIMIT && !held.contains(&number);
                let credit = entry(number, now);
                prop_assert_eq!(book.admit(&credit, Sender::Hook, unpaid()).unwrap(), fits);
                if fits {
                    admitted.insert(number, now);
                } else {
                    admitted.remove(&number);
                    held.insert(number);
                }
                if declines {
                    book.decline(&credit.id);
                }
                let other = Entry { amount: 99, ..credit };
                prop_assert!(book.admit(&other, Sender::Approval, unpaid()).is_err());
                let before = book.clone();
                prop_assert!(!book.admit(&entry(99, now), Sender::DryRun, unpaid()).unwrap());
                prop_assert_eq!(&book, &before);
                // A restore over this folder, from a backup that is older than each credit.
                book = Book::default();
                book.restore(Some(&stored(&before)), now);
            }
        }
    }

    #[test]
    fn a_lowered_limit_also_holds_the_repeat_of_an_unpaid_credit() {
        let mut book = Book { daily_limit: LIMIT, ..Book::default() };
        assert!(book.admit(&entry(1, 0), Sender::Hook, unpaid()).unwrap());
        book.daily_limit = 0;
        assert!(!book.admit(&entry(1, 0), Sender::Hook, unpaid()).unwrap());
    }

    #[test]
    fn the_hook_pays_no_new_id_while_a_lost_decline_can_be_repeated() {
        let backup = Book { daily_limit: LIMIT, ..Book::default() };
        let mut on_new_machine = backup.clone();
        on_new_machine.restore(None, 0);
        let mut restored_again = backup;
        restored_again.restore(Some(&stored(&on_new_machine)), DAY_MS);
        for mut book in [on_new_machine, restored_again] {
            assert_eq!(book.waits_until(DAY_MS), Some(REPEAT_MS));
            assert_eq!(book.waits_until(REPEAT_MS), None);
            assert!(!book.admit(&entry(1, REPEAT_MS - 1), Sender::Hook, unpaid()).unwrap());
            assert!(book.admit(&entry(2, REPEAT_MS - 1), Sender::Owner, unpaid()).unwrap());
            assert!(!book.admit(&entry(1, REPEAT_MS), Sender::Hook, unpaid()).unwrap());
            assert!(book.admit(&entry(1, REPEAT_MS), Sender::Approval, unpaid()).unwrap());
            assert!(book.admit(&entry(3, REPEAT_MS), Sender::Hook, unpaid()).unwrap());
        }
    }

    #[test]
    fn only_an_approval_passes_a_doubt() {
        let mut book = Book::default();
        let doubt = || Unpaid { doubt: Some("pruned".to_owned()), ..unpaid() };
        assert!(book.admit(&entry(1, 0), Sender::Owner, unpaid()).unwrap());
        assert!(!book.admit(&entry(2, 0), Sender::Owner, doubt()).unwrap());
        assert!(book.admit(&entry(2, 0), Sender::Approval, doubt()).unwrap());
    }

    #[test]
    fn a_credit_that_the_signer_would_refuse_waits_and_uses_no_limit() {
        let blocked = || Unpaid { obstacle: Some("lab has left".to_owned()), ..unpaid() };
        for sender in [Sender::Hook, Sender::Owner] {
            let mut book = Book { daily_limit: LIMIT, ..Book::default() };
            assert!(!book.admit(&entry(1, 0), sender, blocked()).unwrap());
            assert_eq!(book.find("1").unwrap().cause, "lab has left");
            assert_eq!((book.waiting(), book.used(0)), (1, 0));
            assert!(!book.admit(&entry(1, 0), sender, unpaid()).unwrap(), "the owner decides");
        }
    }

    #[test]
    fn only_an_approval_passes_a_decline_that_the_book_lacks() {
        let declined = || Unpaid { is_declined: true, ..unpaid() };
        for sender in [Sender::Hook, Sender::Owner] {
            let mut book = Book { daily_limit: LIMIT, ..Book::default() };
            assert!(!book.admit(&entry(1, 0), Sender::DryRun, declined()).unwrap());
            assert!(book.held.is_empty());
            assert!(!book.admit(&entry(1, 0), sender, declined()).unwrap());
            assert!(book.find("1").unwrap().is_declined && book.used(0) == 0);
            assert!(book.admit(&entry(1, 0), Sender::Approval, declined()).unwrap());
            // The ledger refuses the approved credit, and a repeat must not hide that it waits.
            book.defer(&entry(1, 0), "no money").unwrap();
            assert!(!book.admit(&entry(1, 0), sender, declined()).unwrap());
            assert_eq!(book.waiting(), 1);
        }
    }

    #[test]
    fn the_sample_is_read() {
        let text = include_str!("../../../testing/compat/files/credits.toml");
        let book: Book = toml::from_str(text).unwrap();
        assert_eq!(book.used(book.counted[0].time), 50_000);
        assert!(book.waiting() == 1 && book.find("pay-3").unwrap().is_declined);
    }
}
