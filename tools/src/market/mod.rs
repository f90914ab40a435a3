//! Paid streams for commands and programs: account, directories, trust, and the buyer.

pub(crate) mod context;
mod errors;
pub(crate) mod purchase;
pub(crate) mod trust;

use weft_client::host::{NodeClient, codes};
use weft_core::digest::BodyId;

/// Code of the failure to open records that another sale or purchase uses.
pub(crate) const DIRECTORY_LOCKED: &str = "locked";

/// Code of the failure to buy a chunk within the spending limit.
pub(crate) const SPENDING_LIMIT: &str = "spending_limit";

/// Whether the node answers that it has no such offer.
pub(crate) async fn is_unlisted(node: &NodeClient, offer: BodyId) -> bool {
    node.offer(offer).await.is_err_and(|error| error.has_code(codes::NOT_FOUND))
}
