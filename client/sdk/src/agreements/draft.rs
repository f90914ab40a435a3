//! Draft of a proposal: the specification that terms need.

use weft_core::{
    address::{Address, NetworkKind},
    agreement::{Agreement, Party, Pledge, STATE_BYTES_MAX, Source, Spec, TIMERS_MAX},
    epoch::PROTOCOL_BUNDLES,
    market::terms::may_expire,
    time::{Span, Time},
    units::Amount,
};
use weft_templates::{Needs, Record as _, metered};
use weft_text::{
    argument::{DECIDE_BY, DEVICE, MAX, SENSOR, TO},
    format::minute,
};

use super::{
    door_code::SealedCode,
    rules::{LocalStep, Rules, proposed},
    terms::{EncodedTerms, Terms},
};
use crate::{Error, devices::Ledger};

/// Default time for the acceptance.
const ACCEPTANCE_TIME: Span = Span::from_secs(2 * 86_400);

/// Terms with their module, without accounts.
pub struct Draft {
    pub rules: Rules,
    /// The code to publish if the ledger lacks the module.
    pub code: Option<Vec<u8>>,
    /// `None` for an own module.
    pub needs: Option<Needs>,
    /// `None` for an own module.
    pub(super) named_terms: Option<Terms>,
    pub(super) door_code: Option<SealedCode>,
    pub deposits: Vec<u64>,
    pub deadline: Time,
    terms: Vec<u8>,
    /// `None`: the length of the state after the start.
    pub state_limit: Option<u16>,
    pub timers: u8,
    end: Time,
    pub(super) now: Time,
}

/// The accounts of a proposal.
pub struct Accounts {
    pub parties: Vec<Address>,
    pub devices: Vec<Address>,
    pub sources: Vec<Source>,
    pub arbiters: Vec<Address>,
    pub arbiters_required: u8,
}

impl Draft {
    /// The draft of a template at `now`, with `goods` devices.
    pub fn of_template(
        terms: Terms,
        now: Time,
        goods: usize,
        kind: NetworkKind,
    ) -> Result<Self, Error> {
        let EncodedTerms { template, bytes, needs, until, door_code } =
            terms.encode(now, goods, kind)?;
        let deposit = |index| if index == needs.payer { needs.deposit } else { 0 };
        Ok(Self {
            rules: Rules::compile(template.code)?,
            code: Some(template.code.to_vec()),
            needs: Some(needs),
            named_terms: Some(terms),
            door_code,
            deposits: (0..).zip(template.roles).map(|(index, _)| deposit(index)).collect(),
            deadline: deadline(now, until),
            terms: bytes,
            state_limit: Some(needs.state_limit),
            timers: needs.timers,
            end: Time::from_millis(needs.end),
            now,
        })
    }

    /// The draft of an own module, with its encoded terms and without deposits.
    pub fn of_module(rules: Rules, terms: Vec<u8>, now: Time, end: Time) -> Self {
        Self {
            rules,
            code: None,
            needs: None,
            named_terms: None,
            door_code: None,
            deposits: Vec::new(),
            deadline: deadline(now, end),
            terms,
            state_limit: None,
            timers: TIMERS_MAX,
            end,
            now,
        }
    }

    /// Selects the earlier module of a template whose code is too large for the network.
    pub(super) fn fit_network(&mut self, ledger: &Ledger) -> Result<(), Error> {
        let template = self.rules.template.filter(|_| self.named_terms.is_some());
        let earlier = template.and_then(|template| template.earlier_code());
        let Some(code) = earlier.filter(|_| !ledger.rules().long_modules) else {
            return Ok(());
        };
        if self.terms.len() > metered::Terms::BYTES {
            ledger.require(&format!("metered agreements with {MAX}"), PROTOCOL_BUNDLES)?;
        }
        self.rules = Rules::compile(code)?;
        self.code = Some(code.to_vec());
        self.state_limit = None;
        ledger.notes.note(&format!(
            "note: the corrected module needs protocol {PROTOCOL_BUNDLES}, so this proposal has \
             the module of an earlier release, with its known faults"
        ));
        Ok(())
    }

    /// The proposed agreement between `accounts`, and its start on this machine.
    pub fn propose(&self, accounts: Accounts) -> Result<(Agreement, LocalStep), Error> {
        self.check(&accounts)?;
        let Accounts { parties, devices, sources, arbiters, arbiters_required } = accounts;
        let deposits = self.deposits.iter().copied().chain(std::iter::repeat(0)).map(Amount);
        let party = |(address, deposit)| Party { address, must_accept: true, deposit };
        let owner = self.needs.map_or(0, |needs| needs.device_owner);
        let length = |bytes: usize| u16::try_from(bytes).unwrap_or(u16::MAX);
        let mut spec = Spec {
            module: self.rules.id,
            parties: parties.into_iter().zip(deposits).map(party).collect(),
            devices: devices.into_iter().map(|device| Pledge { device, party: owner }).collect(),
            sources,
            arbiters,
            arbiters_required,
            terms: self.terms.clone().into(),
            state_limit: self.state_limit.unwrap_or(length(STATE_BYTES_MAX)),
            timers: self.timers,
            deadline: self.deadline,
            end: self.end,
        };
        spec.check().map_err(|error| invalid(error.to_string()))?;
        let start = self.rules.start(&proposed(spec.clone(), self.now), self.now);
        let start = start.map_err(|failure| failure.next("check the terms and the deposits"))?;
        spec.state_limit = self.state_limit.unwrap_or(length(start.after.state.len()));
        Ok((proposed(spec, self.now), start))
    }

    fn check(&self, accounts: &Accounts) -> Result<(), Error> {
        if !may_expire(self.end, self.now) {
            let end = minute(self.end);
            let failure = invalid(format!("the end, {end}, must be within the next 366 days"));
            let next = format!(
                "a template ends 15 days after its deadline, to leave time for a dispute; \
                        write at most 350d, or an earlier {DECIDE_BY}"
            );
            return Err(if self.needs.is_some() { failure.next(next) } else { failure });
        }
        if self.deadline < self.now {
            return Err(invalid("the deadline for acceptance has passed".to_owned()));
        }
        let parties = accounts.parties.len();
        let deposits = self.deposits.len();
        let Some(needs) = self.needs else {
            let cause = format!("{deposits} deposits for {parties} parties; add each with {TO}");
            return if deposits <= parties { Ok(()) } else { Err(invalid(cause)) };
        };
        let sensors = format!("{SENSOR} ({})", needs.sources.join(", "));
        for (flag, actual, needed) in [
            (TO.to_string(), parties - 1, deposits - 1),
            (
                sensors.trim_end_matches(" ()").to_owned(),
                accounts.sources.len(),
                needs.sources.len(),
            ),
            (DEVICE.to_string(), accounts.devices.len(), needs.devices.into()),
        ] {
            if actual != needed {
                return Err(invalid(format!("these terms need {needed} x {flag}, not {actual}")));
            }
        }
        Ok(())
    }
}

fn deadline(now: Time, until: Time) -> Time {
    (now + ACCEPTANCE_TIME).min(until.before(Span::from_millis(1)))
}

fn invalid(cause: String) -> Error {
    Error::usage(cause).during("invalid proposal").next("see `weft agree new TEMPLATE --help`")
}
