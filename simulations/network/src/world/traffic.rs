//! Traffic counters of a party, by message type.

use std::collections::BTreeMap;

/// Frames and bytes of one message type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Number of frames.
    pub frames: u64,
    /// Size on the wire, in bytes.
    pub bytes: u64,
}

/// Received or sent traffic of one party.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    kinds: BTreeMap<&'static str, Count>,
}

impl Traffic {
    pub(crate) fn add(&mut self, kind: &'static str, bytes: usize) {
        let count = self.kinds.entry(kind).or_default();
        count.frames += 1;
        count.bytes += bytes as u64;
    }

    /// Counters by message name.
    pub const fn kinds(&self) -> &BTreeMap<&'static str, Count> {
        &self.kinds
    }

    /// Counters of one message type.
    pub fn of(&self, kind: &str) -> Count {
        self.kinds.get(kind).copied().unwrap_or_default()
    }

    /// Sum over all message types.
    pub fn total(&self) -> Count {
        self.kinds.values().fold(Count::default(), |sum, count| Count {
            frames: sum.frames + count.frames,
            bytes: sum.bytes + count.bytes,
        })
    }

    /// Traffic since the state `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let kinds = self.kinds.iter().map(|(kind, count)| {
            let before = earlier.of(kind);
            let since =
                Count { frames: count.frames - before.frames, bytes: count.bytes - before.bytes };
            (*kind, since)
        });
        Self { kinds: kinds.collect() }
    }
}
