//! Property test: random device and grant payloads, compared with the reference ledger.

use alloc::{boxed::Box, collections::BTreeSet, vec::Vec};

use proptest::prelude::*;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng as _};

use super::{
    super::{
        TestStore,
        naive::devices::ACTIONS,
        pair::{address, data, key, pays, rotates, rotation},
    },
    ANN, DAY, Fleet, ROBOT, SENSOR, approve, claim,
    compare::ACCOUNTS,
    issue, purchase, sale, update,
};
use crate::{
    address::Address,
    codec::Encode as _,
    device::{
        Actions, BatchEntry, DisableReason, ManufacturerBatch, Purpose, Receiver, Rights, Scope,
    },
    digest::BodyId,
    outcome::Outcome,
    time::Time,
    tx::{DeviceOperation, GrantRequest, GrantUpdate, Payload},
};

/// The keys that rotations and replacements choose from.
const NEW_KEYS: [u8; 3] = [100, 101, 102];

/// Draws bodies. Most of them have the issuer that the rules expect.
struct Scenario {
    fleet: Fleet,
    random: ChaCha8Rng,
}

fn number(account: &Address) -> u8 {
    (0..ACCOUNTS).find(|number| address(*number) == *account).unwrap()
}

fn batch() -> ManufacturerBatch {
    let entry = |device| BatchEntry { device: address(device), salt: [device; 16] };
    ManufacturerBatch::new([SENSOR, ROBOT].map(entry).into()).unwrap()
}

impl Scenario {
    fn below(&mut self, end: u8) -> u8 {
        u8::try_from(self.random.next_u32() % u32::from(end)).unwrap()
    }

    fn one_in(&mut self, count: u8) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        all.get(self.random.next_u32() as usize % all.len().max(1)).cloned()
    }

    /// Mostly `expected`.
    fn issuer(&mut self, expected: Option<Address>) -> u8 {
        let any = self.below(ACCOUNTS);
        expected.filter(|_| !self.one_in(6)).map_or(any, |account| number(&account))
    }

    /// Mostly a claimed account, with its owner.
    fn device(&mut self) -> (u8, Option<Address>) {
        let devices = &self.fleet.pair.naive.registry.devices;
        let all = Vec::from_iter(devices.iter().map(|(id, one)| (number(id), Some(one.owner))));
        let any = (self.below(ACCOUNTS), None);
        self.pick(&all).filter(|_| !self.one_in(10)).unwrap_or(any)
    }

    /// Mostly a Grant whose rights pass `filter`, with its giver and its rights.
    fn grant(&mut self, filter: impl Fn(&Rights) -> bool) -> Option<(BodyId, Address, Rights)> {
        let takes_any = self.one_in(6);
        let grants = self.fleet.pair.naive.registry.grants.iter();
        let fitting = grants.filter(|(_, grant)| takes_any || filter(&grant.rights));
        let all = Vec::from_iter(fitting.map(|(id, one)| (*id, one.giver, one.rights.clone())));
        self.pick(&all)
    }

    fn time(&mut self) -> u64 {
        self.fleet.now + self.pick(&[0, 1, 2, 5, 20, 40, 40, 366, 367]).unwrap() * DAY
    }

    fn expiry(&mut self) -> Option<u64> {
        let time = self.time();
        (!self.one_in(3)).then_some(time)
    }

    fn rights(&mut self, device: u8) -> Rights {
        let mut action = || self.pick(&ACTIONS).unwrap().0;
        let (actions, to) = (action() | action(), self.below(ACCOUNTS));
        let mut named = self.fleet.named(to);
        named.generation += u32::from(self.one_in(12));
        let scope = Scope::parse(self.pick(&["*", "a/*", "a/1", "b"]).unwrap()).unwrap();
        if self.one_in(4) {
            return Rights::new(Receiver::Account(named), Actions::MEMBER, scope);
        }
        let is_public = self.one_in(8);
        let device = Some(self.fleet.named(device)).filter(|named| named.generation > 0);
        Rights {
            device: device.filter(|_| !self.one_in(4)),
            may_delegate: !is_public && !self.one_in(3),
            purpose: Purpose::from_name(if self.one_in(12) { "repair" } else { "service" })
                .unwrap(),
            ..Rights::new(
                if is_public { Receiver::Anyone } else { Receiver::Account(named) },
                actions,
                scope,
            )
        }
    }

    fn device_update(&mut self) -> (u8, Payload) {
        use DisableReason::{Compromised, Maintenance, Stolen, Unspecified};
        let (device, owner) = self.device();
        let operation = match self.below(16) {
            0..3 => DeviceOperation::Disable(
                self.pick(&[Unspecified, Maintenance, Stolen, Compromised]).unwrap(),
            ),
            3..6 => DeviceOperation::Enable,
            6..9 => DeviceOperation::SetKey(rotation(self.pick(&NEW_KEYS).unwrap())),
            9..14 => {
                let account = self.below(ACCOUNTS);
                let buyer = self.one_in(4).then_some(account);
                sale(buyer, self.below(200).into(), self.time())
            }
            14 => DeviceOperation::Sell(None),
            _ => DeviceOperation::Retire,
        };
        let grant = self.grant(|rights| rights.actions.includes(Actions::DISABLE));
        let Some((id, _, rights)) = grant.filter(|_| self.one_in(3)) else {
            return (self.issuer(owner), update(device, None, operation));
        };
        let device = rights.device.map_or(device, |named| number(&named.address));
        let by = self.issuer(rights.receiver.account().map(|account| account.address));
        (by, update(device, Some(id), operation))
    }

    fn issuance(&mut self) -> (u8, Payload) {
        let (device, owner) = self.device();
        let (rights, expiry) = (self.rights(device), self.expiry());
        if rights.actions == Actions::MEMBER {
            return (self.issuer(Some(address(ANN))), issue(rights, expiry));
        }
        let parent = self.grant(|rights| rights.may_delegate).filter(|_| self.one_in(2));
        let Some((id, _, parent)) = parent else {
            return (self.issuer(owner), issue(rights, expiry));
        };
        let by = self.issuer(parent.receiver.account().map(|account| account.address));
        let is_copy = parent.may_delegate && !self.one_in(3);
        let rights = if is_copy { Rights { receiver: rights.receiver, ..parent } } else { rights };
        (by, issue(Rights { may_delegate: false, parent: Some(id), ..rights }, expiry))
    }

    fn request(&mut self) -> (u8, Payload) {
        let (device, owner) = self.device();
        let Rights { actions, scope, purpose, terms, device, .. } = self.rights(device);
        let giver = if actions == Actions::MEMBER { ANN } else { self.issuer(owner) };
        let (giver, device) = (address(giver), device.map(|named| named.address));
        let expiry = self.expiry().map(Time::from_millis);
        let request = GrantRequest { giver, device, actions, scope, purpose, terms, expiry };
        (self.below(ACCOUNTS), Payload::GrantRequest(Box::new(request)))
    }

    fn grant_update(&mut self) -> (u8, Payload) {
        let first = self.grant(|_| true);
        let second = self.grant(|_| true).filter(|_| self.one_in(3));
        let by = self.issuer(first.as_ref().map(|(_, giver, _)| *giver));
        let ids = first.into_iter().chain(second).map(|(id, ..)| id).chain([BodyId([9; 32])]);
        let ids = Vec::from_iter(BTreeSet::from_iter(ids));
        let update = match self.one_in(2) {
            true => GrantUpdate::Revoke(ids),
            false => GrantUpdate::SetExpiry(ids, self.expiry().map(Time::from_millis)),
        };
        (by, Payload::GrantUpdate(update))
    }

    fn draw(&mut self) -> (u8, Payload) {
        let any = self.below(ACCOUNTS);
        match self.below(32) {
            0..4 => {
                let published = self.grant(|rights| rights.actions == Actions::MANUFACTURED);
                let proof = published.and_then(|(id, ..)| batch().proofs(id).nth(any.into()));
                let device = self.pick(&[SENSOR, SENSOR, ROBOT, ROBOT, 6, 3]).unwrap();
                (any, claim(device, proof.map(|(_, proof)| proof)))
            }
            4..11 => self.device_update(),
            11..15 => {
                let new_key = self.pick(&NEW_KEYS).filter(|_| !self.one_in(3));
                (any, purchase(self.device().0, 100 + u64::from(self.below(200)), new_key))
            }
            15..21 => self.issuance(),
            21..23 => self.request(),
            23..25 => match self.grant(|rights| !rights.may_delegate) {
                Some((id, giver, _)) => (self.issuer(Some(giver)), approve(id, self.expiry())),
                None => (any, approve(BodyId([9; 32]), None)),
            },
            25..27 => self.grant_update(),
            27 => {
                let rights =
                    Rights::new(batch().receiver(), Actions::MANUFACTURED, Scope::default());
                (any, issue(rights, self.expiry()))
            }
            28 => (any, pays(&[(self.below(ACCOUNTS), 150)])),
            29 => (any, rotates(self.pick(&NEW_KEYS).unwrap())),
            _ => (any, data()),
        }
    }

    /// Executes a random body. Returns its payload kind and its outcome.
    fn step(&mut self) -> (u8, Outcome) {
        self.fleet.now += self.pick(&[0, 0, 1, DAY]).unwrap();
        if self.one_in(60) {
            let is_open = self.fleet.pair.naive.registry.organisation.is_none();
            let organisation = (is_open && self.one_in(2)).then_some(ANN);
            self.fleet.set_members(organisation);
        }
        let (by, payload) = self.draw();
        let active = self.fleet.pair.naive.keys.get(&address(by)).copied();
        let rotated = NEW_KEYS.into_iter().find(|number| Some(key(*number).id()) == active);
        let signer = rotated.filter(|_| !self.one_in(12)).unwrap_or(by);
        let kind = payload.to_bytes()[0];
        (kind, self.fleet.run_with(by, signer, payload).err().unwrap_or(Outcome::Applied))
    }
}

/// Runs the bodies of a seed, and returns the pairs of payload kind and outcome that occurred.
fn run(seed: u64) -> BTreeSet<(u8, Outcome)> {
    let fleet = Fleet::new(&[3_000, 1_500, 1_000, 250]);
    let mut scenario = Scenario { fleet, random: ChaCha8Rng::seed_from_u64(seed) };
    let (mut seen, mut synced) = (BTreeSet::new(), TestStore::default());
    for number in 1..=200 {
        seen.insert(scenario.step());
        if scenario.one_in(5) {
            scenario.fleet.pair.store.flush();
        }
        if number % 40 == 0 {
            scenario.fleet.compare();
            scenario.fleet.sync_to(&mut synced);
        }
    }
    // D8: two years later, each bond of a Grant with an expiry has returned.
    scenario.fleet.now += 2 * 366 * DAY;
    scenario.step();
    scenario.fleet.compare();
    seen
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// D1, D3, D4, D8: outcomes, balances, objects and access rights equal those of the reference
    /// ledger, and the supply does not change.
    #[test]
    fn random_bodies_match_the_reference(seed in any::<u64>()) {
        run(seed);
    }
}

#[test]
fn random_bodies_reach_each_outcome_of_each_payload() {
    use Outcome::{
        Applied, BadExpiry, BadKey, DeviceTaken, Insufficient, NoDevice, NoGrant, NotAllowed,
        NotMember, NotYours, OfferDiffers,
    };
    let seen: BTreeSet<_> = (0..32).flat_map(run).collect();
    let expected: [(u8, &[Outcome]); 7] = [
        (0, &[Applied, BadKey, NotMember]),
        (16, &[Applied, DeviceTaken, NotAllowed, Insufficient]),
        (17, &[Applied, NoDevice, NotYours, NoGrant, NotAllowed, BadExpiry]),
        (18, &[Applied, NoDevice, DeviceTaken, OfferDiffers, Insufficient]),
        (19, &[Applied, NoDevice, BadExpiry, Insufficient]),
        (20, &[Applied, NoDevice, NoGrant, NotAllowed, NotYours, BadExpiry, Insufficient]),
        (21, &[Applied, NotYours, BadExpiry]),
    ];
    let pairs = expected.iter().flat_map(|(kind, all)| all.iter().map(|one| (*kind, *one)));
    assert_eq!(Vec::from_iter(pairs.filter(|pair| !seen.contains(pair))), []);
}
