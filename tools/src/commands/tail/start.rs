//! First connection of `weft tail`: waits for a node that is just starting.

use std::time::Duration;

use futures_util::{Stream, StreamExt as _, stream};
use tokio::time::{Instant, sleep};
use weft_client::host::{ClientError, EventFilter, NodeClient, NodeEvent};

use crate::output::Output;

/// Time after which an unreachable node is an error. Short, because the address may be wrong.
const START_TIME_MAX: Duration = Duration::from_secs(3);

/// Pause between two connection attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Returns the events of `node` once the first one has arrived, or the error of the last attempt.
pub(super) async fn subscribe(
    node: &NodeClient,
    filter: &EventFilter,
    output: Output,
) -> impl Stream<Item = Result<NodeEvent, ClientError>> + use<> {
    let deadline = Instant::now() + START_TIME_MAX;
    // With `--json`, an error remains the only line on standard error.
    let mut note = (!output.is_json()).then_some("no connection to the node; retrying");
    loop {
        let mut events = Box::pin(node.events(filter.clone()));
        let first = events.next().await;
        let is_down = matches!(first, Some(Err(ClientError::Unreachable { .. })));
        if !is_down || Instant::now() >= deadline {
            return stream::iter(first).chain(events);
        }
        if let Some(note) = note.take() {
            output.note(note);
        }
        sleep(RETRY_PAUSE).await;
    }
}
