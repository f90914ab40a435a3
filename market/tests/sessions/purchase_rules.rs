//! Properties of the rules for deposits, starts and periods.

use std::ops::Range;

use proptest::{collection::vec, prelude::*};
use weft_core::{digest::BodyId, market::chain::CHAIN_MAX, units::Amount};
use weft_market::purchase::{
    ChannelFunds, DepositPlan, DepositRule, LiveStart, PeriodChunks, StartRule,
};

const DEPOSIT_MIN: u64 = 1_000;

fn rule(price: u64, limit: u64, quoted: Option<u64>) -> DepositRule {
    DepositRule {
        limit: Amount(limit),
        quoted: quoted.map(Amount),
        price: Amount(price),
        deposit_min: Amount(DEPOSIT_MIN),
        settled: Amount::ZERO,
    }
}

/// Buys chunks with these `ticks` through channels that stay open. A seller calls its channel used
/// up at a chunk of 0 ticks. Returns the channels, and whether all chunks are bought.
fn buy(rule: DepositRule, ticks: &[u64]) -> (Vec<ChannelFunds>, bool) {
    let price = rule.price.0;
    let mut costs = ticks.iter().map(|ticks| ticks * price).peekable();
    let mut open: Vec<ChannelFunds> = Vec::new();
    while costs.peek().is_some() {
        let DepositPlan::Open(deposit) = rule.plan(&open) else { return (open, false) };
        if deposit.0 < DEPOSIT_MIN.max(price) {
            return (open, false);
        }
        let length = (deposit.0 / price).min(CHAIN_MAX.into());
        let before: u64 = open.iter().map(|channel| channel.spent.0).sum();
        let room = (length * price).min(rule.limit.0 - before);
        let mut spent = 0;
        while let Some(cost) = costs.next_if(|cost| spent + cost <= room).filter(|it| *it > 0) {
            spent += cost;
        }
        open.push(ChannelFunds {
            id: BodyId::ZERO,
            deposit,
            spent: Amount(spent),
            capacity: Amount(length * price),
            has_full_chain: length == u64::from(CHAIN_MAX),
        });
    }
    (open, true)
}

fn locked(open: &[ChannelFunds]) -> u64 {
    open.iter().map(|channel| channel.deposit.0).sum()
}

fn ranges(chunks: impl Iterator<Item = u64>) -> Vec<Range<u64>> {
    let chunks = Vec::from_iter(chunks);
    chunks.chunk_by(|a, b| a + 1 == *b).map(|run| run[0]..run[run.len() - 1] + 1).collect()
}

proptest! {
    #[test]
    fn the_quoted_price_buys_a_period(
        price in 1..2_000_u64,
        ticks in prop_oneof![vec(1..9_u64, 1..9), vec(1..4_097_u64, 1..200)],
    ) {
        let total = ticks.iter().sum::<u64>() * price;
        prop_assert!(buy(rule(price, total, Some(total)), &ticks).1);
    }

    #[test]
    fn a_seller_cannot_make_a_period_lock_more_than_twice_its_limit(
        price in 1..20_u64,
        limit in 1..2_000_000_u64,
        ticks in vec(prop_oneof![Just(0), 1..40_000_u64], 1..200),
    ) {
        let (open, _) = buy(rule(price, limit, Some(limit)), &ticks);
        prop_assert!(locked(&open) <= 2 * limit + DEPOSIT_MIN);
    }

    #[test]
    fn a_live_purchase_locks_no_more_than_its_limit(
        price in 1..20_u64,
        limit in 1..2_000_000_u64,
        ticks in vec(prop_oneof![Just(0), 1..40_000_u64], 1..200),
    ) {
        let (open, _) = buy(rule(price, limit, None), &ticks);
        prop_assert!(locked(&open) <= limit);
    }

    #[test]
    fn each_chunk_of_a_period_is_delivered_or_reported(
        states in vec(0..3_u8, 0..40),
        provable in 0..45_u64,
    ) {
        // A chunk lies outside of the period (0), is bought (1), or is missing (2).
        let select = |is_wanted: &dyn Fn(u8, u64) -> bool| {
            ranges((0..).zip(&states).filter(|(at, it)| is_wanted(**it, *at)).map(|(at, _)| at))
        };
        let expected = PeriodChunks {
            delivered: select(&|state, at| state == 1 || (state == 2 && at >= provable)),
            new: select(&|state, at| state == 2 && at >= provable),
            unproved: select(&|state, at| state == 2 && at < provable),
        };
        let runs = select(&|state, _| state > 0);
        let unbought = select(&|state, _| state == 2);
        prop_assert_eq!(PeriodChunks::divide(&runs, &unbought, provable), expected);
    }
}

#[test]
fn a_requested_chunk_counts_after_any_earlier_run() {
    for interrupted in [None, Some(LiveStart::Next), Some(LiveStart::At(9))] {
        let decide = |requested, resumed| StartRule { requested, interrupted, resumed }.decide();
        assert_eq!(decide(Some(2), Some(7)), Some(LiveStart::At(2)));
        assert_eq!(decide(None, Some(7)), interrupted);
        // A channel that is in its place, or a new one, needs no move.
        for resumed in [None, Some(2)] {
            assert_eq!(decide(Some(2), resumed), interrupted.and(Some(LiveStart::At(2))));
        }
    }
}
