//! Small files that several commands read or write.

pub(crate) mod committee_file;
pub(crate) mod contexts;
pub(crate) mod destination;
pub(crate) mod labels;
pub(crate) mod platform;
pub(crate) mod private_file;
pub(crate) mod public_key_file;
mod settings_file;
pub(crate) mod text_file;
