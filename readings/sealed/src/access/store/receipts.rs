//! Receipt logs: the receipts of all sessions, the commands among them, and the roots over them.
//!
//! One task numbers the receipts, and writes many with one sync.
//!
//! Invariants:
//! - A receipt and the length of its log change in one atomic batch, so a crash leaves no gap and
//!   no number is used twice.
//! - A command and its key against repeats are in that batch too. So each command that has left the
//!   gateway is in the log, and a repeat finds it. The store does not read commands or results.
//! - A root is on disk before it is posted, and is posted before the next one is created. So a
//!   crash leads to no second root over the same receipts.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use tokio::sync::{Mutex as AsyncMutex, mpsc, oneshot};
use weft_core::{
    codec::{Encode as _, Reader, encode_blob},
    commit::merkle::{self, Path},
};

use super::{PAGE, PrivateStore, Records, numbered, shutdown, single, split, split_array};
use crate::{
    access::{
        Receipt, ReceiptLog, ReceiptPage, ReceiptRoot, permit::Permit, receipt::ROOT_RECEIPTS_MAX,
    },
    store::{GroupCommitWriter, Store as _, StoreError, Table, WriteBatch},
};

const LOG: u8 = b'l';
const RECEIPT: u8 = b'r';
const ROOT: u8 = b'o';
const HEAD: u8 = b'h';
const COMMAND: u8 = b'n';
const REPEAT_KEY: u8 = b'i';
const REFUSED: u8 = b'u';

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

/// Extent of a log at one moment.
#[derive(Clone, Copy, Debug)]
pub(in crate::access) struct LogExtent {
    /// Number of receipts that have a root.
    covered: u64,
    /// Number of receipts.
    pub(in crate::access) length: u64,
}

/// A command of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredCommand {
    /// Number of its receipt.
    pub number: u64,
    /// The command, as the gateway has encoded it.
    pub command: Vec<u8>,
    /// The result; empty while the command has none.
    pub result: Vec<u8>,
}

/// A page of a log, with the commands among its receipts.
#[derive(Clone, Debug)]
pub struct CommandPage {
    /// The receipts, also those of reads, because an audit needs all.
    pub receipts: ReceiptPage,
    /// The commands.
    pub commands: Vec<StoredCommand>,
    /// Number after the page.
    pub next: u64,
    /// Number after the log.
    pub end: u64,
    /// Number of refused commands.
    pub refused: u64,
}

pub(super) struct NewCommand {
    repeat_key: [u8; 32],
    command: Vec<u8>,
}

impl NewCommand {
    pub(super) fn put(&self, log: &[u8], number: u64, writes: &mut WriteBatch) {
        put_command(log, number, &self.command, &[], writes);
        let key = [single(REPEAT_KEY, log), self.repeat_key.to_vec()].concat();
        writes.put(Table::Single, &key, number.to_le_bytes().to_vec());
    }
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

    /// Creates roots over all new receipts, and passes each root to `post`, in order.
    /// `post` returns whether the root will reach the ledger; otherwise the next call passes the
    /// root again. A crash can also repeat a root. Calls must not overlap.
    pub async fn post_roots<F: Future<Output = bool>>(
        &self,
        post: impl Fn(ReceiptRoot) -> F,
    ) -> Result<(), StoreError> {
        for (log, length) in self.records.query(|records| records.all(LOG)).await? {
            let log: [u8; 32] = split_array(&log, "a receipt log")?.0;
            let length = u64::from_le_bytes(split_array(&length, "a receipt log")?.0);
            let next_root = move |records: &Records| records.next_root(&log, length);
            while let Some((root, writes)) = self.records.query(next_root).await? {
                self.writer.write(writes).await?;
                if !post(root).await {
                    return Ok(());
                }
                let mut writes = WriteBatch::default();
                put_head(&log, &root, true, &mut writes);
                self.writer.write(writes).await?;
            }
        }
        Ok(())
    }

    /// Continues the logs after `roots`, which the ledger has in this order and a restored store
    /// may lack. The receipts under a root that the store cannot rebuild count as lost. Idempotent.
    /// The call must not overlap with [`Self::post_roots`].
    pub async fn adopt_roots(&self, roots: Vec<ReceiptRoot>) -> Result<(), StoreError> {
        let _numbering = self.numbering.lock().await;
        let writes = self.records.query(move |records| records.adopt(&roots)).await?;
        self.writer.write(writes).await
    }

    pub(in crate::access) async fn extent(&self, log: ReceiptLog) -> Result<LogExtent, StoreError> {
        let read = move |records: &Records| {
            let covered = records.newest_root(&log.id())?.map_or(0, |(root, _)| root.end());
            Ok(LogExtent { covered, length: records.log_length(&log.id())? })
        };
        self.records.query(read).await
    }

    /// Returns the page that begins at the number `from`, and the number after the page.
    pub(in crate::access) async fn page(
        &self,
        log: ReceiptLog,
        extent: LogExtent,
        from: u64,
    ) -> Result<(ReceiptPage, u64), StoreError> {
        self.records.query(move |records| records.page(&log.id(), extent, from)).await
    }

    /// Adds a command with its receipt, and returns the number that the receipt has on disk.
    pub async fn append_command(
        &self,
        (log, receipt): (ReceiptLog, Receipt),
        repeat_key: [u8; 32],
        command: Vec<u8>,
    ) -> Result<u64, StoreError> {
        let command = Some(NewCommand { repeat_key, command });
        self.append(NewReceipt { log, receipt, command }).await
    }

    /// Stores the result of the command `number`.
    pub async fn finish_command(
        &self,
        (log, number): (ReceiptLog, u64),
        command: &[u8],
        result: &[u8],
    ) -> Result<(), StoreError> {
        let mut writes = WriteBatch::default();
        put_command(&log.id(), number, command, result, &mut writes);
        self.writer.write(writes).await
    }

    /// Returns the command that was added with `repeat_key`.
    pub async fn find_command(
        &self,
        log: ReceiptLog,
        repeat_key: [u8; 32],
    ) -> Result<Option<StoredCommand>, StoreError> {
        let find = move |records: &Records| {
            let key = [single(REPEAT_KEY, &log.id()), repeat_key.to_vec()].concat();
            let Some(value) = records.0.read(Table::Single, &key)? else { return Ok(None) };
            let number = u64::from_le_bytes(split_array(&value, "the key of a command")?.0);
            records.command(&log.id(), number)
        };
        self.records.query(find).await
    }

    /// Adds to the number of refused commands. Calls for one log must not overlap.
    pub async fn count_refused(&self, log: ReceiptLog, count: u64) -> Result<(), StoreError> {
        let key = single(REFUSED, &log.id());
        let mut writes = WriteBatch::default();
        let before = self.records.query(move |records| records.refused(&log.id())).await?;
        writes.put(Table::Single, &key, before.saturating_add(count).to_le_bytes().to_vec());
        self.writer.write(writes).await
    }

    /// Returns the page that begins at the number `from`.
    pub async fn command_page(
        &self,
        log: ReceiptLog,
        from: u64,
    ) -> Result<CommandPage, StoreError> {
        let extent = self.extent(log).await?;
        let (receipts, next) = self.page(log, extent, from.min(extent.length)).await?;
        let read = move |records: &Records| {
            let mut commands = Vec::new();
            for (receipt, _) in &receipts.receipts {
                commands.extend(records.command(&log.id(), receipt.number)?);
            }
            let refused = records.refused(&log.id())?;
            Ok(CommandPage { receipts, commands, next, end: extent.length, refused })
        };
        self.records.query(read).await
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

    fn log_length(&self, log: &[u8]) -> Result<u64, StoreError> {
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

    /// Reads the newest root of a log, and whether that root was posted.
    fn newest_root(&self, log: &[u8]) -> Result<Option<(ReceiptRoot, bool)>, StoreError> {
        let Some(value) = self.0.read(Table::Single, &single(HEAD, log))? else { return Ok(None) };
        split(&value, "a root").map(|(root, rest)| Some((root, rest == [1])))
    }

    /// Returns the next root to post for a log of `length` receipts, with the writes that store it.
    fn next_root(
        &self,
        log: &[u8; 32],
        length: u64,
    ) -> Result<Option<(ReceiptRoot, WriteBatch)>, StoreError> {
        let mut writes = WriteBatch::default();
        let (first, previous) = match self.newest_root(log)? {
            Some((root, false)) => return Ok(Some((root, writes))),
            Some((root, true)) => (root.end(), root.root),
            None => (0, *log),
        };
        let count = u32::try_from(length.saturating_sub(first)).unwrap_or(u32::MAX);
        let count = count.min(ROOT_RECEIPTS_MAX);
        if count == 0 {
            return Ok(None);
        }
        let digests = self.digests(log, first..first + u64::from(count))?;
        let root = ReceiptRoot { first, count, root: merkle::root(&digests), previous };
        let value = [root.to_bytes(), digests.concat()].concat();
        writes.put(Table::Single, &numbered(&single(ROOT, log), first), value);
        put_head(log, &root, false, &mut writes);
        Ok(Some((root, writes)))
    }

    fn digests(&self, log: &[u8], numbers: Range<u64>) -> Result<Vec<[u8; 32]>, StoreError> {
        let digest = |receipt: &Option<Receipt>| receipt.as_ref().map_or([0; 32], Receipt::digest);
        Ok(self.receipts(log, numbers)?.iter().map(digest).collect())
    }

    /// Returns the writes that append to each log the `roots` that follow its newest root.
    fn adopt(&self, roots: &[ReceiptRoot]) -> Result<WriteBatch, StoreError> {
        let mut logs = BTreeMap::new();
        let mut writes = WriteBatch::default();
        for (log, head) in self.all(HEAD)? {
            logs.insert(split::<ReceiptRoot>(&head, "a root")?.0.root, log);
        }
        for root in roots {
            // The first root of a log names that log.
            let is_new = root.first == 0 && self.newest_root(&root.previous)?.is_none();
            let log = logs.remove(&root.previous).or(is_new.then(|| root.previous.to_vec()));
            let Some(log) = log else { continue };
            let mut digests = self.digests(&log, root.first..root.end())?;
            if merkle::root(&digests) != root.root {
                digests.clear();
            }
            let value = [root.to_bytes(), digests.concat()].concat();
            writes.put(Table::Single, &numbered(&single(ROOT, &log), root.first), value);
            put_head(&log, root, true, &mut writes);
            let length = self.log_length(&log)?.max(root.end());
            writes.put(Table::Single, &single(LOG, &log), length.to_le_bytes().to_vec());
            logs.insert(root.root, log);
        }
        Ok(writes)
    }

    fn page(
        &self,
        log: &[u8],
        extent: LogExtent,
        from: u64,
    ) -> Result<(ReceiptPage, u64), StoreError> {
        let record = self.first_from(&single(ROOT, log), from)?;
        let found = record.as_deref().map(|value| split::<ReceiptRoot>(value, "a root"));
        let found = found.transpose()?.filter(|(root, _)| root.first < extent.covered);
        let (root, digests, end) = match found {
            // Without all digests under an adopted root, no receipt has a path.
            Some((root, [])) if root.first == from => {
                return Ok((ReceiptPage { root: Some(root), receipts: Vec::new() }, root.end()));
            }
            Some((root, digests)) if root.first == from => (Some(root), digests, root.end()),
            later => {
                let end = later.map_or(extent.length, |(root, _)| root.first);
                (None, &[][..], end.min(from + u64::from(ROOT_RECEIPTS_MAX)))
            }
        };
        let with_path = |(index, receipt): (usize, Option<Receipt>)| {
            Some((receipt?, Path::to(digests.as_chunks::<32>().0, index).unwrap_or_default()))
        };
        let receipts = self.receipts(log, from..end)?.into_iter().enumerate().filter_map(with_path);
        Ok((ReceiptPage { root, receipts: receipts.collect() }, end))
    }

    fn command(&self, log: &[u8], number: u64) -> Result<Option<StoredCommand>, StoreError> {
        let found = self.0.read(Table::Single, &numbered(&single(COMMAND, log), number))?;
        let Some(value) = found else { return Ok(None) };
        let mut reader = Reader::new(&value);
        let command = reader.blob("command", value.len());
        let command = command.map_err(|_| StoreError::Damaged { what: "a command" })?.to_vec();
        Ok(Some(StoredCommand { number, command, result: reader.rest().to_vec() }))
    }

    fn refused(&self, log: &[u8]) -> Result<u64, StoreError> {
        self.counter(&single(REFUSED, log))
    }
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

fn put_head(log: &[u8], root: &ReceiptRoot, is_posted: bool, writes: &mut WriteBatch) {
    let value = [root.to_bytes(), vec![is_posted.into()]].concat();
    writes.put(Table::Single, &single(HEAD, log), value);
}

fn put_command(log: &[u8], number: u64, command: &[u8], result: &[u8], writes: &mut WriteBatch) {
    let mut value = Vec::new();
    encode_blob(command, &mut value);
    value.extend_from_slice(result);
    writes.put(Table::Single, &numbered(&single(COMMAND, log), number), value);
}
