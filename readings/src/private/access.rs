//! Access to a private stream whose device, gateway and Grant are known.

use std::{collections::HashMap, net::SocketAddr, sync::Arc};

use parking_lot::Mutex;
use weft_core::{
    device::Device,
    digest::{BodyId, NodeId},
    tx::StreamName,
};
use weft_sealed::access::{AccessClientError, ChunkQuery};
use weft_text::Notes;

use super::{ChunkReader, RemoteGateway};

/// A private stream that the user may read.
pub struct StreamAccess {
    /// The device, as the ledger has it.
    pub device: Device,
    /// The name of the stream, with that of its device.
    pub stream: StreamName,
    /// `None` for the owner.
    pub grant: Option<BodyId>,
    /// The gateway that stores the stream.
    pub gateway: Arc<RemoteGateway>,
    /// The receiver of the notes of each reader.
    pub notes: Notes,
}

/// Sockets for the gateways of one user, by their endpoints.
pub type Gateways = HashMap<(NodeId, SocketAddr), Arc<RemoteGateway>>;

impl StreamAccess {
    /// Uses the socket in `known` for this gateway, so that many streams need only one.
    pub fn share_gateway(&mut self, known: &Mutex<Gateways>) {
        let mut known = known.lock();
        let endpoint = (self.gateway.endpoint.id, self.gateway.endpoint.address);
        self.gateway = known.entry(endpoint).or_insert_with(|| self.gateway.clone()).clone();
    }

    /// Reads from chunk `next` on.
    pub async fn read(&self, next: u64, follow: bool) -> Result<ChunkReader, AccessClientError> {
        let query = ChunkQuery { grant: self.grant, stream: self.stream.clone(), next, follow };
        ChunkReader::open(self.gateway.clone(), self.device.id, query, self.notes).await
    }
}
