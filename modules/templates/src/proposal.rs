//! Requirements of terms on their proposal, and the deadlines and arbitration that templates share.

use core::fmt;

use weft_module::{Answer, Call, Level, Next, Record, Text, TraceRules, Value, record};

use crate::codes::{Outcome, Reason};

pub(crate) const DAY_S: u32 = 86_400;
pub(crate) const DAY_MS: u64 = 86_400_000;

/// Time between the last deadline and `end`, in ms. A timer may run this late.
pub(crate) const END_MARGIN_MS: u64 = DAY_MS;

/// Terms of a template. [`Record::to_bytes`] encodes them.
pub trait Proposal: Record {
    /// Checks the terms for an agreement that starts at `start`, in ms. The module does the same.
    ///
    /// # Errors
    ///
    /// The first rule that the terms break.
    fn check(&self, start: u64) -> Result<(), InvalidTerms>;

    /// The values that a proposal with these terms needs.
    fn needs(&self) -> Needs;
}

/// Values that a proposal needs. A module cannot see its timers, sources and devices, so a party
/// must compare the proposal with these values before accepting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Needs {
    /// Index of the party that deposits.
    pub payer: u8,
    /// Minimum deposit of that party.
    pub deposit: u64,
    /// Roles of the sources, in the order of the proposal.
    pub sources: &'static [&'static str],
    /// Number of devices.
    pub devices: u8,
    /// Index of the party that owns the devices.
    pub device_owner: u8,
    /// Minimum state limit, in bytes.
    pub state_limit: u16,
    /// Minimum number of timers.
    pub timers: u8,
    /// Fuel that suffices for the start, for a statement, and for a body with one reading.
    pub fuel: u32,
    /// Earliest `end`, in ms.
    pub end: u64,
}

/// A rule that terms break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidTerms(pub &'static str);

impl fmt::Display for InvalidTerms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invalid terms: {}", self.0)
    }
}

impl core::error::Error for InvalidTerms {}

record! {
    /// Deadlines of an agreement between two parties.
    pub Deadlines {
        /// Latest time of performance (arrival, last reading, key), in ms.
        until: u64,
        /// Time to present evidence, and then the time to object, in s.
        objection_s: u32,
        /// Time at which a dispute ends without a decision of the arbiters, in ms.
        decide_by: u64,
    }
}

impl Deadlines {
    /// The default: 48 hours to object, and a decision within 14 days after `until` (in ms).
    pub const fn new(until: u64) -> Self {
        Self { until, objection_s: 2 * DAY_S, decide_by: until.saturating_add(14 * DAY_MS) }
    }

    /// The end of an objection time that starts at `time`.
    #[inline(never)]
    pub(crate) const fn after(&self, time: u64) -> u64 {
        time.saturating_add(self.objection_s as u64 * 1000)
    }

    /// The end of the last objection time.
    pub(crate) const fn closing(&self) -> u64 {
        self.after(self.after(self.until))
    }

    #[inline(always)]
    pub(crate) fn check(&self, start: u64) -> Result<(), InvalidTerms> {
        require(start < self.until, "the deadline must be after the start")?;
        require(self.objection_s > 0, "the objection time must be at least 1 s")?;
        let rule = "arbitration must end more than two objection times after the deadline";
        require(self.closing() < self.decide_by, rule)
    }

    /// Needs of an agreement in which party 0 deposits, without sources and devices.
    pub(crate) fn needs<State: Record>(&self, deposit: u64, timers: u8) -> Needs {
        Needs::new::<State>(self.decide_by, deposit, timers)
    }
}

impl Needs {
    pub(crate) fn new<State: Record>(last_deadline: u64, deposit: u64, timers: u8) -> Self {
        Self {
            payer: 0,
            deposit,
            sources: &[],
            devices: 0,
            device_owner: 0,
            state_limit: u16::try_from(State::BYTES).unwrap_or(u16::MAX),
            timers,
            fuel: 40_000,
            end: last_deadline.saturating_add(END_MARGIN_MS),
        }
    }
}

record! {
    /// State of a dispute. Arbiters decide by a settlement, which does not involve the module.
    pub(crate) Dispute {
        /// Code of the [`Outcome`] without a decision; 0 without a dispute.
        outcome: u16,
    }
}

impl Dispute {
    pub(crate) const fn is_open(self) -> bool {
        self.outcome != 0
    }

    /// Opens the dispute and notifies the parties, unless a dispute is open.
    #[inline(never)]
    pub(crate) fn open(&mut self, outcome: Outcome, cause: &str, answer: &mut Answer) {
        if !self.is_open() {
            self.outcome = outcome.code();
            answer.report(Level::Warning, "arbitration: {}", &[Value::Text(cause)]);
        }
    }

    /// Waits for the arbiters, or ends the agreement when their time has passed.
    pub(crate) const fn next(self, now: u64, deadlines: &Deadlines) -> Next {
        if now < deadlines.decide_by {
            Next::Wait(deadlines.decide_by)
        } else {
            Next::End(self.outcome)
        }
    }

    pub(crate) fn describe(self, deadlines: &Deadlines, text: &mut Text<'_>) {
        if self.is_open() {
            text.line("arbitration\tuntil {}", &[Value::Time(deadlines.decide_by)]);
        }
    }
}

/// Declares the public type `State` around a private record.
macro_rules! opaque_state {
    ($fields:ident) => {
        /// State of the template. Clients read the state through `describe`.
        #[derive(Debug)]
        pub struct State($fields);

        impl weft_module::Record for State {
            const BYTES: usize = $fields::BYTES;
            const ZERO: Self = Self($fields::ZERO);

            #[inline(always)]
            fn read(&mut self, bytes: &[u8]) {
                self.0.read(bytes);
            }

            #[inline(always)]
            fn write(&self, bytes: &mut [u8]) {
                self.0.write(bytes);
            }

            fn show(&self, text: &mut weft_module::Text<'_>) {
                self.0.show(text);
            }
        }
    };
}

pub(crate) use opaque_state;

/// Checks terms and proposal at the start.
pub(crate) fn check_start(call: &Call<'_>, terms: &impl Proposal) -> Result<(), Reason> {
    terms.check(call.start).map_err(|_| Reason::InvalidTerms)?;
    let needs = terms.needs();
    ensure(call.end >= needs.end, Reason::EndTooEarly)?;
    let is_funded = call.has_accepted(1) && call.remaining(needs.payer) >= needs.deposit;
    ensure(needs.deposit == 0 || is_funded, Reason::DepositMissing)
}

/// Creates the answer of `handle`.
#[inline(always)]
pub(crate) fn answer_with(handle: impl FnOnce(&mut Answer) -> Result<Next, Reason>) -> Answer {
    let mut answer = Answer::proceed();
    answer.next = handle(&mut answer).unwrap_or_else(Next::from);
    answer
}

/// Notifies the parties of readings that did not count.
pub(crate) fn report_ignored(count: u64, answer: &mut Answer) {
    if count > 0 {
        let pattern = "ignored readings: {}";
        answer.report(Level::Warning, pattern, &[Value::Count(count)]);
    }
}

#[inline(always)]
pub(crate) fn check_rules(rules: &TraceRules) -> Result<(), InvalidTerms> {
    require((1..=DAY_S).contains(&rules.max_gap_s), "the maximum gap must be 1 s to 24 hours")
}

/// Appends the unit of the readings, after a space; `default` if the terms name no unit.
#[inline(never)]
pub(crate) fn write_unit(rules: &TraceRules, default: &str, text: &mut Text<'_>) {
    text.write(if rules.unit().is_empty() { default } else { " " }, &[]);
    text.write_ascii(rules.unit());
}

/// Checks one rule of the terms. A compiled module has no space for the texts of the rules.
#[inline(always)]
pub(crate) const fn require(is_met: bool, rule: &'static str) -> Result<(), InvalidTerms> {
    let rule = if cfg!(target_arch = "wasm32") { "" } else { rule };
    if is_met { Ok(()) } else { Err(InvalidTerms(rule)) }
}

pub(crate) const fn ensure(is_met: bool, reason: Reason) -> Result<(), Reason> {
    if is_met { Ok(()) } else { Err(reason) }
}
