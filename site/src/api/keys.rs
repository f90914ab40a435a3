//! Keys of the site: the owner's commands sign with them, from any machine with a login.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State},
};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use weft_core::{codec::Encode as _, keys::Sign as _};
use weft_keys::{Key, genesis_file};
use weft_sdk::{
    Error, ErrorKind,
    site::api::{HexBytes, SiteKey, SiteProblem},
};

use super::{Answer, JsonBody};
use crate::site::Site;

pub(super) async fn show(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
) -> Answer<SiteKey> {
    let key = open(&site, &name)?;
    let account = key.signs_for().text(site.plan.kind);
    let refusal = require_signing(&site, &name).err().as_ref().map(SiteProblem::from);
    let mut genesis = None;
    if name == "owner" && site.settings().is_ok() {
        genesis = Some(genesis_file::load(&site.plan.folder.genesis())?.id().to_string());
    }
    let key = HEXLOWER.encode(&key.public_key().to_bytes());
    Ok(Json(SiteKey { key, account, refusal, genesis }))
}

pub(super) async fn sign(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    JsonBody(message): JsonBody<HexBytes>,
) -> Answer<HexBytes> {
    let message = HEXLOWER_PERMISSIVE.decode(message.bytes.as_bytes());
    let message = message.map_err(|error| Error::usage(format!("invalid bytes: {error}")))?;
    require_signing(&site, &name)?;
    let signature = open(&site, &name)?.sign(&message).map_err(Error::failed)?;
    if name == "owner" {
        site.signer.note_message(&message);
    }
    Ok(Json(HexBytes { bytes: HEXLOWER.encode(signature.as_bytes()) }))
}

fn require_signing(site: &Site, name: &str) -> Result<(), Error> {
    if name == "owner" { site.history.require_one() } else { Ok(()) }
}

fn open(site: &Site, name: &str) -> Result<Key, Error> {
    match name {
        "owner" => Ok(weft_keys::open(&site.plan.owner_key)?),
        "node" => Ok(weft_keys::open(&site.plan.node_key)?),
        _ => Err(Error::new(ErrorKind::NotFound, "a site has the keys owner and node")),
    }
}
