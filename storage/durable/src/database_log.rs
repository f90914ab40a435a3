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
            _ if is_cache_advice(record) => tracing::debug!(target: "fjall", "{message}"),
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

/// lsm-tree warns at each start if a cache has less than 4 MB per core. Most stores have a small,
/// fixed cache on purpose, so an operator could not follow that advice.
fn is_cache_advice(record: &Record<'_>) -> bool {
    record.args().as_str().is_some_and(|text| text.starts_with("Cache shard capacity is less than"))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use fjall::KeyspaceCreateOptions;

    use super::*;
    use crate::Database;

    static HAS_ADVICE: AtomicBool = AtomicBool::new(false);

    struct Listener;

    impl Log for Listener {
        fn enabled(&self, _: &Metadata<'_>) -> bool {
            true
        }

        fn log(&self, record: &Record<'_>) {
            HAS_ADVICE.fetch_or(is_cache_advice(record), Ordering::Relaxed);
        }

        fn flush(&self) {}
    }

    #[test]
    fn the_advice_of_the_library_on_a_small_cache_is_recognised() {
        log::set_logger(&Listener).unwrap();
        log::set_max_level(LevelFilter::Warn);
        let dir = tempfile::tempdir().unwrap();
        // The library checks the cache only when it opens a store that has a record.
        for _ in 0..2 {
            let keyspace = ("records", KeyspaceCreateOptions::default());
            let (database, records) =
                Database::open(&dir.path().join("store"), keyspace, 1 << 19, 1 << 20).unwrap();
            let mut batch = database.batch();
            batch.insert(&records, "key", "value");
            database.write(batch).unwrap();
        }
        assert!(HAS_ADVICE.load(Ordering::Relaxed));
    }
}
