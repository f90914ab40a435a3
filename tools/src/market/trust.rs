//! Trust in batches: selects the committee that must certify each batch of a purchase.
//!
//! Invariant: a purchase trusts only its first committee and verified successors. Without
//! `--committee`, the command stores the genesis that the node reports at the first run.

use std::path::{Path, PathBuf};

use weft_client::host::NodeClient;
use weft_core::epoch::Trust;
use weft_node::genesis_file;
use weft_sdk::files::committee_file;

use crate::failure::Failure;

/// Arguments for the trusted committee.
#[derive(Debug, clap::Args)]
pub(crate) struct TrustArgs {
    /// Genesis or committee file; that committee or a successor must certify each batch before its
    /// payment [default: the genesis that the node reported at the first run]
    #[arg(long, value_name = "FILE", conflicts_with = "trust_node")]
    pub(crate) committee: Option<PathBuf>,
    /// Trust the node: do not verify the proofs of batches
    #[arg(long)]
    pub(crate) trust_node: bool,
}

impl TrustArgs {
    /// Loads the trusted committee. `None` with `--trust-node`. The file `stored`
    /// contains the genesis of the first run.
    pub(crate) async fn load(
        &self,
        node: &NodeClient,
        stored: &Path,
    ) -> Result<Option<Trust>, Failure> {
        if self.trust_node {
            return Ok(None);
        }
        if let Some(file) = &self.committee {
            return Ok(Some(committee_file::load(file)?));
        }
        if !stored.exists() {
            genesis_file::store(&node.genesis().await?, stored)?;
        }
        Ok(Some(committee_file::load(stored)?))
    }
}
