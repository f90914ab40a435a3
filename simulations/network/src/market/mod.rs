//! Market simulation: a buyer and a seller of a paid stream on a simulated ledger.
//!
//! Buyer and seller are the state machines of `weft-market`. The ledger is a committee of real
//! nodes in a [`World`](crate::World), whose commits are compared with a reference ledger. Buyer
//! and seller have a connection with a delay, and disks that lose unsynced data. Each side runs on
//! a node of the world: it crashes with that node and sees the node's view of the ledger, and the
//! connection breaks when the two nodes cannot reach each other. So the simulation covers all
//! places where value could be created or lost.
//!
//! The purchase machine plans the sessions of the buyer, and its further channels.
//!
//! Invariant: after each step, the losses of both sides are within the limits (`checkers::losses`).
//!
//! Left out on purpose: lost and corrupt frames, which the tests of `weft-market` cover.

mod exchange;
mod pump;
mod purchase;
mod trade;

pub use self::{exchange::Exchange, trade::Trade};

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use weft_core::{time::Span, units::Amount};
    use weft_market::seller::Limits;

    use super::*;
    use crate::checkers::Rule;

    /// The checker of losses must detect a violation.
    #[test]
    fn disk_that_loses_synced_data_is_detected() {
        let exchange = Exchange::new(3, 1, 2).unwrap();
        let secs = Span::from_secs;
        let limits = Limits { margin: secs(20), lasting: secs(30), ..Limits::default() };
        let mut trade = Trade::new(exchange, limits, Amount(2_000), secs(7_200)).unwrap();
        trade.start_seller();
        trade.start_buyer();
        trade.publish(3);
        trade.run(secs(3)).unwrap();
        assert_eq!((trade.written(), trade.delivered().len()), (3, 1));
        trade.counters.clear();
        assert_eq!(trade.run(secs(1)).unwrap_err().rule, Rule::C17Losses);
    }
}
