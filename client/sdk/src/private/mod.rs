//! Private streams: finds gateway and Grant, and makes pages and feeds of the chunks.

pub(crate) mod access;
pub mod gateway;
pub(crate) mod lookup;
pub mod opener;
pub(crate) mod page;
pub(crate) mod share;
pub(crate) mod sorted;

pub use self::share::SharedPlace;
