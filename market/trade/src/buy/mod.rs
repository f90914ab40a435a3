//! The buying side: buys streams and periods from their sellers, and subscribes to patterns.
//!
//! ```text
//!  options          the limits of a purchase, and the committee that it trusts
//!  readings         the decoded readings that a program gets
//!  purchase         one offer into a directory; `period` adds periods and refunds
//!  subscription     all streams of a seller with a pattern, within a budget per month
//!  stream_purchase  runs the purchase machine and its sessions; `driver` performs the other steps
//!  session          runs the buyer machine on one channel; `session_bill` writes its bill
//!  channel          opens, extends and surveys channels; `chain_seed` has their secrets
//!  requests         terms, samples and refunds; `inquirer` asks for proofs, times and supply
//!  bought_file      the kept chunks, and `gap_notes` for the missing ones
//!  held_chunks      with `awaited_chunks` and `stream_lock`: no chunk of a directory is paid twice
//! ```

mod awaited_chunks;
mod bought_file;
mod chain_seed;
mod channel;
mod driver;
mod gap_notes;
mod held_chunks;
mod inquirer;
mod options;
mod period;
mod purchase;
mod readings;
mod requests;
mod session;
mod session_bill;
pub(crate) mod stream_lock;
mod stream_purchase;
mod subscription;

use std::{path::Path, sync::Arc};

use weft_market::store::{MarketStore, Store, StoreError};

use crate::{MarketError, blocking};

pub use self::{
    bought_file::{BoughtChunk, BoughtFile, KeptMarks, report_repeats},
    channel::{BuyerChannel, ChannelSettings, open_channel, survey_channels},
    driver::MarketBuyer,
    gap_notes::report_gap,
    inquirer::Inquirer,
    options::{Budget, BuyOptions},
    period::{require_limit, require_proofs, withdraw},
    purchase::{OfferBuyer, Purchase},
    readings::{BoughtReading, BoughtStream, PaymentProofs},
    requests::{SampleChunk, SellerTerms, request_period, request_quote, request_terms, sample},
    session::{BuyerSession, BuyerSessionEvent},
    stream_purchase::{PurchaseEvent, PurchasedReading, StreamPurchase},
    subscription::{SubscribeOptions, SubscribedStreams, Subscription, subscribe},
};

/// Opens the store in `dir` outside of the runtime's threads.
async fn open_store(
    dir: &Path,
    open: fn(&Path) -> Result<MarketStore, StoreError>,
) -> Result<Arc<dyn Store>, MarketError> {
    let store = blocking(&dir.to_owned(), move |dir| open(&dir)).await?;
    Ok(Arc::new(store))
}
