//! A user who runs one command after the other: live purchases, periods and refunds.

use std::collections::BTreeSet;

use weft_core::{market::objects::Listing, units::Amount};
use weft_market::{
    buyer::EndReason,
    purchase::{
        ChunkSet, End, GapCause, Goal, Order, PeriodPrice, PeriodTally, SeenReadings, Selection,
    },
};

use super::{TURNS, history::History, run_seeds, sale::minute};

/// Parts of the log that the default seeds must reach.
const SITUATIONS: &[&str] = &[
    "chunks: ChunkSet([0..",
    "unconfirmed: ChunkSet([0..",
    "Write(Pass",
    "Repeated(",
    "Write(Skip",
    "Report(",
    "Gap {",
    "AwaitClose(",
    "Bought(SpendCap",
    "Bought(Silent",
    "Bought(Cheated",
    "Exhausted",
    "SmallDeposit",
    "NoBatch",
    "NoOffer",
    "exported a whole period",
    "withdraws after a loss",
];

struct User {
    history: History,
    listing: Listing,
    limit: Amount,
    has_one_channel: bool,
    buys_periods: bool,
    /// The quote of the running purchase, if that is one of a period.
    period: Option<PeriodPrice>,
    is_stopped: bool,
    is_calm: bool,
}

#[test]
fn each_reading_is_paid_once_and_delivered_or_reported_within_the_limit() {
    run_seeds(100, SITUATIONS, |history| {
        let mut user = User::new(history);
        for _ in 0..TURNS {
            user.history.disturb();
            if user.history.dice.one_in(80) {
                user.is_stopped = true;
                user.history.client.stop(&mut user.history.sale);
            }
            user.take_turn();
        }
        user.catch_up();
        user.history
    });
}

#[test]
fn a_quote_shows_each_erased_chunk_of_its_period() {
    for (erased, since, length) in (0..75).map(|case| (case % 5, case / 5 % 5, 1 + case / 25)) {
        let mut history = History::new(0);
        let History { sale, client, .. } = &mut history;
        // Each chunk has the time of its number.
        (0..5).for_each(|_| sale.publish(1));
        sale.delete(erased..erased + 1);
        let times = minute(since)..minute(since + length);
        client.start(sale.ledger.listed.as_ref().unwrap(), Goal::Quote(times));
        let Some(End::Quoted(cost)) = (0..TURNS).find_map(|_| client.take_turn(sale)) else {
            panic!("no quote");
        };
        let is_shown = cost.borders_gap || cost.chunks.iter().any(|run| run.contains(&erased));
        assert!(is_shown || !(since..since + length).contains(&erased));
        assert!(!is_shown || (since..=since + length).contains(&erased));
    }
}

#[test]
fn a_gap_has_the_times_of_its_neighbours_and_its_likely_cause() {
    let mut history = History::new(0);
    let History { sale, client, .. } = &mut history;
    (0..9).for_each(|_| sale.publish(1));
    [0..2, 4..5, 8..9].into_iter().for_each(|chunks| sale.delete(chunks));
    sale.erased.push(8);
    let mut locate = |chunks, since: Option<u64>| {
        let goal = Goal::Locate { chunks, since: since.map(minute) };
        client.start(sale.ledger.listed.as_ref().unwrap(), goal);
        let Some(End::Located(gaps)) = (0..TURNS).find_map(|_| client.take_turn(sale)) else {
            panic!("no gap");
        };
        Vec::from_iter(gaps.into_iter().map(|gap| (gap.chunks, [gap.since, gap.until], gap.cause)))
    };
    let at = |number| Some(minute(number));
    assert_eq!(locate(4..5, None), [(4..5, [at(3), at(5)], Some(GapCause::Lost))]);
    assert_eq!(
        locate(6..9, Some(7)),
        [(6..8, [at(6), at(7)], None), (8..9, [at(7), None], Some(GapCause::Erased))]
    );
    assert_eq!(
        locate(0..4, Some(4)),
        [
            (0..2, [None, at(2)], Some(GapCause::Deleted)),
            (2..4, [at(2), at(3)], Some(GapCause::BeforeStart))
        ]
    );
}

#[test]
fn a_live_purchase_reports_an_erasure_at_the_end_of_the_stream_once() {
    let mut history = History::new(0);
    (0..4).for_each(|_| history.sale.publish(1));
    history.sale.delete(2..4);
    let mut user = User::new(history);
    user.limit = Amount(1_000);
    let selection = Selection::Live { from: Some(0) };
    let guard = user.history.client.held.guard.clone();
    let order =
        Order { selection, limit: user.limit, readings: None, has_one_channel: false, guard };
    user.history.client.start(&user.listing, Goal::Buy(order));
    let mut gaps_after = |readings: &[u16]| {
        readings.iter().for_each(|count| user.history.sale.publish(*count));
        (0..TURNS).for_each(|_| user.take_turn());
        let log = &user.history.client.audit.log;
        log.iter().filter(|line| *line == "Gap { from: 2, to: 4 }").count()
    };
    assert_eq!([gaps_after(&[]), gaps_after(&[1])], [1, 1]);
}

impl User {
    fn new(mut history: History) -> Self {
        Self {
            listing: history.sale.ledger.listed.clone().unwrap(),
            limit: Amount(20 + history.dice.below(150)),
            has_one_channel: history.dice.one_in(3),
            buys_periods: !history.dice.one_in(3),
            period: None,
            is_stopped: false,
            is_calm: false,
            history,
        }
    }

    /// Without further faults, a live purchase reaches the newest chunk.
    fn catch_up(&mut self) {
        self.history.calm();
        self.is_calm = true;
        self.limit.0 += 2_000;
        let newest = *self.history.sale.ledger.stream.last().unwrap();
        let has_arrived = (0..5 * TURNS).any(|_| {
            self.take_turn();
            self.history.client.audit.delivered.contains(&newest)
        });
        assert!(has_arrived, "the purchase makes no progress");
        let History { sale, client, .. } = &self.history;
        client.audit.check_accounted(0..sale.stock().end, &sale.ledger);
        client.audit.check_payments(&sale.ledger);
        if self.history.is_ordinary() {
            let unpaid = sale.ledger.stream.iter().position(|it| !client.audit.is_paid(*it));
            assert_eq!(unpaid, None, "a chunk is given up without need");
        }
    }

    fn take_turn(&mut self) {
        self.history.advance();
        if self.history.client.is_idle() {
            self.start_command();
        }
        match self.history.client.take_turn(&mut self.history.sale) {
            Some(End::Held(_)) => self.choose(),
            Some(End::Quoted(cost)) => {
                self.limit = self.limit.max(cost.limit());
                self.buy(Selection::Period { chunks: cost.chunks.clone(), quoted: cost.limit() });
                self.period = Some(cost);
            }
            Some(End::Bought(EndReason::Stopped)) if !self.is_stopped => self.export_period(),
            // A rest that buys no chunk cannot make up for a payment that was taken back. The
            // user then withdraws, as the reference advises.
            Some(End::Bought(EndReason::Silent { .. })) if self.is_calm && self.is_owed() => {
                assert!(!self.history.is_ordinary(), "a payment is lost without a lost chunk");
                self.history.client.audit.trace(format_args!("withdraws after a loss"));
                self.history.client.start(&self.listing, Goal::Refund { only: None });
            }
            Some(
                End::Exhausted { .. }
                | End::SmallDeposit { .. }
                | End::Bought(EndReason::SpendCap { .. } | EndReason::ChainUsed),
            ) => self.limit.0 += self.history.dice.below(2) * self.history.dice.below(80),
            _ => {}
        }
    }

    /// Whether an open channel has paid less than a payment that it has taken back.
    fn is_owed(&self) -> bool {
        let records = self.history.client.store.of_offer(self.listing.id);
        self.history.sale.ledger.channels_for(self.listing.id).any(|channel| {
            records.released(&channel.id).unwrap() > records.counter(&channel.id).unwrap().paid
        })
    }

    fn start_command(&mut self) {
        let History { sale, client, .. } = &mut self.history;
        let Some(listed) = sale.ledger.listed.clone() else { return };
        let earlier = std::mem::replace(&mut self.listing, listed);
        self.period = None;
        self.is_stopped = false;
        if earlier.id == self.listing.id {
            client.start_hold(&self.listing, None);
        } else {
            client.report_missing(earlier.id);
            client.start(&earlier, Goal::Refund { only: None });
        }
    }

    fn choose(&mut self) {
        let History { dice, sale, client, .. } = &mut self.history;
        match dice.below(8) {
            0 if !self.is_calm => client.start(&self.listing, Goal::Refund { only: None }),
            1..4 if self.buys_periods && !self.is_calm => {
                let since = (sale.ledger.batches.len() as u64).saturating_sub(dice.below(12));
                let times = minute(since)..minute(since + 1 + dice.below(8));
                client.start(&self.listing, Goal::Quote(times));
            }
            _ => {
                let continues = client.audit.followed.contains(&self.listing.id) && !dice.one_in(4);
                self.buy(Selection::Live { from: if continues { None } else { Some(0) } });
            }
        }
    }

    fn buy(&mut self, selection: Selection) {
        let is_counted = matches!(selection, Selection::Live { .. }) && self.history.dice.one_in(4);
        let offer = self.listing.id;
        let is_ordinary = self.history.is_ordinary();
        let client = &mut self.history.client;
        let first = match &selection {
            Selection::Live { from } => {
                from.or(client.store.of_offer(offer).live_position(&offer).unwrap())
            }
            Selection::Period { chunks, .. } => chunks.first().map(|run| run.start),
        };
        for omission in client.held.omissions(first.unwrap_or(u64::MAX)) {
            assert!(!is_ordinary, "a report without need: {omission}");
            client.audit.record_gaps(offer, &[omission.chunks]);
        }
        let order = Order {
            guard: client.held.guard.clone(),
            selection,
            limit: self.limit,
            readings: is_counted.then_some(7),
            has_one_channel: self.has_one_channel,
        };
        self.history.client.start(&self.listing, Goal::Buy(order));
    }

    fn export_period(&mut self) {
        let Some(cost) = self.period.take() else { return };
        let History { sale, client, .. } = &mut self.history;
        client.audit.check_accounted(cost.chunks.iter().cloned().flatten(), &sale.ledger);
        let mut tally =
            PeriodTally::new(cost.chunks.clone(), cost.readings, client.held.guard.clone());
        let mut seen = SeenReadings::for_export();
        let mut batches = BTreeSet::new();
        let mut rows = Vec::new();
        for chunk in client.files.values().flatten() {
            if tally.admit(chunk.sequence, chunk.batch, chunk.readings.len() as u64) {
                assert!(batches.insert(chunk.batch), "chunk {} is exported twice", chunk.sequence);
                rows.extend(chunk.readings.iter().filter(|it| seen.admit(chunk.batch, it)));
            }
        }
        // Equal readings at once can be those of a sensor.
        let mut exported = BTreeSet::new();
        for instant in rows.chunk_by(|one, next| one.time == next.time) {
            assert!(instant.iter().all(|it| !exported.contains(&it.bytes)), "exported twice");
            exported.extend(instant.iter().map(|reading| &reading.bytes));
        }
        let mut kept = client.files.values().flatten().flat_map(|chunk| &chunk.readings);
        assert!(kept.all(|reading| exported.contains(&reading.bytes)), "a reading is not exported");
        let gaps = ChunkSet::from_iter(tally.gaps());
        let is_compared = client.held.omissions(0).is_empty() && sale.answers(&self.listing);
        for chunk in cost.chunks.into_iter().flat_map(|run| gaps.absent(run)).flatten() {
            let is_kept = || batches.contains(&sale.ledger.stream[chunk as usize]);
            assert!(!is_compared || is_kept(), "another batch counts as chunk {chunk}");
        }
        if cost.new_readings > 0 && tally.missing() == 0 {
            client.audit.trace(format_args!("exported a whole period"));
        }
    }
}
