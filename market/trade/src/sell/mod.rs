//! The selling side: offers streams of readings, serves buyers, and claims their payments.
//!
//! ```text
//!  options         the terms and resources of a sale; `kept_terms` has those of the last one
//!  seller          the key, the port and the store that sales share, and the start of each sale
//!  sale            one stream on the market, from the listing of its offer to the last claim
//!  sockets         one port for one sale or many; `web` takes payments over HTTP
//!  listing         the offer at which a sale continues; `offer_keeper` follows and renews it
//!  restart         the chunk at which a sale continues; `lost_chunks` finds the reading, and
//!                  `directory_mark` tells a restart from the start of a copy
//!  private_source  the readings of a private stream; `row_cursor` selects the rows of a file
//!  service         runs the seller's state machine, and seals, stores and publishes the chunks
//!  settlement      channels of ended offers, and lapsed payments; `claims` needs no running sale
//! ```
//!
//! Invariant: a stop claims all payments. After a crash, the next sale with the same directory
//! resumes all channels and claims their payments.

mod claims;
mod directory_mark;
mod kept_terms;
mod listing;
mod lost_chunks;
mod notes;
mod offer_keeper;
mod options;
mod payments_file;
mod private_source;
mod restart;
mod row_cursor;
mod sale;
mod seller;
mod service;
mod settlement;
mod signers;
mod sockets;
mod web;

pub use self::{
    claims::{ClaimResult, claim, close},
    kept_terms::TermsFile,
    lost_chunks::{EndSearch, LostChunks},
    options::{DAYS_MAX, SellOptions, parse_unit},
    payments_file::{PaidTicks, noted_payments},
    private_source::PrivateInput,
    row_cursor::FileRows,
    sale::{Sale, SaleSummary},
    seller::{EndedOffer, STREAMS_MAX, Seller},
    service::{
        STREAM_BATCHES_MAX, SaleEvent, SellerPort, SellerService, SellerSession, ServiceSettings,
        SharedStore, Trouble, copy_without_erased,
    },
    settlement::{Lapse, LapseReceiver, settle_channels},
    sockets::SellerSockets,
    web::BuyerRoutes,
};

/// Code of the failure of a sale whose offer has expired.
pub const OFFER_EXPIRED: &str = "offer_expired";

/// Code of the refusal to list a stream whose offer stays ended.
pub const OFFER_ENDED: &str = "offer_ended";

/// Code of the refusal of a store that cannot learn which readings were sold.
pub(crate) const UNKNOWN_SALES: &str = "unknown_sales";
