//! Receipt logs: one task numbers the receipts of all sessions, and writes many with one sync.
//!
//! Invariant: a receipt and the length of its log change in one atomic batch, so a crash leaves no
//! gap and no number is used twice.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use tokio::sync::{Mutex as AsyncMutex, mpsc, oneshot};
use weft_core::codec::Encode as _;

use super::{PAGE, PrivateStore, Records, commands::NewCommand, numbered, shutdown, single, split};
use crate::{
    access::{Receipt, ReceiptLog, permit::Permit},
    store::{GroupCommitWriter, StoreError, Table, WriteBatch},
};

pub(super) const LOG: u8 = b'l';
const RECEIPT: u8 = b'r';

/// Receipt without its number, with the command that it stands for.
pub(super) struct NewReceipt {
    pub(super) log: ReceiptLog,
    pub(super) receipt: Receipt,
    pub(super) command: Option<NewCommand>,
}

/// Receipt that waits for its number and its sync.
pub(super) struct Append {
    new: NewReceipt,
    done: oneshot::Sender<Result<u64, String>>,
}

/// Starts the task that writes receipts. The task ends with the last sender. Senders wait while
/// the queue is full.
pub(super) fn start_appender(
    records: Records,
    writer: GroupCommitWriter,
    numbering: Arc<AsyncMutex<()>>,
) -> mpsc::Sender<Append> {
    let (appends, mut queue) = mpsc::channel::<Append>(PAGE);
    tokio::spawn(async move {
        let mut group = Vec::new();
        while queue.recv_many(&mut group, PAGE).await > 0 {
            let (receipts, callers): (Vec<_>, Vec<_>) =
                group.drain(..).map(|one| (one.new, one.done)).unzip();
            let _numbering = numbering.lock().await;
            let written = match records.query(move |records| records.append(receipts)).await {
                Ok((writes, numbers)) => writer.write(writes).await.map(|()| numbers),
                Err(error) => Err(error),
            };
            let results = match written {
                Ok(numbers) => Vec::from_iter(numbers.into_iter().map(Ok)),
                Err(error) => vec![Err(error.to_string()); callers.len()],
            };
            for (done, result) in callers.into_iter().zip(results) {
                // An error means that the session has ended.
                let _ = done.send(result);
            }
        }
    });
    appends
}

impl PrivateStore {
    /// Returns after the receipt for these chunks is on disk.
    pub(super) async fn append_receipt(
        &self,
        permit: Permit,
        first: u64,
        last: u64,
    ) -> Result<(), StoreError> {
        let new =
            NewReceipt { log: permit.log(), receipt: permit.receipt(first, last), command: None };
        self.append(new).await.map(drop)
    }

    /// Returns the number of the receipt, once that is on disk.
    pub(super) async fn append(&self, new: NewReceipt) -> Result<u64, StoreError> {
        let (done, result) = oneshot::channel();
        self.appends.send(Append { new, done }).await.map_err(|_| shutdown())?;
        result.await.map_err(|_| shutdown())?.map_err(|cause| StoreError::Stopped { cause })
    }
}

impl Records {
    /// Numbers `receipts`, and returns their writes and numbers.
    fn append(&self, receipts: Vec<NewReceipt>) -> Result<(WriteBatch, Vec<u64>), StoreError> {
        let mut writes = WriteBatch::default();
        let mut lengths = BTreeMap::new();
        let mut numbers = Vec::with_capacity(receipts.len());
        for NewReceipt { log, receipt, command } in receipts {
            let log = log.id();
            let number = lengths.get(&log).copied().map_or_else(|| self.log_length(&log), Ok)?;
            let receipt = Receipt { number, ..receipt }.to_bytes();
            writes.put(Table::Single, &numbered(&single(RECEIPT, &log), number), receipt);
            writes.put(Table::Single, &single(LOG, &log), (number + 1).to_le_bytes().to_vec());
            command.iter().for_each(|command| command.put(&log, number, &mut writes));
            lengths.insert(log, number + 1);
            numbers.push(number);
        }
        Ok((writes, numbers))
    }

    pub(super) fn log_length(&self, log: &[u8]) -> Result<u64, StoreError> {
        self.counter(&single(LOG, log))
    }

    /// Reads the receipts with these numbers; `None` for each one that was lost.
    pub(super) fn receipts(
        &self,
        log: &[u8],
        numbers: Range<u64>,
    ) -> Result<Vec<Option<Receipt>>, StoreError> {
        let prefix = single(RECEIPT, log);
        let read = |number| {
            let found = self.0.read(Table::Single, &numbered(&prefix, number))?;
            found.map(|value| Ok(split(&value, "a receipt")?.0)).transpose()
        };
        numbers.map(read).collect()
    }
}
