//! Purchase of a stream with the user's key and directory. Gaps and waits become notes.

use std::sync::Arc;

use weft_client::host::{
    NodeClient,
    market::{Budget, HttpLedger, MarketError, PurchaseEvent, PurchasedReading, StreamPurchase},
};
use weft_core::market::batch::SealLevel;
use weft_market::{
    buyer::EndReason,
    drive::{LedgerError, OpenError},
};

use super::{context::ContextArgs, errors::from_end, is_unlisted, trust::TrustArgs};
use crate::{
    args::id::{IdKind, ShortId},
    failure::Failure,
    governance::progress::params_in_force,
    output::Output,
};

/// A purchase with an open channel. Other commands can use its key.
pub(crate) struct Purchase {
    pub(crate) stream: StreamPurchase,
    /// Whether a run that uses up a resumed channel opens the next one. A command ends with its
    /// released exit code instead, and its next run opens the channel.
    pub(crate) renews_after_payment: bool,
    node: NodeClient,
    end: Option<EndReason>,
    output: Output,
}

impl Purchase {
    /// Resumes the channel in the directory of `args`, or opens one.
    pub(crate) async fn open(
        offer: &ShortId,
        budget: Budget,
        args: &ContextArgs,
        trust: &TrustArgs,
        output: Output,
    ) -> Result<Self, Failure> {
        let offer = args.resolve(offer, IdKind::Offer).await?;
        let context = args.open(output).await?;
        let ledger = match trust.load(&context.node, &args.genesis_file(offer)).await? {
            Some(trust) => Arc::new(HttpLedger::clone(&context.ledger).trusting(trust)),
            None => context.ledger,
        };
        let opened =
            StreamPurchase::open(offer, budget, &args.buyer_dir(offer), context.key, ledger).await;
        context.lock.share().await?;
        let stream = match opened {
            Ok(stream) => stream,
            Err(error) => return Err(describe_opening_error(error, &context.node).await),
        };
        output.note(&format!("channel {}", stream.channel()));
        Ok(Self { stream, renews_after_payment: false, node: context.node, end: None, output })
    }

    /// Confirms the previous reading and returns the next one; `None` after a stop or at the
    /// spending limit. A rest that pays a unit but no chunk is a failure. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Option<PurchasedReading>, Failure> {
        loop {
            if let Some(bought) = self.next_of_channel().await? {
                return Ok(Some(bought));
            }
            match self.end.take() {
                None | Some(EndReason::Stopped) => {}
                Some(end @ EndReason::SpendCap { .. }) => self.output.note(&end.to_string()),
                Some(EndReason::ChainUsed) if self.renew().await? => continue,
                Some(end) => return Err(from_end(&end)),
            }
            return Ok(None);
        }
    }

    async fn renew(&mut self) -> Result<bool, Failure> {
        if self.stream.has_paid() && !self.renews_after_payment {
            return Ok(false);
        }
        match self.stream.renew().await {
            Ok(true) => {
                self.output.note(&format!("channel {}", self.stream.channel()));
                Ok(true)
            }
            Ok(false) => Ok(false),
            Err(error) => Err(describe_opening_error(error, &self.node).await),
        }
    }

    async fn next_of_channel(&mut self) -> Result<Option<PurchasedReading>, Failure> {
        while let Some(event) = self.stream.next().await {
            match event? {
                PurchaseEvent::Reading(bought) => return Ok(Some(*bought)),
                PurchaseEvent::Gap { from, to } => self.output.note(&format!(
                    "gap: chunks {from} to {} are missing: the seller deleted them, or another \
                     copy of this directory bought them",
                    to - 1
                )),
                PurchaseEvent::Waiting(cause) => self.report_wait(&cause).await,
                // The loop continues until the received readings are recorded.
                PurchaseEvent::Ended(end) => self.end = Some(end),
            }
        }
        Ok(None)
    }

    async fn report_wait(&self, cause: &str) {
        self.output.note(&format!("waiting: {cause}"));
        if is_unlisted(&self.node, self.stream.listing().id).await {
            self.output.note("the offer has ended; `weft balance` shows when the deposit returns");
        }
    }
}

pub(crate) fn parse_level(text: &str) -> Result<SealLevel, String> {
    match text {
        "gateway" => Ok(SealLevel::Gateway),
        "batch" => Ok(SealLevel::Batch),
        "message" => Ok(SealLevel::Message),
        _ => Err("expected gateway, batch or message".to_owned()),
    }
}

/// Describes why no channel was opened. Names the minimum deposit if the deposit is too small.
async fn describe_opening_error(error: MarketError, node: &NodeClient) -> Failure {
    let is_small = matches!(
        &error,
        MarketError::Open(OpenError::Ledger(LedgerError::Refused { code, .. }))
            if code == "small_deposit"
    );
    let failure = Failure::from(error);
    match params_in_force(node).await {
        Ok(params) if is_small => failure.next(format!(
            "raise --max to at least {}, the minimum deposit of a channel, plus the amount already \
             spent on this offer",
            params.dust
        )),
        _ => failure,
    }
}
