//! Private streams for commands: finds gateway and Grant, and reads the chunks with their proofs.

pub(crate) mod access;
pub(crate) mod chunks;
pub(crate) mod gateway;
pub(crate) mod page;
pub(crate) mod share;
