//! Shutdown signals: Ctrl-C, and SIGTERM from a service manager.
//!
//! Windows has Ctrl-Break, the closing of the console and the system shutdown in place of SIGTERM.

use std::io;

use futures_util::FutureExt as _;

use crate::failure::Failure;

/// Waits for a shutdown signal. Signals count from the first poll on.
#[cfg(unix)]
pub async fn shutdown_signal() -> Result<(), Failure> {
    use tokio::signal::unix::{SignalKind, signal};

    let listen = |kind| signal(kind).map_err(no_signals);
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Ok(())
}

/// Waits for a shutdown signal. Signals count from the first poll on.
#[cfg(windows)]
pub async fn shutdown_signal() -> Result<(), Failure> {
    use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};

    let mut interrupt = ctrl_c().map_err(no_signals)?;
    let mut terminate = ctrl_break().map_err(no_signals)?;
    let mut close = ctrl_close().map_err(no_signals)?;
    let mut shutdown = ctrl_shutdown().map_err(no_signals)?;
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = close.recv() => {}
        _ = shutdown.recv() => {}
    }
    Ok(())
}

/// As [`shutdown_signal`], but signals count from this call on. A command calls it before it says
/// that it is ready, because a script may stop it at once.
pub(crate) fn listen_for_shutdown() -> impl Future<Output = Result<(), Failure>> {
    let mut signal = Box::pin(shutdown_signal());
    let early = signal.as_mut().now_or_never();
    async move {
        match early {
            Some(result) => result,
            None => signal.await,
        }
    }
}

fn no_signals(error: io::Error) -> Failure {
    Failure::failed(format!("cannot listen for signals: {error}"))
}
