//! Paid streams: account, directories, trust, the seller and the buyer.

mod directory_mark;
pub mod kept_terms;
pub mod pattern_sale;
pub(crate) mod payments_file;
mod private_source;
pub mod row_cursor;
pub(crate) mod sale;
mod sale_notes;
pub mod sell_options;
pub(crate) mod seller;
pub(crate) mod source_choice;

pub use weft_trade::sell::Lapse;

/// Code of the failure of a sale whose offer has expired.
pub const OFFER_EXPIRED: &str = "offer_expired";
