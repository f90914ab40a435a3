//! Ledger state for the readers of private streams, read from a trusted node, and the meaning of
//! that node's errors.

use weft_api::{ClientError, NodeClient, codes};
use weft_core::{
    address::{Address, NetworkKind},
    device::{Grant, GrantLink},
    digest::BodyId,
    time::Time,
};
use weft_sealed::{
    access::{LedgerView, Request},
    ledger_error::{FailedBody, LedgerError},
};

/// Reads the state that decides `request` from a node of a network of this `kind`.
pub async fn ledger_view(
    node: &NodeClient,
    kind: NetworkKind,
    request: &Request,
) -> Result<LedgerView, LedgerError> {
    let before = commit_time(node).await?;
    let account = node.account(&request.account.text(kind)).await.map_err(ledger_error)?;
    let key = account.ledger.key.parse();
    let key = key.map_err(|_| {
        LedgerError::refused("not_a_node", "the node returned no key of the reader")
    })?;
    let device = found_or_none(node.device(&request.device.text(kind)).await)?;
    let last = grant(node, request.grant()).await?;
    let parent = grant(node, last.as_ref().and_then(|last| last.rights.parent)).await?;
    let mut chain = Vec::new();
    for grant in parent.into_iter().chain(last) {
        let receiver_generation = match grant.rights.receiver.account() {
            Some(receiver) => generation(node, kind, receiver.address).await?,
            None => None,
        };
        chain.push(GrantLink { grant, receiver_generation });
    }
    // The client may have failed over to a node that lags.
    let committed = before.min(commit_time(node).await?);
    Ok(LedgerView { committed, key, device, chain })
}

/// Maps "not found" to `None`.
pub fn found_or_none<T>(answer: Result<T, ClientError>) -> Result<Option<T>, LedgerError> {
    match answer {
        Ok(found) => Ok(Some(found)),
        Err(ClientError::Refused(problem)) if matches!(problem.status, 404 | 410) => Ok(None),
        Err(error) => Err(ledger_error(error)),
    }
}

/// Converts a client error.
pub fn ledger_error(error: ClientError) -> LedgerError {
    let problem = error.problem();
    let retry_after = problem.and_then(|problem| problem.retry_after);
    let code = problem.map_or("client", |problem| problem.code.as_str()).to_owned();
    let cause = error.to_string();
    let body = match &error {
        ClientError::Draft(weft_device::DraftError::Key(error)) => {
            return LedgerError::Key(error.clone());
        }
        ClientError::Late { body, .. } => Some(FailedBody::Open(*body)),
        _ => None,
    };
    match error.is_transient() {
        true => LedgerError::Passing { cause, retry_after, body },
        false => LedgerError::Refused { code, cause, body },
    }
}

async fn commit_time(node: &NodeClient) -> Result<Time, LedgerError> {
    Ok(Time::from_millis(node.network().await.map_err(ledger_error)?.last_commit.time))
}

async fn grant(node: &NodeClient, id: Option<BodyId>) -> Result<Option<Grant>, LedgerError> {
    let Some(id) = id else { return Ok(None) };
    Ok(found_or_none(node.grant(id).await)?.map(|info| info.decoded().clone()))
}

/// Generation of an account: 0 if the account was never claimed, `None` if it is retired.
async fn generation(
    node: &NodeClient,
    kind: NetworkKind,
    account: Address,
) -> Result<Option<u32>, LedgerError> {
    match node.device(&account.text(kind)).await {
        Err(error) if error.has_code(codes::RETIRED) => Ok(None),
        found => Ok(Some(found_or_none(found)?.map_or(0, |device| device.generation))),
    }
}
