//! Tables of readings, in the formats of `weft export`.

pub(crate) mod portable;
pub(crate) mod rows;
pub(crate) mod wide;

use std::io;

use weft_job::ExportedReading;

use crate::output::Output;

/// Writer of one output format.
pub(crate) trait Encoder {
    /// Returns the number of rows that the reading gives.
    fn write(&mut self, reading: &ExportedReading) -> io::Result<u64>;
    /// Writes the buffered rows.
    fn finish(self: Box<Self>, output: Output) -> io::Result<()>;
}
