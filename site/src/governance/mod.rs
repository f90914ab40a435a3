//! Governance: checks, describes and approves proposals, for `weft committee` and for the console.
//!
//! Invariant: commands and sites approve through [`NetworkView`], so both refuse the same changes.

mod conflict;
pub mod connections;
pub mod effect;
pub mod obstacles;
pub mod repeat;
mod sites;
mod view;

pub use self::{
    sites::{SiteNode, Sites},
    view::{GovernorKey, NetworkView, Preview, ProposalText},
};
