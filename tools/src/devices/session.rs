//! Session: reads devices and Grants at a node, and posts changes of them.
//!
//! Invariant: a change succeeds only if it took effect. Each body expires, so that a body that the
//! ledger refused without using its sequence cannot take effect much later.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use weft_client::host::{Attach, Authorities, NodeClient, Posted, Poster, codes, machine_time};
use weft_core::{
    address::{Address, NetworkKind},
    device::{AccountRef, Device},
    digest::BodyId,
    epoch::PROTOCOL_DEVICES,
    keys::KeyError,
    time::Time,
    tx::{Payload, SealedBody, Transfer},
    units::{Amount, Sequence},
};
use weft_sdk::{
    account::{Account, address_of},
    files::labels,
    network::{UPGRADE_STEP, fetch_started},
};

use super::{
    Resolver,
    names::{DeviceNames, resolve_offline},
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    session::{LIFETIME, Pending, funds::Funds},
    target::Target,
};

/// Arguments that select an account and a node.
#[derive(Debug, clap::Args)]
pub(crate) struct SignerArgs {
    /// Key file of your account [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    pub(crate) key: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// Read access to the devices of a network.
pub(crate) struct Ledger {
    pub(crate) node: NodeClient,
    pub(crate) kind: NetworkKind,
    pub(crate) names: DeviceNames,
    resolver: Resolver,
    /// The protocol version in force.
    protocol: u16,
    /// Ledger time at the start of the command.
    pub(crate) time: Time,
    pub(crate) output: Output,
}

/// An account that changes devices or Grants.
pub(crate) struct Session {
    pub(crate) ledger: Ledger,
    pub(crate) account: Account,
    pub(crate) poster: Poster,
    funds: Funds,
}

/// A change that took effect.
#[derive(Clone)]
pub(crate) struct Applied {
    pub(crate) body: BodyId,
    pub(crate) commit: u64,
    /// Ids and status, for the output as JSON.
    pub(crate) value: Value,
    output: Output,
}

impl SignerArgs {
    /// The address of the account.
    pub(crate) fn address(&self) -> Result<Address, Failure> {
        Ok(address_of(self.key.as_deref())?)
    }

    /// The same node, with the account of `key`.
    pub(crate) fn with_key(&self, key: PathBuf) -> Self {
        Self { key: Some(key), target: self.target.clone() }
    }

    /// The authorities of `--ca`.
    pub(crate) fn authorities(&self) -> Result<Authorities, Failure> {
        self.target.authorities()
    }

    /// Connects to the node. `registry` selects the names of devices.
    pub(crate) async fn read(
        &self,
        registry: Option<&Path>,
        output: Output,
    ) -> Result<Ledger, Failure> {
        self.connect(("devices and grants", PROTOCOL_DEVICES), registry, output).await
    }

    /// Connects to the node of a network with `features`, which exist from protocol `needed` on.
    pub(crate) async fn connect(
        &self,
        (features, needed): (&str, u16),
        registry: Option<&Path>,
        output: Output,
    ) -> Result<Ledger, Failure> {
        let names = registry.map(DeviceNames::load).transpose()?.unwrap_or_default();
        let node = self.target.client()?;
        let network = fetch_started(&node).await?;
        let protocol = network.config.protocol;
        require_protocol(features, needed, protocol)?;
        let (kind, time) = (node.tips().await?.kind, Time::from_millis(network.last_commit.time));
        let resolver = Resolver::new(&node, kind, registry, self.key.as_deref());
        Ok(Ledger { node, kind, names, resolver, protocol, time, output })
    }

    /// Connects to the node, and opens the account.
    pub(crate) async fn open(
        &self,
        registry: Option<&Path>,
        output: Output,
    ) -> Result<Session, Failure> {
        self.sign_at(self.read(registry, output).await?).await
    }

    /// Opens the account at a connected node.
    pub(crate) async fn sign_at(&self, ledger: Ledger) -> Result<Session, Failure> {
        let mut account = Account::open(self.key.as_deref(), ledger.output.notes())?;
        let poster = account.poster(ledger.node.clone(), Attach::Here).await?;
        let funds = Funds::new(&ledger.node, account.address(), ledger.output);
        Ok(Session { ledger, account, poster, funds })
    }
}

impl Ledger {
    /// Checks that `features`, a noun in the plural, exist on the network.
    pub(crate) fn require(&self, features: &str, protocol: u16) -> Result<(), Failure> {
        require_protocol(features, protocol, self.protocol)
    }

    pub(crate) const fn has_protocol(&self, protocol: u16) -> bool {
        self.protocol >= protocol
    }

    /// Parses an address, the name of a claimed device, or a label.
    pub(crate) fn address(&self, text: &str) -> Result<Address, Failure> {
        let resolved = resolve_offline(self.names.address(text).unwrap_or(text))?;
        Address::parse(&resolved, self.kind).map_err(|error| {
            Failure::usage(format!("{text:?} is no name, label or address: {error}"))
                .next("`weft device list` lists your devices, and `weft label` your labels")
        })
    }

    pub(crate) fn resolver(&self) -> Resolver {
        self.resolver.clone()
    }

    /// Like [`Self::address`], and also resolves published names.
    pub(crate) async fn account(&self, text: &str) -> Result<Address, Failure> {
        self.resolver().account(self.names.address(text).unwrap_or(text)).await
    }

    /// An address for people, with its name or label.
    pub(crate) fn named(&self, address: &Address) -> String {
        let text = address.text(self.kind);
        self.names
            .name(&text)
            .map_or_else(|| labels::labelled(&text), |name| format!("{name} ({text})"))
    }

    pub(crate) async fn device(&self, text: &str) -> Result<Device, Failure> {
        Ok(self.node.device(&self.account(text).await?.text(self.kind)).await?)
    }

    /// An account in its current generation.
    pub(crate) async fn account_ref(&self, text: &str) -> Result<AccountRef, Failure> {
        let address = self.account(text).await?;
        let device = self.claimed_device(&address).await?;
        Ok(device.map_or(AccountRef { address, generation: 0 }, |device| device.reference()))
    }

    /// The Device of an account; `None` if no owner has claimed the account.
    pub(crate) async fn claimed_device(
        &self,
        address: &Address,
    ) -> Result<Option<Device>, Failure> {
        match self.node.device(&address.text(self.kind)).await {
            Ok(device) => Ok(Some(device)),
            Err(error) if error.has_code(codes::NOT_FOUND) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

fn require_protocol(features: &str, needed: u16, in_force: u16) -> Result<(), Failure> {
    if in_force >= needed {
        return Ok(());
    }
    let cause = format!("{features} need protocol {needed}, but {in_force} is in force");
    Err(Failure::new(Exit::Refused, cause).next(UPGRADE_STEP))
}

impl Session {
    /// Registers a funded account by a payment to itself, unless it has posted before. The first
    /// body needs 1,024 times the work, so it should be short.
    pub(crate) async fn register(&mut self) -> Result<(), Failure> {
        if !self.poster.next_sequence().await.registers() {
            return Ok(());
        }
        let output = weft_core::tx::Output { to: self.account.address(), amount: Amount(1) };
        let transfer = Transfer::new(vec![output], Default::default()).map_err(Failure::failed)?;
        self.apply(Payload::Transfer(transfer)).await.map(drop)
    }

    /// States and checks the costs of a command with several payloads, or with a question.
    pub(crate) async fn announce(&self, payloads: &[Payload]) -> Result<(), Failure> {
        self.funds.announce(payloads).await
    }

    /// Posts a payload and waits until it took effect.
    pub(crate) async fn apply(&mut self, payload: Payload) -> Result<Applied, Failure> {
        let sealed = self.seal(|_| Ok(payload.clone())).await?;
        self.send(&sealed).await
    }

    /// Signs the payload that `payload` creates for the next sequence, after a check of its costs.
    pub(crate) async fn seal(
        &self,
        payload: impl Fn(Sequence) -> Result<Payload, KeyError>,
    ) -> Result<SealedBody, Failure> {
        let planned = payload(self.poster.next_sequence().await).map_err(Failure::failed)?;
        self.funds.check(&planned).await?;
        let now = machine_time();
        let expires = now.max(self.ledger.time) + LIFETIME;
        let sealed = self.poster.seal_draft(|builder, sequence| {
            Ok(builder.payload(sequence, payload(sequence)?)?.time(now).expires(expires))
        });
        Ok(sealed.await?)
    }

    /// Posts a body of [`Self::seal`] and waits until it took effect.
    pub(crate) async fn send(&mut self, sealed: &SealedBody) -> Result<Applied, Failure> {
        let post = self.poster.send(sealed);
        let mut pending = Pending::post(&mut self.account, &self.poster, post).await?;
        let commit = pending.settle().await?;
        let Pending { posted: Posted { body, sequence, .. }, value, .. } = pending;
        if sequence.registers() {
            // The poster would attach the registration again before its next body.
            self.poster = self.account.poster(self.ledger.node.clone(), Attach::Here).await?;
        }
        Ok(Applied { body, commit, value, output: self.ledger.output })
    }
}

impl Applied {
    /// Prints `verb`, `text` and the commit; or as JSON the transaction with the text `fields`.
    pub(crate) fn show(
        mut self,
        verb: &str,
        text: &str,
        fields: &[(&str, String)],
    ) -> Result<(), Failure> {
        if let Some(all) = self.value.as_object_mut() {
            all.extend(fields.iter().map(|(name, value)| ((*name).to_owned(), json!(value))));
        }
        self.output
            .show(&self.value, || format!("{verb:<10} {text}, final in commit {}", self.commit))
    }
}
