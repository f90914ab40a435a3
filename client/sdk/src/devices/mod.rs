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

use weft_api::{ClientError, MarketPage, pages::try_for_each};

use crate::Error;

/// Items per request of a list.
pub const PAGE: u16 = 1_000;

/// As [`try_for_each`], with the error of this library.
pub async fn for_each<T, F: Future<Output = Result<MarketPage<T>, ClientError>>>(
    fetch: impl Fn(Option<String>) -> F,
    visit: impl FnMut(T) -> Result<(), Error>,
) -> Result<(), Error> {
    try_for_each(fetch, visit).await
}
