//! Option `--batch`: gathers the rows of a pipe, and suggests the option for a large file.

use std::{iter, time::Duration};

use futures_util::{
    FutureExt as _, StreamExt as _,
    stream::{self, FusedStream},
};
use tokio::time::{Instant, timeout_at};
use weft_client::host::content::batch::READINGS_MAX;

use crate::{failure::Failure, import::source::Items, output::Output, signals::shutdown_signal};

/// Longest time for which a row of a pipe waits for further rows.
const GATHER_TIME: Duration = Duration::from_secs(1);

/// Maximum number of rows that are read already, and are still posted after a signal.
const WAITING_MAX: usize = 4_096;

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

/// Ends `rows` at a shutdown signal, so that the gathered ones are posted. The last item is then an
/// error, because the input may have had more.
pub(super) fn until_signal(rows: Items) -> Items {
    let signal = Box::pin(shutdown_signal());
    let items = stream::unfold(Some((rows, signal)), async |state| {
        let (mut rows, mut signal) = state?;
        tokio::select! {
            biased;
            asked = &mut signal => {
                let ended = Failure::failed("a signal has ended the input");
                let waiting = iter::from_fn(|| rows.next().now_or_never()?).take(WAITING_MAX);
                Some((waiting.chain([Err(asked.err().unwrap_or(ended))]).collect(), None))
            }
            row = rows.next() => Some((vec![row?], Some((rows, signal)))),
        }
    });
    items.flat_map(stream::iter).boxed()
}

pub(super) fn suggest(rows: u64, output: Output) {
    if rows >= LARGE_ROWS {
        output.note(&format!(
            "each of the {rows} rows becomes a transaction; --batch is faster, takes a fraction of \
             the space at each node, and prints one id per batch"
        ));
    }
}
