//! `weft device on` and `off`: at the gateway of the registry, on the ledger, or at both.
//!
//! Invariant: a device is never enabled at the gateway and disabled on the ledger by a failed
//! command. `off` begins at the gateway, and `on` on the ledger.

use std::path::Path;

use weft_core::{
    device::{Device, DeviceState, DisableReason},
    tx::DeviceOperation,
};
use weft_gateway::device::{DeviceName, Registry};
use weft_sdk::{
    devices::{Session, names::DeviceNames},
    files::labels,
    ids::{IdKind, ShortId},
};

use super::{entry::change, owner::update};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the device; for a claimed device also its address, or OWNER/NAME
    name: String,
    /// For a claimed device of another owner: the grant that allows the change
    #[arg(long, value_name = "ID")]
    grant: Option<ShortId>,
    #[command(flatten)]
    signer: SignerArgs,
}

/// Reason for `weft device off`.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(super) enum Reason {
    Maintenance,
    Stolen,
    Compromised,
}

/// The places at which a device is known.
struct Presence {
    /// The name, unless only the ledger knows the device.
    at_gateway: Option<DeviceName>,
    is_claimed: bool,
}

impl Args {
    async fn apply(
        &self,
        session: &mut Session,
        device: &Device,
        operation: DeviceOperation,
        verb: &str,
        output: Output,
    ) -> Result<(), Failure> {
        let grant =
            ShortId::resolve_some(self.grant.as_ref(), &session.ledger.node, IdKind::Grant).await?;
        let applied = session.apply(update(device, grant, operation)).await?;
        output.changed_device(&applied, verb, &session.ledger, device)
    }
}

impl Presence {
    /// A label never adds the ledger to a device of the registry, which needs no node.
    async fn of(
        Args { name, signer, .. }: &Args,
        registry: &Path,
        output: Output,
    ) -> Result<Self, Failure> {
        let parsed = name.parse::<DeviceName>();
        let devices = Registry::load(registry)?.devices;
        let is_listed = parsed.as_ref().is_ok_and(|name| devices.contains_key(name));
        let is_published = async || {
            let Ok(ledger) = signer.read(Some(registry), output).await else { return false };
            ledger.account(name).await.is_ok()
        };
        let is_claimed = DeviceNames::load(registry)?.address(name).is_some()
            || name.contains('/')
            || (!is_listed
                && (labels::find(name)?.is_some()
                    || (signer.address().is_ok() && is_published().await)));
        let at_gateway = (is_listed || !is_claimed).then_some(parsed).transpose();
        Ok(Self { at_gateway: at_gateway.map_err(Failure::usage)?, is_claimed })
    }

    fn set_at_gateway(&self, enabled: bool, registry: &Path) -> Result<(), Failure> {
        let set = |name| change(registry, name, |device| device.enabled = enabled);
        self.at_gateway.as_ref().map_or(Ok(()), set)
    }
}

pub(super) async fn on(registry: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let (name, presence) = (&args.name, Presence::of(&args, registry, output).await?);
    if presence.is_claimed {
        let mut session = args.signer.open(Some(registry), output).await?;
        let device = session.ledger.device(name).await?;
        if let DeviceState::Disabled(reason) = device.state
            && device.needs_new_key()
        {
            let cause = format!("cannot enable {name}: {reason}, and the key was not replaced");
            let next =
                format!("run `weft device replace {name}`, or `weft device key {name} --to FILE`");
            return Err(Failure::new(Exit::Refused, cause).next(next));
        }
        args.apply(&mut session, &device, DeviceOperation::Enable, "enabled", output).await?;
    }
    presence.set_at_gateway(true, registry)
}

pub(super) async fn off(
    registry: &Path,
    args: Args,
    reason: Option<Reason>,
    output: Output,
) -> Result<(), Failure> {
    let presence = Presence::of(&args, registry, output).await?;
    presence.set_at_gateway(false, registry)?;
    if !presence.is_claimed {
        output.note("disabled at this gateway only: the device is not in claimed.toml");
        return Ok(());
    }
    let disabled = disable(registry, &args, reason, output).await;
    disabled.map_err(|failure| match presence.at_gateway {
        Some(_) => failure.during("disabled at this gateway, but not on the ledger"),
        None => failure,
    })
}

async fn disable(
    registry: &Path,
    args: &Args,
    reason: Option<Reason>,
    output: Output,
) -> Result<(), Failure> {
    let operation = DeviceOperation::Disable(match reason {
        None => DisableReason::Unspecified,
        Some(Reason::Maintenance) => DisableReason::Maintenance,
        Some(Reason::Stolen) => DisableReason::Stolen,
        Some(Reason::Compromised) => DisableReason::Compromised,
    });
    let mut session = args.signer.open(Some(registry), output).await?;
    let device = session.ledger.device(&args.name).await?;
    args.apply(&mut session, &device, operation, "disabled", output).await
}
