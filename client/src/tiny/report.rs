//! Reports: readings that are also events of an agreement (payload 27 of docs/spec/agreements.md).
//!
//! Left out on purpose: running the module. The declared fuel is an upper estimate.

use weft_core::{
    codec::{DecodeError, Sink},
    digest::{BodyId, DIGEST_BYTES},
    keys::Signer,
    params::PAYLOAD_BYTES_MAX,
    time::Time,
    tx::Reading,
    units::Sequence,
};

use super::{Clock, Device, Flash, SealError, Sealed, payload::Payload};

/// Bytes that a report has more than a plain reading: the agreement and the fuel.
pub const REPORT_BYTES: usize = DIGEST_BYTES + 4;
/// Most fuel that a report can declare.
pub const REPORT_FUEL_MAX: u32 = 1_000_000;

/// Payload kind of a report.
pub(super) const KIND: u8 = 27;

#[cfg(feature = "alloc")]
const _: () = assert!(REPORT_FUEL_MAX == weft_core::agreement::FUEL_MAX);

/// A reading for an agreement that has the device and the stream as a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report<'a> {
    /// The id of the agreement.
    pub agreement: BodyId,
    /// Fuel for the module. With too little, the outcome is `module_failed`.
    pub fuel: u32,
    /// The reading.
    pub reading: Reading<'a>,
}

impl<'a> Report<'a> {
    /// Creates a report with the fuel that a gateway would declare.
    pub fn new(agreement: BodyId, reading: Reading<'a>) -> Self {
        let fuel = estimate_fuel(1, reading.bytes.len()).min(REPORT_FUEL_MAX);
        Self { agreement, fuel, reading }
    }
}

/// Returns the fuel for so many readings with `bytes` of content in total. It can exceed the limit.
pub(super) fn estimate_fuel(readings: usize, bytes: usize) -> u32 {
    let fuel = readings.saturating_mul(3_000).saturating_add(bytes.saturating_mul(400));
    u32::try_from(fuel).unwrap_or(u32::MAX).saturating_add(40_000)
}

impl Payload for Report<'_> {
    const KIND: u8 = KIND;

    fn check(&self) -> Result<(), DecodeError> {
        self.reading.check()?;
        let limit = PAYLOAD_BYTES_MAX;
        let actual = self.content_bytes();
        if actual > limit {
            return Err(DecodeError::TooLong { field: "report", limit, actual });
        }
        if self.fuel > REPORT_FUEL_MAX {
            return Err(DecodeError::NotCanonical { field: "fuel", rule: "at most 1,000,000" });
        }
        Ok(())
    }

    fn content_bytes(&self) -> usize {
        REPORT_BYTES + self.reading.content_bytes()
    }

    fn put_content(&self, out: &mut dyn Sink) {
        let Reading { stream, content_type, bytes } = self.reading;
        out.put(self.agreement.as_bytes());
        out.put(&self.fuel.to_le_bytes());
        out.put(&[u8::try_from(stream.len()).unwrap_or(u8::MAX)]);
        out.put(stream.as_bytes());
        out.put(&content_type.0.to_le_bytes());
        out.put(bytes);
    }
}

impl<S: Signer, F: Flash, C: Clock> Device<S, F, C> {
    /// As [`Self::seal`], for a report. The body is [`REPORT_BYTES`] longer.
    pub fn report(&mut self, report: &Report<'_>, out: &mut [u8]) -> Result<Sealed, SealError> {
        report.fits(&self.head(Sequence::ZERO, Time::ZERO), self.signer.scheme(), out)?;
        let sequence = self.sequences.take()?;
        let time = self.clock.now();
        report.seal(&self.head(sequence, time), &self.signer, out)
    }
}
