//! Listing of a sale: keeps the offer of an earlier run, updates that offer, or lists a new one.
//!
//! Invariant: from protocol 8 on, only a change of what a tick costs or buys gives a new offer.

use weft_core::{
    digest::BodyId,
    epoch::{PROTOCOL_BUNDLES, PROTOCOL_GENESIS},
    market::{
        objects::Listing,
        terms::{DESCRIPTION_BYTES_MAX, Unit},
    },
    time::{Span, Time},
    tx::{DescribedOffer, Offer, OfferEnd, OfferUpdate, Payload, SealedBody},
};
use weft_market::{drive::Ledger as _, seal::ChunkLimits, store::SellerRecords};

use super::{HttpLedger, MarketError, blocking, ledger::found_or_none, post};
use crate::host::machine_time;

/// The offer that a seller asks for.
#[derive(Clone)]
pub(super) struct WantedOffer {
    pub(super) offer: Offer,
    pub(super) description: String,
    pub(super) lifetime: Span,
}

/// The ledger time, if the protocol in force has updates of offers.
pub(super) async fn time_of_updates(ledger: &HttpLedger) -> Result<Option<Time>, MarketError> {
    // A node of protocol 1 has no such route.
    let network = found_or_none(ledger.node().network().await)?;
    let protocol = network.as_ref().map_or(PROTOCOL_GENESIS, |network| network.config.protocol);
    let time = network.map(|network| Time::from_millis(network.last_commit.time));
    Ok(time.filter(|_| protocol >= PROTOCOL_BUNDLES))
}

impl WantedOffer {
    /// Refuses a description that the ledger would refuse.
    pub(super) fn check(&self, has_updates: bool) -> Result<(), MarketError> {
        let rule = match self.description.len() {
            1.. if !has_updates => format!(
                "it needs protocol {PROTOCOL_BUNDLES}; leave it out, or ask the governors for \
                 `weft network upgrade`"
            ),
            ..=DESCRIPTION_BYTES_MAX => return Ok(()),
            bytes => format!("it has {bytes} bytes; shorten it to {DESCRIPTION_BYTES_MAX} bytes"),
        };
        Err(MarketError::Terms { what: "description", rule })
    }

    /// Returns the listed offer: the one of `before` if it can stay, and otherwise a new one.
    pub(super) async fn list(
        &self,
        ledger: &HttpLedger,
        records: &SellerRecords,
        before: Option<SealedBody>,
        cut: ChunkLimits,
        has_updates: bool,
    ) -> Result<Listing, MarketError> {
        let requested = &self.offer;
        let is_single = requested.unit == Unit::Reading && cut.count == 1;
        let offer = Offer {
            unit: if is_single { Unit::Chunk } else { requested.unit },
            ..requested.clone()
        };
        let can_become = |listing: &Listing, new: &Offer| match has_updates {
            true => is_same(&self.update(listing.id, 0).applied_to(listing.offer.clone()), new),
            false => is_same(&listing.offer, new),
        };
        // With blinding, single readings would cost two ticks under the requested terms.
        let was_blinded = blocking(records, |records| records.blinded_from()).await?.is_some();
        let start_blinding = blocking(records, |records| records.start_blinding());
        if let Some(before) = &before
            && let Some(listing) = find_stored_offer(ledger, before, has_updates).await?
        {
            if can_become(&listing, &offer) || (!was_blinded && can_become(&listing, requested)) {
                if matches!(listing.offer.unit, Unit::Chunk | Unit::Minute) {
                    start_blinding.await?;
                }
                return self.correct(ledger, listing).await;
            }
            post(ledger, Payload::OfferEnd(OfferEnd { offer: listing.id })).await?;
        }
        start_blinding.await?;
        // A newer copy of the directory may have listed these terms. It has the same endpoint.
        let mut listed = ledger.own_listings(offer.stream.as_str()).await?;
        listed.retain(|one| one.offer.endpoint == offer.endpoint && can_become(one, &offer));
        listed.retain(|one| has_updates || !one.is_over(machine_time()));
        if let Some(listing) = listed.into_iter().next() {
            return self.correct(ledger, listing).await;
        }
        let sealed = ledger.seal(self.payload(offer)).await?;
        let written = sealed.clone();
        blocking(records, move |records| records.put_offer(&written)).await?;
        ledger.send(&sealed).await?;
        ledger.finish(sealed.body.id()).await?;
        ledger.listing(sealed.body.id()).await?.ok_or(MarketError::NoOffer)
    }

    /// The update that replaces `revision` of the offer `id`.
    pub(super) fn update(&self, id: BodyId, revision: u32) -> OfferUpdate {
        let Offer { title, sample, endpoint, addresses, expiry, .. } = self.offer.clone();
        let description = self.description.clone().into();
        OfferUpdate { offer: id, revision, title, sample, endpoint, addresses, expiry, description }
    }

    /// Without a description, programs of all releases can decode the payload.
    fn payload(&self, offer: Offer) -> Payload {
        if self.description.is_empty() {
            return Payload::Offer(offer);
        }
        let description = self.description.clone().into();
        Payload::DescribedOffer(DescribedOffer { offer, is_net: false, description }.into())
    }

    /// Updates `listing` if title, sample, endpoint, addresses or description differ.
    async fn correct(&self, ledger: &HttpLedger, listing: Listing) -> Result<Listing, MarketError> {
        let mut may_repeat = true;
        loop {
            let shown = ledger.node().detailed_offer(listing.id).await?;
            let update = self.update(listing.id, shown.revision);
            let wanted = update.applied_to(listing.offer.clone());
            if is_same(&listing.offer, &wanted) && shown.description == self.description {
                return Ok(listing);
            }
            match post(ledger, Payload::OfferUpdate(update.into())).await {
                // A renewal of the previous run was still in flight.
                Err(MarketError::Ledger(error))
                    if may_repeat && error.has_code_in(&["offer_differs"]) =>
                {
                    may_repeat = false;
                }
                Err(error) => return Err(error),
                Ok(()) => return ledger.listing(listing.id).await?.ok_or(MarketError::NoOffer),
            }
        }
    }
}

/// Looks up the offer of an earlier run; `None` if it has ended or expired. An offer that is not
/// listed may be unsent, and sending it again is idempotent.
async fn find_stored_offer(
    ledger: &HttpLedger,
    sealed: &SealedBody,
    has_updates: bool,
) -> Result<Option<Listing>, MarketError> {
    let id = sealed.body.id();
    let is_old = sealed.body.payload.offer().is_some_and(|offer| offer.expiry < machine_time());
    // Renewals and halts move the expiry of the stored body.
    let listing = ledger.listing(id).await?.filter(|_| has_updates || !is_old);
    if listing.is_some() || is_old {
        return Ok(listing);
    }
    let sent = async {
        ledger.send(sealed).await?;
        ledger.finish(id).await
    };
    match sent.await {
        Err(error) if error.is_passing() => Err(error.into()),
        _ => Ok(ledger.listing(id).await?),
    }
}

/// Whether two offers have the same terms, apart from their expiry.
fn is_same(listed: &Offer, new: &Offer) -> bool {
    *listed == Offer { expiry: listed.expiry, ..new.clone() }
}
