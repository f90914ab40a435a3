//! Texts that several commands print.

mod applied;
pub(crate) mod describe;
pub(crate) mod intervals;
pub(crate) mod list;
pub(crate) mod report;
pub(crate) mod retention;
pub(crate) mod statement;
pub(crate) mod table;
pub(crate) mod trace;
