//! Trust in a node: the committee that must prove its answers, and its warning of a split.
//!
//! Invariant: a client that trusts a recovery submits nothing to a node that lacks it.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
};

use reqwest::Response;
use weft_core::digest::GenesisId;

use super::NodeClient;
use crate::host::{
    ClientError, Problem, Status, codes,
    network::{EpochInfo, RECOVERY_REPORTED, WARNING_HEADER},
};

/// Receiver of the warnings of nodes.
#[derive(Clone)]
pub(super) struct Warnings(Arc<dyn Fn(&str) + Send + Sync>);

impl fmt::Debug for Warnings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Warnings").finish_non_exhaustive()
    }
}

/// Source of the last trusted recovery.
#[derive(Clone)]
pub(super) struct TrustedRecovery(Arc<dyn Fn() -> Option<(GenesisId, u32)> + Send + Sync>);

impl fmt::Debug for TrustedRecovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TrustedRecovery").finish_non_exhaustive()
    }
}

impl NodeClient {
    /// Refuses submissions to nodes that lack a committee recovery. `last` returns the network and
    /// the epoch of the last recovery file that the user trusts, and is called for each submission.
    #[must_use]
    pub fn with_trusted_recovery(
        self,
        last: impl Fn() -> Option<(GenesisId, u32)> + Send + Sync + 'static,
    ) -> Self {
        Self { recovery: Some(TrustedRecovery(Arc::new(last))), ..self }
    }

    /// Selects a node that has the trusted recovery, if there is such a recovery.
    pub(in crate::host) async fn select_recovered(&self) -> Result<(), ClientError> {
        if self.recovery.as_ref().is_none_or(|TrustedRecovery(last)| last().is_none()) {
            return Ok(());
        }
        self.fail_over(|node| async move { node.check_recovery().await }).await
    }

    /// Fails if this pinned node lacks the trusted recovery of its network.
    pub(super) async fn check_recovery(&self) -> Result<(), ClientError> {
        let trusted = self.recovery.as_ref().and_then(|TrustedRecovery(last)| last());
        let shown = &self.endpoint().recovery_epoch;
        let trusted = trusted.filter(|(_, epoch)| shown.load(Ordering::Relaxed) != *epoch);
        let Some((genesis, epoch)) = trusted else { return Ok(()) };
        let status = self.exchange(self.get(&["v1", "status"], &[])).await?;
        let path = ["v1", "network", "configs", &epoch.to_string()];
        let has_it = match self.exchange(self.get(&path, &[])).await {
            Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => false,
            answer => self.parsed::<EpochInfo>(&answer?)?.from_recovery_file,
        };
        if has_it || self.parsed::<Status>(&status)?.genesis != genesis {
            shown.store(epoch, Ordering::Relaxed);
            return Ok(());
        }
        let detail = format!(
            "the node at {} lacks the trusted recovery of epoch {epoch}, so it gets no \
             transactions; select a node of the recovered network",
            self.endpoint().base.origin().ascii_serialization()
        );
        let code = codes::REPLACED_CHAIN.to_owned();
        Err(Problem { status: 503, code, detail, retry_after: None }.into())
    }

    /// Sets the genesis or committee file against which `weft-sdk` verifies the proofs of these
    /// nodes.
    #[must_use]
    pub fn with_committee_file(self, file: Option<PathBuf>) -> Self {
        Self { committee_file: file.map(Arc::from), ..self }
    }

    /// Returns the file of [`Self::with_committee_file`].
    pub fn committee_file(&self) -> Option<&Path> {
        self.committee_file.as_deref()
    }

    /// Calls `receiver` when a node begins to warn that a committee recovery may have replaced its
    /// chain. The text is for people.
    #[must_use]
    pub fn with_warnings(self, receiver: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { warnings: Some(Warnings(Arc::new(receiver))), ..self }
    }

    /// Passes on the warning in a response, unless the last response had it too.
    pub(super) fn note_warning(&self, response: &Response) {
        let Some(Warnings(receiver)) = &self.warnings else { return };
        let header = response.headers().get(WARNING_HEADER);
        let warns = header.is_some_and(|code| code == RECOVERY_REPORTED);
        let endpoint = self.endpoint();
        if !endpoint.has_warned.swap(warns, Ordering::Relaxed) && warns {
            // The origin has no password.
            let node = endpoint.base.origin().ascii_serialization();
            receiver(&format!(
                "the node at {node} may continue a chain that a committee recovery has replaced, \
                 so what it calls final may not count; use another node, and ask its operator to \
                 run `weft doctor`"
            ));
        }
    }
}
