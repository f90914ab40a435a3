//! Tests of devices and Grants. D1 to D10 are the invariants of docs/spec/devices.md.

mod compare;
mod grants;
mod members;
mod ownership;
mod privacy_sets;
mod proofs;
mod random;
mod recovery;

use alloc::{boxed::Box, sync::Arc};

use super::pair::{Pair, address, body, key, rotation};
use crate::{
    codec::{Decode as _, Encode as _},
    committee::Committee,
    device::{AccountRef, Actions, BatchProof, Receiver, Rights, Sale, Scope},
    digest::BodyId,
    epoch::{NetworkConfig, PROTOCOL_RECOVERY},
    outcome::Outcome,
    time::Time,
    tx::{
        DeviceClaim, DeviceOperation, DevicePurchase, DeviceUpdate, GrantIssuance, GrantUpdate,
        Payload,
    },
    units::Amount,
};

const DAY: u64 = 86_400_000;
const BOND: u64 = 100;

/// Accounts of the genesis.
const ANN: u8 = 0;
const BOB: u8 = 1;
const LAB: u8 = 2;
/// Accounts that a claim opens.
const SENSOR: u8 = 4;
const ROBOT: u8 = 5;

/// Both ledgers under protocol 5, with a clock.
struct Fleet {
    pair: Pair,
    now: u64,
}

impl Fleet {
    fn new(balances: &[u64]) -> Self {
        let mut pair = Pair::new(balances);
        // No account of the tests is a validator.
        let committee = Committee::of([key(200)]).unwrap();
        let config = NetworkConfig { committee, ..NetworkConfig::clone(&pair.ledger.config) };
        pair.ledger.config = Arc::new(NetworkConfig { protocol: PROTOCOL_RECOVERY, ..config });
        Self { pair, now: 1 }
    }

    /// Ann, Bob and the lab have 1,000 each. Ann has claimed the sensor.
    fn with_sensor() -> Self {
        let mut fleet = Self::new(&[1_000; 3]);
        fleet.run(ANN, claim(SENSOR, None)).unwrap();
        fleet
    }

    /// Starts an epoch that admits the members of `organisation`, or all accounts.
    fn set_members(&mut self, organisation: Option<u8>) {
        let (config, members) = (&self.pair.ledger.config, organisation.map(address));
        let next = NetworkConfig { members, ..config.successor(config.number + 1) };
        (self.pair.ledger.config, self.pair.naive.registry.organisation) = (next.into(), members);
    }

    /// Executes a body that the key `signer` signed for the account `by`.
    fn run_with(&mut self, by: u8, signer: u8, payload: Payload) -> Result<BodyId, Outcome> {
        assert_eq!(Payload::from_bytes(&payload.to_bytes()).as_ref(), Ok(&payload));
        let first = u64::from(signer != by);
        let sequence = self.pair.naive.next.get(&address(by)).copied().unwrap_or(first);
        let mut body = body(by, sequence, payload);
        body.signer = (signer != by).then(|| key(signer).id());
        match self.pair.execute(self.now, &body, true) {
            Outcome::Applied => Ok(body.id()),
            refused => Err(refused),
        }
    }

    /// Executes a body that the first key of `by` signed.
    fn run(&mut self, by: u8, payload: Payload) -> Result<BodyId, Outcome> {
        self.run_with(by, by, payload)
    }

    fn named(&self, account: u8) -> AccountRef {
        let address = address(account);
        AccountRef { address, generation: self.pair.naive.registry.generation(&address) }
    }

    /// Rights of `to` on the streams `a/*` of the sensor.
    fn rights(&self, to: u8, actions: Actions) -> Rights {
        let receiver = Receiver::Account(self.named(to));
        let rights = Rights::new(receiver, actions, Scope::parse("a/*").unwrap());
        Rights { device: actions.are_on_devices().then(|| self.named(SENSOR)), ..rights }
    }

    /// Offers a device for 300, and lets `buyer` buy it.
    fn sell(&mut self, device: u8, (seller, buyer): (u8, u8), new_key: Option<u8>) {
        self.run(seller, update(device, None, sale(None, 300, self.now + DAY))).unwrap();
        self.run(buyer, purchase(device, 300, new_key)).unwrap();
    }
}

/// A claim with the first key of `device`. Admission checks the signature, the ledger does not.
pub(super) fn claim(device: u8, batch: Option<BatchProof>) -> Payload {
    let (key, signature) = (key(device), rotation(device).proof);
    Payload::DeviceClaim(Box::new(DeviceClaim { device: address(device), key, signature, batch }))
}

pub(super) fn update(device: u8, grant: Option<BodyId>, operation: DeviceOperation) -> Payload {
    Payload::DeviceUpdate(Box::new(DeviceUpdate { device: address(device), grant, operation }))
}

pub(super) fn sale(buyer: Option<u8>, price: u64, expiry: u64) -> DeviceOperation {
    let (buyer, expiry) = (buyer.map(address), Time::from_millis(expiry));
    DeviceOperation::Sell(Some(Sale { buyer, price: Amount(price), expiry }))
}

pub(super) fn purchase(device: u8, limit: u64, new_key: Option<u8>) -> Payload {
    let (device, limit, key) = (address(device), Amount(limit), new_key.map(rotation));
    Payload::DevicePurchase(Box::new(DevicePurchase { device, limit, key }))
}

pub(super) fn issue(rights: Rights, expiry: Option<u64>) -> Payload {
    let expiry = expiry.map(Time::from_millis);
    Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry }))
}

fn approve(request: BodyId, expiry: Option<u64>) -> Payload {
    let expiry = expiry.map(Time::from_millis);
    Payload::GrantIssuance(Box::new(GrantIssuance::Approval { request, expiry }))
}

fn join(proof: BatchProof) -> Payload {
    Payload::GrantIssuance(Box::new(GrantIssuance::Join(proof)))
}

pub(super) fn revoke(grant: BodyId) -> Payload {
    Payload::GrantUpdate(GrantUpdate::Revoke([grant].into()))
}
