//! Buyers and sellers on a simulated ledger: exact gains and losses of both sides.

use weft_core::{
    digest::PayWord,
    outcome::Outcome,
    time::Span,
    tx::{ChannelClaim, ChannelWithdraw, Claim, Payload},
    units::Amount,
};
use weft_market::{
    buyer::{EndReason, Event},
    frame::Code,
    seller::Limits,
};
use weft_sim_network::{
    market::{Exchange, Trade},
    world::faults::Fault,
};

use crate::secs;

/// Margins in seconds, for short channels.
fn limits() -> Limits {
    Limits { margin: secs(20), lasting: secs(30), look_every: secs(5), ..Limits::default() }
}

fn trade(seed: u64, validators: u64, deposit: u64, lasting: Span) -> Trade {
    let exchange = Exchange::new(seed, validators, 2).unwrap();
    let mut trade = Trade::new(exchange, limits(), Amount(deposit), lasting).unwrap();
    trade.start_seller();
    trade.start_buyer();
    trade
}

/// Publishes `chunks` chunks, one per `every`.
fn sell(trade: &mut Trade, chunks: u16, every: Span) {
    for at in 0..chunks {
        trade.publish(at % 4 + 1);
        trade.run(every).unwrap();
    }
}

fn claims(trade: &mut Trade, claim: Claim) -> Outcome {
    let claim = ChannelClaim { channel: trade.channel(), claim };
    trade.exchange.execute(0, Payload::ChannelClaim(claim)).unwrap()
}

fn claimed(trade: &Trade) -> u32 {
    trade.exchange.channel(&trade.channel()).unwrap().claimed
}

fn balances(trade: &Trade) -> [u64; 2] {
    [0, 1].map(|account| trade.exchange.balance(account).0)
}

fn is_paused(trade: &Trade) -> bool {
    let paused = |event: &Event| matches!(event, Event::Waiting(why) if why.code == Code::Paused);
    trade.events.iter().any(paused)
}

#[test]
fn buyer_pays_per_reading_and_gets_the_rest_back() {
    let mut trade = trade(1, 1, 2_000, secs(3_600));
    let [seller, buyer] = balances(&trade);
    sell(&mut trade, 20, Span::from_millis(300));
    trade.run(secs(3)).unwrap();
    assert_eq!(trade.delivered(), (0..20).collect::<Vec<u64>>());
    assert_eq!((trade.price(), trade.paid(), trade.written()), (50, 50, 50));
    // A fifth of the deposit was claimed automatically during the sale.
    assert!(claimed(&trade) >= 40, "{}", claimed(&trade));
    assert_eq!(trade.close(50).unwrap(), Outcome::Applied);
    assert_eq!(balances(&trade), [seller + 500, buyer + 1_500]);
}

/// Both sides crash repeatedly and lose unsynced data; the sums stay the same.
#[test]
fn crashes_of_both_sides_do_not_change_the_payment() {
    for seed in 1..=3 {
        let mut trade = trade(seed, 1, 3_000, secs(3_600));
        let [seller, buyer] = balances(&trade);
        for at in 0..24_u64 {
            trade.publish(u16::try_from(at % 4).unwrap() + 1);
            trade.run(Span::from_millis(97 + 31 * ((at + seed) % 7))).unwrap();
            match (at + seed) % 5 {
                1 => {
                    trade.crash_seller();
                    trade.start_seller();
                }
                3 => {
                    trade.crash_buyer();
                    trade.start_buyer();
                }
                4 => trade.cut(),
                _ => {}
            }
            assert!(trade.written() <= trade.paid() + 4, "payments are synced before they leave");
        }
        trade.run(secs(150)).unwrap();
        assert_eq!(trade.delivered(), (0..24).collect::<Vec<u64>>(), "seed {seed}");
        let price = trade.price();
        assert_eq!((trade.paid(), trade.written()), (price, price), "seed {seed}");
        assert_eq!(trade.close(price).unwrap(), Outcome::Applied);
        let earned = u64::from(price) * 10;
        assert_eq!(balances(&trade), [seller + earned, buyer + 3_000 - earned]);
    }
}

#[test]
fn forged_and_repeated_claims_pay_nothing() {
    let mut trade = trade(4, 1, 2_000, secs(3_600));
    sell(&mut trade, 4, Span::from_millis(300));
    trade.run(secs(2)).unwrap();
    let before = balances(&trade);
    let paid = trade.claim(trade.written());
    // Possible forgeries: an invented word, a valid word at another index, and the path of another
    // index.
    let forged = [
        Claim { word: PayWord([1; 32]), index: 500, ..paid.clone() },
        Claim { index: 11, ..paid.clone() },
        Claim { path: trade.claim(300).path, index: 300, ..paid.clone() },
    ];
    for claim in forged {
        assert_eq!(claims(&mut trade, claim), Outcome::BadClaim);
        assert_eq!((balances(&trade), claimed(&trade)), (before, 0));
    }
    assert_eq!(claims(&mut trade, paid.clone()), Outcome::Applied);
    let after = balances(&trade);
    assert_eq!(after, [before[0] + 100, before[1]]);
    // Repeated and older claims pay nothing.
    let older = trade.claim(3);
    for claim in [paid, older] {
        assert_eq!(claims(&mut trade, claim), Outcome::Applied);
        assert_eq!((balances(&trade), claimed(&trade)), (after, 10));
    }
}

/// No side closes the channel: the seller claims before the expiry, and the ledger refunds the
/// rest.
#[test]
fn expired_channel_is_refunded_and_rejects_claims() {
    let mut trade = trade(5, 1, 2_000, secs(90));
    let [seller, buyer] = balances(&trade);
    sell(&mut trade, 6, Span::from_millis(300));
    trade.run(secs(2)).unwrap();
    assert_eq!((trade.written(), claimed(&trade)), (13, 0), "a fifth would be 40");
    trade.run(secs(75)).unwrap();
    assert_eq!(claimed(&trade), 13, "before the end");
    trade.publish(1);
    trade.run(secs(5)).unwrap();
    assert_eq!(trade.delivered().len(), 6, "the service has ended");
    trade.run(secs(75)).unwrap();
    assert_eq!(trade.exchange.channel(&trade.channel()), None);
    assert_eq!(balances(&trade), [seller + 130, buyer + 2_000 - 130]);
    let late = trade.claim(14);
    assert_eq!(claims(&mut trade, late), Outcome::NoChannel);
    assert_eq!(balances(&trade), [seller + 130, buyer + 2_000 - 130]);
    assert_eq!(trade.written(), 0, "the state of a closed channel is deleted");
}

/// The first channel is used up, the second one is closed, and the third one meets the limit.
#[test]
fn purchase_continues_through_further_channels_up_to_its_limit() {
    let mut trade = trade(10, 1, 1_000, secs(3_600));
    let [seller, _] = balances(&trade);
    trade.renew_within(Amount(3_000));
    let mut channels = Vec::new();
    for at in 0..16 {
        trade.publish(25);
        trade.run(Span::from_millis(50 * at)).unwrap();
        trade.crash_buyer();
        trade.start_buyer();
        trade.run(secs(2)).unwrap();
        channels.push(trade.channel());
        if at == 6 {
            assert_eq!(trade.close(trade.written()).unwrap(), Outcome::Applied);
        }
    }
    channels.dedup();
    assert_eq!(channels.len(), 3);
    assert!(trade.has_ended());
    assert_eq!(trade.delivered(), Vec::from_iter(0..12));
    trade.claim_now();
    trade.run(secs(3)).unwrap();
    assert_eq!(balances(&trade)[0], seller + 3_000);
}

#[test]
fn deposit_can_be_locked_only_once() {
    let mut trade = trade(6, 1, 900_000, secs(3_600));
    let another = trade.another(Amount(900_000));
    assert_eq!(trade.exchange.execute(1, another).unwrap(), Outcome::Insufficient);
    let [_, buyer] = balances(&trade);
    assert_eq!(buyer, 100_000);
    // Two channels at the same time, of which the balance covers one.
    let posts = [(); 2].map(|()| {
        let another = trade.another(Amount(60_000));
        trade.exchange.post(1, another)
    });
    let outcomes = posts.map(|id| trade.exchange.wait_for(&id).unwrap());
    assert_eq!(outcomes, [Outcome::Applied, Outcome::Insufficient]);
    assert_eq!(balances(&trade)[1], 40_000);
}

/// The buyer withdraws during the sale; the payments can still be claimed.
#[test]
fn withdrawal_does_not_affect_earlier_payments() {
    let mut trade = trade(7, 1, 2_000, secs(3 * 24 * 3_600));
    let [seller, _] = balances(&trade);
    sell(&mut trade, 4, Span::from_millis(300));
    let withdraw = ChannelWithdraw { channel: trade.channel() };
    let withdrawn = trade.exchange.execute(1, Payload::ChannelWithdraw(withdraw)).unwrap();
    assert_eq!(withdrawn, Outcome::Applied);
    let expiry = trade.exchange.channel(&trade.channel()).unwrap().terms.expiry;
    assert!(expiry <= trade.exchange.time() + secs(24 * 3_600), "the channel expires within a day");
    trade.run(secs(6)).unwrap();
    sell(&mut trade, 2, Span::from_millis(300));
    trade.run(secs(2)).unwrap();
    assert_eq!(trade.delivered().len(), 6, "the sale continues until then");
    trade.claim_now();
    trade.run(secs(2)).unwrap();
    assert_eq!((claimed(&trade), balances(&trade)[0]), (13, seller + 130));
}

/// ```text
/// a   b   c     two of three validators are down: no commits for longer than grace minus margin
/// ```
#[test]
fn service_pauses_during_an_outage_of_the_ledger() {
    let mut trade = trade(8, 3, 2_000, secs(3_600));
    sell(&mut trade, 4, Span::from_millis(400));
    trade.run(secs(3)).unwrap();
    assert_eq!(trade.delivered().len(), 4);
    // The chunk is on sale but not sent, because the buyer is offline.
    trade.crash_buyer();
    trade.publish(2);
    trade.run(secs(3)).unwrap();
    [1, 2].into_iter().for_each(|node| trade.exchange.world.fault(&Fault::Crash(node)));
    // The grace period is one minute, the margin 20 s.
    trade.run(secs(45)).unwrap();
    trade.start_buyer();
    trade.run(secs(5)).unwrap();
    assert!(is_paused(&trade) && trade.delivered().len() == 4, "the buyer knows the reason");
    [1, 2].into_iter().for_each(|node| trade.exchange.world.fault(&Fault::Restart(node)));
    trade.run(secs(20)).unwrap();
    assert_eq!(trade.delivered().len(), 5, "the sale continued by itself");
    trade.claim_now();
    trade.run(secs(3)).unwrap();
    assert_eq!(claimed(&trade), trade.written());
}

/// A seller that keeps a payment without delivering costs its buyer one chunk.
#[test]
fn payment_without_delivery_is_limited_to_one_chunk() {
    let mut trade = trade(9, 1, 2_000, secs(3_600));
    let [seller, buyer] = balances(&trade);
    sell(&mut trade, 3, Span::from_millis(400));
    trade.run(secs(2)).unwrap();
    // The payment for the fourth chunk is in flight when the seller stops for good.
    trade.publish(4);
    while trade.paid() < 10 {
        trade.run(Span::from_millis(10)).unwrap();
    }
    trade.run(Span::from_millis(40)).unwrap();
    trade.crash_seller();
    trade.run(secs(30)).unwrap();
    assert_eq!(trade.delivered(), [0, 1, 2]);
    assert!(
        !trade.events.iter().any(|event| matches!(event, Event::Ended(EndReason::Cheated { .. })))
    );
    // A third party claims the maximum for the seller.
    let highest = trade.claim(10);
    assert_eq!(claims(&mut trade, highest), Outcome::Applied);
    assert_eq!(trade.close(0).unwrap(), Outcome::Applied);
    assert_eq!(balances(&trade), [seller + 100, buyer + 2_000 - 100], "40 of them for nothing");
}
