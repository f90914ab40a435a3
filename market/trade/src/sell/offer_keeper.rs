//! Offer keeper: follows the offer of a running sale on the ledger, describes it, and renews it.
//!
//! Invariant: only the ledger time decides. A halt moves the expiry, so the local clock can pass
//! an expiry that the ledger never reaches.

use std::{future::pending, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};
use weft_api::content::offer::{Profile, ProfileObserver, Sensor};
use weft_core::{
    market::{batch::Reading, objects::Listing},
    time::{Backoff, Span, Time},
    tx::{OfferUpdate, Payload},
};
use weft_market::{
    frame::PeriodRequest,
    seal::{self, StreamSecret},
    store::{ListingState, SellerRecords},
};
use weft_readings::{found_or_none, ledger_error};

use super::{
    SellerService,
    listing::{WantedOffer, record_end, time_of_updates},
    sockets::Offers,
};
use crate::{
    MarketError, blocking,
    ledger::{HttpLedger, Ledger as _, retry_transient},
};

/// Pause between two requests for the offer.
const FOLLOW_PAUSE: Duration = Duration::from_secs(1);

/// Pause between two checks whether a renewal is due.
const CHECK_PAUSE: Duration = Duration::from_secs(5);

/// Longest pause after a refused renewal: a sixth of the time that a halt leaves.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(10 * 60);

/// Number of offers of a seller up to which the pauses above hold.
const OFFERS_PER_PAUSE: usize = 16;

/// First and longest pause between a new observation and its description.
const DESCRIBE_PAUSE_MIN: Duration = Duration::from_secs(2);
const DESCRIBE_PAUSE_MAX: Duration = Duration::from_secs(6 * 3_600);

/// Number of stored readings from which no further chunk is opened for the description.
const STORED_READINGS: usize = 64;

/// The offer of a sale, as last seen on the ledger.
#[derive(Clone)]
pub(crate) struct OfferState {
    pub(crate) listing: Listing,
    /// Whether the protocol in force has updates of offers.
    pub(crate) is_renewable: bool,
    /// The ledger time at which the offer was found missing.
    pub(crate) ended: Option<Time>,
}

/// The observations of a sale's readings.
pub(crate) struct Observations {
    observer: Mutex<ProfileObserver>,
    sensor: Mutex<Option<Sensor>>,
    changed: Notify,
    /// Notified when the offer names another sensor, or promises less. Buyers check that statement,
    /// so it does not wait like the others.
    sensor_changed: Notify,
}

pub(crate) struct OfferKeeper {
    /// Locked during an update, so that one follows the other.
    pub(crate) wanted: tokio::sync::Mutex<WantedOffer>,
    pub(crate) observations: Option<Arc<Observations>>,
    pub(crate) state: watch::Sender<OfferState>,
    pub(crate) ledger: Arc<HttpLedger>,
    pub(crate) records: SellerRecords,
    pub(crate) offers: Arc<Offers>,
    pub(crate) service: Arc<SellerService>,
}

impl Observations {
    /// Continues the profile that is on the ledger, with the newest stored chunks: a finished table
    /// has no further readings, and a slow sensor needs hours to show a new rate.
    pub(crate) async fn open(
        wanted: &WantedOffer,
        records: &SellerRecords,
        secret: StreamSecret,
    ) -> Result<Self, MarketError> {
        let listed = wanted.profile.clone();
        let observations = Self {
            sensor: Mutex::new(listed.sensor.clone()),
            observer: Mutex::new(ProfileObserver::new(listed)),
            changed: Notify::new(),
            sensor_changed: Notify::new(),
        };
        for reading in newest_readings(records, secret).await? {
            observations.add(wanted.offer.stream.as_str(), &reading);
        }
        Ok(observations)
    }

    pub(crate) fn add(&self, stream: &str, reading: &Reading) {
        if self.observer.lock().observe(stream, reading) {
            self.changed.notify_one();
        }
    }

    pub(crate) fn set_sensor(&self, sensor: Sensor) {
        *self.sensor.lock() = Some(sensor);
        self.changed.notify_one();
        self.sensor_changed.notify_one();
    }

    fn profile(&self) -> Profile {
        let mut profile = self.observer.lock().profile().clone();
        profile.sensor.clone_from(&self.sensor.lock());
        profile
    }
}

impl OfferKeeper {
    /// Runs until the offer is no longer listed.
    pub(crate) async fn run(self) {
        tokio::select! {
            () = self.follow() => {}
            () = self.keep_renewing() => {}
            () = self.keep_describing() => {}
        }
    }

    /// Pauses grow with the number of offers, so that the requests of a seller do not.
    async fn pause(&self, pause: Duration) {
        let factor = u32::try_from(self.offers.count().div_ceil(OFFERS_PER_PAUSE));
        let longer = pause.saturating_mul(factor.unwrap_or(u32::MAX));
        sleep(longer.min(RETRY_PAUSE_MAX).max(pause)).await;
    }

    async fn follow(&self) {
        let id = self.state.borrow().listing.id;
        loop {
            self.pause(FOLLOW_PAUSE).await;
            match self.ledger.listing(id).await {
                Ok(Some(listing)) if listing != self.state.borrow().listing => {
                    // The owner of a stopped service learns that from its own calls.
                    let _ = self.service.update_listing(listing.clone()).await;
                    self.report(self.record_expiry(listing.offer.expiry).await);
                    self.state.send_modify(|state| state.listing = listing);
                }
                Ok(None) => {
                    if let Ok(time) = self.ledger.committed(Time::ZERO).await {
                        self.report(record_end(&self.records, time).await.map(drop));
                        return self.state.send_modify(|state| state.ended = Some(time));
                    }
                }
                Ok(Some(_)) | Err(_) => {}
            }
        }
    }

    /// Moves the stored expiry, unless the seller is ending the offer.
    async fn record_expiry(&self, expiry: Time) -> Result<(), MarketError> {
        blocking(&self.records, move |records| match records.listing_state()? {
            ListingState::Until(_) => records.put_listing_state(ListingState::Until(expiry)),
            ListingState::Unlisted | ListingState::Ended => Ok(()),
        })
        .await
    }

    fn report(&self, recorded: Result<(), MarketError>) {
        if let Err(error) = recorded {
            self.service.report_trouble(format!("cannot store the state of the offer: {error}"));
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
            self.pause(backoff.next_pause()).await;
        }
    }

    /// Moves the expiry to a full lifetime, once half of that lifetime is left.
    async fn renew_if_due(&self) -> Result<(), MarketError> {
        let ledger = &*self.ledger;
        let mut wanted = self.wanted.lock().await;
        let Some(now) = time_of_updates(ledger).await? else { return Ok(()) };
        self.state.send_modify(|state| state.is_renewable = true);
        let id = self.state.borrow().listing.id;
        let lifetime = wanted.lifetime;
        let due = now + Span::from_millis(lifetime.as_millis() / 2);
        if self.state.borrow().listing.offer.expiry > due {
            return Ok(());
        }
        let shown = ledger.node().detailed_offer(id).await.map_err(ledger_error)?;
        if shown.listed.offer.expiry > due.as_millis() {
            return Ok(());
        }
        // The description stays as it is, so that the renewal needs no money.
        if self.observations.is_some() {
            wanted.describe(&shown.described().1);
        }
        let update = OfferUpdate { expiry: now + lifetime, ..wanted.update(id, shown.revision) };
        self.post(update).await?;
        // The oldest chunks may be deleted since the last description.
        self.observations.iter().for_each(|observations| observations.changed.notify_one());
        Ok(())
    }

    /// Writes the observations into the description: soon after the first readings, and then ever
    /// more rarely.
    async fn keep_describing(&self) {
        let Some(observations) = &self.observations else { return pending().await };
        let mut pause = DESCRIBE_PAUSE_MIN;
        loop {
            observations.changed.notified().await;
            sleep(DESCRIBE_PAUSE_MIN).await;
            let rest = pause.saturating_sub(DESCRIBE_PAUSE_MIN);
            // The timeout is the usual end of the pause.
            let _ = timeout(rest, observations.sensor_changed.notified()).await;
            pause = (pause * 2).min(DESCRIBE_PAUSE_MAX);
            match self.describe(observations.profile()).await {
                Ok(()) => continue,
                Err(MarketError::Ledger(error)) if error.is_passing() => {}
                Err(error) => {
                    let id = self.state.borrow().listing.id;
                    self.service.report_trouble(format!("cannot describe offer {id}: {error}"));
                    pause = pause.max(RETRY_PAUSE_MAX);
                }
            }
            observations.changed.notify_one();
        }
    }

    async fn describe(&self, mut observed: Profile) -> Result<(), MarketError> {
        let ledger = &*self.ledger;
        let id = self.state.borrow().listing.id;
        let listed = self.wanted.lock().await;
        if time_of_updates(ledger).await?.is_none() {
            return Ok(());
        }
        let for_sale = self.service.port().quote_measured(PeriodRequest::all(id)).await?;
        if !for_sale.chunks.is_empty() {
            observed.since = Some(for_sale.first.as_millis());
        }
        let mut wanted = listed.clone();
        wanted.describe(&observed);
        let Some(shown) = found_or_none(ledger.node().detailed_offer(id).await)? else {
            return Ok(());
        };
        if shown.whole_description() == wanted.description() {
            return Ok(());
        }
        let expiry = Time::from_millis(shown.listed.offer.expiry);
        self.post(OfferUpdate { expiry, ..wanted.update(id, shown.revision) }).await
    }

    /// One body outlasts a halt, so that updates do not pile up.
    async fn post(&self, update: OfferUpdate) -> Result<(), MarketError> {
        let ledger = &*self.ledger;
        let sealed = ledger.seal(Payload::OfferUpdate(update.into())).await?;
        retry_transient(|| ledger.send(&sealed)).await?;
        Ok(retry_transient(|| ledger.finish(sealed.body.id())).await?)
    }
}

/// The readings of the newest stored chunks, in their order.
async fn newest_readings(
    records: &SellerRecords,
    secret: StreamSecret,
) -> Result<Vec<Reading>, MarketError> {
    blocking(records, move |records| {
        let mut readings = Vec::new();
        for stored in records.chunks()?.iter().rev().take(STORED_READINGS) {
            let sequence = stored.batch.chunk;
            let Some(ciphertext) = records.ciphertext(sequence)? else { continue };
            if let Ok(chunk) = seal::open(&stored.batch, &secret.key(sequence), &ciphertext) {
                readings.extend(chunk.without_blinding().iter().rev().cloned());
            }
            if readings.len() >= STORED_READINGS {
                break;
            }
        }
        readings.reverse();
        Ok(readings)
    })
    .await
}
