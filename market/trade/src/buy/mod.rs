//! The buying side: buys streams and periods from their sellers, and subscribes to patterns.

mod awaited_chunks;
mod batch_lookup;
mod bought_file;
mod buyer;
mod chain_seed;
mod channel;
mod channel_survey;
mod channel_watch;
mod driver;
mod ended_offer;
mod gap_notes;
mod held_chunks;
mod inquirer;
mod jitter;
mod kept_marks;
mod options;
mod period;
mod period_rows;
mod purchase;
mod refund_request;
mod requests;
mod session;
mod session_bill;
pub(crate) mod stream_lock;
mod stream_purchase;
mod subscription;
mod trust;

pub use self::{
    gap_notes::report_gap,
    requests::{request_period, request_quote, request_terms},
};
