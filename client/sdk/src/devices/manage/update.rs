//! Updates of a Device on the ledger: their payload, and the change of its key.
//!
//! Invariant: the file that links a new key to its device is on disk before the key is sent.

use std::path::Path;

use weft_core::{
    device::Device,
    digest::BodyId,
    keys::{HostKey, Scheme, Sign},
    tx::{DeviceOperation, DeviceUpdate, KeyRotate, Payload},
};
use weft_keys::Seed;
use weft_text::files::is_taken;

use crate::{
    Error,
    account::Account,
    devices::Session,
    key_source,
    session::{Applied, key_check::OwnAccount},
};

pub fn update(device: &Device, grant: Option<BodyId>, operation: DeviceOperation) -> Payload {
    Payload::DeviceUpdate(Box::new(DeviceUpdate { device: device.id, grant, operation }))
}

/// Makes `key` the key of `device`.
pub async fn set_key(
    session: &mut Session,
    device: &Device,
    grant: Option<BodyId>,
    key: &dyn Sign,
) -> Result<Applied, Error> {
    let network = session.poster.network();
    let issuer = session.account.address();
    let sealed = session.seal(|sequence| {
        let key = KeyRotate::new(network, &issuer, sequence, key)?;
        Ok(update(device, grant, DeviceOperation::SetKey(key)))
    });
    let sealed = sealed.await?;
    session.send(&sealed).await
}

/// Opens or creates the key file `file`, and links it to `device`.
pub async fn next_key(session: &Session, device: &Device, file: &Path) -> Result<Account, Error> {
    let Session { ledger, account, .. } = session;
    if file.extension().is_some_and(|ending| ending == "seed") && !is_taken(file) {
        Seed::create_raw(file)?;
    }
    key_source::create_missing_file(file)?;
    let next = Account::with_next_key(device.id, file, ledger.notes)?;
    let id = next.key().public_key().id();
    let is_current = Some(id) == device.key;
    // Only an earlier change can have set a key other than the first one.
    let is_repeat = is_current && id != device.id.first_key() && !device.needs_new_key();
    // A buyer must not keep the key that the seller knows.
    let is_repeat = is_repeat && device.open_sale(ledger.time).is_none();
    if id == account.key().public_key().id() || (is_current && !is_repeat) {
        let cause =
            format!("{} holds your own key, or the current one of the device", file.display());
        return Err(Error::usage(cause).next("keep that file, and name a new one"));
    }
    match OwnAccount::find(&next, &ledger.node, ledger.kind).await? {
        _ if is_repeat => {
            ledger.notes.note(&format!("note: the key in {} is in force already", file.display()));
        }
        Some(own) if own.has_posted => return Err(own.refusal()),
        Some(own) => ledger.notes.note(&own.note()),
        None => {}
    }
    next.keep_address(file, ledger.kind)?;
    Ok(next)
}

/// A key for one signature.
pub fn single_use_key() -> Result<HostKey, Error> {
    Ok(Seed::generate(Scheme::MlDsa44)?.key()?)
}
