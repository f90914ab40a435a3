//! Settlement of a seller's channels: closes those of ended offers, and reports lapsed payments.
//!
//! Invariant: only a channel in the store is closed. Another directory may have the payments of
//! any other channel, and a close would refund them.

use std::{fmt, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream};
use tokio::{task::spawn_blocking, time::timeout};
use weft_core::{
    digest::BodyId,
    tx::{ChannelClaim, ChannelClose, Payload},
};
use weft_market::{
    bill::Entry,
    seller::{Collected, Write},
    store::{SellerRecords, StoreError, WriteBatch, write_items},
};
use weft_sealed::ledger_error::LedgerError;

use super::service::stopped;
use crate::{
    MarketError,
    ledger::{Ledger, post_sealed},
};

/// Maximum number of channels whose requests are in flight.
const CHANNELS_MAX: usize = 32;

/// Time for all channels of one store. The others stay stored for the next attempt.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Takes each lapse, which then causes no warning. Must not block for long.
pub type LapseReceiver = Arc<dyn Fn(Lapse) + Send + Sync>;

/// Payments that returned to their buyer, because the channel ended before their claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lapse {
    channel: BodyId,
    ticks: u32,
    worth: Option<u64>,
    /// False if the node has pruned the channel, so that a claim can be unknown.
    is_certain: bool,
}

impl Lapse {
    /// The lapse of a channel that has ended with `paid` ticks, unless all of them were claimed.
    /// `settled` are the claimed ticks by the node's record of the channel, if it has that record.
    pub(super) fn find(
        channel: BodyId,
        paid: u32,
        collected: Option<Collected>,
        settled: Option<u32>,
    ) -> Option<Self> {
        let claimed = settled.or(collected.map(|collected| collected.index))?;
        let ticks = paid.checked_sub(claimed).filter(|ticks| *ticks > 0)?;
        let worth = collected.map(|collected| collected.price.0.saturating_mul(ticks.into()));
        Some(Self { channel, ticks, worth, is_certain: settled.is_some() })
    }

    /// Passes the lapse to `receiver`. Without one, returns a warning for the operator.
    pub(super) fn report(self, receiver: Option<&LapseReceiver>) -> Option<String> {
        if let Some(receiver) = receiver {
            receiver(self);
            return None;
        }
        Some(format!(
            "{self}; after an outage, start the seller or run `weft market claim` before its \
             channels expire"
        ))
    }
}

impl fmt::Display for Lapse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { channel, ticks, worth, is_certain } = *self;
        let worth = worth.map(|worth| format!(", worth {worth},")).unwrap_or_default();
        let doubt = if is_certain { "" } else { ", unless another command has claimed them" };
        write!(
            f,
            "earnings have lapsed: {ticks} paid units{worth} returned to the buyer at the end of \
             channel {channel}{doubt}"
        )
    }
}

/// The payments of a channel, as its seller knows them.
struct Earnings {
    channel: BodyId,
    claim: Option<ChannelClaim>,
    collected: Option<Collected>,
}

enum ChannelStatus {
    Open,
    /// With the claimed ticks if they are known.
    Ended {
        claimed: Option<u32>,
        lapse: Option<Lapse>,
    },
}

/// Closes the stored channels whose offers are no longer listed, each with the claim of all its
/// payments, and deletes the records of ended channels. Returns warnings for the operator.
///
/// `listed` is an offer that is known to be listed. No service may use `records` meanwhile.
pub async fn settle_channels(
    ledger: &dyn Ledger,
    records: &SellerRecords,
    listed: Option<BodyId>,
    lapses: Option<&LapseReceiver>,
) -> Result<Vec<String>, MarketError> {
    let stored = blocking(records, read_earnings).await?;
    let mut unsettled = stored.len();
    let mut cause = "the ledger is late".to_owned();
    let mut ended = WriteBatch::default();
    let mut warnings = Vec::new();
    let settling = async {
        let requests = stored.into_iter().map(|earnings| async move {
            let channel = earnings.channel;
            (channel, settle(ledger, earnings, listed).await)
        });
        let mut results = stream::iter(Vec::from_iter(requests)).buffer_unordered(CHANNELS_MAX);
        while let Some((channel, result)) = results.next().await {
            unsettled -= usize::from(result.is_ok());
            match result {
                Ok(ChannelStatus::Open) => {}
                Ok(ChannelStatus::Ended { claimed, lapse }) => {
                    ended.extend(write_items(&[Write::Forget(channel)]));
                    ended.bill(channel, Entry::Ended(claimed));
                    warnings.extend(lapse.and_then(|lapse| lapse.report(lapses)));
                }
                Err(error) => cause = error.to_string(),
            }
        }
    };
    // The count shows what is left.
    let _ = timeout(SETTLE_TIME, settling).await;
    if unsettled > 0 {
        warnings.push(format!(
            "cannot check or close {unsettled} channels: {cause}; the next start of the seller \
             tries again"
        ));
    }
    if !ended.is_empty() {
        blocking(records, move |records| records.store().write(&ended)).await?;
    }
    Ok(warnings)
}

async fn settle(
    ledger: &dyn Ledger,
    earnings: Earnings,
    listed: Option<BodyId>,
) -> Result<ChannelStatus, LedgerError> {
    let channel = earnings.channel;
    let claim = earnings.claim.map(|claim| claim.claim);
    let paid = claim.as_ref().map_or(0, |claim| claim.index);
    let Some(found) = ledger.channel(channel).await? else {
        let settled = ledger.settled_ticks(channel).await?;
        let lapse = Lapse::find(channel, paid, earnings.collected, settled);
        return Ok(ChannelStatus::Ended { claimed: settled, lapse });
    };
    let offer = found.channel.terms.offer;
    if listed == Some(offer) || ledger.listing(offer).await?.is_some() {
        return Ok(ChannelStatus::Open);
    }
    let sealed = ledger.seal(Payload::ChannelClose(ChannelClose { channel, claim })).await?;
    post_sealed(ledger, &sealed).await?;
    Ok(ChannelStatus::Ended { claimed: Some(paid.max(found.channel.claimed)), lapse: None })
}

fn read_earnings(records: &SellerRecords) -> Result<Vec<Earnings>, StoreError> {
    let claims = records.claims(None)?;
    let mut all = Vec::new();
    for channel in records.opened()?.into_iter().map(|opened| opened.channel) {
        let claim = claims.iter().find(|claim| claim.channel == channel).cloned();
        all.push(Earnings { channel, claim, collected: records.collected(&channel)? });
    }
    Ok(all)
}

async fn blocking<T: Send + 'static>(
    records: &SellerRecords,
    work: impl FnOnce(&SellerRecords) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, MarketError> {
    let records = records.clone();
    let done = spawn_blocking(move || work(&records)).await;
    Ok(done.map_err(|_| stopped())??)
}
