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

use weft_api::{ClientError, MarketPage};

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
