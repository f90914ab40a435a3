//! `weft device replace`: new hardware continues under the name of a device.
//!
//! Invariant: the device is enabled only after token and key of the old hardware have ended.

use std::path::{Path, PathBuf};

use weft_client::host::codes;
use weft_core::{
    device::{Device, DeviceState},
    tx::DeviceOperation,
};
use weft_gateway::device::{Claim, DeviceName, Registry};
use weft_sdk::{
    account::Account,
    devices::{Ledger, Session, names::DeviceNames},
    session::Applied,
};

use super::{
    entry::{change, not_listed, replace_token, show_token},
    name::require_owner,
    owner::{next_key, set_key, update},
    plain::single_use_key,
};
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

pub(super) async fn run(registry: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let (name, names) = (&args.name, DeviceNames::load(registry)?);
    let (claim, is_listed) =
        (names.claims().get(name), Registry::load(registry)?.devices.contains_key(name));
    if !is_listed && args.to.is_none() {
        let next = "select its registry with --devices, or the key of the new hardware with --to";
        return Err(not_listed(registry, name).next(next));
    }
    let key_change = KeyChange::prepare(registry, &args, claim, output).await?;
    let token = is_listed.then(|| replace_token(registry, name)).transpose()?;
    match key_change {
        Some(mut key_change) => {
            let applied = key_change.apply().await.map_err(|failure| {
                failure.next("repeat the command; a device token of the old hardware has ended")
            })?;
            if token.is_none() || !output.is_json() {
                output.changed_device(
                    &applied,
                    "replaced",
                    &key_change.session.ledger,
                    &key_change.device,
                )?;
            }
        }
        None if claim.is_some() => {
            DeviceNames::remove(registry, name)?;
            output.note(&format!("the old {name} was sold or retired; the new one is not claimed"));
        }
        None => {}
    }
    let Some(token) = token else { return Ok(()) };
    change(registry, name, |device| device.enabled = true)?;
    show_token(registry, name, &token, None, output)
}

/// The part of a replacement on the ledger.
struct KeyChange {
    session: Session,
    device: Device,
    /// The key of the new hardware; `None` for a plain sensor.
    next: Option<Account>,
}

impl KeyChange {
    /// Checks the change. `None` if the name stands for no device of the ledger any more.
    async fn prepare(
        registry: &Path,
        args: &Args,
        claim: Option<&Claim>,
        output: Output,
    ) -> Result<Option<Self>, Failure> {
        if claim.is_none() && args.to.is_none() {
            return Ok(None);
        }
        let ledger = args.signer.read(Some(registry), output).await?;
        if let Some(claim) = claim
            && args.to.is_none()
            && has_ended(claim, &ledger).await?
        {
            return Ok(None);
        }
        let device = ledger.device(args.name.as_str()).await?;
        let session = args.signer.sign_at(ledger).await?;
        require_owner(&session, &device)?;
        let next = match &args.to {
            Some(file) => Some(next_key(&session, &device, file).await?),
            None => require_plain(&args.name, &device, &session.ledger).await.map(|()| None)?,
        };
        Ok(Some(Self { session, device, next }))
    }

    /// A plain sensor gets a new key too, so that its history shows the replacement.
    async fn apply(&mut self) -> Result<Applied, Failure> {
        let Self { session, device, next } = self;
        let applied = match next {
            Some(next) => set_key(session, device, None, next.key()).await?,
            None => set_key(session, device, None, &single_use_key()?).await?,
        };
        if device.state == DeviceState::Enabled || device.needs_new_key() {
            return Ok(applied);
        }
        Ok(session.apply(update(device, None, DeviceOperation::Enable)).await?)
    }
}

async fn has_ended(claim: &Claim, ledger: &Ledger) -> Result<bool, Failure> {
    match ledger.node.device(&claim.address).await {
        Err(error) if error.has_code(codes::RETIRED) => Ok(true),
        device => Ok(device?.generation > claim.generation),
    }
}

/// Refuses to discard the key of a device that may need one.
async fn require_plain(name: &DeviceName, device: &Device, ledger: &Ledger) -> Result<(), Failure> {
    let published = ledger.node.name_of(&device.id.text(ledger.kind)).await?;
    if device.key.is_none() || published.is_some_and(|published| published.signer != device.id) {
        return Ok(());
    }
    Err(Failure::usage(format!("{name} was claimed with a key of its own"))
        .next("pass the key file of the new hardware with --to; a missing file is created"))
}
