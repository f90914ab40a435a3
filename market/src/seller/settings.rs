//! Settings of the seller: offer, limits and deadlines.

use weft_core::{market::objects::Listing, time::Span, tx::NetworkId};

use crate::seal::StreamSecret;

/// Settings of one seller.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Network of the channels.
    pub network: NetworkId,
    /// Offer, as on the ledger.
    pub listing: Listing,
    /// Secret that all chunk keys are derived from.
    pub secret: StreamSecret,
    /// Limits and deadlines.
    pub limits: Limits,
}

/// Limits and deadlines of a seller. The defaults suit channels that last for hours, and a ledger
/// that commits within seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of connections. Further ones are refused with `Busy`. Default 2,048. Each
    /// needs at most 12 KiB during the handshake, and 9 KiB for its channel afterwards.
    pub sessions: usize,
    /// Maximum number of hellos that wait for the ledger. Further ones are refused with `Busy`.
    /// Default 256.
    pub greeting: usize,
    /// Maximum number of known channels, connected or unclaimed. New ones are then refused with
    /// `Busy`. Default 16,384.
    pub channels: usize,
    /// Maximum number of chunks for sale, of 64 bytes each in memory. The oldest are removed first.
    /// Default 65,536.
    pub listed: usize,
    /// Maximum number of requests for terms per connection. Default 16: a buyer needs one.
    pub questions: u32,
    /// Maximum number of protocol errors per connection: invalid payments, frames out of order, and
    /// repeated requests for keys. Each valid payment subtracts one. Default 16.
    pub flaws: u32,
    /// Timeout for the hello, and for the lookup of its channel. Default 20 s.
    pub greet_within: Span,
    /// Timeout for the payment of a chunk, after which the connection is closed. Default 60 s,
    /// because the buyer looks up the batch first.
    pub pay_within: Span,
    /// Share of the deposit that triggers a claim once it is unclaimed, in percent. Default 20.
    pub claim_percent: u64,
    /// Age of an unclaimed payment that triggers a claim. Default 6 h.
    pub claim_every: Span,
    /// Time after which a claim is repeated if the ledger does not show it, and shortest time
    /// between two claims for a buyer that has left. Default 60 s.
    pub claim_again: Span,
    /// Safety margin. Service ends, and the rest is claimed, this long before a channel expires.
    /// Service pauses if a stalled ledger leaves less than the margin of the grace. Default 10 min:
    /// far more than a claim takes.
    pub margin: Span,
    /// Minimum remaining time of a channel at the hello. Default 15 min. Must exceed
    /// [`Self::margin`], otherwise service would end at once.
    pub lasting: Span,
    /// Interval between two lookups of a channel. Detects a withdrawal long before it takes effect.
    /// Default 60 s.
    pub look_every: Span,
}

impl Limits {
    /// Minimum grace of a channel: twice the margin, so that a stalled ledger is detected in time.
    pub const fn grace(&self) -> Span {
        Span::from_millis(self.margin.as_millis().saturating_mul(2))
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            sessions: 2_048,
            greeting: 256,
            channels: 16_384,
            listed: 65_536,
            questions: 16,
            flaws: 16,
            greet_within: Span::from_secs(20),
            pay_within: Span::from_secs(60),
            claim_percent: 20,
            claim_every: Span::from_secs(6 * 3_600),
            claim_again: Span::from_secs(60),
            margin: Span::from_secs(10 * 60),
            lasting: Span::from_secs(15 * 60),
            look_every: Span::from_secs(60),
        }
    }
}
