//! Requests to a peer: selects the Grants, authenticates, and exchanges data and reply.
//!
//! Invariant: the data of a request is sent once, to the first endpoint that authenticates.

use std::{cmp::Reverse, net::SocketAddr};

use weft_api::{
    commands::{CommandReport, CommandResult},
    machine_time,
    peer::{ConnectionError, LocalPeer, PeerConnection},
};
use weft_core::{
    address::Address,
    device::{Actions, Device, Grant, GrantLink, Scope, check_access},
    state_proof::StateProof,
};
use weft_device::{
    offline::is_from_agreement,
    peer::{Credentials, PeerError, Refusal, Request, Target},
};

use super::{
    files::{CredentialsFile, TokenFile},
    frames::{Reply, ReplyKind},
};
use crate::failure::{Exit, Failure};

/// The own side of a request.
pub(crate) struct Caller<'a> {
    pub(crate) local: &'a LocalPeer,
    pub(crate) file: &'a CredentialsFile,
    /// Replaces the own Grants.
    pub(crate) token: Option<TokenFile>,
}

/// Parses the name of a command or of a value.
pub(crate) fn parse_name(text: &str) -> Result<Scope, String> {
    if text.is_empty() || text.contains('*') || text.starts_with(Request::ID_MARK) {
        return Err(
            "expected one name without `*` and without a first `/`, such as door/open".to_owned()
        );
    }
    Scope::parse(text).map_err(|error| error.to_string())
}

/// Returns the request for a command whose data begins with an id.
pub(crate) fn with_id(name: &Scope) -> Result<Request, Failure> {
    let name = Scope::parse(&format!("{}{name}", Request::ID_MARK));
    let name =
        name.map_err(|_| Failure::usage("a command with an id has a name of up to 63 bytes"))?;
    Ok(Request { action: Actions::COMMAND, name })
}

impl Caller<'_> {
    /// Tries the sockets in order, until the peer accepts or refuses.
    pub(crate) async fn dial(
        &self,
        sockets: &[SocketAddr],
        address: Address,
        request: Option<Request>,
    ) -> Result<PeerConnection, Failure> {
        let mut credentials = self.file.credentials();
        let grants = self.file.proved_grants()?;
        credentials.tokens.extend(self.token.iter().map(|file| file.token.clone()));
        let choose = |peer: &Device| Some(self.select(&grants, peer, request.as_ref()?));
        let mut failure = Failure::new(Exit::NotFound, "the peer has no endpoint");
        for socket in sockets {
            let asked = (Target::Device(address), request.clone());
            failure = match self.local.connect_with(*socket, asked, &credentials, choose).await {
                Ok(connection) => return Ok(connection),
                Err(ConnectionError::Peer(PeerError::Refused(refusal))) => {
                    return Err(refused(refusal, request.as_ref()));
                }
                Err(error @ ConnectionError::Transport(_)) => Failure::from(error)
                    .during(format!("cannot connect to {socket}"))
                    .next("check the address, and that `weft peer listen` runs there"),
                Err(error) => Failure::from(error).during(socket),
            };
        }
        Err(failure)
    }

    /// The proofs of the token's parent, or of the Grants that are most likely to allow `request`.
    /// Any account can give a Grant for all of its devices, so the owner of `peer` decides.
    fn select(
        &self,
        grants: &[(&Grant, &StateProof)],
        peer: &Device,
        request: &Request,
    ) -> Vec<StateProof> {
        let is_needed = |Grant { id, rights, .. }: &Grant| match &self.token {
            Some(file) => file.token.grant().rights.parent == Some(*id),
            None => {
                rights.actions.includes(request.action)
                    && rights.scope.matches(request.plain_name())
                    && rights.device.is_none_or(|device| device.address == peer.id)
                    && rights.receiver.account().is_none_or(|to| to.address == self.file.address)
            }
        };
        let is_valid = |last: &Grant| {
            let find = |id: &_| grants.iter().find(|(one, _)| one.id == *id).map(|it| it.0.clone());
            // The refresh has dropped the Grants to an earlier generation.
            let mut chain = GrantLink::chain(&last.id, find, |_| None);
            for link in &mut chain {
                link.receiver_generation =
                    link.grant.rights.receiver.account().map(|it| it.generation);
            }
            let own = &self.file.address;
            let name = request.plain_name();
            check_access(peer, &chain, own, request.action, name, machine_time()).is_ok()
        };
        let mut needed = Vec::from_iter(grants.iter().filter(|(grant, _)| is_needed(grant)));
        // An invalid Grant of the owner lets the peer state the cause of its refusal.
        needed.retain(|(grant, _)| grant.giver == peer.owner || grant.rights.parent.is_some());
        needed
            .sort_by_cached_key(|(grant, _)| (Reverse(is_valid(grant)), is_from_agreement(grant)));
        let parent = self.token.iter().map(|file| &file.parent);
        let proofs = parent.chain(needed.into_iter().map(|(_, proof)| *proof));
        proofs.take(Credentials::GRANTS_MAX).cloned().collect()
    }
}

fn refused(refusal: Refusal, request: Option<&Request>) -> Failure {
    let failure = Failure::from(ConnectionError::Peer(PeerError::Refused(refusal)));
    let is_new = request.is_some_and(Request::has_id);
    match refusal {
        Refusal::Unproved if request.is_none() => {
            failure.next("an account that is no device must name a command or a read")
        }
        Refusal::Unproved | Refusal::NotCovered | Refusal::Declined if is_new => failure.next(
            "check the times and names of your grant with `weft grant list`. A tenant can send \
             only the commands of `weft peer listen --tenant`, and a device with Weft 0.1 knows \
             neither ids nor accounts that are no devices",
        ),
        _ => failure,
    }
}

/// Sends `input`, and returns the reply.
pub(crate) async fn exchange(
    connection: &mut PeerConnection,
    input: &[u8],
) -> Result<Reply, Failure> {
    connection.send(input).await?;
    let reply = connection.receive().await.map_err(|error| {
        Failure::from(error)
            .during("no reply to the request")
            .next("the request may have taken effect; check the device before you repeat it")
    })?;
    Ok(Reply::parse(&reply))
}

/// Returns the result that a reply states.
pub(crate) fn report(reply: &Reply) -> CommandReport {
    let text = String::from_utf8_lossy(&reply.bytes);
    let failure = |result, code| {
        let cause = format!("the request failed at the peer: {}", text.escape_debug());
        CommandReport::failure(result, code, cause)
    };
    let mut report = match reply.kind {
        ReplyKind::Done if text.is_empty() => CommandReport::of(CommandResult::Acknowledged),
        ReplyKind::Done => CommandReport::of(CommandResult::Answered),
        ReplyKind::Failed => failure(CommandResult::Refused, "failed"),
        ReplyKind::Open => failure(CommandResult::Open, "interrupted"),
        ReplyKind::Expired => failure(CommandResult::Expired, "expired"),
    };
    report.answer = (report.result == CommandResult::Answered).then(|| text.into_owned());
    report.repeat = reply.is_repeat;
    report
}
