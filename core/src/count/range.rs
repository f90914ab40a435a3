//! Range proof: one file with all readings that an issuer committed to a stream in a span.
//!
//! ```text
//! file   magic 8 | version 1 | handovers | parts, to the last byte
//! part   state proof of the count and the halts | since 8 | until 8 | tally before the span
//!        | count 4, readings | 0, or 1 and the first leaf after the span | later nodes
//! ```
//!
//! Invariant: no reading of a valid file can be removed, added, changed or moved, unless the stated
//! span changes with it. So a verifier must show or compare that span.
//!
//! The summary of a range has the signs that an issuer has dropped or delayed readings before their
//! commit.
//!
//! Left out on purpose: whether the issuer has posted all that its sensor measured.

use alloc::vec::Vec;
use core::iter;

use super::{CountedLeaf, CountedReading, CountedStream, Tally};
use crate::address::Address;
use crate::codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option};
use crate::commit::{Certificate, Path};
use crate::epoch::{EpochProofError, HANDOVERS_MAX, Handover, Trust, follow};
use crate::halt::{Halt, Halts};
use crate::keys::Verify;
use crate::market::batch::{Chunk, Reading, SealedBatch};
use crate::object::{Object, ObjectKey};
use crate::state_proof::{ProvenState, StateProof, StateProofError};
use crate::time::{Span, Time};
use crate::tx::{ContentType, StreamName};
use crate::units::CommitIndex;

/// A proof of all readings in a span of ledger time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeProof {
    handovers: Vec<Handover>,
    /// At least one part. The span of each begins where that of the one before ends.
    parts: Vec<RangePart>,
}

/// The readings of a span under one state root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangePart {
    pub(crate) state: StateProof,
    pub(crate) since: Time,
    pub(crate) until: Time,
    pub(crate) before: Tally,
    pub(crate) readings: Vec<CountedReading>,
    pub(crate) after: Option<CountedLeaf>,
    /// The nodes of [`later_nodes`].
    pub(crate) later: Path,
}

/// The verified statement: these are all readings that `issuer` committed to `stream` in the span.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ProvenRange<'a> {
    /// The account that posted the readings.
    pub issuer: Address,
    /// The stream.
    pub stream: &'a StreamName,
    /// First ledger time of the span.
    pub since: Time,
    /// First ledger time after the span.
    pub until: Time,
    /// The readings, in ledger order.
    pub readings: Vec<&'a CountedReading>,
    /// The commit whose state the last part proves.
    pub commit: CommitIndex,
    /// The ledger time of that commit.
    pub time: Time,
    /// Number of readings that the issuer committed after the span, up to that commit.
    pub later: u64,
    /// The halts of the ledger that overlap the span.
    pub halts: Vec<Halt>,
    /// Ledger time from which the ledger lists all halts.
    pub halts_since: Time,
}

/// Error in a range proof. Always caused by its producer or by a later change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RangeError {
    /// No handovers lead from the trusted committee to the certificate.
    #[error(transparent)]
    Epoch(#[from] EpochProofError),
    /// The state proof is invalid.
    #[error(transparent)]
    State(#[from] StateProofError),
    /// The state proof lacks an object.
    #[error("the proof lacks the count of the stream, or the halts of the ledger")]
    Incomplete,
    /// The count does not cover the span.
    #[error("the span begins before the count, or ends after the count or its proven state")]
    Span,
    /// The readings do not give the count on the ledger.
    #[error("the readings do not give the count on the ledger: one is missing, added or altered")]
    Readings,
    /// A chunk is not that of its sealed batch.
    #[error("the plaintext of a sealed batch differs from the batch on the ledger")]
    Chunk,
    /// Two parts do not fit together.
    #[error("the parts of the proof are of different streams, or leave out a span")]
    Parts,
}

impl RangeProof {
    /// The first bytes of the file.
    pub const HEADER: [u8; 9] = *b"weft.rng\x01";

    /// Creates a proof of one part. `handovers` lead from the trusted committee to its certificate.
    pub fn new(handovers: Vec<Handover>, part: RangePart) -> Self {
        Self { handovers, parts: Vec::from([part]) }
    }

    /// Appends the proof of the next span, which was made for the same trusted committee.
    pub fn append(&mut self, next: Self) {
        if next.handovers.len() > self.handovers.len() {
            self.handovers = next.handovers;
        }
        self.parts.extend(next.parts);
    }

    /// The first ledger time of the span, and the first after it. They are not verified.
    pub fn claimed_span(&self) -> (Time, Time) {
        let since = self.parts.first().map_or(Time::ZERO, |part| part.since);
        (since, self.parts.last().map_or(since, |part| part.until))
    }

    /// The readings, so that the holder of chunks can add them. They are not verified.
    pub fn readings_mut(&mut self) -> impl Iterator<Item = &mut CountedReading> {
        self.parts.iter_mut().flat_map(|part| &mut part.readings)
    }

    /// Verifies the proof.
    pub fn verify(
        &self,
        trust: &Trust,
        verify: &dyn Verify,
    ) -> Result<ProvenRange<'_>, RangeError> {
        let mut parts = self.parts.iter().map(|part| {
            let certificate = part.certificate();
            let signed =
                self.handovers.iter().take_while(|to| to.config.number <= certificate.epoch());
            let handovers = self.handovers.get(..signed.count()).unwrap_or_default();
            let config =
                follow(trust.config_for(certificate)?, handovers, trust.network(), verify)?;
            part.check(part.state.verify(&config.committee, trust.network(), verify)?)
        });
        let first = parts.next().ok_or(RangeError::Parts)??;
        parts.try_fold(first, |range, next| range.followed_by(next?))
    }
}

impl RangePart {
    /// The certificate, which is not verified yet.
    pub const fn certificate(&self) -> &Certificate {
        self.state.certificate()
    }

    /// Checks the readings against the proven `state`.
    pub(crate) fn check<'a>(
        &'a self,
        state: ProvenState<'a>,
    ) -> Result<ProvenRange<'a>, RangeError> {
        let count = state.objects().find_map(|object| match object {
            Object::CountedStream(count) => Some(&**count),
            _ => None,
        });
        let (Some(count), Some(Object::Halts(halts))) = (count, state.object(&ObjectKey::halts()))
        else {
            return Err(RangeError::Incomplete);
        };
        let Self { since, until, .. } = *self;
        if since <= count.start || until < since || until > count.covered_until(state.time) {
            return Err(RangeError::Span);
        }
        let later = self.leaves_after(&count.tally).ok_or(RangeError::Readings)?;
        if !self.readings.iter().all(CountedReading::has_own_chunk) {
            return Err(RangeError::Chunk);
        }
        Ok(ProvenRange {
            issuer: count.issuer,
            stream: &count.stream,
            since,
            until,
            readings: self.readings.iter().collect(),
            commit: state.commit,
            time: state.time,
            later,
            halts: overlapping(halts, since, until),
            halts_since: halts.since(),
        })
    }

    /// The number of leaves after the span, if the readings are all those of the span in `all`.
    fn leaves_after(&self, all: &Tally) -> Option<u64> {
        let later = all.count().checked_sub(self.before.count())?;
        let later = later.checked_sub(self.readings.len() as u64)?;
        let is_bounded = self.before.last.is_none_or(|leaf| leaf.time < self.since)
            && self.readings.iter().all(|one| (self.since..self.until).contains(&one.committed))
            && self.after.map_or(later == 0, |leaf| later > 0 && leaf.time >= self.until);
        if !is_bounded {
            return None;
        }
        let mut tally = self.before.clone();
        for leaf in self.readings.iter().map(CountedReading::leaf).chain(self.after) {
            tally.push(leaf);
        }
        let heights =
            Vec::from_iter(later_nodes(tally.count(), all.count()).map(|(height, _)| height));
        if later > 1 {
            tally.push(all.last?);
            for (height, node) in heights.iter().zip(self.later.digests()) {
                tally.earlier.append_node(*height, *node);
            }
        }
        (heights.len() == self.later.digests().len() && tally == *all).then_some(later)
    }
}

impl CountedStream {
    /// The first ledger time that the state at `time` does not cover.
    pub fn covered_until(&self, time: Time) -> Time {
        self.end.unwrap_or(time + Span::from_millis(1))
    }
}

impl ProvenRange<'_> {
    /// Computes the figures.
    pub fn summary(&self) -> RangeSummary {
        let mut summary = RangeSummary {
            readings: 0,
            unopened: 0,
            longest_gap: (self.since, self.since),
            largest_delay: Span::default(),
        };
        let mut all = Vec::from([self.since, self.until]);
        for counted in &self.readings {
            let times = match counted.opened() {
                Some(readings) => {
                    summary.readings += readings.len() as u64;
                    readings.iter().map(|reading| reading.time).collect()
                }
                None => {
                    summary.unopened += 1;
                    Vec::from_iter(
                        counted.sealed_batch().iter().flat_map(|one| [one.first, one.last]),
                    )
                }
            };
            let delay = times.iter().min().map(|earliest| counted.committed.since(*earliest));
            summary.largest_delay = summary.largest_delay.max(delay.unwrap_or_default());
            all.extend(times.into_iter().filter(|time| (self.since..self.until).contains(time)));
        }
        all.sort_unstable();
        let gaps = all.iter().copied().zip(all.iter().copied().skip(1));
        let longest = gaps.rev().max_by_key(|(from, to)| to.since(*from));
        RangeSummary { longest_gap: longest.unwrap_or(summary.longest_gap), ..summary }
    }

    fn followed_by(mut self, next: Self) -> Result<Self, RangeError> {
        if (self.issuer, self.stream, self.until) != (next.issuer, next.stream, next.since) {
            return Err(RangeError::Parts);
        }
        self.readings.extend(&next.readings);
        self.halts.extend(&next.halts);
        self.halts.dedup();
        let Self { since, readings, halts, .. } = self;
        Ok(Self {
            since,
            readings,
            halts,
            halts_since: self.halts_since.max(next.halts_since),
            ..next
        })
    }
}

fn overlapping(halts: &Halts, since: Time, until: Time) -> Vec<Halt> {
    halts.listed().iter().filter(|halt| halt.from < until && halt.to > since).copied().collect()
}

/// Heights and numbers of the fewest nodes that cover the leaves from `from` on, of `count` leaves
/// without the last.
pub(crate) fn later_nodes(mut from: u64, count: u64) -> impl Iterator<Item = (u8, u64)> {
    iter::from_fn(move || {
        let fitting = count.checked_sub(1)?.checked_sub(from)?.checked_ilog2()?;
        let height = u8::try_from(fitting.min(from.trailing_zeros())).ok()?;
        from += 1 << height;
        Some((height, (from >> height) - 1))
    })
}

impl Encode for RangeProof {
    fn encode(&self, out: &mut Vec<u8>) {
        Self::HEADER.encode(out);
        encode_list(&self.handovers, out);
        self.parts.iter().for_each(|part| part.encode(out));
    }
}

impl Decode for RangeProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.array()? != Self::HEADER {
            let rule = "starts with its magic and version 1";
            return Err(DecodeError::NotCanonical { field: "range proof", rule });
        }
        let mut proof =
            Self::new(reader.list("handovers", HANDOVERS_MAX)?, RangePart::decode(reader)?);
        while reader.remaining() > 0 {
            proof.parts.push(RangePart::decode(reader)?);
        }
        Ok(proof)
    }
}

impl Encode for RangePart {
    fn encode(&self, out: &mut Vec<u8>) {
        self.state.encode(out);
        self.since.encode(out);
        self.until.encode(out);
        self.before.encode(out);
        let count = u32::try_from(self.readings.len()).expect("a part is below 4 GiB");
        count.to_le_bytes().encode(out);
        self.readings.iter().for_each(|reading| reading.encode(out));
        encode_option(self.after.as_ref(), out);
        self.later.encode(out);
    }
}

impl Decode for RangePart {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            state: StateProof::decode(reader)?,
            since: Time::decode(reader)?,
            until: Time::decode(reader)?,
            before: Tally::decode(reader)?,
            readings: (0..reader.u32()?)
                .map(|_| Decode::decode(reader))
                .collect::<Result<_, _>>()?,
            after: reader.option("leaf after the span")?,
            later: Path::decode(reader)?,
        })
    }
}

impl RangeProof {
    /// The commits on which the parts rest. They are not verified.
    pub fn commits(&self) -> impl Iterator<Item = crate::checkpoint::Vote> {
        self.parts.iter().flat_map(|part| part.state.commits())
    }
}

/// Figures of a proven range. A batch counts with each of its readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RangeSummary {
    /// Number of readings that the proof shows.
    pub readings: u64,
    /// Number of sealed batches without their plaintext. Gaps inside of them are unknown.
    pub unopened: u64,
    /// Start and end of the longest part of the span without a reading, in device time.
    pub longest_gap: (Time, Time),
    /// The longest time from a reading to its commit.
    pub largest_delay: Span,
}

impl CountedReading {
    /// The single readings: this one, or those of its batch or chunk. A reading without a clock has
    /// the time of its commit. `None` for a sealed batch without its chunk.
    pub fn opened(&self) -> Option<Vec<Reading>> {
        let Self { time, content_type, .. } = *self;
        let mut readings = match content_type {
            ContentType::SEALED_BATCH => self.chunk.as_ref()?.without_sealed_blinding().to_vec(),
            ContentType::BATCH if let Ok(batch) = Chunk::from_bytes(&self.bytes) => {
                batch.into_readings()
            }
            _ => Vec::from([Reading { time, content_type, bytes: self.bytes.to_vec() }]),
        };
        for reading in readings.iter_mut().filter(|reading| reading.time == Time::ZERO) {
            reading.time = self.committed;
        }
        Some(readings)
    }

    /// The sealed batch, if the reading is one.
    pub fn sealed_batch(&self) -> Option<SealedBatch> {
        let is_batch = self.content_type == ContentType::SEALED_BATCH;
        is_batch.then(|| SealedBatch::from_bytes(&self.bytes).ok()).flatten()
    }

    /// Whether the chunk, if there is one, is the plaintext of the sealed batch.
    fn has_own_chunk(&self) -> bool {
        let is_own =
            |chunk: &Chunk| self.sealed_batch().is_some_and(|one| one.plain_root == chunk.root());
        self.chunk.as_ref().is_none_or(is_own)
    }
}
