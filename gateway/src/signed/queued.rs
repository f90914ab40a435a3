//! Queued bodies: the sequences that signed bodies in the queue are about to use.
//!
//! A body can use the sequence of a later one, or make the ledger give up the gap that contains it.
//! Only the bodies of the same device name count: an unchecked body can name any issuer.
//!
//! Invariant: a body that has left the queue still counts for each ledger view from before then.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    time::{Duration, Instant},
};

use weft_core::{
    address::Address, codec::Decode as _, digest::BodyId, tx::SealedBody, units::Sequence,
};
use weft_registry::DeviceName;

use super::{Doubt, Fault, Finding, LedgerView, Rejection, Verdict};
use crate::{
    queue::{Content, Entry},
    upload::MessageId,
};

/// Time for which a body is remembered after it has left the queue. An older view is of no use.
const KEEP_TIME: Duration = Duration::from_secs(60);

/// Maximum bodies that one check replays. It runs in the writer of all devices.
const REPLAY_MAX: usize = 4_096;

type Sender = (DeviceName, Address);
type Place = (Sequence, MessageId);
type Bodies = BTreeMap<Place, Queued>;

#[derive(Debug)]
struct Queued {
    body: BodyId,
    left: Option<Instant>,
}

impl Queued {
    /// Whether `ledger` may lack the effect of this body.
    fn counts(&self, ledger: &LedgerView) -> bool {
        self.left.is_none_or(|left| left >= ledger.asked)
    }
}

/// Index of the signed bodies in the queue, and of those that have left it recently.
#[derive(Debug, Default)]
pub(crate) struct QueuedBodies {
    senders: HashMap<Sender, Bodies>,
    /// The bodies that have left, oldest first.
    left: VecDeque<(Instant, Sender, Place)>,
}

impl QueuedBodies {
    /// Adds a message if it is a signed body.
    pub(crate) fn add(&mut self, entry: &Entry) {
        if let Some((sender, place, body)) = locate(entry) {
            self.senders.entry(sender).or_default().insert(place, Queued { body, left: None });
        }
    }

    /// Notes that a message has left the queue with its outcome.
    pub(crate) fn remove(&mut self, entry: &Entry, now: Instant) {
        let Some((sender, place, _)) = locate(entry) else { return };
        if let Some(queued) = self.senders.get_mut(&sender).and_then(|it| it.get_mut(&place)) {
            queued.left = Some(now);
            self.left.push_back((now, sender, place));
        }
        while let Some((_, sender, place)) = self.left.pop_front_if(|it| now > it.0 + KEEP_TIME) {
            let Some(bodies) = self.senders.get_mut(&sender) else { continue };
            bodies.remove(&place);
            if bodies.is_empty() {
                self.senders.remove(&sender);
            }
        }
    }

    /// Returns the next free sequence of the account, if the body is its registration.
    pub(crate) fn after_registration(
        &self,
        device: &DeviceName,
        finding: &Finding,
    ) -> Option<Sequence> {
        let ledger = finding.ledger.as_ref().filter(|_| finding.sequence.registers())?;
        let queued = self.senders.get(&(device.clone(), finding.issuer));
        Some(next_free(queued.unwrap_or(&Bodies::new()), ledger).max(Sequence(1)))
    }

    /// Decides about a body that `device` adds to the end of the queue.
    pub(crate) fn check(
        &self,
        device: &DeviceName,
        finding: &Finding,
        now: Instant,
    ) -> Result<Option<Doubt>, Rejection> {
        let none = Bodies::new();
        let queued = self.senders.get(&(device.clone(), finding.issuer)).unwrap_or(&none);
        let ledger = finding.ledger.as_ref().filter(|ledger| now <= ledger.asked + KEEP_TIME);
        let next = ledger.map(|ledger| next_free(queued, ledger));
        let same = (finding.sequence, MessageId(0))..=(finding.sequence, MessageId(u64::MAX));
        let is_open = |it: &Queued| it.left.is_none() || ledger.is_some_and(|view| it.counts(view));
        let is_queued = queued.range(same).any(|(_, it)| it.body == finding.body && is_open(it));
        let refuse = |fault| match is_queued && fault != Fault::Signature {
            true => Ok(Some(Doubt::Queue)),
            false => Err(Rejection { body: finding.body, fault, next }),
        };
        let doubt = match finding.verdict {
            Verdict::Invalid(fault) => return refuse(fault),
            Verdict::Decided(doubt) => return Ok(doubt),
            Verdict::Doubtful(doubt) => Some(doubt),
            Verdict::Valid => None,
        };
        let Some(ledger) = ledger else { return Ok(Some(Doubt::NoNode)) };
        let registers = |((sequence, _), _): (&Place, _)| sequence.registers();
        let is_registering =
            finding.sequence.registers() || counting(queued, ledger).next().is_some_and(registers);
        if ledger.lacks_registration && !is_registering {
            return refuse(Fault::Unregistered);
        }
        if Some(finding.sequence) >= next {
            Ok(doubt)
        } else if counting(queued, ledger).nth(REPLAY_MAX).is_some() {
            Ok(Some(Doubt::Queue))
        } else if stays_fresh(queued, ledger, finding) {
            Ok(doubt)
        } else {
            refuse(Fault::SequenceUsed)
        }
    }
}

fn next_free(queued: &Bodies, ledger: &LedgerView) -> Sequence {
    let last = counting(queued, ledger).next_back();
    last.and_then(|((last, _), _)| last.checked_add(1)).unwrap_or_default().max(ledger.next)
}

/// Returns the bodies whose effect `ledger` may lack, by sequence.
fn counting<'a>(
    queued: &'a Bodies,
    ledger: &LedgerView,
) -> impl DoubleEndedIterator<Item = (&'a Place, &'a Queued)> {
    queued.iter().filter(|(_, queued)| queued.counts(ledger))
}

/// Whether the sequence of a body is fresh after the bodies before its first place in the queue.
fn stays_fresh(queued: &Bodies, ledger: &LedgerView, finding: &Finding) -> bool {
    let mut earlier = Vec::from_iter(counting(queued, ledger));
    earlier.sort_unstable_by_key(|((_, message), _)| *message);
    let mut account = ledger.account.clone();
    for ((sequence, _), _) in earlier.into_iter().take_while(|(_, it)| it.body != finding.body) {
        if account.is_fresh(*sequence) {
            account.consume(*sequence);
        }
    }
    account.is_fresh(finding.sequence)
}

fn locate(entry: &Entry) -> Option<(Sender, Place, BodyId)> {
    let Content::Sealed(bytes) = &entry.content else { return None };
    let body = SealedBody::from_bytes(bytes).ok()?.body;
    Some(((entry.device.clone(), body.issuer), (body.sequence, entry.id), body.id()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_core::{
        account::Account,
        codec::Encode as _,
        keys::{HostKey, Scheme, Sign as _},
        params::GAPS_MAX,
        time::Time,
        tx::{ContentType, NetworkId},
    };
    use weft_device::Builder;

    use super::*;

    fn template() -> SealedBody {
        let key = HostKey::from_seed(Scheme::MlDsa44, &[7; 32]).unwrap();
        let builder = Builder::new(NetworkId([1; 4]), Address::of(key.public_key().id()));
        builder.reading(Sequence(1), "a", ContentType::TEXT, "1").unwrap().seal(&key).unwrap()
    }

    /// Returns a message with a body of its own, and its finding under the view `account`.
    fn message(
        mut sealed: SealedBody,
        (number, sequence): (u64, Sequence),
        (account, asked): (&Account, Instant),
    ) -> (Entry, Finding) {
        (sealed.body.sequence, sealed.body.time) = (sequence, Time::from_millis(number));
        let (body, issuer, next) = (sealed.body.id(), sealed.body.issuer, account.next());
        let (device, content) = ("a".parse().unwrap(), Content::Sealed(sealed.to_bytes()));
        let view = LedgerView { asked, account: account.clone(), next, lacks_registration: false };
        let finding = Finding {
            body,
            issuer,
            sequence,
            key: issuer.first_key(),
            signature: body.0,
            ledger: Some(view),
            verdict: Verdict::Valid,
            private: None,
        };
        (Entry { id: MessageId(number), device, received: Time::ZERO, content }, finding)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]

        /// Each step is a sequence, and the number of bodies that end during its lookup.
        #[test]
        fn a_body_is_accepted_exactly_if_the_ledger_will_apply_it(
            steps in proptest::collection::vec((1_u64..1_400, 0_usize..3), 40),
        ) {
            let (sealed, start) = (template(), Instant::now());
            let mut ledger = Account::default();
            (0..GAPS_MAX as u64).for_each(|at| ledger.consume(Sequence(1_000 + 40 * at)));
            let mut expected = ledger.clone();
            let (mut index, mut queue) = (QueuedBodies::default(), VecDeque::new());
            for (number, (sequence, ended)) in (0..).zip(steps) {
                let (sequence, now) = (Sequence(sequence), start + Duration::from_secs(number));
                let (entry, finding) = message(sealed.clone(), (number, sequence), (&ledger, now));
                for (entry, sequence) in queue.drain(..ended.min(queue.len())) {
                    ledger.consume(sequence);
                    index.remove(&entry, now);
                }
                let verdict = index.check(&entry.device, &finding, now).map_err(|it| it.next);
                if !expected.is_fresh(sequence) {
                    prop_assert_eq!(verdict, Err(Some(expected.next())));
                    continue;
                }
                prop_assert_eq!(verdict, Ok(None));
                expected.consume(sequence);
                index.add(&entry);
                prop_assert_eq!(index.check(&entry.device, &finding, now), Ok(None), "a repeat");
                queue.push_back((entry, sequence));
            }
        }
    }

    #[test]
    fn a_queued_body_is_not_refused_behind_another_one_with_its_sequence() {
        let (now, mut index) = (Instant::now(), QueuedBodies::default());
        let [(first, _), (second, finding)] =
            [1, 2].map(|at| message(template(), (at, Sequence(5)), (&Account::default(), now)));
        index.add(&first);
        assert!(index.check(&second.device, &finding, now).is_err());
        index.add(&second);
        assert_eq!(index.check(&second.device, &finding, now), Ok(Some(Doubt::Queue)));
    }

    #[test]
    fn bodies_are_forgotten_after_the_queue_and_older_views_give_a_doubt() {
        let (start, mut index) = (Instant::now(), QueuedBodies::default());
        let [(first, finding), (second, _)] =
            [1, 2].map(|at| message(template(), (at, Sequence(at)), (&Account::default(), start)));
        let later = start + 2 * KEEP_TIME;
        index.add(&first);
        index.remove(&first, start);
        index.remove(&second, later);
        assert!(index.senders.is_empty() && index.left.is_empty());
        assert_eq!(index.check(&first.device, &finding, later), Ok(Some(Doubt::NoNode)));
    }
}
