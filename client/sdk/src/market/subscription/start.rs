//! Start of a subscribed stream: the chunk at which its purchase continues, and its backlog.
//!
//! Invariant: a stream continues where its latest offer has stopped. Only a stream without such a
//! position begins at a time.

use std::ops::Range;

use weft_client::host::market::MarketError;
use weft_core::{
    market::objects::Listing,
    time::{Span, Time},
};
use weft_market::{
    drive::{Inquirer, request_quote},
    frame::{PeriodQuote, PeriodRequest},
    purchase::measured_times,
    subscription::Backlog,
};

use super::task::{TaskContext, TaskError};
use crate::Error;

/// Questions to the records and the seller about one offer. The caller limits the time.
pub(super) struct StartSearch<'a> {
    context: &'a TaskContext,
    listing: &'a Listing,
    seller: Inquirer,
}

impl<'a> StartSearch<'a> {
    pub(super) fn new(context: &'a TaskContext, listing: &'a Listing) -> Self {
        Self { context, listing, seller: Inquirer::new(listing.clone()) }
    }

    /// The first chunk that the subscription has not paid for.
    pub(super) async fn first_chunk(&self) -> Result<u64, TaskError> {
        let mut latest = None;
        for offer in self.context.records.offers_of_stream(self.listing)?.into_iter().rev() {
            if let Some(position) = self.context.records.of_offer(offer.id).position(&offer.id)? {
                if offer.id == self.listing.id {
                    return Ok(position.next);
                }
                latest = Some(position.next);
                break;
            }
        }
        // First, so that no wanted chunk below `next` can appear after the search by time.
        let quote = request_quote(&*self.context.dial, self.listing).await;
        let next = quote.map_err(MarketError::from)?.next;
        let since = match latest {
            Some(position) if position <= next => return Ok(position),
            // A seller without its records has numbered the chunks anew.
            Some(_) => self.end_of_bought_readings()?,
            None => self.context.since,
        };
        let run = self.first_run(since, 0..u64::MAX).await?.chunks;
        Ok(if run.is_empty() { next } else { run.start.min(next) })
    }

    pub(super) async fn backlog(&self) -> Result<Option<Backlog>, TaskError> {
        let run = self.first_run(Time::ZERO, self.first_chunk().await?..u64::MAX).await?;
        if run.chunks.is_empty() {
            return Ok(None);
        }
        let first = self.first_run(Time::ZERO, run.chunks.start..run.chunks.start + 1).await?;
        Ok(Some(Backlog { first_ticks: first.ticks, ticks: run.ticks }))
    }

    async fn first_run(&self, since: Time, among: Range<u64>) -> Result<PeriodQuote, MarketError> {
        let mut request = PeriodRequest::all(self.listing.id);
        request.times.start = since;
        request.chunks = among;
        Ok(self.seller.period(&*self.context.dial, request).await?)
    }

    fn end_of_bought_readings(&self) -> Result<Time, Error> {
        let mut end = self.context.since;
        for file in self.context.file(self.listing).of_other_offers() {
            file.read(|chunk| {
                if let Some(times) = measured_times(&chunk.readings) {
                    end = end.max(*times.end() + Span::from_millis(1));
                }
                Ok(())
            })?;
        }
        Ok(end)
    }
}
