//! Disruptions of running agreements: claims, sales and retirements of their accounts, the end of
//! memberships, outsiders, replayed payments, votes that wait, top-ups, counts and a halt.

use weft_core::{
    device::Sale,
    epoch::{ConfigChange, PROTOCOL_CORRECTIONS},
    machine::Archive,
    time::Span,
    tx::{
        AgreementSettlement, AgreementTopUp, AgreementVote, DeviceClaim, DeviceOperation,
        DevicePurchase, DeviceUpdate, KeyRotate, Output, Payload, Transfer,
    },
    units::Amount,
};

use super::{ACCOUNTS, ACTIONS, CLIENT_STEP, Load, PARTIES};
use crate::{
    checkers::Violation,
    dst::agreements::LOAD,
    kernel::random::Seed,
    world::{World, clients, faults::Fault},
};

/// The actions at which the network closes to all accounts but one, and opens again.
const MEMBERS_ONLY: [u64; 2] = [ACTIONS / 2, ACTIONS * 5 / 8];

/// The action before the halt. All random faults have ended by then.
const HALT_AT: u64 = ACTIONS * 9 / 10;

/// Duration of the halt: above the ten minutes from which the ledger extends periods.
const HALT: Span = Span::from_secs(660);

impl Load {
    /// In a quarter of the short runs, cuts the power of all nodes after action [`HALT_AT`].
    pub(super) fn halt(&self, world: &mut World, action: u64) -> Result<(), Violation> {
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
    pub(super) fn disrupt(&mut self, world: &mut World, action: u64) {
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
