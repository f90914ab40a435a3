//! Rights: the part of the ledger that decides about commands, and the decision. No I/O.
//!
//! Invariant: only [`Rights::permit`] creates a [`Permit`], and only from a state whose commit is
//! within the age that the owner allows.

use std::collections::BTreeMap;

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    device::{
        AccountRef, Actions, Device, DeviceState, Grant, GrantLink, Purpose, Receiver, check_access,
    },
    digest::{BodyId, KeyId},
    time::{Span, Time},
};
use weft_device::offline::is_from_agreement;
use weft_sealed::access::ReceiptLog;

use super::{CommandRefusal, limits::LimitKey};
use crate::hosted::EndedGrants;

/// The devices with commands, the Grants that can cover them, and the keys of their senders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Rights {
    /// `None` for a device that is retired, or not claimed.
    pub(super) devices: BTreeMap<Address, Option<Device>>,
    /// The Grants with the action `command` that are not void, so their generations are current.
    pub(super) grants: BTreeMap<BodyId, Grant>,
    /// The current keys of owners and receivers. A disabled or retired account has the key zero.
    pub(super) keys: BTreeMap<Address, KeyId>,
}

/// The claims of a request or of a token. The sender has shown that it holds the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sender {
    pub(super) account: Address,
    pub(super) key: KeyId,
    /// The only Grant that counts, for a token.
    pub(super) grant: Option<BodyId>,
    /// Whether other senders use the account too, so that each Grant needs a limit of its own.
    pub(super) is_hosted: bool,
}

/// The command that a sender asks for.
pub(super) struct Asked<'a> {
    pub(super) device: AccountRef,
    pub(super) name: &'a str,
    pub(super) is_for_tenants: bool,
    pub(super) max_age: Span,
}

/// Result of a successful access check.
#[derive(Clone, Copy, Debug)]
pub(super) struct Permit {
    pub(super) log: ReceiptLog,
    /// The account that the log names.
    pub(super) account: Address,
    pub(super) grant: Option<BodyId>,
    pub(super) purpose: Purpose,
    pub(super) time: Time,
    pub(super) limit: LimitKey,
}

impl Rights {
    /// Decides at the time `now`. This state includes the commit of the time `committed`.
    pub(super) fn permit(
        &self,
        sender: &Sender,
        asked: &Asked<'_>,
        ended: &EndedGrants,
        committed: Time,
        now: Time,
    ) -> Result<Permit, CommandRefusal> {
        let device = self.devices.get(&asked.device.address).ok_or(CommandRefusal::Stale)?;
        let device = device.as_ref().filter(|it| it.generation <= asked.device.generation);
        let device = device.ok_or(CommandRefusal::Sold)?;
        // A node that lags can still show the generation before a purchase.
        if now.since(committed) > asked.max_age || device.reference() != asked.device {
            return Err(CommandRefusal::Stale);
        }
        if device.state != DeviceState::Enabled {
            return Err(CommandRefusal::Disabled);
        }
        let account = self.authenticate(sender, ended)?;
        let log = ReceiptLog { device: device.id, owner: device.owner };
        let purpose = Purpose::SERVICE;
        let limit = (device.id, account.first_key().0);
        let permit = Permit { log, account, grant: None, purpose, time: now, limit };
        let is_known = self.keys.contains_key(&account);
        if is_known && account == device.owner && sender.grant.is_none() {
            return Ok(permit);
        }
        let covers = |grant: &&Grant| {
            sender.grant.is_none_or(|only| only == grant.id)
                && !self.chain(grant).iter().any(|link| ended.refuses(&link.grant, device.id))
                && is_receiver(grant, is_known.then_some(account))
                && check_access(
                    device,
                    &self.chain(grant),
                    &account,
                    Actions::COMMAND,
                    asked.name,
                    now,
                )
                .is_ok()
        };
        let covering = Vec::from_iter(self.grants.values().filter(covers));
        let allowed = covering.iter().filter(|it| asked.is_for_tenants || !is_from_agreement(it));
        // The own Grant comes first, because all users of a Grant to anyone share one limit.
        match allowed.min_by_key(|grant| grant.rights.receiver == Receiver::Anyone) {
            Some(Grant { id, rights, .. }) => {
                let is_per_grant = sender.is_hosted || rights.receiver == Receiver::Anyone;
                let limit = if is_per_grant { (device.id, id.0) } else { limit };
                Ok(Permit { grant: Some(*id), purpose: rights.purpose, limit, ..permit })
            }
            None if covering.is_empty() => Err(CommandRefusal::NoGrant),
            None => Err(CommandRefusal::NotForTenants),
        }
    }

    /// Returns the Grant of a token, if its account holds that Grant at `now`.
    pub(super) fn grant_of(
        &self,
        sender: &Sender,
        ended: &EndedGrants,
        now: Time,
    ) -> Result<&Grant, CommandRefusal> {
        let account = self.authenticate(sender, ended)?;
        let known = self.keys.contains_key(&account).then_some(account);
        let grant =
            sender.grant.and_then(|id| self.grants.get(&id)).filter(|it| !ended.contains(it));
        grant.filter(|it| is_receiver(it, known) && !it.is_over(now)).ok_or(CommandRefusal::NoGrant)
    }

    /// The key of an account without a Grant is not known here, so such a sender counts as the
    /// account that its key has opened.
    pub(super) fn account_of(&self, sender: &Sender) -> Address {
        let is_known = self.keys.contains_key(&sender.account);
        if is_known { sender.account } else { Address::of(sender.key) }
    }

    /// Refuses a sender that neither owns a device with commands nor has a Grant for one.
    pub(super) fn require_known(
        &self,
        sender: &Sender,
        ended: &EndedGrants,
    ) -> Result<(), CommandRefusal> {
        let account = self.authenticate(sender, ended)?;
        if self.keys.contains_key(&account) { Ok(()) } else { Err(CommandRefusal::NoGrant) }
    }

    /// Returns the account for which the key signs.
    fn authenticate(
        &self,
        sender: &Sender,
        ended: &EndedGrants,
    ) -> Result<Address, CommandRefusal> {
        let account = self.account_of(sender);
        if !sender.is_hosted && ended.is_hosted(&account) {
            return Err(CommandRefusal::NoGrant);
        }
        match self.keys.get(&account) {
            Some(key) if *key != sender.key => Err(CommandRefusal::WrongKey),
            _ => Ok(account),
        }
    }

    fn chain(&self, last: &Grant) -> Vec<GrantLink> {
        let parent = last.rights.parent.and_then(|id| self.grants.get(&id));
        let link = |grant: &Grant| GrantLink {
            receiver_generation: grant.rights.receiver.account().map(|it| it.generation),
            grant: grant.clone(),
        };
        parent.into_iter().chain([last]).map(link).collect()
    }
}

/// Whether `grant` is for anyone, or for `account`, whose key is known.
fn is_receiver(grant: &Grant, account: Option<Address>) -> bool {
    match grant.rights.receiver {
        Receiver::Account(receiver) => Some(receiver.address) == account,
        other => other == Receiver::Anyone,
    }
}

/// Writes one record per entry, after its tag.
impl Encode for Rights {
    fn encode(&self, out: &mut Vec<u8>) {
        for (address, device) in &self.devices {
            out.push(0);
            address.encode(out);
            encode_option(device.as_ref(), out);
        }
        for grant in self.grants.values() {
            out.push(1);
            grant.encode(out);
        }
        for (address, key) in &self.keys {
            out.push(2);
            address.encode(out);
            key.encode(out);
        }
    }
}

impl Decode for Rights {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut rights = Self::default();
        while reader.remaining() > 0 {
            match reader.u8()? {
                0 => rights.devices.extend([(Address::decode(reader)?, reader.option("device")?)]),
                1 => rights.grants.extend([Grant::decode(reader)?].map(|it| (it.id, it))),
                2 => rights.keys.extend([(Address::decode(reader)?, KeyId::decode(reader)?)]),
                tag => return Err(DecodeError::UnknownTag { field: "right", actual: tag.into() }),
            }
        }
        Ok(rights)
    }
}
