//! Dishonest sellers: a buyer never loses more than its exposure.

use std::assert_matches;

use weft_core::{
    digest::PayWord,
    market::batch::{SealLevel, ciphertext_digest},
    units::Amount,
};
use weft_market::{
    buyer::{ChunkFault, EndReason, Event, TermsRequest},
    frame::{Code, Quote, Refusal, SealedChunk, ToBuyer, ToSeller, Welcome},
    seal::{BatchMismatch, OpenError},
    seller,
};

use crate::world::{Scenario, Stored, World};

impl World {
    /// A buyer with an open session, whose seller is then played by the test.
    fn with_test_seller() -> Self {
        let mut world = Self::new(Scenario::default());
        world.connect();
        world.run();
        world.seller = None;
        world
    }

    /// The chunk that an honest seller would send after the payment `paid`.
    fn chunk(&mut self, readings: u16, paid: u32) -> SealedChunk {
        self.publish(readings);
        let (sequence, stored) = self.chunks.last_key_value().unwrap();
        let Stored { listed, ciphertext, .. } = stored;
        let (ticks, batch) = (listed.ticks, listed.batch);
        let end = paid + ticks;
        SealedChunk { sequence: *sequence, ticks, end, batch, ciphertext: ciphertext.clone() }
    }

    fn ending(&self) -> Option<&EndReason> {
        self.events.iter().find_map(|event| match event {
            Event::Ended(end) => Some(end),
            _ => None,
        })
    }

    /// Index of the payment in transit to the seller.
    fn payment(&self) -> Option<u32> {
        self.waiting_for_seller().iter().rev().find_map(|frame| match frame {
            ToSeller::Tick(tick) => Some(tick.index),
            _ => None,
        })
    }

    fn refusal(&self) -> Option<Refusal> {
        self.waiting_for_seller().iter().find_map(|frame| match frame {
            ToSeller::Error(refusal) => Some(*refusal),
            _ => None,
        })
    }
}

#[test]
fn a_seller_that_sends_no_keys_costs_one_chunk() {
    let mut world = World::with_test_seller();
    let (first, second) = (world.chunk(3, 0), world.chunk(4, 3));
    world.seller_sends(&ToBuyer::Chunk(first));
    world.seller_sends(&ToBuyer::Chunk(second));
    world.settle_once();
    while world.settle_once() {}
    assert_eq!(world.payment(), Some(3), "the first chunk is paid, the second is not");
    for _ in 0..5 {
        world.wait_secs(11);
        let again = world.waiting_for_seller().iter().any(|f| matches!(f, ToSeller::Again(_)));
        assert!(again, "the buyer requests the key again");
        world.wait_secs(11);
        world.cut();
        world.input_to_buyer(weft_market::buyer::Input::Up { exporter: [4; 32] });
        world.wire.connect();
        let welcome = Welcome { paid: 3, word: PayWord([0; 32]), next: 0 };
        world.seller_sends(&ToBuyer::Welcome(welcome));
    }
    assert_eq!(world.ending(), Some(&EndReason::Silent { lost: Amount(9) }));
    assert_eq!(world.checker.highest_payment(), 3);
    assert_eq!(world.delivered(), [0; 0]);
}

#[test]
fn a_wrong_key_ends_the_purchase_and_costs_one_chunk() {
    let mut world = World::with_test_seller();
    let chunk = world.chunk(3, 0);
    world.seller_sends(&ToBuyer::Chunk(chunk));
    while world.settle_once() {}
    let wrong = world.key(3, 77);
    world.seller_sends(&ToBuyer::Key(wrong));
    let (sequence, reason, lost) = (0, ChunkFault::Unopened(OpenError::WrongKey), Amount(9));
    assert_eq!(world.ending(), Some(&EndReason::Cheated { sequence, reason, lost }));
    assert_eq!(world.refusal(), Some(Refusal::new(Code::WrongKey, 3)));
    let next = world.chunk(1, 3);
    world.seller_sends(&ToBuyer::Chunk(next));
    while world.settle_once() {}
    assert_eq!(world.payment(), Some(3), "nothing more is paid");
}

/// The batch commits to the right key, and to a ciphertext without content.
#[test]
fn a_wrong_plaintext_ends_the_purchase_and_costs_one_chunk() {
    let mut world = World::with_test_seller();
    let mut chunk = world.chunk(3, 0);
    let stored = world.chunks.get_mut(&0).unwrap();
    let garbage = vec![0xaa; stored.ciphertext.len()];
    stored.batch.ciphertext = ciphertext_digest(&garbage);
    chunk.ciphertext = garbage.into();
    world.seller_sends(&ToBuyer::Chunk(chunk));
    while world.settle_once() {}
    assert_eq!(world.payment(), Some(3));
    let key = world.key(3, 0);
    world.seller_sends(&ToBuyer::Key(key));
    let reason = ChunkFault::Unopened(OpenError::InvalidTag);
    assert_eq!(world.ending(), Some(&EndReason::Cheated { sequence: 0, reason, lost: Amount(9) }));
    assert_eq!(world.refusal(), Some(Refusal::new(Code::WrongReadings, 0)));
}

/// Modifies a chunk, or its batch on the ledger.
type Change = fn(&mut World, &mut SealedChunk);

#[test]
fn a_chunk_that_does_not_match_its_batch_is_not_paid() {
    let expected = 3;
    let refusals: [(Change, BatchMismatch); 5] = [
        (|_, chunk| chunk.ciphertext = vec![1; chunk.ciphertext.len()].into(), {
            BatchMismatch::Ciphertext
        }),
        (
            |_, chunk| (chunk.ticks, chunk.end) = (4, 4),
            BatchMismatch::Price { expected, actual: 4 },
        ),
        (
            |world, _| world.chunks.get_mut(&0).unwrap().batch.chunk = 8,
            BatchMismatch::OtherChunk { expected: 0, actual: 8 },
        ),
        (
            |world, _| world.chunks.get_mut(&0).unwrap().batch.level = SealLevel::Gateway,
            BatchMismatch::Level { expected: 2, actual: 0 },
        ),
        (|_, chunk| chunk.batch.0[31] ^= 1, BatchMismatch::NoBatch),
    ];
    for (change, reason) in refusals {
        let mut world = World::with_test_seller();
        let mut chunk = world.chunk(3, 0);
        change(&mut world, &mut chunk);
        world.seller_sends(&ToBuyer::Chunk(chunk));
        for _ in 0..8 {
            while world.settle_once() {}
            world.wait_secs(2);
        }
        assert_eq!(world.ending(), Some(&EndReason::NotAsSealed { sequence: 0, reason }));
        assert_eq!(world.payment(), None, "{reason}");
        assert_eq!(world.refusal(), Some(Refusal::new(Code::NotAsSealed, 0)));
    }
}

#[test]
fn a_seller_cannot_claim_a_payment_that_was_not_made() {
    let mut world = World::new(Scenario::default());
    world.connect();
    world.seller = None;
    let welcome = Welcome { paid: 9, word: PayWord([8; 32]), next: 0 };
    world.seller_sends(&ToBuyer::Welcome(welcome));
    assert_matches!(world.ending(), Some(EndReason::Broken(_)), "{:?}", world.ending());
}

/// The pay chain proves the payments that the buyer's disk has lost.
#[test]
fn a_buyer_recovers_a_lost_counter() {
    let mut world = World::new(Scenario::default());
    world.connect();
    world.publish(2);
    world.run();
    world.crash_buyer(true);
    world.buyer_counter = weft_market::buyer::Counter::starting_at(0);
    // The buyer's disk is older than its payments, which only this test allows. A new checker
    // ignores the earlier steps.
    let mut checker = crate::loss_checker::LossChecker::new(&world.scenario);
    core::mem::swap(&mut checker, &mut world.checker);
    world.start_buyer();
    world.connect();
    world.run();
    assert_eq!(world.buyer.as_ref().unwrap().counter().paid, 2);
    world.publish(3);
    world.run();
    assert_eq!(world.buyer.as_ref().unwrap().counter().paid, 5);
    assert_eq!(world.counters.values().next().unwrap().index, 5);
}

#[test]
fn the_number_of_pending_chunks_is_limited() {
    let mut world = World::with_test_seller();
    let mut paid = 0;
    for _ in 0..40 {
        let chunk = world.chunk(1, paid);
        paid = chunk.end;
        world.seller_sends(&ToBuyer::Chunk(chunk));
    }
    assert_eq!(world.looks.len(), 32, "further chunks are dropped");
    while world.settle_once() {}
    assert_eq!(world.payment(), Some(1), "one chunk at a time");
}

#[test]
fn a_quote_that_differs_from_the_offer_is_rejected() {
    let scenario = Scenario::default();
    let listing = scenario.listing();
    let (offer, price, unit) = (listing.id, listing.offer.price, listing.offer.unit);
    let (lasting, grace) = (scenario.limits.lasting, scenario.limits.grace());
    let quote = Quote { offer, price, unit, first: 2, next: 5, lasting, grace };
    let mut request = TermsRequest::new(listing, SealLevel::Gateway);
    assert!(request.handle_frame(ToBuyer::Quote(quote)).is_ok());
    let others = [
        Quote { price: Amount(price.0 - 1), ..quote },
        Quote { price: Amount(price.0 + 1), ..quote },
        Quote { unit: weft_core::market::terms::Unit::Chunk, ..quote },
        Quote { offer: crate::world::channel_id(), ..quote },
        Quote { first: 6, ..quote },
    ];
    for other in others {
        assert!(request.handle_frame(ToBuyer::Quote(other)).is_err(), "{other:?}");
    }
}

/// A crash before the sync loses unsynced payments, which the buyer sends again.
#[test]
fn the_buyer_resends_payments_lost_in_a_crash_of_the_seller() {
    let mut world = World::new(Scenario::default());
    world.connect();
    world.publish(4);
    world.deliver_all();
    while world.look() | world.sync_buyer() | world.ledger() | world.deliver_all() {}
    assert_eq!(
        (world.checker.highest_payment(), world.counters.len()),
        (4, 0),
        "paid, and not on disk"
    );
    world.crash_seller(false);
    world.start_seller();
    world.run_to_completion();
    assert_eq!(world.delivered(), [0]);
    assert_eq!(world.counters.values().next().unwrap().index, 4);
    let revenue: Vec<_> = world.seller.as_ref().unwrap().revenue().collect();
    assert_eq!(revenue.len(), 1);
    assert_eq!((revenue[0].paid, revenue[0].worth), (4, Some(Amount(12))));
    world.input_to_seller(seller::Input::Stop);
}
