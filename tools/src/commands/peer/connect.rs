//! `weft peer connect`: authenticates to a device, and sends one command or read.
//!
//! Invariant: the data of a request is sent once, to the first endpoint that authenticates.

use std::{net::SocketAddr, path::PathBuf};

use serde_json::json;
use weft_client::{
    host::peer::{ConnectionError, LocalPeer, PeerConnection},
    peer::{Credentials, PeerError, Request, Session, Target as Responder},
};
use weft_core::{
    address::Address,
    device::{Actions, Grant, Scope},
};
use weft_sdk::files::labels::labelled;

use super::{
    HandshakeArgs,
    files::{CredentialsFile, TokenFile},
    handler, mdns, uri,
};
use crate::{
    failure::{Exit, Failure},
    output::{Output, text_or_hex},
    target::Target,
    time::span,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The other device: weft:ADDRESS@HOST:PORT, or weft:ADDRESS to ask a node for the endpoint in
    /// its stream `contact`
    peer: String,
    /// For weft:ADDRESS, search the local network instead of asking a node
    #[arg(long)]
    mdns: bool,
    /// Send the command with this name [default: only authenticate]
    #[arg(long, value_name = "NAME", value_parser = parse_name, group = "request")]
    command: Option<Scope>,
    /// Read the value with this name
    #[arg(long, value_name = "NAME", value_parser = parse_name, group = "request")]
    read: Option<Scope>,
    /// Data of the request, up to 64 KiB
    #[arg(long, value_name = "TEXT", requires = "request", allow_hyphen_values = true)]
    data: Option<String>,
    /// Use this file of `weft peer delegate` instead of the own grants
    #[arg(long, value_name = "FILE", requires = "request")]
    delegation: Option<PathBuf>,
    #[command(flatten)]
    handshake: HandshakeArgs,
    #[command(flatten)]
    target: Target,
}

fn parse_name(text: &str) -> Result<Scope, String> {
    if text.is_empty() || text.contains('*') {
        return Err("expected one name without `*`, such as door/open".to_owned());
    }
    Scope::parse(text).map_err(|error| error.to_string())
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let file = args.handshake.device.load()?;
    let local = args.handshake.local_peer(&file)?;
    let data = args.data.as_deref().unwrap_or_default().as_bytes();
    if data.len() > Session::MESSAGE_BYTES_MAX {
        let cause = format!("--data has {} bytes, above the limit of 64 KiB", data.len());
        return Err(Failure::usage(cause).next("send the data in several commands"));
    }
    let (address, endpoints) = uri::parse(&args.peer, file.trust.kind)?;
    let peer = address.text(file.trust.kind);
    let sockets = match endpoints {
        Some(endpoints) => uri::resolve(endpoints).await?,
        None if args.mdns => mdns::search(&peer).await?,
        None => uri::contact(&args.target.client()?, &peer).await?,
    };
    let asked = [(Actions::COMMAND, args.command), (Actions::READ, args.read)];
    let request =
        asked.into_iter().find_map(|(action, name)| Some(Request { action, name: name? }));
    let token = args.delegation.as_deref().map(TokenFile::load).transpose()?;
    let credentials = match &request {
        Some(request) => select(&file, (&address, request), token)?,
        None => file.credentials(),
    };

    let mut connection = dial(&local, &sockets, (address, request), &credentials).await?;
    let validity = connection.session().validity().as_millis();
    let reply = exchange(&mut connection, data).await;
    connection.close().await;
    let reply = reply?;
    let (text, hex) = reply.as_deref().map(text_or_hex).unwrap_or_default();
    let value = json!({ "peer": peer, "validity_ms": validity, "text": text, "data": hex });
    match reply {
        Some(bytes) if !output.is_json() => output.bytes(&bytes),
        _ => output
            .show(&value, || format!("verified   {}, for {}", labelled(&peer), span(validity))),
    }
}

/// The credentials with the token and its parent, or with the Grants that can cover `request`.
fn select(
    file: &CredentialsFile,
    (peer, request): (&Address, &Request),
    token: Option<TokenFile>,
) -> Result<Credentials, Failure> {
    let mut credentials = file.credentials();
    let is_needed = |Grant { id, rights, .. }: &Grant| match &token {
        Some(file) => file.token.grant().rights.parent == Some(*id),
        None => {
            rights.actions.includes(request.action)
                && rights.scope.matches(request.name.as_str())
                && rights.device.is_none_or(|device| device.address == *peer)
                && rights.receiver.account().is_none_or(|to| to.address == file.address)
        }
    };
    let mut grants = file.proved_grants()?;
    grants.retain(|(grant, _)| is_needed(grant));
    // Any account can give a Grant for all of its devices, so those for this device come first.
    grants.sort_by_key(|(grant, _)| grant.rights.device.is_none());
    let proofs = grants.into_iter().map(|(_, proof)| proof.clone());
    let (token, parent) = token.map(|file| (file.token, file.parent)).unzip();
    credentials.grants = parent.into_iter().chain(proofs).take(Credentials::GRANTS_MAX).collect();
    credentials.tokens.extend(token);
    Ok(credentials)
}

/// Tries the sockets in order, until the peer accepts or refuses.
async fn dial(
    local: &LocalPeer,
    sockets: &[SocketAddr],
    (address, request): (Address, Option<Request>),
    credentials: &Credentials,
) -> Result<PeerConnection, Failure> {
    let mut failure = Failure::new(Exit::NotFound, "the peer has no endpoint");
    for socket in sockets {
        let target = Responder::Device(address);
        failure = match local.connect(*socket, target, request.clone(), credentials).await {
            Ok(connection) => return Ok(connection),
            Err(error @ ConnectionError::Peer(PeerError::Refused(_))) => return Err(error.into()),
            Err(error @ ConnectionError::Transport(_)) => Failure::from(error)
                .during(format!("cannot connect to {socket}"))
                .next("check the address, and that `weft peer listen` runs there"),
            Err(error) => Failure::from(error).during(socket),
        };
    }
    Err(failure)
}

/// Sends `data` and returns the output of the peer's program. `None` for a login.
async fn exchange(
    connection: &mut PeerConnection,
    data: &[u8],
) -> Result<Option<Vec<u8>>, Failure> {
    if connection.session().request().is_none() {
        return Ok(None);
    }
    connection.send(data).await?;
    let reply = connection.receive().await.map_err(|error| {
        Failure::from(error)
            .during("no reply to the request")
            .next("the request may have taken effect; check the device before you repeat it")
    })?;
    match reply.split_first() {
        Some((&handler::DONE, bytes)) => Ok(Some(bytes.to_vec())),
        failed => {
            let cause = String::from_utf8_lossy(failed.map_or(&[], |(_, cause)| cause));
            let cause = format!("the request failed at the peer: {}", cause.escape_debug());
            Err(Failure::new(Exit::Refused, cause).next("see the log of `weft peer listen`"))
        }
    }
}
