//! Claims, withdrawals, and a stalled ledger.

use proptest::prelude::*;
use weft_core::{time::Span, units::Amount};
use weft_market::{
    frame::{Code, Refusal},
    seller::{self, LedgerRequest},
};

use crate::world::{Scenario, World, channel_id};

impl World {
    /// A session that has paid this number of ticks, one per chunk.
    fn paid(scenario: Scenario, ticks: u32) -> Self {
        let mut world = Self::new(scenario);
        world.connect();
        for _ in 0..ticks {
            world.publish(1);
            world.run();
        }
        assert_eq!(world.counters.get(&channel_id()).map_or(0, |kept| kept.index), ticks);
        world
    }

    fn claimed(&self) -> u32 {
        self.channel.as_ref().unwrap().claimed
    }

    fn claims(&self) -> usize {
        self.asks.iter().filter(|ask| matches!(ask, LedgerRequest::Claim(_))).count()
    }

    /// Waits in steps of one minute, with commits in between.
    fn wait_long(&mut self, span: Span) {
        for _ in 0..span.as_millis() / 60_000 {
            self.wait_secs(60);
            self.run();
        }
    }

    fn service(&mut self) -> bool {
        let before = self.delivered().len();
        self.publish(1);
        self.run();
        self.delivered().len() > before
    }
}

const HOUR: Span = Span::from_secs(3_600);

#[test]
fn a_seller_serves_again_when_a_wrong_clock_step_is_taken_back() {
    let mut world = World::paid(Scenario::default(), 1);
    world.seller.as_mut().unwrap().set_clock_offset(365 * 86_400_000);
    world.input_to_seller(seller::Input::Tick);
    assert!(!world.service(), "by the system clock, the ledger has stalled");
    world.seller.as_mut().unwrap().set_clock_offset(0);
    world.wait_secs(10);
    world.run();
    assert!(world.service());
}

#[test]
fn a_fifth_of_the_deposit_triggers_a_claim() {
    let scenario = Scenario { deposit: 3 * 50, ..Scenario::default() };
    let mut world = World::paid(scenario, 9);
    assert_eq!(world.claimed(), 0, "18 percent are not enough");
    world.publish(1);
    world.run();
    assert_eq!(world.claimed(), 10);
    for _ in 0..9 {
        world.publish(1);
        world.run();
        assert_eq!(world.claimed(), 10);
    }
    world.publish(1);
    world.run();
    // The next lookup of the channel shows the first claim to the seller.
    world.wait_long(Span::from_secs(120));
    assert_eq!(world.claimed(), 20);
}

#[test]
fn payments_are_claimed_after_six_hours() {
    let mut world = World::paid(Scenario::default(), 2);
    world.wait_long(Span::from_millis(HOUR.as_millis() * 6 - 120_000));
    assert_eq!(world.claimed(), 0);
    world.wait_long(Span::from_secs(240));
    assert_eq!(world.claimed(), 2);
    world.publish(1);
    world.run();
    world.wait_long(HOUR);
    assert_eq!(world.claimed(), 2, "the six hours start again");
}

proptest! {
    /// Each step is a purchase, a lost connection, a crash of the seller, or some seconds.
    #[test]
    fn a_buyer_that_has_left_leaves_no_payment_unclaimed(
        steps in prop::collection::vec((0..4_u8, 1..90_u64), 1..30),
    ) {
        let mut world = World::paid(Scenario::default(), 1);
        for (step, secs) in steps {
            match step {
                0 => {
                    world.connect();
                    world.publish(1);
                }
                1 => world.cut(),
                2 => {
                    world.crash_seller(false);
                    world.start_seller();
                }
                _ => world.wait_secs(secs),
            }
            world.run();
        }
        world.crash_buyer(true);
        world.wait_long(Span::from_secs(120));
        prop_assert_eq!(world.claimed(), world.counters[&channel_id()].index);
    }
}

#[test]
fn a_buyer_that_comes_and_goes_causes_one_claim_per_minute() {
    let mut world = World::paid(Scenario::default(), 1);
    for _ in 0..3 {
        world.cut();
        world.run();
        assert_eq!(world.claimed(), 1);
        world.wait_secs(10);
        world.connect();
        assert!(world.service());
    }
    world.cut();
    world.wait_secs(30);
    world.run();
    assert_eq!(world.claimed(), 4);
}

#[test]
fn service_ends_and_the_rest_is_claimed_before_the_expiry() {
    let expiry = weft_core::time::Time::from_millis(1_000_000) + HOUR;
    let mut world = World::paid(Scenario { expiry, ..Scenario::default() }, 2);
    world.wait_long(Span::from_secs(49 * 60));
    assert_eq!((world.claimed(), world.service()), (0, true));
    world.wait_long(Span::from_secs(2 * 60));
    assert_eq!((world.claimed(), world.service()), (3, false));
    assert!(world.now < expiry);
}

#[test]
fn a_claim_is_repeated_until_the_ledger_shows_it() {
    let mut world = World::paid(Scenario::default(), 2);
    world.input_to_seller(seller::Input::Claim { channel: Some(channel_id()) });
    assert_eq!(world.claims(), 1);
    world.asks.clear();
    world.wait_secs(59);
    assert_eq!(world.claims(), 0);
    world.asks.clear();
    world.wait_secs(2);
    assert_eq!(world.claims(), 1);
    world.wait_long(Span::from_secs(180));
    world.asks.clear();
    world.input_to_seller(seller::Input::Claim { channel: None });
    assert_eq!((world.claims(), world.claimed()), (0, 2), "nothing is left to claim");
}

/// The seller detects a withdrawal by the buyer in time, and claims.
#[test]
fn a_withdrawal_triggers_a_claim_before_the_expiry() {
    let mut world = World::paid(Scenario::default(), 5);
    // Shorter than a real ledger allows: the seller looks up the channel every minute.
    let expiry = world.now + Span::from_secs(5 * 60);
    world.channel.as_mut().unwrap().terms.expiry = expiry;
    world.wait_long(Span::from_secs(120));
    assert_eq!(world.claimed(), 5);
    assert!(world.now < expiry);
    assert!(!world.service());
}

#[test]
fn service_pauses_while_the_ledger_is_stalled() {
    let mut world = World::paid(Scenario::default(), 2);
    world.is_stalled = true;
    world.wait_long(Span::from_secs(49 * 60));
    assert!(world.service(), "the grace of one hour minus ten minutes is not over");
    world.wait_long(Span::from_secs(2 * 60));
    assert!(!world.service());
    let paused = |event: &weft_market::buyer::Event| {
        matches!(event, weft_market::buyer::Event::Waiting(Refusal { code: Code::Paused, .. }))
    };
    assert_eq!(world.events.iter().filter(|event| paused(event)).count(), 1, "reported once");
    let before = world.delivered().len();
    world.is_stalled = false;
    world.wait_secs(1);
    world.run();
    assert_eq!(world.delivered().len(), before + 1, "the pending chunk arrived");
}

#[test]
fn a_seller_sends_nothing_before_the_first_commit() {
    let mut world = World::new(Scenario::default());
    world.is_stalled = true;
    world.crash_seller(false);
    world.start_seller();
    world.connect();
    assert!(!world.service());
    world.is_stalled = false;
    world.wait_secs(1);
    world.run();
    assert_eq!(world.delivered(), [0]);
}

#[test]
fn a_settled_channel_is_closed_and_deleted() {
    let mut world = World::paid(Scenario::default(), 2);
    let channel = world.channel.take();
    world.wait_long(Span::from_secs(120));
    assert!(world.counters.is_empty() && world.leaves.is_empty());
    assert_eq!(world.seller.as_ref().unwrap().revenue().count(), 0);
    assert_eq!(world.seller.as_ref().unwrap().connections(), 0);
    world.channel = channel;
}

/// The buyer does not return. The seller's disk has everything that a claim needs.
#[test]
fn payments_are_claimed_after_a_crash_without_the_buyer() {
    let mut world = World::paid(Scenario::default(), 300);
    let before = world.claimed();
    world.crash_seller(false);
    world.crash_buyer(false);
    world.start_seller();
    world.run();
    world.wait_long(Span::from_secs(7 * 3_600));
    assert!(before < 300 && world.claimed() == 300, "{before}");
}

#[test]
fn a_stopping_seller_claims_all_payments_and_accepts_no_buyer() {
    let mut world = World::paid(Scenario::default(), 2);
    world.input_to_seller(seller::Input::Stop);
    world.run();
    assert_eq!(world.claimed(), 2);
    world.connect();
    world.run();
    assert_eq!(world.seller.as_ref().unwrap().connections(), 0);
    assert_eq!(world.channel.as_ref().unwrap().rest(), Amount(3 * 598));
}
