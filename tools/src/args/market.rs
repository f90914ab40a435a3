//! Arguments that all market commands share.

use std::path::PathBuf;

use weft_sdk::Client;

use crate::{failure::Failure, output::Output, target::Target};

/// Arguments for node, account and directory.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ContextArgs {
    /// Directory for the records of sales and purchases; created when first needed
    #[arg(long, value_name = "DIR", default_value = "weft-market")]
    pub(crate) dir: PathBuf,
    /// Key file of the account [default: ~/.config/weft/key, created when first needed]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    pub(crate) key: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) target: Target,
}

impl ContextArgs {
    pub(crate) fn client(&self, output: Output) -> Result<Client, Failure> {
        self.target.library(self.key.as_deref(), output)
    }
}
