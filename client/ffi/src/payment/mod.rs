//! Payment functions of the C interface. The journal has their state.

mod accept;
mod error;
mod order;

pub(crate) use self::error::error_text;
