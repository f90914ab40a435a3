//! Template `haul`: pays each load whose quantities at pickup and at delivery match.
//!
//! The state keeps the latest measurements of both meters, sorted by time. A *ticket* is a pickup
//! that a delivery follows directly. So the order and the number of presentations do not matter,
//! and both parties can add a measurement that the other omits. Evidence suspends the payments for
//! the objection time.

use weft_module::{
    Answer, Call, Effect, Event, Issuer, Level, Next, Readings, Text, Topic, TraceRules,
    Value::{Count, Duration, Thousandths, Time},
    Window, record,
};

use crate::{
    codes::{Outcome, Reason, describe_code},
    proposal::{
        DAY_MS, DAY_S, Deadlines, Dispute, InvalidTerms, Needs, Proposal, answer_with, check_rules,
        check_start, ensure, report_ignored, require, write_unit,
    },
};

/// The party that proposes and deposits.
pub const CUSTOMER: u8 = 0;
/// The party that receives the payments.
pub const HAULER: u8 = 1;
/// The source that measures each pickup.
pub const PICKUP: u8 = 0;
/// The source that measures each delivery.
pub const DELIVERY: u8 = 1;

/// Number of stored measurements. A further one evicts the oldest, or is rejected while the oldest
/// waits for the objection time.
const MEASUREMENTS_MAX: usize = 48;
/// Timers for objection times. Later payments wait for the next event or for the closing.
const OBJECTION_TIMERS_MAX: u8 = 30;

record! {
    /// Terms of `haul`, for one vehicle.
    pub Terms {
        /// Price per unit.
        price: u64,
        /// Minimum deposit, which limits all payments.
        deposit: u64,
        /// Largest difference, in hundredths of a percent of the larger quantity.
        tolerance: u16,
        /// Rules for both sources. `max_gap_s` is the longest time from pickup to delivery.
        rules: TraceRules,
        /// `until` is the time of the last delivery.
        deadlines: Deadlines,
    }
}

record! { Measurement { time: u64, quantity: u64, source: u8, is_paid: bool } }

record! {
    StateFields {
        count: u8,
        measurements: [Measurement; MEASUREMENTS_MAX],
        /// Time of the latest evicted measurement. Readings up to this time are ignored.
        evicted: u64,
        has_evicted_unpaid: bool,
        tickets: u32,
        paid: u64,
        /// End of the objection time of the latest evidence.
        suspended_until: u64,
        timers_used: u8,
        dispute: Dispute,
    }
}

crate::proposal::opaque_state!(StateFields);

impl Terms {
    /// Terms with the defaults: quantities in any unit that match within 0.5 % and 24 hours.
    pub const fn new(price: u64, deposit: u64, until: u64) -> Self {
        let rules = TraceRules { max_gap_s: DAY_S, offline: false, unit: [0; 8] };
        Self { price, deposit, tolerance: 50, rules, deadlines: Deadlines::new(until) }
    }

    /// The amount of a ticket; `None` if the measurements are no ticket, or do not match.
    #[inline(never)]
    fn amount(&self, pickup: &Measurement, delivery: &Measurement) -> Option<u64> {
        let smaller = pickup.quantity.min(delivery.quantity);
        let larger = pickup.quantity.max(delivery.quantity);
        let is_match = (pickup.source, delivery.source) == (PICKUP, DELIVERY)
            && delivery.time - pickup.time <= self.rules.max_gap_ms()
            && (larger - smaller) * 10_000 <= larger * u64::from(self.tolerance);
        is_match.then(|| {
            let (units, thousandths) = (smaller / 1000, smaller % 1000);
            let part = self.price / 1000 * thousandths + self.price % 1000 * thousandths / 1000;
            units.saturating_mul(self.price).saturating_add(part)
        })
    }
}

impl Proposal for Terms {
    fn check(&self, start: u64) -> Result<(), InvalidTerms> {
        self.deadlines.check(start)?;
        check_rules(&self.rules)?;
        require(self.price > 0 && self.deposit > 0, "price and deposit must be above 0")?;
        require(self.tolerance <= 1_000, "the tolerance must be at most 10 %")
    }

    fn needs(&self) -> Needs {
        let needs = self.deadlines.needs::<State>(self.deposit, OBJECTION_TIMERS_MAX + 2);
        Needs { sources: &["pickup", "delivery"], ..needs }
    }
}

/// Handles one event.
pub fn rule(call: &Call<'_>, terms: Terms, State(state): &mut State) -> Answer {
    answer_with(|answer| HaulStep { call, terms: &terms, state, answer, earned: 0 }.run())
}

/// Describes terms, state and codes.
pub fn describe(topic: Topic, terms: &Terms, State(state): &State, text: &mut Text<'_>) {
    let Terms { rules, deadlines, .. } = terms;
    match topic {
        Topic::Terms => {
            let tolerance = Thousandths(i64::from(terms.tolerance) * 10);
            let values = [tolerance, Duration(rules.max_gap_ms()), Count(terms.price)];
            text.write("pickup and delivery within {} % and {}\t{} per", &values);
            write_unit(rules, " unit", text);
            text.line(" of the smaller to the hauler", &[]);
            text.line(
                "any other pickup or delivery\tthe arbiter decides before {}, or it stays unpaid",
                &[Time(deadlines.decide_by)],
            );
            let values = [Time(deadlines.until), Count(terms.deposit)];
            text.line("deliveries until {}\tfrom a deposit of {}", &values);
            text.line("evidence\tpaid after {}", &[Duration(deadlines.after(0))]);
            if rules.offline {
                text.line("offline logger\tlate readings count", &[]);
            }
        }
        Topic::State => {
            text.line(
                "paid tickets\t{}, amount {}",
                &[Count(state.tickets.into()), Count(state.paid)],
            );
            for open in state.stored().iter().filter(|one| !one.is_paid) {
                let pattern = if open.source == PICKUP { "pickup" } else { "delivery" };
                text.write(pattern, &[]);
                let values = [Time(open.time), Thousandths(open.quantity.cast_signed())];
                text.line(" at {}\t{}, unpaid", &values);
            }
            state.dispute.describe(deadlines, text);
        }
        Topic::Result(_) | Topic::Reason(_) => describe_code(topic, text),
    }
}

impl StateFields {
    fn stored(&self) -> &[Measurement] {
        self.measurements.get(..self.count.into()).unwrap_or_default()
    }
}

struct HaulStep<'a> {
    call: &'a Call<'a>,
    terms: &'a Terms,
    state: &'a mut StateFields,
    answer: &'a mut Answer,
    /// Amount of the tickets that this step pays.
    earned: u64,
}

impl HaulStep<'_> {
    fn run(&mut self) -> Result<Next, Reason> {
        let (now, deadlines) = (self.call.now, &self.terms.deadlines);
        self.pay_tickets();
        match &self.call.event {
            Event::Start => check_start(self.call, self.terms)?,
            Event::Timer => self.state.timers_used += 1,
            _ if now >= deadlines.closing() => {}
            Event::Statement(_) => ensure(self.earned > 0, Reason::WrongPhase)?,
            Event::Readings(readings) => self.handle_readings(readings)?,
        }
        let (state, remaining) = (&mut *self.state, self.call.remaining(CUSTOMER));
        let amount = self.earned.min(remaining);
        state.paid += amount;
        self.answer.add(Effect::Pay { from: CUSTOMER, to: HAULER, amount });
        if self.earned > remaining {
            return Ok(Outcome::Exhausted.into());
        }
        if now < deadlines.closing() {
            let has_timer = now < state.suspended_until && state.timers_used < OBJECTION_TIMERS_MAX;
            return Ok(Next::Wait(if has_timer {
                state.suspended_until
            } else {
                deadlines.closing()
            }));
        }
        if state.count == 0 {
            state.dispute.open(Outcome::NoData, "no ticket", self.answer);
        } else if state.has_evicted_unpaid || state.stored().iter().any(|one| !one.is_paid) {
            state.dispute.open(Outcome::Disputed, "a ticket does not match", self.answer);
        } else {
            return Ok(Outcome::Fulfilled.into());
        }
        Ok(state.dispute.next(now, deadlines))
    }

    #[inline(never)]
    fn handle_readings(&mut self, readings: &Readings<'_>) -> Result<(), Reason> {
        let (call, Terms { rules, deadlines, .. }) = (self.call, self.terms);
        ensure(readings.source <= DELIVERY, Reason::WrongSource)?;
        ensure(readings.is_live || readings.by != Issuer::Other, Reason::WrongIssuer)?;
        let window = Window::new(rules, call, readings, deadlines.until);
        // The customer must have the whole objection time after the hauler's last evidence.
        let is_open = call.now < deadlines.after(deadlines.until);
        ensure(is_open || !window.extends(HAULER), Reason::WrongPhase)?;
        let (source, mut ignored, mut unpaid) = (readings.source, 0, None);
        for reading in readings.without_blinding() {
            let (time, is_new) = (reading.time, reading.time > self.state.evicted);
            let value = window.value(&reading).filter(|_| is_new && window.contains(&reading));
            let Some(value @ 1..) = value else {
                ignored += 1;
                continue;
            };
            if self.state.stored().iter().any(|one| (one.time, one.source) == (time, source)) {
                continue;
            }
            // Each party could omit measurements, so that two different loads form a ticket.
            if !readings.is_live {
                self.state.suspended_until = deadlines.after(call.now).min(deadlines.closing());
            }
            self.insert(Measurement {
                time,
                quantity: value.cast_unsigned(),
                source,
                is_paid: false,
            })?;
            unpaid = (source == DELIVERY).then_some(value);
        }
        let tickets_before = self.state.tickets;
        self.pay_tickets();
        if let Some(value) =
            unpaid.filter(|_| readings.is_live && self.state.tickets == tickets_before)
        {
            self.answer.report(
                Level::Warning,
                "delivery of {} is not paid yet",
                &[Thousandths(value)],
            );
        }
        report_ignored(ignored, self.answer);
        Ok(())
    }

    /// Inserts a measurement in the order of time, a pickup before a delivery of the same time.
    #[inline(never)]
    fn insert(&mut self, new: Measurement) -> Result<(), Reason> {
        let state = &mut *self.state;
        if usize::from(state.count) >= MEASUREMENTS_MAX {
            // An unpaid measurement stays while a later reading can still complete its ticket.
            let [oldest, ..] = state.measurements;
            let is_settled = self.call.now >= state.suspended_until
                && self.call.now >= self.terms.deadlines.after(oldest.time + DAY_MS);
            ensure(new.time > oldest.time && (oldest.is_paid || is_settled), Reason::Full)?;
            state.has_evicted_unpaid |= !oldest.is_paid;
            state.measurements.copy_within(1.., 0);
            (state.evicted, state.count) = (oldest.time, state.count - 1);
        }
        state.count += 1;
        let mut carried = new;
        for (index, one) in (1..=state.count).zip(&mut state.measurements) {
            if index == state.count || (one.time, one.source) > (new.time, new.source) {
                core::mem::swap(one, &mut carried);
            }
        }
        Ok(())
    }

    /// Marks all matching tickets as paid, unless evidence is in its objection time.
    #[inline(never)]
    fn pay_tickets(&mut self) {
        let state = &mut *self.state;
        if self.call.now < state.suspended_until {
            return;
        }
        let mut rest = state.measurements.get_mut(..state.count.into()).unwrap_or_default();
        while let [pickup, later @ ..] = rest {
            if let [delivery, ..] = later
                && !pickup.is_paid
                && !delivery.is_paid
                && let Some(amount) = self.terms.amount(pickup, delivery)
            {
                (pickup.is_paid, delivery.is_paid) = (true, true);
                self.earned = self.earned.saturating_add(amount);
                state.tickets += 1;
            }
            rest = later;
        }
    }
}
