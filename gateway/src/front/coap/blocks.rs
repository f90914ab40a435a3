//! Block-wise transfer (Block1, RFC 7959): assembles request bodies from their blocks.
//!
//! Invariant: memory is limited by bodies per device, total bodies and bytes per body.
//!
//! A complete body is kept until it expires, so that a repeated last block completes it again.
//!
//! `coap_lite::BlockHandler` is not used: it has no limit in bytes, fills missing blocks with
//! zeros, and distinguishes bodies only by path.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use weft_registry::DeviceName;

use crate::decode::Declared;

/// Lifetime of a body after its last block (EXCHANGE_LIFETIME, RFC 7252 section 4.8.2).
const BODY_LIFETIME: Duration = Duration::from_secs(247);

/// Maximum bodies per device; a further one replaces the oldest.
const DEVICE_BODIES_MAX: usize = 4;

/// Maximum bodies in total: 128 MiB at most.
const BODIES_MAX: usize = 1_024;

/// Block1 or Block2 option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Block {
    number: usize,
    is_last: bool,
    /// Exponent of the block size, minus 4.
    exponent: u8,
}

impl Block {
    /// Parses the value of the option. `None` for a reserved size or a value that is too long.
    pub(super) fn read(value: u32) -> Option<Self> {
        let exponent = u8::try_from(value & 7).ok().filter(|exponent| *exponent < 7)?;
        let number = usize::try_from(value >> 4).ok().filter(|number| *number < 1 << 20)?;
        Some(Self { number, is_last: value & 8 == 0, exponent })
    }

    /// Returns this block of `body`, with its option value. `None` beyond the end of the body.
    pub(super) fn of(self, body: &[u8]) -> Option<(u32, &[u8])> {
        let rest = body.get(self.offset()..).filter(|rest| self.number == 0 || !rest.is_empty())?;
        let (bytes, later) = rest.split_at(rest.len().min(self.size()));
        let flags = u32::from(!later.is_empty()) << 3 | u32::from(self.exponent);
        Some((u32::try_from(self.number).ok()? << 4 | flags, bytes))
    }

    /// Returns the offset of the block in the body.
    const fn offset(self) -> usize {
        self.number * self.size()
    }

    const fn size(self) -> usize {
        16 << self.exponent
    }
}

/// Request with one block.
pub(super) struct BlockRequest<'a> {
    pub(super) device: &'a DeviceName,
    /// Key of the body, shared by all its blocks.
    pub(super) body: [u8; 32],
    pub(super) message_id: u16,
    pub(super) declared: Declared,
    pub(super) block: Block,
    /// Length of the whole body, if stated by the client (Size1).
    pub(super) total: Option<u32>,
    /// Maximum length of the whole body, in bytes.
    pub(super) limit: usize,
    pub(super) payload: &'a [u8],
}

/// Result of an accepted block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// More blocks are needed.
    Continue,
    /// The complete body.
    Complete(Vec<u8>),
}

/// Refusal of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BlockError {
    /// The block is longer or shorter than its stated size.
    #[error("invalid block length: all blocks but the last must have the stated size")]
    Size,
    /// Blocks before this one are missing.
    #[error("earlier blocks of this body are missing; restart with the first block")]
    Incomplete,
    /// The body exceeds the maximum payload.
    #[error("body too long: the limit is {0} bytes; split it")]
    TooLong(usize),
    /// The memory is used by bodies of other devices.
    #[error("too many concurrent block-wise transfers; retry later")]
    Busy,
}

#[derive(Debug)]
struct Body {
    device: DeviceName,
    /// Message identifier of the first block. A repeated first block does not restart the body.
    first_message: u16,
    declared: Declared,
    bytes: Vec<u8>,
    is_complete: bool,
    last_used: Instant,
}

/// Bodies that are being received.
#[derive(Debug, Default)]
pub(super) struct Bodies(HashMap<[u8; 32], Body>);

impl Bodies {
    /// Adds a block to its body.
    pub(super) fn add(
        &mut self,
        part: &BlockRequest<'_>,
        now: Instant,
    ) -> Result<Progress, BlockError> {
        let block = part.block;
        let length = part.payload.len();
        if length > block.size() || (length < block.size() && !block.is_last) {
            return Err(BlockError::Size);
        }
        let end = block.offset() + length;
        let total = part.total.and_then(|total| usize::try_from(total).ok()).unwrap_or(end);
        if end.max(total) > part.limit {
            self.0.remove(&part.body);
            return Err(BlockError::TooLong(part.limit));
        }
        let is_repeat = self.0.get(&part.body).is_some_and(|body| {
            body.first_message == part.message_id && body.bytes.starts_with(part.payload)
        });
        if block.number == 0 && !is_repeat {
            self.begin(part, now)?;
        }
        let body = self.0.get_mut(&part.body).ok_or(BlockError::Incomplete)?;
        if body.declared != part.declared || body.bytes.len() < block.offset() {
            return Err(BlockError::Incomplete);
        }
        body.last_used = now;
        if body.bytes.get(block.offset()..end) != Some(part.payload) {
            body.bytes.truncate(block.offset());
            body.bytes.extend_from_slice(part.payload);
        }
        if !block.is_last {
            return Ok(Progress::Continue);
        }
        body.is_complete = true;
        body.bytes.truncate(end);
        Ok(Progress::Complete(body.bytes.clone()))
    }

    /// Starts a body. Replaces an older one if the limit is reached.
    fn begin(&mut self, part: &BlockRequest<'_>, now: Instant) -> Result<(), BlockError> {
        let bodies = &mut self.0;
        bodies.remove(&part.body);
        bodies.retain(|_, body| now.saturating_duration_since(body.last_used) < BODY_LIFETIME);
        let oldest = |is_candidate: &dyn Fn(&Body) -> bool| {
            let candidates = bodies.iter().filter(|(_, body)| is_candidate(body));
            candidates.min_by_key(|(_, body)| body.last_used).map(|(name, _)| *name)
        };
        let is_own = |body: &Body| body.device == *part.device;
        let replaced = if bodies.values().filter(|body| is_own(body)).count() >= DEVICE_BODIES_MAX {
            oldest(&is_own)
        } else if bodies.len() >= BODIES_MAX {
            Some(oldest(&|body| body.is_complete).ok_or(BlockError::Busy)?)
        } else {
            None
        };
        if let Some(name) = replaced {
            bodies.remove(&name);
        }
        let body = Body {
            device: part.device.clone(),
            first_message: part.message_id,
            declared: part.declared,
            bytes: Vec::new(),
            is_complete: false,
            last_used: now,
        };
        bodies.insert(part.body, body);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::decode::SizeLimit;

    const PAYLOAD_BYTES_MAX: usize = SizeLimit::PUBLIC.payload;

    /// Splits `bytes` into blocks, with message identifiers from `first` on.
    fn blocks(bytes: &[u8], exponent: u8, first: u16) -> Vec<(u16, Block, Vec<u8>)> {
        let size = 16 << exponent;
        let count = bytes.len().div_ceil(size).max(1);
        let block = |number: usize| {
            let payload = bytes.iter().skip(number * size).take(size).copied().collect();
            let block = Block { number, is_last: number + 1 == count, exponent };
            (first + u16::try_from(number).unwrap(), block, payload)
        };
        (0..count).map(block).collect()
    }

    fn add(
        bodies: &mut Bodies,
        (device, body): (&str, u8),
        (message_id, block, payload): &(u16, Block, Vec<u8>),
        now: Instant,
    ) -> Result<Progress, BlockError> {
        let device = device.parse().unwrap();
        let part = BlockRequest {
            device: &device,
            body: [body; 32],
            message_id: *message_id,
            declared: Declared::Nothing,
            block: *block,
            total: None,
            limit: PAYLOAD_BYTES_MAX,
            payload,
        };
        bodies.add(&part, now)
    }

    #[test]
    fn the_option_consists_of_number_flag_and_size() {
        let block = |number, is_last, exponent| Some(Block { number, is_last, exponent });
        assert_eq!(Block::read(0), block(0, true, 0));
        assert_eq!(Block::read(0x1e), block(1, false, 6));
        assert_eq!(Block::read(0x00ff_fff6), block(0xf_ffff, true, 6));
        assert_eq!(Block::read(0x17), None, "BERT is for TCP");
        assert_eq!(Block::read(0x100_0006), None, "four bytes");
    }

    #[test]
    fn missing_and_unrelated_blocks_are_refused() {
        let (mut bodies, now) = (Bodies::default(), Instant::now());
        let blocks = blocks(&[7; 100], 1, 1);
        let sender = ("a", 1);
        assert_eq!(add(&mut bodies, sender, &blocks[1], now), Err(BlockError::Incomplete));
        assert_eq!(add(&mut bodies, sender, &blocks[0], now), Ok(Progress::Continue));
        assert_eq!(add(&mut bodies, sender, &blocks[2], now), Err(BlockError::Incomplete));
        assert_eq!(add(&mut bodies, ("a", 2), &blocks[1], now), Err(BlockError::Incomplete));
        let short = (9, blocks[1].1, vec![7; 31]);
        assert_eq!(add(&mut bodies, sender, &short, now), Err(BlockError::Size));
        let late = now + BODY_LIFETIME;
        assert_eq!(add(&mut bodies, ("b", 3), &blocks[0], late), Ok(Progress::Continue));
        assert_eq!(add(&mut bodies, sender, &blocks[1], late), Err(BlockError::Incomplete));
    }

    #[test]
    fn a_restarted_device_may_reuse_its_message_identifiers() {
        let (mut bodies, now) = (Bodies::default(), Instant::now());
        for text in ["a first body of many", "a first body of more words", "a first body"] {
            let blocks = blocks(text.as_bytes(), 0, 1);
            let last = blocks.iter().map(|block| add(&mut bodies, ("a", 1), block, now)).last();
            assert_eq!(last, Some(Ok(Progress::Complete(text.into()))));
        }
    }

    #[test]
    fn memory_is_limited_per_device_and_in_total() {
        let (mut bodies, start) = (Bodies::default(), Instant::now());
        let first = &blocks(&[7; 40], 0, 1)[0];
        let at = |ms: u64| start + Duration::from_millis(ms);
        for body in 0..=u8::try_from(DEVICE_BODIES_MAX).unwrap() {
            add(&mut bodies, ("a", body), first, at(body.into())).unwrap();
        }
        assert_eq!(bodies.0.len(), DEVICE_BODIES_MAX);
        assert!(!bodies.0.contains_key(&[0; 32]), "the oldest has left");

        let long = blocks(&vec![1; PAYLOAD_BYTES_MAX + 1], 6, 1);
        let said: Vec<_> =
            long.iter().map(|block| add(&mut bodies, ("b", 9), block, at(9))).collect();
        assert_eq!(said.last(), Some(&Err(BlockError::TooLong(PAYLOAD_BYTES_MAX))));
        assert!(!bodies.0.contains_key(&[9; 32]));
    }

    proptest! {
        /// A lossy network repeats blocks, which does not change the body.
        #[test]
        fn repeated_blocks_do_not_change_the_body(
            bytes in proptest::collection::vec(any::<u8>(), 0..3_000),
            exponent in 0_u8..7,
            repeats in proptest::collection::vec(0_usize..3, 200),
        ) {
            let (mut bodies, now) = (Bodies::default(), Instant::now());
            for (at, block) in blocks(&bytes, exponent, 40).iter().enumerate() {
                let expected = match block.1.is_last {
                    true => Progress::Complete(bytes.clone()),
                    false => Progress::Continue,
                };
                for _ in 0..=repeats[at % repeats.len()] {
                    let said = add(&mut bodies, ("a", 1), block, now);
                    prop_assert_eq!(said, Ok(expected.clone()));
                }
            }
        }
    }
}
