//! Arguments that all market commands share.

use std::path::{Path, PathBuf};

use weft_sdk::Client;

use crate::{failure::Failure, output::Output, target::Target};

/// Arguments for node, account and directory.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ContextArgs {
    /// Separate directory for the records of sales and purchases, which pays for its own readings
    /// [default: that of the account, below ~/.local/share/weft/market]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Key file of the account [default: ~/.config/weft/key, created when first needed]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    pub(crate) key: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) target: Target,
}

impl ContextArgs {
    /// The directory as the library takes it: empty for the folders of the account.
    pub(crate) fn dir(&self) -> &Path {
        self.dir.as_deref().unwrap_or(Path::new(""))
    }

    pub(crate) fn client(&self, output: Output) -> Result<Client, Failure> {
        self.target.library(self.key.as_deref(), output)
    }
}
