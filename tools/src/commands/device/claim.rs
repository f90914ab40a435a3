//! `weft device claim`: makes an account the first owner of a device.
//!
//! The consent of the device comes from its key file, or from the device through its gateway.

use std::path::PathBuf;

use serde_json::json;
use weft_client::pairing::{ClaimRequest, PairingTopic};
use weft_core::{
    address::Address,
    codec::Encode as _,
    keys::{HostVerifier, Verify as _},
    tx::{DeviceClaim, Payload},
};
use weft_gateway::device::{Claim, DeviceName};
use weft_sdk::{
    NamedDevice,
    account::address_of,
    devices::{Ledger, manage::parse_name, registry::RegistryAccess},
    key_source,
};

use super::{
    name::SignedBy,
    pairing::{PairingArgs, invalid_answer},
};
use crate::{
    devices::{SignerArgs, address_list::find_proof},
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
#[command(mut_arg("signed_by", |argument| argument.requires("plain")))]
pub(super) struct Args {
    /// Name of a device of the gateway. Without --plain, the device signs its consent in pairing
    /// mode. With --name: the address on its label, which the answer must match
    #[arg(required_unless_present = "device_key", conflicts_with = "device_key")]
    device: Option<String>,
    /// The device is a plain MQTT, HTTP or CoAP sensor without a key; also publishes its name
    #[arg(long, conflicts_with_all = ["device_key", "name", "proof"])]
    plain: bool,
    #[command(flatten)]
    signed_by: SignedBy,
    /// Key file of the device, which signs its consent. If others had the file, replace the key
    /// with `weft device key`
    #[arg(long, value_name = "FILE")]
    device_key: Option<PathBuf>,
    /// Name of the device on this machine; stored in claimed.toml beside the registry
    #[arg(long)]
    name: Option<DeviceName>,
    /// File of `weft device batch`, or its line for this device: proves manufacturer and model
    #[arg(long, value_name = "FILE")]
    proof: Option<PathBuf>,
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
    if args.plain {
        return args.claim_plain(registry, output).await;
    }
    let mut session = args.signer.manager(registry)?.session().await?;
    let genesis = session.poster.genesis();
    let owner = session.account.address();
    // The session locks the account, so the next body has this sequence.
    let sequence = session.poster.next_sequence().await;
    let (mut claim, name) = match &args.device_key {
        Some(file) => {
            let key = key_source::open(file)?;
            let device = address_of(Some(file))?;
            let claim = DeviceClaim::new(&genesis, &owner, sequence, device, &*key);
            (claim.map_err(Failure::failed)?, args.name.clone())
        }
        None => {
            let request = ClaimRequest { genesis, owner, sequence };
            let (claim, name) = args.pair(registry, &session.ledger, request, output).await?;
            (claim, Some(name))
        }
    };
    if claim.device == owner {
        return Err(Failure::usage("an account cannot claim itself")
            .next("pass the key of the device with --device-key, and your own with --key"));
    }
    let address = claim.device.text(session.ledger.kind);
    if let Some(file) = &args.proof {
        claim.batch = Some(find_proof(file, &address)?);
    }
    name.iter().try_for_each(|name| session.ledger.names.check_free(name, &address))?;
    let applied = session.apply(Payload::DeviceClaim(Box::new(claim))).await?;
    output.applied(&applied, "claimed", &address, &[("device", address.clone())])?;
    let Some(name) = name else { return Ok(()) };
    let generation = session.ledger.node.device(&address).await.map_or(1, |one| one.generation);
    registry.link(&name, Claim::new(address, generation), &session.ledger.names).await?;
    output.note(&format!("`weft device name {name}` publishes the name for other machines"));
    Ok(())
}

impl Args {
    async fn claim_plain(&self, registry: &RegistryAccess, output: Output) -> Result<(), Failure> {
        let name = parse_name(self.device.as_deref().unwrap_or_default())?;
        let signed_by = self.signed_by.signed_by.as_deref();
        let NamedDevice { address, signer, .. } =
            self.signer.manager(registry)?.claim(&name, signed_by).await?;
        let value = json!({ "device": address, "name": name, "signer": signer });
        output.show(&value, || format!("claimed    {name} ({address})\nsigned by  {signer}"))
    }

    /// Returns the verified consent of a device of the gateway, and the name of the device.
    async fn pair(
        &self,
        registry: &RegistryAccess,
        ledger: &Ledger,
        request: ClaimRequest,
        output: Output,
    ) -> Result<(DeviceClaim, DeviceName), Failure> {
        let (name, label) = self.name_and_label(ledger)?;
        ledger.notes.note(&format!(
            "a plain MQTT sensor cannot pair: end this, and run `weft device claim {name} --plain`"
        ));
        let encoded = request.to_bytes();
        let claim: DeviceClaim = self
            .pairing
            .ask(registry, &name, PairingTopic::Claim, &encoded, &self.signer, output)
            .await?;
        let ClaimRequest { genesis, owner, sequence } = request;
        let message = DeviceClaim::message(&genesis, &owner, sequence, &claim.device);
        HostVerifier.verify(&claim.key, &message, &claim.signature).map_err(invalid_answer)?;
        if label.is_some_and(|label| label != claim.device) {
            let address = claim.device.text(ledger.kind);
            return Err(invalid_answer(format!(
                "{name} is {address}, not the device of the label"
            )));
        }
        Ok((claim, name))
    }

    fn name_and_label(&self, ledger: &Ledger) -> Result<(DeviceName, Option<Address>), Failure> {
        let device = self.device.as_deref().unwrap_or_default();
        if let Some(name) = &self.name {
            return Ok((name.clone(), Some(ledger.address(device)?)));
        }
        let name = device.parse().map_err(|error| {
            Failure::usage(error).next("with an address, pass the name at the gateway with --name")
        })?;
        Ok((name, None))
    }
}
