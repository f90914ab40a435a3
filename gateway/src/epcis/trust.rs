//! Trusted committee of a gateway: that of the file beside the registry, or else the genesis.
//!
//! The file is read for each proof, so `weft committee trust` needs no restart.

use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use tokio::{sync::OnceCell, task::spawn_blocking};
use weft_api::NodeClient;
use weft_core::epoch::Trust;
use weft_keys::committee_file;
use weft_registry::TRUSTED_FILE;

/// The committee at which the stored proofs begin.
pub(super) struct TrustedCommittee {
    file: PathBuf,
    /// The committee of the genesis, after the first contact with the node.
    genesis: OnceCell<Trust>,
    /// The logged reason for missing proofs, until a proof arrives.
    reported: Mutex<Option<String>>,
}

impl TrustedCommittee {
    pub(super) fn beside(registry: &Path) -> Self {
        let file = registry.with_file_name(TRUSTED_FILE);
        Self { file, genesis: OnceCell::new(), reported: Mutex::default() }
    }

    /// `None` if no node answers, or the file is unusable.
    pub(super) async fn current(&self, node: &NodeClient) -> Option<Trust> {
        let fetch = async || node.genesis().await.map(|genesis| Trust::from(&genesis));
        let genesis = self.genesis.get_or_try_init(fetch).await.ok()?;
        let file = self.file.clone();
        let read = move || file.exists().then(|| committee_file::load(&file));
        let cause = match spawn_blocking(read).await.ok()? {
            None => return Some(genesis.clone()),
            Some(Ok(trust)) if trust.genesis == genesis.genesis => return Some(trust),
            Some(Ok(_)) => format!("{} is of another network", self.file.display()),
            Some(Err(error)) => error.to_string(),
        };
        self.report(Some(format!("{cause}; run `weft committee trust FILE --replace`")));
        None
    }

    /// Logs each new reason for missing proofs. `None` after a proof.
    pub(super) fn report(&self, cause: Option<String>) {
        let before = std::mem::replace(&mut *self.reported.lock(), cause.clone());
        if let Some(cause) = cause.filter(|cause| before.as_ref() != Some(cause)) {
            tracing::warn!(file = %self.file.display(), "events get no proofs: {cause}");
        }
    }
}
