//! Writes of the time index: rows, summaries and progress in one atomic batch.

use std::collections::BTreeMap;

use fjall::Slice;
use weft_core::{address::Address, codec::Encode as _, tx::StreamName};

use super::{IndexError, Progress, Row, Series, TimeIndex, record};

/// Rows to write, by stream and issuer.
#[derive(Debug, Default)]
pub struct IndexBatch {
    streams: BTreeMap<StreamName, BTreeMap<Address, Vec<Row>>>,
}

impl IndexBatch {
    /// Adds the rows of one transaction in one stream. Each row must be added once, in ledger
    /// order, and all rows of a transaction to the same batch.
    pub fn add(&mut self, stream: StreamName, issuer: Address, rows: impl Iterator<Item = Row>) {
        self.streams.entry(stream).or_default().entry(issuer).or_default().extend(rows);
    }
}

impl TimeIndex {
    /// Writes a batch that ends at `progress`. Only one thread may write and sweep.
    pub fn write(&self, batch: &IndexBatch, progress: Progress) -> Result<(), IndexError> {
        let mut writes = self.database.batch();
        let mut begun = BTreeMap::<_, u64>::new();
        let mut summaries = Vec::new();
        for (stream, issuers) in &batch.streams {
            let name = stream.as_str();
            let mut new_issuers = 0;
            for (&issuer, rows) in issuers {
                let Some(Row { order, .. }) = rows.first() else { continue };
                let key = record::series(name, &issuer);
                let mut series = self.summary(&key)?.unwrap_or_else(|| {
                    let number = begun.entry(order.position).or_default();
                    let id = record::series_id(order.position, *number);
                    *number += 1;
                    new_issuers += 1;
                    writes.insert(&self.records, record::listed(name, id), issuer.to_bytes());
                    Series { id, issuer, rows: 0, first: order.time, last: order.time }
                });
                for row @ Row { order, .. } in rows {
                    writes.insert(&self.records, record::row(series.id, *order), row.value());
                    series.rows += 1;
                    series.first = series.first.min(order.time);
                    series.last = series.last.max(order.time);
                }
                summaries.push((key, Slice::from(series.to_bytes())));
            }
            if new_issuers > 0 {
                let count = self.issuer_count(name)? + new_issuers;
                writes.insert(&self.records, record::stream(name), count.to_le_bytes());
            }
        }
        for (key, value) in &summaries {
            writes.insert(&self.records, key.as_slice(), value.clone());
        }
        let head = record::Head { progress, version_1_end: self.version_1_end()? };
        writes.insert(&self.records, record::PROGRESS, head.to_bytes());
        self.database.write(writes)?;
        for (key, value) in summaries {
            self.summaries.insert(key, value);
        }
        Ok(())
    }
}
