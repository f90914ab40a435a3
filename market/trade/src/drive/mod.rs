//! Drivers: run the state machines of buyer and seller over network, disk and ledger.
//!
//! ```text
//!  ledger           the interface to the ledger
//!  channel          opens and extends the payment channel of a buyer
//!  channel_survey   a buyer's channels of one offer, compared with the ledger
//!  chain_seed       secrets of a buyer's pay chains
//!  buyer_session    buyer: one channel, one connection at a time
//!  terms_request    terms, samples and periods, without a channel
//!  inquirer         proofs that a seller keeps, measured times, and its supply
//!  refund_request   asks the seller to close a channel
//!  retry            repeats ledger requests after transient errors
//! ```
//!
//! Invariant: a driver reports a write to its state machine only after the sync, and all queues
//! are bounded. Drivers make no decision about payments.

mod batch_lookup;
mod buyer_bill;
mod buyer_session;
mod chain_seed;
mod channel;
mod channel_survey;
pub(crate) mod clock;
mod inquirer;
mod jitter;
mod ledger;
mod refund_request;
mod retry;
mod terms_request;

use weft_sealed::{dial, link, store::group_commit};

pub(crate) use self::retry::post_sealed;

pub use self::{
    buyer_session::{BuyerSession, BuyerSessionError, BuyerSessionEvent},
    channel::{BuyerChannel, ChannelSettings, OpenError, extend_channel, open_channel},
    channel_survey::ChannelSurvey,
    dial::{Dial, DialError, DialFuture},
    group_commit::GroupCommitWriter,
    ledger::{FailedBody, Ledger, LedgerError, LedgerFuture, Resumption},
    link::LinkError,
    refund_request::request_refund,
    retry::retry_transient,
    terms_request::{
        SampleChunk, SellerTerms, TermsRequestError, request_period, request_quote, request_terms,
    },
};

pub use self::inquirer::Inquirer;
