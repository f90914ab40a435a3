//! Context: the parts of the gateway that all companies share.

use std::{path::PathBuf, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::OnceCell;
use weft_api::NodeClient;
use weft_core::{address::Address, keys::Sign as _, time::Time};
use weft_readings::BuyerEndpoint;

use super::{budget::CommonBudget, trust::TrustedCommittee};
use crate::{
    clock::Clock,
    hosted::{EndpointLookup, Host},
    ingest::Ingest,
    private::ChunkStore,
    queue::{Backlog, CurrentStore},
    supervise::QueueSupervisor,
};

/// Queue, chunks, node and socket of the gateway.
pub(crate) struct Context {
    pub(super) ingest: Arc<Ingest>,
    pub(super) queue: Arc<CurrentStore>,
    pub(super) chunks: Arc<ChunkStore>,
    /// Account that posts the batches.
    pub(super) account: Address,
    pub(super) registry: PathBuf,
    pub(super) node: NodeClient,
    pub(super) trust: TrustedCommittee,
    /// Opened for the first source.
    pub(super) socket: OnceCell<Arc<BuyerEndpoint>>,
    pub(super) find_endpoint: Option<Arc<EndpointLookup>>,
    pub(super) budget: Arc<CommonBudget>,
    backlog: Arc<Mutex<Backlog>>,
    clock: Clock,
}

impl Context {
    pub(crate) fn new(
        queue: &QueueSupervisor,
        ingest: Arc<Ingest>,
        registry: PathBuf,
        host: &Host,
    ) -> Self {
        Self {
            ingest,
            queue: queue.current.clone(),
            chunks: queue.chunks.clone(),
            account: queue.key.signs_for(),
            trust: TrustedCommittee::beside(&registry),
            registry,
            node: queue.node.clone(),
            socket: OnceCell::new(),
            find_endpoint: host.find_endpoint.clone(),
            budget: CommonBudget::new(),
            backlog: queue.backlog.clone(),
            clock: queue.clock.clone(),
        }
    }

    /// Returns the time of the network.
    pub(super) fn now(&self) -> Time {
        self.clock.date(self.clock.now())
    }

    /// Whether the queue needs all remaining space of the disk.
    pub(super) fn is_disk_full(&self) -> bool {
        let queued = self.backlog.lock().stats().bytes;
        self.queue.shortage(queued).is_some()
    }
}
