//! Keys of a site: the site signs for its logged-in owner, so no secret leaves the site.

use std::path::Path;

use data_encoding::HEXLOWER;
use weft_core::{codec::Decode as _, keys::PublicKey};
use weft_keys::{BackendError, Fault, Key};
use weft_registry::parse_address;

use super::{
    SiteClient,
    api::{HexBytes, SiteKey},
};
use crate::{Error, ErrorKind, Settings};

/// URI of the key of the owner's account.
pub const OWNER_KEY: &str = "site:owner";

/// URI of the key of the site's node, which is the first governor of a new network.
pub const NODE_KEY: &str = "site:node";

/// Opens a key of the context's site; `None` if `uri` names no such key. Blocks.
pub(crate) fn open(uri: &Path) -> Option<Result<Key, Error>> {
    let uri = [OWNER_KEY, NODE_KEY].into_iter().find(|known| uri == Path::new(known))?;
    Some(open_named(uri.trim_start_matches("site:")))
}

/// Fails with the cause for which the context's site signs no change of its owner now.
pub(crate) async fn require_signing() -> Result<(), Error> {
    let site = SiteClient::of(&Settings::default()).ok_or_else(super::finder::missing)?;
    let key: SiteKey = site.get(&["keys", "owner"]).await?;
    key.refusal.map_or(Ok(()), |problem| Err(problem.into()))
}

fn open_named(name: &'static str) -> Result<Key, Error> {
    let found: SiteKey = SiteClient::blocking(async |site| site.get(&["keys", name]).await)?;
    let key = HEXLOWER.decode(found.key.as_bytes()).map_err(Error::failed)?;
    let key = PublicKey::from_bytes(&key).map_err(Error::failed)?;
    let account = parse_address(&found.account).map_err(Error::failed)?;
    Ok(Key::remote(key, account, move |message| sign(name, message).map_err(|it| fault(&it))))
}

fn sign(name: &str, message: &[u8]) -> Result<Vec<u8>, Error> {
    let message = HexBytes { bytes: HEXLOWER.encode(message) };
    let path = ["keys", name, "signatures"];
    let signed: HexBytes = SiteClient::blocking(async |site| site.post(&path, &message).await)?;
    HEXLOWER.decode(signed.bytes.as_bytes()).map_err(Error::failed)
}

fn fault(error: &Error) -> BackendError {
    let is_away = error.kind() == ErrorKind::Unreachable;
    let fault = if is_away { Fault::Unavailable } else { Fault::Refused };
    BackendError::new(fault, error.cause(), error.next_step().unwrap_or("check the site"))
}
