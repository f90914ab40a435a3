//! Keys of a site: the site signs for its logged-in owner, so no secret leaves the site.

use std::{path::Path, sync::Arc};

use data_encoding::HEXLOWER;
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::GenesisId,
    keys::PublicKey,
};
use weft_keys::{BackendError, Fault, Key};
use weft_registry::parse_address;
use weft_site_api::{
    SiteClient,
    api::{HexBytes, SiteKey},
    changes::{Delivered, Delivery, Order, Record, Reservation, Reserved, Signed},
};

use super::finder::{self, OWNER_KEY_FILE};
use crate::{
    Error, ErrorKind, Settings,
    session::owner::{OwnerSigner, Reply},
};

/// URI of the key of the owner's account.
pub const OWNER_KEY: &str = "site:owner";

/// URI of the key of the site's node, which is the first governor of a new network.
pub const NODE_KEY: &str = "site:node";

/// Opens a key of the context's site; `None` if `uri` names no such key. Blocks.
pub(crate) fn open(uri: &Path) -> Option<Result<Key, Error>> {
    let uri = [OWNER_KEY, NODE_KEY].into_iter().find(|known| uri == Path::new(known))?;
    Some(open_named(uri.trim_start_matches("site:")))
}

/// The context's site, if it signs whole changes for the network `genesis`. Fails with the cause
/// for which it signs no change of its owner now.
pub(crate) async fn signer(genesis: GenesisId) -> Result<Option<Arc<dyn OwnerSigner>>, Error> {
    let site = finder::require_site(&Settings::default())?;
    let key = site.get(&["keys", "owner"]).await?;
    as_signer(site, key, genesis)
}

/// As [`signer`], for the site whose owner has the key `own` in the file `path`. `None` if that
/// site does not answer, because the file also works without it.
pub(crate) async fn signer_of_file(
    path: &Path,
    own: &PublicKey,
    genesis: GenesisId,
) -> Result<Option<Arc<dyn OwnerSigner>>, Error> {
    let folder = path.parent().filter(|_| path.ends_with(OWNER_KEY_FILE));
    let Some(Ok(site)) = folder.map(finder::client_of) else { return Ok(None) };
    match site.get::<SiteKey>(&["keys", "owner"]).await {
        Ok(key) if key.key == HEXLOWER.encode(&own.to_bytes()) => as_signer(site, key, genesis),
        _ => Ok(None),
    }
}

fn as_signer(
    site: SiteClient,
    key: SiteKey,
    genesis: GenesisId,
) -> Result<Option<Arc<dyn OwnerSigner>>, Error> {
    if let Some(problem) = key.refusal {
        return Err(problem.into());
    }
    if key.genesis != Some(genesis.to_string()) {
        return Ok(None);
    }
    Ok(Some(Arc::new(site)))
}

impl OwnerSigner for SiteClient {
    fn sign(&self, order: Order) -> Reply<'_, Signed> {
        Box::pin(async move { self.post(&["changes"], &order).await })
    }

    fn deliver(&self, delivery: Delivery) -> Reply<'_, Delivered> {
        Box::pin(async move { self.post(&["deliveries"], &delivery).await })
    }

    fn reserve(&self, count: u32) -> Reply<'_, Reserved> {
        Box::pin(async move { self.post(&["sequences"], &Reservation { count }).await })
    }

    fn find<'a>(&'a self, id: &'a str) -> Reply<'a, Option<Record>> {
        Box::pin(async move { self.get_with(&["call-ids"], &[("id", id.into())]).await })
    }

    fn adopt(&self, record: Record) -> Reply<'_, ()> {
        Box::pin(async move { self.post(&["call-ids"], &record).await })
    }

    fn forget<'a>(&'a self, id: &'a str) -> Reply<'a, ()> {
        Box::pin(async move { self.delete(&["call-ids"], &[("id", id.into())]).await })
    }
}

fn open_named(name: &'static str) -> Result<Key, Error> {
    let found: SiteKey = finder::ask_site(async |site| site.get(&["keys", name]).await)?;
    let key = HEXLOWER.decode(found.key.as_bytes()).map_err(Error::failed)?;
    let key = PublicKey::from_bytes(&key).map_err(Error::failed)?;
    let account = parse_address(&found.account).map_err(Error::failed)?;
    Ok(Key::remote(key, account, move |message| sign(name, message).map_err(|it| fault(&it))))
}

fn sign(name: &str, message: &[u8]) -> Result<Vec<u8>, Error> {
    let message = HexBytes { bytes: HEXLOWER.encode(message) };
    let path = ["keys", name, "signatures"];
    let signed: HexBytes = finder::ask_site(async |site| site.post(&path, &message).await)?;
    HEXLOWER.decode(signed.bytes.as_bytes()).map_err(Error::failed)
}

fn fault(error: &Error) -> BackendError {
    let is_away = error.kind() == ErrorKind::Unreachable;
    let fault = if is_away { Fault::Unavailable } else { Fault::Refused };
    BackendError::new(fault, error.cause(), error.next_step().unwrap_or("check the site"))
}
