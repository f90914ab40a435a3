//! Template `metered`: bills minutes per torque band, or the units of a register.
//!
//! Only live readings and the supplier's evidence add to the bill. The amount of a period is paid
//! after the objection time. Live readings of a register are paid at once. A dispute suspends the
//! payments, but not the metering.

mod register;
mod terms;

use weft_module::{
    Answer, Call, Effect, Event, Issuer, Level, Next, Readings, Statement, Text, Topic, Trace,
    Value, Window, record,
};

use self::register::{Count, Register};
pub use self::terms::{BANDS_MAX, Band, Terms};
use crate::{
    codes::{Outcome, Reason, describe_code},
    proposal::{DAY_MS, Dispute, answer_with, check_start, ensure, report_ignored},
};

/// The party that proposes and deposits.
pub const CUSTOMER: u8 = 0;
/// The party that receives the payments.
pub const SUPPLIER: u8 = 1;

const MINUTE_MS: u64 = 60_000;
/// Difference from the engine-hour meter that is always tolerated: its resolution of 0.1 h.
const HOURS_RESOLUTION_MS: u64 = 6 * MINUTE_MS;

record! {
    StateFields {
        /// The register, or the engine-hour meter.
        register: Register,
        torque: Trace,
        band_ms: [u64; BANDS_MAX],
        /// Time in all bands, as of the latest reading of the engine-hour meter.
        compared_ms: u64,
        paid: u64,
        /// Amount at the end of the period, which is paid after the objection time.
        billed: u64,
        /// Part of the amount that rests on torque evidence, which the customer may dispute:
        /// unpaid in total, and in `billed`.
        contestable: u64,
        billed_contestable: u64,
        /// End of the current period.
        period_end: u64,
        is_billed: bool,
        /// Whether evidence of the supplier is in its objection time: unpaid, and after `billed`.
        has_evidence: bool,
        has_unbilled_evidence: bool,
        is_contested: bool,
        dispute: Dispute,
    }
}

crate::proposal::opaque_state!(StateFields);

/// Handles one event.
pub fn rule(call: &Call<'_>, terms: Terms, State(state): &mut State) -> Answer {
    answer_with(|answer| MeterStep { call, terms: &terms, state, answer, paid_now: 0 }.run())
}

/// Describes terms, state and codes.
pub fn describe(topic: Topic, terms: &Terms, State(state): &State, text: &mut Text<'_>) {
    match topic {
        Topic::Terms => terms.describe(text),
        Topic::State => {
            let increase = Value::Thousandths(state.register.sum.cast_signed());
            text.line("meter since the start\t{}", &[increase]);
            for (band, ms) in terms.bands().iter().zip(state.band_ms) {
                let values = [Value::Thousandths(band.from), Value::Count(ms / MINUTE_MS)];
                text.line("minutes from {}\t{}", &values);
            }
            let values = [state.amount(terms), state.paid].map(Value::Count);
            text.line("amount\t{}, paid {}", &values);
            state.dispute.describe(&terms.deadlines, text);
        }
        Topic::Result(_) | Topic::Reason(_) => describe_code(topic, text),
    }
}

impl StateFields {
    /// The amount of all readings since the start.
    #[inline(never)]
    fn amount(&self, terms: &Terms) -> u64 {
        let mut amount = (self.register.sum / 1000).saturating_mul(terms.price);
        for (band, ms) in terms.bands().iter().zip(&self.band_ms) {
            amount = amount.saturating_add((ms / MINUTE_MS).saturating_mul(band.price));
        }
        amount
    }

    fn running_ms(&self) -> u64 {
        self.band_ms.iter().sum()
    }

    /// Whether engine-hour meter and torque readings differ by at most 2 %.
    fn hours_match(&self) -> bool {
        let meter_ms = self.register.sum_ms();
        meter_ms.abs_diff(self.compared_ms) <= HOURS_RESOLUTION_MS.max(meter_ms / 50)
    }
}

struct MeterStep<'a> {
    call: &'a Call<'a>,
    terms: &'a Terms,
    state: &'a mut StateFields,
    answer: &'a mut Answer,
    /// Sum of the payments of this step.
    paid_now: u64,
}

impl MeterStep<'_> {
    fn run(&mut self) -> Result<Next, Reason> {
        let (now, deadlines) = (self.call.now, &self.terms.deadlines);
        if matches!(self.call.event, Event::Start) {
            check_start(self.call, self.terms)?;
            self.start_period(self.call.start);
        }
        self.apply_deadlines();
        if now < deadlines.closing() {
            match &self.call.event {
                Event::Start | Event::Timer => {}
                Event::Statement(statement) => self.handle_statement(statement)?,
                Event::Readings(readings) => self.handle_readings(readings)?,
            }
        }
        self.answer.add(Effect::Pay { from: CUSTOMER, to: SUPPLIER, amount: self.paid_now });
        Ok(if self.state.dispute.is_open() {
            self.state.dispute.next(now, deadlines)
        } else if self.is_exhausted() {
            Outcome::Exhausted.into()
        } else if now >= deadlines.closing() {
            Outcome::Fulfilled.into()
        } else {
            Next::Wait(deadlines.after(self.state.period_end))
        })
    }

    fn is_exhausted(&self) -> bool {
        self.paid_now == self.call.remaining(CUSTOMER)
            && self.state.amount(self.terms) > self.state.paid
    }

    /// Starts the period that contains `time`. The last period includes the time for evidence.
    #[inline(never)]
    fn start_period(&mut self, time: u64) {
        let (start, period_ms) = (self.call.start, self.terms.period_ms().max(1));
        let end = time + period_ms - (time - start) % period_ms;
        let until = self.terms.deadlines.until;
        self.state.period_end = if end < until { end } else { self.terms.deadlines.after(until) };
        self.state.is_billed = false;
    }

    /// Bills at the end of a period, and pays after the objection time. The state changes only in
    /// steps, so the first step after a deadline still sees the state at that deadline.
    #[inline(never)]
    fn apply_deadlines(&mut self) {
        let (now, terms) = (self.call.now, self.terms);
        while !self.state.dispute.is_open() && now >= self.state.period_end {
            let state = &mut *self.state;
            if !state.is_billed {
                (state.billed, state.billed_contestable) = (state.amount(terms), state.contestable);
                (state.is_billed, state.has_unbilled_evidence) = (true, false);
            }
            let (period_end, due) = (state.period_end, terms.deadlines.after(state.period_end));
            if now < due {
                break;
            }
            self.close_period(period_end > terms.deadlines.until);
            if period_end > terms.deadlines.until {
                break;
            }
            self.start_period(period_end.max(now - terms.deadlines.after(0)));
        }
        if self.state.dispute.is_open() && now >= terms.deadlines.decide_by {
            self.pay_up_to(self.undecided_amount());
        }
    }

    #[inline(never)]
    fn close_period(&mut self, is_last: bool) {
        let (terms, state) = (self.terms, &mut *self.state);
        let gap_ms = if terms.is_torque() { DAY_MS } else { terms.rules.max_gap_ms() };
        let Register { first, last, .. } = state.register;
        let is_read = last.time > first.time && last.time + gap_ms >= terms.deadlines.until;
        if is_last && !is_read {
            state.dispute.open(Outcome::NoData, "no final meter reading", self.answer);
        } else if terms.is_torque() && !state.hours_match() {
            state.dispute.open(Outcome::Disputed, "engine hours do not match", self.answer);
        } else {
            state.contestable -= core::mem::take(&mut state.billed_contestable);
            state.has_evidence = state.has_unbilled_evidence;
            self.pay_up_to(self.state.billed);
        }
    }

    /// The amount without a decision. Engine hours without torque readings have the highest price,
    /// so a silent sensor saves nothing. Contested evidence has the lowest price.
    #[inline(never)]
    fn undecided_amount(&self) -> u64 {
        let (state, prices) = (&*self.state, self.terms.bands().iter().map(|band| band.price));
        let meter_ms = state.register.sum_ms();
        let missing_ms = meter_ms.saturating_sub(state.running_ms());
        let missing_ms = if state.hours_match() { 0 } else { missing_ms };
        let surcharge = (missing_ms / MINUTE_MS).saturating_mul(prices.clone().max().unwrap_or(0));
        let amount = state.amount(self.terms);
        let lowest = (meter_ms / MINUTE_MS).saturating_mul(prices.min().unwrap_or(0));
        let uncontested = amount.saturating_sub(state.contestable).max(lowest.min(amount));
        (if state.is_contested { uncontested } else { amount }).saturating_add(surcharge)
    }

    /// Raises the sum of all payments to `total`, as far as the deposit reaches.
    #[inline(never)]
    fn pay_up_to(&mut self, total: u64) {
        let remaining = self.call.remaining(CUSTOMER) - self.paid_now;
        let amount = total.saturating_sub(self.state.paid).min(remaining);
        self.state.paid += amount;
        self.paid_now += amount;
    }

    #[inline(never)]
    fn handle_statement(&mut self, statement: &Statement<'_>) -> Result<(), Reason> {
        ensure(matches!(statement.by, Issuer::Party(CUSTOMER | SUPPLIER)), Reason::WrongIssuer)?;
        ensure(statement.is("object"), Reason::UnknownStatement)?;
        if statement.by == Issuer::Party(CUSTOMER) {
            // Live readings and registers leave the supplier no choice that could raise the bill.
            ensure(self.state.contestable > 0, Reason::WrongPhase)?;
            self.state.is_contested = true;
        }
        self.state.dispute.open(Outcome::Disputed, "a party objects", self.answer);
        Ok(())
    }

    #[inline(never)]
    fn handle_readings(&mut self, readings: &Readings<'_>) -> Result<(), Reason> {
        let (call, terms) = (self.call, self.terms);
        ensure(readings.source <= u8::from(terms.is_torque()), Reason::WrongSource)?;
        ensure(readings.is_live || readings.by != Issuer::Other, Reason::WrongIssuer)?;
        let hour_rules = terms.hour_rules();
        let rules = if readings.source == 0 { &terms.rules } else { &hour_rules };
        let window = Window::new(rules, call, readings, terms.deadlines.until);
        let is_open = call.now < terms.deadlines.after(terms.deadlines.until);
        let extends = is_open && window.extends(SUPPLIER);
        let before = self.state.amount(terms);
        if terms.is_torque() && readings.source == 0 {
            ensure(extends, if is_open { Reason::WrongIssuer } else { Reason::WrongPhase })?;
            self.read_torque(readings, &window);
        } else {
            self.read_register(readings, &window, extends);
        }
        let (amount, state) = (self.state.amount(terms), &mut *self.state);
        if !readings.is_live && amount > before {
            (state.has_evidence, state.has_unbilled_evidence) = (true, true);
            state.contestable += if terms.is_torque() { amount - before } else { 0 };
        }
        if !terms.is_torque() && !state.has_evidence && !state.dispute.is_open() {
            self.pay_up_to(amount);
        }
        Ok(())
    }

    #[inline(never)]
    fn read_torque(&mut self, readings: &Readings<'_>, window: &Window<'_>) {
        let (terms, state, mut ignored) = (self.terms, &mut *self.state, 0);
        for reading in readings.without_blinding() {
            let value = window.value(&reading);
            let push = || state.torque.push(&terms.rules, self.call.start, reading.time, value);
            let span = window.contains(&reading).then(push).flatten();
            ignored += u64::from(span.is_none() || value.is_none());
            let Some(span) = span else { continue };
            let band = terms.bands().iter().rposition(|band| span.value >= band.from);
            if let Some(ms) = band.and_then(|band| state.band_ms.get_mut(band)) {
                *ms += span.known_ms;
                if reading.time - span.unknown_ms <= state.register.last.time {
                    state.compared_ms += span.known_ms;
                }
            }
        }
        report_ignored(ignored, self.answer);
    }

    #[inline(never)]
    fn read_register(&mut self, readings: &Readings<'_>, window: &Window<'_>, extends: bool) {
        let (state, mut ignored) = (&mut *self.state, 0);
        let (last_before, mut jump) = (state.register.last.time, None);
        for reading in readings.without_blinding() {
            let Some(value) = window.value(&reading).filter(|_| window.contains(&reading)) else {
                ignored += 1;
                continue;
            };
            let count = Count { time: reading.time, value };
            if extends {
                if state.register.push(count, self.terms.rated) {
                    jump = Some(value);
                }
            } else if state.has_evidence
                && !readings.is_live
                && state.register.contradicts(&count, self.terms.rated)
            {
                // The supplier can hide a jump in a gap between the presented readings.
                state.dispute.open(Outcome::Disputed, "evidence shows a jump", self.answer);
            }
        }
        if let Some(value) = jump {
            self.answer.report(
                Level::Warning,
                "jump to {} is not billed",
                &[Value::Thousandths(value)],
            );
        }
        if state.register.last.time > last_before {
            state.compared_ms = state.running_ms();
        }
        report_ignored(ignored, self.answer);
    }
}
