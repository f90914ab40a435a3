//! The access service of a gateway inside of the benchmark, on a store of the caller's choice.

use std::sync::Arc;

use bytes::Bytes;
use tokio::task::{JoinHandle, JoinSet};
use weft_cli::{failure::Failure, ports::loopback};
use weft_client::host::{
    NodeClient, machine_time,
    market::{SellerEndpoint, ledger_view},
};
use weft_core::{address::NetworkKind, keys::HostVerifier, message::PeerAddress, time::Time};
use weft_market::{
    access::{AccessHost, AccessService, LedgerView, PrivateStore, Request},
    drive::LedgerFuture,
    store::{FjallStore, Store, StoreError, Table, WriteBatch},
};

use super::fixture::Fixture;

/// Running service. Stops when dropped.
pub(super) struct LocalService {
    pub(super) endpoint: PeerAddress,
    acceptor: JoinHandle<()>,
}

/// Store that discards all writes. The only writes of a session are its receipts.
pub(super) struct DiscardingStore(pub(super) Arc<FjallStore>);

struct NodeHost(NodeClient);

impl LocalService {
    pub(super) async fn start(store: Arc<dyn Store>, fixture: &Fixture) -> Result<Self, Failure> {
        let host = Arc::new(NodeHost(fixture.net.client(0).clone()));
        let store = PrivateStore::open(store);
        let verify = Arc::new(HostVerifier);
        let service = Arc::new(AccessService::new(store, host, fixture.owner, verify));
        let mut socket = SellerEndpoint::open(loopback(0), Vec::new(), [1; 32]).await?;
        let address = *socket.addresses.first().expect("an endpoint has its own address");
        let endpoint = PeerAddress { id: socket.endpoint, address };
        let acceptor = tokio::spawn(async move {
            let mut sessions = JoinSet::new();
            while let Some(reader) = socket.guests.accept().await {
                let service = service.clone();
                sessions.spawn(async move { service.serve(&reader.connection).await });
            }
            // Moves the whole endpoint into the task, so that its socket stays open.
            drop(socket);
        });
        Ok(Self { endpoint, acceptor })
    }
}

impl Drop for LocalService {
    fn drop(&mut self) {
        self.acceptor.abort();
    }
}

impl AccessHost for NodeHost {
    fn now(&self) -> Time {
        machine_time()
    }

    fn view<'a>(&'a self, request: &'a Request) -> LedgerFuture<'a, LedgerView> {
        Box::pin(ledger_view(&self.0, NetworkKind::Test, request))
    }
}

impl Store for DiscardingStore {
    fn write(&self, _: &WriteBatch) -> Result<(), StoreError> {
        Ok(())
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.0.read(table, key)
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.0.list(table, from, limit)
    }

    fn list_between(
        &self,
        table: Table,
        from: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.0.list_between(table, from, end, limit)
    }
}
