//! Partitioner: assigns all messages of a stream to one partition.

use serde::{Deserialize, Serialize};

/// Hash of the stream name. A cursor file keeps its hash, so that no stream changes its partition.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Partitioner {
    /// The hash of cursor files that name none.
    #[default]
    Fnv1a,
    /// The hash of Kafka's Java producer, so that topics can be joined by key.
    Murmur2,
}

impl Partitioner {
    /// Returns a number below `count`.
    pub(super) fn select(self, stream: &str, count: usize) -> usize {
        let hash = match self {
            Self::Fnv1a => fnv1a(stream.as_bytes()),
            Self::Murmur2 => murmur2(stream.as_bytes()) & 0x7fff_ffff,
        };
        hash as usize % count.max(1)
    }
}

fn fnv1a(key: &[u8]) -> u32 {
    key.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

fn murmur2(key: &[u8]) -> u32 {
    const KAFKA_SEED: u32 = 0x9747_b28c;
    let mix = |value: u32| value.wrapping_mul(0x5bd1_e995);
    let (words, tail) = key.as_chunks();
    let mut hash = KAFKA_SEED ^ u32::try_from(key.len()).expect("stream names are short");
    for word in words.iter().map(|word| mix(u32::from_le_bytes(*word))) {
        hash = mix(hash) ^ mix(word ^ (word >> 24));
    }
    if !tail.is_empty() {
        hash = mix(hash ^ tail.iter().rfold(0, |word, byte| (word << 8) | u32::from(*byte)));
    }
    hash = mix(hash ^ (hash >> 13));
    hash ^ (hash >> 15)
}
