//! Commands in a receipt log: each has a receipt, a key against repeats, and later a result.
//!
//! Invariant: receipt, command and key are written in one batch. So each command that has left the
//! gateway is in the log, and a repeat finds it. The store does not read commands or results.

use weft_core::codec::{Reader, encode_blob};

use super::{PrivateStore, Records, numbered, receipts::NewReceipt, single, split_array};
use crate::{
    access::{Receipt, ReceiptLog, ReceiptPage},
    store::{StoreError, Table, WriteBatch},
};

const COMMAND: u8 = b'n';
const REPEAT_KEY: u8 = b'i';
const REFUSED: u8 = b'u';

/// A command of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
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
#[non_exhaustive]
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

fn put_command(log: &[u8], number: u64, command: &[u8], result: &[u8], writes: &mut WriteBatch) {
    let mut value = Vec::new();
    encode_blob(command, &mut value);
    value.extend_from_slice(result);
    writes.put(Table::Single, &numbered(&single(COMMAND, log), number), value);
}
