//! Sessions with a gateway: a store that can fail at each write, and a ledger that tests change.

#![allow(
    clippy::cast_possible_truncation,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test may panic"
)]

mod audits;
mod copies;
mod crashes;
mod erasures;
mod fleet;
mod restores;
mod rights;
mod scopes;

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicI64, Ordering},
};

use bytes::Bytes;
use tokio::sync::mpsc;
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    device::{
        AccountRef, Actions, Device, Grant, GrantLink, GrantState, Purpose, Receiver, Rights, Scope,
    },
    digest::{BodyId, KeyId},
    keys::{DeviceKey, DeviceVerifier, Scheme, Sign as _},
    market::batch::Reading,
    time::Time,
    tx::{ContentType, StreamName},
    units::Amount,
};
use weft_sealed::access::{
    AccessHost, AccessService, ChunkQuery, Finding, LedgerView, PendingChunk, PrivateStore,
    PrivateStream, Query, Receipt, ReceiptAudit, ReceiptLog, ReceiptRoot, Request, Response,
    SignedRequest,
};
use weft_sealed::{
    frame::Exporter,
    ledger_error::LedgerFuture,
    store::{MemoryStore, Store, StoreError, Table, WriteBatch},
};

const NOW: Time = Time::from_millis(1_760_000_000_000);
const EXPORTER: Exporter = [0xee; 32];
const DEVICE: Address = Address::of(KeyId([0xde; 32]));
const GRANT: BodyId = BodyId([0x67; 32]);

/// Seeds of the accounts.
const OWNER: u8 = 1;
const READER: u8 = 2;
const STRANGER: u8 = 3;

fn key(seed: u8) -> DeviceKey {
    DeviceKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap()
}

fn address(seed: u8) -> Address {
    Address::of(key(seed).public_key().id())
}

fn stream() -> PrivateStream {
    let device = AccountRef { address: DEVICE, generation: 1 };
    PrivateStream { device, name: StreamName::parse("hall/temp").unwrap() }
}

fn reading(message: u64) -> Reading {
    Reading { time: NOW, content_type: ContentType::TEXT, bytes: message.to_string().into() }
}

fn whole_stream() -> ChunkQuery {
    ChunkQuery { grant: Some(GRANT), stream: stream().name, next: 0, follow: false }
}

fn signed(seed: u8, query: Query) -> SignedRequest {
    Request { account: address(seed), device: DEVICE, query }.sign(&key(seed), &EXPORTER).unwrap()
}

/// The process of a gateway on a disk. All writes fail from the crash on.
struct CrashingStore {
    disk: Arc<MemoryStore>,
    /// Number of writes before the crash.
    writes_left: AtomicI64,
    /// Whether the write of the crash reaches the disk.
    keeps_last: bool,
}

impl Store for CrashingStore {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        let left = self.writes_left.fetch_sub(1, Ordering::SeqCst);
        if left > 0 || (left == 0 && self.keeps_last) {
            self.disk.write(batch)?;
        }
        if left > 0 { Ok(()) } else { Err(StoreError::Stopped { cause: "crash".to_owned() }) }
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.disk.read(table, key)
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.disk.list(table, from, limit)
    }
}

/// The ledger. The key of the view is set only for an account that has replaced its key.
struct TestLedger(Mutex<LedgerView>);

impl AccessHost for TestLedger {
    fn now(&self) -> Time {
        NOW
    }

    fn view<'a>(&'a self, request: &'a Request) -> LedgerFuture<'a, LedgerView> {
        let view = self.0.lock().unwrap().clone();
        let key = if view.key.is_zero() { request.account.first_key() } else { view.key };
        Box::pin(async move { Ok(LedgerView { key, ..view }) })
    }
}

fn initial_view() -> LedgerView {
    let generation = 1_u32.to_le_bytes().to_vec();
    let fields = [DEVICE.to_bytes(), address(OWNER).to_bytes(), generation, NOW.to_bytes()];
    // A key, and then no state, origin, sale, lock or bond.
    let device = Device::from_bytes(&[fields.concat(), vec![7; 32], vec![0; 53]].concat()).unwrap();
    let receiver = Receiver::Account(AccountRef { address: address(READER), generation: 0 });
    let rights = Rights {
        device: Some(device.reference()),
        purpose: Purpose::from_name("research").unwrap(),
        ..Rights::new(receiver, Actions::READ, Scope::parse("hall/*").unwrap())
    };
    let (giver, state, bond) = (device.owner, GrantState::Given, Amount(1));
    let grant = Grant { id: GRANT, giver, rights, state, bond, created: NOW, expiry: None };
    let chain = vec![GrantLink { grant, receiver_generation: Some(0) }];
    LedgerView { committed: NOW, key: KeyId::ZERO, device: Some(device), chain }
}

struct Gateway {
    disk: Arc<MemoryStore>,
    store: PrivateStore,
    ledger: Arc<TestLedger>,
    service: Arc<AccessService>,
}

impl Gateway {
    fn open(disk: Arc<MemoryStore>, writes: i64, keeps_last: bool) -> Self {
        let process = CrashingStore { disk: disk.clone(), writes_left: writes.into(), keeps_last };
        let store = PrivateStore::open(Arc::new(process));
        let (ledger, verify) = (Arc::new(TestLedger(initial_view().into())), DeviceVerifier);
        let service = AccessService::new(store.clone(), ledger.clone(), DEVICE, Arc::new(verify));
        Self { disk, store, ledger, service: Arc::new(service) }
    }

    /// Whether the disk has neither packed nor plain chunks.
    fn has_no_chunks(&self) -> bool {
        let is_empty = |table| self.disk.list(table, &[], 1).unwrap().is_empty();
        let packed = self.disk.list_between(Table::Single, b"B", b"D", 1).unwrap();
        packed.is_empty() && is_empty(Table::Chunk) && is_empty(Table::Ciphertext)
    }

    /// Opens a gateway that has one final chunk for each message below `count`.
    async fn with_chunks(count: u64) -> Self {
        let gateway = Self::open(Arc::default(), i64::MAX, false);
        for message in 0..count {
            gateway.deliver(&[message]).await.unwrap();
        }
        gateway
    }

    /// Returns the chunk of the first queued message, as a gateway does.
    async fn chunk_of(&self, queued: &[u64]) -> Result<PendingChunk, StoreError> {
        let readings = queued.iter().map(|message| (*message, reading(*message))).collect();
        match self.store.pending(&stream(), queued[0]).await? {
            Some(chunk) => Ok(chunk),
            None => self.store.seal(&stream(), readings).await,
        }
    }

    async fn deliver(&self, queued: &[u64]) -> Result<(), StoreError> {
        self.chunk_of(queued).await?;
        self.store.finish(&stream(), queued[0], BodyId([0xb0; 32])).await
    }

    fn change(&self, change: impl FnOnce(&mut LedgerView)) {
        change(&mut self.ledger.0.lock().unwrap());
    }

    fn request(&self, request: &SignedRequest) -> mpsc::Receiver<Response> {
        let (service, request) = (self.service.clone(), request.clone());
        let (out, responses) = mpsc::channel(1);
        tokio::spawn(async move { service.respond(&request, &EXPORTER, out).await });
        responses
    }

    async fn responses(&self, request: &SignedRequest) -> Vec<Response> {
        let (mut session, mut all) = (self.request(request), Vec::new());
        while let Some(response) = session.recv().await {
            all.push(response);
        }
        all
    }

    /// The receipts on disk, with their keys.
    fn receipts(&self) -> Vec<(Vec<u8>, Receipt)> {
        let records = self.disk.list(Table::Single, b"r", usize::MAX).unwrap().into_iter();
        let records = records.take_while(|(key, _)| key[0] == b'r');
        records.map(|(key, value)| (key, Receipt::from_bytes(&value).unwrap())).collect()
    }

    /// Posts the new roots to `posted`.
    async fn post_roots(&self, posted: &Mutex<Vec<ReceiptRoot>>) -> Result<(), StoreError> {
        let post = |root| {
            posted.lock().unwrap().push(root);
            std::future::ready(true)
        };
        self.store.post_roots(post).await
    }

    /// Audits the log of the owner. Returns the number of receipts with a valid path, and the
    /// findings.
    async fn audit(&self, posted: &Mutex<Vec<ReceiptRoot>>) -> (usize, Vec<Finding>) {
        let log = ReceiptLog { device: DEVICE, owner: address(OWNER) };
        let (mut audit, mut proved) = (ReceiptAudit::new(log, posted.lock().unwrap().clone()), 0);
        for response in self.responses(&signed(OWNER, Query::Receipts)).await {
            match Response::from_bytes(&response.to_bytes()).unwrap() {
                Response::Accepted { .. } => {}
                Response::Receipts(page) => {
                    let page = audit.handle_page(page);
                    proved += page.root.map_or(0, |_| page.receipts.len());
                }
                Response::UpToDate { next } => return (proved, audit.finish(next)),
                other => panic!("{other:?}"),
            }
        }
        panic!("the log has no end")
    }
}

/// The readings in the chunks among `responses`.
fn readings(responses: &[Response]) -> Vec<Reading> {
    let chunks = responses.iter().filter_map(|response| match response {
        Response::Chunk(chunk) => Some(chunk.open().unwrap()),
        _ => None,
    });
    chunks.flatten().collect()
}
