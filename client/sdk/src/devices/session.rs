//! Session: reads devices and Grants at a node, and posts changes of them.
//!
//! Invariant: a change succeeds only if it took effect. Each body expires, so that a body that the
//! ledger refused without using its sequence cannot take effect much later.

use std::path::Path;

use weft_api::{Attach, NodeClient, Poster, codes, machine_time};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Encode as _,
    device::{AccountRef, Device, Rights},
    epoch::{PROTOCOL_DEVICES, ProtocolRules},
    keys::KeyError,
    time::Time,
    tx::{GrantIssuance, GrantUpdate, Payload, SealedBody},
    units::Sequence,
};
use weft_registry::DeviceName;
use weft_site_api::changes::{Order, Signed};
use weft_text::format::hex;

use super::{
    Resolver,
    names::{DeviceNames, resolve_offline},
};
use crate::{
    Error, ErrorKind, Notes,
    account::Account,
    addresses,
    advertise::Advertiser,
    network::{UPGRADE_STEP, fetch_started},
    session::{
        Applied, LIFETIME, change,
        funds::Funds,
        once, refill,
        unanswered::{self, Stake},
    },
};

/// A feature of the ledger that a command needs.
#[derive(Clone, Copy, Debug)]
pub struct Feature {
    /// The name in errors: a noun in the plural.
    pub name: &'static str,
    /// The first protocol version with the feature.
    pub protocol: u16,
}

impl Feature {
    /// Devices and Grants.
    pub const DEVICES: Self = Self { name: "devices and grants", protocol: PROTOCOL_DEVICES };
}

/// Read access to the devices of a network.
#[derive(Clone)]
pub struct Ledger {
    pub node: NodeClient,
    pub kind: NetworkKind,
    pub names: DeviceNames,
    resolver: Resolver,
    /// The protocol version in force.
    protocol: u16,
    /// Ledger time at the start of the command.
    pub time: Time,
    pub notes: Notes,
    /// A name that the account is known not to have published.
    pub(crate) free_name: Option<DeviceName>,
}

/// An account that changes devices or Grants.
pub struct Session {
    pub ledger: Ledger,
    pub account: Account,
    pub poster: Poster,
    funds: Funds,
}

impl Ledger {
    /// Connects to the node of a network with `feature`. `registry` selects the names of devices,
    /// and `key` the user.
    pub async fn connect(
        node: NodeClient,
        feature: Feature,
        registry: Option<&Path>,
        key: Option<&Path>,
        notes: Notes,
    ) -> Result<Self, Error> {
        let names = registry.map(DeviceNames::load).transpose()?.unwrap_or_default();
        let network = fetch_started(&node).await?;
        let protocol = network.config.protocol;
        require_protocol(feature.name, feature.protocol, protocol)?;
        let kind = node.kind().await?;
        let time = Time::from_millis(network.last_commit.time);
        let resolver = Resolver::new(&node, kind, registry, key);
        Ok(Self { node, kind, names, resolver, protocol, time, notes, free_name: None })
    }

    /// Checks that `features`, a noun in the plural, exist on the network.
    pub fn require(&self, features: &str, protocol: u16) -> Result<(), Error> {
        require_protocol(features, protocol, self.protocol)
    }

    /// The rules of the protocol in force.
    pub const fn rules(&self) -> ProtocolRules {
        ProtocolRules::of(self.protocol)
    }

    /// Parses an address, the name of a claimed device, or a label.
    pub fn address(&self, text: &str) -> Result<Address, Error> {
        let resolved = resolve_offline(self.names.address(text).unwrap_or(text))?;
        addresses::parse(&resolved, self.kind, |error| {
            Error::usage(format!("{text:?} is no name, label or address: {error}"))
                .next("`weft device list` lists your devices, and `weft label` your labels")
        })
    }

    /// The source of addresses for partners, with the host of the variable or the context.
    pub fn advertiser(&self) -> Result<Advertiser, Error> {
        Advertiser::saved(&self.node, self.kind, self.notes)
    }

    pub fn resolver(&self) -> Resolver {
        self.resolver.clone()
    }

    /// Like [`Self::address`], and also resolves published names.
    pub async fn account(&self, text: &str) -> Result<Address, Error> {
        self.resolver().account(self.names.address(text).unwrap_or(text)).await
    }

    /// An address for people, with its name or label.
    pub fn named(&self, address: &Address) -> String {
        self.names.named(&address.text(self.kind))
    }

    pub async fn device(&self, text: &str) -> Result<Device, Error> {
        Ok(self.node.device(&self.account(text).await?.text(self.kind)).await?)
    }

    /// An account in its current generation.
    pub async fn account_ref(&self, text: &str) -> Result<AccountRef, Error> {
        let address = self.account(text).await?;
        let device = self.claimed_device(&address).await?;
        Ok(device.map_or(AccountRef { address, generation: 0 }, |device| device.reference()))
    }

    /// The Device of an account; `None` if no owner has claimed the account.
    pub(crate) async fn claimed_device(&self, address: &Address) -> Result<Option<Device>, Error> {
        match self.node.device(&address.text(self.kind)).await {
            Ok(device) => Ok(Some(device)),
            Err(error) if error.has_code(codes::NOT_FOUND) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

fn require_protocol(features: &str, needed: u16, in_force: u16) -> Result<(), Error> {
    if in_force >= needed {
        return Ok(());
    }
    let cause = format!("{features} need protocol {needed}, but {in_force} is in force");
    Err(Error::new(ErrorKind::Refused, cause).next(UPGRADE_STEP))
}

impl Session {
    /// Opens the account of `key` at a connected node.
    pub async fn open(ledger: Ledger, key: Option<&Path>) -> Result<Self, Error> {
        let mut account = Account::lock(key, ledger.notes).await?;
        let poster = account.poster(ledger.node.clone(), Attach::Here).await?;
        let funds = Funds::new(&ledger.node, account.address(), ledger.notes);
        Ok(Self { ledger, account, poster, funds })
    }

    /// Registers a funded account by a payment to itself, unless it has posted before. The first
    /// body needs 1,024 times the work, so it should be short.
    pub async fn register(&mut self) -> Result<(), Error> {
        if !self.poster.next_sequence().await.registers() {
            return Ok(());
        }
        let payment = refill::filler(self.account.address());
        // The id of the call is not that of this payment.
        once::track(None, self.apply(payment)).await.map(drop)
    }

    /// States and checks the costs of a command with several payloads, or with a question.
    pub async fn announce(&self, payloads: &[Payload]) -> Result<(), Error> {
        self.funds.announce(payloads).await
    }

    /// Continues an unanswered call with these `terms`, and returns its payload. The next payload
    /// that moves money then stands for the body of that call.
    pub async fn resume(&self, terms: &str, stake: Stake) -> Result<Option<Payload>, Error> {
        unanswered::resume(&self.account, &self.poster, terms, stake).await?;
        Ok(unanswered::continued_payload())
    }

    /// Issues a Grant. If an unanswered call has issued these rights, that Grant gets the expiry.
    pub async fn issue(&mut self, rights: Rights, expiry: Option<Time>) -> Result<Applied, Error> {
        let terms = format!("issuance {}", hex(&rights.to_bytes()));
        let payload = Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry }));
        once::tracked(async {
            let first = self.resume(&terms, Stake::Bond).await?;
            let has_other_expiry = first.is_some_and(|first| first != payload);
            let applied = self.apply(payload).await?;
            if has_other_expiry {
                let update = GrantUpdate::SetExpiry(vec![applied.body], expiry);
                self.apply(Payload::GrantUpdate(update)).await?;
            }
            Ok(applied)
        })
        .await
    }

    /// Posts a payload and waits until it took effect.
    pub async fn apply(&mut self, payload: Payload) -> Result<Applied, Error> {
        let mut collisions = change::Collisions::default();
        loop {
            let signed = self.sign(payload.clone(), None).await?;
            match self.send(&signed).await {
                Ok(applied) => return Ok(applied),
                Err(error) => collisions.pass(error, &self.account, &self.poster).await?,
            }
        }
    }

    /// As [`Self::apply`], for a payload that depends on its sequence. Also returns the body.
    pub(crate) async fn apply_with(
        &mut self,
        payload: impl Fn(Sequence) -> Result<Payload, KeyError>,
    ) -> Result<(SealedBody, Applied), Error> {
        let mut collisions = change::Collisions::default();
        loop {
            let signed = self.seal(&payload).await?;
            match self.send(&signed).await {
                Ok(applied) => return Ok((signed.sealed, applied)),
                Err(error) => collisions.pass(error, &self.account, &self.poster).await?,
            }
        }
    }

    /// The sequence for the next body of this session, which no other change gets.
    pub async fn reserve(&self) -> Result<Sequence, Error> {
        match self.account.site() {
            Some(site) => Ok(Sequence(site.reserve(1).await?.first)),
            None => Ok(self.poster.next_sequence().await),
        }
    }

    /// As [`Self::sign`], for the payload that `payload` creates for a reserved sequence.
    pub async fn seal(
        &self,
        payload: impl Fn(Sequence) -> Result<Payload, KeyError>,
    ) -> Result<Signed, Error> {
        let sequence = self.reserve().await?;
        self.sign(payload(sequence)?, Some(sequence)).await
    }

    /// Signs a payload, after a check of its costs. A repeated call gets the body of the first one.
    pub async fn sign(
        &self,
        payload: Payload,
        reserved: Option<Sequence>,
    ) -> Result<Signed, Error> {
        if let Some(signed) = change::signed_before(&self.account, &self.poster, &payload)? {
            return Ok(signed);
        }
        self.funds.check(&payload).await?;
        let order = Order { sequence: reserved.map(|it| it.0), ..Order::new(payload.clone()) };
        if let Some(signed) = self.account.order(&self.poster, order).await? {
            return Ok(signed);
        }
        let now = machine_time();
        let expires = now.max(self.ledger.time) + LIFETIME;
        let sealed = self.poster.seal_draft(|builder, sequence| {
            Ok(builder.payload(sequence, payload.clone())?.time(now).expires(expires))
        });
        Ok(sealed.await?.into())
    }

    /// Posts a body of [`Self::sign`] and waits until it took effect.
    pub async fn send(&mut self, signed: &Signed) -> Result<Applied, Error> {
        let applied = change::apply(&mut self.account, &self.poster, signed.clone()).await?;
        if applied.sequence.registers() {
            // The poster would attach the registration again before its next body, which is no
            // reason to fail after the change took effect.
            let poster = self.account.poster(self.ledger.node.clone(), Attach::Here).await;
            if let Ok(poster) = poster {
                self.poster = poster;
            }
        }
        Ok(applied)
    }
}
