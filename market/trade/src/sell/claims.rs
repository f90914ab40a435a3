//! Claims without a running seller: claims payments and closes channels.

use std::{path::Path, sync::Arc};

use tokio::task::spawn_blocking;
use weft_core::{
    digest::BodyId,
    tx::{ChannelClaim, ChannelClose, Payload},
    units::Amount,
};
use weft_market::store::{MarketStore, SellerRecords};

use super::service::stopped;
use crate::{
    MarketError,
    ledger::{HttpLedger, Ledger},
};

/// Result of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClaimResult {
    /// Channel id.
    pub channel: BodyId,
    /// Total number of claimed ticks.
    pub index: u32,
    /// Total amount paid out, in base units; `None` if the channel has ended.
    pub paid_out: Option<Amount>,
}

/// Claims the payments that are stored in the directory `dir`, of all channels or of one. Claims
/// that the ledger already has are not posted again.
pub async fn claim(
    dir: &Path,
    only: Option<BodyId>,
    ledger: &HttpLedger,
) -> Result<Vec<ClaimResult>, MarketError> {
    let mut claimed = Vec::new();
    for claim in unclaimed(dir, only).await? {
        let channel = claim.channel;
        let index = claim.claim.index;
        let before = ledger.channel(channel).await?;
        let after = match before {
            Some(found) if found.channel.claimed < index => {
                crate::ledger::post(ledger, Payload::ChannelClaim(claim)).await?;
                ledger.channel(channel).await?
            }
            before => before,
        };
        let paid_out = after.map(|found| found.channel.paid());
        claimed.push(ClaimResult { channel, index, paid_out });
    }
    Ok(claimed)
}

/// Closes a channel as its payee. The same body claims the payments, and the remaining deposit
/// returns to the buyer.
pub async fn close(dir: &Path, channel: BodyId, ledger: &HttpLedger) -> Result<(), MarketError> {
    let claim = unclaimed(dir, Some(channel)).await?.pop().map(|claim| claim.claim);
    crate::ledger::post(ledger, Payload::ChannelClose(ChannelClose { channel, claim })).await
}

async fn unclaimed(dir: &Path, only: Option<BodyId>) -> Result<Vec<ChannelClaim>, MarketError> {
    let dir = dir.to_owned();
    let read = move || {
        let records = SellerRecords::new(Arc::new(MarketStore::open(&dir)?));
        records.claims(only.as_ref())
    };
    Ok(spawn_blocking(read).await.map_err(|_| stopped())??)
}
