//! Drivers: run the state machines of buyer and seller over network, disk and ledger.
//!
//! ```text
//!  ledger           the interface to the ledger
//!  chunk_sealer     readings -> sealed chunks, stored and published
//!  chunk_eraser     deletes the chunks with erased readings
//!  shared_store     many streams in one store, whose batches share transactions
//!  seller_service   seller: many connections, one state machine
//!  settlement       a seller's channels of ended offers, and its lapsed payments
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

mod batch_bundler;
mod batch_lookup;
mod batch_publisher;
mod buyer_bill;
mod buyer_session;
mod chain_seed;
mod channel;
mod channel_survey;
mod chunk_eraser;
mod chunk_sealer;
pub(crate) mod clock;
mod inquirer;
mod jitter;
mod ledger;
mod refund_request;
mod retention;
mod retry;
mod seller_service;
mod settlement;
mod shared_store;
mod terms_request;

use weft_sealed::{dial, link, store::group_commit};

pub use self::chunk_eraser::copy_without_erased;
pub use self::{
    batch_bundler::STREAM_BATCHES_MAX,
    settlement::{Lapse, LapseReceiver, settle_channels},
};

pub use self::{
    buyer_session::{BuyerSession, BuyerSessionError, BuyerSessionEvent},
    channel::{BuyerChannel, ChannelSettings, OpenError, extend_channel, open_channel},
    channel_survey::ChannelSurvey,
    chunk_sealer::ChunkSealerError,
    dial::{Dial, DialError, DialFuture},
    group_commit::GroupCommitWriter,
    ledger::{FailedBody, Ledger, LedgerError, LedgerFuture, Resumption},
    link::LinkError,
    refund_request::request_refund,
    retry::retry_transient,
    seller_service::{
        SellerPort, SellerRouter, SellerService, SellerServiceError, SellerServiceEvent,
        SellerServiceSettings, SellerSession, ServiceOptions,
    },
    shared_store::SharedStore,
    terms_request::{
        SampleChunk, SellerTerms, TermsRequestError, request_period, request_quote, request_terms,
    },
};

pub use self::inquirer::Inquirer;
