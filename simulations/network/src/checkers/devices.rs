//! Reference model of devices, for C3: owners, sales, retirement, and disabled keys.
//!
//! Left out on purpose: Grants, prices, new keys, sales of pledged devices and retirement before
//! protocol 7, which no run posts.

use std::collections::BTreeMap;

use weft_core::{
    address::Address,
    outcome::Outcome,
    time::Time,
    tx::{DeviceOperation, DeviceUpdate},
};

struct Device {
    owner: Address,
    is_disabled: bool,
    is_for_sale: bool,
    bond: u64,
}

/// The claimed and the retired devices.
#[derive(Default)]
pub(super) struct Devices {
    /// Whether protocol 7 or later is in force.
    pub(super) is_corrected: bool,
    claimed: BTreeMap<Address, Device>,
    /// Each retired device, with the owner that receives its later payments.
    retired: BTreeMap<Address, Address>,
    sales: Vec<(Address, Time)>,
}

impl Devices {
    /// Whether an account is claimed or retired.
    pub(super) fn is_device(&self, account: &Address) -> bool {
        self.claimed.contains_key(account) || self.is_retired(account)
    }

    pub(super) fn is_retired(&self, account: &Address) -> bool {
        self.retired.contains_key(account)
    }

    pub(super) fn is_disabled(&self, account: &Address) -> bool {
        self.is_retired(account)
            || self.claimed.get(account).is_some_and(|device| device.is_disabled)
    }

    pub(super) fn owner(&self, account: &Address) -> Option<Address> {
        self.claimed.get(account).map(|device| device.owner)
    }

    /// The account that receives payments to `account`.
    pub(super) fn payee(&self, account: Address) -> Address {
        self.retired.get(&account).copied().map_or(account, |owner| self.payee(owner))
    }

    /// The times at which an account was sold.
    pub(super) fn sales(&self, account: Address) -> impl Iterator<Item = Time> {
        self.sales.iter().filter(move |(sold, _)| *sold == account).map(|(_, time)| *time)
    }

    /// Whether an account may not acquire a device.
    pub(super) fn refuses_owner(&self, account: &Address) -> bool {
        self.is_corrected && self.is_device(account)
    }

    /// Whether an account may not be claimed, sold or retired.
    pub(super) fn refuses_device(&self, account: &Address) -> bool {
        self.is_corrected && self.owners().any(|(_, owner)| owner == *account)
    }

    pub(super) fn claim(&mut self, device: Address, owner: Address, bond: u64) {
        self.claimed.insert(device, Device { owner, is_disabled: false, is_for_sale: false, bond });
    }

    /// Executes a transfer by an agreement. A new owner receives a disabled device.
    pub(super) fn transfer(&mut self, device: Address, party: Address) {
        let to = self.payee(party);
        let to = self.owner(&to).filter(|_| self.is_corrected).unwrap_or(to);
        if !self.refuses_owner(&to)
            && let Some(sold) = self.claimed.get_mut(&device).filter(|one| one.owner != to)
        {
            sold.owner = to;
            sold.is_disabled = true;
        }
    }

    pub(super) fn purchase(&mut self, device: Address, by: Address, time: Time) -> Outcome {
        match self.claimed.get(&device) {
            None => Outcome::NoDevice,
            Some(one) if !one.is_for_sale || [one.owner, device].contains(&by) => {
                Outcome::DeviceTaken
            }
            Some(_) if self.refuses_owner(&by) => Outcome::NotAllowed,
            Some(one) if !self.is_device(&one.owner) && self.refuses_device(&device) => {
                Outcome::NotAllowed
            }
            Some(_) => self.sell(device, by, time),
        }
    }

    fn sell(&mut self, device: Address, to: Address, time: Time) -> Outcome {
        self.claimed.entry(device).and_modify(|one| {
            one.owner = to;
            one.is_for_sale = false;
        });
        self.sales.push((device, time));
        Outcome::Applied
    }

    /// Each device with its owner.
    pub(super) fn owners(&self) -> impl Iterator<Item = (&Address, Address)> {
        self.claimed.iter().map(|(address, device)| (address, device.owner))
    }

    /// Executes an update. Returns the bond that a retirement releases.
    pub(super) fn update(
        &mut self,
        issuer: Address,
        update: &DeviceUpdate,
    ) -> Result<u64, Outcome> {
        let is_held = self.refuses_device(&update.device);
        let device = self.claimed.get_mut(&update.device).ok_or(Outcome::NoDevice)?;
        match &update.operation {
            _ if device.owner != issuer => return Err(Outcome::NotYours),
            DeviceOperation::Retire if is_held => return Err(Outcome::NotAllowed),
            DeviceOperation::Retire => {
                self.retired.insert(update.device, issuer);
                return Ok(self.claimed.remove(&update.device).map_or(0, |device| device.bond));
            }
            DeviceOperation::Sell(sale) => device.is_for_sale = sale.is_some(),
            other => device.is_disabled = *other != DeviceOperation::Enable,
        }
        Ok(0)
    }
}
