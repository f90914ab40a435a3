//! Shutdown signal: sent once, received by many tasks.

use tokio::sync::watch;

/// Sends the signal to all [`StopSignal`]s. Dropping it sends the signal as well.
#[derive(Debug)]
pub(crate) struct StopSender(watch::Sender<bool>);

/// Receives the signal.
#[derive(Clone, Debug)]
pub(crate) struct StopSignal(watch::Receiver<bool>);

impl StopSender {
    /// Creates a signal that is not sent yet.
    pub(crate) fn new() -> (Self, StopSignal) {
        let (sender, receiver) = watch::channel(false);
        (Self(sender), StopSignal(receiver))
    }

    /// Sends the signal. Further calls have no effect.
    pub(crate) fn stop(&self) {
        self.0.send_replace(true);
    }
}

impl StopSignal {
    /// Returns whether the signal was sent.
    pub(crate) fn is_set(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits for the signal.
    pub(crate) async fn wait(&mut self) {
        weft_tls::wait_until_set(&mut self.0).await;
    }

    /// The signal as a listener expects it.
    pub(crate) fn flag(&self) -> watch::Receiver<bool> {
        self.0.clone()
    }
}
