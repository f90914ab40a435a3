//! Channel tally: the month and the delivery of each paid tick of one channel.

use std::{mem, ops::Range};

use weft_core::codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option};

use super::{Entry, Line, Month, Side, Ticks, Trade, sum_lines};
use crate::PaidChunk;

/// Maximum number of runs. A month takes one, and missing readings take two more. Beyond that
/// number, the oldest runs become one without a month.
const RUNS_MAX: usize = 1_024;

/// The paid ticks of one channel, as one side knows them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChannelTally {
    trade: Trade,
    /// Ascending. Each run begins at the end of the one before.
    runs: Vec<Run>,
    claimed: u32,
    /// Whether `claimed` is final.
    is_settled: bool,
}

/// Consecutive ticks with equal month and delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Run {
    end: u32,
    month: Option<Month>,
    is_delivered: bool,
}

impl ChannelTally {
    /// The tally of a channel without payments.
    pub const fn new(trade: Trade) -> Self {
        Self { trade, runs: Vec::new(), claimed: 0, is_settled: false }
    }

    /// Parties, stream and price.
    pub const fn trade(&self) -> &Trade {
        &self.trade
    }

    /// The highest paid index.
    pub fn paid(&self) -> u32 {
        self.runs.last().map_or(0, |run| run.end)
    }

    /// Records a fact.
    pub fn apply(&mut self, entry: &Entry) {
        match *entry {
            Entry::Opened { paid, .. } => self.add_undated(paid),
            Entry::Paid { index, ref chunks, month } => {
                let is_delivered = self.trade.side == Side::Seller;
                for ticks in chunks.iter().map(ticks_of) {
                    self.add_undated(ticks.start);
                    self.add_run(Run { end: ticks.end, month: Some(month), is_delivered });
                }
                self.add_undated(index);
                self.split_at(index);
                self.runs.retain(|run| run.end <= index);
            }
            Entry::Resent { above, month } => {
                for run in self.runs_in(above..u32::MAX).filter(|run| !run.is_delivered) {
                    run.month = Some(month);
                }
            }
            Entry::Delivered(ref chunk) => {
                self.runs_in(ticks_of(chunk)).for_each(|run| run.is_delivered = true);
            }
            Entry::Claimed(index) => self.claimed = self.claimed.max(index),
            Entry::Ended(claimed) => {
                self.is_settled |= claimed.is_some();
                self.claimed = self.claimed.max(claimed.unwrap_or(0));
                // Not earlier, because a seller can claim a payment before it is on disk.
                self.add_undated(self.claimed);
            }
        }
        self.join_runs();
    }

    /// One line for each month with paid ticks.
    pub fn lines(&self) -> Vec<Line> {
        let mut lines = Vec::new();
        let mut start = 0;
        for run in &self.runs {
            let all = u64::from(run.end - start);
            let unclaimed = u64::from(run.end - self.claimed.clamp(start, run.end));
            let mut ticks = Ticks { paid: all, ..Ticks::default() };
            match (self.is_settled, run.is_delivered) {
                (false, _) => ticks.unconfirmed = unclaimed,
                (true, true) => ticks.lapsed = unclaimed,
                // Neither readings nor money have moved.
                (true, false) => ticks.paid -= unclaimed,
            }
            if !run.is_delivered {
                ticks.undelivered = ticks.paid;
            }
            if ticks.paid > 0 {
                lines.push(Line { month: run.month, trade: self.trade.clone(), ticks });
            }
            start = run.end;
        }
        sum_lines(lines)
    }

    fn add_undated(&mut self, end: u32) {
        self.add_run(Run { end, month: None, is_delivered: true });
    }

    /// Adds the ticks of `run` that the tally lacks.
    fn add_run(&mut self, run: Run) {
        if run.end > self.paid() {
            self.runs.push(run);
        }
    }

    fn runs_in(&mut self, ticks: Range<u32>) -> impl Iterator<Item = &mut Run> {
        self.split_at(ticks.start);
        self.split_at(ticks.end);
        self.runs.iter_mut().filter(move |run| ticks.start < run.end && run.end <= ticks.end)
    }

    /// Lets a run end at `index`, if that is a paid one.
    fn split_at(&mut self, index: u32) {
        let at = self.runs.partition_point(|run| run.end < index);
        if let Some(&run) = self.runs.get(at)
            && (1..run.end).contains(&index)
        {
            self.runs.insert(at, Run { end: index, ..run });
        }
    }

    fn join_runs(&mut self) {
        for run in mem::take(&mut self.runs) {
            self.runs.pop_if(|last| Run { end: run.end, ..*last } == run);
            self.runs.push(run);
        }
        let excess = self.runs.len().saturating_sub(RUNS_MAX);
        if excess > 0
            && let Some(&Run { end, .. }) = self.runs.get(excess)
        {
            self.runs.splice(..=excess, [Run { end, month: None, is_delivered: true }]);
        }
    }
}

const fn ticks_of(chunk: &PaidChunk) -> Range<u32> {
    chunk.index.saturating_sub(chunk.ticks)..chunk.index
}

impl Encode for ChannelTally {
    fn encode(&self, out: &mut Vec<u8>) {
        self.trade.encode(out);
        encode_list(&self.runs, out);
        self.claimed.to_le_bytes().encode(out);
        out.push(self.is_settled.into());
    }
}

impl Decode for ChannelTally {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let trade = Trade::decode(reader)?;
        let runs: Vec<Run> = reader.list("runs", RUNS_MAX)?;
        if !runs.is_sorted_by(|one, next| one.end < next.end) {
            return Err(DecodeError::NotCanonical { field: "runs", rule: "ascending ends" });
        }
        Ok(Self { trade, runs, claimed: reader.u32()?, is_settled: reader.flag()? })
    }
}

impl Encode for Run {
    fn encode(&self, out: &mut Vec<u8>) {
        self.end.to_le_bytes().encode(out);
        encode_option(self.month.as_ref(), out);
        out.push(self.is_delivered.into());
    }
}

impl Decode for Run {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            end: reader.u32()?,
            month: reader.option("month")?,
            is_delivered: reader.flag()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_core::{
        address::Address,
        digest::{BodyId, KeyId},
        market::terms::Unit,
        time::Time,
        tx::{NetworkId, StreamName},
        units::Amount,
    };

    use super::*;

    fn tally(side: Side) -> ChannelTally {
        ChannelTally::new(Trade {
            network: NetworkId([1; 4]),
            side,
            account: Address::of(KeyId::ZERO),
            partner: Address::of(KeyId::ZERO),
            stream: StreamName::parse("s").unwrap(),
            unit: Unit::Reading,
            is_net: false,
            price: Amount(2),
        })
    }

    fn payment(index: u32, ticks: u32, month: Month) -> (PaidChunk, Entry) {
        let chunk = PaidChunk { index, sequence: 0, batch: BodyId::ZERO, ticks };
        (chunk, Entry::Paid { index, chunks: vec![chunk], month })
    }

    /// Applies `entry`, and again after a restart.
    fn record(tally: &mut ChannelTally, entry: &Entry) {
        assert_eq!(Entry::from_bytes(&entry.to_bytes()).as_ref(), Ok(entry));
        tally.apply(entry);
        let mut restarted = ChannelTally::from_bytes(&tally.to_bytes()).unwrap();
        restarted.apply(entry);
        assert_eq!(restarted, *tally);
    }

    fn total(tally: &ChannelTally) -> Ticks {
        let mut total = Ticks::default();
        tally.lines().iter().for_each(|line| total.include(line.ticks));
        total
    }

    proptest! {
        #[test]
        fn both_sides_agree_with_each_other_and_with_the_ledger(
            chunks in prop::collection::vec((1..9_u32, any::<[bool; 4]>()), 0..30),
            unclaimed in 0..20_u32,
        ) {
            let mut buyer = tally(Side::Buyer);
            let mut seller = tally(Side::Seller);
            let mut month = Month::of(Time::ZERO);
            let mut index = 0;
            let mut missing = 0;
            for (ticks, [is_released, is_sent_late, is_key_late, is_key_lost]) in chunks {
                if is_released {
                    record(&mut buyer, &payment(index + 4, 4, month).1);
                }
                index += ticks;
                record(&mut buyer, &payment(index, ticks, month).1);
                if is_sent_late {
                    month = month.next();
                    record(&mut buyer, &Entry::Resent { above: seller.paid(), month });
                }
                record(&mut seller, &payment(index, ticks, month).1);
                if is_key_late {
                    month = month.next();
                }
                let (chunk, same_counter) = payment(index, ticks, month);
                record(&mut buyer, &same_counter);
                if is_key_lost {
                    missing += u64::from(ticks);
                } else {
                    record(&mut buyer, &Entry::Delivered(chunk));
                }
            }
            let months = |side: &ChannelTally| {
                Vec::from_iter(side.lines().iter().map(|it| (it.month.unwrap(), it.ticks.paid)))
            };
            prop_assert_eq!(months(&buyer), months(&seller));
            prop_assert_eq!(total(&buyer).undelivered, missing);
            let claimed = index.saturating_sub(unclaimed);
            for side in [&mut buyer, &mut seller] {
                prop_assert_eq!(total(side).unconfirmed, u64::from(index));
                record(side, &Entry::Ended(Some(claimed)));
                let Ticks { paid, lapsed, unconfirmed, .. } = total(side);
                prop_assert_eq!((paid - lapsed, unconfirmed), (u64::from(claimed), 0));
            }
        }
    }

    #[test]
    fn a_pruned_end_is_no_lapse_and_too_many_runs_keep_their_sum() {
        let mut seller = tally(Side::Seller);
        let opened = Entry::Opened { trade: seller.trade().clone(), paid: 7 };
        assert_eq!(Entry::from_bytes(&opened.to_bytes()), Ok(opened));
        let mut month = Month::of(Time::ZERO);
        for index in 1..=1_100 {
            month = month.next();
            seller.apply(&payment(index, 1, month).1);
        }
        record(&mut seller, &Entry::Claimed(1_000));
        record(&mut seller, &Entry::Ended(None));
        assert_eq!(total(&seller), Ticks { paid: 1_100, unconfirmed: 100, ..Ticks::default() });
    }
}
