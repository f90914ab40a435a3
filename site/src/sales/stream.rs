//! Task of one stream: brings its offer in line with the stored terms, and serves that offer.
//!
//! Invariant: no start is cancelled, and a sale has stopped before the next one starts.

use std::time::Duration;

use tokio::{
    sync::{Semaphore, SemaphorePermit, watch},
    time::{sleep, timeout},
};
use weft_core::{outcome::Outcome, time::Backoff, tx::StreamName};
use weft_gateway::hosted::next_tick;
use weft_sdk::{Error, ErrorKind, Sale, SellOptions, Seller, internal::selling::OwnStreams};
use weft_trade::sell::{EndedOffer, OFFER_ENDED, OFFER_EXPIRED};

use super::{StreamProgress, await_set, notes::NOTES, stored::StoredSale};
use crate::{
    disk,
    site::Site,
    values::{self, api::Description, offer, sensors::NewestReading},
};

/// First and longest pause after a failure.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(2);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Lost sequences in a row after which the owner sees a failure.
const COLLISIONS_MAX: u32 = 4;

/// Pause between two looks for connected buyers.
const BUYERS_POLL: Duration = Duration::from_secs(1);

/// Pause between two looks at the disk.
const DISK_POLL: Duration = Duration::from_secs(5);

/// A place among the changes in flight, if the stream has one.
type ChangePermit<'a> = Option<SemaphorePermit<'a>>;

/// The parts that the tasks of all streams share.
pub(super) struct StreamTasks<'a> {
    pub(super) site: &'a Site,
    pub(super) seller: &'a Seller,
    pub(super) options: &'a SellOptions,
    pub(super) streams: OwnStreams<'a>,
    /// Limits the starts and ends in flight.
    pub(super) changes: Semaphore,
    pub(super) is_closing: watch::Sender<bool>,
}

impl StreamTasks<'_> {
    /// Runs until the offer of `stream` has ended, or the seller closes.
    pub(super) async fn run(&self, stream: &str) {
        let sales = &self.site.sales;
        let mut backoff = Backoff::new(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
        let mut collisions = 0;
        let mut next_permit = None;
        let mut seen = Vec::new();
        while !*self.is_closing.borrow() && sales.get().offered.contains(stream) {
            let sale = sales.get().sale_of(stream).cloned();
            let revision = sale.as_ref().map(|sale| sale.revision);
            let permit = next_permit.take();
            let result = match sale {
                None => {
                    drop(permit);
                    self.end(stream).await
                }
                Some(sale) if sale.is_suspended => {
                    drop(permit);
                    self.await_change(stream, revision).await;
                    continue;
                }
                Some(sale) if disk::is_crowded(self.site) => {
                    drop(permit);
                    self.await_room(stream, sale.revision).await;
                    continue;
                }
                Some(sale) => {
                    self.sell(stream, &sale, &mut seen, permit).await.map(|next| next_permit = next)
                }
            };
            let Err(error) = result else {
                backoff.reset();
                collisions = 0;
                continue;
            };
            // A command of the owner has signed at the same moment, which is no failure.
            if error.code() == Some(Outcome::SeqUsed.code()) && collisions < COLLISIONS_MAX {
                collisions += 1;
                continue;
            }
            tracing::warn!(stream, %error, "a sale has failed, and is retried");
            let failed = StreamProgress {
                revision: revision.unwrap_or_default(),
                failure: Some(error),
                ..StreamProgress::default()
            };
            sales.report(stream, |progress| *progress = failed);
            // The timeout begins the next try.
            let _ = timeout(backoff.next_pause(), self.await_change(stream, revision)).await;
        }
        sales.progress.send_modify(|progress| drop(progress.streams.remove(stream)));
    }

    async fn await_change(&self, stream: &str, revision: Option<u64>) {
        tokio::select! {
            () = self.site.sales.wait_for(|stored| stored.revision_of(stream) != revision) => {}
            () = await_set(&self.is_closing) => {}
        }
    }

    /// The seller's store copies each reading, so a sale waits while the rest of the disk is for
    /// private readings. It serves no buyer either, because it would miss the erasures.
    async fn await_room(&self, stream: &str, revision: u64) {
        let error = Error::new(ErrorKind::Refused, "it is paused, because the disk is nearly full")
            .with_code("disk_full")
            .next("free space or enlarge the disk, and the sale continues by itself");
        let paused = StreamProgress { revision, failure: Some(error), ..StreamProgress::default() };
        self.site.sales.report(stream, |progress| *progress = paused);
        tokio::select! {
            () = self.await_change(stream, Some(revision)) => {}
            () = self.await_disk(false) => {}
        }
        self.site.sales.report(stream, |progress| *progress = StreamProgress::default());
    }

    async fn await_disk(&self, is_crowded: bool) {
        while disk::is_crowded(self.site) != is_crowded {
            next_tick(DISK_POLL).await;
        }
    }

    /// Waits until a running sale has to stop. New terms wait for their turn, because a fleet that
    /// stopped at once would leave most of its offers listed and unserved for minutes.
    async fn await_stop(
        &self,
        stream: &str,
        revision: u64,
        stated: &[Description],
        seen: &mut Vec<NewestReading>,
    ) -> ChangePermit<'_> {
        tokio::select! {
            () = self.await_change(stream, Some(revision)) => {}
            () = self.await_disk(true) => {}
            () = offer::await_change(self.site, stream, stated) => {}
            () = Box::pin(offer::await_field(self.site, stream, stated, seen)) => {}
        }
        tokio::select! {
            biased;
            () = self.site.sales.wait_for(|stored| stored.sale_of(stream).is_none()) => None,
            () = await_set(&self.is_closing) => None,
            permit = self.changes.acquire() => permit.ok(),
        }
    }

    /// Serves the stream until its terms change. Returns the permit for the next start.
    async fn sell(
        &self,
        stream: &str,
        stored: &StoredSale,
        seen: &mut Vec<NewestReading>,
        permit: ChangePermit<'_>,
    ) -> Result<ChangePermit<'_>, Error> {
        let sales = &self.site.sales;
        let stated = offer::published(&values::own_descriptions(self.site), stream);
        let sale = match Box::pin(self.start(stream, stored, &stated, seen, permit)).await {
            Ok(Some(sale)) => sale,
            Ok(None) => return Ok(None),
            Err(error) if error.code() == Some(OFFER_ENDED) => {
                NOTES.note(&format!("note: {stream} is not for sale: {}", error.cause()));
                return self.keep_ended(stream).map(|()| None);
            }
            Err(error) => return Err(error),
        };
        sales.report(stream, |progress| {
            progress.revision = stored.revision;
            progress.failure = None;
            progress.offer = Some(sale.offer().to_string());
            progress.unit = Some(sale.unit());
        });
        let mut next_permit = None;
        let served = tokio::select! {
            biased;
            permit = self.await_stop(stream, stored.revision, &stated, seen) => {
                next_permit = permit;
                Ok(())
            }
            failed = self.follow_buyers(&sale) => failed,
            served = sale.serve(|_| Ok(())) => match served {
                Ok(()) => self.keep_ended(stream),
                Err(error) if error.code() == Some(OFFER_EXPIRED) => Ok(()),
                Err(error) => Err(error),
            },
        };
        let stopped = sale.stop().await;
        sales.report(stream, |progress| *progress = StreamProgress::default());
        served.and(stopped.map(|_| next_permit))
    }

    /// `None` if the terms have changed while other streams started.
    async fn start(
        &self,
        stream: &str,
        stored: &StoredSale,
        stated: &[Description],
        seen: &mut Vec<NewestReading>,
        permit: ChangePermit<'_>,
    ) -> Result<Option<Sale>, Error> {
        let _permit = match permit {
            Some(permit) => Some(permit),
            None => tokio::select! {
                biased;
                () = self.await_change(stream, Some(stored.revision)) => return Ok(None),
                permit = self.changes.acquire() => permit.ok(),
            },
        };
        let mut options = self.options.clone().with_valid_terms(&stored.terms)?;
        options.streams = self.site.sales.get().offered.len();
        if options.describe && !stated.is_empty() {
            offer::look(self.site, stream, seen).await?;
            offer::describe(&mut options, stated.to_vec(), seen);
        }
        let access = self.streams.find(stream).await?.ok_or_else(|| {
            Error::new(ErrorKind::NotFound, "its device is retired, or no longer yours")
                .next("end the sale with `weft market end STREAM`")
        })?;
        self.seller.sell_private(access, &options, EndedOffer::Keep).await.map(Some)
    }

    /// Lets the stream wait for the proof interval exactly while it has no buyer.
    async fn follow_buyers(&self, sale: &Sale) -> Result<(), Error> {
        let stream = &sale.listing().offer.stream;
        let queue = &self.site.parts()?.queue;
        loop {
            let buyers = count_buyers(sale).await?;
            self.site.sales.report(stream.as_str(), |progress| progress.buyers = buyers);
            let _idle = (buyers == 0).then(|| queue.idle_follower(stream));
            while count_buyers(sale).await? == buyers {
                sleep(BUYERS_POLL).await;
            }
        }
    }

    /// Stores an end that another program has posted with the owner's key.
    fn keep_ended(&self, stream: &str) -> Result<(), Error> {
        self.site.sales.update(|stored| {
            stored.sales.remove(stream);
            stored.ended.insert(stream.to_owned());
            Ok(())
        })
    }

    async fn end(&self, stream: &str) -> Result<(), Error> {
        let _permit = self.changes.acquire().await;
        self.site.require_progress()?;
        self.seller.end_offers(&StreamName::parse(stream).map_err(Error::usage)?).await?;
        self.site.sales.update(|stored| {
            if stored.sale_of(stream).is_none() {
                stored.offered.remove(stream);
            }
            Ok(())
        })
    }
}

/// The number of buyers that are connected.
async fn count_buyers(sale: &Sale) -> Result<usize, Error> {
    Ok(sale.revenue().await?.iter().filter(|channel| channel.is_connected).count())
}
