//! Draft of a proposal: the specification that terms need, for `weft agree new` and `try`.

use weft_core::{
    address::{Address, NetworkKind},
    agreement::{Agreement, Party, Pledge, STATE_BYTES_MAX, Source, Spec},
    market::terms::may_expire,
    time::{Span, Time},
    units::Amount,
};
use weft_sdk::{
    agreements::rules::{LocalStep, Rules, proposed},
    text::minute,
};
use weft_templates::Needs;

use super::{
    door_code::SealedCode,
    module_terms::ModuleSource,
    session::connect,
    terms::{TermsArgs, parse_time},
};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

/// Default time for the acceptance.
const ACCEPTANCE_TIME: Span = Span::from_secs(2 * 86_400);

/// Terms with their module, without accounts.
pub(super) struct Draft {
    pub(super) rules: Rules,
    /// The code to publish if the ledger lacks the module.
    pub(super) code: Option<Vec<u8>>,
    /// `None` for an own module.
    pub(super) needs: Option<Needs>,
    pub(super) door_code: Option<SealedCode>,
    pub(super) deposits: Vec<u64>,
    pub(super) deadline: Time,
    terms: Vec<u8>,
    /// `None`: the length of the state after the start.
    state_limit: Option<u16>,
    timers: u8,
    end: Time,
    now: Time,
}

/// The accounts of a proposal.
pub(super) struct Accounts {
    pub(super) parties: Vec<Address>,
    pub(super) devices: Vec<Address>,
    pub(super) sources: Vec<Source>,
    pub(super) arbiters: Vec<Address>,
    pub(super) arbiters_required: u8,
}

impl Draft {
    /// The draft at `now`, with `goods` devices. Only a module id needs the node of `signer`.
    pub(super) async fn new(
        args: &TermsArgs,
        (now, goods, kind): (Time, usize, NetworkKind),
        signer: &SignerArgs,
        output: Output,
    ) -> Result<Self, Failure> {
        let deadline =
            |until: Time| (now + ACCEPTANCE_TIME).min(until.before(Span::from_millis(1)));
        let args = match args {
            TermsArgs::Module(args) => args,
            TermsArgs::Template(args) => {
                let terms = args.encode(now, goods, kind)?;
                let (needs, template) = (terms.needs, terms.template);
                let deposit = |index| if index == needs.payer { needs.deposit } else { 0 };
                return Ok(Self {
                    rules: Rules::compile(template.code)?,
                    code: Some(template.code.to_vec()),
                    needs: Some(needs),
                    door_code: terms.door_code,
                    deposits: (0..).zip(template.roles).map(|(index, _)| deposit(index)).collect(),
                    deadline: deadline(terms.until),
                    terms: terms.bytes,
                    state_limit: Some(needs.state_limit),
                    timers: needs.timers,
                    end: Time::from_millis(needs.end),
                    now,
                });
            }
        };
        let (terms, end) = (args.encode(now)?, Time::from_millis(parse_time(&args.end, now)?));
        let (rules, code) = match args.source()? {
            ModuleSource::Code(code) => (Rules::compile(&code)?, Some(code)),
            ModuleSource::Ledger(id) => {
                (Rules::fetch(&connect(signer, output).await?.node, &id).await?, None)
            }
        };
        Ok(Self {
            rules,
            code,
            needs: None,
            door_code: None,
            deposits: args.deposit.clone(),
            deadline: deadline(end),
            terms,
            state_limit: args.state_limit,
            timers: args.timers,
            end,
            now,
        })
    }

    /// The proposed agreement between `accounts`, and its start on this machine.
    pub(super) fn propose(&self, accounts: Accounts) -> Result<(Agreement, LocalStep), Failure> {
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

    fn check(&self, accounts: &Accounts) -> Result<(), Failure> {
        if !may_expire(self.end, self.now) {
            let end = minute(self.end);
            let failure = invalid(format!("the end, {end}, must be within the next 366 days"));
            let next = "a template ends 15 days after its deadline, to leave time for a dispute; \
                        write at most 350d, or an earlier --decide-by";
            return Err(if self.needs.is_some() { failure.next(next) } else { failure });
        }
        if self.deadline < self.now {
            return Err(invalid("the deadline for acceptance has passed".to_owned()));
        }
        let (parties, deposits) = (accounts.parties.len(), self.deposits.len());
        let Some(needs) = self.needs else {
            let cause = format!("{deposits} deposits for {parties} parties; add each with --to");
            return if deposits <= parties { Ok(()) } else { Err(invalid(cause)) };
        };
        let sensors = format!("--sensor ({})", needs.sources.join(", "));
        for (flag, actual, needed) in [
            ("--to", parties - 1, deposits - 1),
            (sensors.trim_end_matches(" ()"), accounts.sources.len(), needs.sources.len()),
            ("--device", accounts.devices.len(), needs.devices.into()),
        ] {
            if actual != needed {
                return Err(invalid(format!("these terms need {needed} x {flag}, not {actual}")));
            }
        }
        Ok(())
    }
}

fn invalid(cause: String) -> Failure {
    Failure::usage(cause).during("invalid proposal").next("see `weft agree new TEMPLATE --help`")
}
