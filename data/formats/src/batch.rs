//! Batches: packs consecutive readings of one stream into the contents of few bodies.
//!
//! Invariant: the result for given readings never changes. An interrupted import builds the same
//! bodies again, also with a later version of the program.

use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading},
    params::PAYLOAD_BYTES_MAX,
    tx::ContentType,
};

/// Maximum number of readings in a batch.
pub const READINGS_MAX: usize = 256;

/// Bytes of a payload that remain after stream name, content type and number of readings.
const ROOM_BYTES: usize = PAYLOAD_BYTES_MAX - 128;

/// Bytes of a batch per reading, in addition to its content.
const READING_HEAD_BYTES: usize = 14;

/// The content of one body.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Packed {
    /// A batch with the time of its newest reading, or a single reading as it was.
    pub content: Reading,
    /// Number of readings.
    pub count: usize,
}

/// Packs readings in their order. The results decode to the same rows as the readings.
pub fn pack(readings: impl IntoIterator<Item = Reading>) -> Vec<Packed> {
    let mut readings = readings.into_iter().peekable();
    let mut packed = Vec::new();
    while let Some(first) = readings.next() {
        let mut bytes = cost(&first);
        let mut group = vec![first];
        while group.len() < READINGS_MAX
            && let Some(next) = readings.next_if(|next| bytes + cost(next) <= ROOM_BYTES)
        {
            bytes += cost(&next);
            group.push(next);
        }
        packed.push(join(group));
    }
    packed
}

/// Weft's own content types, such as a batch, have their meaning only in a body of their own.
const fn cost(reading: &Reading) -> usize {
    if reading.content_type.0 >= ContentType::SEALED_BATCH.0 {
        return ROOM_BYTES;
    }
    READING_HEAD_BYTES + reading.bytes.len()
}

fn join(group: Vec<Reading>) -> Packed {
    let count = group.len();
    let content = match <[Reading; 1]>::try_from(group) {
        Ok([single]) => single,
        Err(group) => {
            let time = group.iter().map(|reading| reading.time).max().unwrap_or_default();
            let chunk = Chunk::new(group).expect("a batch is smaller than the largest chunk");
            Reading { time, content_type: ContentType::BATCH, bytes: chunk.to_bytes() }
        }
    };
    Packed { content, count }
}

#[cfg(test)]
mod tests {
    use weft_core::time::Time;

    use super::*;

    #[test]
    fn batches_have_frozen_borders_and_keep_each_row() {
        let runs = [(ContentType::TEXT, 4, 300), (ContentType::RAW, 1_000, 30)];
        let runs = runs.into_iter().chain([
            (ContentType::BATCH, 1, 1),
            (ContentType::TEXT, 1, 2),
            (ContentType::RAW, PAYLOAD_BYTES_MAX - 8, 1),
        ]);
        let mut readings = Vec::new();
        for (content_type, length, count) in runs {
            for _ in 0..count {
                let time = Time::from_millis(9_000 - readings.len() as u64);
                readings.push(Reading { time, content_type, bytes: vec![b'7'; length] });
            }
        }
        let packed = pack(readings.clone());
        assert_eq!(Vec::from_iter(packed.iter().map(|one| one.count)), [256, 67, 7, 1, 2, 1]);
        assert_eq!(packed[0].content.time.as_millis(), 9_000);
        let rows = |reading: &Reading| {
            let Reading { time, content_type, bytes } = reading;
            let rows = crate::decode("s", *content_type, bytes, time.as_millis());
            rows.into_iter().map(|row| crate::Decoded { item: 0, ..row })
        };
        assert!(
            packed.iter().flat_map(|one| rows(&one.content)).eq(readings.iter().flat_map(rows))
        );
    }
}
