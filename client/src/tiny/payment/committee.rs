//! Trusted committee: reads its keys where they are stored, and follows handovers.
//!
//! ```text
//! committee   genesis id 32 | label | is test network 1 | start time 8 | config
//! handover    config | record of the last commit | signers            docs/spec/epochs.md
//! ```
//!
//! Invariant: a committee counts only after a quorum of the one before has signed its handover.

use core::{iter, mem};

use weft_core::{
    codec::{Decode as _, Reader, Sink as _, SliceSink},
    digest::{DIGEST_BYTES, Hasher},
    keys::Scheme,
    params::{RoundTime, STATE_ROOT_EVERY, WORK_BITS_MAX},
    tx::NetworkId,
};

use super::{
    PaymentError, VerifySignature, certificate,
    commit::{self, Record},
    source::{Source, Tee, require},
};

// `weft-core` has these limits only with an allocator. The tests compare both sides of each.
pub(super) const VALIDATORS_MAX: usize = 100;
const GOVERNORS_MAX: usize = 16;
const HANDOVERS_MAX: usize = 1_024;
const LABEL_BYTES_MAX: usize = 64;
const PROTOCOL_ROUND_TIME: u16 = 3;
const PROTOCOL_DEVICES: u16 = 4;

/// Index of the vote for a handover to epoch 0.
const HANDOVER_VOTES: u64 = (1 << 63) + (1 << 33);
const TIME_BYTES: usize = 8;
/// Length of a config before its list of schemes, and from there to its validators, in bytes.
const CONFIG_HEAD_BYTES: (usize, usize) = (9, 14);

/// Returns the memory with which a verifier follows all handovers to committees of up to so many
/// validators, in bytes. The memory holds two committees, because one verifies the next.
pub const fn handover_bytes(validators: usize) -> usize {
    let network = DIGEST_BYTES + 1 + LABEL_BYTES_MAX + 1 + TIME_BYTES;
    let head = CONFIG_HEAD_BYTES.0 + Scheme::ALL.len() + CONFIG_HEAD_BYTES.1;
    let governors_and_members = 4 + GOVERNORS_MAX * DIGEST_BYTES + 1 + DIGEST_BYTES + 1;
    let keys = validators.saturating_mul(1 + Scheme::MlDsa44.public_key_bytes() + 4);
    keys.saturating_add(network + head + governors_and_members).saturating_mul(2)
}

/// A checked committee in memory of the caller.
#[derive(Clone, Copy, Debug)]
pub(super) struct Committee<'a> {
    pub(super) network: NetworkId,
    pub(super) epoch: u32,
    /// The bytes before the start time, which all epochs share.
    prefix: &'a [u8],
    validators: &'a [u8],
}

pub(super) struct Validator<'a> {
    pub(super) scheme: Scheme,
    pub(super) key: &'a [u8],
    pub(super) weight: u32,
}

/// Epoch of a config, and the place of its validators in its bytes.
struct Config {
    epoch: u32,
    validators: core::ops::Range<usize>,
}

impl<'a> Committee<'a> {
    /// Reads the committee at the start of `bytes`.
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, PaymentError> {
        let mut rest = bytes;
        let source: &mut dyn Source = &mut rest;
        let [a, b, c, d, ..] = source.array::<DIGEST_BYTES>()?;
        let label_bytes = source.u8()?.into();
        require(label_bytes <= LABEL_BYTES_MAX)?;
        source.skip(label_bytes)?;
        source.flag()?;
        source.skip(TIME_BYTES)?;
        let config = rest;
        let Config { epoch, validators } = read_config(&mut rest)?;
        let committee = Self {
            network: NetworkId([a, b, c, d]),
            epoch,
            prefix: bytes.get(..bytes.len() - config.len() - TIME_BYTES).unwrap_or_default(),
            validators: config.get(validators).unwrap_or_default(),
        };
        let keys = || committee.validators().map(|one| (one.scheme, one.key));
        require(keys().zip(1..).all(|(key, next)| keys().skip(next).all(|other| other != key)))?;
        Ok(committee)
    }

    pub(super) fn validators(&self) -> impl Iterator<Item = Validator<'a>> + use<'a> {
        let mut reader = Reader::new(self.validators);
        iter::from_fn(move || {
            let scheme = Scheme::decode(&mut reader).ok()?;
            let key = reader.take("key", scheme.public_key_bytes()).ok()?;
            Some(Validator { scheme, key, weight: reader.u32().ok()? })
        })
    }

    pub(super) fn quorum(&self) -> u64 {
        let total: u64 = self.validators().map(|one| u64::from(one.weight)).sum();
        total - (total - 1) / 3
    }
}

/// Reads a list of handovers. Returns the last committee if it is later than `trusted`.
#[inline(never)]
pub(super) fn follow<'m>(
    source: &mut dyn Source,
    trusted: Committee<'_>,
    verify: VerifySignature,
    memory: &'m mut [u8],
) -> Result<Option<&'m [u8]>, PaymentError> {
    let (mut held, mut free) = memory.split_at_mut(memory.len() / 2);
    let mut held_bytes = None;
    let mut previous = None;
    let count = source.count(HANDOVERS_MAX)?;
    require(count > 0)?;
    for _ in 0..count {
        let (bytes, vote) = read_handover(source, trusted.prefix, free)?;
        let epoch = Committee::parse(free)?.epoch;
        require(previous.replace(epoch) < Some(epoch))?;
        if epoch <= trusted.epoch {
            certificate::skip(source, &vote)?;
            continue;
        }
        let known = if held_bytes.is_some() { Committee::parse(held)? } else { trusted };
        certificate::verify(source, &vote, &known, verify)?;
        mem::swap(&mut held, &mut free);
        held_bytes = Some(bytes);
    }
    let held: &[u8] = held;
    Ok(held_bytes.and_then(|bytes| held.get(..bytes)))
}

/// Reads a handover up to its signers, and writes its committee to `out`. Returns the length of
/// that committee, and the vote that the signers need.
#[inline(never)]
fn read_handover(
    source: &mut dyn Source,
    prefix: &[u8],
    out: &mut [u8],
) -> Result<(usize, commit::Vote), PaymentError> {
    let start = prefix.len() + TIME_BYTES;
    let (head, rest) = out.split_at_mut_checked(start).ok_or(PaymentError::Memory)?;
    let mut sink = SliceSink::new(rest);
    let epoch = read_config(&mut Tee(source, &mut sink))?.epoch;
    let config_bytes = sink.finish().or(Err(PaymentError::Memory))?;
    let last = Record::read(source)?;
    require(last.is_last && last.round.epoch() < epoch)?;
    let mut head = SliceSink::new(head);
    head.put(prefix);
    head.put(&last.time.as_millis().to_le_bytes());

    let config = rest.get(..config_bytes).unwrap_or_default();
    let config = Hasher::personal(b"weft.cfg").chain(&last.network.0).chain(config).finish();
    let id = Hasher::personal(b"weft.hov").chain(&config).chain(&last.id).finish();
    Ok((start + config_bytes, commit::vote(HANDOVER_VOTES + u64::from(epoch), &id)))
}

/// Checks all rules of a config, except that its keys differ.
fn read_config(source: &mut dyn Source) -> Result<Config, PaymentError> {
    let [low, middle, high, round_ms] = source.array()?;
    let protocol = source.u16()?;
    let is_round_time = RoundTime::from_millis(round_ms).is_some();
    require(round_ms == 0 || is_round_time && protocol >= PROTOCOL_ROUND_TIME)?;
    require(source.u8()? <= WORK_BITS_MAX)?;
    let schemes = source.count(Scheme::ALL.len())?;
    let mut previous = None;
    for _ in 0..schemes {
        let scheme = source.scheme()?;
        require(previous.replace(scheme) < Some(scheme))?;
    }
    let _dust = source.u64()?;
    let snapshot_every = u64::from(source.u32()?);
    require(schemes > 0 && snapshot_every > 0 && snapshot_every.is_multiple_of(STATE_ROOT_EVERY))?;

    let start = CONFIG_HEAD_BYTES.0 + schemes + CONFIG_HEAD_BYTES.1;
    let mut end = start;
    for _ in 0..source.count(VALIDATORS_MAX)? {
        let key_bytes = source.scheme()?.public_key_bytes();
        source.skip(key_bytes)?;
        require(source.u32()? > 0)?;
        end += 1 + key_bytes + 4;
    }
    require(end > start)?;
    if source.flag()? {
        let _required = source.u8()?;
        let governors = source.count(GOVERNORS_MAX)?;
        source.skip(governors * DIGEST_BYTES)?;
    }
    let has_members = source.optional_digest()?.is_some();
    let limits_nodes = source.flag()?;
    require(if has_members { protocol >= PROTOCOL_DEVICES } else { !limits_nodes })?;
    Ok(Config { epoch: u32::from_le_bytes([low, middle, high, 0]), validators: start..end })
}
