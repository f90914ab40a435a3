//! Listing of a sale: keeps the offer of an earlier run, updates that offer, or lists a new one.
//!
//! Invariants:
//! - From protocol 8 on, only a change of what a tick costs or buys gives a new offer.
//! - The seller stores `Unlisted` before it ends an offer or sends one. An offer that is missing
//!   before its stored expiry has therefore been ended by its owner.

use weft_api::{
    content::offer::{self, Profile, Sensor},
    machine_time,
};
use weft_core::{
    digest::BodyId,
    epoch::PROTOCOL_BUNDLES,
    market::{
        objects::Listing,
        terms::{DESCRIPTION_BYTES_MAX, Sample, Unit},
    },
    outcome::Outcome,
    time::{Span, Time},
    tx::{DescribedOffer, Offer, OfferEnd, OfferUpdate, Payload, SealedBody, StreamName, Title},
    units::Amount,
};
use weft_market::{
    seal::ChunkLimits,
    store::{ListingState, SellerRecords},
};
use weft_readings::ledger_error;

use super::{options::SellOptions, signers::join_statements, sockets::SellerSockets};
use crate::{
    MarketError, blocking,
    ledger::{HttpLedger, Ledger as _, post},
};

/// The offer that a seller asks for.
#[derive(Clone)]
pub(crate) struct WantedOffer {
    pub(crate) offer: Offer,
    pub(crate) lifetime: Span,
    /// The text for people. Text and profile together have at most 1,024 bytes.
    text: String,
    /// After the listing, the one on the ledger.
    pub(crate) profile: Profile,
    /// Whether the sale adds fields, units, rate and start of its readings to the profile.
    pub(crate) describes_readings: bool,
    net: NetPrice,
    /// Whether an offer that its owner has ended gets no successor.
    pub(crate) keeps_ended: bool,
}

/// Use of the net reading, under which the size of a chunk changes no price. Stored readings then
/// get large chunks. Buyers of earlier releases cannot buy in this unit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NetPrice {
    /// The offer has a unit that all releases know.
    Never,
    /// The offer is net if the last offer of the store was.
    AsBefore,
    /// A new offer is net if the network allows it. A listed offer continues.
    ForNewOffers,
    Always,
}

/// The ledger time, if the protocol in force has updates of offers.
pub(crate) async fn time_of_updates(ledger: &HttpLedger) -> Result<Option<Time>, MarketError> {
    let network = ledger.node().network().await.map_err(ledger_error)?;
    let time = Time::from_millis(network.last_commit.time);
    Ok((network.config.protocol >= PROTOCOL_BUNDLES).then_some(time))
}

impl WantedOffer {
    /// `has_history`: the source has stored readings, or shares its store with other streams.
    pub(crate) fn new(
        stream: &StreamName,
        options: &SellOptions,
        sockets: &SellerSockets,
        has_history: bool,
    ) -> Result<Self, MarketError> {
        let title = Title::parse(options.title.as_deref().unwrap_or(stream.as_str()));
        let lifetime = options.lifetime();
        let offer = Offer {
            stream: stream.clone(),
            source: sockets.ledger.account(),
            title: title.map_err(|error| MarketError::invalid("title", error))?,
            unit: options.per,
            price: Amount(options.price),
            sample: Sample {
                readings: options.sample.unwrap_or(0),
                delay_s: options.sample_delay_s,
            },
            endpoint: sockets.offers.endpoint,
            addresses: sockets.addresses.clone(),
            terms: [0; 32],
            expiry: machine_time() + lifetime,
        };
        let has_rows = options.sells_file && options.count == 1;
        let net = match options.net {
            Some(true) => NetPrice::Always,
            None if has_history || options.has_history || has_rows => NetPrice::ForNewOffers,
            None => NetPrice::AsBefore,
            Some(false) => NetPrice::Never,
        };
        let mut profile = Profile::default();
        profile.place = options.place;
        profile.licence.clone_from(&options.licence);
        let text = options.description.clone().unwrap_or_default();
        let describes_readings = options.describe;
        Ok(Self { offer, lifetime, text, profile, describes_readings, net, keeps_ended: false })
    }

    /// Refuses a unit or a description that the ledger would refuse.
    pub(crate) fn check(&self, has_updates: bool) -> Result<(), MarketError> {
        let upgrade = format!(
            "it needs protocol {PROTOCOL_BUNDLES}; leave it out, or ask the governors for \
             `weft network upgrade`"
        );
        let (what, rule) = match self.description().len() {
            _ if !has_updates && self.net == NetPrice::Always => ("unit", upgrade),
            1.. if !has_updates => ("description", upgrade),
            ..=DESCRIPTION_BYTES_MAX => return Ok(()),
            bytes => (
                "description",
                format!("it has {bytes} bytes; shorten it to {DESCRIPTION_BYTES_MAX} bytes"),
            ),
        };
        Err(MarketError::invalid(what, rule))
    }

    /// Returns the listed offer, and whether it is net: the one of `before` if it can stay, and
    /// otherwise a new one. `None` if the last offer stays ended.
    pub(crate) async fn list(
        &mut self,
        ledger: &HttpLedger,
        records: &SellerRecords,
        before: Option<SealedBody>,
        cut: ChunkLimits,
        has_updates: bool,
    ) -> Result<Option<(Listing, bool)>, MarketError> {
        let requested = self.offer.clone();
        let net = self.net;
        let is_net = match (net, before.as_ref().map(|before| &before.body.payload)) {
            (NetPrice::AsBefore, Some(Payload::DescribedOffer(earlier))) => earlier.is_net,
            (NetPrice::AsBefore | NetPrice::Never, _) => false,
            _ => true,
        };
        let is_net = is_net && has_updates && requested.unit == Unit::Reading;
        // The blinding counts as a reading, so single readings get the unit of one chunk.
        let is_single = requested.unit == Unit::Reading && cut.count == 1;
        let gross = Offer {
            unit: if is_single { Unit::Chunk } else { requested.unit },
            ..requested.clone()
        };
        let update = self.update(BodyId::ZERO, 0);
        let can_become = |listing: &Listing, new: &Offer| match has_updates {
            true => is_same(&update.applied_to(listing.offer.clone()), new),
            false => is_same(&listing.offer, new),
        };
        // With blinding, single readings would cost two ticks under the requested terms.
        let was_blinded = blocking(records, |records| records.blinded_from()).await?.is_some();
        let can_stay = |listing: &Listing, is_listed_net: bool, is_blinded: bool| {
            let is_requested = can_become(listing, &requested);
            let is_gross = can_become(listing, &gross) || (!is_blinded && is_requested);
            if is_listed_net { is_net && is_requested } else { net != NetPrice::Always && is_gross }
        };
        let start_blinding = blocking(records, |records| records.start_blinding());
        if let Some(before) = &before
            && let Some(listing) = find_stored_offer(ledger, before, has_updates).await?
        {
            if can_stay(&listing, ledger.is_net(listing.id).await?, was_blinded) {
                if matches!(listing.offer.unit, Unit::Chunk | Unit::Minute) {
                    start_blinding.await?;
                }
                return self.correct(ledger, listing).await.map(Some);
            }
            if has_updates && self.describes_readings {
                self.adopt_profile(ledger.node().detailed_offer(listing.id).await?.described().1);
            }
            end_own_offer(ledger, records, listing.id).await?;
        }
        start_blinding.await?;
        // A newer copy of the directory may have listed these terms. It has the same endpoint.
        let mut listed = ledger.own_listings(requested.stream.as_str()).await?;
        listed.retain(|one| one.offer.endpoint == requested.endpoint);
        listed.retain(|one| has_updates || !one.is_over(machine_time()));
        if listed.is_empty()
            && self.keeps_ended
            && stays_ended(ledger, records, has_updates).await?
        {
            return Ok(None);
        }
        for listing in listed {
            if can_stay(&listing, ledger.is_net(listing.id).await?, true) {
                return self.correct(ledger, listing).await.map(Some);
            }
        }
        let offer = if is_net { requested } else { gross };
        let sealed = ledger.seal(self.payload(offer, is_net)).await?;
        let written = sealed.clone();
        put_listing_state(records, ListingState::Unlisted).await?;
        blocking(records, move |records| records.put_offer(&written)).await?;
        ledger.send(&sealed).await?;
        ledger.finish(sealed.body.id()).await?;
        Ok(Some((ledger.listing(sealed.body.id()).await?.ok_or(MarketError::NoOffer)?, is_net)))
    }

    /// The update that replaces `revision` of the offer `id`.
    pub(crate) fn update(&self, id: BodyId, revision: u32) -> OfferUpdate {
        let Offer { title, sample, endpoint, addresses, expiry, .. } = self.offer.clone();
        let description = self.description().into();
        OfferUpdate { offer: id, revision, title, sample, endpoint, addresses, expiry, description }
    }

    /// Adds the fields, the rate and the start in `observed` to the description.
    pub(crate) fn describe(&mut self, observed: &Profile) {
        self.profile = self.profile.with_observed(observed, &self.text);
    }

    /// Names the sensor that the store has, so that also a new offer has it from its start.
    pub(crate) fn name_sensor(&mut self, stored: Option<Sensor>) {
        let mut profile = self.profile.clone();
        profile.sensor = stored;
        self.describe(&profile);
    }

    /// Continues the profile of an earlier run, whose promise can be older than the store.
    fn adopt_profile(&mut self, mut listed: Profile) {
        listed.sensor = join_statements(self.profile.sensor.clone(), listed.sensor);
        self.describe(&listed);
    }

    pub(crate) fn description(&self) -> String {
        offer::join(&self.text, &self.profile)
    }

    /// Programs of all releases can decode the payload of a plain offer.
    fn payload(&self, offer: Offer, is_net: bool) -> Payload {
        let description = self.description();
        if description.is_empty() && !is_net {
            return Payload::Offer(offer);
        }
        let description = description.into();
        Payload::DescribedOffer(DescribedOffer { offer, is_net, description }.into())
    }

    /// Updates `listing` if title, sample, endpoint, addresses or description differ.
    async fn correct(
        &mut self,
        ledger: &HttpLedger,
        listing: Listing,
    ) -> Result<(Listing, bool), MarketError> {
        let mut may_repeat = true;
        loop {
            let shown = ledger.node().detailed_offer(listing.id).await?;
            if self.describes_readings {
                self.adopt_profile(shown.described().1);
            }
            let update = self.update(listing.id, shown.revision);
            let is_net = shown.listed.offer.is_net();
            let wanted = update.applied_to(listing.offer.clone());
            if is_same(&listing.offer, &wanted) && shown.whole_description() == self.description() {
                return Ok((listing, is_net));
            }
            match post(ledger, Payload::OfferUpdate(update.into())).await {
                // An update of the previous run was still in flight.
                Err(MarketError::Ledger(error))
                    if may_repeat && error.has_outcome(&[Outcome::OfferDiffers]) =>
                {
                    may_repeat = false;
                }
                Err(error) => return Err(error),
                Ok(()) => {
                    let updated = ledger.listing(listing.id).await?;
                    return Ok((updated.ok_or(MarketError::NoOffer)?, is_net));
                }
            }
        }
    }
}

/// Ends an offer as its seller, which may list the stream again.
pub(crate) async fn end_own_offer(
    ledger: &HttpLedger,
    records: &SellerRecords,
    offer: BodyId,
) -> Result<(), MarketError> {
    let before = blocking(records, |records| records.listing_state()).await?;
    put_listing_state(records, ListingState::Unlisted).await?;
    let ended = post(ledger, Payload::OfferEnd(OfferEnd { offer })).await;
    // The owner was first.
    if matches!(&ended, Err(MarketError::Ledger(error)) if error.has_outcome(&[Outcome::NoOffer])) {
        put_listing_state(records, before).await?;
    }
    ended
}

pub(crate) async fn put_listing_state(
    records: &SellerRecords,
    state: ListingState,
) -> Result<(), MarketError> {
    blocking(records, move |records| records.put_listing_state(state)).await
}

/// Records that the last offer is missing at `now`. Returns whether its owner has ended it.
pub(crate) async fn record_end(records: &SellerRecords, now: Time) -> Result<bool, MarketError> {
    let state = blocking(records, |records| records.listing_state()).await?.when_missing(now);
    put_listing_state(records, state).await?;
    Ok(state == ListingState::Ended)
}

/// Whether the owner has ended the last offer, which is not listed.
async fn stays_ended(
    ledger: &HttpLedger,
    records: &SellerRecords,
    has_updates: bool,
) -> Result<bool, MarketError> {
    let ledger_time = ledger.committed(Time::ZERO).await?;
    let now = if has_updates { ledger_time } else { ledger_time.max(machine_time()) };
    record_end(records, now).await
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
