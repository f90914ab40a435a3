//! Small files that several commands read or write.

pub(crate) mod backup_key;
pub(crate) mod destination;
pub(crate) mod digest;
pub(crate) mod platform;
pub(crate) mod public_key_file;
