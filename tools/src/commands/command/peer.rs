//! Commands to a device that runs `weft peer listen`, with credentials that renew themselves.
//!
//! Invariant: the stored credentials are tried first, so a door opens without a node.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use tokio::time::{Instant, timeout};
use weft_client::{
    host::{
        commands::{Command, CommandReport, CommandResult, GENERATED_ID},
        machine_time,
        peer::{LocalPeer, PeerConnection},
    },
    peer::Request,
};
use weft_core::{address::Address, time::Span};
use weft_sdk::{
    account::{beside, is_taken, named_or_default_key, open_unlocked},
    text::hex,
};

use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
    peers::{
        files::CredentialsFile,
        frames::RequestId,
        proofs::Refresh,
        request::{self, Caller},
        uri,
    },
};

/// Age from which the credentials are renewed after a command.
const RENEWAL_AGE: Span = Span::from_secs(3_600);

/// Longest wait for the node when stored credentials exist.
const RENEWAL_TIME: Duration = Duration::from_secs(10);

/// Whether `device` is a `weft:` address.
pub(super) fn is_peer(device: &str) -> bool {
    device.split_once(':').is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("weft"))
}

pub(super) async fn send(
    command: &Command,
    signer: &SignerArgs,
    credentials: Option<PathBuf>,
    output: Output,
) -> Result<CommandReport, Failure> {
    let request = request::with_id(&request::parse_name(&command.name).map_err(Failure::usage)?)?;
    let key_file = named_or_default_key(signer.key.as_deref(), output.notes())?;
    let (address, key) = open_unlocked(Some(&key_file), output.notes())?;
    let path = credentials.unwrap_or_else(|| beside(&key_file, ".credentials"));
    let node = signer.target.client()?;
    let stored = is_taken(&path);
    let stored = stored.then(|| CredentialsFile::load(&path, &address)).transpose()?;
    let kind = match &stored {
        Some(file) => file.trust.kind,
        None => node.tips().await?.kind,
    };
    let (peer, endpoints) = uri::parse(&command.device, kind)?;
    let sockets = match endpoints {
        Some(endpoints) => uri::resolve(endpoints).await?,
        None => uri::contact(&node, &peer.text(kind)).await?,
    };
    let refresh = Refresh { path: &path, address, committee: None, grants: &[], peer: Some(peer) };
    let renew = async || timeout(RENEWAL_TIME, refresh.run(&node, output)).await.ok()?.ok();
    let dial = async |file: &CredentialsFile| {
        let local = LocalPeer::new(address, key.clone(), file.verifier()?);
        connect(&local, file, &sockets, peer, request.clone()).await
    };
    let (connected, is_old) = match stored {
        None => (dial(&refresh.run(&node, output).await?).await?, false),
        Some(file) => match dial(&file).await {
            Ok(connected) => (connected, machine_time().since(file.own_state()?.1) > RENEWAL_AGE),
            Err(failure) if failure.exit() == Exit::Unreachable => return Err(failure),
            // The file can lack a new Grant, or a new key.
            Err(failure) => (dial(&renew().await.ok_or(failure)?).await?, false),
        },
    };
    let (connection, start) = connected;
    let report = exchange(connection, start, command).await?;
    if is_old && renew().await.is_none() {
        output.note("note: cannot renew your credentials; a device accepts them for a day");
    }
    Ok(report)
}

/// Returns the connection with the time of its start.
async fn connect(
    local: &LocalPeer,
    file: &CredentialsFile,
    sockets: &[SocketAddr],
    peer: Address,
    request: Request,
) -> Result<(PeerConnection, Instant), Failure> {
    let start = Instant::now();
    let caller = Caller { local, file, token: None };
    Ok((caller.dial(sockets, peer, Some(request)).await?, start))
}

async fn exchange(
    mut connection: PeerConnection,
    start: Instant,
    command: &Command,
) -> Result<CommandReport, Failure> {
    let mut random = [0; 10];
    getrandom::fill(&mut random).map_err(Failure::failed)?;
    let id = command.id.clone().unwrap_or_else(|| format!("{GENERATED_ID}{}", hex(&random)));
    let left = Duration::from_millis(command.expiry().as_millis()).saturating_sub(start.elapsed());
    // The expiry 0 would ask for a result.
    let least = u32::from(command.expires_ms != Some(0));
    let expires_ms = u32::try_from(left.as_millis()).unwrap_or(u32::MAX).max(least);
    let header = RequestId { id, expires_ms };
    let input = header.prepend(command.value.as_deref().unwrap_or_default().as_bytes());
    let mut report = match request::exchange(&mut connection, &input).await {
        Ok(reply) => request::report(&reply),
        Err(failure) => CommandReport::failure(CommandResult::Open, "no_answer", failure.cause()),
    };
    connection.close().await;
    report.id = header.id;
    Ok(report)
}
