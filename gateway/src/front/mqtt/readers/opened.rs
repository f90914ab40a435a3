//! Opened streams: those that the gateway gives to a reader token without asking the node.

use std::sync::Arc;

use weft_client::host::{Access, StreamPattern};

use crate::hosted::DeviceRights;

/// The default opens nothing.
#[derive(Clone, Default)]
pub(super) struct OpenedStreams {
    patterns: Arc<[StreamPattern]>,
    /// The name of the token, with the record of the site that keeps it from later devices.
    narrowed: Option<(String, Arc<dyn DeviceRights>)>,
}

impl OpenedStreams {
    pub(super) fn new(access: &Access, rights: Option<Arc<dyn DeviceRights>>) -> Self {
        Self { patterns: access.read.as_slice().into(), narrowed: access.name.clone().zip(rights) }
    }

    pub(super) fn contains(&self, stream: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.matches(stream))
            && self
                .narrowed
                .as_ref()
                .is_none_or(|(token, rights)| rights.token_opens(token, stream))
    }
}
