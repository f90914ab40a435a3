//! Plain sensors: claims a device that has only a device token, and whose gateway signs.
//!
//! Invariant: the key of such a device signs its consent and is never stored. So nobody can post as
//! the device until its owner sets another key.

use std::path::Path;

use weft_core::{
    address::Address,
    device::AccountRef,
    keys::{HostKey, Scheme, Sign as _},
    tx::{DeviceClaim, Payload},
};
use weft_gateway::device::DeviceName;
use weft_keys::Seed;
use weft_sdk::devices::Session;

use super::name::{Naming, require_owner};
use crate::{failure::Failure, output::Output};

/// A key for one signature.
pub(super) fn single_use_key() -> Result<HostKey, Failure> {
    Ok(Seed::generate(Scheme::MlDsa44)?.key()?)
}

/// Claims the device `name` of `gateway`, publishes its name, and returns its address. A second
/// call completes an interrupted one.
pub(super) async fn claim(
    registry: &Path,
    name: &DeviceName,
    gateway: Address,
    session: &mut Session,
    output: Output,
) -> Result<String, Failure> {
    let device = match session.ledger.names.address(name.as_str()) {
        Some(address) => {
            let replace = |failure: Failure| {
                failure.next("check --key; `weft device replace` frees a sold or retired name")
            };
            let device =
                session.ledger.device(address).await.map_err(|error| replace(error.into()))?;
            require_owner(session, &device).map_err(replace)?;
            Naming { name, device: device.reference(), signer: gateway }.check(session).await?;
            device.reference()
        }
        None => create(name, gateway, session).await?,
    };
    let address = device.address.text(session.ledger.kind);
    Naming { name, device, signer: gateway }.publish(registry, session, output).await.map_err(
        |failure| {
            failure
                .during("claimed, but not named")
                .next(format!("weft device name {address} {name}"))
        },
    )?;
    Ok(address)
}

async fn create(
    name: &DeviceName,
    gateway: Address,
    session: &mut Session,
) -> Result<AccountRef, Failure> {
    let (key, genesis, owner) =
        (single_use_key()?, session.poster.genesis(), session.account.address());
    let device = AccountRef { address: Address::of(key.public_key().id()), generation: 1 };
    let naming = Naming { name, device, signer: gateway };
    naming.check(session).await?;
    // The session locks the account, so the next body has this sequence.
    let sequence = session.poster.next_sequence().await;
    let claim = DeviceClaim::new(&genesis, &owner, sequence, device.address, &key);
    let claim = Payload::DeviceClaim(Box::new(claim.map_err(Failure::failed)?));
    session.announce(&[claim.clone(), naming.payload()]).await?;
    session.apply(claim).await?;
    Ok(device)
}
