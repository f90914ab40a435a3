//! Module thread: the only thread of a process that calls PKCS #11 modules. It never ends.
//!
//! A module on OpenSSL frees its state both when a calling thread ends and when the process exits.
//! A pool thread that ends during the exit would free that state twice.

use std::{
    io,
    sync::{
        LazyLock,
        mpsc::{SyncSender, sync_channel},
    },
    thread,
};

use crate::BackendError;

type Job = Box<dyn FnOnce() + Send>;

/// Has no buffer: callers wait until the thread is free.
static JOBS: LazyLock<io::Result<SyncSender<Job>>> = LazyLock::new(|| {
    let (sender, jobs) = sync_channel::<Job>(0);
    let run = move || jobs.into_iter().for_each(|job| job());
    thread::Builder::new().name("weft-pkcs11".to_owned()).spawn(run).map(|_| sender)
});

/// Runs `job` on the module thread, and waits for the result.
pub(super) fn call<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, BackendError> + Send + 'static,
) -> Result<T, BackendError> {
    let (sender, result) = sync_channel(1);
    let job = Box::new(move || drop(sender.send(job())));
    let sent = JOBS.as_ref().ok().and_then(|jobs| jobs.send(job).ok());
    sent.and_then(|()| result.recv().ok()).unwrap_or_else(|| {
        let cause = "the thread for PKCS #11 modules does not run";
        Err(BackendError::unavailable(cause, "restart the program"))
    })
}
