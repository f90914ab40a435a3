//! Row buffer: the rows of one table for one file.
//!
//! Invariant: whether a buffer is full depends only on data that is equal at every node.

use arrow_array::RecordBatch;
use weft_core::{
    address::{Address, NetworkKind},
    codec::Encode as _,
    market::batch::SealedBatch,
    tx::{Payload, StreamName},
};
use weft_formats::Rules;

use super::{BatchBuilder, Table, batch::Cell, readings, sorted::SortedReadings};
use crate::source::{Content, Record, Transaction, TransactionPart};

/// Size of text and data at which a file of readings ends, in bytes.
const READING_BYTES_MAX: usize = 128 << 20;

/// The same for other tables. Lower, because an exporter holds one buffer per table.
const OTHER_BYTES_MAX: usize = 32 << 20;

/// Bytes that count for a row without its content; for a seal with its key; for a certificate.
const ROW_BYTES: usize = 256;
const SEAL_BYTES: usize = 4_096;
const CERTIFICATE_BYTES: usize = 12_288;

pub(crate) struct RowBuffer {
    table: Table,
    kind: NetworkKind,
    rules: Rules,
    /// Rows of the table `readings`.
    sorted: SortedReadings,
    /// Rows of other tables, in ledger order.
    plain: BatchBuilder,
    plain_bytes: usize,
}

impl RowBuffer {
    pub(crate) fn new(table: Table, kind: NetworkKind, rules: Rules) -> Self {
        let sorted = SortedReadings::default();
        let plain = BatchBuilder::new(table);
        Self { table, kind, rules, sorted, plain, plain_bytes: 0 }
    }

    pub(crate) const fn rows(&self) -> usize {
        self.sorted.rows() + self.plain.rows()
    }

    pub(crate) const fn is_full(&self, rows_max: usize) -> bool {
        self.rows() >= rows_max
            || self.sorted.bytes() >= READING_BYTES_MAX
            || self.plain_bytes >= OTHER_BYTES_MAX
    }

    /// Adds the rows that a record has in this table.
    pub(crate) fn add(&mut self, record: &Record) {
        match (self.table, &record.content) {
            (Table::Readings, _) => {
                readings::for_each(record, self.kind, self.rules, |row| self.sorted.push(row))
            }
            (Table::Chunks, Content::Chunk(it)) => {
                let content = it.chunk.to_bytes();
                self.add_chunk(record, &it.stream, it.issuer, &it.batch, Some(&content));
            }
            (Table::Chunks, Content::Transaction(it)) => self.add_sealed(record, it),
            (_, Content::Transaction(it)) if !it.is_first() => {}
            (Table::Transfers, Content::Transaction(it)) => self.add_transfer(record, &it.whole),
            (Table::Commits, Content::Transaction(it)) => self.add_commit(record, &it.whole),
            (Table::Proofs, Content::Transaction(it)) => self.add_proof(record, &it.whole),
            _ => {}
        }
    }

    /// Returns the rows in the order of the file, and empties the buffer.
    pub(crate) fn take(&mut self) -> impl Iterator<Item = RecordBatch> + use<> {
        let Self { sorted, mut plain, .. } =
            std::mem::replace(self, Self::new(self.table, self.kind, self.rules));
        sorted.into_batches().chain((plain.rows() > 0).then(|| plain.finish()))
    }

    fn add_transfer(&mut self, record: &Record, Transaction { ordered, .. }: &Transaction) {
        let Some(body) = ordered.applied() else { return };
        let Payload::Transfer(transfer) = &body.payload else { return };
        let issuer = body.issuer.text(self.kind);
        for (item, output) in (0..).zip(transfer.outputs()) {
            let receiver = output.to.text(self.kind);
            let cells = [
                Cell::Int(record.leaf),
                Cell::Int(item),
                Cell::Text(Some(&issuer)),
                Cell::Text(Some(&receiver)),
                Cell::Amount(output.amount.0),
                Cell::Binary(Some(transfer.reference())),
            ];
            self.push(record, &cells, transfer.reference().len());
        }
    }

    fn add_sealed(&mut self, record: &Record, part: &TransactionPart) {
        let Some(body) = part.whole.ordered.applied() else { return };
        for data in part.readings().map(|(_, reading)| reading.data) {
            if let Some(batch) = data.sealed_batch() {
                self.add_chunk(record, &data.stream, body.issuer, &batch, None);
            }
        }
    }

    fn add_chunk(
        &mut self,
        record: &Record,
        stream: &StreamName,
        issuer: Address,
        batch: &SealedBatch,
        content: Option<&[u8]>,
    ) {
        let issuer = issuer.text(self.kind);
        let bytes = batch.to_bytes();
        let cells = [
            Cell::Int(record.leaf),
            Cell::Text(Some(stream.as_str())),
            Cell::Text(Some(&issuer)),
            Cell::Long(batch.chunk),
            Cell::Int(batch.count.into()),
            Cell::Binary(Some(&bytes)),
            Cell::Binary(content),
        ];
        self.push(record, &cells, content.map_or(0, <[u8]>::len));
    }

    fn add_commit(&mut self, record: &Record, transaction: &Transaction) {
        let Some((commit, link, certified)) = &transaction.commit else { return };
        let parts = [commit.to_bytes(), link.to_bytes(), certified.to_bytes()];
        let [bytes, link, certificate] = parts.each_ref().map(|part| Cell::Binary(Some(part)));
        self.push(record, &[Cell::Int(commit.leaves), bytes, link, certificate], CERTIFICATE_BYTES);
    }

    fn add_proof(&mut self, record: &Record, Transaction { ordered, key, .. }: &Transaction) {
        let id = ordered.leaf.tx.to_string();
        let outcome = ordered.leaf.outcome.to_string();
        let bytes = ordered.to_bytes();
        let key = key.as_ref().map(|key| key.to_bytes());
        let cells = [
            Cell::Int(record.leaf),
            Cell::Text(Some(&id)),
            Cell::Text(Some(&outcome)),
            Cell::Binary(Some(&bytes)),
            Cell::Binary(key.as_deref()),
        ];
        let content = ordered.body.as_ref().map_or(0, |body| body.payload.content_bytes());
        self.push(record, &cells, SEAL_BYTES + content);
    }

    /// Adds a row that begins with `committed` and `commit`.
    fn push(&mut self, record: &Record, rest: &[Cell<'_>], bytes: usize) {
        let first = [Cell::Time(record.committed.as_millis()), Cell::Long(record.commit())];
        self.plain.push(&[&first, rest].concat());
        self.plain_bytes += ROW_BYTES + bytes;
    }
}
