//! `weft device presence`: checks that the device in front of a person belongs to its label.
//!
//! The person presses the button of that device. A device with a copied label lacks the key, and
//! the original is not in pairing mode.

use serde_json::json;
use weft_client::{
    host::codes,
    pairing::{Nonce, PairingTopic, PresenceProof},
};
use weft_core::{address::Address, digest::KeyId, keys::HostVerifier};
use weft_gateway::device::DeviceName;
use weft_sdk::devices::{Ledger, registry::RegistryAccess};

use super::pairing::{PairingArgs, invalid_answer};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Address on the label, or name of a claimed device
    device: String,
    /// Name of the device at the gateway [default: its name in claimed.toml]
    #[arg(long)]
    name: Option<DeviceName>,
    #[command(flatten)]
    pairing: PairingArgs,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn run(
    registry: &RegistryAccess,
    args: Args,
    output: Output,
) -> Result<(), Failure> {
    let ledger = args.signer.manager(registry)?.ledger().await?;
    let device = ledger.account(&args.device).await?;
    let address = device.text(ledger.kind);
    let name = args.name.as_ref().or_else(|| ledger.names.name(&address)).ok_or_else(|| {
        Failure::usage(format!("{address} has no name in claimed.toml"))
            .next("pass the name of the device at the gateway with --name")
    })?;
    let mut nonce = Nonce::default();
    getrandom::fill(&mut nonce).map_err(Failure::failed)?;
    let topic = PairingTopic::Presence;
    let proof: PresenceProof =
        args.pairing.ask(registry, name, topic, &nonce, &args.signer, output).await?;
    proof.verify(&nonce, &HostVerifier).map_err(invalid_answer)?;
    if proof.device != device || !is_current(&ledger, &device, proof.key.id()).await? {
        let cause = format!("{name} does not have the key of {address}; the label may be a copy");
        return Err(invalid_answer(cause));
    }
    let value = json!({ "device": address, "name": name, "present": true });
    output.show(&value, || format!("present    {name} ({address}) signed in pairing mode"))
}

/// Whether `key` signs for the account, or will do so once its device is enabled.
async fn is_current(ledger: &Ledger, account: &Address, key: KeyId) -> Result<bool, Failure> {
    let address = account.text(ledger.kind);
    match ledger.node.device(&address).await {
        Ok(device) => return Ok(device.key == Some(key)),
        Err(error) if error.has_code(codes::NOT_FOUND) => {}
        Err(error) => return Err(error.into()),
    }
    let stored = ledger.node.account(&address).await?.ledger;
    Ok(if stored.exists { stored.key == key.to_string() } else { account.first_key() == key })
}
