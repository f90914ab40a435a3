//! Start of a subscribed stream: the chunk at which its purchase continues, and its backlog.

use std::ops::Range;

use weft_core::{market::objects::Listing, time::Time};
use weft_market::{
    frame::{PeriodQuote, PeriodRequest},
    purchase::{ChunkSet, Held, Subscribed},
    subscription::Backlog,
};

use super::task::{TaskContext, TaskError};
use crate::{
    MarketError,
    buy::{held_chunks::StreamFiles, inquirer::Inquirer, requests::request_quote},
};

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

    /// The held chunks of the stream, and the first chunk to buy.
    pub(super) async fn find_held(&self, awaited: ChunkSet) -> Result<Held, TaskError> {
        let TaskContext { folders, records, since, dial, .. } = self.context;
        let files = StreamFiles::around(self.context.file(self.listing), &folders.all);
        let progress =
            records.progress(self.listing, *since, |it| files.index_of(&self.context.file(it)))?;
        Ok(files.find_held(Some((*since, progress)), awaited, self.listing, &**dial).await?)
    }

    pub(super) async fn backlog(&self) -> Result<Option<Backlog>, TaskError> {
        // Probes repeat, so an offer with a position reads no files.
        let from = match self.context.records.progress(self.listing, Time::ZERO, |_| None)? {
            Subscribed::At(next) => next,
            Subscribed::Since(_) | Subscribed::After(_) => {
                self.find_held(ChunkSet::default()).await?.start
            }
        };
        let run = self.first_run(from..u64::MAX).await?;
        if run.chunks.is_empty() {
            // A purchase reports such a gap, although it has nothing to buy.
            return Ok(self
                .ends_with_gap(from)
                .await?
                .then_some(Backlog { first_ticks: 1, ticks: 1 }));
        }
        let first = self.first_run(run.chunks.start..run.chunks.start + 1).await?;
        Ok(Some(Backlog { first_ticks: first.ticks, ticks: run.ticks }))
    }

    /// Whether the seller has had chunks from `from` on. That takes a further connection, so only
    /// the first probe at a position asks.
    async fn ends_with_gap(&self, from: u64) -> Result<bool, MarketError> {
        let TaskContext { probed, dial, .. } = self.context;
        if probed.lock().await.get(&self.listing.id) == Some(&from) {
            return Ok(false);
        }
        let next = request_quote(&**dial, self.listing).await?.next;
        probed.lock().await.insert(self.listing.id, from);
        Ok(from < next)
    }

    async fn first_run(&self, among: Range<u64>) -> Result<PeriodQuote, MarketError> {
        let mut request = PeriodRequest::all(self.listing.id);
        request.chunks = among;
        self.seller.period(&*self.context.dial, request).await
    }
}
