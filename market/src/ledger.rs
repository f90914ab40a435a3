//! Ledger facts for the state machines of buyer and seller.
//!
//! The driver reads them from a trusted node, or verifies proofs. Invariant: all facts are final.
//! Only time and later commits change them.

use weft_core::{keys::PublicKey, market::objects::Channel, units::Amount};

/// Open channel with the key that opens a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenChannel {
    /// Channel, as on the ledger.
    pub channel: Channel,
    /// Current key of the payer's account.
    pub payer_key: PublicKey,
}

/// Value of the first `index` ticks, without regard to the deposit. Saturates instead of
/// overflowing.
pub(crate) const fn worth(channel: &Channel, index: u32) -> Amount {
    Amount(channel.terms.price.0.saturating_mul(index as u64))
}

/// Whether the deposit covers the first `index` ticks.
pub(crate) fn covers(channel: &Channel, index: u32) -> bool {
    worth(channel, index) <= channel.terms.deposit
}
