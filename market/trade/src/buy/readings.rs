//! Bought readings as a program gets them: those of one offer, decoded, up to the spending limit.
//!
//! Invariant: a chunk counts as received only after the program has processed its last reading.

use std::{ops::Range, vec};

use futures_util::future::BoxFuture;
use weft_api::content::Decoded;
use weft_core::{address::NetworkKind, digest::BodyId, time::Time};
use weft_readings::signatures::sensor_text;
use weft_text::{Error, Notes};

use super::{
    purchase::{OfferBuyer, Purchase},
    stream_purchase::PurchasedReading,
};
use crate::SPENDING_LIMIT;

/// A paid reading, verified against the ledger.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BoughtReading {
    /// Time, content and values: one entry, or one per time of a SenML pack. A period has only
    /// the entries that lie in it.
    pub decoded: Vec<Decoded>,
    /// The name of the stream.
    pub stream: String,
    /// The address of the account that sealed the chunk.
    pub issuer: String,
    /// The id of the body with the batch of the chunk.
    pub body: BodyId,
    /// The number of the chunk.
    pub chunk: u64,
    /// The index within the chunk.
    pub place: usize,
    /// `signed` if the sensor has signed value and time, `undated` if its clock was wrong and its
    /// site has set the time, and otherwise `unsigned`.
    pub signature: &'static str,
    /// The address of the sensor that has signed.
    pub sensor: Option<String>,
}

/// A running purchase.
pub struct BoughtStream {
    /// `None` after the spending limit.
    purchase: Option<Purchase>,
    /// The readings of a period.
    kept: vec::IntoIter<PurchasedReading>,
    times: Range<Time>,
    stream: String,
    issuer: String,
    kind: NetworkKind,
    notes: Notes,
    proofs: Box<dyn PaymentProofs>,
    /// Kept while the last proofs are saved, because the program can cancel that wait.
    failure: Option<Error>,
}

/// Saves the proofs of a buyer's payments while its purchase runs.
pub trait PaymentProofs: Send + Sync {
    /// Saves the last proofs, once. Cancel safe.
    fn finish(&mut self) -> BoxFuture<'_, ()>;
}

impl BoughtReading {
    pub(super) fn new(
        bought: &PurchasedReading,
        decoded: Vec<Decoded>,
        stream: &str,
        issuer: &str,
        kind: NetworkKind,
    ) -> Self {
        Self {
            decoded,
            stream: stream.to_owned(),
            issuer: issuer.to_owned(),
            body: bought.batch,
            chunk: bought.chunk,
            place: bought.place,
            signature: bought.mark.name(),
            sensor: sensor_text(bought.mark, kind),
        }
    }
}

impl OfferBuyer {
    /// Buys the readings of `period`, or without one begins to buy from the position of the
    /// directory on. `turn` is the caller's claim on the key, which ends once the key is shared.
    pub fn into_readings<'a>(
        self,
        period: Option<Range<Time>>,
        mut proofs: Box<dyn PaymentProofs>,
        turn: Box<dyn Send + 'a>,
    ) -> BoxFuture<'a, Result<BoughtStream, Error>> {
        Box::pin(async move {
            let kind = self.account.ledger.kind();
            let mut purchase = None;
            let mut kept = Vec::new();
            let listing = if let Some(times) = period.clone() {
                let listing = self.listing().await?;
                let price = self.quote(times.clone()).await?;
                self.account.lock.share().await?;
                drop(turn);
                let bought = self.buy_period(times, price).await;
                proofs.finish().await;
                kept = bought?;
                Some(listing)
            } else {
                purchase = end_at_limit(self.buy(None).await, self.notes)?;
                if let Some(purchase) = &mut purchase {
                    purchase.ends_at_limit = true;
                }
                purchase.as_ref().map(|purchase| purchase.stream.listing().clone())
            };
            let names = listing.map(|it| (it.offer.stream.to_string(), it.offer.source.text(kind)));
            let (stream, issuer) = names.unwrap_or_default();
            Ok(BoughtStream {
                purchase,
                kept: kept.into_iter(),
                times: period.unwrap_or(Time::ZERO..Time::from_millis(u64::MAX)),
                stream,
                issuer,
                kind,
                notes: self.notes,
                proofs,
                failure: None,
            })
        })
    }
}

impl BoughtStream {
    /// Confirms the previous reading, and returns the next one. Returns `None` at the spending
    /// limit, and after the wanted readings. The next run repeats a chunk that was not confirmed.
    pub async fn next(&mut self) -> Result<Option<BoughtReading>, Error> {
        if self.failure.is_none() {
            match self.next_reading().await {
                Ok(Some(reading)) => return Ok(Some(reading)),
                end => self.failure = end.err(),
            }
        }
        self.proofs.finish().await;
        self.failure.take().map_or(Ok(None), Err)
    }

    async fn next_reading(&mut self) -> Result<Option<BoughtReading>, Error> {
        let next = match &mut self.purchase {
            Some(purchase) => end_at_limit(purchase.next().await, self.notes)?.flatten(),
            None => self.kept.next(),
        };
        let Some(bought) = next else {
            self.purchase = None;
            return Ok(None);
        };
        let decoded = bought.rows_at(&self.stream, &self.times);
        Ok(Some(BoughtReading::new(&bought, decoded, &self.stream, &self.issuer, self.kind)))
    }
}

/// The spending limit is the regular end, also of a run that can buy nothing.
fn end_at_limit<T>(result: Result<T, Error>, notes: Notes) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.code() == Some(SPENDING_LIMIT) => {
            notes.note(error.cause());
            Ok(None)
        }
        result => result.map(Some),
    }
}
