//! `weft device on`, `off`, `name`, `replace` and `retire`: changes at the gateway and the ledger.

use std::path::PathBuf;

use serde_json::json;
use weft_core::device::DisableReason;
use weft_registry::DeviceName;
use weft_sdk::{Error, NamedDevice};
use weft_text::{ids::ShortId, labels::labelled};

use super::{entry::show_token, gateway_location, parse_name};
use crate::{
    devices::{ManageArgs, SignerArgs},
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct SwitchArgs {
    /// Name of the device; for a claimed device also its address, or OWNER/NAME
    pub(super) name: String,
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
    gateway: &ManageArgs,
    args: SwitchArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.signer.managing(gateway, output)?;
    let devices = client.internal();
    if let Some(token) = devices.restore_device(&args.name, args.grant.as_ref()).await? {
        show_token(&client, &gateway_location(&client)?, &token, output).await?;
        output.note("the removal ended the old token: enter the new one in the sensor");
        return Ok(());
    }
    let changed = devices.enable_device(&args.name, args.grant.as_ref()).await?;
    changed.map_or(Ok(()), |changed| output.changed_device(&changed, "enabled"))
}

pub(super) async fn off(
    gateway: &ManageArgs,
    args: SwitchArgs,
    reason: Option<Reason>,
    output: Output,
) -> Result<(), Failure> {
    let reason = match reason {
        None => DisableReason::Unspecified,
        Some(Reason::Maintenance) => DisableReason::Maintenance,
        Some(Reason::Stolen) => DisableReason::Stolen,
        Some(Reason::Compromised) => DisableReason::Compromised,
    };
    let client = args.signer.managing(gateway, output)?;
    let changed = client.internal().disable_device(&args.name, reason, args.grant.as_ref()).await?;
    changed.map_or(Ok(()), |changed| output.changed_device(&changed, "disabled"))
}

#[derive(Debug, clap::Args)]
pub(super) struct NameArgs {
    /// Name or address of the device
    pub(super) device: String,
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
    pub(super) signed_by: Option<String>,
}

pub(super) async fn name(
    gateway: &ManageArgs,
    args: NameArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.signer.managing(gateway, output)?;
    let signed_by = args.signed_by.signed_by.as_deref();
    let NamedDevice { name, address, signer, .. } =
        client.internal().name_device(&args.device, args.name, signed_by).await?;
    let value = json!({ "device": address, "name": name, "signer": signer });
    let signer = if signer == address { format!("{name} ({address})") } else { labelled(&signer) };
    output.show(&value, || format!("named      {name} ({address})\nsigned by  {signer}"))
}

#[derive(Debug, clap::Args)]
pub(super) struct ReplaceArgs {
    /// Name of the device
    pub(super) name: String,
    /// For a claimed device that signs by itself: the key file of the new hardware, as in `weft
    /// device key`
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn replace(
    gateway: &ManageArgs,
    args: ReplaceArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.signer.managing(gateway, output)?;
    let location = gateway_location(&client)?;
    let name = parse_name(&args.name)?;
    let replaced = client.internal().replace_device(&name, args.to.as_deref()).await?;
    if let Some(changed) = replaced.key_change
        && (replaced.token.is_none() || !output.is_json())
    {
        output.changed_device(&changed, "replaced")?;
    }
    let Some(token) = replaced.token else { return Ok(()) };
    show_token(&client, &location, &token, output).await
}

#[derive(Debug, clap::Args)]
pub(super) struct RetireArgs {
    /// Name or address of the device
    pub(super) device: String,
    /// Do not ask for a confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn retire(
    gateway: &ManageArgs,
    args: RetireArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.signer.managing(gateway, output)?;
    let client = client.with_consent(if args.yes { agree } else { confirm });
    output.changed_device(&client.internal().retire_device(&args.device).await?, "retired")
}

/// The consent of `--yes`.
pub(super) const fn agree(_: &str) -> Result<(), Error> {
    Ok(())
}

pub(super) fn confirm(question: &str) -> Result<(), Error> {
    if Output::selected().confirm(question) {
        return Ok(());
    }
    Err(Error::usage("not confirmed").next("answer with y, or add --yes"))
}
