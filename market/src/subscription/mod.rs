//! Subscription: divides a monthly budget among the purchases of many streams, without I/O.
//!
//! ```text
//!  terms    budget, highest price, and the offers that these admit
//!  planner  the next probe, purchase or refund of each offer
//!  losses   payments without new readings, which suspend a stream
//! ```
//!
//! Invariant: the payments of the month and all deposits together stay within the budget.
//!
//! Left out on purpose: the purchase of one offer, and the chunk at which that purchase begins.

mod losses;
mod planner;
mod terms;

pub use self::{
    planner::{Action, Backlog, BudgetMonth, Funds, Notice, Planner, TaskEnd},
    terms::{BudgetTooLow, OfferTerms, STREAMS_MAX, SubscriptionTerms},
};
