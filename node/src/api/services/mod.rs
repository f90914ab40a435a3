//! Services of the handlers: authentication, limits, proof of work and indexes.

pub(crate) mod authenticator;
pub(crate) mod authenticity;
pub(crate) mod body_locks;
pub(crate) mod final_bodies;
pub(crate) mod grant_token;
pub(crate) mod market;
pub(crate) mod market_token;
pub(crate) mod members;
pub(crate) mod offer_index;
mod open_offers;
pub(crate) mod operator;
pub(crate) mod private_series;
pub(crate) mod proof_of_work;
pub(crate) mod pruned;
pub(crate) mod quota;
pub(crate) mod reader;
pub(crate) mod resolution;
pub(crate) mod visitors;
