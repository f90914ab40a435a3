//! A packed store answers as a plain one does, and keeps nothing of a removed chunk.

use proptest::{collection::vec, prelude::*};
use weft_core::{
    codec::Reader,
    digest::BodyId,
    market::batch::{Chunk, Reading, SealLevel},
    time::Time,
    tx::ContentType,
};

use super::*;
use crate::{
    access::{
        blinding::blinding_of,
        store::{chunks::encode_pending, index::NUMBERS},
    },
    store::MemoryStore,
};

const STREAMS: [StreamKey; 2] = [[1; STREAM_BYTES], [2; STREAM_BYTES]];
const SEQUENCES: u64 = 12;
const TABLES: [Table; 3] = [Table::Single, Table::Chunk, Table::Ciphertext];

#[derive(Clone, Debug)]
enum Step {
    Seal {
        key: [u8; 32],
        readings: u64,
        is_derived: bool,
    },
    /// Writes a head with another body.
    Finish,
    /// Writes a ciphertext alone, as for a remnant.
    Ciphertext,
    Remove(Vec<Table>),
    /// Sets or removes the record `q` of a message.
    Numbers(u64, Option<Vec<u64>>),
}

fn reading(number: u64) -> Reading {
    let temperature = 2_000 + number * 37 % 41;
    let humidity = 400 + number * 7 % 13;
    let text = format!(r#"{{"temperature":{temperature},"humidity":{humidity},"battery":87}}"#);
    let time = Time::from_millis(1_800_000_000_000 + 30_000 * number + number % 3);
    Reading { time, content_type: ContentType::JSON, bytes: text.into_bytes() }
}

fn put_chunk(id: ChunkId, key: [u8; 32], readings: Vec<Reading>, writes: &mut WriteBatch) {
    let chunk = Chunk::new(readings).unwrap();
    let sealed = seal::seal_with_key(&key, id.sequence, SealLevel::Gateway, &chunk);
    writes.put(Table::Ciphertext, &id.key(), sealed.ciphertext);
    ChunkHead { batch: sealed.batch, key, body: BodyId(key.map(|it| !it)) }.put(&id.stream, writes);
}

/// The records of `chunks` chunks, each with `readings` readings.
fn history(chunks: u64, readings: u64) -> WriteBatch {
    let mut writes = WriteBatch::default();
    for sequence in 0..chunks {
        let id = ChunkId { stream: STREAMS[0], sequence };
        let key = seal::StreamSecret::new([7; 32]).key(sequence);
        let numbers = Vec::from_iter(sequence * readings..(sequence + 1) * readings);
        let mut all = Vec::from_iter(numbers.iter().copied().map(reading));
        all.push(blinding_of(&key, all[all.len() - 1].time));
        put_chunk(id, key, all, &mut writes);
        let last = numbered(&single(NUMBERS, &id.stream), numbers[numbers.len() - 1]);
        writes.put(Table::Single, &last, encode_pending(sequence, &numbers));
    }
    writes
}

fn records(disk: &dyn Store) -> Vec<(Table, Vec<u8>, Bytes)> {
    let list = |table| disk.list(table, &[], usize::MAX).unwrap().into_iter();
    TABLES.into_iter().flat_map(|it| list(it).map(move |(key, value)| (it, key, value))).collect()
}

fn batches() -> impl Strategy<Value = Vec<Vec<(usize, u64, Step)>>> {
    let count = prop::sample::select(vec![1, 2, 12, 20, 400]);
    let messages = prop_oneof![vec(any::<u64>(), 0..3), vec(0..99_u64, 60..200)];
    let step = prop_oneof![
        4 => (any::<[u8; 32]>(), count, any::<bool>())
            .prop_map(|(key, readings, is_derived)| Step::Seal { key, readings, is_derived }),
        2 => Just(Step::Finish),
        1 => Just(Step::Ciphertext),
        2 => prop::sample::subsequence(&TABLES[1..], 1..=2).prop_map(Step::Remove),
        6 => (prop_oneof![9 => 0..24_u64, 1 => Just(u64::MAX)], prop::option::of(messages))
            .prop_map(|(last, messages)| Step::Numbers(last, messages)),
    ];
    vec(vec((0..STREAMS.len(), 0..SEQUENCES, step), 1..12), 1..10)
}

fn add(id: ChunkId, step: Step, plain: &MemoryStore, writes: &mut WriteBatch) {
    match step {
        Step::Seal { key, readings, is_derived } => {
            let mut all = Vec::from_iter((0..readings).rev().map(reading));
            all.push(blinding_of(if is_derived { &key } else { &[0; 32] }, reading(0).time));
            put_chunk(id, key, all, writes);
        }
        Step::Finish => {
            if let Some(head) = plain.read(Table::Chunk, &id.key()).unwrap() {
                let head = ChunkHead::parse(&head).unwrap();
                ChunkHead { body: BodyId([9; 32]), ..head }.put(&id.stream, writes);
            }
        }
        Step::Ciphertext => writes.put(Table::Ciphertext, &id.key(), vec![5; 40]),
        Step::Remove(tables) => tables.into_iter().for_each(|it| writes.remove(it, &id.key())),
        Step::Numbers(last, messages) => {
            let key = numbered(&single(NUMBERS, &id.stream), last);
            match messages {
                Some(all) => writes.put(Table::Single, &key, encode_pending(id.sequence, &all)),
                None => writes.remove(Table::Single, &key),
            }
        }
    }
}

fn assert_same(packed: &PackedStore, plain: &MemoryStore) {
    for stream in STREAMS {
        let prefix = single(NUMBERS, &stream);
        for number in 0..SEQUENCES {
            let chunk = numbered(&stream, number);
            let message = numbered(&prefix, 2 * number);
            for (table, key) in TABLES.into_iter().zip([&message, &chunk, &chunk]) {
                assert_eq!(packed.read(table, key).unwrap(), plain.read(table, key).unwrap());
            }
            if let Some((head, ciphertext)) =
                packed.small_chunks(&stream, number..u64::MAX).unwrap().take(number)
            {
                assert_eq!(plain.read(Table::Chunk, &chunk).unwrap().unwrap(), head.to_bytes());
                assert_eq!(plain.read(Table::Ciphertext, &chunk).unwrap(), Some(ciphertext));
            }
            for (from, limit) in [(message.clone(), 2), ([&message[..], &[0]].concat(), 99)] {
                let list = |store: &dyn Store| {
                    store.list_between(Table::Single, &from, &end_of(&prefix), limit).unwrap()
                };
                assert_eq!(list(packed), list(plain));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// An earlier release has written the first batch.
    #[test]
    fn reads_equal_those_of_a_plain_store_and_removed_keys_leave_the_disk(batches in batches()) {
        let disk = Arc::new(MemoryStore::default());
        let packed = PackedStore::new(disk.clone());
        let plain = MemoryStore::default();
        let mut keys = Vec::new();
        for (number, steps) in batches.into_iter().enumerate() {
            let mut writes = WriteBatch::default();
            for (stream, sequence, step) in steps {
                if let Step::Seal { key, .. } = step {
                    keys.push(key);
                }
                add(ChunkId { stream: STREAMS[stream], sequence }, step, &plain, &mut writes);
            }
            plain.write(&writes).unwrap();
            if number == 0 { disk.write(&writes) } else { packed.write(&writes) }.unwrap();
            assert_same(&packed, &plain);
        }
        let [stored, expected] = [records(&*disk), records(&plain)];
        for key in keys {
            let has_key = |(_, _, value): &(_, _, Bytes)| value.windows(32).any(|it| it == key);
            prop_assert_eq!(stored.iter().any(has_key), expected.iter().any(has_key));
        }
        let is_piece = |key: &[u8]| matches!(key[0], BLOCK | CONTENT);
        prop_assert!(stored.iter().all(|(_, key, value)| !is_piece(key) || value.len() < 1_024));

        let mut removal = WriteBatch::default();
        expected.iter().for_each(|(table, key, _)| removal.remove(*table, key));
        packed.write(&removal).unwrap();
        prop_assert_eq!(records(&*disk), []);
    }
}

#[test]
fn a_small_chunk_takes_a_fifth_of_its_plain_records_and_a_large_one_a_tenth() {
    for (chunks, readings, part) in [(64, 2, 5), (2, 288, 10)] {
        let writes = history(chunks, readings);
        let disk = Arc::new(MemoryStore::default());
        PackedStore::new(disk.clone()).write(&writes).unwrap();
        let plain: usize = writes.iter().map(|(_, key, it)| key.len() + it.unwrap().len()).sum();
        let packed: usize = records(&*disk).iter().map(|(_, key, it)| key.len() + it.len()).sum();
        assert!(packed <= plain / part, "{packed} of {plain} bytes");
    }
}

/// The sample has a small and a large chunk.
#[test]
fn the_sample_of_format_2_opens() {
    let mut plain = history(2, 40);
    plain.extend(history(1, 2));
    let sample = include_bytes!("../../../../../../testing/compat/files/packed-chunks.records");
    let mut reader = Reader::new(sample);
    let mut writes = WriteBatch::default();
    while reader.remaining() > 0 {
        let table = TABLES[usize::from(reader.u8().unwrap())];
        let key = reader.blob("key", 128).unwrap();
        writes.put(table, key, reader.blob("value", 1_024).unwrap().to_vec());
    }
    let disk = Arc::new(MemoryStore::default());
    disk.write(&writes).unwrap();
    let packed = PackedStore::new(disk);
    for (table, key, value) in plain.iter() {
        assert_eq!(packed.read(table, key).unwrap().as_ref(), value);
    }
}
