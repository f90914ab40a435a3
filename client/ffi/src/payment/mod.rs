//! Payment functions of the C interface. The journal has their state.

// In the order of the header.
mod error;
mod order;

mod accept;

pub(crate) use self::error::error_text;
