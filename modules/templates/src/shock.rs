//! Template `shock`: each reading above a limit returns a fixed amount, up to a maximum.
//!
//! The state keeps the time of each shock. A shock therefore counts once, regardless of who
//! presents the reading, and in which order.

use weft_module::{
    Answer, Call, Event, Extended, Level, Span, Text, Topic,
    Value::{Count, Thousandths},
    record,
};

use crate::{
    codes::{Reason, describe_code},
    proposal::{InvalidTerms, Needs, Proposal, answer_with, check_start, require, write_unit},
    shipment::{Monitor, Shipment, ShipmentStep, Trip, Verdict},
};

/// Number of shocks within which the refund must reach its maximum.
pub const SHOCKS_MAX: usize = 32;

record! {
    /// Terms of `shock`. The sensor reports its peak at least once per maximum gap.
    pub Terms {
        /// Largest permitted magnitude, in thousandths, as a multiple of 10.
        limit: i64,
        /// Refund for each reading above the limit.
        refund: u64,
        /// Maximum of all refunds. If the maximum is the price, reaching it rejects the goods.
        refund_max: u64,
        /// Price, goods, data rules and deadlines.
        shipment: Shipment,
    }
}

record! {
    /// Optional terms. [`Record::ZERO`](crate::Record::ZERO) has the defaults.
    #[non_exhaustive]
    pub Options {
        /// Whether the seller's statement `loaded` starts the trip, and not the acceptance.
        starts_at_loading: bool,
    }
}

/// Terms with their options.
pub type ExtendedTerms = Extended<Terms, Options>;

record! { Shocks { count: u8, times: [u64; SHOCKS_MAX] } }
record! { StateFields { trip: Trip, shocks: Shocks } }

crate::proposal::opaque_state!(StateFields);

impl Terms {
    /// Terms with the defaults: a live sensor in any unit, gaps up to 30 minutes, no goods.
    pub const fn new(
        limit: i64,
        refund: u64,
        refund_max: u64,
        price: u64,
        arrival_by: u64,
    ) -> Self {
        Self { limit, refund, refund_max, shipment: Shipment::new(price, arrival_by, [0; 8]) }
    }

    fn refund_for(&self, shocks: u8) -> u64 {
        self.refund.saturating_mul(shocks.into()).min(self.refund_max)
    }
}

impl Proposal for Terms {
    fn check(&self, start: u64) -> Result<(), InvalidTerms> {
        self.shipment.check(start)?;
        let rule = "the limit must be above 0, with at most 2 decimals";
        require(self.limit > 0 && self.limit % 10 == 0, rule)?;
        let is_ordered = (1..=self.refund_max).contains(&self.refund);
        let rule = "the refund must be 1 up to its maximum, and the maximum at most the price";
        require(is_ordered && self.refund_max <= self.shipment.price, rule)?;
        let rule = "32 refunds must reach the maximum";
        require(self.refund_max.div_ceil(SHOCKS_MAX as u64) <= self.refund, rule)
    }

    fn needs(&self) -> Needs {
        self.shipment.needs::<State>()
    }
}

impl Proposal for ExtendedTerms {
    fn check(&self, start: u64) -> Result<(), InvalidTerms> {
        self.base.check(start)
    }

    fn needs(&self) -> Needs {
        self.base.needs()
    }
}

/// Handles one event under terms without options.
pub fn rule(call: &Call<'_>, terms: Terms, state: &mut State) -> Answer {
    extended_rule(call, terms.into(), state)
}

/// Describes terms without options, state and codes.
pub fn describe(topic: Topic, terms: &Terms, state: &State, text: &mut Text<'_>) {
    describe_extended(topic, &(*terms).into(), state, text);
}

/// Handles one event.
pub fn extended_rule(call: &Call<'_>, terms: ExtendedTerms, State(state): &mut State) -> Answer {
    answer_with(|answer| {
        if matches!(call.event, Event::Start) {
            check_start(call, &terms)?;
            state.trip.begin(call, terms.options.starts_at_loading);
        }
        let terms = &terms.base;
        let monitor = ShockMonitor { terms, shocks: &mut state.shocks, reports: 0 };
        ShipmentStep { call, terms: &terms.shipment, trip: &mut state.trip, monitor, answer }.run()
    })
}

/// Describes terms, state and codes.
pub fn describe_extended(
    topic: Topic,
    Extended { base: terms, options }: &ExtendedTerms,
    State(state): &State,
    text: &mut Text<'_>,
) {
    let Terms { shipment, .. } = terms;
    match topic {
        Topic::Terms => {
            text.write("all readings up to {}", &[Thousandths(terms.limit)]);
            write_unit(&shipment.rules, "", text);
            text.line(" until arrival\t{} to the seller", &[Count(shipment.price)]);
            let values = [Count(terms.refund), Count(terms.refund_max)];
            text.line("each reading above\t{} back to the buyer, at most {}", &values);
            shipment.describe(options.starts_at_loading, text);
        }
        Topic::State => {
            state.trip.describe(shipment, text);
            let count = state.shocks.count;
            let values = [Count(count.into()), Count(terms.refund_for(count))];
            text.line("shocks\t{}, refund {}", &values);
        }
        Topic::Result(_) | Topic::Reason(_) => describe_code(topic, text),
    }
}

struct ShockMonitor<'a> {
    terms: &'a Terms,
    shocks: &'a mut Shocks,
    /// Notifications of this step. The limit of 4 leaves space for those of the shipment.
    reports: u8,
}

impl ShockMonitor<'_> {
    /// Counts a reading, and returns whether the refund has reached the price.
    #[inline(always)]
    fn count(&mut self, time: u64, value: i64, answer: &mut Answer) -> bool {
        value.abs() > self.terms.limit && self.count_shock(time, value, answer)
    }

    #[inline(never)]
    fn count_shock(&mut self, time: u64, value: i64, answer: &mut Answer) -> bool {
        let Shocks { count, times } = &mut *self.shocks;
        if usize::from(*count) >= SHOCKS_MAX || times.contains(&time) {
            return false;
        }
        if let Some(free) = times.get_mut(usize::from(*count)) {
            (*free, *count) = (time, *count + 1);
        }
        let refund = self.terms.refund_for(*count);
        if self.reports < 4 {
            self.reports += 1;
            let values = [Thousandths(value), Thousandths(self.terms.limit), Count(refund)];
            answer.report(Level::Violation, "shock {}, limit {}; refund {}", &values);
        }
        refund == self.terms.shipment.price
    }
}

impl Monitor for ShockMonitor<'_> {
    fn extend(&mut self, _: &Span, time: u64, value: Option<i64>, answer: &mut Answer) -> bool {
        value.is_some_and(|value| self.count(time, value, answer))
    }

    fn challenge(
        &mut self,
        time: u64,
        value: i64,
        _: u64,
        answer: &mut Answer,
    ) -> Result<bool, Reason> {
        Ok(self.count(time, value, answer))
    }

    fn assess(&self, _: &Span, _: u64) -> Verdict {
        Verdict::Pay(self.terms.refund_for(self.shocks.count))
    }
}
