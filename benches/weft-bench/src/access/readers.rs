//! Readers: read the whole stream in a loop, and count each key that they receive.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::{sync::watch, task::JoinSet, time::sleep};
use weft_cli::failure::Failure;
use weft_client::host::market::BuyerEndpoint;
use weft_core::{
    address::Address,
    keys::{HostKey, Scheme, Sign as _},
    message::PeerAddress,
};
use weft_market::access::{
    AccessClient, AccessClientError, Query, ReceiptAudit, ReceiptEvent, ReceiptLog, Request,
};

use super::fixture::Fixture;

/// Pause after a lost connection.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// Running readers.
pub(super) struct Readers {
    stop: watch::Sender<()>,
    tasks: JoinSet<Result<Reader, AccessClientError>>,
}

/// Number of received keys, by reader and sequence.
pub(super) struct ReceivedKeys(BTreeMap<Address, Vec<u64>>);

/// Result of the comparison of keys and receipts.
pub(super) struct AuditReport {
    pub(super) receipts: u64,
    pub(super) keys_without_receipt: u64,
    pub(super) findings: Vec<String>,
}

struct Reader {
    socket: Arc<BuyerEndpoint>,
    gateway: PeerAddress,
    request: Request,
    key: HostKey,
    /// Number of received keys, by sequence.
    keys: Vec<u64>,
}

impl Readers {
    pub(super) async fn start(
        fixture: &Fixture,
        gateway: PeerAddress,
        count: u8,
    ) -> Result<Self, Failure> {
        let stop = watch::channel(()).0;
        let mut tasks = JoinSet::new();
        for number in 0..count {
            let key =
                HostKey::from_seed(Scheme::MlDsa44, &[number; 32]).map_err(Failure::failed)?;
            let account = Address::of(key.public_key().id());
            let query = fixture.reader_query()?;
            let request = Request { account, device: fixture.device, query };
            let socket = BuyerEndpoint::open().await?;
            let mut stop = stop.subscribe();
            let mut reader = Reader { socket, gateway, request, key, keys: Vec::new() };
            tasks.spawn(async move {
                tokio::select! {
                    error = reader.run() => Err(error),
                    _ = stop.changed() => Ok(reader),
                }
            });
        }
        Ok(Self { stop, tasks })
    }

    pub(super) async fn stop(self) -> Result<ReceivedKeys, Failure> {
        drop(self.stop);
        let readers = self.tasks.join_all().await.into_iter();
        let keys = readers.map(|reader| reader.map(|one| (one.request.account, one.keys)));
        Ok(ReceivedKeys(keys.collect::<Result<_, _>>()?))
    }
}

impl Reader {
    /// Reads until a permanent error.
    async fn run(&mut self) -> AccessClientError {
        loop {
            match self.read_once().await {
                Ok(()) => {}
                Err(error) if error.is_transient() => sleep(RECONNECT_PAUSE).await,
                Err(error) => return error,
            }
        }
    }

    async fn read_once(&mut self) -> Result<(), AccessClientError> {
        let request = self.request.clone();
        let mut client =
            AccessClient::connect(&*self.socket, self.gateway, request, &self.key).await?;
        let mut sequence = 0;
        while client.next_chunk().await?.is_some() {
            match self.keys.get_mut(sequence) {
                Some(count) => *count += 1,
                None => self.keys.push(1),
            }
            sequence += 1;
        }
        Ok(())
    }
}

impl ReceivedKeys {
    pub(super) fn total(&self) -> u64 {
        self.0.values().flatten().sum()
    }

    /// Fetches the receipts as the owner, and subtracts each from the keys of its reader.
    pub(super) async fn audit(mut self, fixture: &Fixture) -> Result<AuditReport, Failure> {
        let mut client = fixture.connect_owner(Query::Receipts).await?;
        let log = ReceiptLog { device: fixture.device, owner: fixture.owner };
        let mut audit = ReceiptAudit::new(log, []);
        let receipts = loop {
            let page = match client.next_receipts().await? {
                ReceiptEvent::Page(page) => audit.handle_page(page),
                ReceiptEvent::End(end) => break end,
            };
            for (receipt, _) in page.receipts {
                let counts = (0..).zip(self.0.get_mut(&receipt.reader).into_iter().flatten());
                let covered = counts.filter(|(at, _)| (receipt.first..=receipt.last).contains(at));
                covered.for_each(|(_, count)| *count = count.saturating_sub(1));
            }
        };
        let findings = audit.finish(receipts).iter().map(ToString::to_string).collect();
        Ok(AuditReport { receipts, keys_without_receipt: self.total(), findings })
    }
}
