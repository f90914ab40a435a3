//! Payment order: a transfer to one account, in memory of the caller.
//!
//! Invariant: an order that passes its check has the bytes of a `Transfer` with one output.

use weft_core::{
    address::Address,
    codec::{DecodeError, Sink},
    params::REFERENCE_BYTES_MAX,
    time::Time,
    units::Amount,
};

use super::{super::payload::Payload, TRANSFER};

/// Length of a receiver with its amount, in bytes.
pub(super) const OUTPUT_BYTES: usize = 40;

/// A payment that the device makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PaymentOrder<'a> {
    /// The firmware's number of the order. Numbers ascend from 1, and each pays at most once.
    pub number: u64,
    /// The receiving account.
    pub to: Address,
    /// The amount, above zero.
    pub amount: Amount,
    /// At most 64 bytes, whose meaning payer and receiver agree on.
    pub reference: &'a [u8],
    /// Ledger time from which the order cannot take effect. [`Time::ZERO`] means never.
    pub expires: Time,
}

impl PaymentOrder<'_> {
    /// Creates an order without a reference and without an expiry.
    pub const fn new(number: u64, to: Address, amount: Amount) -> Self {
        Self { number, to, amount, reference: &[], expires: Time::ZERO }
    }
}

impl Payload for PaymentOrder<'_> {
    const KIND: u8 = TRANSFER;

    fn check(&self) -> Result<(), DecodeError> {
        let limit = REFERENCE_BYTES_MAX;
        let actual = self.reference.len();
        if actual > limit {
            return Err(DecodeError::TooLong { field: "reference", limit, actual });
        }
        if self.amount == Amount::ZERO {
            return Err(DecodeError::NotCanonical { field: "amount", rule: "above 0" });
        }
        Ok(())
    }

    fn content_bytes(&self) -> usize {
        2 + OUTPUT_BYTES + self.reference.len()
    }

    fn put_content(&self, out: &mut dyn Sink) {
        out.put(&1_u16.to_le_bytes());
        out.put(self.to.first_key().as_bytes());
        out.put(&self.amount.0.to_le_bytes());
        out.put(self.reference);
    }
}
