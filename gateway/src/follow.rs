//! Follow loop: keeps a part of the ledger's state current, from the event stream of a node.
//!
//! A follower reads its whole state, and then handles each event. After an interruption it pauses
//! and reads all again, so it polls a node that refuses its events.
//!
//! Invariant: the event stream begins at a commit from before the reads, so no change is missed.
//!
//! Left out on purpose: readings and outcomes, whose streams `weft-api` resumes by itself.

use std::{fmt::Display, future::pending, time::Duration};

use futures_util::{
    StreamExt as _, TryStreamExt as _,
    future::BoxFuture,
    stream::{BoxStream, TryReadyChunksError},
};
use tokio::time::sleep;
use weft_api::{
    ClientError, NodeClient,
    agreements::{StepCursor, StepEvent},
    devices::DeviceEvent,
};

/// Maximum events that a follower handles at once. Further ones wait in the connection.
const EVENTS_MAX: usize = 1_024;

/// The rules of one follower, whose events have the type `E`.
pub(crate) trait LedgerFollower<E: LedgerEvent>: Send {
    type Error: Display + Send;

    /// Reads the whole state. Returns a cursor from before the reads, or `None` if the network has
    /// no such events yet.
    fn read_all(&mut self) -> impl Future<Output = Result<Option<E::Cursor>, Self::Error>> + Send;

    /// Handles events in their order. `events` is empty only after [`Self::wait_until_due`].
    fn update(&mut self, events: Vec<E>) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Returns when an update is due without an event. Each event cancels the wait.
    fn wait_until_due(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }

    /// Returns the pause before the next read.
    fn handle_interruption(&mut self, cause: Interruption<Self::Error>) -> Duration;
}

/// The reason why a follower must read its whole state again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Interruption<E> {
    #[error("{0}")]
    Follower(E),
    /// The node has refused or cut the stream. It may still answer reads.
    #[error("{0}")]
    Stream(ClientError),
    #[error("the node has no such events")]
    NoEvents,
}

type Subscription<'a, E> =
    BoxFuture<'a, Result<BoxStream<'static, Result<E, ClientError>>, ClientError>>;

/// A kind of event that every node continues from a cursor.
pub(crate) trait LedgerEvent: Send + Sized + 'static {
    type Cursor: Send;

    fn subscribe(node: &NodeClient, after: Self::Cursor) -> Subscription<'_, Self>;
}

impl LedgerEvent for DeviceEvent {
    type Cursor = u64;

    fn subscribe(node: &NodeClient, commit: u64) -> Subscription<'_, Self> {
        Box::pin(async move { Ok(node.device_events(commit).await?.boxed()) })
    }
}

impl LedgerEvent for StepEvent {
    type Cursor = StepCursor;

    fn subscribe(node: &NodeClient, after: StepCursor) -> Subscription<'_, Self> {
        Box::pin(async move { Ok(node.agreement_events(None, after).await?.boxed()) })
    }
}

/// Follows the ledger until `stop` returns, which cancels a read, an update or a pause.
pub(crate) fn follow_until<'a, E: LedgerEvent, F: LedgerFollower<E>, T: Send>(
    follower: &'a mut F,
    node: &'a NodeClient,
    stop: impl Future<Output = T> + Send + 'a,
) -> BoxFuture<'a, T> {
    let following = async move {
        loop {
            let cause = follow_once(follower, node).await.err().unwrap_or(Interruption::NoEvents);
            tracing::debug!(%cause, follower = std::any::type_name::<F>(), "no events of the node");
            sleep(follower.handle_interruption(cause)).await;
        }
    };
    Box::pin(async move {
        tokio::select! {
            never = following => never,
            stopped = stop => stopped,
        }
    })
}

async fn follow_once<E: LedgerEvent, F: LedgerFollower<E>>(
    follower: &mut F,
    node: &NodeClient,
) -> Result<(), Interruption<F::Error>> {
    let Some(cursor) = follower.read_all().await.map_err(Interruption::Follower)? else {
        return Ok(());
    };
    let stream = E::subscribe(node, cursor).await.map_err(Interruption::Stream)?;
    let mut chunks = stream.try_ready_chunks(EVENTS_MAX).boxed();
    loop {
        let chunk = tokio::select! {
            chunk = chunks.next() => chunk,
            () = follower.wait_until_due() => Some(Ok(Vec::new())),
        };
        match chunk {
            Some(Ok(events)) => follower.update(events).await.map_err(Interruption::Follower)?,
            Some(Err(TryReadyChunksError(events, cut))) => {
                // A revocation that arrived just before the cut must not wait for the pause.
                if !events.is_empty() {
                    follower.update(events).await.map_err(Interruption::Follower)?;
                }
                return Err(Interruption::Stream(cut));
            }
            None => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::VecDeque, mem};

    use futures_util::stream;
    use tokio::{sync::Notify, time::timeout};

    use super::*;

    /// The cursor spells the stream: `!` cuts it, and the follower fails at `?`. No node is asked.
    impl LedgerEvent for char {
        type Cursor = &'static str;

        fn subscribe<'a>(_: &'a NodeClient, script: &'static str) -> Subscription<'a, Self> {
            let cut = || ClientError::Url { url: String::new(), reason: String::new() };
            let events =
                script.chars().map(|event| if event == '!' { Err(cut()) } else { Ok(event) });
            let events = stream::iter(Vec::from_iter(events)).chain(stream::pending()).boxed();
            let answer = if script == "refused" { Err(cut()) } else { Ok(events) };
            Box::pin(std::future::ready(answer))
        }
    }

    struct Scripted<'a> {
        reads: VecDeque<&'static str>,
        is_due: bool,
        log: Vec<String>,
        ended: &'a Notify,
    }

    impl LedgerFollower<char> for Scripted<'_> {
        type Error = char;

        async fn read_all(&mut self) -> Result<Option<&'static str>, char> {
            self.log.push("read".to_owned());
            let script = self.reads.pop_front().unwrap();
            self.is_due = script.is_empty();
            match script {
                "offline" => Err('?'),
                "too old" => Ok(None),
                _ => Ok(Some(script)),
            }
        }

        async fn update(&mut self, events: Vec<char>) -> Result<(), char> {
            self.log.push(format!("[{}]", String::from_iter(&events)));
            if events.is_empty() || events.contains(&'?') { Err('?') } else { Ok(()) }
        }

        async fn wait_until_due(&mut self) {
            if !mem::take(&mut self.is_due) {
                pending::<()>().await;
            }
        }

        fn handle_interruption(&mut self, cause: Interruption<char>) -> Duration {
            self.log.push(String::from(match cause {
                Interruption::Follower(_) => "failed",
                Interruption::Stream(_) => "cut",
                Interruption::NoEvents => "none",
            }));
            if self.reads.is_empty() {
                self.ended.notify_one();
                return Duration::from_secs(3_600);
            }
            Duration::ZERO
        }
    }

    #[tokio::test]
    async fn each_interruption_leads_to_a_new_read_and_a_stop_ends_the_pause() {
        let attempts = [
            ("offline", "read failed"),
            ("too old", "read none"),
            ("refused", "read cut"),
            ("!", "read cut"),
            ("ab!c", "read [ab] cut"),
            ("a?", "read [a?] failed"),
            ("", "read [] failed"),
        ];
        let ended = Notify::new();
        let reads = attempts.map(|(script, _)| script).into();
        let mut follower = Scripted { reads, is_due: false, log: Vec::new(), ended: &ended };
        let node = NodeClient::new("http://unused.invalid").unwrap();
        let following = follow_until(&mut follower, &node, ended.notified());
        timeout(Duration::from_secs(30), following).await.unwrap();
        assert_eq!(follower.log.join(" "), attempts.map(|(_, log)| log).join(" "));
    }
}
