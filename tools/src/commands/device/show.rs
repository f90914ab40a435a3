//! `weft device show`: the state of claimed devices.

use std::path::{Path, PathBuf};

use serde_json::json;
use weft_client::host::{machine_time, names::PublishedName};
use weft_core::{
    address::Address,
    device::Device,
    epoch::PROTOCOL_BUNDLES,
    keys::HostVerifier,
    object::{Object, ObjectKey},
};
use weft_sdk::{
    devices::{Ledger, PAGE, await_proof, registry::RegistryAccess, try_for_each},
    files::committee_file,
    text::minute,
};

use crate::{
    devices::{SignerArgs, view},
    failure::{Exit, Failure},
    output::Output,
    time::span,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name or address of the device, or OWNER/NAME [default: list the devices of your account]
    device: Option<String>,
    /// Verify the state against this genesis or committee file, instead of trusting the node
    #[arg(long, value_name = "FILE", requires = "device")]
    committee: Option<PathBuf>,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn run(
    registry: &RegistryAccess,
    args: Args,
    output: Output,
) -> Result<(), Failure> {
    let ledger = args.signer.manager(registry)?.ledger().await?;
    match (&args.device, &args.committee) {
        (None, _) => list(&ledger, &args.signer.address()?.text(ledger.kind), output).await,
        (Some(device), Some(file)) => {
            show_proven(&ledger, ledger.account(device).await?, file, output).await
        }
        (Some(device), None) => show(&ledger, &ledger.device(device).await?, output).await,
    }
}

async fn show(ledger: &Ledger, device: &Device, output: Output) -> Result<(), Failure> {
    let mut value = view::device_value(ledger, device, ledger.time);
    let mut lines = vec![view::device_text(ledger, device, ledger.time)];
    let address = device.id.text(ledger.kind);
    if let Some(published) = ledger.node.name_of(&address).await?
        && let Some(fields) = value.as_object_mut()
    {
        let PublishedName { name, signer, .. } = published;
        let account = signer.text(ledger.kind);
        let confirmed = ledger.node.signer_confirmed(&address, &name, &account).await?;
        let is_third_party = ![device.id, device.owner].contains(&signer);
        let state = match confirmed {
            Some(time) => format!(", confirmed {}", minute(time)),
            None if is_third_party && ledger.has_protocol(PROTOCOL_BUNDLES) => {
                ", not confirmed by that account".to_owned()
            }
            None => String::new(),
        };
        lines.push(format!("name       {name}\nsigned by  {}{state}", ledger.named(&signer)));
        fields.insert("name".to_owned(), json!(name));
        fields.insert("signer".to_owned(), json!(account));
        fields.extend(confirmed.map(|at| ("signer_confirmed".to_owned(), json!(at.as_millis()))));
    }
    output.show(&value, || lines.join("\n"))
}

async fn list(ledger: &Ledger, owner: &str, output: Output) -> Result<(), Failure> {
    let mut is_empty = true;
    let fetch =
        async |after: Option<String>| ledger.node.devices(owner, after.as_deref(), PAGE).await;
    try_for_each::<_, _, Failure>(fetch, |device| {
        is_empty = false;
        let line = || format!("{}  {}", ledger.named(&device.id), view::state(&device));
        output.show(&view::device_value(ledger, &device, ledger.time), line)
    })
    .await?;
    if is_empty {
        ledger.notes.note(&format!("{owner} owns no device; see `weft device claim`"));
    }
    Ok(())
}

async fn show_proven(
    ledger: &Ledger,
    address: Address,
    file: &Path,
    output: Output,
) -> Result<(), Failure> {
    let invalid = |cause: String| {
        Failure::new(Exit::NotProven, cause).next("check the committee file, or ask another node")
    };
    let mut trust = committee_file::load(file)?;
    let text = address.text(ledger.kind);
    let proof = await_proof(async || ledger.node.device_proof(&text).await).await?;
    ledger.node.advance_trust(&mut trust).await?;
    let state = proof.verify(&trust.config.committee, trust.network(), &HostVerifier);
    let state = state.map_err(|error| invalid(error.to_string()))?;
    let Some(Object::Device(device)) = state.object(&ObjectKey::device(&address)) else {
        return Err(invalid("the proof does not contain the device".to_owned()));
    };
    let mut value = view::device_value(ledger, device, state.time);
    if let Some(fields) = value.as_object_mut() {
        let proven = json!({ "commit": state.commit.0, "time": state.time.as_millis() });
        fields.insert("proven".to_owned(), proven);
    }
    output.show(&value, || {
        let age = span(machine_time().since(state.time).as_millis());
        let text = view::device_text(ledger, device, state.time);
        let commit = state.commit;
        format!("{text}\nverified   state of commit {commit}, {age} ago")
    })
}
