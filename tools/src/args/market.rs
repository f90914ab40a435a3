//! Arguments that all market commands share.

use std::path::PathBuf;

use weft_sdk::market::{context::MarketContext, trust::BatchTrust};

use crate::{failure::Failure, target::Target};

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

/// Arguments for the trusted committee.
#[derive(Debug, clap::Args)]
pub(crate) struct TrustArgs {
    /// Genesis or committee file; that committee or a successor must certify each batch before its
    /// payment [default: that of `weft committee trust`, or else the genesis that the node reported
    /// at the first run]
    #[arg(long, value_name = "FILE", conflicts_with = "trust_node")]
    committee: Option<PathBuf>,
    /// Trust the node: do not verify the proofs of batches
    #[arg(long)]
    trust_node: bool,
}

impl ContextArgs {
    /// Checks the arguments. Needs no request.
    pub(crate) fn check(&self) -> Result<MarketContext, Failure> {
        Ok(MarketContext {
            node: self.target.client()?,
            key: self.key.clone(),
            dir: self.dir.clone(),
        })
    }
}

impl From<TrustArgs> for BatchTrust {
    fn from(TrustArgs { committee, trust_node }: TrustArgs) -> Self {
        Self { committee, trust_node }
    }
}
