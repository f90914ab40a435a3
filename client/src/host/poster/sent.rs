//! Cache of acknowledged bodies, for nodes that cannot return them.
//!
//! After a failover the next node may lack a body, and a node with reader tokens withholds it.

use std::{
    collections::VecDeque,
    sync::{Mutex, PoisonError},
};

use weft_core::{digest::BodyId, tx::SealedBody};

/// Cached bodies, of at most 32 KiB each. The oldest is evicted.
const BODIES_MAX: usize = 64;

/// The newest acknowledged bodies of a poster.
#[derive(Default)]
pub(super) struct SentBodies(Mutex<VecDeque<(BodyId, SealedBody)>>);

impl SentBodies {
    pub(super) fn insert(&self, id: BodyId, sealed: &SealedBody) {
        let mut bodies = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        bodies.truncate(BODIES_MAX - 1);
        bodies.push_front((id, sealed.clone()));
    }

    pub(super) fn find(&self, id: BodyId) -> Option<SealedBody> {
        let bodies = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        bodies.iter().find(|(cached, _)| *cached == id).map(|(_, sealed)| sealed.clone())
    }
}
