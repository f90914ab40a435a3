//! Items: numbers the readings of a body across its members and batches, and decodes one of them.

use weft_core::{
    market::batch::{self, Chunk},
    tx::{Body, BodyReading, Data},
};

use crate::{CommitClock, Decoded, RowKey, Rules, rows::split_item};

/// A body whose items can be decoded one by one. An item is a reading that is no batch, or a
/// reading of a batch.
#[derive(Clone, Debug)]
pub struct BodyItems {
    body: Body,
    /// For each of [`Body::readings`]: the number of its first item, and its batch.
    readings: Vec<(u16, Option<Chunk>)>,
    count: u16,
}

impl BodyItems {
    /// Numbers the items of `body`.
    pub fn new(body: Body) -> Self {
        let mut readings = Vec::new();
        let mut count = 0_u16;
        for reading in body.readings() {
            let batch = reading.data.batch();
            let items = batch.as_ref().map_or(1, |batch| batch.readings().len());
            readings.push((count, batch));
            // A payload has less than 65,535 bytes.
            count = count.saturating_add(items.try_into().unwrap_or(u16::MAX));
        }
        Self { body, readings, count }
    }

    /// The body.
    pub const fn body(&self) -> &Body {
        &self.body
    }

    /// Number of items.
    pub const fn count(&self) -> u16 {
        self.count
    }

    /// The readings of the body, each with the number of its first item.
    pub fn readings(&self) -> impl Iterator<Item = (u16, BodyReading<'_>)> {
        self.readings.iter().map(|(first, _)| *first).zip(self.body.readings())
    }

    /// The rows of one item, as [`Rules::decode_final`] gives them, and the reading with that item.
    pub fn decode_final(
        &self,
        item: u16,
        rules: Rules,
        clock: CommitClock<'_>,
    ) -> Option<(BodyReading<'_>, Vec<Decoded>)> {
        let at = self.readings.partition_point(|(first, _)| *first <= item).checked_sub(1)?;
        let (first, batch) = self.readings.get(at).filter(|_| item < self.count)?;
        let reading = self.body.readings().nth(at)?;
        let (time, content_type, bytes) = match batch {
            Some(batch) => {
                let one = batch.readings().get(usize::from(item - first))?;
                (one.time, one.content_type, one.bytes.as_slice())
            }
            None => (reading.time, reading.data.content_type, reading.data.bytes.as_ref()),
        };
        let rows = clock.apply(|correct| {
            let mut rows = Vec::new();
            split_item(
                rules,
                RowKey { time, item, part: 0 },
                content_type,
                bytes,
                correct,
                |row| {
                    rows.push(Decoded::new(rules, reading.data.stream.as_str(), &row));
                },
            );
            rows
        })?;
        Some((reading, rows))
    }

    /// Approximate size in memory, in bytes. The content of a batch is there twice.
    pub fn memory_bytes(&self) -> usize {
        let per_reading = size_of::<(u16, Option<Chunk>)>() + size_of::<Data>();
        2 * self.body.payload.content_bytes()
            + self.readings.len() * per_reading
            + usize::from(self.count) * size_of::<batch::Reading>()
    }
}
