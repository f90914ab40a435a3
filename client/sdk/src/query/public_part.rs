//! Public part: the readings of a private stream from the times in which its device was public.
//!
//! A site and a reader with a Grant get the private part in different ways, and both add this one.
//!
//! Invariant: no sealed batch is a row, and none displaces a row from the newest ones.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use weft_api::{
    ClientError, FinalReading, NameScope, NodeClient, Resolution, SeriesFilter, TimePage,
    TimeQuery, codes,
    content::{Decoded, series::drop_outdated_probes},
    series::Tags,
};
use weft_core::time::Time;

use super::{
    PAGE_READINGS, is_sealed,
    newest::{NewestRows, group_of},
    retry,
};
use crate::{Error, Notes};

/// The public readings of one stream that a query selects.
#[derive(Clone)]
pub struct PublicPart {
    pub node: NodeClient,
    pub scope: NameScope,
    pub stream: String,
    pub query: TimeQuery,
    pub filter: SeriesFilter,
    /// `None` accepts each reading that the node selects.
    pub signers: Option<DeviceSigners>,
    /// Set if the private part can have messages that the ledger has too.
    pub without_disclosed: Option<Arc<dyn PageFilter>>,
    /// Set if the read waits for the end of a short outage, and says so.
    pub outage_notes: Option<Notes>,
}

/// A further condition for the readings of a part.
pub trait PageFilter: Send + Sync {
    /// Returns the readings that count, in their order.
    fn apply(&self, page: Vec<FinalReading>) -> BoxFuture<'_, Result<Vec<FinalReading>, Error>>;
}

/// The accounts that sign for a device. Any other account can post under its name too.
#[derive(Clone)]
pub struct DeviceSigners {
    pub owner: String,
    pub accounts: Vec<String>,
}

/// The read of a part, which continues from page to page.
pub struct PublicPages {
    part: PublicPart,
    /// The selection that the node applies.
    at_node: SeriesFilter,
    pub has_more: bool,
    /// No row of a further page is older, in ms.
    pub earliest: u64,
    /// Ledger time before which the node has deleted the readings.
    pub pruned_before: Option<u64>,
    /// Whether the pages so far had sealed batches.
    has_sealed: bool,
}

impl DeviceSigners {
    /// Whether `reading`, which the node has selected by `resolution`, is one of the device.
    pub fn have_signed(&self, reading: &FinalReading, resolution: Option<&Resolution>) -> bool {
        // Only the node knows the earlier signers of a published name.
        let is_published = resolution.is_some_and(|it| it.owner.as_ref() == Some(&self.owner));
        is_published || self.accounts.contains(&reading.issuer)
    }
}

impl PublicPart {
    pub fn pages(mut self) -> PublicPages {
        self.query.limit = Some(PAGE_READINGS);
        let TimeQuery { since, until, last, .. } = self.query;
        let since = since.unwrap_or_default();
        let per_series = self.filter.per_series && last.is_some();
        PublicPages {
            at_node: SeriesFilter::new(self.filter.selector.clone(), per_series),
            has_more: until.is_none_or(|until| since < until),
            earliest: since.as_millis(),
            pruned_before: None,
            has_sealed: false,
            part: self,
        }
    }

    /// Applies `last` to this part together with the newest `private` rows. Returns the oldest row
    /// first. Of two rows with equal times, the private one counts as the newer.
    pub async fn newest_with<R: Clone + From<FinalReading>>(
        mut self,
        private: &[R],
        decoded: fn(&R) -> &Decoded,
        rows_max: usize,
    ) -> Result<Vec<R>, Error> {
        let last = self.query.last;
        let is_newest_of_series = self.filter.per_series && last == Some(1);
        let mut pages = self.clone().pages();
        let mut rows = pages.join(last, private, decoded, rows_max).await?;
        // The node counts sealed batches as rows without tags, also those of erased readings.
        let untagged = Tags::default();
        if pages.has_sealed && (rows.count() == 0 || rows.has_group(&untagged)) {
            let start = rows.start_of_full(&untagged).map(Time::from_millis);
            self.query.since = start.or(self.query.since);
            self.query.last = None;
            let further = self.pages().join(last, private, decoded, rows_max).await?;
            rows.replace_group(&untagged, further);
        }
        let mut rows = Vec::from_iter(rows.into_rows());
        if is_newest_of_series {
            drop_outdated_probes(&mut rows, decoded);
        }
        Ok(rows)
    }
}

impl PublicPages {
    /// The rows of the next page, the oldest first. With `last`, there can be earlier ones too.
    pub async fn next_page(&mut self) -> Result<Vec<FinalReading>, Error> {
        let TimePage { mut readings, resolution, more, next, pruned_before, .. } =
            Box::pin(self.fetch()).await?;
        self.has_more = more;
        self.pruned_before = pruned_before;
        self.part.query.after = Some(next);
        self.earliest = readings.last().map_or(self.earliest, |last| last.decoded.time);
        self.has_sealed |= readings.iter().any(|reading| is_sealed(&reading.decoded));
        let PublicPart { filter, signers, .. } = &self.part;
        readings.retain(|reading| {
            !is_sealed(&reading.decoded)
                && filter.selector.matches(&reading.decoded)
                && signers.as_ref().is_none_or(|it| it.have_signed(reading, resolution.as_ref()))
        });
        if let Some(condition) = &self.part.without_disclosed {
            readings = condition.apply(readings).await?;
        }
        Ok(readings)
    }

    async fn join<R: Clone + From<FinalReading>>(
        &mut self,
        last: Option<u32>,
        private: &[R],
        decoded: fn(&R) -> &Decoded,
        rows_max: usize,
    ) -> Result<NewestRows<R>, Error> {
        let filter = self.part.filter.clone();
        let offer = |rows: &mut NewestRows<R>, row: R| {
            if let Some(group) = group_of(&filter, decoded(&row)) {
                rows.offer(group, decoded(&row).time, row);
            }
        };
        let mut rows = NewestRows::new(last);
        while self.has_more {
            self.next_page().await?.into_iter().for_each(|row| offer(&mut rows, row.into()));
            if rows.count() > rows_max {
                return Err(Error::usage(format!("more than {rows_max} public readings match"))
                    .next("select a range of time in place of the last readings"));
            }
        }
        private.iter().for_each(|row| offer(&mut rows, row.clone()));
        Ok(rows)
    }

    async fn fetch(&mut self) -> Result<TimePage, Error> {
        let waits = self.part.outage_notes.is_some();
        match self.request().await {
            Ok(page) => return Ok(page),
            // The index of times has the same readings, and is built first.
            Err(error) if error.has_code(codes::INDEXING) => {
                if !self.at_node.is_all() {
                    self.at_node = SeriesFilter::default();
                    self.part.query.last = None;
                }
            }
            Err(_) if waits => {}
            Err(error) => return Err(error.into()),
        }
        retry(waits, self.part.outage_notes.unwrap_or(Notes::NONE), || self.request()).await
    }

    async fn request(&self) -> Result<TimePage, ClientError> {
        let PublicPart { node, scope, stream, query, .. } = &self.part;
        node.readings_of_series(scope, stream, query, &self.at_node).await
    }
}
