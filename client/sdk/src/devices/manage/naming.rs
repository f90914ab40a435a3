//! Claims of plain sensors, and published names with the account that signs for a device.
//!
//! Invariant: a device has one published name, and the published names of an owner differ.
//!
//! Invariant: the key of a plain sensor signs its consent and is never stored. So nobody can post
//! as the device until its owner sets another key.

use serde::Serialize;
use weft_api::{codes, names::PublishedName};
use weft_core::{
    address::Address,
    device::{AccountRef, Device},
    digest::BodyId,
    keys::Sign as _,
    outcome::Outcome,
    tx::{DeviceClaim, GrantIssuance, GrantUpdate, Payload},
};
use weft_registry::{Claim, DeviceName};
use weft_text::argument::{DEVICES, KEY, SIGNED_BY};

use super::{Manager, update::single_use_key};
use crate::{
    ChangeResult, Error, ErrorKind,
    devices::{Ledger, Session, registry::RegistryAccess},
    private::lookup,
    session::{change::Collisions, once::track},
};

/// A claimed device with its published name.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct NamedDevice {
    /// The name.
    pub name: String,
    /// The address of the device.
    pub address: String,
    /// The address of the account that signs its readings.
    pub signer: String,
}

/// The caller's knowledge of a name among the published names of the account.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameState {
    /// A claim reads all names of the account.
    Unknown,
    Free,
}

/// A name to publish.
struct Naming<'a> {
    name: &'a DeviceName,
    device: AccountRef,
    signer: Address,
}

impl Manager {
    /// Claims a plain sensor of the gateway, and publishes its name.
    pub async fn claim(
        &self,
        name: &DeviceName,
        signed_by: Option<&str>,
    ) -> Result<NamedDevice, Error> {
        if !self.registry.is_listed(name).await? {
            let next = format!("add and claim it with `weft device new {name} --claim`");
            return Err(self.registry.unknown(name).next(next));
        }
        self.claim_name(name, signed_by, NameState::Unknown).await
    }

    /// As [`Self::claim`], also without an entry. A second call completes an interrupted one.
    pub(super) async fn claim_name(
        &self,
        name: &DeviceName,
        signed_by: Option<&str>,
        state: NameState,
    ) -> Result<NamedDevice, Error> {
        let mut session = self.session().await?;
        session.ledger.free_name = (state == NameState::Free).then(|| name.clone());
        let signer = self.signer(signed_by, &session.ledger).await?;
        let named = self.claim_and_publish(name, signer, &mut session).await;
        let is_refused = |error: &Error| error.result() == Some(ChangeResult::Refused);
        if named.as_ref().err().is_none_or(is_refused) {
            forget_claim(&session, name).await;
        }
        named
    }

    async fn claim_and_publish(
        &self,
        name: &DeviceName,
        signer: Address,
        session: &mut Session,
    ) -> Result<NamedDevice, Error> {
        let mut claim = None;
        let device = match session.ledger.names.address(name.as_str()) {
            Some(address) => {
                let replace = |error: Error| {
                    error.next(format!(
                        "check {KEY}; `weft device replace` frees a sold or retired name"
                    ))
                };
                let device = session.ledger.device(address).await.map_err(replace)?;
                require_owner(session, &device).map_err(replace)?;
                Naming { name, device: device.reference(), signer }.check(session).await?;
                device.reference()
            }
            None => {
                let (device, body) = create_once(name, signer, session).await?;
                claim = Some(body);
                device
            }
        };
        let address = device.address.text(session.ledger.kind);
        let naming = Naming { name, device, signer };
        let published = track(None, naming.publish(&self.registry, session)).await;
        published.map_err(|error| {
            let error = match claim.filter(|_| error.result().is_none()) {
                Some(body) => error.with_result(body, ChangeResult::Applied),
                None => error,
            };
            error
                .during("claimed, but not named")
                .next(format!("weft device name {address} {name}"))
        })
    }

    /// Publishes `name`, or the present name, of a claimed device.
    pub async fn name(
        &self,
        device: &str,
        name: Option<DeviceName>,
        signed_by: Option<&str>,
    ) -> Result<NamedDevice, Error> {
        let mut session = self.session().await?;
        let ledger = &session.ledger;
        let resolver = ledger.resolver();
        let device = ledger.device(device).await?;
        require_owner(&session, &device)?;
        let address = device.id.text(ledger.kind);
        let known = resolver.sensor_at(&device.id).await?;
        let present = known.as_ref().map(|known| &known.name).or(ledger.names.name(&address));
        let present = present.cloned();
        let name = name.or(present.clone()).ok_or_else(|| {
            Error::usage(format!("{address} has no name")).next("write the name after the address")
        })?;
        ledger.names.check_free(&name, &address)?;
        if let Some(old) = present.filter(|old| *old != name)
            && self.registry.is_listed(&old).await?
            && !self.registry.is_listed(&name).await?
        {
            ledger.notes.note(&format!(
                "warning: the gateway still posts the readings as {old}/*, a name that you \
                 withdraw; add the new one with `weft device new {name}`, and give its \
                 token to the sensor"
            ));
        }
        let signer = if signed_by.is_some() {
            self.signer(signed_by, ledger).await?
        } else if !self.registry.is_listed(&name).await? {
            known.and_then(|known| known.gateway).unwrap_or(device.id)
        } else if resolver.has_posted(&device.id, &name).await? {
            device.id
        } else {
            self.signer(None, ledger).await?
        };
        let naming = Naming { name: &name, device: device.reference(), signer };
        naming.check(&session).await?;
        let named = naming.publish(&self.registry, &mut session).await?;
        forget_claim(&session, &name).await;
        Ok(named)
    }

    /// The account `signed_by`, or else that of the gateway.
    pub(super) async fn signer(
        &self,
        signed_by: Option<&str>,
        ledger: &Ledger,
    ) -> Result<Address, Error> {
        if let Some(text) = signed_by {
            let signer = ledger.account(text).await?;
            if let Some(partner) = lookup::partner_of(self.registry.location(), signer).await {
                ledger.notes.note(&format!(
                    "warning: the signer is the gateway of {partner}, so the readings of that \
                     company count as those of your device; `weft device name DEVICE` ends that"
                ));
            }
            return Ok(signer);
        }
        self.registry.account().await?.ok_or_else(|| {
            let registry = self.registry.location().display();
            Error::usage(format!("the gateway of {registry} is unknown")).next(format!(
                "start the gateway, or select the registry of a started gateway with {DEVICES}, or \
                 pass the address of the gateway with {SIGNED_BY}"
            ))
        })
    }
}

/// Fails unless the account of `session` owns `device`.
pub(super) fn require_owner(session: &Session, device: &Device) -> Result<(), Error> {
    if device.owner == session.account.address() {
        return Ok(());
    }
    let [device, owner] = [device.id, device.owner].map(|one| session.ledger.named(&one));
    Err(Error::new(ErrorKind::Refused, format!("{device} belongs to {owner}"))
        .next(format!("select the key of the owner with {KEY}")))
}

/// Ends statements about a name, which returns their bonds.
pub(super) async fn withdraw(session: &mut Session, names: &[PublishedName]) -> Result<(), Error> {
    for part in names.chunks(GrantUpdate::GRANTS_MAX) {
        let mut grants = Vec::from_iter(part.iter().map(|name| name.grant));
        grants.sort_unstable();
        session.apply(Payload::GrantUpdate(GrantUpdate::Revoke(grants))).await?;
    }
    Ok(())
}

/// The call id under which a repeat finds an open claim, until the name is published.
pub fn claim_id(name: &DeviceName) -> String {
    format!("weft claim {name}")
}

async fn forget_claim(session: &Session, name: &DeviceName) {
    session.account.forget_claim(&session.poster, &claim_id(name)).await;
}

/// Runs [`create`] with the id of the claim. An id stands for one body, so a claim that has lost
/// its sequence, or has expired during an outage, frees the id before it is signed again.
async fn create_once(
    name: &DeviceName,
    gateway: Address,
    session: &mut Session,
) -> Result<(AccountRef, BodyId), Error> {
    let id = session.account.keeps_records().then(|| claim_id(name));
    let mut collisions = Collisions::default();
    let mut may_renew = true;
    loop {
        let created = track(id.as_deref(), create(name, gateway, session)).await;
        match created {
            Ok(created) => return Ok(created),
            Err(error) if may_renew && has_expired(&error) => may_renew = false,
            Err(error) => collisions.pass(error, &session.account, &session.poster).await?,
        }
        forget_claim(session, name).await;
    }
}

fn has_expired(error: &Error) -> bool {
    error.result() == Some(ChangeResult::Refused) && error.code() == Some(Outcome::Expired.code())
}

/// Claims a new device, or the device of an earlier call with the same id.
async fn create(
    name: &DeviceName,
    gateway: Address,
    session: &mut Session,
) -> Result<(AccountRef, BodyId), Error> {
    let key = single_use_key()?;
    let genesis = session.poster.genesis();
    let owner = session.account.address();
    let device = AccountRef { address: Address::of(key.public_key().id()), generation: 1 };
    let naming = Naming { name, device, signer: gateway };
    naming.check(session).await?;
    let claim = |sequence| {
        let claim = DeviceClaim::new(&genesis, &owner, sequence, device.address, &key)?;
        Ok(Payload::DeviceClaim(Box::new(claim)))
    };
    let planned = claim(session.poster.next_sequence().await).map_err(Error::failed)?;
    session.account.recall(&session.poster).await?;
    session.announce(&[planned, naming.payload()]).await?;
    let (sealed, applied) = match session.apply_with(claim).await {
        Ok(claimed) => claimed,
        Err(error) => return Err(handle_failed_claim(error, name, session).await),
    };
    let address = match &sealed.body.payload {
        Payload::DeviceClaim(signed) => signed.device,
        _ => device.address,
    };
    Ok((AccountRef { address, ..device }, applied.body))
}

/// Adds the next step. A claim that a replaced key has signed frees its id, because each repeat
/// would otherwise send that signature again.
async fn handle_failed_claim(error: Error, name: &DeviceName, session: &Session) -> Error {
    match error.result() {
        Some(ChangeResult::Open) if error.code() == Some(codes::BAD_KEY) => {
            // After a failure, the id becomes free when the body expires.
            forget_claim(session, name).await;
            if session.account.is_of_site() {
                error.next(
                    "replace the site's owner.key as `weft doctor` says, and repeat the claim",
                )
            } else {
                error.next(format!("select the current key with {KEY}, and repeat the claim"))
            }
        }
        Some(ChangeResult::Open) => error.next("repeat the claim, which continues this one"),
        Some(ChangeResult::Refused) => error.next("check `weft balance`, and repeat the claim"),
        _ => error,
    }
}

/// The payload that publishes `name`, and `signer` as the account that signs the readings.
pub fn name_payload(name: &DeviceName, device: AccountRef, signer: Address) -> Payload {
    let rights = PublishedName::rights(name.as_str(), device, signer);
    let rights = rights.expect("each device name fits into a scope");
    Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry: None }))
}

impl Naming<'_> {
    fn payload(&self) -> Payload {
        name_payload(self.name, self.device, self.signer)
    }

    /// Refuses a name that the owner has published for another device.
    async fn check(&self, Session { ledger, account, .. }: &Session) -> Result<(), Error> {
        if ledger.free_name.as_ref() == Some(self.name) {
            return Ok(());
        }
        let names = ledger.node.names_by(&account.address().text(ledger.kind)).await?;
        let name = self.name;
        let is_other =
            |one: &&PublishedName| one.name == name.as_str() && one.device != self.device;
        let Some(other) = names.iter().find(is_other) else { return Ok(()) };
        let other = other.device.address.text(ledger.kind);
        Err(Error::usage(format!("{name} is the name of your device {other}")).next(format!(
            "select another name, or link that device here: weft device name {name}; then repeat \
             this command"
        )))
    }

    /// Stores the name at the gateway, and publishes it in place of an earlier name.
    async fn publish(
        &self,
        registry: &RegistryAccess,
        session: &mut Session,
    ) -> Result<NamedDevice, Error> {
        let kind = session.ledger.kind;
        let address = self.device.address.text(kind);
        let claim = Claim::new(address.clone(), self.device.generation);
        registry.link(self.name, claim, &session.ledger.names).await?;
        // Earlier Grants of the same name stay: they give its age, and the earlier signers.
        let grants = session.ledger.node.name_grants(&address).await?.into_iter();
        let (kept, renamed): (Vec<_>, _) = grants.partition(|old| old.name == self.name.as_str());
        withdraw(session, &renamed).await?;
        if kept.first().is_none_or(|newest| newest.signer != self.signer) {
            session.apply(self.payload()).await?;
        }
        Ok(NamedDevice { name: self.name.to_string(), address, signer: self.signer.text(kind) })
    }
}
