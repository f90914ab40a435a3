//! Buys and sells paid streams: drives the machines of `weft-market` over network, disk and ledger.
//!
//! ```text
//!  buy       an offer and a budget -> readings, each verified against the ledger
//!  sell      a stream of readings -> an offer, chunks on the ledger, buyers served
//!  ledger    the interface of both to the ledger, and its implementation over HTTP
//!  offers    searches of the listed offers
//!  context   the node, the account and the directory that an operation takes
//!  folders   where an account keeps its records; `restores` tells which of them are incomplete
//!  bill      the purchases and sales in those records, by month
//! ```
//!
//! Invariants:
//! - All state that must survive a crash is stored in the directory that the caller names. Another
//!   call with the same directory resumes there: nothing is paid twice, and no acknowledged payment
//!   is lost.
//! - A driver reports a write to its machine only after the sync, and all queues are bounded.
//!   Drivers make no decision about payments.
//!
//! Left out on purpose: finding keys and resolving names, which the caller does.

pub mod bill;
pub mod buy;
mod clock;
pub mod context;
mod error;
pub mod folders;
pub mod ledger;
pub mod offers;
pub mod restores;
pub mod sell;

use std::time::{Duration, Instant};

use tokio::{task::spawn_blocking, time::sleep};
use weft_market::store::StoreError;
use weft_text::Error;

pub use self::{
    context::{MarketAccount, MarketContext},
    error::{DIRECTORY_LOCKED, MarketError, SPENDING_LIMIT},
};

/// Number of offers or channels per request.
const PAGE: u16 = 1_000;

/// Time in which a cancelled purchase releases its directory.
const RELEASE_TIME: Duration = Duration::from_secs(3);

/// Repeats `open` while a cancelled call or a short command may still hold a store.
pub async fn await_release<T, F>(open: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let start = Instant::now();
    loop {
        match open().await {
            Err(error)
                if error.code() == Some(DIRECTORY_LOCKED) && start.elapsed() < RELEASE_TIME => {}
            opened => return opened,
        }
        sleep(RELEASE_TIME / 30).await;
    }
}

/// Runs blocking `work` on a copy of `records`.
async fn blocking<R: Clone + Send + 'static, T: Send + 'static>(
    records: &R,
    work: impl FnOnce(R) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, MarketError> {
    let records = records.clone();
    let done = spawn_blocking(move || work(records)).await;
    Ok(done.map_err(|_| Error::failed("the program is shutting down"))??)
}

/// Returns random bytes for a key or a secret.
fn random_secret<const BYTES: usize>() -> Result<[u8; BYTES], MarketError> {
    let mut bytes = [0; BYTES];
    getrandom::fill(&mut bytes)
        .map_err(|_| Error::failed("the operating system returned no random bytes"))?;
    Ok(bytes)
}
