//! Private streams: finds gateway and Grant, and reads the chunks with their proofs.

pub mod access;
pub mod chunks;
pub mod gateway;
pub mod opener;
pub mod page;
pub mod share;
