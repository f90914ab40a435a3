//! Private streams: finds gateway and Grant, and reads the chunks with their proofs.

pub(crate) mod access;
pub mod chunks;
pub mod gateway;
pub(crate) mod lookup;
pub(crate) mod opener;
pub(crate) mod page;
pub(crate) mod share;
pub(crate) mod sorted;

pub use self::share::SharedPlace;
