//! Devices and Grants: their names, their state on the ledger, and changes of them.

pub mod manage;
pub mod names;
pub mod private;
mod proofs;
pub mod registry;
pub mod resolver;
mod session;

pub(crate) use self::proofs::await_certified;
pub use self::{
    proofs::await_proof,
    resolver::Resolver,
    session::{Feature, Ledger, Session},
};

use weft_client::host::{
    ClientError, MarketPage, machine_time,
    time_text::{self, TimeZone},
};
use weft_core::{device::Scope, market::terms::may_expire, time::Time};

use crate::Error;

/// Items per request of a list.
pub const PAGE: u16 = 1_000;

/// Calls `visit` for each item of a list that is ordered by id. `fetch` takes the cursor.
///
/// With an `AsyncFn` as the bound, the compiler could not prove that a caller is `Send`.
pub async fn try_for_each<
    T,
    F: Future<Output = Result<MarketPage<T>, ClientError>>,
    E: From<ClientError>,
>(
    fetch: impl Fn(Option<String>) -> F,
    mut visit: impl FnMut(T) -> Result<(), E>,
) -> Result<(), E> {
    let mut after = None::<String>;
    loop {
        let MarketPage { items, next } = fetch(after.clone()).await?;
        items.into_iter().try_for_each(&mut visit)?;
        if next == after.as_deref().unwrap_or("0") {
            return Ok(());
        }
        after = Some(next);
    }
}

/// As [`try_for_each`], with the error of this library.
pub async fn for_each<T, F: Future<Output = Result<MarketPage<T>, ClientError>>>(
    fetch: impl Fn(Option<String>) -> F,
    visit: impl FnMut(T) -> Result<(), Error>,
) -> Result<(), Error> {
    try_for_each(fetch, visit).await
}

/// Parses the end of a Grant or a sale.
pub fn parse_expiry(text: &str) -> Result<Time, String> {
    let now = machine_time();
    let expiry = time_text::parse_future(text, now, &TimeZone::UTC);
    let expiry = expiry.map_err(|error| error.to_string())?;
    if !may_expire(expiry, now) {
        return Err("expected a time within the next 366 days, or a span such as 30d".to_owned());
    }
    Ok(expiry)
}

/// Parses a time in UTC, or a span before now.
pub fn parse_start(text: &str) -> Result<Time, String> {
    time_text::parse_past(text, machine_time(), &TimeZone::UTC).map_err(|error| error.to_string())
}

/// Parses a stream pattern, command, role or model.
pub fn parse_scope(text: &str) -> Result<Scope, String> {
    if text.is_empty() || text.strip_suffix('*').unwrap_or(text).contains('*') {
        return Err("expected a name with at most one `*`, at its end, such as hall/*".to_owned());
    }
    Scope::parse(text).map_err(|error| error.to_string())
}

/// Parses a pattern of streams or commands, in which a last level `#` means `*`, as in MQTT.
pub fn parse_pattern(text: &str) -> Result<Scope, String> {
    match text.strip_suffix('#').filter(|rest| rest.is_empty() || rest.ends_with('/')) {
        Some(prefix) => parse_scope(&format!("{prefix}*")),
        None => parse_scope(text),
    }
}
