//! Trust in a node: the committee that must prove its answers, and its warning of a split.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
};

use reqwest::Response;

use super::NodeClient;
use crate::host::network::{RECOVERY_REPORTED, WARNING_HEADER};

/// Receiver of the warnings of nodes.
#[derive(Clone)]
pub(super) struct Warnings(Arc<dyn Fn(&str) + Send + Sync>);

impl fmt::Debug for Warnings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Warnings").finish_non_exhaustive()
    }
}

impl NodeClient {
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
