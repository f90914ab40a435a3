//! `weft device name`: publishes the name of a claimed device, with the account that signs for it.
//!
//! Invariant: a device has one published name, and the published names of an owner differ.

use std::path::Path;

use serde_json::json;
use weft_client::host::names::PublishedName;
use weft_core::{
    address::Address,
    device::{AccountRef, Device},
    tx::{GrantIssuance, GrantUpdate, Payload},
};
use weft_gateway::device::{Claim, DeviceName, Registry};
use weft_sdk::devices::{
    Ledger, Session,
    names::{DeviceNames, gateway_account},
};

use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name or address of the device
    device: String,
    /// The name, as at the gateway of the device [default: its present name]
    name: Option<DeviceName>,
    #[command(flatten)]
    signed_by: SignedBy,
    #[command(flatten)]
    signer: SignerArgs,
}

/// Argument that selects the signer of readings.
#[derive(Debug, Default, clap::Args)]
pub(super) struct SignedBy {
    /// Address or label of the account that signs the readings [default: the gateway of the
    /// registry, unless the device signs by itself]
    #[arg(long, value_name = "ADDRESS")]
    signed_by: Option<String>,
}

/// A name to publish.
pub(super) struct Naming<'a> {
    pub(super) name: &'a DeviceName,
    pub(super) device: AccountRef,
    pub(super) signer: Address,
}

pub(super) async fn run(registry: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let mut session = args.signer.open(Some(registry), output).await?;
    let (ledger, resolver) = (&session.ledger, session.ledger.resolver());
    let device = ledger.device(&args.device).await?;
    require_owner(&session, &device)?;
    let (address, known) = (device.id.text(ledger.kind), resolver.sensor_at(&device.id).await?);
    let name = args.name.or_else(|| Some(known.as_ref()?.name.clone())).ok_or_else(|| {
        Failure::usage(format!("{address} has no name")).next("write the name after the address")
    })?;
    ledger.names.check_free(&name, &address)?;
    let is_listed = Registry::load(registry)?.devices.contains_key(&name);
    let signer = if args.signed_by.signed_by.is_some() {
        args.signed_by.account(registry, ledger).await?
    } else if !is_listed {
        known.and_then(|known| known.gateway).unwrap_or(device.id)
    } else if resolver.has_posted(&device.id, &name).await? {
        device.id
    } else {
        args.signed_by.account(registry, ledger).await?
    };
    let naming = Naming { name: &name, device: device.reference(), signer };
    naming.check(&session).await?;
    naming.publish(registry, &mut session, output).await?;
    let ledger = &session.ledger;
    let value = json!({ "device": address, "name": name, "signer": signer.text(ledger.kind) });
    output.show(&value, || {
        format!("named      {name} ({address})\nsigned by  {}", ledger.named(&signer))
    })
}

/// Fails unless the account of `session` owns `device`.
pub(super) fn require_owner(session: &Session, device: &Device) -> Result<(), Failure> {
    if device.owner == session.account.address() {
        return Ok(());
    }
    let [device, owner] = [device.id, device.owner].map(|one| session.ledger.named(&one));
    Err(Failure::new(Exit::Refused, format!("{device} belongs to {owner}"))
        .next("select the key of the owner with --key"))
}

/// Ends statements about a name, which returns their bonds.
pub(super) async fn withdraw(
    session: &mut Session,
    names: &[PublishedName],
) -> Result<(), Failure> {
    for part in names.chunks(GrantUpdate::GRANTS_MAX) {
        let mut grants = Vec::from_iter(part.iter().map(|name| name.grant));
        grants.sort_unstable();
        session.apply(Payload::GrantUpdate(GrantUpdate::Revoke(grants))).await?;
    }
    Ok(())
}

impl SignedBy {
    /// The account of the argument, or else that of the gateway of `registry`.
    pub(super) async fn account(
        &self,
        registry: &Path,
        ledger: &Ledger,
    ) -> Result<Address, Failure> {
        if let Some(text) = &self.signed_by {
            return Ok(ledger.account(text).await?);
        }
        gateway_account(registry).ok_or_else(|| {
            Failure::usage(format!("the gateway of {} is unknown", registry.display())).next(
                "run this in the folder where `weft dev` runs, or select the registry of a started \
                 gateway with --devices, or pass the address of the gateway with --signed-by",
            )
        })
    }
}

impl Naming<'_> {
    pub(super) fn payload(&self) -> Payload {
        let rights = PublishedName::rights(self.name.as_str(), self.device, self.signer);
        let rights = rights.expect("each device name fits into a scope");
        Payload::GrantIssuance(Box::new(GrantIssuance::New { rights, expiry: None }))
    }

    /// Refuses a name that the owner has published for another device.
    pub(super) async fn check(
        &self,
        Session { ledger, account, .. }: &Session,
    ) -> Result<(), Failure> {
        let names = ledger.node.names_by(&account.address().text(ledger.kind)).await?;
        let is_other =
            |one: &&PublishedName| one.name == self.name.as_str() && one.device != self.device;
        let Some(other) = names.iter().find(is_other) else { return Ok(()) };
        let (name, other) = (self.name, other.device.address.text(ledger.kind));
        Err(Failure::usage(format!("{name} is the name of your device {other}")).next(format!(
            "select another name, or link that device here: weft device name {name}"
        )))
    }

    /// Stores the name beside `registry`, and publishes it in place of an earlier name.
    pub(super) async fn publish(
        &self,
        registry: &Path,
        session: &mut Session,
        output: Output,
    ) -> Result<(), Failure> {
        let address = self.device.address.text(session.ledger.kind);
        let claim = Claim::new(address.clone(), self.device.generation);
        DeviceNames::add(registry, self.name.clone(), claim, output.notes())?;
        // Earlier Grants of the same name stay: they give its age, and the earlier signers.
        let grants = session.ledger.node.name_grants(&address).await?.into_iter();
        let (kept, renamed): (Vec<_>, _) = grants.partition(|old| old.name == self.name.as_str());
        withdraw(session, &renamed).await?;
        if kept.first().is_some_and(|newest| newest.signer == self.signer) {
            return Ok(());
        }
        Ok(session.apply(self.payload()).await.map(drop)?)
    }
}
