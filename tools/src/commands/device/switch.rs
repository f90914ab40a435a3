//! `weft device on` and `off`: at the gateway of the registry, on the ledger, or at both.

use weft_core::device::DisableReason;
use weft_sdk::{devices::registry::RegistryAccess, ids::ShortId};

use crate::{devices::SignerArgs, failure::Failure, output::Output};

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

pub(super) async fn on(
    registry: &RegistryAccess,
    args: Args,
    output: Output,
) -> Result<(), Failure> {
    let changed = args.signer.manager(registry)?.enable(&args.name, args.grant.as_ref()).await?;
    changed.map_or(Ok(()), |changed| output.changed_device(&changed, "enabled"))
}

pub(super) async fn off(
    registry: &RegistryAccess,
    args: Args,
    reason: Option<Reason>,
    output: Output,
) -> Result<(), Failure> {
    let reason = match reason {
        None => DisableReason::Unspecified,
        Some(Reason::Maintenance) => DisableReason::Maintenance,
        Some(Reason::Stolen) => DisableReason::Stolen,
        Some(Reason::Compromised) => DisableReason::Compromised,
    };
    let manager = args.signer.manager(registry)?;
    let changed = manager.disable(&args.name, reason, args.grant.as_ref()).await?;
    changed.map_or(Ok(()), |changed| output.changed_device(&changed, "disabled"))
}
