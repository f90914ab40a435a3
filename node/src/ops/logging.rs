//! Log of the process, shared by all of its nodes.

use std::io::{self, IsTerminal as _};

use tracing_subscriber::{EnvFilter, fmt, util::SubscriberInitExt as _};

use crate::ops::config::{LogConfig, LogFormat};

/// Reason why logging cannot start. The operator can fix it.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// Invalid filter.
    #[error("setting log.filter: {0}; write level or target=level, separated by commas")]
    Filter(#[from] tracing_subscriber::filter::ParseError),
    /// Logging is installed already.
    #[error("logging is already installed in this process")]
    Installed,
}

/// Writes log events, also those of the database, to standard error. One call per process.
pub fn install(config: &LogConfig) -> Result<(), LogError> {
    let filter = EnvFilter::builder().parse(&config.filter)?;
    // The report of a failed write would panic, so a log on a full disk would end the program.
    let lines = fmt().with_env_filter(filter).with_writer(io::stderr).log_internal_errors(false);
    let installed = match config.format {
        LogFormat::Text => lines.with_ansi(io::stderr().is_terminal()).finish().try_init(),
        LogFormat::Json => lines.json().flatten_event(true).finish().try_init(),
    };
    weft_durable::forward_database_log();
    installed.map_err(|_| LogError::Installed)
}
