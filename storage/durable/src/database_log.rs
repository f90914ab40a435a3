//! Log of fjall: passes its messages to `tracing`, or to standard error in a program without a log.
//!
//! Only these messages name the cause of a failure of fjall's worker.
//!
//! Left out on purpose: other libraries that use the crate `log`. They warn of packets from the
//! network, so a stranger could fill the log.

use std::io::{self, Write as _};

use log::{Level, LevelFilter, Log, Metadata, Record};
use tracing::{dispatcher, subscriber::NoSubscriber};

/// Passes the messages of fjall to the log of this process, with the target `fjall`. Has no effect
/// if the crate `log` has a logger already. Libraries leave this call to their program.
pub fn forward_database_log() {
    if log::set_logger(&DatabaseLog).is_ok() {
        log::set_max_level(LevelFilter::Info);
    }
}

struct DatabaseLog;

impl Log for DatabaseLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        matches!(metadata.target().split("::").next(), Some("fjall" | "lsm_tree"))
    }

    fn log(&self, record: &Record<'_>) {
        if !self.enabled(record.metadata()) {
            return;
        }
        let has_log = !dispatcher::get_default(|current| current.is::<NoSubscriber>());
        let message = record.args();
        match record.level() {
            Level::Error | Level::Warn if !has_log => {
                let _unreported = writeln!(io::stderr(), "warning: database: {message}");
            }
            Level::Error => tracing::error!(target: "fjall", "{message}"),
            Level::Warn => tracing::warn!(target: "fjall", "{message}"),
            // fjall reports each start and each compaction.
            _ => tracing::debug!(target: "fjall", "{message}"),
        }
    }

    fn flush(&self) {}
}
