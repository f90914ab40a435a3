//! Option `--batch`: gathers the rows of a pipe, and suggests the option for a large file.

use std::time::Duration;

use futures_util::{StreamExt as _, stream::FusedStream};
use tokio::time::{Instant, timeout_at};
use weft_client::host::content::batch::READINGS_MAX;

use crate::output::Output;

/// Longest time for which a row of a pipe waits for further rows.
const GATHER_TIME: Duration = Duration::from_secs(1);

/// Number of new rows from which a file counts as large.
const LARGE_ROWS: u64 = 10_000;

/// Adds further rows to `rows`, until a batch is full or [`GATHER_TIME`] has passed.
pub(super) async fn gather<T>(
    rows: &mut Vec<T>,
    further: &mut (impl FusedStream<Item = Vec<T>> + Unpin),
) {
    let until = Instant::now() + GATHER_TIME;
    while rows.len() < READINGS_MAX
        && let Ok(Some(more)) = timeout_at(until, further.next()).await
    {
        rows.extend(more);
    }
}

pub(super) fn suggest(rows: u64, output: Output) {
    if rows >= LARGE_ROWS {
        output.note(&format!(
            "each of the {rows} rows becomes a transaction; --batch is faster, takes a fraction of \
             the space at each node, and prints one id per batch"
        ));
    }
}
