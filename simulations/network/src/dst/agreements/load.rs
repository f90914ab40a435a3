//! Agreement load: accounts that publish, propose, accept, report, present evidence and settle.
//!
//! The accounts do not wait for outcomes, so many operations fail. Each agreement ends a few
//! seconds after the load at the latest.
//!
//! Running agreements are disrupted by claims, sales and retirements of their accounts, the end of
//! memberships, outsiders, replayed payments, votes that wait, top-ups, counts and a halt.

use bytes::Bytes;
use weft_core::address::Address;
use weft_core::agreement::{
    Agreement, CODE_BYTES_MAX, Member, Party, Pledge, Source, Spec, Status,
};
use weft_core::device::Sale;
use weft_core::digest::{BodyId, ModuleId};
use weft_core::epoch::{ConfigChange, PROTOCOL_CORRECTIONS};
use weft_core::keys::Sign as _;
use weft_core::machine::Archive;
use weft_core::outcome::Outcome;
use weft_core::time::{Span, Time};
use weft_core::tx::{
    AgreementCall, AgreementProposal, AgreementSettlement, AgreementTopUp, AgreementVote,
    CallInput, ContentType, Data, DeviceClaim, DeviceOperation, DevicePurchase, DeviceUpdate,
    KeyRotate, ModulePublication, Output, Payload, StreamName, Transfer,
};
use weft_core::units::{Amount, CommitIndex};
use weft_templates::cold_chain::{Profile, Terms};
use weft_templates::{Deadlines, Proposal as _, Record as _, Template};

use super::script::{self, Scripts};
use crate::checkers::{Violation, rights};
use crate::dst::agreements::LOAD;
use crate::kernel::random::{Dice, Seed};
use crate::world::device::reading;
use crate::world::faults::Fault;
use crate::world::{World, clients};

/// Number of funded accounts: three parties, an arbiter and a sensor.
pub(super) const ACCOUNTS: usize = 5;
const PARTIES: usize = 3;
const ARBITER: usize = 3;
const SENSOR: usize = 4;

/// Number of actions of a run, whatever its duration.
const ACTIONS: u64 = 400;

/// Time between two submissions of an account.
const CLIENT_STEP: Span = Span::from_millis(100);

/// Fuel of each body: enough for the template, and little time for a loop.
const FUEL: u32 = 40_000;

/// Publications of the largest size that cost about twice as much as a full compute budget admits.
const BURST: usize = 70;

/// The actions at which the network closes to all accounts but one, and opens again.
const MEMBERS_ONLY: [u64; 2] = [ACTIONS / 2, ACTIONS * 5 / 8];

/// The action before the halt. All random faults have ended by then.
const HALT_AT: u64 = ACTIONS * 9 / 10;

/// Duration of the halt: above the ten minutes from which the ledger extends periods.
const HALT: Span = Span::from_secs(660);

/// The code of the template `cold-chain`.
pub(super) fn template_code() -> Bytes {
    Template::from_name("cold-chain").expect("the template exists").code.into()
}

/// State of the load.
pub(super) struct Load {
    /// The node whose ledger the accounts see.
    archive: usize,
    span: Span,
    /// Client and address of each account.
    accounts: Vec<(usize, Address)>,
    devices: Vec<Address>,
    script_code: Vec<u8>,
    /// Published variants of the test module.
    modules: Vec<ModuleId>,
    /// Proposals that have not failed or ended.
    open: Vec<BodyId>,
    /// Plain readings of the sensor, with their streams.
    readings: Vec<(StreamName, BodyId)>,
    /// Payments that will be attached again after their outcome.
    payments: Vec<BodyId>,
    /// Registrations of outsiders on a network for members.
    outsiders: Vec<BodyId>,
    /// Ledger time at the last action.
    now: Time,
    /// Ledger time at which the load ends, unless clocks are wrong.
    until: Time,
    /// Whether the load has closed the network to all accounts but one.
    has_closed: bool,
    dice: Dice,
}

impl Load {
    /// Registers the accounts, claims three devices, and publishes both modules.
    pub(super) fn new(world: &mut World, archive: usize, span: Span) -> Self {
        let scheme = world.settings().scheme;
        let seed = Seed::new(world.settings().seed);
        let account = |number| {
            let key = clients::key(scheme, seed, number as u64);
            let address = Address::of(key.public_key().id());
            let client = world.add_passive_client(key, CLIENT_STEP);
            world.post_payload(client, reading(vec![0]));
            (client, address)
        };
        let mut load = Self {
            archive,
            span,
            accounts: (0..ACCOUNTS).map(account).collect(),
            devices: Vec::new(),
            script_code: script::code(),
            modules: Vec::new(),
            open: Vec::new(),
            readings: Vec::new(),
            payments: Vec::new(),
            outsiders: Vec::new(),
            now: world.now(),
            until: world.now() + span,
            has_closed: false,
            dice: seed.dice("agreement load", 0),
        };
        for owner in 0..PARTIES {
            let key = scheme.key(&seed.bytes("goods", owner as u64));
            let genesis = world.genesis.id();
            let device = Address::of(key.public_key().id());
            // The last party owns nothing, so that it can become a device.
            world.post_with(load.account(owner % (PARTIES - 1)).0, |issuer, sequence| {
                let claim = DeviceClaim::new(&genesis, &issuer, sequence, device, &key);
                Payload::DeviceClaim(claim.expect("a whole key signs").into())
            });
            load.devices.push(device);
        }
        load.publish(world, template_code(), span);
        load.publish_variant(world, span);
        load
    }

    /// Runs the world for the duration of the load.
    pub(super) fn run(&mut self, world: &mut World) -> Result<(), Violation> {
        let burst_at = self.dice.below(2 * ACTIONS);
        for action in 0..ACTIONS {
            world.run(Span::from_millis(self.span.as_millis().div_ceil(ACTIONS)))?;
            self.now = world.node(self.archive).status().map_or(self.now, |one| one.committed.1);
            if action == burst_at {
                let code = Bytes::from(vec![0; CODE_BYTES_MAX]);
                (0..BURST).for_each(|_| self.publish(world, code.clone(), self.span));
            }
            rights::settlements_leave_no_grants(world.node(self.archive), &self.open)?;
            self.act(world);
            self.disrupt(world, action);
            self.halt(world, action)?;
        }
        Ok(())
    }

    fn act(&mut self, world: &mut World) {
        let ledger = Archive::new(world.node(self.archive).store());
        self.open.retain(|id| match ledger.agreement(id) {
            Some(agreement) => !agreement.has_ended(),
            // A proposal that never started leaves the ledger at once.
            None if !ledger.steps(id, 0, 1).is_empty() => false,
            None => world.finals().outcome(id).is_none_or(|outcome| outcome == Outcome::Applied),
        });
        let agreement = self.dice.pick(&self.open).and_then(|id| ledger.agreement(id));
        match (self.dice.below(50), agreement) {
            (0, _) => self.publish_variant(world, Span::from_secs(3)),
            (1, _) => self.publish(world, Bytes::from_static(b"no module"), self.span),
            (2..8, _) => self.propose(world),
            (_, Some(one)) if one.status == Status::Active => self.advance(world, &one),
            (_, Some(one)) => self.accept(world, &one),
            (_, None) => {}
        }
    }

    /// Publishes the test module with a custom section, which gives it another id.
    fn publish_variant(&mut self, world: &mut World, lifetime: Span) {
        let code = [self.script_code.as_slice(), &[0, 2, 0], &self.dice.bytes(1)].concat();
        self.modules.push(ModuleId::of(&code));
        self.publish(world, code.into(), lifetime);
    }

    fn publish(&mut self, world: &mut World, code: Bytes, lifetime: Span) {
        let by = self.dice.index(ACCOUNTS);
        let expiry = self.now + lifetime;
        self.post(world, by, Payload::ModulePublication(ModulePublication { expiry, code }.into()));
    }

    fn propose(&mut self, world: &mut World) {
        let mut order = Vec::from_iter(0..PARTIES);
        self.dice.shuffle(&mut order);
        order.truncate(if self.dice.chance(10) { 1 } else { 2 + self.dice.index(2) });
        let parties = order.iter().enumerate().map(|(index, account)| Party {
            address: self.account(*account).1,
            must_accept: index < 2,
            deposit: Amount(if self.dice.chance(3) { u64::MAX } else { 2_000 }),
        });
        let parties = parties.collect();
        // Each agreement receives about as many actions in a long run as in a short one.
        let life = self.dice.span(Span::from_secs(1), Span::from_millis(self.span.as_millis() / 2));
        let deadline = (self.now + life).min(self.until.max(self.now) + Span::from_secs(2));
        let mut spec = Spec {
            module: *self.dice.pick(&self.modules).expect("the setup publishes a module"),
            parties,
            devices: Vec::new(),
            sources: vec![self.source("script")],
            arbiters: vec![self.account(ARBITER).1],
            arbiters_required: 1,
            terms: Bytes::new(),
            state_limit: 256,
            timers: 3,
            deadline,
            end: deadline + Span::from_secs(2),
        };
        spec.devices.extend(self.pledge(world, &spec));
        if self.dice.chance(25) && order.len() > 1 {
            spec = self.cold_chain(spec);
        } else {
            spec.terms = self.scripts(&spec).script();
        }
        let proposal = Payload::AgreementProposal(AgreementProposal { fuel: FUEL, spec }.into());
        let id = self.post(world, order.first().copied().unwrap_or_default(), proposal);
        self.open.push(id);
    }

    /// Sometimes a device of a party. Another agreement may have locked it.
    fn pledge(&mut self, world: &World, spec: &Spec) -> Option<Pledge> {
        let device = *self.dice.pick(&self.devices)?;
        let stored = Archive::new(world.node(self.archive).store()).device(&device)?;
        let Member::Party(party) = spec.member(&stored.owner) else { return None };
        let percent = if stored.lock.is_some() { 10 } else { 90 };
        self.dice.chance(percent).then_some(Pledge { device, party })
    }

    /// The agreement with the template, whose own timers end it soon after the deadline.
    fn cold_chain(&self, spec: Spec) -> Spec {
        let until = spec.deadline.as_millis();
        let mut terms = Terms::new(Profile::Gdp2To8, 1_500, until);
        terms.shipment.deadlines = Deadlines { until, objection_s: 1, decide_by: until + 3_000 };
        terms.shipment.goods = spec.devices.iter().map(|one| u8::from(one.party == 1)).sum();
        let needs = terms.needs();
        Spec {
            module: ModuleId::of(&template_code()),
            sources: vec![self.source("temperature")],
            terms: terms.to_bytes().into(),
            state_limit: needs.state_limit,
            timers: needs.timers,
            end: Time::from_millis(needs.end),
            ..spec
        }
    }

    /// Lets a further party accept. Sometimes party 0 cancels the proposal, or party 1 declines.
    fn accept(&mut self, world: &mut World, agreement: &Agreement) {
        if self.dice.chance(8) {
            let vote = AgreementSettlement { agreement: agreement.id, effects: Vec::new() };
            let index = u8::from(self.dice.chance(50));
            self.post(
                world,
                self.party(agreement, index),
                Payload::AgreementSettlement(vote.into()),
            );
        } else {
            let index = if self.dice.chance(75) { 1 } else { 2 };
            self.call(world, self.party(agreement, index), agreement, CallInput::Acceptance);
        }
    }

    /// Posts a body for an active agreement.
    fn advance(&mut self, world: &mut World, agreement: &Agreement) {
        let Some(stream) = agreement.spec.sources.first().map(|one| one.stream.clone()) else {
            return;
        };
        let (text, bytes): (Bytes, Bytes) = if self.modules.contains(&agreement.spec.module) {
            (self.scripts(&agreement.spec).script(), self.scripts(&agreement.spec).script())
        } else {
            ("arrived".into(), if self.dice.chance(10) { "8.3" } else { "4.1" }.into())
        };
        let by = self.dice.index(ACCOUNTS);
        let data = Data { stream, content_type: ContentType::TEXT, bytes };
        match self.dice.below(25) {
            0 => {
                let input = CallInput::Reading(data);
                let starved = AgreementCall { agreement: agreement.id, fuel: 1, input };
                self.post(world, SENSOR, Payload::AgreementCall(starved.into()));
            }
            1..8 => self.call(world, SENSOR, agreement, CallInput::Reading(data)),
            8..13 => self.call(world, by, agreement, CallInput::Statement(text)),
            13..17 => {
                let stream = data.stream.clone();
                self.readings.push((stream, self.post(world, SENSOR, Payload::Data(data))));
            }
            17..23 => {
                if let Some(evidence) = self.evidence(world, &data.stream) {
                    self.call(world, by, agreement, evidence);
                }
            }
            23 => self.call(world, by, agreement, CallInput::Acceptance),
            _ => self.settle(world, agreement),
        }
    }

    /// Evidence of an earlier reading to any later commit. Some is too old, and some is forged.
    fn evidence(&mut self, world: &World, stream: &StreamName) -> Option<CallInput> {
        let node = world.node(self.archive);
        let (_, body) = self.dice.pick(&self.readings).filter(|(name, _)| name == stream)?;
        let leaf = world.finals().bodies.get(body)?.iter().find(|leaf| !leaf.outcome.is_void())?;
        let ledger = Archive::new(node.store());
        let newest = node.status()?.anchor.index;
        let posted = Some(ledger.place(&leaf.tx)?.index).filter(|posted| *posted < newest)?;
        let recent = CommitIndex(self.dice.between(posted.0 + 1, newest.0));
        let mut evidence = ledger.reading_evidence(&leaf.tx, recent)?;
        evidence.leaf += u32::from(self.dice.chance(10));
        Some(CallInput::Evidence(evidence.into()))
    }

    /// Lets the arbiter or two parties vote for one settlement.
    fn settle(&mut self, world: &mut World, agreement: &Agreement) {
        let effects = self.scripts(&agreement.spec).settlement();
        let vote = AgreementSettlement { agreement: agreement.id, effects };
        let parties = [0, 1].map(|index| self.party(agreement, index));
        for voter in if self.dice.chance(50) { parties.as_slice() } else { &[ARBITER] } {
            self.post(world, *voter, Payload::AgreementSettlement(vote.clone().into()));
        }
    }

    fn call(&self, world: &mut World, by: usize, agreement: &Agreement, input: CallInput) {
        let call = AgreementCall { agreement: agreement.id, fuel: FUEL, input };
        self.post(world, by, Payload::AgreementCall(call.into()));
    }

    fn post(&self, world: &mut World, by: usize, payload: Payload) -> BodyId {
        world.post_payload(self.account(by).0, payload)
    }

    const fn scripts<'a>(&'a mut self, spec: &'a Spec) -> Scripts<'a> {
        Scripts { spec, now: self.now, dice: &mut self.dice }
    }

    fn source(&self, stream: &str) -> Source {
        let stream = StreamName::parse(stream).expect("a short name without control characters");
        Source { account: self.account(SENSOR).1, stream }
    }

    /// The account of a party; the arbiter if the agreement has no such party.
    fn party(&self, agreement: &Agreement, index: u8) -> usize {
        let address = agreement.spec.party(index);
        self.accounts.iter().position(|(_, own)| Some(*own) == address).unwrap_or(ARBITER)
    }

    fn account(&self, number: usize) -> (usize, Address) {
        *self.accounts.get(number).expect("the load names its own accounts")
    }

    /// In a quarter of the short runs, cuts the power of all nodes after action [`HALT_AT`].
    fn halt(&self, world: &mut World, action: u64) -> Result<(), Violation> {
        if action != HALT_AT || self.span > LOAD || world.settings().seed % 4 != 1 {
            return Ok(());
        }
        let nodes = world.honest_numbers();
        nodes.iter().for_each(|node| world.fault(&Fault::Crash(*node)));
        world.run(HALT)?;
        nodes.iter().for_each(|node| world.fault(&Fault::Restart(*node)));
        world.run(Span::from_secs(2))
    }

    /// Sometimes adds a disruption to the action with this number.
    fn disrupt(&mut self, world: &mut World, action: u64) {
        let status = world.node(self.archive).status();
        let is_corrected =
            status.is_some_and(|one| one.epoch.anchor_config.protocol >= PROTOCOL_CORRECTIONS);
        if action == MEMBERS_ONLY[0] {
            // A closed network would refuse a late registration, and no sensor registers twice.
            self.has_closed =
                world.settings().seed.is_multiple_of(2) && world.has_all_posters(self.archive);
        }
        if action == ACTIONS - 1 {
            self.outsiders.iter().for_each(|body| world.replay(self.archive, body));
        }
        if MEMBERS_ONLY.contains(&action) && self.has_closed {
            let organisation = (action == MEMBERS_ONLY[0]).then(|| self.account(0).1);
            world.propose_change(ConfigChange::Members(organisation));
        }
        let [by, other] = [(); 2].map(|()| self.dice.index(ACCOUNTS));
        match self.dice.below(20) {
            0..2 => self.trade(world, by, other, is_corrected && action > ACTIONS * 3 / 4),
            2 => self.pay(world, by, other),
            3 => {
                let body = self
                    .dice
                    .pick(&self.payments)
                    .filter(|body| world.finals().outcome(body).is_some());
                body.into_iter().for_each(|body| world.replay(self.archive, body));
            }
            4..8 => self.vote_or_top_up(world, is_corrected),
            8..13 => world.post_stream_load(self.account(by).0, self.account(other).0),
            13 if self.has_closed && (MEMBERS_ONLY[0]..MEMBERS_ONLY[1]).contains(&action) => {
                self.register_outsider(world, action);
            }
            _ => {}
        }
    }

    /// Takes the next step in the life of the account `subject` as a device. It keeps its key.
    fn trade(&mut self, world: &mut World, by: usize, subject: usize, may_retire: bool) {
        let device = self.account(subject).1;
        let settings = world.settings();
        let key = clients::key(settings.scheme, Seed::new(settings.seed), subject as u64);
        let genesis = world.genesis.id();
        let network = world.genesis.network();
        match Archive::new(world.node(self.archive).store()).device(&device) {
            None => world.post_with(self.account(by).0, |issuer, sequence| {
                let claim = DeviceClaim::new(&genesis, &issuer, sequence, device, &key);
                Payload::DeviceClaim(claim.expect("a whole key signs").into())
            }),
            Some(stored) if stored.sale.is_some() && !may_retire => {
                world.post_with(self.account(by).0, |issuer, sequence| {
                    let key = KeyRotate::new(network, &issuer, sequence, &key).ok();
                    Payload::DevicePurchase(
                        DevicePurchase { device, limit: Amount::ZERO, key }.into(),
                    )
                })
            }
            Some(stored) => {
                let sale = Sale {
                    buyer: None,
                    price: Amount::ZERO,
                    expiry: self.now + Span::from_secs(3_600),
                };
                let operation = if may_retire {
                    DeviceOperation::Retire
                } else {
                    DeviceOperation::Sell(Some(sale))
                };
                let owner = self.accounts.iter().position(|(_, one)| *one == stored.owner);
                let update = DeviceUpdate { device, grant: None, operation };
                self.post(world, owner.unwrap_or(by), Payload::DeviceUpdate(update.into()))
            }
        };
    }

    fn pay(&mut self, world: &mut World, by: usize, to: usize) {
        self.payments.push(self.post(world, by, self.payment(to)));
    }

    /// Lets a new key register with a payment, which is attached again at the end of the load.
    fn register_outsider(&mut self, world: &mut World, number: u64) {
        let settings = world.settings();
        let key = settings.scheme.key(&Seed::new(settings.seed).bytes("outsider", number));
        let client = world.add_passive_client(key, CLIENT_STEP);
        self.outsiders.push(world.post_payload(client, self.payment(0)));
    }

    fn payment(&self, to: usize) -> Payload {
        let outputs = vec![Output { to: self.account(to).1, amount: Amount(1) }];
        Payload::Transfer(Transfer::new(outputs, Vec::new().into()).expect("one output above zero"))
    }

    /// Posts a single vote for a refund, which later votes can complete, or a top-up.
    fn vote_or_top_up(&mut self, world: &mut World, is_corrected: bool) {
        let ledger = Archive::new(world.node(self.archive).store());
        let open = self.dice.pick(&self.open).and_then(|id| ledger.agreement(id));
        let Some(open) = open.filter(|one| one.start.is_some()) else { return };
        let settlement = AgreementSettlement { agreement: open.id, effects: Vec::new() };
        let payload = match self.dice.below(4) {
            0 if is_corrected => Payload::AgreementTopUp(AgreementTopUp {
                agreement: open.id,
                amount: Amount(self.dice.below(200)),
            }),
            1 | 2 if is_corrected => {
                let expiry = self.now + self.dice.span(Span::default(), Span::from_secs(3));
                let deposits = open.deposits.iter().map(|left| left.unwrap_or_default()).collect();
                Payload::AgreementVote(AgreementVote { settlement, expiry, deposits }.into())
            }
            _ => Payload::AgreementSettlement(settlement.into()),
        };
        let by = self.dice.index(PARTIES);
        self.post(world, by, payload);
    }
}
