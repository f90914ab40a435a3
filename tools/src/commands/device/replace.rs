//! `weft device replace`: new hardware continues under the name of a device.

use std::path::PathBuf;

use weft_gateway::device::DeviceName;
use weft_sdk::devices::{manage::Replacement, registry::RegistryAccess};

use super::entry::show_token;
use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the device
    name: DeviceName,
    /// For a claimed device that signs by itself: the key file of the new hardware, as in `weft
    /// device key`
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn run(
    registry: &RegistryAccess,
    args: Args,
    output: Output,
) -> Result<(), Failure> {
    let Replacement { key_change, token } =
        args.signer.manager(registry)?.replace(&args.name, args.to.as_deref()).await?;
    if let Some(changed) = key_change.filter(|_| token.is_none() || !output.is_json()) {
        output.changed_device(&changed, "replaced")?;
    }
    token.map_or(Ok(()), |token| show_token(registry, &token, None, output))
}
