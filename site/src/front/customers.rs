//! Customers: opens the statement and the proofs of an account to the holder of its key.
//!
//! Invariant: the node sees no account token. It gets the site's own token only for the statement
//! of that account, and for the proof of a body that has moved the money of that account.

use axum::{
    Json,
    extract::Request,
    http::{StatusCode, header::AUTHORIZATION},
    response::{IntoResponse as _, Response},
};
use weft_api::{OwnPayments, codes, statement::StatementQuery};
use weft_core::{
    address::Address,
    codec::Decode as _,
    digest::{BodyId, TxId},
    time::Time,
    tx::{ChannelClaim, ChannelClose, Payload, Transaction},
};
use weft_registry::parse_address;
use weft_sdk::{
    Error,
    site::account_token::{AccountToken, PREFIX},
};

use super::{
    Part,
    admission::{for_part, problem},
    bearer_token, replace_token,
};
use crate::site::Site;

/// The routes that an account token opens.
enum Wanted {
    Statement(Option<Address>),
    Proof(Option<TxId>),
    Payments(Option<u64>),
}

pub(super) fn account_token(request: &Request) -> Option<&str> {
    // A reader token can have such a name, but is much shorter than a signature.
    bearer_token(request.headers()).filter(|token| token.starts_with(PREFIX) && token.len() > 1_024)
}

/// Gives an admitted request the rights of its account token. Returns the answer if the site has
/// it, and `None` if the request goes on.
pub(super) async fn open(site: &Site, request: &mut Request) -> Result<Option<Response>, Response> {
    let token = account_token(request).map(str::to_owned);
    if token.is_some() {
        request.headers_mut().remove(AUTHORIZATION);
    }
    let Some(wanted) = Wanted::of(request.uri().path()) else { return Ok(None) };
    if token.is_none() && !matches!(wanted, Wanted::Payments(_)) {
        return Ok(None);
    }
    let failed = |error| for_part(Part::Node, error);
    let Some(account) = holder(site, &token.unwrap_or_default()).await.map_err(failed)? else {
        let detail = "this needs a recent account token, which the account's key in force signs";
        return Err(problem(StatusCode::UNAUTHORIZED, codes::UNAUTHORIZED, detail));
    };
    let is_own = match wanted {
        Wanted::Statement(address) if address == Some(account) => true,
        Wanted::Statement(_) => {
            let detail = "a shop shows a customer only its own statement; omit the address";
            return Err(problem(StatusCode::FORBIDDEN, codes::FORBIDDEN, detail));
        }
        // The node decides about other proofs, as for each visitor.
        Wanted::Proof(None) => false,
        Wanted::Proof(Some(id)) => is_own_payment(site, account, id).await.map_err(failed)?,
        Wanted::Payments(commit) => {
            let commit = commit.ok_or_else(|| failed(Error::usage("invalid index of a commit")))?;
            let bodies = own_payments(site, account, commit).await.map_err(failed)?;
            return Ok(Some(Json(OwnPayments { bodies }).into_response()));
        }
    };
    if is_own {
        replace_token(request, &site.node_token).map_err(failed)?;
    }
    Ok(None)
}

impl Wanted {
    fn of(path: &str) -> Option<Self> {
        Some(match *Vec::from_iter(path.strip_prefix("/v1/")?.split('/')) {
            ["accounts", address, "statement"] => Self::Statement(parse_address(address).ok()),
            ["proofs", id] => Self::Proof(id.parse().ok()),
            ["market", "payments", commit] => Self::Payments(commit.parse().ok()),
            _ => return None,
        })
    }
}

/// The account whose key in force has signed `token`.
async fn holder(site: &Site, token: &str) -> Result<Option<Address>, Error> {
    let node = site.node_client();
    let now = site.node.last_commit().map_or(Time::ZERO, |(time, _)| time);
    let Some(token) = AccountToken::read(token, node.constants().await?.network, now) else {
        return Ok(None);
    };
    let account = token.account();
    // Only the key in force counts, so a rotation also locks the holder of a stolen key out of the
    // statement.
    let id = node.key_in_force(&account.text(site.plan.kind)).await?.unwrap_or(account.first_key());
    let key = match token.key(id) {
        Some(key) => Some(key.clone()),
        None => node.key(id).await.ok(),
    };
    Ok(key.is_some_and(|key| token.is_signed_by(&key)).then_some(account))
}

/// The bodies of one commit that took effect, and are payments of `account`.
async fn own_payments(site: &Site, account: Address, index: u64) -> Result<Vec<BodyId>, Error> {
    let node = site.node_client();
    let commit = node.commit(Some(index)).await?;
    let mut query = StatementQuery::default();
    query.since = Some(Time::from_millis(commit.time));
    query.until = Some(Time::from_millis(commit.time + 1));
    // Otherwise any key could make the site read all transactions of each commit.
    if node.statement(&account.text(site.plan.kind), &query).await?.entries.is_empty() {
        return Ok(Vec::new());
    }
    let mut bodies = Vec::new();
    for leaf in commit.leaves.iter().filter(|leaf| leaf.outcome.is_applied()) {
        if is_own_payment(site, account, leaf.id).await? {
            bodies.push(leaf.body);
        }
    }
    Ok(bodies)
}

/// `id` is that of a transaction or of a body.
async fn is_own_payment(site: &Site, account: Address, id: TxId) -> Result<bool, Error> {
    let node = site.node_client();
    let id = node.body(BodyId(id.0)).await.map_or(id, |found| found.id);
    let bytes = match node.transaction_bytes(id).await {
        Err(error) if error.is_missing() => return Ok(false),
        bytes => bytes?,
    };
    let body = Transaction::from_bytes(&bytes).map_err(Error::failed)?.body;
    let is_issuer = body.issuer == account;
    Ok(match &body.payload {
        Payload::Transfer(transfer) => {
            is_issuer || transfer.outputs().iter().any(|output| output.to == account)
        }
        Payload::ChannelOpen(_) | Payload::ChannelTopUp(_) | Payload::ChannelWithdraw(_) => {
            is_issuer
        }
        // The id of a channel is that of the body with which its payer has opened it.
        Payload::ChannelClaim(ChannelClaim { channel, .. })
        | Payload::ChannelClose(ChannelClose { channel, .. }) => {
            let payer = account.text(site.plan.kind);
            is_issuer || node.body(*channel).await.is_ok_and(|open| open.issuer == payer)
        }
        _ => false,
    })
}
