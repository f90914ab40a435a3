//! Tests of the market rules: comparison with the reference market, and each rejection.

use alloc::{collections::BTreeSet, vec, vec::Vec};
use core::assert_matches;

use proptest::{collection::vec as many, prelude::*, sample::Index};

use super::{
    Table,
    pair::{Pair, address, body},
};
use crate::{
    codec::{Decode as _, Encode as _},
    digest::{BodyId, NodeId},
    machine::{
        Archive,
        execution::{KeyRange, ledger::Ledger},
    },
    market::{
        chain::{ClaimPath, PayChain, PayWord, Salt},
        objects::Channel,
        terms::{Sample, Unit},
    },
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::{Span, Time},
    tx::{
        Body, ChannelClaim, ChannelClose, ChannelOpen, ChannelTopUp, ChannelWithdraw, Claim, Offer,
        OfferEnd, Payload, StreamName, Title,
    },
    units::Amount,
};

/// One hour in milliseconds, the lifetime of most test objects.
pub(super) const HOUR: u64 = 3_600_000;

/// Pay chains of several lengths, by number.
pub(super) fn chain(number: u8) -> PayChain {
    let length = [1, 20, 300, 513][usize::from(number % 4)];
    PayChain::new(Salt([number; 28]), [number; 32], length).unwrap()
}

pub(super) fn claim(number: u8, index: u32) -> Claim {
    let mut chain = chain(number);
    let index = index.clamp(1, chain.length());
    Claim { index, word: chain.word(index).unwrap(), path: chain.path(index).unwrap() }
}

/// Whether a claim is a valid element of the channel's pay chain.
pub(super) fn is_true(terms: &ChannelOpen, other: &Claim) -> bool {
    let number = terms.salt.0[0];
    let mut chain = chain(number);
    terms.root == chain.root()
        && chain.word(other.index) == Some(other.word)
        && chain.path(other.index).as_ref() == Some(&other.path)
}

pub(super) fn offer(stream: &str, price: u64, expiry: u64) -> Payload {
    Payload::Offer(Offer {
        stream: StreamName::parse(stream).unwrap(),
        source: address(9),
        title: Title::parse("a title").unwrap(),
        unit: Unit::Reading,
        price: Amount(price),
        sample: Sample::default(),
        endpoint: NodeId([7; 32]),
        addresses: vec!["192.0.2.1:1".parse().unwrap()],
        terms: [0; 32],
        expiry: Time::from_millis(expiry),
    })
}

pub(super) fn terms(offer: BodyId, payee: u8, price: u64, deposit: u64) -> ChannelOpen {
    let chain = chain(2);
    ChannelOpen {
        offer,
        payee: address(payee),
        salt: *chain.salt(),
        deposit: Amount(deposit),
        price: Amount(price),
        length: chain.length(),
        root: chain.root(),
        expiry: Time::from_millis(HOUR),
        grace: Span::from_secs(60),
    }
}

pub(super) fn claims(channel: BodyId, claim: Claim) -> Payload {
    Payload::ChannelClaim(ChannelClaim { channel, claim })
}

pub(super) fn closes(channel: BodyId, claim: Option<Claim>) -> Payload {
    Payload::ChannelClose(ChannelClose { channel, claim })
}

pub(super) fn tops_up(channel: BodyId, amount: u64, expiry: u64) -> Payload {
    let (amount, expiry) = (Amount(amount), Time::from_millis(expiry));
    Payload::ChannelTopUp(ChannelTopUp { channel, amount, expiry })
}

pub(super) fn withdraws(channel: BodyId) -> Payload {
    Payload::ChannelWithdraw(ChannelWithdraw { channel })
}

impl Pair {
    /// Compares offers, channels, indexes and settlements of both ledgers.
    pub(super) fn compare_market(&mut self) {
        let market = &self.naive.market;
        let (mut due, mut listed, mut by_account) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for (id, (seller, offer)) in &market.offers {
            let Some(Object::Listing(here)) =
                self.store.tables().read(Table::Object, &ObjectKey::listing(id).0)
            else {
                panic!("the ledger lacks a listing of the reference");
            };
            assert_eq!((&here.id, &here.seller, &here.offer), (id, seller, offer));
            due.insert((offer.expiry.as_millis(), *id));
            listed.insert([offer.stream.id().to_bytes(), id.to_bytes()].concat());
        }
        for (id, naive) in &market.channels {
            let here = channel(id, &mut self.store).unwrap();
            assert_eq!((here.payer, &here.terms), (naive.payer, &naive.terms));
            assert_eq!((u64::from(here.claimed), here.paid().0), (naive.ticks, naive.paid));
            due.insert((here.due().as_millis(), *id));
            by_account.extend(
                [here.payer, here.terms.payee].map(|of| [of.to_bytes(), id.to_bytes()].concat()),
            );
        }
        let grants = self.naive.registry.grants.iter().map(|(id, grant)| (grant.end(), *id));
        due.extend(grants.filter(|(end, _)| *end < u64::MAX));
        let policies = self.naive.policies.iter();
        due.extend(policies.filter_map(|(of, one)| Some((one.end()?, BodyId(of.first_key().0)))));
        let due = due.iter().map(|(at, id)| [&at.to_be_bytes()[..], id.as_bytes()].concat());
        assert_eq!(keys(self, Table::Due), due.collect::<Vec<_>>());
        assert_eq!(keys(self, Table::Offers), listed.into_iter().collect::<Vec<_>>());
        assert_eq!(keys(self, Table::Channels), by_account.into_iter().collect::<Vec<_>>());
        assert_eq!(keys(self, Table::Settling).len(), keys(self, Table::Settled).len());
        self.store.flush();
        let archive = Archive::new(&self.store.written);
        for (id, (paid, rest)) in &self.naive.market.settled {
            let end = archive.settlement(id).unwrap().channel;
            assert_eq!((end.paid().0, end.rest().0), (*paid, *rest));
            assert_eq!(archive.channel(id), None);
        }
    }

    /// Lists offer "s" of account 0 at a price of 2, and opens a channel of account 1 with
    /// `deposit`.
    pub(super) fn opened(&mut self, deposit: u64) -> (BodyId, BodyId) {
        let listed = body(0, 0, offer("s", 2, HOUR));
        assert_eq!(self.execute(1, &listed, true), Outcome::Applied);
        let open = body(1, 0, Payload::ChannelOpen(terms(listed.id(), 0, 2, deposit)));
        assert_eq!(self.execute(2, &open, true), Outcome::Applied);
        (listed.id(), open.id())
    }

    pub(super) fn submit(&mut self, time: u64, by: u8, payload: Payload) -> Outcome {
        let sequence = self.naive.next.get(&address(by)).copied().unwrap_or(1);
        self.execute(time, &body(by, sequence, payload), true)
    }
}

fn keys(pair: &mut Pair, table: Table) -> Vec<Vec<u8>> {
    pair.store.all(table).into_iter().map(|(key, _)| key).collect()
}

fn channel(id: &BodyId, store: &mut super::TestStore) -> Option<Channel> {
    match store.tables().read(Table::Object, &ObjectKey::channel(id).0)? {
        Object::Channel(channel) => Some(channel),
        other => panic!("{other:?}"),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Claims and top-ups have one result in any order, even if they are repeated or stale.
    #[test]
    fn claims_and_top_ups_commute(
        claimed in many(1_u32..301, 1..8),
        added in many(0_u64..200, 0..4),
        shuffles in many(any::<Index>(), 24),
        repeats in 1_usize..3,
    ) {
        let (mut one, mut other) = (Pair::new(&[300, 1_000, 0]), Pair::new(&[300, 1_000, 0]));
        let (_, id) = one.opened(100);
        prop_assert_eq!(other.opened(100).1, id);
        let by_anybody = claimed.iter().map(|index| (2, claims(id, claim(2, *index))));
        let by_payer = added.iter().map(|amount| (1, tops_up(id, *amount, 0)));
        let submitted: Vec<(u8, Payload)> = by_anybody.chain(by_payer).collect();
        let mut shuffled = submitted.clone();
        // Only claims may be repeated: a repeated top-up is paid twice.
        for _ in 1..repeats {
            shuffled.extend(submitted.iter().filter(|(by, _)| *by == 2).cloned());
        }
        for (at, to) in (0..shuffled.len()).zip(&shuffles) {
            let to = to.index(shuffled.len());
            shuffled.swap(at, to);
        }
        for (pair, submitted) in [(&mut one, submitted), (&mut other, shuffled)] {
            for (at, (by, payload)) in submitted.into_iter().enumerate() {
                prop_assert_eq!(pair.submit(10 + at as u64, by, payload), Outcome::Applied);
            }
        }
        prop_assert_eq!(channel(&id, &mut one.store), channel(&id, &mut other.store));
        prop_assert_eq!(&one.naive.balances, &other.naive.balances);
        one.compare();
        other.compare();
    }
}

#[test]
fn each_rejection_has_its_outcome() {
    let mut pair = Pair::new(&[300, 500, 50]);
    let year = 366 * 24 * HOUR;
    assert_eq!(pair.submit(1, 0, offer("s", 1, 1)), Outcome::BadExpiry);
    assert_eq!(pair.submit(1, 0, offer("s", 1, year + 2)), Outcome::BadExpiry);
    assert_eq!(pair.submit(1, 2, offer("s", 1, year)), Outcome::Insufficient, "a bond of 100");
    let listed = body(0, 9, offer("s", 2, HOUR));
    assert_eq!(pair.execute(1, &listed, true), Outcome::Applied);
    let opens = |change: &dyn Fn(&mut ChannelOpen)| {
        let mut open = terms(listed.id(), 0, 2, 100);
        change(&mut open);
        Payload::ChannelOpen(open)
    };
    let missing = |open: &mut ChannelOpen| open.offer = BodyId([3; 32]);
    assert_eq!(pair.submit(1, 1, opens(&missing)), Outcome::NoOffer);
    assert_eq!(pair.submit(1, 1, opens(&|open| open.price = Amount(1))), Outcome::OfferDiffers);
    assert_eq!(pair.submit(1, 1, opens(&|open| open.payee = address(2))), Outcome::OfferDiffers);
    assert_eq!(pair.submit(1, 1, opens(&|open| open.expiry = Time::ZERO)), Outcome::BadExpiry);
    assert_eq!(pair.submit(1, 1, opens(&|open| open.deposit = Amount(9))), Outcome::SmallDeposit);
    assert_eq!(pair.submit(1, 1, opens(&|open| open.deposit = Amount(501))), Outcome::Insufficient);
    let open = body(1, 100, opens(&|_| ()));
    assert_eq!(pair.execute(1, &open, true), Outcome::Applied);
    let id = open.id();
    for submitted in [withdraws(id), tops_up(id, 1, 0), closes(id, None)] {
        assert_eq!(pair.submit(2, 2, submitted), Outcome::NotYours);
    }
    let end = Payload::OfferEnd(OfferEnd { offer: listed.id() });
    assert_eq!(pair.submit(2, 1, end.clone()), Outcome::NotYours);
    let corrupted = Claim { path: ClaimPath::default(), ..claim(2, 9) };
    assert_eq!(pair.submit(2, 2, claims(id, corrupted)), Outcome::BadClaim);
    assert_eq!(pair.submit(2, 2, claims(id, claim(3, 9))), Outcome::BadClaim, "of another chain");
    assert_eq!(pair.submit(2, 0, closes(id, Some(claim(3, 9)))), Outcome::BadClaim);
    assert_eq!(pair.submit(2, 1, tops_up(id, 1_000, 0)), Outcome::Insufficient);
    assert_eq!(pair.submit(2, 1, tops_up(id, u64::MAX, 0)), Outcome::Insufficient);
    assert_eq!(pair.submit(2, 1, tops_up(id, 0, year + 3)), Outcome::BadExpiry);
    assert_eq!(pair.submit(2, 2, withdraws(BodyId([4; 32]))), Outcome::NoChannel);
    assert_eq!(pair.submit(3, 0, end.clone()), Outcome::Applied);
    assert_eq!(pair.submit(3, 0, end), Outcome::NoOffer, "ended");
    assert_eq!(pair.submit(3, 1, opens(&|_| ())), Outcome::NoOffer, "ended");
    assert_eq!(pair.submit(3, 0, closes(id, Some(claim(2, 9)))), Outcome::Applied, "still open");
    assert_eq!(pair.submit(3, 0, closes(id, None)), Outcome::NoChannel, "closed");
    assert_eq!([0, 1, 2].map(|number| pair.balance(number)), [318, 482, 50].map(Some));
    pair.compare();
}

#[test]
fn claim_beyond_the_deposit_is_paid_by_a_top_up() {
    let mut pair = Pair::new(&[300, 500, 0]);
    let (_, id) = pair.opened(100);
    assert_eq!(pair.submit(3, 2, claims(id, claim(2, 80))), Outcome::Applied);
    assert_eq!(pair.balance(0), Some(300), "minus a bond of 100, plus a deposit of 100");
    let here = channel(&id, &mut pair.store).unwrap();
    assert_eq!((here.entitled(), here.paid(), here.rest()), (Amount(160), Amount(100), Amount(0)));
    assert_eq!(pair.submit(4, 2, claims(id, claim(2, 7))), Outcome::Applied, "stale");
    let corrupted = Claim { word: PayWord([0; 32]), ..claim(2, 80) };
    assert_eq!(
        pair.submit(4, 2, claims(id, corrupted)),
        Outcome::Applied,
        "stale claims are not checked"
    );
    assert_eq!(pair.submit(5, 1, tops_up(id, 70, 0)), Outcome::Applied);
    assert_eq!([pair.balance(0), pair.balance(1)], [Some(360), Some(330)]);
    assert_eq!(pair.submit(6, 0, closes(id, None)), Outcome::Applied);
    assert_eq!([pair.balance(0), pair.balance(1)], [Some(360), Some(340)]);
    pair.compare();
}

/// An account may buy from itself. The supply does not change.
#[test]
fn channel_of_an_account_with_itself() {
    let mut pair = Pair::new(&[500]);
    let listed = body(0, 0, offer("s", 2, HOUR));
    pair.execute(1, &listed, true);
    let open = body(0, 1, Payload::ChannelOpen(terms(listed.id(), 0, 2, 100)));
    assert_eq!(pair.execute(2, &open, true), Outcome::Applied);
    assert_eq!(pair.submit(3, 0, claims(open.id(), claim(2, 10))), Outcome::Applied);
    assert_eq!(pair.balance(0), Some(320));
    assert_eq!(pair.submit(4, 0, closes(open.id(), Some(claim(2, 20)))), Outcome::Applied);
    assert_eq!(pair.balance(0), Some(400));
    pair.compare();
}

/// The state root covers a channel, and a fetched ledger has the same indexes as its source.
#[test]
fn fetched_ledger_has_the_market_indexes() {
    let mut pair = Pair::new(&[300, 500, 0]);
    let (listed, id) = pair.opened(100);
    let root = Ledger::state_root(&mut pair.store.tables());
    let key = ObjectKey::channel(&id);
    let shown = pair.store.tables().bytes(Table::Object, &key.0).unwrap();
    let proof = Ledger::prove(&key, &pair.store.tables()).unwrap();
    assert!(proof.verify(&root, &key, &shown));
    assert_matches!(Object::from_bytes(&shown), Ok(Object::Channel(channel)) if channel.id == id);
    pair.store.flush();

    // The joining node had another ledger, with an offer that the source lacks.
    let mut joiner = Pair::new(&[300, 500, 0]);
    joiner.execute(1, &body(0, 0, offer("other", 9, 2 * HOUR)), true);
    joiner.store.flush();
    for part in 0..=u8::MAX {
        let objects = Vec::from_iter(Ledger::part(
            KeyRange::of_part(part),
            [].into_iter(),
            &pair.store.written,
        ));
        Ledger::replace_part(KeyRange::of_part(part), &objects, &mut joiner.store.tables());
    }
    for table in [Table::Object, Table::Due, Table::Offers, Table::Channels] {
        assert_eq!(joiner.store.all(table), pair.store.all(table), "{table:?}");
    }
    joiner.store.flush();
    let archive = Archive::new(&joiner.store.written);
    let stream = StreamName::parse("s").unwrap().id();
    assert_eq!(archive.offers(None, 9), [(stream, listed)]);
    assert_eq!(archive.offers(Some((stream, listed)), 9), []);
    assert_eq!(archive.channels(&address(1), None, 9), [id]);
    assert_eq!(archive.channels(&address(0), None, 9), [id]);
    assert_eq!(archive.channels(&address(0), Some(id), 9), []);
    assert_eq!(archive.channels(&address(2), None, 9), []);
}

#[test]
fn market_bodies_round_trip() {
    let submitted: Vec<Body> = [offer("s", 1, HOUR), withdraws(BodyId([1; 32]))]
        .into_iter()
        .map(|payload| body(0, 1, payload))
        .collect();
    for body in submitted {
        assert_eq!(Body::from_bytes(&body.to_bytes()), Ok(body));
    }
}
