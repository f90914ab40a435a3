//! Small files of the user: contexts and trusted committees.

pub mod committee_file;
pub mod contexts;
