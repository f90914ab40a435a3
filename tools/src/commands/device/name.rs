//! `weft device name`: publishes the name of a claimed device, with the account that signs for it.

use serde_json::json;
use weft_gateway::device::DeviceName;
use weft_sdk::{NamedDevice, devices::registry::RegistryAccess, files::labels::labelled};

use crate::{devices::SignerArgs, failure::Failure, output::Output};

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
    pub(super) signed_by: Option<String>,
}

pub(super) async fn run(
    registry: &RegistryAccess,
    args: Args,
    output: Output,
) -> Result<(), Failure> {
    let signed_by = args.signed_by.signed_by.as_deref();
    let NamedDevice { name, address, signer, .. } =
        args.signer.manager(registry)?.name(&args.device, args.name, signed_by).await?;
    let value = json!({ "device": address, "name": name, "signer": signer });
    let signer = if signer == address { format!("{name} ({address})") } else { labelled(&signer) };
    output.show(&value, || format!("named      {name} ({address})\nsigned by  {signer}"))
}
