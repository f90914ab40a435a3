//! Shared parts of `weft device`, `grant`, `org` and `recovery`: names, signing, lists and output.

pub(crate) mod address_list;
pub(crate) mod input;
pub(crate) mod names;
pub(crate) mod private;
mod proofs;
pub(crate) mod resolver;
mod session;
pub(crate) mod view;

pub(crate) use self::{
    proofs::await_proof,
    resolver::Resolver,
    session::{Applied, Ledger, Session, SignerArgs},
};

use std::collections::BTreeSet;

use weft_client::host::{
    ClientError, MarketPage, machine_time,
    time_text::{self, TimeZone},
};
use weft_core::{
    device::Scope,
    digest::BodyId,
    market::terms::may_expire,
    time::Time,
    tx::{GrantUpdate, Payload},
};

use crate::failure::Failure;

/// Items per request of a list.
pub(crate) const PAGE: u16 = 1_000;

/// Calls `visit` for each item of a list that is ordered by id. `fetch` takes the cursor.
pub(crate) async fn for_each<T>(
    fetch: impl AsyncFn(Option<&str>) -> Result<MarketPage<T>, ClientError>,
    mut visit: impl FnMut(T) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut after = None;
    loop {
        let MarketPage { items, next } = fetch(after.as_deref()).await?;
        items.into_iter().try_for_each(&mut visit)?;
        if next == after.as_deref().unwrap_or("0") {
            return Ok(());
        }
        after = Some(next);
    }
}

/// Parses the value of `--until`.
pub(crate) fn parse_expiry(text: &str) -> Result<Time, String> {
    let now = machine_time();
    let expiry = time_text::parse_future(text, now, &TimeZone::UTC);
    let expiry = expiry.map_err(|error| error.to_string())?;
    if !may_expire(expiry, now) {
        return Err("expected a time within the next 366 days, or a span such as 30d".to_owned());
    }
    Ok(expiry)
}

/// Parses a stream pattern, command, role or model.
pub(crate) fn parse_scope(text: &str) -> Result<Scope, String> {
    if text.is_empty() || text.strip_suffix('*').unwrap_or(text).contains('*') {
        return Err("expected a name with at most one `*`, at its end, such as hall/*".to_owned());
    }
    Scope::parse(text).map_err(|error| error.to_string())
}

/// Parses a pattern of streams or commands, in which a last level `#` means `*`, as in MQTT.
pub(crate) fn parse_pattern(text: &str) -> Result<Scope, String> {
    match text.strip_suffix('#').filter(|rest| rest.is_empty() || rest.ends_with('/')) {
        Some(prefix) => parse_scope(&format!("{prefix}*")),
        None => parse_scope(text),
    }
}

/// Revokes any number of Grants, with as few bodies as possible.
pub(crate) async fn revoke(session: &mut Session, grants: BTreeSet<BodyId>) -> Result<(), Failure> {
    for ids in Vec::from_iter(grants).chunks(GrantUpdate::GRANTS_MAX) {
        let applied = session.apply(Payload::GrantUpdate(GrantUpdate::Revoke(ids.into()))).await?;
        for id in ids.iter().map(ToString::to_string) {
            applied.clone().show("revoked", &id, &[("grant", id.clone())])?;
        }
    }
    Ok(())
}
