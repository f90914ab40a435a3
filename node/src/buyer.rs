//! Buyer: what the market's routes need from the program that runs the node.
//!
//! The node decides who may call those routes, and writes their answers. It speaks no protocol of
//! the market. Without a buyer, it answers 402 for each stream, and tests no seller.

use std::{net::SocketAddr, sync::Arc};

use futures_util::future::BoxFuture;
use serde::Serialize;
use tokio::sync::{broadcast, watch};
use weft_core::{digest::BodyId, market::objects::Listing};
use weft_keys::key_file::KeyFileError;

use crate::{Config, tokens::ReaderToken};

/// Buys streams with the account of `market.key_file`, and tests sellers.
pub trait Buyer: Send + Sync {
    /// Subscribes to an offer. All subscribers of an offer share one purchase.
    fn subscribe(
        self: Arc<Self>,
        offer: BodyId,
    ) -> BoxFuture<'static, Result<broadcast::Receiver<PurchaseEvent>, PurchaseError>>;

    /// The reason why the key of the paying account cannot buy, with the next step.
    fn key_problem(&self) -> Option<String>;

    /// Whether the seller serves the offer; `None` if the buyer makes no test.
    fn reaches<'a>(&'a self, listing: &'a Listing) -> BoxFuture<'a, Option<bool>>;
}

/// Opens the buyer of a node, before the node serves its first request.
pub type OpenBuyer = fn(&Config, LocalNode) -> Result<Arc<dyn Buyer>, KeyFileError>;

/// The node of a buyer, which uses it like any client.
pub struct LocalNode {
    /// The address on which the API listens.
    pub api: SocketAddr,
    /// A token for all content.
    pub reader: ReaderToken,
    /// Set when the node stops.
    pub stop: watch::Receiver<bool>,
}

/// An event for the subscribers of a purchase.
#[derive(Clone, Debug)]
pub enum PurchaseEvent {
    /// A new reading.
    Reading(Arc<LiveReading>),
    /// A message for the application.
    Note(Arc<str>),
    /// The purchase ended, with the cause.
    Ended(Arc<str>),
}

/// Reason why an offer is not bought.
#[derive(Debug, thiserror::Error)]
pub enum PurchaseError {
    /// The maximum number of purchases is running.
    #[error("at most {limit} offers are bought at the same time")]
    Busy {
        /// The limit.
        limit: usize,
    },
    /// The key of the paying account cannot be read, or does not sign.
    #[error("{0}")]
    Key(String),
    /// The channel cannot be opened.
    #[error("this node could not open a channel: {0}")]
    Channel(String),
}

/// Purchased reading.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct LiveReading {
    /// Number of the chunk.
    pub chunk: u64,
    /// Index in the chunk.
    pub place: usize,
    /// Time of the reading, in ms since the Unix epoch.
    pub time: u64,
    /// Content type as a number.
    pub content_type: u16,
    /// Content, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Content in hexadecimal, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
    /// Body with the batch of the chunk; `/v1/proofs/{id}` returns its proof.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    pub batch: BodyId,
    /// Ticks that the channel of the node has paid, this chunk included.
    pub ticks: u32,
}
