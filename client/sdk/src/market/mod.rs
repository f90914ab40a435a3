//! Paid streams: account, directories, trust, the seller and the buyer.

mod awaited_chunks;
pub(crate) mod bill;
pub(crate) mod bought_file;
pub(crate) mod bought_query;
pub mod context;
mod directory_mark;
mod ended_offer;
pub(crate) mod errors;
pub mod folders;
mod gap_notes;
mod held_chunks;
mod kept_marks;
pub mod kept_terms;
pub(crate) mod offers;
pub mod pattern_sale;
pub(crate) mod payments_file;
pub mod period;
pub mod period_rows;
mod private_source;
pub mod purchase;
pub mod restores;
pub mod row_cursor;
pub(crate) mod sale;
mod sale_notes;
pub mod sell_options;
pub(crate) mod seller;
pub(crate) mod source_choice;
mod stream_lock;
pub mod subscription;
pub mod trust;

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use tokio::time::sleep;
use weft_market::purchase::{Gap, SeenReadings};
pub use weft_trade::sell::Lapse;

use self::gap_notes::GapNote;
use crate::{Error, Notes};

/// Code of the failure to open records that another sale or purchase uses.
pub const DIRECTORY_LOCKED: &str = "locked";

/// Code of the failure to buy a chunk within the spending limit.
pub const SPENDING_LIMIT: &str = "spending_limit";

/// Code of the failure of a sale whose offer has expired.
pub const OFFER_EXPIRED: &str = "offer_expired";

/// Time in which a cancelled purchase releases its directory.
const RELEASE_TIME: Duration = Duration::from_secs(3);

/// Repeats `open` while a cancelled call or a short command may still hold a store.
pub(crate) async fn await_release<T, F>(open: impl Fn() -> F) -> Result<T, Error>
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

/// Reports missing `chunks`. The JSON form of the note has their first and last number.
pub fn report_gap(notes: Notes, chunks: &Range<u64>, cause: &str) {
    GapNote::of(&Gap::unplaced(chunks.clone()), cause).report(notes);
}

/// Reports the readings that an export has left out.
fn report_repeats(notes: Notes, seen: &SeenReadings) {
    let count = seen.refused();
    if count > 0 {
        notes.note(&format!("note: {count} bought readings repeat others, and are left out"));
    }
}
