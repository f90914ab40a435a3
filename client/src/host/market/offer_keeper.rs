//! Offer keeper: follows the offer of a running sale on the ledger, and renews that offer in time.
//!
//! Invariant: only the ledger time decides. A halt moves the expiry, so the local clock can pass
//! an expiry that the ledger never reaches.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::sleep};
use weft_core::{
    market::objects::Listing,
    time::{Backoff, Span, Time},
    tx::{OfferUpdate, Payload},
};
use weft_market::drive::{Ledger as _, SellerService, retry_transient};

use super::{
    HttpLedger, MarketError,
    ledger::ledger_error,
    listing::{WantedOffer, time_of_updates},
};

/// Pause between two requests for the offer.
const FOLLOW_PAUSE: Duration = Duration::from_secs(1);

/// Pause between two checks whether a renewal is due.
const CHECK_PAUSE: Duration = Duration::from_secs(5);

/// Longest pause after a refused renewal: a sixth of the time that a halt leaves.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(10 * 60);

/// The offer of a sale, as last seen on the ledger.
#[derive(Clone)]
pub(super) struct OfferState {
    pub(super) listing: Listing,
    /// Whether the protocol in force has updates of offers.
    pub(super) is_renewable: bool,
    /// The ledger time at which the offer was found missing.
    pub(super) ended: Option<Time>,
}

pub(super) struct OfferKeeper {
    pub(super) wanted: WantedOffer,
    pub(super) state: watch::Sender<OfferState>,
    pub(super) ledger: Arc<HttpLedger>,
    pub(super) service: Arc<SellerService>,
}

impl OfferKeeper {
    /// Runs until the offer is no longer listed.
    pub(super) async fn run(self) {
        tokio::select! {
            () = self.follow() => {}
            () = self.keep_renewing() => {}
        }
    }

    async fn follow(&self) {
        let id = self.state.borrow().listing.id;
        loop {
            sleep(FOLLOW_PAUSE).await;
            match self.ledger.listing(id).await {
                Ok(Some(listing)) if listing != self.state.borrow().listing => {
                    // The owner of a stopped service learns that from its own calls.
                    let _ = self.service.update_listing(listing.clone()).await;
                    self.state.send_modify(|state| state.listing = listing);
                }
                Ok(None) => {
                    if let Ok(time) = self.ledger.committed(Time::ZERO).await {
                        return self.state.send_modify(|state| state.ended = Some(time));
                    }
                }
                Ok(Some(_)) | Err(_) => {}
            }
        }
    }

    async fn keep_renewing(&self) {
        let mut backoff = Backoff::new(CHECK_PAUSE, RETRY_PAUSE_MAX);
        loop {
            match self.renew_if_due().await {
                Ok(()) => backoff.reset(),
                Err(MarketError::Ledger(error)) if error.is_passing() => backoff.reset(),
                Err(error) => {
                    let id = self.state.borrow().listing.id;
                    self.service.report_trouble(format!("cannot renew offer {id}: {error}"));
                }
            }
            sleep(backoff.next_pause()).await;
        }
    }

    /// Moves the expiry to a full lifetime, once half of that lifetime is left.
    async fn renew_if_due(&self) -> Result<(), MarketError> {
        let (ledger, lifetime) = (&*self.ledger, self.wanted.lifetime);
        let Some(now) = time_of_updates(ledger).await? else { return Ok(()) };
        self.state.send_modify(|state| state.is_renewable = true);
        let id = self.state.borrow().listing.id;
        let due = now + Span::from_millis(lifetime.as_millis() / 2);
        if self.state.borrow().listing.offer.expiry > due {
            return Ok(());
        }
        let shown = ledger.node().detailed_offer(id).await.map_err(ledger_error)?;
        if shown.listed.offer.expiry > due.as_millis() {
            return Ok(());
        }
        let update =
            OfferUpdate { expiry: now + lifetime, ..self.wanted.update(id, shown.revision) };
        let sealed = ledger.seal(Payload::OfferUpdate(update.into())).await?;
        // One body outlasts a halt, so that renewals do not pile up.
        retry_transient(|| ledger.send(&sealed)).await?;
        Ok(retry_transient(|| ledger.finish(sealed.body.id())).await?)
    }
}
