//! `weft command send` to a peer: reaches a device without a gateway.
//!
//! Invariant: stored credentials are tried first, so a door opens without a node.

use std::{path::Path, sync::Arc, time::Duration};

use tokio::time::{Instant, timeout};
use weft_api::{
    commands::{Command, CommandReport, CommandResult, GENERATED_ID},
    machine_time,
    peer::{LocalPeer, PeerConnection},
};
use weft_core::{address::Address, time::Span};
use weft_device::peer::Request;
use weft_keys::Key;
use weft_text::{files::is_taken, format::hex};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    peers::{
        files::CredentialsFile,
        frames::RequestId,
        proofs::Refresh,
        request::{self, Caller},
        uri,
    },
    target::Target,
};

/// Age from which the credentials are renewed after a command.
const RENEWAL_AGE: Span = Span::from_secs(3_600);

/// Longest wait for the node when stored credentials exist.
const RENEWAL_TIME: Duration = Duration::from_secs(10);

/// Sends `command` as the account `address`, whose credentials are at `path`.
pub(super) async fn send(
    command: &Command,
    request: Request,
    address: Address,
    key: Arc<Key>,
    path: &Path,
    target: &Target,
    output: Output,
) -> Result<CommandReport, Failure> {
    let node = target.client()?;
    let stored = is_taken(path);
    let stored = stored.then(|| CredentialsFile::load(path, &address)).transpose()?;
    let kind = match &stored {
        Some(file) => file.trust.kind,
        None => node.kind().await?,
    };
    let (peer, endpoints) = uri::parse(&command.device, kind)?;
    let sockets = match endpoints {
        Some(endpoints) => uri::resolve(endpoints).await?,
        None => uri::contact(&node, &peer.text(kind)).await?,
    };
    let refresh = Refresh { path, address, committee: None, grants: &[], peer: Some(peer) };
    let renew = async || timeout(RENEWAL_TIME, refresh.run(&node, output)).await.ok()?.ok();
    let dial = async |file: &CredentialsFile| {
        let local = LocalPeer::new(address, key.clone(), file.verifier()?);
        let start = Instant::now();
        let caller = Caller { local: &local, file, token: None };
        let connection = caller.dial(&sockets, peer, Some(request.clone())).await?;
        Ok::<_, Failure>((connection, start))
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
