//! Limits, terms, samples, and refusals with their reasons.

use std::collections::BTreeMap;

use weft_core::{
    market::{batch::SealLevel, chain::Salt},
    time::{Span, Time},
    units::Amount,
};
use weft_market::{
    buyer::{self, EndReason, Event, Exposure, TermsRequest, TermsResponse},
    frame::{Ask, Code, Refusal, Tick, ToBuyer, ToSeller},
    seller::{self, Connection, Limits},
};

use crate::world::{Scenario, World, buyer_key, channel_id};

fn ask(sample: bool) -> ToSeller {
    ToSeller::Ask(Ask { offer: Scenario::default().listing().id, sample })
}

#[test]
fn the_quote_equals_the_offer_on_the_ledger() {
    let mut world = World::new(Scenario::default());
    world.buyer = None;
    world.publish(1);
    world.publish(1);
    world.input_to_seller(seller::Input::Dropped { below: 1 });
    world.connect_as_buyer();
    world.buyer_sends(&ask(false));
    let [ToBuyer::Quote(quote)] = world.waiting_for_buyer()[..] else { panic!("no quote") };
    let mut request = TermsRequest::new(world.scenario.listing(), SealLevel::Gateway);
    assert_eq!(request.handle_frame(ToBuyer::Quote(quote)), Ok(TermsResponse::Quote(quote)));
    assert_eq!((quote.first, quote.next), (1, 2));
    assert_eq!(quote.grace, Span::from_secs(20 * 60));
    world.buyer_sends(&ToSeller::Ask(Ask { offer: channel_id(), sample: false }));
    assert_eq!(world.last_refusal(), Some(Refusal::new(Code::NoSuchOffer, 0)));
    for _ in 0..15 {
        world.buyer_sends(&ask(false));
    }
    assert_eq!(world.last_refusal().map(|refusal| refusal.code), Some(Code::Busy));
}

/// The policy allows four readings that are at least one minute old.
#[test]
fn samples_follow_the_policy_and_are_verified() {
    let mut world = World::new(Scenario::default());
    world.buyer = None;
    for readings in [1, 2, 1, 1, 1] {
        world.publish(readings);
        world.wait_secs(20);
    }
    world.connect_as_buyer();
    world.buyer_sends(&ask(true));
    world.buyer_sends(&ask(true));
    let mut request = TermsRequest::new(world.scenario.listing(), SealLevel::Batch);
    let mut samples = Vec::new();
    let frames = world.waiting_for_buyer();
    for frame in &frames {
        if let TermsResponse::Look(body) = request.handle_frame(frame.clone()).unwrap() {
            let stored = world.chunks.values().find(|one| one.listed.batch == body).unwrap();
            let (sequence, chunk) =
                request.handle_batch(body, Some(&stored.batch)).unwrap().unwrap();
            assert_eq!(chunk, stored.chunk);
            samples.push(sequence);
        }
    }
    assert_eq!(samples, [0, 1, 2], "the last two of five are too recent");
    assert!(!request.is_waiting());
    let quotes = frames.iter().filter(|frame| matches!(frame, ToBuyer::Quote(_))).count();
    assert_eq!((quotes, frames.len()), (2, 5), "samples once, quotes twice");
}

#[test]
fn samples_that_do_not_match_their_batch_are_rejected() {
    let mut world = World::new(Scenario::default());
    world.buyer = None;
    world.publish(1);
    world.wait_secs(61);
    world.connect_as_buyer();
    world.buyer_sends(&ask(true));
    let Some(ToBuyer::Sample(sample)) = world.waiting_for_buyer().first().cloned() else {
        panic!("no sample");
    };
    let batch = world.chunks[&0].batch.clone();
    let is_accepted = |change: &dyn Fn(&mut weft_market::frame::Sample), level, found| {
        let mut request = TermsRequest::new(Scenario::default().listing(), level);
        let mut changed = sample.clone();
        change(&mut changed);
        let body = changed.batch;
        assert_eq!(request.handle_frame(ToBuyer::Sample(changed)), Ok(TermsResponse::Look(body)));
        request.handle_batch(body, found).is_ok()
    };
    assert!(is_accepted(&|_| {}, SealLevel::Batch, Some(&batch)));
    assert!(!is_accepted(&|_| {}, SealLevel::Batch, None));
    assert!(!is_accepted(&|_| {}, SealLevel::Message, Some(&batch)));
    assert!(!is_accepted(&|sample| sample.key[0] ^= 1, SealLevel::Batch, Some(&batch)));
    assert!(!is_accepted(&|sample| sample.sequence = 1, SealLevel::Batch, Some(&batch)));
    let nothing = |sample: &mut weft_market::frame::Sample| {
        sample.ciphertext = crate::world::EMPTY;
    };
    assert!(!is_accepted(&nothing, SealLevel::Batch, Some(&batch)));
}

/// Modifies a world.
type Change = fn(&mut World);

#[test]
fn channels_with_other_terms_are_refused_with_the_reason() {
    let scenario = Scenario::default();
    let lasting = 1_000_000 + scenario.limits.lasting.as_millis();
    let cases: [(Change, Refusal); 6] = [
        (|world| world.channel = None, Refusal::until(Code::NoSuchChannel, 0, Span::from_secs(5))),
        (
            |world| world.channel.as_mut().unwrap().terms.offer = channel_id(),
            Refusal::new(Code::OtherTerms, 0),
        ),
        (
            |world| {
                let other = weft_core::address::Address::of(crate::world::STRANGER);
                world.channel.as_mut().unwrap().terms.payee = other;
            },
            Refusal::new(Code::OtherTerms, 0),
        ),
        (
            |world| world.channel.as_mut().unwrap().terms.price = Amount(2),
            Refusal::new(Code::WrongPrice, 3),
        ),
        (
            |world| world.channel.as_mut().unwrap().terms.grace = Span::from_secs(1_199),
            Refusal::new(Code::Expiring, 1_200_000),
        ),
        (
            |world| {
                let soon = Time::from_millis(1_000_000) + Span::from_secs(15 * 60 - 1);
                world.channel.as_mut().unwrap().terms.expiry = soon;
            },
            Refusal::new(Code::Expiring, lasting),
        ),
    ];
    for (change, refusal) in cases {
        let mut world = World::new(scenario);
        world.buyer = None;
        change(&mut world);
        world.send_hello(&buyer_key(), |_| {});
        assert_eq!((world.last_refusal(), world.is_welcome()), (Some(refusal), false));
        assert_eq!(world.seller.as_ref().unwrap().connections(), 0);
    }
    let mut world = World::new(scenario);
    world.buyer = None;
    world.channel.as_mut().unwrap().terms.salt = Salt([0; 28]);
    world.publish(1);
    world.send_hello(&buyer_key(), |_| {});
    let word = crate::world::pay_chain().word(1).unwrap();
    world.buyer_sends(&ToSeller::Tick(Tick { index: 1, word }));
    assert_eq!(
        world.last_refusal(),
        Some(Refusal::new(Code::BadTick, 1)),
        "the channel has another salt"
    );
}

#[test]
fn connections_are_limited_and_time_out_without_a_hello() {
    let limits = Limits { sessions: 2, ..Limits::default() };
    let mut world = World::new(Scenario { limits, ..Scenario::default() });
    world.buyer = None;
    for _ in 0..2 {
        world.connect_as_buyer();
        assert_eq!(world.last_refusal(), None);
    }
    world.connect_as_buyer();
    assert_eq!(world.last_refusal(), Some(Refusal::until(Code::Busy, 2, Span::from_secs(5))));
    assert_eq!(world.seller.as_ref().unwrap().connections(), 2);
    world.wait_secs(21);
    assert_eq!(world.seller.as_ref().unwrap().connections(), 0);
}

#[test]
fn hellos_that_wait_for_the_ledger_are_limited() {
    let limits = Limits { greeting: 0, ..Limits::default() };
    let mut world = World::new(Scenario { limits, ..Scenario::default() });
    world.buyer = None;
    world.send_hello(&buyer_key(), |_| {});
    assert_eq!(world.last_refusal(), Some(Refusal::until(Code::Busy, 0, Span::from_secs(5))));
}

#[test]
fn frames_in_the_wrong_state_are_refused() {
    let mut world = World::new(Scenario::default());
    world.buyer = None;
    let (connection, _) = world.connect_as_buyer();
    let word = crate::world::pay_chain().word(1).unwrap();
    world.buyer_sends(&ToSeller::Tick(Tick { index: 1, word }));
    assert_eq!(world.last_refusal(), Some(Refusal::new(Code::OutOfOrder, 0)));
    world.input_to_seller(seller::Input::Malformed { connection });
    assert_eq!(world.last_refusal(), Some(Refusal::new(Code::Malformed, 0)));
    // Frames of a closed connection are ignored.
    let frame = ask(true);
    world.input_to_seller(seller::Input::Frame { connection: Connection(77), frame });
    assert_eq!(world.seller.as_ref().unwrap().connections(), 0);
}

#[test]
fn a_buyer_ends_at_its_limits() {
    let end = |scenario: Scenario, readings: [u16; 3]| {
        let mut world = World::new(scenario);
        readings.into_iter().for_each(|readings| world.publish(readings));
        world.run_to_completion();
        let last = world.events.iter().find_map(|event| match event {
            Event::Ended(end) => Some(end.clone()),
            _ => None,
        });
        (last, world.delivered().len())
    };
    let capped = Scenario { spend_max: Some(3 * 4), ..Scenario::default() };
    let (spent, limit) = (Amount(6), Amount(12));
    assert_eq!(end(capped, [2, 3, 1]), (Some(EndReason::SpendCap { spent, limit }), 1));
    let cap = Amount(3 * 2);
    let careful = Scenario { exposure: Exposure::AtMost(cap), ..Scenario::default() };
    let dear = EndReason::TooDear { ticks: 3, price: Amount(9), cap };
    assert_eq!(end(careful, [2, 3, 1]), (Some(dear), 1));
    let poor = Scenario { deposit: 3 * 4, ..Scenario::default() };
    assert_eq!(end(poor, [2, 3, 1]), (Some(EndReason::DepositUsed), 1));
    // The buyer pays for no chunk after the one that reaches the wanted number, for any exposure.
    for (wanted, chunks) in [(1, 1), (2, 1), (3, 2), (5, 2), (6, 3)] {
        let exposure = Exposure::AtMost(Amount(1_000));
        let few = Scenario { readings_max: Some(wanted), exposure, ..Scenario::default() };
        assert_eq!(end(few, [2, 3, 1]), (Some(EndReason::Stopped), chunks), "{wanted} readings");
    }
    assert_eq!(end(Scenario::default(), [2, 3, 1]), (None, 3));
}

/// The driver looks up the channel periodically, so a lookup can fall between any two steps.
#[test]
fn an_exhausted_channel_ends_the_session_whenever_it_is_looked_up() {
    let small_deposit = Scenario { deposit: 3 * 4, ..Scenario::default() };
    let short_chain = Scenario { deposit: u64::MAX, price: 1, ..Scenario::default() };
    for (scenario, chunks, reason) in
        [(small_deposit, 2, EndReason::DepositUsed), (short_chain, 151, EndReason::ChainUsed)]
    {
        let mut world = World::new(scenario);
        for _ in 0..chunks {
            world.publish(4);
        }
        world.connect();
        for _ in 0..10 * chunks {
            world.deliver_all();
            let channel = world.channel.clone().map(Box::new);
            world.input_to_buyer(buyer::Input::Channel(channel));
            world.settle_once();
        }
        world.run();
        assert_eq!(world.events.last(), Some(&Event::Ended(reason)));
    }
}

#[test]
fn a_gap_is_reported_and_not_paid() {
    let mut world = World::new(Scenario::default());
    world.publish(1);
    world.connect();
    world.run();
    world.cut();
    world.publish(4);
    world.publish(2);
    world.input_to_seller(seller::Input::Dropped { below: 2 });
    world.connect();
    world.run();
    assert!(world.events.contains(&Event::Gap { from: 1, to: 2 }));
    assert_eq!(world.delivered(), [0, 2]);
    assert_eq!(world.buyer.as_ref().unwrap().counter().paid, 3);
}

#[test]
fn a_stopping_buyer_waits_for_the_keys_of_paid_chunks() {
    let mut world = World::new(Scenario::default());
    world.connect();
    world.run();
    world.publish(2);
    world.publish(2);
    while world.deliver(crate::world::Direction::ToBuyer, 0) | world.look() | world.sync_buyer() {}
    world.input_to_buyer(buyer::Input::Stop);
    assert!(!world.events.contains(&Event::Ended(EndReason::Stopped)));
    world.run();
    assert!(world.events.contains(&Event::Ended(EndReason::Stopped)));
    assert_eq!(world.delivered(), [0]);
}

#[test]
fn a_chunk_waits_for_the_key_only_if_the_buyer_has_a_stock() {
    let mut world = World::new(Scenario::default());
    (0..100).for_each(|_| world.publish(1));
    world.connect();
    // The number of frames that each write of the seller releases, by the chunks delivered before.
    let mut released = BTreeMap::new();
    loop {
        while world.deliver_all() | world.sync_buyer() | world.look() | world.ledger() {}
        if !world.sync_seller() {
            break;
        }
        released.insert(world.delivered().len(), world.waiting_for_buyer().len());
    }
    assert_eq!(released[&5], 1, "in a small window, the chunk has left before the key");
    assert_eq!(released[&80], 2, "in a full window, key and chunk leave together");
    assert_eq!(world.delivered(), Vec::from_iter(0..100));
}
