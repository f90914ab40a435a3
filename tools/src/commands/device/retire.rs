//! `weft device retire`: ends a device, unless money or other devices depend on it.

use weft_sdk::devices::registry::RegistryAccess;

use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name or address of the device
    device: String,
    /// Do not ask for a confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn run(
    registry: &RegistryAccess,
    args: Args,
    output: Output,
) -> Result<(), Failure> {
    let retirement = args.signer.manager(registry)?.check_retirement(&args.device).await?;
    let question = format!(
        "retire {} for good? Its owner gets its balance of {} and its bond of {}",
        retirement.named, retirement.balance, retirement.device.bond
    );
    if !args.yes && !output.confirm(&question) {
        return Err(Failure::usage("not confirmed").next("answer with y, or add --yes"));
    }
    output.changed_device(&retirement.apply().await?, "retired")
}
