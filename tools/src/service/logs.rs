//! Log filter of nodes and gateways: a flag overrides `RUST_LOG`, which overrides the settings.

use std::env;

use weft_node::{config::LogConfig, logging};

use crate::failure::Failure;

/// Starts logging with `settings`; the filter comes from `flag` or `RUST_LOG` if one is set.
pub(crate) fn start(flag: Option<&str>, settings: &LogConfig) -> Result<(), Failure> {
    let from_environment = env::var("RUST_LOG").ok().filter(|text| !text.trim().is_empty());
    let filter = flag.map(str::to_owned).or(from_environment);
    let mut settings = settings.clone();
    settings.filter = filter.unwrap_or(settings.filter);
    logging::install(&settings).map_err(Failure::usage)
}
