//! Trust in batches: selects the committee that must certify each batch of a purchase.
//!
//! Invariant: a purchase trusts only its first committee and verified successors. Without
//! a committee file, it stores the genesis that the node reports at the first run.

use std::path::{Path, PathBuf};

use weft_api::NodeClient;
use weft_core::epoch::{PROTOCOL_GENESIS, Trust};
use weft_keys::genesis_file;
use weft_readings::trusted;
use weft_text::Error;

/// The committee that must certify each batch before its payment.
#[derive(Clone, Debug, Default)]
pub struct BatchTrust {
    /// A genesis or committee file. The default is the trusted committee of the settings, or else
    /// the genesis of the first run.
    pub committee: Option<PathBuf>,
    /// Whether proofs of batches are not verified.
    pub trust_node: bool,
}

impl BatchTrust {
    /// Loads the trusted committee. `None` if the node is trusted. The file `stored`
    /// contains the genesis of the first run.
    pub async fn load(&self, node: &NodeClient, stored: &Path) -> Result<Option<Trust>, Error> {
        if self.trust_node {
            return Ok(None);
        }
        if let Some(trust) = trusted::select(node, self.committee.as_deref()).await? {
            return Ok(Some(trust));
        }
        if !stored.exists() {
            genesis_file::store(&node.genesis().await?, PROTOCOL_GENESIS, stored)?;
        }
        Ok(Some(trusted::load(stored)?))
    }
}
