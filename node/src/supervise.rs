//! Supervisor: watches the threads of a node and shuts them down in order.
//!
//! Shutdown goes from the outside in. The API rejects new requests and completes those in flight;
//! ingest checks the queued submissions; the machine handles them; the writer syncs; the network
//! closes its connections.
//!
//! A node whose machine failed stops for good: after a failed sync the state of the disk is
//! unknown. The API stays up and reports the cause until the owner shuts the node down. A machine
//! that does not find its own data may panic; if a read failed before, the disk is reported as the
//! cause.

use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread,
};

use futures_util::future::join_all;
use tokio::{
    sync::{oneshot, watch},
    task::JoinHandle,
};
use weft_core::machine::Input;
use weft_net::Net;
use weft_storage::Store;

use crate::{
    node::StartError,
    ops::health::StopCause,
    pipeline::{feed::Feed, queue::Queue},
    stop::{StopSender, StopSignal},
};

/// Result of a thread that ended.
pub(crate) type Ended = oneshot::Receiver<Result<(), StopCause>>;

/// Runs `work` on a new thread and reports its end, including a panic. A panic after a failure of
/// `store` is reported as that failure.
pub(crate) fn spawn(
    name: &'static str,
    store: Arc<dyn Store>,
    work: impl FnOnce() -> Result<(), StopCause> + Send + 'static,
) -> Result<Ended, StartError> {
    let (sender, ended) = oneshot::channel();
    let run = move || {
        let end = match catch_unwind(AssertUnwindSafe(work)) {
            Ok(end) => end,
            Err(panic) => Err(store.health().map_or_else(StopCause::from, |()| StopCause::Panic {
                thread: name,
                message: panic_message(&*panic),
            })),
        };
        // The receiver may reopen the store at once.
        drop(store);
        // The receiver is gone if the runtime ended.
        let _ = sender.send(end);
    };
    let builder = thread::Builder::new().name(format!("weft-{name}"));
    let failed =
        |cause: std::io::Error| StartError::System { what: "thread", cause: cause.to_string() };
    builder.spawn(run).map_err(failed)?;
    Ok(ended)
}

/// The message of a panic.
pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied().map(str::to_owned);
    let message = text.or_else(|| panic.downcast_ref::<String>().cloned());
    message.unwrap_or_else(|| "no message".into())
}

/// The parts of a running node that the supervisor stops.
pub(crate) struct Supervisor {
    pub(crate) stopping: StopSignal,
    pub(crate) cause: watch::Sender<Option<StopCause>>,
    pub(crate) server: JoinHandle<()>,
    pub(crate) reattach: JoinHandle<()>,
    pub(crate) first_upgrade: JoinHandle<()>,
    pub(crate) retention: JoinHandle<()>,
    pub(crate) machine_ended: Ended,
    pub(crate) ingest_ended: Ended,
    pub(crate) indexers_ended: [Ended; 2],
    pub(crate) stop_ingest: StopSender,
    pub(crate) queue: Arc<Queue<Input>>,
}

impl Supervisor {
    /// Waits for the shutdown signal or the end of a thread, then stops the rest.
    pub(crate) async fn supervise(mut self, net: Arc<Net>, feed: Arc<Feed>) {
        let failed = tokio::select! {
            biased;
            ended = &mut self.machine_ended => Some(cause_of(ended)),
            ended = &mut self.ingest_ended => Some(cause_of(ended)),
            () = self.stopping.wait() => None,
        };
        match failed {
            None => {
                // From the outside in: each step completes before the next one begins.
                let _ = self.server.await;
                let _ = self.reattach.await;
                let _ = self.first_upgrade.await;
                self.stop_ingest.stop();
                let _ = self.ingest_ended.await;
                let end = cause_of(self.machine_ended.await);
                join_all(self.indexers_ended).await;
                net.close().await;
                feed.close();
                let _ = self.retention.await;
                tracing::info!(cause = %end, "node stopped");
                self.cause.send_replace(Some(end));
            }
            Some(cause) => {
                tracing::error!(%cause, "node failed and stays stopped");
                self.cause.send_replace(Some(cause));
                self.stop_ingest.stop();
                self.queue.close();
                feed.close();
                net.close().await;
                // The API keeps reporting the cause until the owner shuts the node down.
                self.stopping.wait().await;
                let _ = self.server.await;
                let _ = self.reattach.await;
                let _ = self.first_upgrade.await;
                join_all(self.indexers_ended).await;
                let _ = self.retention.await;
            }
        }
    }
}

/// A thread ends without an error only after the shutdown signal.
fn cause_of(ended: Result<Result<(), StopCause>, oneshot::error::RecvError>) -> StopCause {
    match ended {
        Ok(Err(cause)) => cause,
        Ok(Ok(())) | Err(_) => StopCause::Shutdown,
    }
}
