//! Texts that several commands print.

pub(crate) mod describe;
pub(crate) mod retention;
pub(crate) mod trace;
