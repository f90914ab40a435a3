//! Fleet load: under protocol 4, the first client claims, disables and enables the other clients.
//!
//! The devices continue to pay, trade and rotate their keys. The owner does not wait for outcomes,
//! so some operations fail, and the ledger orders them differently from their creation.

use std::collections::BTreeMap;

use weft_core::{
    address::Address,
    device::DisableReason,
    digest::BodyId,
    epoch::PROTOCOL_DEVICES,
    outcome::Outcome,
    tx::{DeviceClaim, DeviceOperation, DeviceUpdate, Payload},
};

use super::{Node, World, device::Device};
use crate::kernel::random::Dice;

/// Number of the client that owns the others.
pub(super) const OWNER: usize = 0;

/// Share of the owner's steps with an operation on a device, in percent.
const PERCENT: u64 = 60;

/// State of the owner.
#[derive(Debug)]
pub(super) struct Fleet {
    /// The newest claim of each device.
    claims: BTreeMap<Address, BodyId>,
    dice: Dice,
}

impl Fleet {
    pub(super) const fn new(dice: Dice) -> Self {
        Self { claims: BTreeMap::new(), dice }
    }
}

impl World {
    /// Sometimes lets the owner create a body for one of its devices.
    pub(super) fn manage_fleet(&mut self) {
        let protocols = self.live().filter_map(Node::status);
        let protocol = protocols.map(|status| status.epoch.anchor_config.protocol).max();
        let funded = usize::try_from(self.settings.clients).unwrap_or(usize::MAX);
        if protocol < Some(PROTOCOL_DEVICES) || funded < 2 || !self.fleet.dice.chance(PERCENT) {
            return;
        }
        let number = 1 + self.fleet.dice.index(funded - 1);
        let Some(device) = self.clients.get(number).map(|one| one.device().clone()) else { return };
        if self.is_claimed(device.address()) {
            let operation = match self.fleet.dice.chance(50) {
                true => DeviceOperation::Disable(DisableReason::Maintenance),
                false => DeviceOperation::Enable,
            };
            let update = DeviceUpdate { device: device.address(), grant: None, operation };
            let Some(owner) = self.clients.get_mut(OWNER) else { return };
            owner.create_next(self.now, |_, _| Payload::DeviceUpdate(Box::new(update)));
        } else {
            self.claim(&device);
        }
    }

    /// Whether a claim of the device is applied or has no outcome yet.
    fn is_claimed(&self, device: Address) -> bool {
        let claim = self.fleet.claims.get(&device);
        claim.is_some_and(|id| self.finals.outcome(id).is_none_or(|one| one == Outcome::Applied))
    }

    fn claim(&mut self, device: &Device) {
        let genesis = self.genesis.id();
        let address = device.address();
        let Some(owner) = self.clients.get_mut(OWNER) else { return };
        let id = owner.create_next(self.now, |issuer, sequence| {
            let claim = DeviceClaim::new(&genesis, &issuer, sequence, address, device.key());
            Payload::DeviceClaim(Box::new(claim.expect("a whole key signs")))
        });
        self.fleet.claims.insert(address, id);
    }
}
