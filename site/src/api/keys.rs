//! Keys of the site: the owner's commands sign with them, from any machine with a login.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, State},
};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use weft_api::commands::{CommandQuery, CommandRequest};
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::{BodyId, KeyId},
    keys::Sign,
    tx::StreamName,
};
use weft_keys::{Key, genesis_file};
use weft_routes::routes;
use weft_sdk::{Error, ErrorKind};
use weft_sealed::{
    access::{ChunkQuery, Query, Request},
    frame::Exporter,
};
use weft_site_api::{
    api::{HexBytes, SiteKey, SiteProblem},
    credentials::LoginRole,
    reader::ReaderOrder,
};

use super::{Answer, JsonBody, Routes};
use crate::{
    access::{
        audiences::{MONEY, OPERATING, VIEWING},
        caller::LoggedIn,
    },
    journal::{self, Effect},
    site::Site,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "keys";

        /// Returns the public key `owner` or `node`.
        get "/site/v1/keys/{name}" => show, (VIEWING, Effect::None), (
            operation_id = "showKey", responses((status = 200, body = SiteKey)),
        );

        /// Signs a message with the key `owner` or `node`.
        post "/site/v1/keys/{name}/signatures" => sign, (MONEY, Effect::Signs), (
            operation_id = "sign", request_body = HexBytes,
            responses((status = 200, body = HexBytes)),
        );

        /// Signs a request to send or to list commands, for `POST /commands` of a gateway.
        post "/site/v1/commands/signatures" => sign_command, (OPERATING, Effect::None), (
            operation_id = "signCommand", request_body = CommandRequest,
            responses((status = 200, body = HexBytes)),
        );

        /// Signs a request for private readings, for a gateway's endpoint for readers.
        post "/site/v1/readings/signatures" => sign_reader, (VIEWING, Effect::None), (
            operation_id = "signReader", request_body = ReaderOrder,
            responses((status = 200, body = HexBytes)),
        );
    }
}

async fn show(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer<SiteKey> {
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

async fn sign(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(message): JsonBody<HexBytes>,
) -> Answer<HexBytes> {
    let message = HEXLOWER_PERMISSIVE.decode(message.bytes.as_bytes());
    let message = message.map_err(|error| Error::usage(format!("invalid bytes: {error}")))?;
    require_signing(&site, &name)?;
    let signature = open(&site, &name)?.sign(&message).map_err(Error::failed)?;
    if name == "owner" {
        site.signer.note_message(&message);
        if let Ok(body) = message.as_slice().try_into() {
            journal::note_signature(&site, BodyId(body), None)?;
        }
        site.signatures.add(signature.as_bytes(), &login);
    }
    Ok(Json(HexBytes { bytes: HEXLOWER.encode(signature.as_bytes()) }))
}

/// Signs a request about commands. The site sees its content, so an operator can be allowed this.
async fn sign_command(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(request): JsonBody<CommandRequest>,
) -> Answer<HexBytes> {
    if !matches!(request.query, CommandQuery::Send(_) | CommandQuery::List { .. }) {
        login.require(LoginRole::Owner, "command tokens and the log of commands")?;
    }
    let signed = request.sign(&open(&site, "owner")?).map_err(Error::failed)?;
    Ok(Json(HexBytes { bytes: HEXLOWER.encode(&signed.to_bytes()) }))
}

/// Signs a request for private readings, of this site or of a partner's share.
async fn sign_reader(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(order): JsonBody<ReaderOrder>,
) -> Answer<HexBytes> {
    let (signed, signature) = sign_order(&order, &open(&site, "owner")?)?;
    site.signatures.add(&signature, &login);
    Ok(Json(signed))
}

/// Returns the signed request, and its signature alone.
fn sign_order(order: &ReaderOrder, key: &dyn Sign) -> Result<(HexBytes, Vec<u8>), Error> {
    let exporter = HEXLOWER.decode(order.exporter.as_bytes()).map_err(Error::usage)?;
    let exporter = Exporter::try_from(exporter.as_slice()).map_err(Error::usage)?;
    let query = ChunkQuery {
        grant: order.grant.as_deref().map(str::parse).transpose().map_err(Error::usage)?,
        stream: StreamName::parse(&order.stream).map_err(Error::usage)?,
        next: order.next,
        follow: order.follow,
    };
    let request = Request {
        account: key.signs_for(),
        device: Address::of(order.device.parse::<KeyId>().map_err(Error::usage)?),
        query: match (order.signatures, order.erasures) {
            (true, _) => Query::Signed(query),
            (false, true) => Query::Readings(query),
            (false, false) => Query::Chunks(query),
        },
    };
    let signed = request.sign(key, &exporter)?;
    let bytes = HEXLOWER.encode(&signed.to_bytes());
    Ok((HexBytes { bytes }, signed.signature.as_bytes().to_vec()))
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
